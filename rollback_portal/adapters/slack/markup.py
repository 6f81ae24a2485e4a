"""Converts Slack's message markup to plain text.

Users and groups become names without an “@”, so that the text mentions no one wherever it is posted next.
Source: docs.slack.dev/messaging/formatting-message-text.
"""

from __future__ import annotations

import re
from datetime import UTC, datetime

from rollback_portal.sdk.capabilities.chat import UnresolvedMention

TOKEN_RE = re.compile(r"<([^<>]+)>")  # <target> or <target|label>
MENTION_RE = re.compile(r"(?P<prefix>@|#|!subteam\^)(?P<id>[A-Z][A-Z0-9]{1,40})")
DATE_RE = re.compile(r"!date\^(?P<seconds>[0-9]{1,10})\^")
URL_RE = re.compile(r"(?:[a-z][a-z0-9+.-]{0,30}://|mailto:|tel:)(?P<address>\S+)")
NOUN_BY_PREFIX = {"@": "user", "#": "channel", "!subteam^": "group"}
BROADCASTS = {"!here": "@here", "!channel": "@channel", "!group": "@channel", "!everyone": "@everyone"}


def to_plain_text(text: str) -> str:
    """Convert links, mentions, dates and entities. A mention without a label becomes a placeholder with its ID."""
    text = TOKEN_RE.sub(_format_token, text)
    # Entities are decoded last, so that markup that a user typed literally stays literal.
    return text.replace("&lt;", "<").replace("&gt;", ">").replace("&amp;", "&")


def list_unresolved_mentions(text: str) -> tuple[UnresolvedMention, ...]:
    """Return the distinct mentions for which `to_plain_text` writes a placeholder, in order."""
    mentions = []
    for token in TOKEN_RE.findall(text):
        target, _, label = token.partition("|")
        match = MENTION_RE.fullmatch(target)
        if match and not label:
            mentions.append(_build_unresolved_mention(match))
    return tuple(dict.fromkeys(mentions))


def _build_unresolved_mention(match: re.Match[str]) -> UnresolvedMention:
    noun = NOUN_BY_PREFIX[match["prefix"]]
    return UnresolvedMention(match["id"], f"unknown {noun} ({match['id']})")


def _format_token(token: re.Match[str]) -> str:
    """Convert one piece of Slack markup, `<target>` or `<target|label>`, to plain text. Unknown markup is kept."""
    target, _, label = token[1].partition("|")
    if mention := MENTION_RE.fullmatch(target):
        return _format_mention(mention, label)
    if target in BROADCASTS:
        return BROADCASTS[target]
    if date := DATE_RE.match(target):  # its label may be relative, or omit the time zone
        return f"{datetime.fromtimestamp(int(date['seconds']), UTC):%Y-%m-%d %H:%M:%S} UTC"
    if url := URL_RE.fullmatch(target):
        return _format_link(url, label)
    if target.startswith("!") and label:
        return label
    return token[0]


def _format_mention(mention: re.Match[str], label: str) -> str:
    if not label:
        return _build_unresolved_mention(mention).placeholder
    name = label.replace("@", "")
    return f"#{name}" if mention["prefix"] == "#" else name


def _format_link(url: re.Match[str], label: str) -> str:
    """Keep the URL visible, unless Slack only added a scheme to the address that the user typed."""
    full_url = url[0]
    if label in (full_url, url["address"]):
        return label
    return f"{label} ({full_url})" if label else full_url
