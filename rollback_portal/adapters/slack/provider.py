"""Slack adapter: posts and updates messages. A marker in each message prevents duplicate posts."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from rollback_portal.adapters.slack import blocks, channels, manifest, message_update, outcomes, preflight, socket_mode
from rollback_portal.adapters.slack.client import API
from rollback_portal.adapters.slack.conversation import SlackChatMixin
from rollback_portal.adapters.slack.modals import SlackDialogMixin
from rollback_portal.adapters.slack.search import EVENT_TYPE, find_by_marker, resolve_channel_id
from rollback_portal.adapters.slack.webhooks import SlackHook
from rollback_portal.sdk.capabilities.app_manifest import AppManifest
from rollback_portal.sdk.capabilities.discovery import DiscoveredResource
from rollback_portal.sdk.capabilities.inbound_events import DeliveryHandler, ShouldContinue
from rollback_portal.sdk.contract import (
    Action,
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    Field,
    Finding,
    IdempotencyClass,
    Observation,
    ObservedState,
    Outcome,
    Parameter,
    Provider,
    ResolvedParameters,
    Risk,
    ValueFormat,
    Verification,
    VerificationStatus,
)
from rollback_portal.sdk.outcomes import always_returns_observation, always_returns_outcome

CHANNEL_PARAMETER = Parameter(
    "channel", "Channel", required=False, help="The channel ID or name. Defaults to the connection's channel."
)
MESSAGE_HELP = "A Slack message timestamp, such as 1712345678.000100."
POST = Action(
    name="post",
    title="Post a message",
    parameters=(
        Parameter("text", "Text", value_format=ValueFormat.MESSAGE),
        CHANNEL_PARAMETER,
        *blocks.RICH_MESSAGE_PARAMETERS,
    ),
    risk=Risk.SAFE,
    idempotency_class=IdempotencyClass.FINDABLE,
    undo="Post a correction. The message may already have been read.",
    usual_seconds=1,
    timeout_seconds=30,
    settle_seconds=2,
)
REPLY = replace(
    POST,
    name="reply",
    title="Reply in a thread",
    parameters=(
        Parameter("thread", "Thread", help=f"The thread's parent message. {MESSAGE_HELP}"),
        Parameter("text", "Text", value_format=ValueFormat.MESSAGE),
        CHANNEL_PARAMETER,
        Parameter("broadcast", "Also send to channel", kind="yes_no", required=False),
        *blocks.RICH_MESSAGE_PARAMETERS,
    ),
)
UPDATE = replace(
    POST,
    name="update",
    title="Edit a message",
    parameters=(
        Parameter("message", "Message", help=MESSAGE_HELP),
        Parameter("text", "Text", value_format=ValueFormat.MESSAGE),
        CHANNEL_PARAMETER,
        *blocks.RICH_MESSAGE_PARAMETERS,
    ),
    idempotency_class=IdempotencyClass.ABSOLUTE,
    undo="Edit the message again. The previous text may already have been read.",
)


class Slack(SlackChatMixin, SlackDialogMixin, channels.SlackChannelMixin, Provider):
    """Adapter for one Slack workspace, acting as an app's bot."""

    slug = "slack"
    name = "Slack"
    runner_kind = None  # Socket Mode needs a WebSocket
    default_base_url = API.default_base_url
    settings = (
        Field(
            "channel",
            "Channel",
            help="The default channel for messages. A channel ID is recommended.",
            placeholder="C0123456789",
        ),
        channels.INCIDENT_CHANNELS,
    )
    credentials = (
        Field(
            "bot_token",
            "Bot token",
            placeholder="xoxb-…",
            source="api.slack.com/apps → your app → OAuth & Permissions.",
            scope="chat:write and channels:history (groups:history for a private channel).",
        ),
        Field(
            "signing_secret",
            "Signing secret",
            required=False,
            help="Used to verify button clicks, slash commands and events from Slack. Not needed with Socket Mode.",
            is_inbound_only=True,
            source="api.slack.com/apps → your app → Basic Information.",
        ),
        Field(
            "app_token",
            "App-level token",
            required=False,
            help="Enables Socket Mode if Slack cannot reach the portal.",
            placeholder="xapp-…",
            source="api.slack.com/apps → your app → Basic Information → App-Level Tokens.",
            scope="connections:write.",
        ),
    )
    hook = SlackHook()
    actions = (POST, REPLY, UPDATE)
    roles = ("chat",)
    support = "https://slack.com/help"

    def validate_action(self, call: ActionCall) -> Sequence[str]:
        """Extend the base validation: check the message timestamp and Slack's content limits."""
        if errors := super().validate_action(call):
            return errors
        if call.action != POST.name:  # updates and replies refer to an existing message
            ts_parameter = "message" if call.action == UPDATE.name else "thread"
            if not blocks.MESSAGE_TS_RE.fullmatch(call.parameters[ts_parameter]):
                return (f"“{ts_parameter}” must be a Slack message timestamp, such as 1712345678.000100.",)
        return blocks.validate_message(call.parameters)

    def resolve_parameters(self, access: ConnectionConfig, call: ActionCall) -> ResolvedParameters:
        """Warn if an edit will be truncated."""
        if call.action != UPDATE.name or not message_update.is_truncated(call):
            return ResolvedParameters()
        text = "The text exceeds Slack's limit for an edit, and will be truncated. Shorten it, or post it as a reply."
        return ResolvedParameters(notes=[("warning", text)])

    def discover_resources(self, access: ConnectionConfig) -> Sequence[DiscoveredResource]:
        """Return the channels visible to the app. Raises ProviderError."""
        return channels.list_channels(access)

    def check_connection(self, access: ConnectionConfig) -> list[Finding]:
        """Check the token, the channel and the post and history permissions, without posting."""
        return preflight.run_checks(access)

    @always_returns_observation
    def observe(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None = None) -> Observation:
        """Report whether the update is applied or, for a new message, whether one with our unique ID exists."""
        if call.action == UPDATE.name:
            return message_update.observe_update(access, _get_channel(access, call), call)
        if not attempt:
            return Observation(ObservedState.OTHER, "The message has not been posted.", identity={"message": "absent"})
        text = blocks.build_content(call.parameters)["text"]
        thread = call.parameters.get("thread") or ""
        return find_by_marker(access, _get_channel(access, call), attempt, text, thread).as_observation()

    @always_returns_outcome
    def apply(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
        """Post a message to a channel or thread, or update an existing one."""
        channel = _get_channel(access, call)
        if call.action == UPDATE.name:
            # chat.update needs a channel id, not a name.
            body = message_update.build_payload(access, resolve_channel_id(access, channel), call)
            response = API.mutate(access, attempt, "POST", "/api/chat.update", body=body)
            return outcomes.classify_response(response, API.extract_error_text(access, response), channel, "update")
        body = {
            "channel": channel,
            **blocks.build_content(call.parameters),
            # The marker is a unique ID for finding the message if the response is lost.
            "metadata": {"event_type": EVENT_TYPE, "event_payload": {"marker": attempt.marker}},
            "unfurl_links": False,
            "unfurl_media": False,
            **_build_thread_fields(call),
        }
        response = API.mutate(access, attempt, "POST", "/api/chat.postMessage", body=body)
        return outcomes.classify_response(response, API.extract_error_text(access, response), channel)

    def verify(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Verification:
        """Verify by reading the message back. If the channel is unreadable, rely on Slack's confirmation."""
        observation = self.observe(access, call, attempt)
        summary = observation.summary
        if observation.state is ObservedState.DESIRED:
            return Verification(VerificationStatus.SATISFIED, summary, readings=(("done", summary),))
        if observation.state is ObservedState.OTHER:  # readable, but the message is missing or not yet updated
            return Verification(VerificationStatus.NOT_YET, summary, readings=(("running", summary),))
        message = f"Slack accepted the message, but it could not be verified: {summary}"
        return Verification(VerificationStatus.SATISFIED, message, readings=(("done", message),))

    def has_line(self, access: ConnectionConfig) -> bool:
        """Return True if the app-level token for Socket Mode is set."""
        return bool(access.credentials.get("app_token"))

    def listen(
        self, access: ConnectionConfig, handle_delivery: DeliveryHandler, should_continue: ShouldContinue
    ) -> None:
        """Run one Socket Mode connection until it closes or should stop. Raises ProviderError."""
        socket_mode.listen(access, handle_delivery, should_continue)

    def build_app_manifest(self, webhook_url: str) -> AppManifest:
        """Return the manifest of a Slack app with every feature and scope that the adapter uses."""
        return manifest.build_manifest(webhook_url)

    def list_lasting_effects(self, call: ActionCall) -> Sequence[str]:
        return ("Posted messages remain in Slack.",)

    def link(self, access: ConnectionConfig, call: ActionCall) -> str:
        """Return a URL that opens the channel in Slack, or "" if the connection has a custom base URL."""
        if access.base_url not in ("", self.default_base_url):
            return ""
        channel = _get_channel(access, call).lstrip("#")
        return f"https://slack.com/app_redirect?channel={channel}"


def _build_thread_fields(call: ActionCall) -> dict[str, object]:
    if call.action != REPLY.name:
        return {}
    broadcast_fields = {"reply_broadcast": True} if call.parameters.get("broadcast") else {}
    return {"thread_ts": call.parameters["thread"], **broadcast_fields}


def _get_channel(access: ConnectionConfig, call: ActionCall) -> str:
    return str(call.parameters.get("channel") or access.settings.get("channel") or "")
