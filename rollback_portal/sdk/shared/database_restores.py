"""Helpers for adapters that restore databases: prerequisite reads and duration formatting."""

from __future__ import annotations

from collections.abc import Callable
from typing import TypeVar

from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.contract import Outcome, OutcomeKind, ProviderError
from rollback_portal.sdk.http_client import NotSentError

T = TypeVar("T")


class RestoreNotReadyError(Exception):
    """A restore's precondition is not met or could not be read. Nothing was sent; `outcome` is the result."""

    def __init__(self, outcome: Outcome) -> None:
        super().__init__()
        self.outcome = outcome


def read_restore_prerequisite(read: Callable[[], T]) -> T:
    """Call `read` before a restore, converting transient errors to a retryable RestoreNotReadyError."""
    try:
        return read()
    except (NotSentError, AccessDeniedError):
        raise
    except ProviderError as error:
        raise RestoreNotReadyError(
            Outcome(OutcomeKind.RETRY_LATER, f"{error} Nothing was sent.", retryable=True)
        ) from None


def format_compact_duration(seconds: float) -> str:
    """Format a duration in its two largest units, such as "2h 5m"."""
    total_seconds = max(int(seconds), 0)
    parts = [
        (total_seconds // 86400, "d"),
        (total_seconds // 3600 % 24, "h"),
        (total_seconds // 60 % 60, "m"),
        (total_seconds % 60, "s"),
    ]
    while len(parts) > 1 and not parts[0][0]:
        parts.pop(0)
    return " ".join(f"{amount}{unit}" for amount, unit in parts[:2] if amount) or "0s"
