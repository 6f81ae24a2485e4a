"""The interface of a push app, and the requests to its server."""

from __future__ import annotations

import logging
from abc import ABC, abstractmethod
from collections.abc import Callable, Collection
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from enum import Enum, auto
from typing import ClassVar
from urllib.parse import urlsplit

from django.forms import Form

from rollback_portal.sdk import http_client
from rollback_portal.sdk.contract import ErrorCategory, ErrorCause, Outcome, OutcomeKind, always_permitted
from rollback_portal.sdk.outcomes import (
    NON_DEFINITIVE_STATUSES,
    not_sent_outcome,
    rejected_outcome,
    retry_later_outcome,
    sanitise_text,
)
from rollback_portal.sdk.redaction import redact

logger = logging.getLogger(__name__)

TIMEOUT_SECONDS = 10.0
MAX_RESPONSE_BYTES = 64 * 1024
MIN_RETRY_SECONDS = 5.0  # Pushover's rule, and the interval at which ntfy allows another request


class Urgency(Enum):
    QUIET = auto()
    NORMAL = auto()
    URGENT = auto()  # overrides quiet hours
    PAGE = auto()  # also repeats until it is silenced, where the service can


@dataclass(frozen=True)
class PushMessage:
    """`id` is the same on every attempt. A POST to `callback_url`, if there is one, acknowledges the page."""

    id: str
    title: str
    text: str
    urgency: Urgency
    url: str
    url_label: str
    callback_url: str = ""


@dataclass(frozen=True)
class AppSubscription:
    """What the user must enter in the app, by label, and a link that does so on Android."""

    details: dict[str, str]
    android_url: str
    advice: str


@dataclass(frozen=True)
class Quota:
    """The messages that a service will still accept. The last `reserve` of them are kept for urgent ones."""

    remaining: int
    reserve: int
    resets_at: datetime


@dataclass(frozen=True)
class PushApp(ABC):
    """One user's account at a service. It is built from its form's data, and its fields are stored encrypted."""

    form_class: ClassVar[type[Form]]
    max_concurrent_requests: ClassVar[int | None] = None  # for all users together; at least 2, as pages keep one
    retryable_client_errors: ClassVar[Collection[int]] = NON_DEFINITIVE_STATUSES

    @property
    @abstractmethod
    def name(self) -> str:
        """The device's name, which other users see."""

    @property
    def subscription(self) -> AppSubscription | None:
        return None

    @abstractmethod
    def build_publish_request(self, message: PushMessage) -> http_client.Request: ...

    @abstractmethod
    def build_silence_request(self, message_id: str) -> http_client.Request:
        """Return the request that stops a page from alerting. It must be harmless to repeat."""

    @abstractmethod
    def is_accepted(self, body: object) -> bool:
        """Return whether a 2xx body is the service's confirmation, as opposed to a proxy's sign-in page, say."""

    @abstractmethod
    def get_error(self, body: object) -> str:
        """Return the service's explanation from an error body, or ""."""

    def fetch_quota(self) -> Quota | None:
        """Ask the service, which alone knows who shares the quota. Return None if none applies or it does not say."""
        return None

    def parse_quota_reset(self, response: http_client.Response) -> datetime | None:
        """Return when the quota resets if the response says that it is used up, and otherwise None."""
        return None

    def build_quota_outcome(self, resets_at: datetime, status: int | None = None) -> Outcome:
        """Return the final outcome of a message for which no quota is left. `get_quota_reset` reads its time."""
        message = f"The message quota of {self.name} is used up until {format_reset_time(resets_at)}."
        cause = ErrorCause(ErrorCategory.QUOTA, status)
        return Outcome(OutcomeKind.REJECTED, message, status, evidence={"quota_resets_at": resets_at}, cause=cause)

    def send(self, request: http_client.Request, permit: Callable[[], bool] = always_permitted) -> Outcome:
        """Send one of this app's requests under the outbound policy."""
        outcome = self._send(request, permit)
        if outcome.kind in (OutcomeKind.SUCCEEDED, OutcomeKind.REJECTED):
            return outcome
        return replace(outcome, retry_after_seconds=max(outcome.retry_after_seconds or 0, MIN_RETRY_SECONDS))

    def _send(self, request: http_client.Request, permit: Callable[[], bool]) -> Outcome:
        try:
            response = _fetch_response(request, permit)
        except http_client.NotSentError as error:
            return not_sent_outcome(error)
        except http_client.ResponseLostError as error:
            return Outcome(OutcomeKind.AMBIGUOUS, str(error))

        body = response.json_or_none()
        if response.ok and self.is_accepted(body):
            return Outcome(OutcomeKind.SUCCEEDED, f"Accepted by {self.name}.", response.status)
        if resets_at := self.parse_quota_reset(response):
            return self.build_quota_outcome(resets_at, response.status)
        explanation = sanitise_text(redact(self.get_error(body), request.secrets)) or "unexpected response"
        message = f"{self.name} returned {response.status}: {explanation.removesuffix('.')}."
        if response.status in self.retryable_client_errors or response.status >= 500:
            return retry_later_outcome(message, response)
        return rejected_outcome(message, response=response)


def fetch_usage(request: http_client.Request) -> object:
    """Return the JSON reply to a quota lookup, or None. The message is then sent, which reports a lasting fault."""
    try:
        response = _fetch_response(request, always_permitted)
    except (http_client.NotSentError, http_client.ResponseLostError) as error:
        logger.warning("Could not read the quota of %s (%s).", request.name, type(error).__name__)
        return None
    return response.json_or_none() if response.ok else None


def get_quota_reset(outcome: Outcome) -> datetime | None:
    """Return when the quota resets, if the attempt failed because it is used up."""
    resets_at = outcome.evidence.get("quota_resets_at")
    return resets_at if isinstance(resets_at, datetime) else None


def format_reset_time(resets_at: datetime) -> str:
    return f"{resets_at.astimezone(UTC):%Y-%m-%d %H:%M} UTC"


def _fetch_response(request: http_client.Request, permit: Callable[[], bool]) -> http_client.Response:
    limits = http_client.Limits(TIMEOUT_SECONDS, MAX_RESPONSE_BYTES, public_ports=get_public_ports(request.url))
    return http_client.send(replace(request, display_path="/…"), limits, permit=permit)


def get_public_ports(url: str) -> frozenset[int]:
    """Messages contain secret links, so plain HTTP may go only to a host in OUTBOUND_ALLOW."""
    return frozenset({443} if urlsplit(url).scheme == "https" else ())
