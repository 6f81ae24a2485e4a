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


def build_card(message: Message) -> dict[str, object]:
    """Build a message's card. Buttons are links only; a URL on the last line becomes a button."""
    text, _, last_line = message.text.rstrip().rpartition("\n")
    if text and not message.buttons and URL_RE.fullmatch(last_line):
        message = replace(message, text=text, buttons=(Button(OPEN_BUTTON_LABEL, "open", url=last_line),))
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
    content, text = build_card(message), message.text
    while get_size_bytes(content) > MAX_CARD_BYTES and text:
        text = text[: len(text) * 3 // 4]
        content = build_card(replace(message, text=f"{text}…"))
    return content


def get_size_bytes(content: dict[str, object]) -> int:
    """Return a card's size as Teams measures it: JSON encoded inside JSON."""
    return len(json.dumps(json.dumps(content, ensure_ascii=False), ensure_ascii=False).encode("utf-8", "replace"))


def _iter_body_elements(message: Message, mentions: Sequence[tuple[str, str]]) -> Iterator[dict[str, object]]:
    if message.title:
        yield _build_text_block(message.title, size="Large", weight="Bolder")
    if mentions:
        mention_text = ", ".join(f"<at>{name}</at>" for _, name in mentions)
        yield {"type": TEXT_BLOCK, "text": mention_text, "wrap": True}
    for number, line in enumerate(raw_line for raw_line in message.text.splitlines() if raw_line.strip()):
        yield _build_text_block(line) | ({"spacing": "Small"} if number else {})
    for number, fact in enumerate(message.facts):
        name, colon, value = fact.partition(": ")  # split on ": " because times contain colons
        if colon:
            runs = [_build_text_run(f"{name.strip()}: ", weight="Bolder"), *_iter_text_runs(value.strip())]
        else:
            runs = list(_iter_text_runs(fact))
        spacing = {"spacing": "Small"} if number else {}
        yield {"type": "RichTextBlock", "inlines": runs, **spacing}


def _build_text_block(line: str, **style: str) -> dict[str, object]:
    return {"type": "RichTextBlock", "inlines": list(_iter_text_runs(line, **style))}


def _iter_text_runs(line: str, **style: str) -> Iterator[dict[str, Any]]:
    """Split a line into text runs. Each URL links to itself; everything else is plain text."""
    end = 0
    for match in URL_RE.finditer(line):
        if leading_text := line[end : match.start()]:
            yield _build_text_run(leading_text, **style)
        yield _build_text_run(match[0], **style) | {"selectAction": {"type": OPEN_URL_ACTION, "url": match[0]}}
        end = match.end()
    if end < len(line) or not line:
        yield _build_text_run(line[end:] or " ", **style)


def _build_text_run(text: str, **style: str) -> dict[str, Any]:
    return {"type": "TextRun", "text": text, **style}


def _parse_mentions(mentions: Sequence[str]) -> list[tuple[str, str]]:
    """Return (account, name) for each mention, skipping anything that is not a Microsoft account."""
    names_by_account: dict[str, str] = {}
    for mention in mentions:
        name, account = parseaddr(mention) if "<" in mention else ("", mention.strip())
        if ACCOUNT_RE.fullmatch(account):
            names_by_account.setdefault(
                account, " ".join(MARKUP_RE.sub(" ", name or account.partition("@")[0]).split()) or "you"
            )
    return list(names_by_account.items())[:MAX_MENTIONS]


def _build_mention_entity(account: str, name: str) -> dict[str, object]:
    return {"type": "mention", "text": f"<at>{name}</at>", "mentioned": {"id": account, "name": name}}
