"""Optional chat capability of a provider: interactive buttons, mentions and editable messages.

Playbooks and API clients cannot use it: only the portal itself sends voting buttons and channel-wide mentions.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Protocol, runtime_checkable

from rollback_portal.sdk.contract import AttemptContext, ConnectionConfig, Observation, Outcome

MENTION_CHANNEL, MENTION_HERE = "channel", "here"  # group mentions: all members, or those who are online
MAX_MENTIONS = 20


@dataclass(frozen=True)
class Button:
    """A message button. It opens `url`, or sends `action` and `value` to the portal; neither is confidential."""

    text: str
    action: str
    value: str = ""
    url: str = ""
    tone: str = ""  # primary or danger
    confirm: str = ""  # text of a confirmation dialog


@dataclass(frozen=True)
class Message:
    """A chat message. `text`, `title` and `facts` are shown verbatim and never trigger mentions.

    `mentions` holds user accounts, groups, `MENTION_CHANNEL` or `MENTION_HERE`. `channel` is a channel, or an account
    for a direct message; if empty, the connection's channel is used. `broadcast` also shows a `thread` reply in the
    channel.
    """

    text: str
    title: str = ""
    facts: tuple[str, ...] = ()
    buttons: tuple[Button, ...] = ()
    mentions: tuple[str, ...] = ()
    channel: str = ""
    thread: str = ""
    broadcast: bool = False


@dataclass(frozen=True)
class FormSubmission:
    """A submitted form. `dialog_id` stays the same if the user submits again. `values` and `context` are untrusted."""

    dialog_id: str
    form: str
    values: Mapping[str, str]
    context: Mapping[str, str]


@dataclass(frozen=True)
class UnresolvedMention:
    """A user, group or channel that the chat sent only as an ID. `placeholder` stands for its name in the text."""

    id: str
    placeholder: str

    def substitute(self, text: str, name: str) -> str:
        """Replace the placeholder with `name`, without any “@” that could turn the name into a mention."""
        return text.replace(self.placeholder, name.replace("@", ""))


@dataclass(frozen=True)
class SharedMessage:
    """A chat message that a user sent to the portal, as plain text. `author` is the account that posted it."""

    text: str
    author: str = ""
    author_name: str = ""
    posted_at: datetime | None = None
    url: str = ""


@dataclass(frozen=True)
class ChatInteraction:
    """A button press (`action`, `value`), a command (`command`, `arguments`), a `submission` or a `shared_message`.

    Only `team`, `user` and what the provider itself reports about them can be trusted. `teams` holds the provider's
    other IDs for the same workspace. `trigger` allows one dialog to be opened in response.
    """

    team: str
    user: str
    name: str
    channel: str
    action: str = ""
    value: str = ""
    command: str = ""
    arguments: str = ""
    teams: tuple[str, ...] = ()
    trigger: str = ""
    submission: FormSubmission | None = None
    shared_message: SharedMessage | None = None
    unresolved_mentions: tuple[UnresolvedMention, ...] = ()  # in `arguments` or `shared_message`


@dataclass(frozen=True)
class Profile:
    """The owner of a chat account, as reported by the provider. The email may be unknown."""

    name: str
    email: str = ""


@runtime_checkable
class SupportsMentionByEmail(Protocol):
    """Optional capability of a chat in which an email is enough for a mention, without a confirmed account."""

    def build_mention(self, name: str, email: str) -> str:
        """Return the `Message.mentions` entry for the person with this name and email."""


@runtime_checkable
class SupportsChannelIdentity(Protocol):
    """Optional capability of a chat whose channels have several names, or can be reached by several connections.

    The connection check may also report its own channel's key as the `id` in `Finding.names`, with its `name`.
    """

    def identify_channel(self, access: ConnectionConfig, channel: str) -> str:
        """Return a key for the channel in which a message for `channel` appears, without sending a request."""


@runtime_checkable
class SupportsChat(Protocol):
    """Optional chat capability; test for it with `isinstance`. Provider failures are returned unless noted."""

    def post_message(self, access: ConnectionConfig, message: Message, attempt: AttemptContext) -> Outcome:
        """Post a message with the attempt's marker. Its ID and channel are in the outcome's evidence."""

    def find_message(self, access: ConnectionConfig, message: Message, attempt: AttemptContext) -> Observation:
        """Look for the message with the attempt's marker, so that it is never posted twice."""

    def update_message(self, access: ConnectionConfig, name: str, message: Message, attempt: AttemptContext) -> Outcome:
        """Replace the content of the message identified by `name`. Idempotent."""

    def post_ephemeral(self, access: ConnectionConfig, user: str, message: Message, attempt: AttemptContext) -> Outcome:
        """Show a message to one user only, in the channel that they are in."""

    def get_profile(self, access: ConnectionConfig, user: str) -> Profile:
        """Return the profile of an account. Raises `ProviderError` if it cannot be read."""

    def parse_interaction(self, payload: Mapping[str, object]) -> ChatInteraction | None:
        """Return the user interaction in a webhook payload, or None if there is none."""

    def render_command_response(self, message: Message) -> str:
        """Return the body of the immediate response to a command, visible only to the user who typed it."""

    def get_signing_secret(self, access: ConnectionConfig) -> str:
        """Return the secret that verifies this connection's webhook deliveries, or ""."""
