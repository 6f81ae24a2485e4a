"""Provides verification charts and connection errors to the service page, whose app cannot import this one."""

from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple
from uuid import UUID

from django import template

from apps.accounts.permissions import Visibility, get_scope
from apps.deployments.models import Deployment, Environment, VerificationState
from apps.detection.failed_releases.failed_verifications import find_live_failure
from apps.health.models import VerificationSample
from apps.incidents.impact import MeasuredRecovery
from apps.releases.verification import Chart, can_verify, list_blind_spots, load_charts, load_connection_errors
from apps.releases.views import HistoryPage

register = template.Library()
register.filter("live_failure", find_live_failure)


@register.simple_tag
def verification_charts(deployment: Deployment, environment: Environment) -> list[Chart]:
    return load_charts([environment], [deployment]).get(deployment.pk, [])


@register.simple_tag
def live_charts(environments: Sequence[Environment]) -> dict[UUID, list[Chart]]:
    return load_charts(environments, [row.live for row in environments if row.live])


class BlockedEnvironment(NamedTuple):
    environment: Environment
    visible_blockers: list[MeasuredRecovery]
    has_hidden_blocker: bool


@register.inclusion_tag("detection/_verification_blocked.html")
def verification_blocked_notices(
    environments: Iterable[Environment], internal_visibility: Visibility
) -> dict[str, object]:
    """Say where open incidents keep every release unverified. Only an incident that the viewer may see is named."""
    by_id = {row.pk: row for row in environments if internal_visibility.includes(get_scope(row))}
    all_blockers = list_blind_spots(list(by_id))
    blocked = []
    for environment in by_id.values():
        blockers = [row for row in all_blockers if row.affected.environment_id == environment.pk]
        if blockers and can_verify(environment):  # without a source, resolving them would not help
            visible = [row for row in blockers if internal_visibility.includes(get_scope(row.affected.incident))]
            blocked.append(BlockedEnvironment(environment, visible, len(visible) < len(blockers)))
    return {"blocked_environments": blocked}


@register.filter
def has_live_failure(environment: Environment) -> bool:
    """For an environment of the release matrix, which annotates `is_live_faulty`. No query."""
    live = environment.live
    return live is not None and live.has_failed_verification and getattr(environment, "is_live_faulty", True)


@register.filter
def current_verification(environments: Iterable[Environment]) -> Deployment | None:
    """Return the live deployment to show first: one that failed, else one being verified, else the first."""
    deployments = [environment.live for environment in environments if environment.live]
    for state in (VerificationState.FAILED, VerificationState.PENDING):
        for deployment in deployments:
            if deployment.verification_state == state:
                return deployment
    return deployments[0] if deployments else None


@register.simple_tag
def history_charts(histories: Sequence[HistoryPage]) -> dict[UUID, list[Chart]]:
    """Load the charts of all rows in bulk. Select a row's with `for_deployment`."""
    deployments = [row.target.deployment for history in histories for row in history.rows]
    return load_charts([history.environment for history in histories], deployments)


@register.simple_tag
def history_connection_errors(
    histories: Iterable[HistoryPage], internal_visibility: Visibility
) -> dict[UUID, list[VerificationSample]]:
    """Load the connection errors of all rows, in the environments to which the viewer has internal access."""
    visible = [history for history in histories if internal_visibility.includes(get_scope(history.environment))]
    return load_connection_errors(row.target.deployment for history in visible for row in history.rows)


@register.filter
def for_deployment(items_by_deployment: Mapping[UUID, list[object]], deployment: Deployment) -> list[object]:
    """Return one deployment's part of a result that was loaded in bulk, such as that of `history_charts`."""
    return items_by_deployment.get(deployment.pk, [])
