"""Lets higher apps react when a target's stored availability or schema compatibility changes."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from uuid import UUID

from apps.core.hooks import RequiredHook

TargetListener = Callable[[Sequence[UUID]], object]
_listener: RequiredHook[TargetListener] = RequiredHook("target listener")


def register_target_listener(listener: TargetListener) -> None:
    """Register a callback that receives environment IDs. It may run in a transaction. Call from `registrations.py`."""
    _listener.set(listener)


def notify_target_listeners(environment_ids: Sequence[UUID]) -> None:
    """Report that the stored results about these environments' rollback targets may have changed."""
    if not environment_ids:
        return
    listener = _listener.get()
    listener(environment_ids)
