"""Shows readiness on the proposal form and the Automatic rollbacks page, whose apps cannot import this one."""

from __future__ import annotations

from collections.abc import Iterable
from uuid import UUID

from django import template

from apps.accounts.models import Person
from apps.accounts.permissions import get_internal_visibility
from apps.deployments.models import Environment
from apps.readiness import current
from apps.readiness.results import TARGET_MISMATCH_CODE

register = template.Library()


@register.simple_tag
def get_environment_readiness(environment: Environment, person: Person) -> current.Readiness:
    """Return the stored readiness, without the details that the person may not see."""
    return current.get_readiness(environment, get_internal_visibility(person))


@register.simple_tag
def get_target_mismatches(environments: Iterable[Environment], person: Person) -> dict[UUID, str]:
    """Describe each environment's target mismatch. A monitor's forecast does not plan, so it cannot find one."""
    readiness_by_id = current.get_readiness_by_environment(environments, get_internal_visibility(person))
    return {
        environment_id: problem.message
        for environment_id, readiness in readiness_by_id.items()
        for problem in readiness.problems
        if problem.code == TARGET_MISMATCH_CODE
    }
