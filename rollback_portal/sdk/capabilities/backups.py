"""Optional provider capabilities for historical data: listing backups and counting rows at a past time."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Protocol, runtime_checkable

from rollback_portal.sdk.contract import ActionCall, CheckResult, ConnectionConfig


@dataclass(frozen=True)
class Backup:
    """A restorable backup. `reference` is the restore action's parameter; `holds` describes the contents, if known."""

    reference: str
    made_at: datetime
    holds: str = ""


@runtime_checkable
class SupportsBackups(Protocol):
    """Optional read-only capability to list backups. Test for it with `isinstance`."""

    def backups(self, access: ConnectionConfig) -> Sequence[Backup]:
        """Return the provider's backups, newest first. Raises `ProviderError`."""


@runtime_checkable
class SupportsHistoricalCounts(Protocol):
    """Optional read-only capability to count rows as of a past time."""

    def counted_at(self, access: ConnectionConfig, call: ActionCall, as_of: datetime) -> CheckResult | None:
        """Return the result that a row count check would have had at that time, or None if there is no history."""
