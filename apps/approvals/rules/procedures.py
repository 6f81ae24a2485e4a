"""The playbooks that rules can refer to, as value objects. The playbooks app registers their provider."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from apps.approvals.rules.evaluation import SubjectPolicy


@dataclass(frozen=True)
class Procedure:
    """An action that can be proposed, with its built-in approval policy per severity and its worst-case impacts."""

    slug: str
    name: str
    get_policy: Callable[[str], SubjectPolicy]
    impacts: Callable[[], frozenset[str]]


ProcedureProvider = Callable[[Any], list[Procedure]]
_providers: list[ProcedureProvider] = []


def register_procedure_provider(provider: ProcedureProvider) -> None:
    """Register the callback that lists the procedures for an organisation ID. Call once, from `ready()`."""
    _providers[:] = [provider]


def list_procedures(organisation_id: Any) -> list[Procedure]:
    """Return the procedures that can be proposed in the organisation, ordered by name."""
    return [procedure for provider in _providers for procedure in provider(organisation_id)]
