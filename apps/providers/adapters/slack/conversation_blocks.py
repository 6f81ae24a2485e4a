"""How a message with buttons and mentions is written for Slack.

What people typed is made harmless by `composing.plain`; a mention is only ever made from ids that look like ones.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from slack_sdk.models.blocks import ActionsBlock, Block, ButtonElement, HeaderBlock, SectionBlock
from slack_sdk.models.blocks.basic_components import ConfirmObject, MarkdownTextObject, PlainTextObject

from apps.providers.adapters.slack.blocks import (
    LONGEST_FACT,
    LONGEST_SECTION,
    LONGEST_TEXT,
    LONGEST_TITLE,
    MOST_FACTS,
    calls,
    fact,
    plain,
)
from apps.providers.adapters.slack.search import EVENT_TYPE
from rollback_portal.sdk.capabilities.chat import Button, Message

LONGEST_BUTTON, LONGEST_CONFIRMATION = 75, 300


def body(channel: str, message: Message, marker: str) -> dict[str, Any]:
    """Return what chat.postMessage and chat.update take. Blocks are named even when there are none."""
    text = _with_calls(message, LONGEST_TEXT - LONGEST_TITLE * 5)
    return {
        "channel": channel,
        "text": "\n".join(filter(None, (plain(message.title[:LONGEST_TITLE]), text))),  # what notifications show
        "blocks": [block.to_dict() for block in _blocks(message)],
        "metadata": {"event_type": EVENT_TYPE, "event_payload": {"marker": marker}},
    }


def posted(channel: str, message: Message, marker: str) -> dict[str, Any]:
    """Return what chat.postMessage takes: the message, and where it stands."""
    where: dict[str, Any] = {"thread_ts": message.thread} if message.thread else {}
    shown = {"reply_broadcast": True} if message.thread and message.broadcast else {}
    return {**body(channel, message, marker), "unfurl_links": False, "unfurl_media": False, **where, **shown}


def _with_calls(message: Message, limit: int) -> str:
    called = calls(message.mentions)
    return "\n".join(filter(None, (called, cut(message.text, limit - len(called) - 1))))


def cut(text: str, limit: int) -> str:
    """Return a text that Slack shows as it is, no longer than `limit` when it is written in Slack's way."""
    if len(written := plain(text)) <= limit:
        return written
    kept, left = [], limit - 1
    for letter in text:
        left -= len(plain(letter))
        if left < 0:
            break
        kept.append(letter)
    return plain("".join(kept)) + "…"


def _blocks(message: Message) -> Iterator[Block]:
    if not (message.title or message.facts or message.buttons):
        return
    if message.title:
        yield HeaderBlock(text=message.title[:LONGEST_TITLE])
    if said := _with_calls(message, LONGEST_SECTION):
        yield SectionBlock(text=MarkdownTextObject(text=said))
    if message.facts:
        texts = [fact(one[: LONGEST_FACT // 6]) for one in message.facts[:MOST_FACTS]]
        yield SectionBlock(fields=[MarkdownTextObject(text=one) for one in texts])
    if message.buttons:
        yield ActionsBlock(elements=[_button(one) for one in message.buttons])


def _button(button: Button) -> ButtonElement:
    sure = ConfirmObject(title="Are you sure?", text=PlainTextObject(text=button.confirm[:LONGEST_CONFIRMATION]))
    return ButtonElement(
        text=button.text[:LONGEST_BUTTON],
        action_id=button.action,
        value=button.value or None,
        url=button.url or None,
        style=button.tone or None,
        confirm=sure if button.confirm else None,
    )
