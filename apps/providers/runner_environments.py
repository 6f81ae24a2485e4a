"""Restricts a runner to the environments that it names. Nothing is allowed by default.

One administrator can choose any name, so patterns are resolved to IDs. `allowlist` changes those.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from uuid import UUID

from apps.accounts.models import Organisation
from apps.core.exceptions import InvalidInputError
from apps.providers.models import Connection, Runner

MAX_PATTERNS = 200
PATTERN = re.compile(r"[a-z0-9_-]{1,80}(/([a-z0-9_-]{1,80}|\*))?")


@dataclass(frozen=True)
class EnvironmentRef:
    """What a runner's allowlist needs to know about an environment. Former slugs and names stay reserved."""

    id: UUID
    service: str
    name: str
    kind: str
    is_production: bool
    is_archived: bool
    created_at: datetime
    former_services: Sequence[str]
    former_names: Sequence[str]

    def __str__(self) -> str:
        return f"{self.service}/{self.name}"

    def matches(self, pattern: str) -> bool:
        """Return whether a pattern such as "shop/production", "shop/*" or "production" names this environment.

        Former names also match, but only if the pattern includes a service.
        """
        service, _, name = pattern.rpartition("/")
        if not service:
            return name == self.name
        matches_service = service in (self.service, *self.former_services)
        matches_name = name in ("*", self.name, *self.former_names)
        return matches_service and matches_name

    def has_matched(self, pattern: str) -> bool:
        """Return whether the pattern names this environment, or did before a rename."""
        return self.matches(pattern) or pattern in self.former_names


def list_environments(organisation: Organisation) -> list[EnvironmentRef]:
    """Return the organisation's environments, including archived ones."""
    environments = organisation.environments.select_related("service").order_by("service__slug", "name")
    return [environment.to_ref() for environment in environments]


def list_assignments(connection: Connection) -> list[EnvironmentRef]:
    """Return the environments that use the connection."""
    return [link.environment.to_ref() for link in connection.uses.select_related("environment__service")]


def clean_patterns(patterns: Sequence[str]) -> list[str]:
    """Return the patterns sorted and without duplicates. Raises InvalidInputError."""
    cleaned = sorted({pattern.strip().lower() for pattern in patterns if pattern.strip()})
    if not 1 <= len(cleaned) <= MAX_PATTERNS:
        raise InvalidInputError(f"Enter between 1 and {MAX_PATTERNS} environments.", field="environments")
    if not all(PATTERN.fullmatch(pattern) for pattern in cleaned):
        raise InvalidInputError(
            "Enter each environment as service/environment, service/* or environment, such as shop/production.",
            field="environments",
        )
    return cleaned


def is_covered(pattern: str, patterns: Sequence[str]) -> bool:
    """Return whether `patterns` already allows every environment that `pattern` names.

    For example, both "shop/*" and "staging" cover "shop/staging".
    """
    if pattern in patterns:
        return True
    service, _, name = pattern.rpartition("/")
    if not service:
        return False
    return name in patterns or f"{service}/*" in patterns


def resolve_patterns(patterns: Sequence[str], candidates: Sequence[EnvironmentRef]) -> list[EnvironmentRef]:
    """Return the active environments that match any of the patterns."""
    return [
        environment
        for environment in candidates
        if not environment.is_archived and any(map(environment.matches, patterns))
    ]


def is_allowed(runner: Runner, environment: EnvironmentRef) -> bool:
    """Return whether the environment may use the runner."""
    return environment.id in runner.environment_ids and any(map(environment.has_matched, runner.environments))


def get_denial(runner: Runner, environment: EnvironmentRef) -> str:
    """Return why the environment may not use the runner and how to proceed, or "" if it may."""
    if is_allowed(runner, environment):
        return ""
    matches_a_pattern = any(map(environment.matches, runner.environments))
    if not matches_a_pattern:
        return (
            f"The runner “{runner}” is not allowed in {environment}. An administrator can add it to its environments."
        )
    # A matching name is not enough: the environment's ID must also be among the runner's approved IDs.
    return (
        f"The runner “{runner}” is not allowed in {environment} yet, because the environment is new, renamed or "
        f"restored. Unless the runner's page shows a pending approval, an administrator can request one by saving the "
        f"runner with “{environment}” among its environments."
    )
