"""Base classes for chats that send the portal nothing, and whose messages it cannot read back."""

from __future__ import annotations

import re
from abc import abstractmethod
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any, NamedTuple

from rollback_portal.sdk.capabilities.chat import Button, ChatInteraction, Message, Profile
from rollback_portal.sdk.capabilities.discovery import DiscoveredResource
from rollback_portal.sdk.contract import (
    Action,
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    Finding,
    IdempotencyClass,
    Observation,
    ObservedState,
    Outcome,
    OutcomeKind,
    Parameter,
    Provider,
    ProviderError,
    ResolvedParameters,
    Risk,
    ValueFormat,
    Verification,
    VerificationStatus,
)
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.outcomes import (
    MAX_WAIT_SECONDS,
    always_returns_observation,
    always_returns_outcome,
    capture_outcome,
    classify_error_response,
    rejected_outcome,
    sanitise_text,
)
from rollback_portal.sdk.shortening import shorten_text

OPEN_BUTTON_LABEL = "Open in Rollback Portal"
URL_RE = re.compile(r"(https?://[\w.~:/?#@!$&+,;=%-]*[\w/=-])")
POST = Action(
    name="post",
    title="Post a message",
    parameters=(
        Parameter("text", "Text", value_format=ValueFormat.MESSAGE),
        # `channel` and `mentions` are accepted so that a playbook written for Slack or Teams still runs.
        Parameter("channel", "Channel", required=False, help="Ignored. A connection posts to one channel."),
        Parameter("title", "Title", required=False, help="Shown above the text.", value_format=ValueFormat.MESSAGE),
        Parameter(
            "facts",
            "Fields",
            kind="list",
            required=False,
            help="Shown below the text, one per line.",
            value_format=ValueFormat.MESSAGE,
        ),
        Parameter("link", "Link", required=False, help="A URL for the last line.", value_format=ValueFormat.URL),
        Parameter("mentions", "Mentions", kind="list", required=False, help="Ignored. No one is mentioned."),
    ),
    risk=Risk.SAFE,
    idempotency_class=IdempotencyClass.UNREPEATABLE,
    undo="Post a correction. The message may already have been read.",
    usual_seconds=1,
    timeout_seconds=30,
    settle_seconds=1,
)


class Destination(NamedTuple):
    """The name of a connection's chat or webhook, and the provider's ID for the channel if it reports one."""

    name: str
    channel_id: str


class OutboundChat(Provider):
    """A chat without commands, interactive buttons or linked accounts. Subclasses post and update messages."""

    roles = ("chat",)

    def can_post_in(self, access: ConnectionConfig, channel: str) -> bool:
        """Return whether a message can select this channel. If not, it goes to the connection's own."""
        return False

    @always_returns_observation
    def observe(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None = None) -> Observation:
        if not attempt:  # planning: nothing was posted yet, and an unreadable state would warn approvers needlessly
            return Observation(ObservedState.OTHER, "The message has not been posted.")
        return self.find_message(access, build_message(call.parameters), attempt)

    def verify(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Verification:
        """Treat acceptance as success, because messages cannot be read back."""
        text = f"{self.name} accepted the message. Delivery cannot be verified."
        return Verification(VerificationStatus.SATISFIED, text, (("done", text),))

    def find_message(self, access: ConnectionConfig, message: Message, attempt: AttemptContext) -> Observation:
        return Observation(
            ObservedState.UNREADABLE,
            f"The portal cannot read messages from {self.name}. Check the channel to confirm that the message was "
            "posted.",
        )

    def post_ephemeral(self, access: ConnectionConfig, user: str, message: Message, attempt: AttemptContext) -> Outcome:
        return rejected_outcome(f"Ephemeral messages are not supported for {self.name}. Nothing was posted.")

    def parse_interaction(self, payload: Mapping[str, object]) -> ChatInteraction | None:
        return None

    def render_command_response(self, message: Message) -> str:
        return ""

    def get_signing_secret(self, access: ConnectionConfig) -> str:
        """Return an empty string: no inbound request is trusted."""
        return ""


class PostOnlyChat(OutboundChat):
    """Posts plain text to one channel, without threads, edits or mentions."""

    actions = (POST,)
    max_message_length: int

    @abstractmethod
    def escape_text(self, text: str) -> str:
        """Disable markup and mentions in text that contains no URL."""

    @abstractmethod
    def escape_url(self, url: str) -> str:
        """Disable markup and mentions in a URL, which must still open."""

    @abstractmethod
    def send_text(self, access: ConnectionConfig, text: str, attempt: AttemptContext) -> Outcome:
        """Post escaped text in one request. May raise `ProviderError`."""

    @abstractmethod
    def fetch_destination(self, access: ConnectionConfig) -> Destination:
        """Return where the connection posts. Raises `ProviderError` if it cannot post there."""

    def check_connection(self, access: ConnectionConfig) -> list[Finding]:
        try:
            destination = self.fetch_destination(access)
        except ProviderError as error:
            return [Finding.from_error(error, "sign-in")]
        names = {"id": destination.channel_id} if destination.channel_id else {}
        return [Finding("ok", f"Connected to “{destination.name}”.", code="sign-in", names=names)]

    def discover_resources(self, access: ConnectionConfig) -> Sequence[DiscoveredResource]:
        return [DiscoveredResource(self.fetch_destination(access).name)]

    def resolve_parameters(self, access: ConnectionConfig, call: ActionCall) -> ResolvedParameters:
        """Warn about the parameters that have no effect here."""
        name = access.name or self.name
        warnings = []
        if channel := call.parameters.get("channel"):
            warnings.append(f"{name} always posts to its own channel, so {sanitise_text(channel)} is ignored.")
        if call.parameters.get("mentions"):
            warnings.append(f"Messages to {name} mention no one.")
        return ResolvedParameters(notes=tuple(("warning", warning) for warning in warnings))

    @always_returns_outcome
    def apply(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
        return self.post_message(access, build_message(call.parameters), attempt)

    def list_lasting_effects(self, call: ActionCall) -> Sequence[str]:
        return (f"Posted messages remain in {self.name}.",)

    def post_message(self, access: ConnectionConfig, message: Message, attempt: AttemptContext) -> Outcome:
        return capture_outcome(self, "a message", lambda: self.send_text(access, self.render(message), attempt))

    def update_message(self, access: ConnectionConfig, name: str, message: Message, attempt: AttemptContext) -> Outcome:
        return rejected_outcome(f"The portal does not edit messages in {self.name}. Nothing was changed.")

    def get_profile(self, access: ConnectionConfig, user: str) -> Profile:
        raise ProviderError(f"The portal cannot read accounts from {self.name}.")

    def render(self, message: Message) -> str:
        """Return the escaped message. A long one is shortened first, so that no escape sequence is split."""
        links = [f"{button.text}: {button.url}" for button in message.buttons if button.url]
        text = "\n".join(filter(None, [message.title, message.text, *message.facts, *links])).strip()
        return self._escape(shorten_text(text, self.max_message_length, self._measure))

    def _escape(self, text: str) -> str:
        parts = enumerate(URL_RE.split(text))  # URLs are at the odd indexes
        return "".join(self.escape_url(part) if index % 2 else self.escape_text(part) for index, part in parts)

    def _measure(self, text: str) -> int:
        """Return the escaped length in UTF-16 code units, which is never less than the number of characters."""
        return len(self._escape(text).encode("utf-16-le", "replace")) // 2


def build_message(parameters: Mapping[str, Any]) -> Message:
    """Return the message of a playbook step."""
    link = parameters.get("link")
    return Message(
        parameters["text"],
        title=parameters.get("title") or "",
        facts=tuple(parameters.get("facts") or ()),
        buttons=(Button(OPEN_BUTTON_LABEL, "open", url=link),) if link else (),
        mentions=tuple(parameters.get("mentions") or ()),
        channel=parameters.get("channel") or "",
    )


def classify_failed_post(response: Response, error_text: str, retry_after: object) -> Outcome:
    """Classify a response that confirms no message. `retry_after`, in seconds, is from its body."""
    outcome = classify_error_response(response, "post the message", error_text, unchanged="Nothing was posted")
    if outcome.kind is OutcomeKind.RETRY_LATER and isinstance(retry_after, int | float) and retry_after > 0:
        return replace(outcome, retry_after_seconds=min(retry_after, MAX_WAIT_SECONDS))
    return outcome
