"""Tell a workload's revisions as releases, and which of them serves."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from apps.providers.adapters.kubernetes import argo_rollouts, gitops, images, revisions
from apps.providers.adapters.kubernetes.revisions import Revision
from apps.providers.adapters.kubernetes.stuck_rollouts import stuck_reason
from apps.providers.adapters.kubernetes.workloads import Workload, workload
from rollback_portal.sdk.capabilities.hosting import HostedDeployment, HostedDeployments, Live, Pinned
from rollback_portal.sdk.contract import Access


def deployments(access: Access) -> HostedDeployments:
    """Return the revisions that the cluster keeps, the newest first. Raises ProviderError."""
    found = workload(access)
    known = revisions.revisions(access, found)
    oldest_first, serving = sorted(known, key=lambda one: int(one.reference)), _serving(found, known)
    name = found.place.name
    names = images.distinct((one.reference, images.version_of(one.template, name)) for one in oldest_first)
    told = (_deployment(one, names, found, serves=one.reference in serving) for one in reversed(oldest_first))
    return HostedDeployments(tuple(told), whole=True)


def live(access: Access) -> Live:
    """Return what serves: the revision whose pods are ready. Raises ProviderError.

    During a rollout two serve at once. A Service sends to all ready pods alike, so their numbers are the shares, unless
    Argo Rollouts directs the requests. Where no pod is ready, the workload's own template says what is to serve.
    """
    found = workload(access)
    return live_revision(access, found, revisions.revisions(access, found))


def live_revision(access: Access, found: Workload, known: Sequence[Revision]) -> Live:
    """Return the serving and desired revisions of one workload. Raises ProviderError."""
    now = revisions.current(found, known)
    coming = now.reference if now else ""
    serving = _serving(found, known)
    if not serving:
        return Live(coming, f"the template of {found.place}, which has no pod that is ready")
    source = f"the ready pods of {found.place}"
    if argo_rollouts.directed(found):
        source = f"where {found.place} directs the requests"
    if [*serving] == [coming]:
        return Live(coming, source)
    others = [one for one in known if one is not now and one.reference in serving]
    older = max(others, key=lambda one: (serving[one.reference], max(one.numbers)))
    reason = stuck_reason(access, found, now) if now else ""
    return Live(older.reference, source, moving_to=coming, shares=_shares(serving), stuck_reason=reason)


def pinned(access: Access) -> Pinned | None:
    """Return that new releases wait: the rollout is paused, or a rollback holds Argo CD or Flux back.

    Raises ProviderError.
    """
    found = workload(access)
    by = gitops.keeper(access, found)
    if found.paused:
        why = f"The rollout of {found.place} is paused."
    elif by and by.held_by_us:
        why = f"{by.name} does not change {found.place} until somebody rolls forward."
    else:
        return None
    now = revisions.current(found, revisions.revisions(access, found))
    return Pinned(now.reference if now else "", None, why)


def _serving(found: Workload, known: Sequence[Revision]) -> dict[str, int]:
    """Return the revisions that get requests, each with its weight: that of its pods, or the one that directs them."""
    weights = argo_rollouts.directed(found)
    if not weights:
        return {one.reference: one.ready for one in known if one.ready}
    by_name = {one.reference: sum(weights.get(name.rpartition("-")[2], 0) for name in one.names) for one in known}
    return {reference: weight for reference, weight in by_name.items() if weight}


def _shares(serving: Mapping[str, int]) -> dict[str, float]:
    total = sum(serving.values())
    return {name: round(100 * weight / total, 1) for name, weight in serving.items()} if len(serving) > 1 else {}


def _deployment(one: Revision, names: Mapping[str, str], found: Workload, *, serves: bool) -> HostedDeployment:
    image = images.main_image(one.template, found.place.name)
    return HostedDeployment(
        reference=one.reference,
        created_at=one.created_at,
        ready=True,
        served_production=True if serves else None,
        commit=images.commit_in(images.tag_of(image)),
        message=one.cause or image,
        version=names[one.reference],
        aliases=tuple(str(number) for number in sorted(one.numbers) if str(number) != one.reference),
    )
