"""Shows readiness on the proposal form, whose app cannot import this one."""

from __future__ import annotations

from django import template

from apps.accounts.models import Person
from apps.accounts.permissions import get_internal_visibility
from apps.deployments.models import Environment
from apps.readiness import current

register = template.Library()


@register.simple_tag
def get_environment_readiness(environment: Environment, person: Person) -> current.Readiness:
    """Return the stored readiness, without the details that the person may not see."""
    return current.get_readiness(environment, get_internal_visibility(person))
