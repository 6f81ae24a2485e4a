"""Talk with people in Teams: cards that call people and lead to the portal, and that an app changes in place."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from apps.providers.adapters.teams import bot, cards, workflow
from rollback_portal.sdk.capabilities.chat import Deed, Message, Profile
from rollback_portal.sdk.contract import Access, Observation, Outcome, Seen, Sending
from rollback_portal.sdk.outcomes import ended, refused

UNSEEN = "Teams does not let the portal read its messages back. Look in the channel whether it is there."
QUOTING = {ord(one): " " for one in '<>"\\,()@:;[]'}  # what would end a name before an address
CHANNEL_ID = "19:"  # how the ids of channels begin
ONLY_POSTS = "By a workflow's address messages are only posted, not changed. Nothing was changed."


class Talking:
    """The part of the adapter that keeps the promise of `Conversing`."""

    def say(self, access: Access, message: Message, sending: Sending) -> Outcome:
        """Post a message, in the thread where an app can."""

        def act() -> Outcome:
            card = cards.fitting(message)
            if not bot.is_set_up(access):
                return workflow.post(access, card, sending)
            return bot.post(access, channel_of(access, message.channel), card, sending, message.thread)

        return ended(self, "a message", act)

    def find(self, access: Access, message: Message, sending: Sending) -> Observation:
        """Say that it cannot be seen."""
        return Observation(Seen.UNREADABLE, UNSEEN)

    def change(self, access: Access, name: str, message: Message, sending: Sending) -> Outcome:
        """Make a message say this instead."""
        if not bot.is_set_up(access):
            return refused(ONLY_POSTS)
        channel = channel_of(access, message.channel)
        return ended(self, "an update", lambda: bot.change(access, channel, name, cards.fitting(message), sending))

    def whisper(self, access: Access, user: str, message: Message, sending: Sending) -> Outcome:
        """Refuse: nobody can press a button there that the portal would have to answer."""
        return refused("Teams shows no message to one person alone. Nothing was posted.")

    def profile(self, access: Access, user: str) -> Profile:
        """Return whose account it is: an account is called by the mail address of its person."""
        return Profile("", user)

    def deed_of(self, told: Mapping[str, Any]) -> Deed | None:
        """Return None: the buttons of our cards only lead to the portal."""
        return None

    def answer_to(self, message: Message) -> str:
        """Return nothing, for no command comes from there."""
        return ""

    def signs_by(self, access: Access) -> str:
        """Return an empty text: nothing that comes from there is believed."""
        return ""

    def account_of(self, name: str, email: str) -> str:
        """Return what calls the person who signs in at Microsoft with this mail address."""
        return f"{name.translate(QUOTING)} <{email}>"


def channel_of(access: Access, given: str = "") -> str:
    """Return the channel in which a message stands: another one than the connection's only where its id is given."""
    return (given if given.startswith(CHANNEL_ID) else str(access.settings.get("channel") or "")).strip()
