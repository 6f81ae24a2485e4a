"""The portal's own problems, as this process last found them. They are kept in memory, so reading runs no query."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace
from uuid import UUID

from apps.accounts.models import Person
from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import get_permissions
from apps.incidents.permissions import can_see_internal


@dataclass(frozen=True)
class PortalProblem:
    """Why the portal cannot roll back, or needs attention. Problems with the same `topic` count as one outage."""

    topic: str
    summary: str
    remedy: str
    is_blocker: bool = True
    organisation_ids: frozenset[UUID] | None = None  # None if it affects all

    @property
    def title(self) -> str:
        return f"{'Rollbacks cannot run' if self.is_blocker else 'The portal needs attention'}: {self.summary}"

    def affects(self, organisation_id: UUID) -> bool:
        return self.organisation_ids is None or organisation_id in self.organisation_ids


_problems: list[PortalProblem] = []


def publish(problems: Sequence[PortalProblem]) -> None:
    _problems[:] = problems


def list_portal_problems(person: Person) -> list[PortalProblem]:
    """Return every problem for an administrator, and the blockers for other internal viewers."""
    problems = [problem for problem in _problems if problem.affects(person.organisation_id)]
    if not problems or not can_see_internal(person):
        return []
    if ADMINISTER in get_permissions(person):
        return problems
    return [replace(problem, remedy="Contact an administrator.") for problem in problems if problem.is_blocker]
