"""Microsoft Teams adapter: posts cards through a workflow URL, or as an app that can also reply and edit."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from apps.providers.adapters.teams import bot, cards, workflow
from apps.providers.adapters.teams.conversation import (
    UNOBSERVABLE_MESSAGE,
    WORKFLOW_POST_ONLY_MESSAGE,
    TeamsChatMixin,
    resolve_channel,
)
from rollback_portal.sdk.capabilities.chat import Button, Message
from rollback_portal.sdk.capabilities.discovery import DiscoveredResource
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
    ProviderError,
    ResolvedParameters,
    Risk,
    Verification,
    VerificationStatus,
)
from rollback_portal.sdk.outcomes import always_returns_observation, always_returns_outcome, sanitise_text

OPEN_BUTTON_LABEL = "Open in the portal"
CHANNEL = Parameter("channel", "Channel", required=False, help="Its id, for an app. A workflow posts in its own.")
CARD_PARAMETERS = (
    Parameter("title", "Title", required=False, help="Stands above the text; at most 150 characters."),
    Parameter("facts", "Facts", kind="list", required=False, help="At most ten, each “Name: value”."),
    Parameter("link", "Link", required=False, help="Where the button leads; begins with https:// or http://."),
    Parameter(
        "calls",
        "Whom it calls",
        kind="list",
        required=False,
        help="Their sign-in names at Microsoft. “@role” in a step's text calls the people of that role as well.",
    ),
)
POST = Action(
    name="post",
    title="Post a message",
    parameters=(Parameter("text", "Text"), CHANNEL, *CARD_PARAMETERS),
    risk=Risk.SAFE,
    idempotency_class=IdempotencyClass.UNREPEATABLE,
    undo="A message cannot be unread. Post a correction.",
    usual_seconds=1,
    gives_up_seconds=30,
    settle_seconds=1,
)
REPLY = replace(
    POST,
    name="reply",
    title="Answer in a thread",
    parameters=(
        Parameter("thread", "Thread", help="The id of its first message. Needs an app."),
        Parameter("text", "Text"),
        CHANNEL,
        *CARD_PARAMETERS,
    ),
)
UPDATE = replace(
    POST,
    name="update",
    title="Change a message in place",
    parameters=(
        Parameter("message", "Message", help="Its id, as the outcome of its post has it. Needs an app."),
        Parameter("text", "Text"),
        CHANNEL,
        *CARD_PARAMETERS,
    ),
    idempotency_class=IdempotencyClass.KEYED,  # targets a message ID, so a retry is harmless
    undo="Change the message again; who has read it has read it.",
)


class Teams(TeamsChatMixin, Provider):
    """Adapter for one Teams channel through a workflow URL, or for every channel that an app is in."""

    slug = "teams"
    name = "Microsoft Teams"
    default_base_url = bot.SERVICE_URL
    settings = (
        Field(
            "channel",
            "Channel",
            required=False,
            help="For a workflow only a name for people. For an app the channel's id, which stands in the link to it.",
            placeholder="incidents, or 19:…@thread.tacv2",
        ),
    )
    credentials = (
        Field(
            "webhook_url",
            "Address of a workflow",
            required=False,
            help="In the channel: … → Workflows → “Send webhook alerts to a channel”. It posts; an app can do more.",
            placeholder="https://….environment.api.powerplatform.com/…&sig=…",
        ),
        Field(
            "app_secret", "App secret", required=False, help="Instead of a workflow's address: of an app of your own."
        ),
        Field("app_id", "App id", required=False, help="With an app secret: the app's id at Microsoft Entra."),
        Field("tenant", "Tenant", required=False, help="With an app secret: where the app is for a single tenant."),
    )
    actions = (POST, REPLY, UPDATE)
    roles = ("chat",)
    support = "https://support.microsoft.com/teams"

    def problems(self, call: ActionCall) -> Sequence[str]:
        """Extend the base validation to reject content that Teams cannot accept or render."""
        return super().problems(call) or _validate_card_content(call.parameters)

    def settle(self, access: ConnectionConfig, call: ActionCall) -> ResolvedParameters:
        """Warn about actions that a workflow cannot perform, and about a channel given by name instead of ID."""
        uses_app = bot.is_configured(access)
        if call.action != POST.name and not uses_app:
            return ResolvedParameters(
                notes=(("warning", f"{access.name or self.name} will refuse this. {WORKFLOW_POST_ONLY_MESSAGE}"),)
            )
        requested_channel = str(call.parameters.get("channel") or "")
        actual_channel = resolve_channel(access, requested_channel if uses_app else "")
        if not requested_channel or requested_channel.lstrip("#") == actual_channel.lstrip("#"):
            return ResolvedParameters()
        reason = "An app needs a channel's id" if uses_app else "A workflow posts in its own channel"
        return ResolvedParameters(
            notes=(
                (
                    "warning",
                    (
                        f"{reason}, so this goes to {sanitise_text(actual_channel) or 'that'} and not to "
                        f"{sanitise_text(requested_channel)}."
                    ),
                ),
            )
        )

    def places(self, access: ConnectionConfig) -> Sequence[DiscoveredResource]:
        """Return the workflow's single channel. Raises ProviderError if the workflow URL does not work."""
        if errors := [finding.message for finding in workflow.run_checks(access) if finding.level == "error"]:
            raise ProviderError(errors[0])
        return [DiscoveredResource("channel", qualifier="where the workflow posts")]

    def check(self, access: ConnectionConfig) -> list[Finding]:
        """Check that messages can be posted, without posting one."""
        return bot.run_checks(access) if bot.is_configured(access) else workflow.run_checks(access)

    @always_returns_observation
    def observe(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext | None = None) -> Observation:
        """Report the message as unobservable. During planning, report it as not posted to avoid a warning."""
        if not attempt:
            return Observation(ObservedState.OTHER, "The message has not been posted.")
        return Observation(ObservedState.UNREADABLE, UNOBSERVABLE_MESSAGE)

    @always_returns_outcome
    def apply(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Outcome:
        """Post a message to a channel or thread, or update one."""
        message = _build_message(call.parameters)
        if call.action == UPDATE.name:
            return self.update_message(access, call.parameters["message"], message, attempt)
        thread = str(call.parameters.get("thread") or "")
        return self.post_message(access, replace(message, thread=thread), attempt)

    def verify(self, access: ConnectionConfig, call: ActionCall, attempt: AttemptContext) -> Verification:
        """Treat acceptance by Teams as success, because messages cannot be read back."""
        text = "Teams took the message; it cannot be read back."
        return Verification(VerificationStatus.SATISFIED, text, (("done", text),))

    def list_lasting_effects(self, call: ActionCall) -> Sequence[str]:
        """List the effects that undoing a rollback does not revert."""
        return ("Messages that were posted stay in Teams.",)


def _build_message(parameters: Mapping[str, Any]) -> Message:
    link = parameters.get("link")
    return Message(
        parameters["text"],
        title=parameters.get("title") or "",
        facts=tuple(parameters.get("facts") or ()),
        buttons=(Button(OPEN_BUTTON_LABEL, "open", url=link),) if link else (),
        mentions=tuple(parameters.get("calls") or ()),
        channel=parameters.get("channel") or "",
    )


def _validate_card_content(parameters: Mapping[str, Any]) -> list[str]:
    title, facts, link = (parameters.get(name) or "" for name in ("title", "facts", "link"))
    errors = []
    if len(title) > cards.MAX_TITLE_LENGTH:
        errors.append(f"The title is longer than {cards.MAX_TITLE_LENGTH} characters.")
    if len(facts) > cards.MAX_FACTS or any(len(fact) > cards.MAX_FACT_LENGTH for fact in facts):
        errors.append(f"There may be {cards.MAX_FACTS} facts of {cards.MAX_FACT_LENGTH} characters each.")
    if link and (
        not link.startswith(("https://", "http://")) or len(link) > cards.MAX_LINK_LENGTH or not link.isprintable()
    ):
        errors.append("The link must begin with https:// or http:// and be one address.")
    if not errors and cards.get_size_bytes(cards.build_card(_build_message(parameters))) > cards.MAX_CARD_BYTES:
        errors.append(f"The message is too long: with its card it has more than {cards.MAX_CARD_BYTES // 1024} KB.")
    return errors
