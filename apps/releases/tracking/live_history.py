"""Orders an environment's deployments, and finds those that a rollback takes out of service.

A deployment succeeds the one that was live when it first went live. A rollback starts a new branch, so the history is a
tree, and a rollback reverts only the path from the replaced deployment to its target.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from operator import attrgetter
from uuid import UUID

from django.db.models import Min, QuerySet
from django.db.models.functions import Greatest, Least

from apps.core.compiled_queries import compiled_query
from apps.deployments.models import Deployment, Environment, LivePeriod
from apps.health.period_boundaries import find_last_sighting
from apps.releases.identity.release_identity import ReleaseIdentity, has_same_build


@dataclass(frozen=True)
class Activation:
    """One time that a deployment went live."""

    deployment: Deployment
    started_at: datetime


def find_open_period(environment: Environment) -> LivePeriod | None:
    period = next(iter(_fetch_open_period(environment.pk)), None)
    if period:
        period.environment = environment
    return period


@compiled_query
def _fetch_open_period(environment_id: UUID) -> QuerySet[LivePeriod]:
    return LivePeriod.objects.filter(environment=environment_id, ended_at=None)


def build_next_period(
    environment: Environment, current: LivePeriod | None, deployment: Deployment, since: datetime
) -> LivePeriod:
    """End `current`, and return the deployment's unsaved period. Call it before the environment is changed.

    `current` is saved only if it is already stored.
    """
    if current:
        since = max(since, current.started_at)  # a period cannot end before it starts
        current.ended_at = since
        current.last_seen_at = find_last_sighting(current, since, is_restore=deployment.served_at is not None)
        if environment.waiting_since and environment.waiting_since <= current.started_at:  # it never started
            current.serving_since = since
        if not current._state.adding:
            current.ended_at = Greatest(since, "started_at")  # the stored start is later if the clock was set back
            current.save(update_fields=["ended_at", "last_seen_at", "serving_since"])
    return LivePeriod(
        organisation_id=environment.organisation_id, environment=environment, deployment=deployment, started_at=since
    )


def find_previous_period(period: LivePeriod) -> LivePeriod | None:
    """Return the latest period of another deployment that ended before this one started."""
    return next(iter(_fetch_previous_period(period.environment_id, period.deployment_id, period.started_at)), None)


@compiled_query
def _fetch_previous_period(environment_id: UUID, deployment_id: UUID, started_at: datetime) -> QuerySet[LivePeriod]:
    earlier = LivePeriod.objects.filter(environment=environment_id, ended_at__lte=started_at)
    others = earlier.exclude(deployment=deployment_id).select_related("deployment")
    return others.order_by("-started_at", "-ended_at")[:1]


def get_introduced_at(deployment: Deployment) -> datetime:
    """Return when the deployment's build first reached its environment. A restart or redeployment keeps that time."""
    is_same_build = ReleaseIdentity.from_deployment(deployment).build_same_build_filter()
    same_build_deployments = _filter_served(deployment).filter(is_same_build)
    # `deployed_at` can be later than `served_at` if the deployment was registered late, so take the earlier one.
    earliest = Min(Least("deployed_at", "served_at"))
    first_served_at: datetime | None = same_build_deployments.aggregate(earliest=earliest)["earliest"]
    if first_served_at is None:  # the build has never been live
        return deployment.deployed_at
    return min(deployment.deployed_at, first_served_at)


def is_ahead_of(deployment: Deployment, other: Deployment) -> bool:
    """Return True if the deployment is a later release than `other`."""
    # A rollback from one to the other establishes their order, even if the provider gives no dates.
    if deployment.rolled_back_by and deployment.rolled_back_to_id == other.pk:
        return True
    if other.rolled_back_by and other.rolled_back_to_id == deployment.pk:
        return False
    return get_introduced_at(deployment) > get_introduced_at(other)


def find_restored_deployment(deployment: Deployment, live: Deployment) -> Deployment | None:
    """If replacing `live` with `deployment` is a rollback, return the earlier deployment being restored, else None."""
    was_live_before = deployment.served_at is not None
    is_older_and_was_live = was_live_before and deployment.deployed_at < live.deployed_at
    if is_older_and_was_live and has_same_build(deployment, live):
        return deployment  # the build is the same, so this is a configuration-only rollback

    # A deployment that has never been live stands for the earlier one with the same build or code, if there is one.
    restored = deployment if was_live_before else find_original(deployment)
    if restored is None:
        return None
    goes_back_to_older_release = is_ahead_of(live, restored)
    return restored if goes_back_to_older_release else None


def find_original(deployment: Deployment) -> Deployment | None:
    """Return the latest other deployment that was live with the same build or, failing that, the same code."""
    is_same_code = ReleaseIdentity.from_deployment(deployment).build_same_code_filter()
    served = _filter_served(deployment).filter(is_same_code).exclude(pk=deployment.pk)
    candidates = list(served.order_by("-deployed_at"))
    for candidate in candidates:
        if has_same_build(candidate, deployment):
            return candidate
    return candidates[0] if candidates else None


def list_reverted_deployments(replaced: Deployment, target: Deployment) -> list[Deployment]:
    """Return the deployments that served after `target` and before `replaced`, latest first.

    Redeployments of the target's build are left out, because rolling back to `target` does not revert them.
    """
    target_introduced_at = get_introduced_at(target)  # when its build first reached the environment
    predecessors = _map_predecessors(_list_activations(target, since=target_introduced_at))
    reverted: list[Deployment] = []
    deployment = predecessors.get(replaced)  # `replaced` is absent if it has not gone live since then
    while deployment and get_introduced_at(deployment) > target_introduced_at:
        if not has_same_build(deployment, target):
            reverted.append(deployment)
        deployment = predecessors[deployment]
    return reverted


def _filter_served(deployment: Deployment) -> QuerySet[Deployment]:
    """Return what has served in the deployment's environment, without registrations that the host has refuted."""
    served = Deployment.objects.filter(environment=deployment.environment_id, served_at__isnull=False)
    return served.exclude(confirmed=False)


def _list_activations(target: Deployment, *, since: datetime) -> list[Activation]:
    """Return each occasion after `since` on which a deployment went live in the target's environment, oldest first."""
    environment = target.environment
    periods = environment.live_periods.filter(started_at__gte=since).select_related("deployment")
    periods = periods.order_by("ended_at")  # breaks ties in the stable sort below
    activations = [Activation(period.deployment, period.started_at) for period in periods]
    # Polling records a period for each live deployment that it sees. Add those that served only between two polls.
    for deployment in environment.deployments.filter(served_at__gte=since, live_periods=None):
        assert deployment.served_at is not None
        activations.append(Activation(deployment, deployment.served_at))
    return sorted(activations, key=attrgetter("started_at"))


def _map_predecessors(activations: list[Activation]) -> dict[Deployment, Deployment | None]:
    """Map each deployment to its parent in the release history: the one that was live when it first went live.

    A redeployment of an earlier build instead continues from the most recent deployment of that build.
    """
    predecessors: dict[Deployment, Deployment | None] = {}
    previously_live = None
    for activation in activations:
        deployment = activation.deployment
        if deployment not in predecessors:
            seen_newest_first = reversed(predecessors.keys())
            same_builds = (earlier for earlier in seen_newest_first if has_same_build(earlier, deployment))
            latest_same_build = next(same_builds, None)
            predecessors[deployment] = latest_same_build or previously_live
        previously_live = deployment
    return predecessors
