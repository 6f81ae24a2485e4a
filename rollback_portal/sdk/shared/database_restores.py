"""Helpers for adapters that restore databases."""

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
    except NotSentError, AccessDeniedError:
        raise
    except ProviderError as error:
        raise RestoreNotReadyError(
            Outcome(OutcomeKind.RETRY_LATER, f"{error} Nothing was sent.", retryable=True)
        ) from None
