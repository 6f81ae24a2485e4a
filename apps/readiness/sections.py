"""The readiness sections of the service page."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime

from apps.accounts.models import Person
from apps.accounts.permissions import get_internal_visibility
from apps.deployments.models import Environment
from apps.readiness import current, gate_overrides, permissions
from apps.readiness.response_warnings import ResponseWarning, get_warnings_by_environment
from apps.readiness.results import CheckResult, build_fingerprint


@dataclass(frozen=True)
class ReadinessSection:
    """One environment's readiness on the service page."""

    environment: Environment
    readiness: current.Readiness
    warnings: Sequence[ResponseWarning]
    overridden_until: datetime | None
    may_check: bool
    may_override: bool

    @property
    def other_checks(self) -> list[CheckResult]:
        """The checks that passed or are out of date."""
        problems = self.readiness.problems
        return [check for check in self.readiness.checks if check not in problems]


def build_sections(environments: Sequence[Environment], person: Person) -> list[ReadinessSection]:
    readiness_by_id = current.get_readiness_by_environment(environments, get_internal_visibility(person))
    warnings_by_id = get_warnings_by_environment(environments, get_internal_visibility(person))
    override_expiries = gate_overrides.get_override_expiries(environments)
    return [
        ReadinessSection(
            environment=environment,
            readiness=readiness_by_id[environment.pk],
            warnings=warnings_by_id[environment.pk],
            overridden_until=override_expiries.get(environment.pk),
            may_check=bool(permissions.may_check(person, environment)),
            may_override=bool(permissions.may_override_gate(person, environment)),
        )
        for environment in environments
    ]


def get_results_version(sections: Sequence[ReadinessSection]) -> str:
    """Return a hash that changes when one of the environments is checked, a check is queued or a warning changes."""
    return build_fingerprint(
        {
            str(section.environment.pk): [
                section.readiness.checked_at,
                section.readiness.is_recheck_pending,
                section.warnings,
            ]
            for section in sections
        }
    )
