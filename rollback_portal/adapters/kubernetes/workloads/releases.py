"""Present a workload's revisions as releases, and determine which one is live."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from rollback_portal.adapters.kubernetes.gitops import lookup
from rollback_portal.adapters.kubernetes.workloads import (
    argo_rollouts,
    digests,
    images,
    processes,
    revisions,
    rollout,
    stale_pods,
)
from rollback_portal.adapters.kubernetes.workloads.resources import Workload, fetch_workload
from rollback_portal.adapters.kubernetes.workloads.revisions import Revision
from rollback_portal.adapters.kubernetes.workloads.stuck_rollouts import stuck_reason
from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.capabilities.hosting import HostedDeployment, HostedDeployments, LiveRelease, ProductionPin
from rollback_portal.sdk.capabilities.variables import fingerprint_variables
from rollback_portal.sdk.contract import ConnectionConfig


def deployments(access: ConnectionConfig) -> HostedDeployments:
    """List the revisions that the cluster retains, latest first. Raises ProviderError."""
    workload = fetch_workload(access)
    history = revisions.list_revisions(access, workload)
    pods = digests.list_pods_if_readable(access, workload)
    return HostedDeployments(_list_hosted_deployments(access, workload, history, pods), is_complete=True)


def _list_hosted_deployments(
    access: ConnectionConfig, workload: Workload, history: Sequence[Revision], pods: Sequence[Mapping[str, object]]
) -> tuple[HostedDeployment, ...]:
    oldest_first = sorted(history, key=lambda revision: int(revision.reference))
    weights = _get_revision_weights(workload, history)
    name = workload.ref.name
    version_labels = images.build_version_labels(
        (revision.reference, images.get_version(revision.template, name)) for revision in oldest_first
    )
    return tuple(
        _build_hosted_deployment(
            access, revision, version_labels, workload, pods, is_live=revision.reference in weights
        )
        for revision in reversed(oldest_first)
    )


def live(access: ConnectionConfig) -> LiveRelease:
    """Return the revision that serves traffic, along with all of the workload's revisions. Raises ProviderError."""
    workload = fetch_workload(access)
    history = revisions.list_revisions(access, workload)
    pods = digests.list_pods_if_readable(access, workload)
    report = live_revision(access, workload, history)
    served = revisions.find_by_name_or_number(report.served_reference, history)
    return replace(
        report,
        deployments=_list_hosted_deployments(access, workload, history, pods),
        processes=processes.list_unstable(revisions.filter_pods(pods, served)) if pods and served else None,
        waiting_reason=processes.describe_wait(pods),
        health_path=processes.get_health_path(workload),
    )


def live_revision(access: ConnectionConfig, workload: Workload, history: Sequence[Revision]) -> LiveRelease:
    """Return which revision of a workload serves traffic, and which one is being rolled out. Raises ProviderError."""
    desired = revisions.find_current(workload, history)  # the revision in the workload's spec
    desired_reference = desired.reference if desired else ""
    # The relative traffic of each revision that gets any. By default, a Service spreads it evenly across ready pods.
    weights = _get_revision_weights(workload, history)
    if not weights:
        return _report_without_ready_pods(access, workload, desired)

    source = f"the ready pods of {workload.ref}"
    if argo_rollouts.get_traffic_weights(workload):
        source = f"the traffic weights of {workload.ref}"
    if len(weights) == 1 and desired_reference in weights:
        return LiveRelease(desired_reference, source)

    # Some other revision still gets traffic, so a rollout is in progress. Until it ends, the outgoing revision with
    # the most traffic counts as live. The newer one wins a tie.
    outgoing = [revision for revision in history if revision is not desired and revision.reference in weights]
    serving = max(outgoing, key=lambda revision: (weights[revision.reference], max(revision.numbers)))
    reason = stuck_reason(access, workload, desired) if desired else ""
    return LiveRelease(
        serving.reference, source, moving_to=desired_reference, shares=_get_traffic_shares(weights), stuck_reason=reason
    )


def _report_without_ready_pods(access: ConnectionConfig, workload: Workload, desired: Revision | None) -> LiveRelease:
    """Report the revision in the spec as live only if its pods have started, or wait for an init container."""
    source = f"the pod template of {workload.ref} (no ready pods)"
    if desired is None or not workload.replicas:
        return LiveRelease(desired.reference if desired else "", source)
    try:
        pods = revisions.filter_pods(stale_pods.list_pods(access, workload), desired)
    except AccessDeniedError:  # a Deployment can be rolled back without access to its pods
        return LiveRelease(desired.reference, source)
    if processes.describe_wait(pods):
        return LiveRelease(desired.reference, source)
    if any(process.is_crashing for process in processes.list_unstable(pods)):  # reported with the processes
        return LiveRelease(desired.reference, source)
    reason = stuck_reason(access, workload, desired)
    if processes.has_started(pods):
        return LiveRelease(desired.reference, source, problem=reason)
    source = f"the pods of {workload.ref} (none has started)"
    reason = f"No pod is serving. {reason}" if reason else ""
    return LiveRelease("", source, moving_to=desired.reference, stuck_reason=reason, is_down=True)


def describe_failed_start(access: ConnectionConfig, workload: Workload) -> str:
    """Return why a workload is down with pods that cannot start, or "" if it is not. Raises ProviderError."""
    if not workload.replicas or rollout.get_progress(workload).available:
        return ""  # the usual case, which needs no further request
    report = live_revision(access, workload, revisions.list_revisions(access, workload))
    return f"{workload.ref}: {report.stuck_reason}" if report.is_down and report.stuck_reason else ""


def pinned(access: ConnectionConfig) -> ProductionPin | None:
    """Return the revision that production is pinned to, or None if new releases can go live. Raises ProviderError.

    Production is pinned while a rollback has suspended its GitOps controller, or while the rollout is paused.
    """
    workload = fetch_workload(access)
    controllers = lookup.find_controllers(access, [workload], include_parents=False)
    pin = controllers.build_pin(reference="")
    if pin is None and workload.paused:
        pin = ProductionPin(reference="", since=None, reason=f"The rollout of {workload.ref} is paused.")
    if pin is None:
        return None
    # Look up the pinned revision last, because that takes further requests.
    current = revisions.find_current(workload, revisions.list_revisions(access, workload))
    return replace(pin, reference=current.reference if current else "")


def _get_revision_weights(workload: Workload, history: Sequence[Revision]) -> dict[str, int]:
    """Return the weight of each revision that gets traffic: its Argo Rollouts weight, or its ready pod count."""
    weights = argo_rollouts.get_traffic_weights(workload)
    if not weights:
        return {revision.reference: revision.ready for revision in history if revision.ready}
    weights_by_reference = {}
    for revision in history:
        pod_hashes = [name.split("-")[-1] for name in revision.names]  # a ReplicaSet's name ends with its hash
        weight = sum(weights.get(pod_hash, 0) for pod_hash in pod_hashes)
        if weight:
            weights_by_reference[revision.reference] = weight
    return weights_by_reference


def _get_traffic_shares(weights: Mapping[str, int]) -> dict[str, float]:
    """Convert weights to percentages. Return {} unless the traffic is split."""
    if len(weights) <= 1:
        return {}
    total = sum(weights.values())
    return {reference: round(100 * weight / total, 1) for reference, weight in weights.items()}


def _iter_variables(template: object) -> Iterator[tuple[str, object]]:
    """Yield a pod template's variables. The ConfigMaps and Secrets that it imports count as one, named `envFrom`."""
    for container in images.list_containers(template):
        for variable in container.get("env") or ():
            yield variable["name"], variable
        for source in container.get("envFrom") or ():
            yield "envFrom", source


def _build_hosted_deployment(
    access: ConnectionConfig,
    revision: Revision,
    version_labels: Mapping[str, str],
    workload: Workload,
    pods: Sequence[Mapping[str, object]],
    *,
    is_live: bool,
) -> HostedDeployment:
    """Describe a Kubernetes revision as a deployment that the portal can list and roll back to."""
    image = images.get_main_image(revision.template, workload.ref.name)
    # Used to tell if the running release reuses this revision's tag. `unpin` removes any digest that a rollback added.
    current_image = images.get_main_image(images.unpin(workload.template), workload.ref.name)
    return HostedDeployment(
        reference=revision.reference,
        created_at=revision.created_at,
        ready=True,
        served_production=True if is_live else None,  # None means unknown: the cluster does not record past traffic
        commit=images.parse_commit(images.get_tag(image)),
        message=revision.change_cause or image,
        version=version_labels[revision.reference],
        # Kubernetes renumbers a revision each time that it is rolled back to.
        aliases=tuple(str(number) for number in sorted(revision.numbers) if str(number) != revision.reference),
        immutable_id=revision.get_immutable_id(workload),
        image_digest=digests.get_revision_digest(workload, revision, pods),
        history_started_at=workload.created_at,
        images=images.list_pulled_images([revision.template], image, current_image),
        variables=fingerprint_variables(access, _iter_variables(revision.template)),
    )
