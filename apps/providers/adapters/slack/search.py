"""Find a message again by its marker, so that a post whose answer was lost is never posted twice."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass
from enum import StrEnum
from typing import Any

from apps.providers.adapters.slack.blocks import ACCOUNT, comparable
from apps.providers.adapters.slack.client import MissingScope, ask
from rollback_portal.sdk.api_client import Denied, Query
from rollback_portal.sdk.contract import Access, Observation, ProviderError, Seen
from rollback_portal.sdk.outcomes import dig

EVENT_TYPE = "rollback_portal"
PAGE, PAGES = 200, 5  # of a channel, newest first
THREAD_PAGES = 25  # of a thread, which comes oldest first
CHANNEL_PAGES = 10
_CHANNEL_ID = re.compile(r"[CGD][A-Z0-9]{2,}\Z")


class Trace(StrEnum):
    """What a look through a channel says about our message."""

    FOUND = "found"
    ABSENT = "absent"
    TWIN = "twin"  # the same text without any metadata: ours or not, nobody can tell
    UNREADABLE = "unreadable"


@dataclass(frozen=True)
class Search:
    """How a search ended; `ts` is Slack's name of the message that was found."""

    trace: Trace
    why: str = ""
    ts: str = ""

    def seen(self) -> Observation:
        """Return it as what was seen of a message that must not be posted twice."""
        if self.trace is Trace.FOUND:
            return Observation(Seen.DESIRED, self.why, {"message": "posted"}, {"ts": self.ts})
        if self.trace is Trace.ABSENT:
            return Observation(Seen.OTHER, self.why, {"message": "absent"})
        return Observation(Seen.UNREADABLE, f"Whether the message was posted cannot be told. {self.why}")


def search(access: Access, channel: str, marker: str, text: str, thread: str = "") -> Search:
    """Look for the marker through the newest messages of a channel, or through a thread. Raises nothing."""
    try:
        return _search(_messages(access, channel_id(access, channel), thread), marker, text)
    except ProviderError as error:
        return Search(Trace.UNREADABLE, str(error))


def message_at(access: Access, channel: str, ts: str) -> Any:
    """Return the message that Slack calls `ts`, in the channel or in a thread of it. Raises ProviderError."""
    about: Query = {"channel": channel_id(access, channel), "include_all_metadata": "true", "inclusive": "true"}
    body = ask(access, "conversations.history", {**about, "latest": ts, "oldest": ts, "limit": 1})
    for message in _listed(body):
        if dig(message, "ts") == ts:
            return message
    try:
        body = ask(access, "conversations.replies", {**about, "ts": ts, "limit": 1})
    except Denied as error:
        raise ProviderError(f"Slack shows no message {ts} in {channel}. {error}") from error
    for message in _listed(body):
        if dig(message, "ts") == ts:
            return message
    raise ProviderError(f"Slack shows no message {ts} in {channel}.")


def channel_id(access: Access, channel: str) -> str:
    """Return the id of a channel that is given by id, by name, or by whose direct messages it holds.

    Posting takes a name and an account too, reading does not. Raises ProviderError.
    """
    name = channel.lstrip("#")
    if _CHANNEL_ID.match(name):
        return name
    if ACCOUNT.match(name):
        return str(dig(ask(access, "conversations.open", {"users": name}), "channel", "id"))
    try:
        found = _channel_named(access, name, "public_channel,private_channel")
    except MissingScope:  # each kind needs a scope of its own (groups:read), and one that is missing refuses them all
        found = _channel_named(access, name, "public_channel")
    if found:
        return found
    raise ProviderError(
        f"Slack shows the app no channel called “{name}”. Enter the channel's id instead; a private one is found by "
        "its name only with the scope groups:read."
    )


def _channel_named(access: Access, name: str, kinds: str) -> str:
    """Return the id of a channel of these kinds, or an empty text. Raises ProviderError."""
    cursor = ""
    for _ in range(CHANNEL_PAGES):
        query: dict[str, str | int | None] = {"limit": 1000, "exclude_archived": "true", "cursor": cursor}
        body = ask(access, "conversations.list", {**query, "types": kinds})
        for one in dig(body, "channels") or []:
            if dig(one, "name") == name and isinstance(found := dig(one, "id"), str):
                return found
        cursor = str(dig(body, "response_metadata", "next_cursor") or "")
        if not cursor:
            break
    return ""


def _search(messages: Iterator[Any], marker: str, text: str) -> Search:
    twin = Search(Trace.ABSENT, "No message with our marker is there.")
    for message in messages:
        if _marker_of(message) == marker:
            return Search(Trace.FOUND, "The message is there.", str(dig(message, "ts") or ""))
        if comparable(dig(message, "text")) == comparable(text) and not dig(message, "metadata"):
            why = "A message with this text, but without a marker, is there: it may be ours or not."
            twin = Search(Trace.TWIN, why, str(dig(message, "ts") or ""))
    return twin


def _messages(access: Access, channel: str, thread: str) -> Iterator[Any]:
    """Yield the messages of a channel, newest first, or of a thread, oldest first."""
    method, pages = ("conversations.replies", THREAD_PAGES) if thread else ("conversations.history", PAGES)
    query: dict[str, str | int | None] = {"channel": channel, "limit": PAGE, "include_all_metadata": "true"}
    cursor = ""
    for _ in range(pages):
        body = ask(access, method, {**query, "ts": thread, "cursor": cursor})
        yield from _listed(body)
        cursor = str(dig(body, "response_metadata", "next_cursor") or "")
        if not cursor:
            return


def _listed(body: Any) -> list[Any]:
    """Return a list that has to be there: its absence must not be mistaken for an empty one."""
    messages = dig(body, "messages")
    if not isinstance(messages, list):
        raise ProviderError("Slack answered with something that is not a list of messages.")
    return messages


def _marker_of(message: Any) -> Any:
    if dig(message, "metadata", "event_type") != EVENT_TYPE:
        return None
    return dig(message, "metadata", "event_payload", "marker")
