"""Read-only queries about a Helm release: its revisions, their objects, and which revision is live."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import NamedTuple

from apps.providers.adapters.kubernetes.gitops import lookup
from apps.providers.adapters.kubernetes.helm import manifests
from apps.providers.adapters.kubernetes.helm import records as helm_records
from apps.providers.adapters.kubernetes.helm.records import DEPLOYED, FAILED, HelmRevision
from apps.providers.adapters.kubernetes.workloads import digests, images, releases, resources, revisions, rollout
from apps.providers.adapters.kubernetes.workloads.resources import WorkloadRef, get_workload_ref
from rollback_portal.sdk.capabilities.hosting import HostedDeployment, HostedDeployments, LiveRelease, ProductionPin
from rollback_portal.sdk.capabilities.images import ContainerImage
from rollback_portal.sdk.contract import (
    ConnectionConfig,
)


class RolloutState(NamedTuple):
    """The main workload's desired and serving images and, if its rollout is stuck, the reason."""

    desired_image: str
    serving_image: str
    stuck_reason: str = ""


def deployments(access: ConnectionConfig) -> HostedDeployments:
    """List Helm's revisions, latest first, deduplicated by content. Raises ProviderError."""
    ref = get_workload_ref(access)
    history = helm_records.list_revisions(access, ref)
    return HostedDeployments(_list_hosted_deployments(ref, history), is_complete=True)


def _list_hosted_deployments(ref: WorkloadRef, history: Sequence[HelmRevision]) -> tuple[HostedDeployment, ...]:
    # The history is latest first, so the oldest duplicate wins.
    first_by_fingerprint = {revision.fingerprint: revision for revision in history}
    version_labels = images.build_version_labels(
        (str(revision.number), revision.version) for revision in sorted(first_by_fingerprint.values(), key=_get_number)
    )
    releases = [
        _build_hosted_deployment(ref, revision, history, version_labels) for revision in first_by_fingerprint.values()
    ]
    return tuple(sorted(releases, key=lambda release: int(release.reference), reverse=True))


def live(access: ConnectionConfig) -> LiveRelease:
    """Return the live revision: the deployed one, unless the workload runs another image. Raises ProviderError."""
    ref = get_workload_ref(access)
    history = helm_records.list_revisions(access, ref)
    deployed, hosted = find_deployed(history), _list_hosted_deployments(ref, history)
    if deployed is None:
        return LiveRelease("", f"Helm (no deployed revision of {ref.name})", deployments=hosted)
    workload = fetch_main_workload(access, ref, deployed)
    live_release = _find_live_release(access, history, deployed, workload)
    serving = next((revision for revision in history if str(revision.number) == live_release.reference), None)
    # During a rollout, the ready pods may still be those of the previous revision, with the same image reference.
    if serving and workload and rollout.get_progress(workload).is_complete:
        digest = digests.get_serving_digest(digests.list_pods_if_readable(access, workload), serving.image)
        hosted = tuple(
            replace(release, image_digest=digest) if release.reference == live_release.reference else release
            for release in hosted
        )
    return replace(live_release, deployments=hosted)


def _find_live_release(
    access: ConnectionConfig,
    history: Sequence[HelmRevision],
    deployed: HelmRevision,
    workload: resources.Workload | None,
) -> LiveRelease:
    latest = history[0]
    incomplete = latest.status == FAILED or latest.status.startswith("pending")
    desired = latest if incomplete and latest.fingerprint != deployed.fingerprint else deployed
    pending_reference = "" if desired is deployed else get_stable_reference(desired, history)
    reason = f"Helm marked revision {desired.number} as failed." if desired.status == FAILED else ""
    running_image, serving_image, workload_reason = _get_rollout_state(access, workload)
    # A stuck rollout: the spec has the new image, but the pods of an older revision still serve the traffic.
    stuck = next((release for release in (desired, *history) if release.image == running_image), None)
    if workload_reason and stuck:
        older = (release for release in (deployed, *history) if release.fingerprint != stuck.fingerprint)
        if serving := next((release for release in older if release.image == serving_image), None):
            return LiveRelease(
                get_stable_reference(serving, history),
                f"the ready pods of {deployed.workload}",
                moving_to=get_stable_reference(stuck, history),
                stuck_reason=workload_reason,
            )
    # The workload was changed outside Helm.
    if running_image and running_image != deployed.image:
        matching = next((revision for revision in history if revision.image == running_image), None)
        source = (
            f"{deployed.workload} (running {running_image}, but Helm revision {deployed.number} specifies "
            f"{deployed.image})"
        )
        return LiveRelease(
            get_stable_reference(matching, history) if matching else "",
            source,
            moving_to=pending_reference,
            stuck_reason=reason,
        )
    return LiveRelease(
        get_stable_reference(deployed, history),
        f"Helm revision {deployed.number}",
        moving_to=pending_reference,
        stuck_reason=reason,
    )


def pinned(access: ConnectionConfig) -> ProductionPin | None:
    """Return a pin while a rollback keeps Flux or Argo CD suspended. Raises ProviderError."""
    ref = get_workload_ref(access)
    history = helm_records.list_revisions(access, ref)
    current = find_deployed(history)
    controllers = lookup.Controllers(access, include_parents=False)
    controllers.add_helm_release(ref, list_objects(access, ref, current))
    return controllers.build_pin(get_stable_reference(current, history)) if current else None


def find_controllers(access: ConnectionConfig) -> lookup.Controllers:
    """Find the release's GitOps controllers. Raises ProviderError."""
    ref, controllers = get_workload_ref(access), lookup.Controllers(access)
    history = helm_records.list_revisions(access, ref)
    controllers.add_helm_release(ref, list_objects(access, ref, find_deployed(history) or history[0]))
    return controllers


def find_deployed(history: Sequence[HelmRevision]) -> HelmRevision | None:
    return next((revision for revision in history if revision.status == DEPLOYED), None)


def get_stable_reference(revision: HelmRevision, history: Sequence[HelmRevision]) -> str:
    """Return the lowest revision number with the same content, which serves as a stable reference."""
    return str(min(other.number for other in history if other.fingerprint == revision.fingerprint))


def get_immutable_id(ref: WorkloadRef, revision: HelmRevision, history: Sequence[HelmRevision]) -> str:
    """Return an ID that survives rollbacks and pruning, but not a new installation of the release."""
    installed_at = history[0].installed_at
    return f"helm/{ref.name}:{installed_at.timestamp() if installed_at else 0:.6f}:{revision.fingerprint}"


def list_objects(access: ConnectionConfig, ref: WorkloadRef, revision: HelmRevision | None) -> list[manifests.Resource]:
    """Return the objects in a revision's manifest. Raises ProviderError."""
    if revision is None:
        return []
    return manifests.parse_objects(str(helm_records.get_record(access, ref, revision.number).get("manifest") or ""))


def list_current_objects(
    access: ConnectionConfig, ref: WorkloadRef, history: Sequence[HelmRevision]
) -> list[manifests.Resource]:
    """Return the objects of the deployed revision, and those that later, failed revisions added.

    Raises ProviderError.
    """
    deployed, reader = find_deployed(history), manifests.ObjectReader(access, ref)
    applied = [revision for revision in history if revision.number >= (deployed or history[0]).number]
    objects = {reader.key(item): item for revision in applied for item in list_objects(access, ref, revision)}
    return list(objects.values())


def list_workload_refs(access: ConnectionConfig, ref: WorkloadRef, revision: HelmRevision) -> list[WorkloadRef]:
    return manifests.get_workload_refs(list_objects(access, ref, revision), ref)


def get_running_image(workload: resources.Workload | None) -> str:
    """Return the image in the spec of a release's main workload, without the portal's pin, or "" if there is none."""
    return images.get_main_image(images.unpin(workload.template), workload.ref.name) if workload else ""


def _build_hosted_deployment(
    ref: WorkloadRef, revision: HelmRevision, history: Sequence[HelmRevision], version_labels: dict[str, str]
) -> HostedDeployment:
    same_content = [other for other in history if other.fingerprint == revision.fingerprint]
    return HostedDeployment(
        reference=str(revision.number),
        created_at=revision.deployed_at,
        ready=True,
        served_production=None,
        commit=images.parse_commit(images.get_tag(revision.image)),
        message=revision.image or revision.chart,
        is_candidate=False if all(other.status == FAILED for other in same_content) else None,
        version=version_labels[str(revision.number)],
        aliases=tuple(str(other.number) for other in same_content if other is not revision),
        immutable_id=get_immutable_id(ref, revision, history),
        image_digest=images.get_digest(revision.image),
        history_started_at=history[0].installed_at,
        images=_list_pulled_images(revision, find_deployed(history)),
    )


def _list_pulled_images(revision: HelmRevision, deployed: HelmRevision | None) -> tuple[ContainerImage, ...]:
    """A rollback also pins the digest if the deployed revision has the same main image."""
    reused_image = revision.image if deployed and deployed.image == revision.image else ""
    return tuple(
        replace(image, pins_digest=True) if image.name == reused_image else image for image in revision.pulled_images
    )


def _get_rollout_state(access: ConnectionConfig, workload: resources.Workload | None) -> RolloutState:
    if workload is None:
        return RolloutState("", "")
    desired_image = get_running_image(workload)
    if not rollout.get_progress(workload).is_complete:
        history = revisions.list_revisions(access, workload)
        state = releases.live_revision(access, workload, history)
        if state.stuck_reason:
            serving = revisions.resolve(state.reference, history)
            return RolloutState(
                desired_image, images.get_main_image(serving.template, workload.ref.name), state.stuck_reason
            )
    return RolloutState(desired_image, desired_image)


def fetch_main_workload(
    access: ConnectionConfig, ref: WorkloadRef, release: HelmRevision | None
) -> resources.Workload | None:
    """Fetch the workload that runs a revision's main image, or return None if it has none. Raises ProviderError."""
    if release is None:
        return None
    main = next(
        (candidate for candidate in list_workload_refs(access, ref, release) if str(candidate) == release.workload),
        None,
    )
    return resources.fetch_by_ref(access, main) if main else None


def _get_number(revision: HelmRevision) -> int:
    return revision.number
