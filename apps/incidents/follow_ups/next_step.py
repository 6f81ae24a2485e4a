"""The type in which higher apps describe a follow-up, and the check that can block an incident's resolution."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime
from uuid import UUID

from apps.core.hooks import RequiredHook
from apps.incidents.models import Incident


@dataclass(frozen=True)
class DueItem:
    """A follow-up with a due time. Completing it requires `permission`."""

    title: str
    due_at: datetime
    text: str
    url: str
    permission: str
    assignee_id: UUID | None = None


_resolution_blocker: RequiredHook[Callable[[Incident], str]] = RequiredHook("resolution blocker")


def register_resolution_blocker(blocker: Callable[[Incident], str]) -> None:
    """Register `blocker(incident)`, which returns why the incident cannot be resolved yet, or ""."""
    _resolution_blocker.set(blocker)


def get_resolution_block_reason(incident: Incident) -> str:
    """Return why the incident cannot be resolved yet, or "" if nothing blocks it."""
    blocker = _resolution_blocker.get()
    return blocker(incident)
