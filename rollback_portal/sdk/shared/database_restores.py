"""What the adapters that restore databases share: reading before anything is sent, and lengths of time in words."""

from __future__ import annotations

from collections.abc import Callable
from typing import TypeVar

from rollback_portal.sdk.api_client import Denied
from rollback_portal.sdk.contract import Outcome, OutcomeKind, ProviderError
from rollback_portal.sdk.http_client import NotSent

Found = TypeVar("Found")


class NotNow(Exception):
    """What must be known before anything is sent says no, or could not be read; carries the outcome."""

    def __init__(self, outcome: Outcome) -> None:
        super().__init__()
        self.outcome = outcome


def beforehand(read: Callable[[], Found]) -> Found:
    """Return what `read` reads before anything is sent. Raises NotNow where asking again may help."""
    try:
        return read()
    except (NotSent, Denied):
        raise
    except ProviderError as error:
        raise NotNow(Outcome(OutcomeKind.RETRY_LATER, f"{error} Nothing was sent.", retryable=True)) from None


def span(seconds: float) -> str:
    """Return a length of time in its two largest units."""
    left = max(int(seconds), 0)
    parts = [(left // 86400, "d"), (left // 3600 % 24, "h"), (left // 60 % 60, "min"), (left % 60, "s")]
    while len(parts) > 1 and not parts[0][0]:
        parts.pop(0)
    return " ".join(f"{number} {unit}" for number, unit in parts[:2] if number) or "0 s"
