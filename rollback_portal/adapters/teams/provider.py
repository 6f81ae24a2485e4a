"""Microsoft Teams adapter: posts cards through a workflow URL, or as an app that can also reply and edit."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from rollback_portal.adapters.teams import bot, cards, workflow
from rollback_portal.adapters.teams.conversation import (
    WORKFLOW_POST_ONLY_MESSAGE,
    TeamsChatMixin,
    resolve_channel,
)
from rollback_portal.sdk.capabilities.discovery import DiscoveredResource
from rollback_portal.sdk.contract import (
    Action,
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    Field,
    Finding,
    IdempotencyClass,
    Outcome,
    Parameter,
    ProviderError,
    ResolvedParameters,
    Risk,
    ValueFormat,
)
from rollback_portal.sdk.outcomes import always_returns_outcome, sanitise_text
from rollback_portal.sdk.shared.post_only_chat import OutboundChat, build_message

CHANNEL = Parameter(
    "channel",
    "Channel",
    required=False,
    help="The channel ID (app only). A workflow always posts to its configured channel.",
)
CARD_PARAMETERS = (
    Parameter(
        "title",
        "Title",
        required=False,
        help="Shown above the text. Up to 150 characters.",
        value_format=ValueFormat.MESSAGE,
    ),
    Parameter(
        "facts",
        "Fields",
        kind="list",
        required=False,
        help="Up to 10, in the format “Name: value”.",
        value_format=ValueFormat.MESSAGE,
    ),
    Parameter(
        "link",
        "Link",
        required=False,
        help="The URL that the message's button opens. Must start with https:// or http://.",
        value_format=ValueFormat.URL,
    ),
    Parameter(
        "mentions",
        "Mentions",
        kind="list",
        required=False,
        help="Microsoft sign-in names. Use “@role” in the step's text to also mention everyone with that role.",
    ),
)
POST = Action(
    name="post",
    title="Post a message",
    parameters=(Parameter("text", "Text", value_format=ValueFormat.MESSAGE), CHANNEL, *CARD_PARAMETERS),
    risk=Risk.SAFE,
    idempotency_class=IdempotencyClass.UNREPEATABLE,
    undo="Post a correction. The message may already have been read.",
    usual_seconds=1,
    timeout_seconds=30,
    settle_seconds=1,
)
REPLY = replace(
    POST,
    name="reply",
    title="Reply in a thread",
    parameters=(
        Parameter("thread", "Thread", help="The ID of the thread's first message. Requires an app."),
        Parameter("text", "Text", value_format=ValueFormat.MESSAGE),
        CHANNEL,
        *CARD_PARAMETERS,
    ),
)
UPDATE = replace(
    POST,
    name="update",
    title="Edit a message",
    parameters=(
        Parameter("message", "Message", help="The message ID returned by the step that posted it. Requires an app."),
        Parameter("text", "Text", value_format=ValueFormat.MESSAGE),
        CHANNEL,
        *CARD_PARAMETERS,
    ),
    idempotency_class=IdempotencyClass.KEYED,  # targets a message ID, so a retry is harmless
    undo="Edit the message again. The previous text may already have been read.",
)


class Teams(TeamsChatMixin, OutboundChat):
    """Adapter for one Teams channel through a workflow URL, or for every channel that an app is in."""

    slug = "teams"
    name = "Microsoft Teams"
    default_base_url = bot.SERVICE_URL
    settings = (
        Field(
            "channel",
            "Channel",
            required=False,
            help="For a workflow, a display name. For an app, the channel ID from the channel's link.",
            placeholder="incidents, or 19:…@thread.tacv2",
        ),
    )
    credentials = (
        Field(
            "webhook_url",
            "Workflow URL",
            required=False,
            help="Replies and edits require an app.",
            placeholder="https://….environment.api.powerplatform.com/…&sig=…",
            source="In the Teams channel, select … → Workflows → “Send webhook alerts to a channel”.",
            scope="The URL has no scopes. Anyone who has it can post in that channel.",
        ),
        Field(
            "app_secret",
            "App secret",
            required=False,
            help="Use instead of a workflow URL.",
            source="Microsoft Entra → App registrations → your app → Certificates & secrets.",
            scope="The app must be installed in the channel's team, with the team scope.",
        ),
        Field(
            "app_id",
            "App ID",
            required=False,
            help="Required with an app secret.",
            source="Microsoft Entra → App registrations → your app → Overview.",
        ),
        Field(
            "tenant",
            "Tenant",
            required=False,
            help="Only needed for a single-tenant app.",
            is_destination=True,
            source="Microsoft Entra → App registrations → your app → Overview.",
        ),
    )
    actions = (POST, REPLY, UPDATE)
    support = "https://support.microsoft.com/teams"

    def validate_action(self, call: ActionCall) -> Sequence[str]:
        """Extend the base validation to reject content that Teams cannot accept or render."""
        return super().validate_action(call) or _validate_card_content(call.parameters)

    def resolve_parameters(self, access: ConnectionConfig, call: ActionCall) -> ResolvedParameters:
        """Warn if a workflow webhook cannot perform the action, or if the message would go to another channel.

        A connection uses either a workflow, which only posts to one fixed channel, or an app, which needs a channel ID.
        """
        uses_app = bot.is_configured(access)
        if call.action != POST.name and not uses_app:
            warning = f"{access.name or self.name} will reject this step. {WORKFLOW_POST_ONLY_MESSAGE}"
            return ResolvedParameters(notes=(("warning", warning),))

        requested_channel = str(call.parameters.get("channel") or "")
        actual_channel = resolve_channel(access, requested_channel if uses_app else "")  # "" selects the default
        if not requested_channel or requested_channel.lstrip("#") == actual_channel.lstrip("#"):
            return ResolvedParameters()
        reason = "An app requires a channel ID" if uses_app else "A workflow always posts to its configured channel"
        destination = sanitise_text(actual_channel) or "the default channel"
        warning = f"{reason}, so this message goes to {destination} instead of {sanitise_text(requested_channel)}."
        return ResolvedParameters(notes=(("warning", warning),))

    def discover_resources(self, access: ConnectionConfig) -> Sequence[DiscoveredResource]:
        """Return the workflow's single channel. Raises ProviderError if the workflow URL does not work."""
        if errors := [finding.message for finding in workflow.run_checks(access) if finding.level == "error"]:
            raise ProviderError(errors[0])
        return [DiscoveredResource("channel", qualifier="the workflow's channel")]

    def check_connection(self, access: ConnectionConfig) -> list[Finding]:
        """Check that messages can be posted, without posting one."""
        return bot.run_checks(access) if bot.is_configured(access) else workflow.run_checks(access)

    @always_returns_outcome
    def apply(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
        """Post a message to a channel or thread, or update one."""
        message = build_message(call.parameters)
        if call.action == UPDATE.name:
            return self.update_message(access, call.parameters["message"], message, attempt)
        thread = str(call.parameters.get("thread") or "")
        return self.post_message(access, replace(message, thread=thread), attempt)

    def list_lasting_effects(self, call: ActionCall) -> Sequence[str]:
        """List the effects that undoing a rollback does not revert."""
        return ("Posted messages remain in Teams.",)


def _validate_card_content(parameters: Mapping[str, Any]) -> list[str]:
    title = parameters.get("title") or ""
    facts = parameters.get("facts") or ()
    link = parameters.get("link") or ""
    errors = []
    if len(title) > cards.MAX_TITLE_LENGTH:
        errors.append(f"The title must be at most {cards.MAX_TITLE_LENGTH} characters.")
    if len(facts) > cards.MAX_FACTS or any(len(fact) > cards.MAX_FACT_LENGTH for fact in facts):
        errors.append(
            f"“facts” is limited to {cards.MAX_FACTS} fields of up to {cards.MAX_FACT_LENGTH} characters each."
        )
    if link and not _is_valid_link(link):
        errors.append("The link must be a single URL that starts with https:// or http://.")
    if errors:
        return errors

    card = cards.build_card(build_message(parameters))
    if cards.get_size_bytes(card) > cards.MAX_CARD_BYTES:
        return [f"The message is too long. Teams cards are limited to {cards.MAX_CARD_BYTES // 1024} KB."]
    return []


def _is_valid_link(link: str) -> bool:
    return link.startswith(("https://", "http://")) and len(link) <= cards.MAX_LINK_LENGTH and link.isprintable()
