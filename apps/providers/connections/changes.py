"""Lets the deployments app follow which connections act on production accounts.

A connection's target can also change with new credentials or with the findings of a connection check.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AbstractContextManager
from dataclasses import dataclass
from uuid import UUID

from apps.accounts.baseline_entries import EntryKind, Selector
from apps.core.hooks import RequiredHook
from apps.providers.models import Connection


@dataclass(frozen=True)
class AccountTracker:
    """Implements `track_change` and `collect_remarks`."""

    track_change: Callable[[Connection], AbstractContextManager[None]]
    collect_remarks: Callable[[UUID], dict[UUID, list[str]]]


_tracker: RequiredHook[AccountTracker] = RequiredHook("account tracker")


def register_account_tracker(tracker: AccountTracker) -> None:
    """Register the deployments app's callbacks. Call once, from `registrations.py`."""
    _tracker.set(tracker)


def track_change(connection: Connection) -> AbstractContextManager[None]:
    """Return the context manager that wraps a change. Enter it inside the transaction, before locking the row."""
    return _tracker.get().track_change(connection)


def collect_remarks(organisation_id: UUID) -> dict[UUID, list[str]]:
    """Return the warnings about connections that share an account with production, by connection ID."""
    return _tracker.get().collect_remarks(organisation_id)


def select_uses(connection: Connection) -> list[Selector]:
    """Select the baseline entries that record the connection's destination: one for each use by an environment."""
    uses = connection.uses.order_by("pk").values_list("environment_id", "role")
    return [Selector(EntryKind.CONNECTION, environment_id, role) for environment_id, role in uses]
