"""Write messages as Adaptive Cards, in which what people typed stays text: it makes no link, no list and no mention.

Texts are runs of a RichTextBlock, which know no Markdown. Sources: the JSON schema of Adaptive Cards 1.5 and “Format
cards in Microsoft Teams”.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from email.utils import parseaddr
from typing import Any

from rollback_portal.sdk.capabilities.chat import MOST_MENTIONS, Button, Message

VERSION = "1.2"  # the first that has all we use; Teams on phones shows no later one in full
LARGEST = 27 * 1024  # bytes; Teams takes 28 KB with what it adds itself
LONGEST_TITLE, LONGEST_FACT, MOST_FACTS, LONGEST_LINK = 150, 2000, 10, 3000
ADDRESS = re.compile(r"https?://[^\s<>\"]+[^\s<>\".,;:!?)\]]")
ACCOUNT = re.compile(r"[^\s<>\"'&]{1,100}@[^\s<>\"'&@]{1,100}|[0-9a-fA-F]{8}(-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}")
MARKUP = re.compile(r"[<>&*_\[\]()`~#\\|]+")  # a name in a mention is read as Markdown
TEXT, BUTTON = "TextBlock", "Action.OpenUrl"
OPEN = "Open the page"


def envelope(card: dict[str, Any]) -> dict[str, Any]:
    """Return the message that carries a card, as workflows and bots take it."""
    return {
        "type": "message",
        "attachments": [
            {"contentType": "application/vnd.microsoft.card.adaptive", "contentUrl": None, "content": card}
        ],
    }


def card(message: Message) -> dict[str, Any]:
    """Return the card of a message. Its buttons only lead somewhere; a last line that is an address becomes one."""
    text, _, last = message.text.rstrip().rpartition("\n")
    if text and not message.buttons and ADDRESS.fullmatch(last):
        message = replace(message, text=text, buttons=(Button(OPEN, "open", url=last),))
    people = _people(message.mentions)
    buttons = [{"type": BUTTON, "title": one.text, "url": one.url} for one in message.buttons if one.url]
    made: dict[str, Any] = {
        "$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
        "type": "AdaptiveCard",
        "version": VERSION,
        "body": list(_body(message, people)),
        "msteams": {"width": "Full", "entities": [_entity(account, name) for account, name in people]},
    }
    return {**made, "actions": buttons} if buttons else made


def fitting(message: Message) -> dict[str, Any]:
    """Return the card of a message, its text cut where it would be too large for Teams."""
    made, text = card(message), message.text
    while size(made) > LARGEST and text:
        text = text[: len(text) * 3 // 4]
        made = card(replace(message, text=f"{text}…"))
    return made


def size(made: dict[str, Any]) -> int:
    """Return how many bytes a card has where Teams counts them: written as JSON within JSON."""
    return len(json.dumps(json.dumps(made, ensure_ascii=False), ensure_ascii=False).encode("utf-8", "replace"))


def _body(message: Message, people: Sequence[tuple[str, str]]) -> Iterator[dict[str, Any]]:
    if message.title:
        yield _text(message.title, size="Large", weight="Bolder")
    if people:
        called = ", ".join(f"<at>{name}</at>" for _, name in people)
        yield {"type": TEXT, "text": called, "wrap": True}
    for number, line in enumerate(one for one in message.text.splitlines() if one.strip()):
        yield _text(line) | ({"spacing": "Small"} if number else {})
    for number, fact in enumerate(message.facts):
        name, colon, value = fact.partition(": ")  # a time has a colon as well
        runs = [_run(f"{name.strip()}: ", weight="Bolder"), *_runs(value.strip())] if colon else list(_runs(fact))
        yield {"type": "RichTextBlock", "inlines": runs} | ({"spacing": "Small"} if number else {})


def _text(line: str, **look: str) -> dict[str, Any]:
    return {"type": "RichTextBlock", "inlines": list(_runs(line, **look))}


def _runs(line: str, **look: str) -> Iterator[dict[str, Any]]:
    """Yield a line in pieces: an address leads where it says, everything else is text."""
    end = 0
    for found in ADDRESS.finditer(line):
        if before := line[end : found.start()]:
            yield _run(before, **look)
        yield _run(found[0], **look) | {"selectAction": {"type": BUTTON, "url": found[0]}}
        end = found.end()
    if end < len(line) or not line:
        yield _run(line[end:] or " ", **look)


def _run(text: str, **look: str) -> dict[str, Any]:
    return {"type": "TextRun", "text": text, **look}


def _people(mentions: Sequence[str]) -> list[tuple[str, str]]:
    """Return (account, name) of whom a message calls; whatever is no account of Microsoft's is left out."""
    found: dict[str, str] = {}
    for one in mentions:
        name, account = parseaddr(one) if "<" in one else ("", one.strip())
        if ACCOUNT.fullmatch(account):
            found.setdefault(account, " ".join(MARKUP.sub(" ", name or account.partition("@")[0]).split()) or "you")
    return list(found.items())[:MOST_MENTIONS]


def _entity(account: str, name: str) -> dict[str, Any]:
    return {"type": "mention", "text": f"<at>{name}</at>", "mentioned": {"id": account, "name": name}}
