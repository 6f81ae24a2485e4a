"""Finds a message by its marker, so that a post whose response was lost is never sent twice."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import StrEnum
from typing import Any

from rollback_portal.adapters.slack.blocks import MESSAGE_TS_RE, USER_ID_RE, normalise_text
from rollback_portal.adapters.slack.client import MissingScopeError, call_read_method
from rollback_portal.sdk.api_client import AccessDeniedError, Query
from rollback_portal.sdk.contract import (
    AttemptContext,
    ConnectionConfig,
    ErrorCause,
    Observation,
    ObservedState,
    ProviderError,
)
from rollback_portal.sdk.outcomes import dig
from rollback_portal.sdk.pagination import Page, iter_items

EVENT_TYPE = "rollback_portal"
PAGE_SIZE, MAX_HISTORY_PAGES = 200, 5  # history is newest first
MAX_THREAD_PAGES = 25  # threads are oldest first
MAX_CHANNEL_LIST_PAGES = 10
MAX_CLOCK_SKEW = timedelta(minutes=15)  # between the portal and Slack
_CHANNEL_ID_RE = re.compile(r"[CGD][A-Z0-9]{2,}\Z")


class SearchStatus(StrEnum):
    """The outcome of searching a channel for our message."""

    PRESENT = "found"
    ABSENT = "absent"
    TWIN = "twin"  # same text but no metadata: may or may not be ours
    UNREADABLE = "unreadable"


@dataclass(frozen=True)
class SearchResult:
    """The result of a message search. `ts` is the timestamp id of the matching message."""

    status: SearchStatus
    reason: str = ""
    ts: str = ""
    cause: ErrorCause | None = None

    def as_observation(self) -> Observation:
        """Report whether the message exists (DESIRED) or not (OTHER). Any doubt is UNREADABLE, to avoid a repost."""
        if self.status is SearchStatus.PRESENT:
            # `identity` is compared to detect drift, whereas `readings` is informational.
            return Observation(
                ObservedState.DESIRED, self.reason, identity={"message": "posted"}, readings={"ts": self.ts}
            )
        if self.status is SearchStatus.ABSENT:
            return Observation(ObservedState.OTHER, self.reason, identity={"message": "absent"})
        return Observation(
            ObservedState.UNREADABLE,
            f"Could not determine whether the message was posted. {self.reason}",
            cause=self.cause,
        )


def find_by_marker(
    access: ConnectionConfig, channel: str, attempt: AttemptContext, text: str, thread: str = ""
) -> SearchResult:
    """Search a channel or a thread for the attempt's marker. An error or an incomplete search is UNREADABLE."""
    try:
        messages = _iter_messages(access, resolve_channel_id(access, channel), thread, attempt.run_started_at)
        return _scan_messages(messages, attempt.marker, text)
    except ProviderError as error:
        return SearchResult(SearchStatus.UNREADABLE, str(error), cause=error.cause)


def fetch_message(access: ConnectionConfig, channel: str, ts: str) -> object:
    """Return the message with this `ts`, from the channel or one of its threads. Raises ProviderError."""
    base_query: Query = {
        "channel": resolve_channel_id(access, channel),
        "include_all_metadata": "true",
        "inclusive": "true",
    }
    body = call_read_method(access, "conversations.history", {**base_query, "latest": ts, "oldest": ts, "limit": 1})
    for message in _require_messages(body):
        if dig(message, "ts") == ts:
            return message

    # The channel history omits replies in threads.
    try:
        body = call_read_method(access, "conversations.replies", {**base_query, "ts": ts, "limit": 1})
    except AccessDeniedError as error:
        raise ProviderError(f"Slack message {ts} not found in {channel}. {error}") from error
    for message in _require_messages(body):
        if dig(message, "ts") == ts:
            return message
    raise ProviderError(f"Slack message {ts} not found in {channel}.")


def identify_channel(access: ConnectionConfig, channel: str) -> str:
    """Return a channel's ID as it is. A name is unique only in its workspace, for which the bot token stands."""
    name = channel.strip().lstrip("#")
    return name if _CHANNEL_ID_RE.match(name) else f"{access.credentials.get('bot_token', '')}#{name.lower()}"


def resolve_channel_id(access: ConnectionConfig, channel: str) -> str:
    """Resolve a channel id, a channel name or a user id (for direct messages) to a channel id.

    Posting accepts all three, but reading requires the id. Raises ProviderError.
    """
    name = channel.lstrip("#")
    if _CHANNEL_ID_RE.match(name):
        return name
    if USER_ID_RE.match(name):
        body = call_read_method(access, "conversations.open", {"users": name})
        return str(dig(body, "channel", "id"))
    try:
        matching_channel = find_channel(access, name, "public_channel,private_channel")
    except MissingScopeError:  # private channels need groups:read, and without it the whole request fails
        matching_channel = find_channel(access, name, "public_channel")
    if matching_channel:
        return str(matching_channel["id"])
    raise ProviderError(
        f"Slack channel “{name}” not found. Enter the channel ID instead. Finding a private channel by name "
        "requires the groups:read scope."
    )


def find_channel(access: ConnectionConfig, name: str, channel_types: str) -> dict[str, object] | None:
    """Return the active channel with this name among these types, or None if there is none.

    Raises ProviderError, also if the list is too long to search completely.
    """
    limit_error = f"The workspace has too many channels to find “{name}” by name. Use the channel ID."
    for channel in iter_channels(access, channel_types, limit_error):
        if dig(channel, "name") == name and isinstance(dig(channel, "id"), str):
            return dict(channel)
    return None


def iter_channels(access: ConnectionConfig, channel_types: str, limit_error: str = "") -> Iterator[Any]:
    """Yield the active channels of these types. A page before the last can be short or empty. Raises ProviderError."""

    def fetch_page(cursor: str) -> Page[Any, str]:
        query: Query = {"limit": 1000, "exclude_archived": "true", "cursor": cursor, "types": channel_types}
        body = call_read_method(access, "conversations.list", query)
        return Page(dig(body, "channels") or [], str(dig(body, "response_metadata", "next_cursor") or ""))

    return iter_items(fetch_page, start="", max_pages=MAX_CHANNEL_LIST_PAGES, limit_error=limit_error)


def _scan_messages(messages: Iterator[object], marker: str, text: str) -> SearchResult:
    """Find our message by the unique `marker` in its metadata. A mere match on the text (TWIN) is inconclusive."""
    fallback = SearchResult(SearchStatus.ABSENT, "No message from this step was found in Slack.")
    for message in messages:
        ts = str(dig(message, "ts") or "")
        if _get_marker(message) == marker:
            return SearchResult(SearchStatus.PRESENT, "The message was found in Slack.", ts)
        has_same_text = normalise_text(dig(message, "text")) == normalise_text(text)
        if has_same_text and not dig(message, "metadata"):
            reason = "A message with the same text exists, but it may not be from this step."
            fallback = SearchResult(SearchStatus.TWIN, reason, ts)
    return fallback


def _iter_messages(access: ConnectionConfig, channel: str, thread: str, since: datetime | None) -> Iterator[object]:
    """Yield a thread's messages, oldest first, or if `thread` is "", the channel's from the newest back to `since`.

    Raises ProviderError if some could not be read, so that an incomplete search is never taken for "not found".
    """
    method = "conversations.replies" if thread else "conversations.history"
    max_pages = MAX_THREAD_PAGES if thread else MAX_HISTORY_PAGES
    query: dict[str, str | int | None] = {"channel": channel, "limit": PAGE_SIZE, "include_all_metadata": "true"}
    cursor = ""
    for _ in range(max_pages):
        body = call_read_method(access, method, {**query, "ts": thread, "cursor": cursor})
        messages = _require_messages(body)
        yield from messages
        if since and not thread:
            oldest_ts = dig(messages, -1, "ts")
            if _is_older(oldest_ts, since - MAX_CLOCK_SKEW):
                return
        cursor = str(dig(body, "response_metadata", "next_cursor") or "")
        is_last_page = not cursor and not dig(body, "has_more")
        if is_last_page:
            return
        if not cursor:
            break

    # Messages remain, but the page limit was reached or Slack gave no cursor to fetch them with.
    source = "thread" if thread else "channel"
    raise ProviderError(f"The {source} has too many recent messages to search them all.")


def _is_older(ts: object, cutoff: datetime) -> bool:
    return isinstance(ts, str) and bool(MESSAGE_TS_RE.fullmatch(ts)) and float(ts) < cutoff.timestamp()


def _require_messages(body: object) -> list[object]:
    """Return the body's `messages`. Raises ProviderError if absent, so that missing never reads as empty."""
    messages = dig(body, "messages")
    if not isinstance(messages, list):
        raise ProviderError("Slack returned an invalid message list.")
    return messages


def _get_marker(message: object) -> object:
    if dig(message, "metadata", "event_type") != EVENT_TYPE:
        return None
    return dig(message, "metadata", "event_payload", "marker")
