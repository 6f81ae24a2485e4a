"""What a provider can tell of the past: which backups there are, and how many rows there were at a time."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Protocol, runtime_checkable

from rollback_portal.sdk.contract import Access, Call, CheckResult


@dataclass(frozen=True)
class Backup:
    """One backup that can be restored. `reference` is what the action takes; `holds` is what is in it, where known."""

    reference: str
    made_at: datetime
    holds: str = ""


@runtime_checkable
class Backups(Protocol):
    """Optional ability; ask with `isinstance(provider, Backups)`. Reads only."""

    def backups(self, access: Access) -> Sequence[Backup]:
        """Return the backups that the provider names, newest first. Raises ProviderError."""


@runtime_checkable
class History(Protocol):
    """Optional ability of a provider that counts rows: to count them as they were. Reads only."""

    def counted_at(self, access: Access, call: Call, at: datetime) -> CheckResult | None:
        """Return what a check with `counts` would have told at that time; None where no history is kept."""
