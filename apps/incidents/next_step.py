"""The types in which higher apps describe an incident's next step, and the check that can block its resolution."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import datetime
from zlib import crc32

from apps.accounts.scopes import ORGANISATION_SCOPE, Scope
from apps.core.hooks import RequiredHook
from apps.deployments.targets.candidates import Target
from apps.incidents.models import Incident


@dataclass(frozen=True)
class NextStep:
    """The recommended next action. `state` and `of` select its indicator; `url` and `action` define its button.

    Without a button, `waiting_reason` explains who or what it is waiting for.
    """

    title: str
    text: str
    state: str = "open"
    of: str = "incident"
    url: str = ""
    action: str = ""
    icon: str = ""
    waiting_reason: str = ""
    target: Target | None = field(default=None, repr=False)  # of the suggested rollback

    @property
    def digest(self) -> str:
        """A checksum by which the incident page detects that the recommended action has changed and must be redrawn."""
        summary = repr(self)
        if self.target:  # left out of the repr because its age changes constantly, so add only its stable fields
            summary += f"{self.target.state} {self.target.eligibility.label} {self.target.staleness}"
        return f"{crc32(summary.encode()):x}"


@dataclass(frozen=True)
class DueItem:
    """A follow-up with a due time. Only people who can see `scope` are shown it."""

    title: str
    due_at: datetime
    text: str = ""
    url: str = ""
    scope: Scope = ORGANISATION_SCOPE


_resolution_blocker: RequiredHook[Callable[[Incident], str]] = RequiredHook("resolution blocker")


def register_resolution_blocker(blocker: Callable[[Incident], str]) -> None:
    """Register `blocker(incident)`, which returns why the incident cannot be resolved yet, or ""."""
    _resolution_blocker.set(blocker)


def get_resolution_block_reason(incident: Incident) -> str:
    """Return why the incident cannot be resolved yet, or "" if nothing blocks it."""
    blocker = _resolution_blocker.get()
    return blocker(incident)
