"""What a provider can also do where people talk: buttons that people press, calls to people, messages that change.

Playbooks and programs cannot reach this: a button that votes, and a call to everybody, come from the portal alone.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Protocol, runtime_checkable

from rollback_portal.sdk.contract import Access, Observation, Outcome, Sending

EVERYBODY, PRESENT = "channel", "here"  # who can be called besides single people: all in the channel, or who is there
MOST_MENTIONS = 20


@dataclass(frozen=True)
class Button:
    """A button under a message: it leads to `url`, or tells us `action` and `value`, which anybody may read."""

    text: str
    action: str
    value: str = ""
    url: str = ""
    tone: str = ""  # primary or danger
    confirm: str = ""  # what is asked once more before it counts


@dataclass(frozen=True)
class Message:
    """What is said. `text`, `title` and `facts` are shown as they are: nothing in them calls anybody.

    `mentions` are accounts of people, groups, EVERYBODY or PRESENT. `channel` is a channel, or an account for a direct
    message; empty is the connection's own channel. An answer in a `thread` can be shown in the channel too
    (`broadcast`).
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
class Deed:
    """What somebody did there: pressed the button `action` with its `value`, or typed a command with these `words`.

    Only `team`, `user` and what the provider itself says of them can be believed. `teams` are other names by which the
    provider calls the same place.
    """

    team: str
    user: str
    name: str
    channel: str
    action: str = ""
    value: str = ""
    command: str = ""
    words: str = ""
    teams: tuple[str, ...] = ()


@dataclass(frozen=True)
class Profile:
    """Whose account it is, as the provider says; the address may be unknown."""

    name: str
    email: str = ""


@runtime_checkable
class CallingByMail(Protocol):
    """Optional ability of a chat in which a mail address is enough to call somebody: no account has to be confirmed."""

    def account_of(self, name: str, email: str) -> str:
        """Return what `Message.mentions` takes for the person with this name and address."""


@runtime_checkable
class Conversing(Protocol):
    """Optional ability; ask with `isinstance(provider, Conversing)`. Nothing here raises for what the provider does."""

    def say(self, access: Access, message: Message, sending: Sending) -> Outcome:
        """Post a message with the marker of `sending`; its name and channel stand in the outcome's evidence."""

    def find(self, access: Access, message: Message, sending: Sending) -> Observation:
        """Say whether the message with this marker is there, so that it is never posted twice."""

    def change(self, access: Access, name: str, message: Message, sending: Sending) -> Outcome:
        """Make the message called `name` say this instead. Repeating it changes nothing more."""

    def whisper(self, access: Access, user: str, message: Message, sending: Sending) -> Outcome:
        """Show a message to one person only, in the channel where they are."""

    def profile(self, access: Access, user: str) -> Profile:
        """Return whose account this is. Raises ProviderError where it cannot be read."""

    def deed_of(self, told: Mapping[str, Any]) -> Deed | None:
        """Return what a delivery says that somebody did, or None where it says nothing of the kind."""

    def answer_to(self, message: Message) -> str:
        """Return the body that answers a command at once, for the eyes of who typed it."""

    def signs_by(self, access: Access) -> str:
        """Return the secret by which deliveries of this connection are believed, or an empty text."""
