"""Shows readiness on pages of apps that cannot import this one. Each tag loads a page's results in bulk."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import TypeVar
from uuid import UUID

from django import template

from apps.accounts.models import Person
from apps.accounts.permissions import get_internal_visibility
from apps.deployments.models import Environment
from apps.readiness import current, gate_overrides, permissions
from apps.readiness.links import get_readiness_url
from apps.readiness.results import CheckResult, ReadinessState
from apps.releases.views import EnvironmentPanel

T = TypeVar("T")

register = template.Library()
register.filter("readiness_url", get_readiness_url)


@dataclass(frozen=True)
class ReadinessSection:
    """One environment's readiness on the service page."""

    environment: Environment
    readiness: current.Readiness
    overridden_until: datetime | None
    may_check: bool
    may_override: bool

    @property
    def other_checks(self) -> list[CheckResult]:
        """The checks that passed or are out of date."""
        problems = self.readiness.problems
        return [check for check in self.readiness.checks if check not in problems]


@register.simple_tag
def readiness_sections(panels: Sequence[EnvironmentPanel], person: Person) -> list[ReadinessSection]:
    """Return a section for each active environment whose releases the viewer may see."""
    environments = [panel.environment for panel in panels if panel.is_monitored]
    readiness_by_id = current.get_readiness_by_environment(environments, get_internal_visibility(person))
    override_expiries = gate_overrides.get_override_expiries(environments)
    return [
        ReadinessSection(
            environment=environment,
            readiness=readiness_by_id[environment.pk],
            overridden_until=override_expiries.get(environment.pk),
            may_check=bool(permissions.may_check(person, environment)),
            may_override=bool(permissions.may_override_gate(person, environment)),
        )
        for environment in environments
    ]


@register.filter
def least_ready(sections: Sequence[ReadinessSection]) -> ReadinessSection | None:
    """Return the section to show first: the one in the worst state, preferring production."""
    production_first = sorted(sections, key=lambda section: not section.environment.is_production)
    states_worst_first = ReadinessState.values
    return min(production_first, key=lambda section: states_worst_first.index(section.readiness.state), default=None)


@register.filter
def for_environment(values: Mapping[UUID, T], environment: Environment) -> T | None:
    return values.get(environment.pk)
