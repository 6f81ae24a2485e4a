"""Read-only queries about a Helm release: its revisions, their objects, and which revision is live."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import datetime
from typing import NamedTuple

from rollback_portal.adapters.kubernetes.gitops import lookup
from rollback_portal.adapters.kubernetes.helm import manifests, parser
from rollback_portal.adapters.kubernetes.helm import records as helm_records
from rollback_portal.adapters.kubernetes.helm.records import DEPLOYED, FAILED, SUPERSEDED, HelmRevision
from rollback_portal.adapters.kubernetes.workloads import (
    digests,
    images,
    processes,
    releases,
    resources,
    revisions,
    rollout,
)
from rollback_portal.adapters.kubernetes.workloads.resources import WorkloadRef, get_workload_ref
from rollback_portal.sdk.capabilities.hosting import (
    HostedDeployment,
    HostedDeployments,
    LiveRelease,
    ProcessStatus,
    ProductionPin,
)
from rollback_portal.sdk.capabilities.images import ContainerImage
from rollback_portal.sdk.contract import (
    ConnectionConfig,
    ProviderError,
)


class RolloutState(NamedTuple):
    """The main workload's desired and serving images and, if its rollout is stuck, the reason.

    With `is_down`, no image serves, because no pod has started. `problem` is why the pods that have started fail.
    """

    desired_image: str
    serving_image: str
    stuck_reason: str = ""
    is_down: bool = False
    problem: str = ""


def deployments(access: ConnectionConfig) -> HostedDeployments:
    """List Helm's revisions, latest first, deduplicated by content. Raises ProviderError."""
    ref = get_workload_ref(access)
    history = helm_records.list_revisions(access, ref)
    return HostedDeployments(_list_hosted_deployments(ref, history), is_complete=True)


def _list_hosted_deployments(ref: WorkloadRef, history: Sequence[HelmRevision]) -> tuple[HostedDeployment, ...]:
    """Return one deployment per distinct manifest, latest first, each identified by its oldest revision."""
    # `history` is latest first, so an older revision overwrites a newer one with the same manifest fingerprint.
    oldest_by_fingerprint = {revision.fingerprint: revision for revision in history}
    oldest_first = sorted(oldest_by_fingerprint.values(), key=lambda revision: revision.number)
    version_labels = images.build_version_labels((str(revision.number), revision.version) for revision in oldest_first)
    return tuple(
        _build_hosted_deployment(ref, revision, history, version_labels) for revision in reversed(oldest_first)
    )


def live(access: ConnectionConfig) -> LiveRelease:
    """Return the Helm revision that serves traffic, with the list of all revisions. Raises ProviderError.

    That is the revision with Helm's status "deployed", unless the workload runs another image.
    """
    ref = get_workload_ref(access)
    history = helm_records.list_revisions(access, ref)
    deployed_revision = find_deployed(history)
    hosted_deployments = _list_hosted_deployments(ref, history)
    if deployed_revision is None:
        return LiveRelease("", f"Helm (no deployed revision of {ref.name})", deployments=hosted_deployments)

    workload = fetch_main_workload(access, ref, deployed_revision)
    live_release = _find_live_release(access, history, deployed_revision, workload)
    live_revision = next((revision for revision in history if str(revision.number) == live_release.reference), None)
    if live_revision is None or workload is None:
        return replace(live_release, deployments=hosted_deployments)

    live_release = replace(live_release, health_path=processes.get_health_path(workload))
    pods = digests.list_pods_if_readable(access, workload)
    is_spec_live = live_release.moving_to in ("", live_release.reference)
    if pods and is_spec_live:
        unstable = _list_unstable(access, workload, pods)
        failed_starts = []
        has_workers = False
        for companion_ref in live_revision.companions:
            with suppress(ProviderError):  # it may have been deleted, or be in a namespace that the Role does not cover
                companion = resources.fetch_by_ref(access, companion_ref)
                has_workers |= processes.is_worker(companion)
                unstable += _list_unstable(access, companion, digests.list_pods_if_readable(access, companion))
                if failed_start := releases.describe_failed_start(access, companion):
                    failed_starts.append(failed_start)
        live_release = replace(live_release, processes=unstable, waiting_reason=processes.describe_wait(pods))
        live_release = replace(
            live_release, problem=live_release.problem or " ".join(failed_starts), has_workers=has_workers
        )
    # Read the digest only after the rollout: until then, ready pods may be older ones with the same image reference.
    is_rolled_out = rollout.get_progress(workload).is_complete
    if is_rolled_out:
        digest = digests.get_serving_digest(pods, live_revision.image)
        hosted_deployments = _with_digest(hosted_deployments, live_release.reference, digest)
    if is_rolled_out and live_release.processes and live_release.moving_to:
        # `helm upgrade --wait` never succeeds while a worker crashes. The release serves, so it must be observed.
        problem = live_release.stuck_reason or "Helm is still waiting for the release's pods."
        live_release = replace(live_release, moving_to="", stuck_reason="", problem=problem)
    return replace(live_release, deployments=hosted_deployments)


def _list_unstable(
    access: ConnectionConfig, workload: resources.Workload, pods: Sequence[Mapping[str, object]]
) -> tuple[ProcessStatus, ...]:
    """Return the unstable processes of the revision in the workload's spec. Raises ProviderError."""
    if not processes.list_unstable(pods):
        return ()  # the usual case, which needs no further request
    current = revisions.find_current(workload, revisions.list_revisions(access, workload))
    return processes.list_unstable(revisions.filter_pods(pods, current))


def _with_digest(deployments: Sequence[HostedDeployment], reference: str, digest: str) -> tuple[HostedDeployment, ...]:
    """Return the deployments, with the image digest set on the one that has this reference."""
    return tuple(
        replace(deployment, image_digest=digest) if deployment.reference == reference else deployment
        for deployment in deployments
    )


def _find_live_release(
    access: ConnectionConfig,
    history: Sequence[HelmRevision],
    deployed: HelmRevision,
    workload: resources.Workload | None,
) -> LiveRelease:
    """Determine which Helm revision serves traffic, and which one, if any, is being rolled out (`moving_to`).

    It is `deployed`, the revision with that Helm status, unless its pods do not serve or its image was changed.
    """
    latest = history[0]
    is_pending_or_failed = latest.status == FAILED or latest.status.startswith("pending")
    has_unfinished_change = is_pending_or_failed and latest.fingerprint != deployed.fingerprint  # manifests differ
    last_attempted = latest if has_unfinished_change else deployed

    rollout_state = _get_rollout_state(access, workload)
    if unfinished_rollout := _find_unfinished_rollout(rollout_state, history, deployed, last_attempted):
        return unfinished_rollout

    spec_image = rollout_state.desired_image
    was_changed_outside_helm = spec_image and spec_image != deployed.image
    if was_changed_outside_helm:
        matching = _find_by_image(history, spec_image)
        reference = get_stable_reference(matching, history) if matching else ""
        source = (
            f"{deployed.workload} (running {spec_image}, but Helm revision {deployed.number} specifies "
            f"{deployed.image})"
        )
    else:
        reference = get_stable_reference(deployed, history)
        source = f"Helm revision {deployed.number}"

    moving_to = get_stable_reference(last_attempted, history) if has_unfinished_change else ""
    stuck_reason = _describe_failed_upgrade(last_attempted)
    return LiveRelease(reference, source, moving_to=moving_to, stuck_reason=stuck_reason, problem=rollout_state.problem)


def _find_unfinished_rollout(
    state: RolloutState, history: Sequence[HelmRevision], deployed: HelmRevision, last_attempted: HelmRevision
) -> LiveRelease | None:
    """If a rollout is stuck or has no ready pod, report which Helm revision serves and which is to replace it."""
    # Revisions can share an image, so each list of candidates starts with the likeliest one.
    incoming = _find_by_image((last_attempted, *history), state.desired_image)
    moving_to = get_stable_reference(incoming, history) if incoming else ""
    stuck_reason = state.stuck_reason or _describe_failed_upgrade(last_attempted)
    if state.is_down:
        source = f"the pods of {deployed.workload} (none has started)"
        return LiveRelease("", source, moving_to=moving_to, stuck_reason=stuck_reason, is_down=True)
    if incoming is None or (not state.stuck_reason and state.serving_image == state.desired_image):
        return None
    serving_candidates = [revision for revision in (deployed, *history) if revision.fingerprint != incoming.fingerprint]
    serving = _find_by_image(serving_candidates, state.serving_image)
    if serving is None:
        return None
    return LiveRelease(
        get_stable_reference(serving, history),
        f"the ready pods of {deployed.workload}",
        moving_to=moving_to,
        stuck_reason=stuck_reason,
    )


def _describe_failed_upgrade(revision: HelmRevision) -> str:
    return f"Helm marked revision {revision.number} as failed." if revision.status == FAILED else ""


def _find_by_image(candidates: Sequence[HelmRevision], image: str) -> HelmRevision | None:
    return next((revision for revision in candidates if revision.image == image), None)


def pinned(access: ConnectionConfig) -> ProductionPin | None:
    """Return why production stays at its Helm revision if a rollback has suspended Flux or Argo CD, or else None.

    Raises ProviderError.
    """
    ref = get_workload_ref(access)
    history = helm_records.list_revisions(access, ref)
    deployed = find_deployed(history)
    gitops_controllers = lookup.Controllers(access, include_parents=False)
    gitops_controllers.add_helm_release(ref, list_objects(access, ref, deployed and find_readable(history)))
    if deployed is None:
        return None
    return gitops_controllers.build_pin(get_stable_reference(deployed, history))


def find_controllers(access: ConnectionConfig) -> lookup.Controllers:
    """Find the release's GitOps controllers. Raises ProviderError."""
    ref = get_workload_ref(access)
    history = helm_records.list_revisions(access, ref)
    controllers = lookup.Controllers(access)
    controllers.add_helm_release(ref, list_objects(access, ref, find_readable(history)))
    return controllers


def find_deployed(history: Sequence[HelmRevision]) -> HelmRevision | None:
    return next((revision for revision in history if revision.status == DEPLOYED), None)


def find_readable(history: Sequence[HelmRevision]) -> HelmRevision | None:
    """Return the deployed revision if it is readable, or else the latest one that is."""
    readable = [revision for revision in history if not revision.problem]
    return find_deployed(readable) or next(iter(readable), None)


def list_current_revisions(history: Sequence[HelmRevision]) -> list[HelmRevision]:
    """Return the revisions whose objects may be in the cluster: the deployed one, and any later, failed ones."""
    # A failed `helm rollback` leaves no deployed revision, because it marks that one as superseded.
    superseded = (revision for revision in history if revision.status == SUPERSEDED)
    last_deployed = find_deployed(history) or next(superseded, history[-1])
    return [revision for revision in history if revision.number >= last_deployed.number]


def _get_install_time(history: Sequence[HelmRevision]) -> datetime | None:
    return next((revision.installed_at for revision in history if not revision.problem), None)


def get_stable_reference(revision: HelmRevision, history: Sequence[HelmRevision]) -> str:
    """Return the lowest revision number with the same content, which serves as a stable reference."""
    return str(min(other.number for other in history if other.fingerprint == revision.fingerprint))


def get_immutable_id(ref: WorkloadRef, revision: HelmRevision, history: Sequence[HelmRevision]) -> str:
    """Return an ID that survives rollbacks and pruning, but not a new installation of the release."""
    installed_at = _get_install_time(history)
    timestamp = installed_at.timestamp() if installed_at else 0
    return f"helm/{ref.name}:{timestamp:.6f}:{revision.fingerprint}"


def list_objects(access: ConnectionConfig, ref: WorkloadRef, revision: HelmRevision | None) -> list[manifests.Resource]:
    """Return the objects in a revision's manifest, or none if it is unreadable. Raises ProviderError."""
    if revision is None or revision.problem:
        return []
    record = helm_records.get_record(access, ref, revision.number)
    return parser.parse_objects(str(record.get("manifest") or ""))


def list_current_objects(
    access: ConnectionConfig, ref: WorkloadRef, history: Sequence[HelmRevision]
) -> list[manifests.Resource]:
    """Return the objects of every current revision, with the deployed revision's last. Raises ProviderError."""
    return [
        resource for revision in list_current_revisions(history) for resource in list_objects(access, ref, revision)
    ]


def list_workload_refs(access: ConnectionConfig, ref: WorkloadRef, revision: HelmRevision) -> list[WorkloadRef]:
    return manifests.get_workload_refs(list_objects(access, ref, revision), ref)


def get_running_image(workload: resources.Workload | None) -> str:
    """Return the image in the spec of a release's main workload, without the portal's pin, or "" if there is none."""
    return images.get_main_image(images.unpin(workload.template), workload.ref.name) if workload else ""


def _build_hosted_deployment(
    ref: WorkloadRef, revision: HelmRevision, history: Sequence[HelmRevision], version_labels: dict[str, str]
) -> HostedDeployment:
    """Describe a Helm revision as a deployment. Other revisions with the same manifest become its aliases."""
    same_content = [other for other in history if other.fingerprint == revision.fingerprint]
    has_always_failed = all(other.status == FAILED for other in same_content)
    return HostedDeployment(
        reference=str(revision.number),
        created_at=revision.deployed_at,
        ready=True,
        served_production=None,  # unknown
        commit=images.parse_commit(images.get_tag(revision.image)),
        message=revision.describe_problem() if revision.problem else revision.image or revision.chart,
        # Whether it suits as a rollback target; None is unknown.
        is_candidate=False if has_always_failed or revision.problem else None,
        version=version_labels[str(revision.number)],
        aliases=tuple(str(other.number) for other in same_content if other is not revision),
        immutable_id=get_immutable_id(ref, revision, history),
        image_digest=images.get_digest(revision.image),
        history_started_at=_get_install_time(history),
        images=_list_pulled_images(revision, find_deployed(history)),
    )


def _list_pulled_images(revision: HelmRevision, deployed: HelmRevision | None) -> tuple[ContainerImage, ...]:
    """Return the images that a rollback to `revision` would pull."""
    # If the deployed revision has the same main image and tag, only a pull by digest restores the earlier image.
    reuses_tag = deployed is not None and deployed.image == revision.image
    name_to_pull_by_digest = revision.image if reuses_tag else ""
    return tuple(
        replace(image, pins_digest=True) if image.name == name_to_pull_by_digest else image
        for image in revision.pulled_images
    )


def _get_rollout_state(access: ConnectionConfig, workload: resources.Workload | None) -> RolloutState:
    """Return the image in the workload's spec (desired) and the one that serves traffic.

    The spec's image is reported for both, as soon as it gets some traffic, unless its rollout is stuck.
    """
    if workload is None:
        return RolloutState(desired_image="", serving_image="")
    spec_image = get_running_image(workload)
    if rollout.get_progress(workload).is_complete:
        return RolloutState(spec_image, serving_image=spec_image)
    history = revisions.list_revisions(access, workload)
    live_state = releases.live_revision(access, workload, history)
    if (
        live_state.is_down or not live_state.reference
    ):  # with Recreate, a new revision appears once the old pods are gone
        return RolloutState(spec_image, "", live_state.stuck_reason, is_down=True)
    current = revisions.find_current(workload, history)
    if not live_state.stuck_reason and current and current.reference in (live_state.reference, *live_state.shares):
        return RolloutState(spec_image, serving_image=spec_image, problem=live_state.problem)
    serving_revision = revisions.resolve(live_state.reference, history)
    serving_image = images.get_main_image(serving_revision.template, workload.ref.name)
    return RolloutState(spec_image, serving_image, live_state.stuck_reason)


def fetch_main_workload(
    access: ConnectionConfig, ref: WorkloadRef, release: HelmRevision | None
) -> resources.Workload | None:
    """Fetch the workload that runs a revision's main image, or return None if it has none. Raises ProviderError."""
    if release is None:
        return None
    for workload_ref in list_workload_refs(access, ref, release):
        if str(workload_ref) == release.workload:
            return resources.fetch_by_ref(access, workload_ref)
    return None
