"""Shows readiness on pages of apps that cannot import this one. Each tag loads a page's results in bulk."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TypeVar
from uuid import UUID

from django import template

from apps.accounts.models import Person
from apps.accounts.permissions import get_internal_visibility
from apps.deployments.models import Environment
from apps.readiness import permissions
from apps.readiness.current import Readiness, get_readiness_by_environment
from apps.readiness.links import get_readiness_url
from apps.readiness.results import CheckResult, ReadinessState
from apps.readiness.sections import ReadinessSection, build_sections, get_results_version
from apps.releases.views import EnvironmentPanel

T = TypeVar("T")

register = template.Library()
register.filter("readiness_url", get_readiness_url)
register.filter("results_version", get_results_version)
register.simple_tag(permissions.may_apply_fix)


@register.simple_tag
def readiness_sections(panels: Sequence[EnvironmentPanel], person: Person) -> list[ReadinessSection]:
    """Return a section for each active environment whose releases the viewer may see."""
    environments = [panel.environment for panel in panels if panel.is_monitored]
    return build_sections(environments, person)


@register.simple_tag
def least_ready_sections(environments: Sequence[Environment], person: Person) -> list[ReadinessSection]:
    """Return a list with only the section of the first environment that is in the worst state."""
    readiness_by_id = get_readiness_by_environment(environments, get_internal_visibility(person))
    worst_first = sorted(
        environments, key=lambda environment: ReadinessState.values.index(readiness_by_id[environment.pk].state)
    )
    return build_sections(worst_first[:1], person)


@register.filter
def least_ready(sections: Sequence[ReadinessSection]) -> ReadinessSection | None:
    """Return the section to show first: the one in the worst state, preferring production."""
    production_first = sorted(sections, key=lambda section: not section.environment.is_production)
    states_worst_first = ReadinessState.values
    return min(production_first, key=lambda section: states_worst_first.index(section.readiness.state), default=None)


@register.filter
def mark_kind(result: Readiness | CheckResult) -> str:
    return "expected_readiness" if result.is_expected else "readiness"


@register.filter
def for_environment(values: Mapping[UUID, T], environment: Environment) -> T | None:
    return values.get(environment.pk)
