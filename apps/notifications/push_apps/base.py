"""The interface of a push app, and the requests to its server."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable
from dataclasses import dataclass, replace
from enum import Enum, auto
from typing import ClassVar
from urllib.parse import urlsplit

from django.forms import Form

from rollback_portal.sdk import http_client
from rollback_portal.sdk.contract import Outcome, OutcomeKind, always_permitted
from rollback_portal.sdk.outcomes import (
    NON_DEFINITIVE_STATUSES,
    not_sent_outcome,
    rejected_outcome,
    retry_later_outcome,
    sanitise_text,
)
from rollback_portal.sdk.redaction import redact

TIMEOUT_SECONDS = 10.0
MAX_RESPONSE_BYTES = 64 * 1024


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
class PushApp(ABC):
    """One user's account at a service. It is built from its form's data, and its fields are stored encrypted."""

    form_class: ClassVar[type[Form]]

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

    def send(self, request: http_client.Request, permit: Callable[[], bool] = always_permitted) -> Outcome:
        """Send one of this app's requests under the outbound policy."""
        limits = http_client.Limits(TIMEOUT_SECONDS, MAX_RESPONSE_BYTES, public_ports=get_public_ports(request.url))
        try:
            response = http_client.send(replace(request, display_path="/…"), limits, permit=permit)
        except http_client.NotSentError as error:
            return not_sent_outcome(error)
        except http_client.ResponseLostError as error:
            return Outcome(OutcomeKind.AMBIGUOUS, str(error))

        body = response.json_or_none()
        if response.ok and self.is_accepted(body):
            return Outcome(OutcomeKind.SUCCEEDED, f"Accepted by {self.name}.", response.status)
        explanation = sanitise_text(redact(self.get_error(body), request.secrets)) or "unexpected response"
        message = f"{self.name} returned {response.status}: {explanation.removesuffix('.')}."
        if response.status in NON_DEFINITIVE_STATUSES or response.status >= 500:
            return retry_later_outcome(message, response)
        return rejected_outcome(message, response=response)


def get_public_ports(url: str) -> frozenset[int]:
    """Messages contain secret links, so plain HTTP may go only to a host in OUTBOUND_ALLOW."""
    return frozenset({443} if urlsplit(url).scheme == "https" else ())
