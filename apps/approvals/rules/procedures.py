"""The published playbooks, as value objects for lower apps. The playbooks app registers their provider."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from uuid import UUID

from apps.approvals.rules.evaluation import SubjectPolicy
from apps.core.hooks import RequiredHook


@dataclass(frozen=True)
class Procedure:
    """An action that can be proposed, with its built-in approval policy per severity and its worst-case impacts."""

    slug: str
    name: str
    service_slugs: frozenset[str]  # empty if it applies to every service
    reviewer_roles: frozenset[str]  # slugs of the roles that review a new revision
    get_policy: Callable[[str], SubjectPolicy]
    impacts: Callable[[], frozenset[str]]
    get_references: Callable[[], frozenset[str]]  # the placeholders and facts that decide its changes and gates


ProcedureProvider = Callable[[UUID], list[Procedure]]
_provider: RequiredHook[ProcedureProvider] = RequiredHook("procedure provider")


def register_procedure_provider(provider: ProcedureProvider) -> None:
    """Register the callback that lists the procedures for an organisation ID. Call once, from `registrations.py`."""
    _provider.set(provider)


def list_procedures(organisation_id: UUID) -> list[Procedure]:
    """Return the procedures that can be proposed in the organisation, ordered by name."""
    provider = _provider.get()
    return provider(organisation_id)


def get_reviewer_roles(organisation_id: UUID) -> set[str]:
    """Return the slugs of the roles that review any of the organisation's procedures."""
    return {role for procedure in list_procedures(organisation_id) for role in procedure.reviewer_roles}
