"""Microsoft Teams: post cards by a workflow's address, or as an app, which also answers in threads and changes them."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from apps.providers.adapters.teams import bot, cards, workflow
from apps.providers.adapters.teams.conversation import ONLY_POSTS, UNSEEN, Talking, channel_of
from rollback_portal.sdk.capabilities.chat import Button, Message
from rollback_portal.sdk.capabilities.discovery import Place
from rollback_portal.sdk.contract import (
    Access,
    Action,
    Call,
    Field,
    Finding,
    IdempotencyClass,
    Observation,
    Outcome,
    Parameter,
    Proof,
    Provider,
    ProviderError,
    Risk,
    Seen,
    Sending,
    Settled,
    Verification,
)
from rollback_portal.sdk.outcomes import ends_in_an_observation, ends_in_an_outcome, quoted

OPEN = "Open in the portal"
CHANNEL = Parameter("channel", "Channel", required=False, help="Its id, for an app. A workflow posts in its own.")
RICH = (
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
    parameters=(Parameter("text", "Text"), CHANNEL, *RICH),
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
        *RICH,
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
        *RICH,
    ),
    idempotency_class=IdempotencyClass.KEYED,  # it names its message, so a repetition leaves the same one
    undo="Change the message again; who has read it has read it.",
)


class Teams(Talking, Provider):
    """One channel of Microsoft Teams by a workflow's address, or all channels where an app is."""

    slug = "teams"
    name = "Microsoft Teams"
    default_base_url = bot.SERVICE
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

    def problems(self, call: Call) -> Sequence[str]:
        """Refuse what Teams would not take or cannot show, besides what every provider checks."""
        return super().problems(call) or _unshowable(call.parameters)

    def settle(self, access: Access, call: Call) -> Settled:
        """Warn of what a workflow's address cannot do, and of a channel that is named and not given by its id."""
        by_app = bot.is_set_up(access)
        if call.action != POST.name and not by_app:
            return Settled(told=(("warning", f"{access.name or self.name} will refuse this. {ONLY_POSTS}"),))
        wanted = str(call.parameters.get("channel") or "")
        own = channel_of(access, wanted if by_app else "")
        if not wanted or wanted.lstrip("#") == own.lstrip("#"):
            return Settled()
        why = "An app needs a channel's id" if by_app else "A workflow posts in its own channel"
        return Settled(
            told=(("warning", f"{why}, so this goes to {quoted(own) or 'that'} and not to {quoted(wanted)}."),)
        )

    def places(self, access: Access) -> Sequence[Place]:
        """Return the one channel that a workflow's address leads to. Raises ProviderError where it leads nowhere."""
        if wrong := [one.message for one in workflow.findings(access) if one.level == "error"]:
            raise ProviderError(wrong[0])
        return [Place("channel", belongs_to="where the workflow posts")]

    def check(self, access: Access) -> list[Finding]:
        """Look whether messages can be posted; post nothing."""
        return bot.findings(access) if bot.is_set_up(access) else workflow.findings(access)

    @ends_in_an_observation
    def observe(self, access: Access, call: Call, sending: Sending | None = None) -> Observation:
        """Say that it cannot be seen. While a plan is made nothing was posted yet, and that is not worth a warning."""
        if not sending:
            return Observation(Seen.OTHER, "The message has not been posted.")
        return Observation(Seen.UNREADABLE, UNSEEN)

    @ends_in_an_outcome
    def apply(self, access: Access, call: Call, sending: Sending) -> Outcome:
        """Post the message, in the channel or in a thread, or change one."""
        message = _message(call.parameters)
        if call.action == UPDATE.name:
            return self.change(access, call.parameters["message"], message, sending)
        thread = str(call.parameters.get("thread") or "")
        return self.say(access, replace(message, thread=thread), sending)

    def verify(self, access: Access, call: Call, sending: Sending) -> Verification:
        """Take the word of Teams that it has the message."""
        text = "Teams took the message; it cannot be read back."
        return Verification(Proof.SATISFIED, text, (("done", text),))

    def what_stays(self, call: Call) -> Sequence[str]:
        """Say what undoing a rollback does not take back."""
        return ("Messages that were posted stay in Teams.",)


def _message(parameters: Mapping[str, Any]) -> Message:
    link = parameters.get("link")
    return Message(
        parameters["text"],
        title=parameters.get("title") or "",
        facts=tuple(parameters.get("facts") or ()),
        buttons=(Button(OPEN, "open", url=link),) if link else (),
        mentions=tuple(parameters.get("calls") or ()),
        channel=parameters.get("channel") or "",
    )


def _unshowable(parameters: Mapping[str, Any]) -> list[str]:
    title, facts, link = (parameters.get(name) or "" for name in ("title", "facts", "link"))
    found = []
    if len(title) > cards.LONGEST_TITLE:
        found.append(f"The title is longer than {cards.LONGEST_TITLE} characters.")
    if len(facts) > cards.MOST_FACTS or any(len(one) > cards.LONGEST_FACT for one in facts):
        found.append(f"There may be {cards.MOST_FACTS} facts of {cards.LONGEST_FACT} characters each.")
    if link and (
        not link.startswith(("https://", "http://")) or len(link) > cards.LONGEST_LINK or not link.isprintable()
    ):
        found.append("The link must begin with https:// or http:// and be one address.")
    if not found and cards.size(cards.card(_message(parameters))) > cards.LARGEST:
        found.append(f"The message is too long: with its card it has more than {cards.LARGEST // 1024} KB.")
    return found
