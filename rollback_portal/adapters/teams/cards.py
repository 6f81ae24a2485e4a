"""Render messages as Adaptive Cards in which user input cannot inject links, lists or mentions.

Text is sent as RichTextBlock runs, which are not parsed as Markdown. Sources: the Adaptive Cards 1.5 JSON schema and
“Format cards in Microsoft Teams”.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from email.utils import parseaddr
from typing import Any

from rollback_portal.sdk.capabilities.chat import MAX_MENTIONS, Button, Message
from rollback_portal.sdk.shortening import shorten_text

CARD_VERSION = "1.2"  # lowest with all we use; Teams mobile fully supports nothing later
MAX_CARD_BYTES = 27 * 1024  # Teams allows 28 KB including its own overhead
MAX_TITLE_LENGTH, MAX_FACT_LENGTH, MAX_FACTS, MAX_LINK_LENGTH = 150, 2000, 10, 3000
URL_RE = re.compile(r"https?://[^\s<>\"]+[^\s<>\".,;:!?)\]]")
ACCOUNT_RE = re.compile(r"[^\s<>\"'&]{1,100}@[^\s<>\"'&@]{1,100}|[0-9a-fA-F]{8}(-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}")
MARKUP_RE = re.compile(r"[<>&*_\[\]()`~#\\|]+")  # names in mentions are parsed as Markdown
TEXT_BLOCK, OPEN_URL_ACTION = "TextBlock", "Action.OpenUrl"
OPEN_BUTTON_LABEL = "Open link"


def wrap_in_activity(card: dict[str, object]) -> dict[str, object]:
    """Wrap a card in the message activity that workflows and bots accept."""
    return {
        "type": "message",
        "attachments": [
            {"contentType": "application/vnd.microsoft.card.adaptive", "contentUrl": None, "content": card}
        ],
    }


def _convert_trailing_url(message: Message) -> Message:
    """Turn a URL on the last line into a button, unless the message has buttons already or no other text."""
    text, _, last_line = message.text.rstrip().rpartition("\n")
    if message.buttons or not text or not URL_RE.fullmatch(last_line):
        return message
    link_button = Button(OPEN_BUTTON_LABEL, "open", url=last_line)
    return replace(message, text=text, buttons=(link_button,))


def build_card(message: Message) -> dict[str, object]:
    """Build a message's Adaptive Card. Buttons without a URL are omitted."""
    message = _convert_trailing_url(message)
    mentions = _parse_mentions(message.mentions)
    buttons = [
        {"type": OPEN_URL_ACTION, "title": button.text, "url": button.url} for button in message.buttons if button.url
    ]
    content: dict[str, object] = {
        "$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
        "type": "AdaptiveCard",
        "version": CARD_VERSION,
        "body": list(_iter_body_elements(message, mentions)),
        "msteams": {"width": "Full", "entities": [_build_mention_entity(account, name) for account, name in mentions]},
    }
    return {**content, "actions": buttons} if buttons else content


def build_truncated_card(message: Message) -> dict[str, object]:
    """Build a message's card, truncating the text to fit the Teams size limit."""
    content = build_card(message)
    length = len(message.text)
    while get_size_bytes(content) > MAX_CARD_BYTES and length:
        length = length * 3 // 4
        content = build_card(replace(message, text=shorten_text(message.text, length)))
    return content


def get_size_bytes(content: dict[str, object]) -> int:
    """Return a card's size as Teams measures it: JSON encoded inside JSON."""
    return len(json.dumps(json.dumps(content, ensure_ascii=False), ensure_ascii=False).encode("utf-8", "replace"))


def _iter_body_elements(message: Message, mentions: Sequence[tuple[str, str]]) -> Iterator[dict[str, object]]:
    """Yield the card's title, mentions, non-blank text lines and “Name: value” facts."""
    if message.title:
        yield _build_text_block(message.title, size="Large", weight="Bolder")
    if mentions:
        mention_text = ", ".join(f"<at>{name}</at>" for _, name in mentions)
        yield {"type": TEXT_BLOCK, "text": mention_text, "wrap": True}
    lines = [line for line in message.text.splitlines() if line.strip()]
    yield from _reduce_spacing([_build_text_block(line) for line in lines])
    yield from _reduce_spacing([_build_fact_block(fact) for fact in message.facts])


def _reduce_spacing(blocks: list[dict[str, object]]) -> list[dict[str, object]]:
    """Group the blocks visually by reducing the space above all but the first."""
    for block in blocks[1:]:
        block["spacing"] = "Small"
    return blocks


def _build_fact_block(fact: str) -> dict[str, object]:
    """Build the block for a “Name: value” fact, with the name in bold."""
    name, colon, value = fact.partition(": ")  # split on ": " because times contain colons
    if not colon:
        return _build_text_block(fact)
    name_run = _build_text_run(f"{name.strip()}: ", weight="Bolder")
    return {"type": "RichTextBlock", "inlines": [name_run, *_iter_text_runs(value.strip())]}


def _build_text_block(line: str, **style: str) -> dict[str, object]:
    return {"type": "RichTextBlock", "inlines": list(_iter_text_runs(line, **style))}


def _iter_text_runs(line: str, **style: str) -> Iterator[dict[str, Any]]:
    """Split a line into text runs. Each URL links to itself; everything else is plain text."""
    if not line:  # keep an empty line as a single space
        yield _build_text_run(" ", **style)
        return
    end = 0
    for match in URL_RE.finditer(line):
        if leading_text := line[end : match.start()]:
            yield _build_text_run(leading_text, **style)
        url = match.group()
        yield {**_build_text_run(url, **style), "selectAction": {"type": OPEN_URL_ACTION, "url": url}}
        end = match.end()
    if trailing_text := line[end:]:
        yield _build_text_run(trailing_text, **style)


def _build_text_run(text: str, **style: str) -> dict[str, Any]:
    return {"type": "TextRun", "text": text, **style}


def _parse_mentions(mentions: Sequence[str]) -> list[tuple[str, str]]:
    """Return (account, name) for each mention, skipping anything that is not a Microsoft account."""
    names_by_account: dict[str, str] = {}
    for mention in mentions:
        if "<" in mention:  # "Name <account>"
            name, account = parseaddr(mention)
        else:
            name = ""
            account = mention.strip()
        if not ACCOUNT_RE.fullmatch(account):
            continue
        username, _, _domain = account.partition("@")
        words = MARKUP_RE.sub(" ", name or username).split()
        display_name = " ".join(words) or "you"  # a mention needs text, even if the name was only markup
        names_by_account.setdefault(account, display_name)
    return list(names_by_account.items())[:MAX_MENTIONS]


def _build_mention_entity(account: str, name: str) -> dict[str, object]:
    return {"type": "mention", "text": f"<at>{name}</at>", "mentioned": {"id": account, "name": name}}
