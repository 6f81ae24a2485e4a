"""Tags for the overview, and for the service pages, whose app cannot import this one."""

from __future__ import annotations

from collections.abc import Iterable

from django import template

from apps.accounts.permissions import Visibility
from apps.dashboard.environment_rows import EnvironmentRow, build_rows, list_unfinished_rollbacks
from apps.dashboard.environment_statuses import get_health_status
from apps.dashboard.inbox import build_inbox
from apps.deployments.models import Environment
from apps.health.status import get_health_by_environment

register = template.Library()
register.simple_tag(build_inbox)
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
def item_at(items: list[object], index: int) -> object:
    """Return the item at a position that is only known in the template."""
    return items[index]


@register.filter
def has_decision(rows: Iterable[EnvironmentRow]) -> bool:
    return any(row.decision for row in rows)
