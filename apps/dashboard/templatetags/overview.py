"""Tags for the overview, and for the service pages, whose app cannot import this one."""

from __future__ import annotations

from collections.abc import Iterable
from operator import attrgetter
from uuid import UUID

from django import template

from apps.accounts.permissions import Visibility
from apps.dashboard.environment_rows import EnvironmentRow, build_rows, list_unfinished_rollbacks
from apps.dashboard.environment_statuses import get_health_status
from apps.dashboard.inbox import build_inbox
from apps.dashboard.portal_problems import list_portal_problems
from apps.dashboard.service_panel import build_service_panel
from apps.deployments.models import Environment
from apps.health.status import get_health_by_environment
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning import choose_target

register = template.Library()
register.simple_tag(build_inbox)
register.simple_tag(build_service_panel)
register.simple_tag(list_portal_problems)
register.simple_tag(get_health_status)


@register.simple_tag
def environment_rows(environments: Iterable[Environment], internal_visibility: Visibility) -> list[EnvironmentRow]:
    """Load the state of these environments in bulk."""
    environments = list(environments)
    if not environments:
        return []
    health = get_health_by_environment(environments)
    rollbacks = list_unfinished_rollbacks(environments[0].organisation_id, internal_visibility)
    return build_rows([environment.pk for environment in environments], health, rollbacks, internal_visibility)


@register.filter
def has_any(rows: Iterable[EnvironmentRow], attribute: str) -> bool:
    return any(map(attrgetter(attribute), rows))


@register.filter
def item_at(items: list[object], index: int) -> object:
    """Return the item at a position that is only known in the template."""
    return items[index]


@register.simple_tag
def obstructed_target_ids(rows: Iterable[EnvironmentRow]) -> set[UUID]:
    """Return the default targets that are not suggested. Only environments that had a rollback add queries."""
    summaries = {row.environment.pk: row.summary for row in rows}
    runs = Rollback.objects.filter(environment__in=summaries, approved_at__isnull=False)
    target_ids = set()
    for environment_id in runs.order_by().values_list("environment", flat=True).distinct():
        summary = summaries[environment_id]
        if summary.rollback_target and choose_target(summary.environment).deployment != summary.rollback_target:
            target_ids.add(summary.rollback_target.pk)
    return target_ids
