"""Shows readiness on the proposal form and the Automatic rollbacks page, whose apps cannot import this one."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from uuid import UUID

from django import template

from apps.accounts.models import Person
from apps.accounts.permissions import Visibility, get_internal_visibility, get_scope
from apps.deployments.models import Environment
from apps.detection.models import Watch
from apps.readiness import current
from apps.readiness.checks.automatic_rollbacks import get_cause
from apps.readiness.results import TARGET_MISMATCH_CODE

HIDDEN_RISK = "A person must accept a risk in its plan."

register = template.Library()


@register.simple_tag
def get_environment_readiness(environment: Environment, person: Person) -> current.Readiness:
    """Return the stored readiness, without the details that the person may not see."""
    return current.get_readiness(environment, get_internal_visibility(person))


@register.simple_tag
def get_planning_risks(watches: Sequence[Watch], person: Person) -> dict[UUID, str]:
    """Describe why each monitor's rollback would wait. A forecast does not plan, so it cannot find that."""
    environments = [watch.environment for watch in watches]
    # Every viewer learns that it would wait, but only some may see why.
    readiness_by_id = current.get_readiness_by_environment(environments, Visibility(unrestricted=True))
    visibility = get_internal_visibility(person)
    risks = {}
    for watch in watches:
        problems = readiness_by_id[watch.environment_id].problems
        messages = [
            row.message for row in problems if row.code == TARGET_MISMATCH_CODE or row.cause == get_cause(watch)
        ]
        if messages:
            risks[watch.pk] = " ".join(messages) if visibility.includes(get_scope(watch.environment)) else HIDDEN_RISK
    return risks


@register.filter
def for_watch(values: Mapping[UUID, str], watch: Watch) -> str:
    return values.get(watch.pk, "")
