"""Builds Slack payloads for messages with buttons and mentions.

User input is escaped with `escape_text`, and mentions are built only from well-formed ids.
"""

from __future__ import annotations

from collections.abc import Iterator

from slack_sdk.models.blocks import ActionsBlock, Block, ButtonElement, HeaderBlock, SectionBlock
from slack_sdk.models.blocks.basic_components import ConfirmObject, PlainTextObject

from rollback_portal.adapters.slack.blocks import (
    MAX_FACT_LENGTH,
    MAX_FACTS,
    MAX_SECTION_LENGTH,
    MAX_TEXT_LENGTH,
    MAX_TITLE_LENGTH,
    build_markdown,
    escape_text,
    format_fact,
    format_mentions,
    truncate_for_update,
)
from rollback_portal.adapters.slack.search import EVENT_TYPE
from rollback_portal.sdk.capabilities.chat import Button, Message
from rollback_portal.sdk.shortening import shorten_text

MAX_BUTTON_TEXT_LENGTH, MAX_CONFIRMATION_LENGTH = 75, 300


def build_payload(channel: str, message: Message, marker: str) -> dict[str, object]:
    """Return the payload shared by chat.postMessage and chat.update.

    `marker` is a unique ID for finding the message later. `blocks` is sent even if empty, to clear any old ones.
    """
    # The title and the text share the length limit of the "text" field.
    max_escaped_title_length = MAX_TITLE_LENGTH * 5  # at worst, each "&" becomes "&amp;"
    text = _format_text_with_mentions(message, MAX_TEXT_LENGTH - max_escaped_title_length)
    title = escape_text(message.title[:MAX_TITLE_LENGTH])
    notification_text = "\n".join(line for line in (title, text) if line)
    return {
        "channel": channel,
        "text": notification_text,
        "blocks": [block.to_dict() for block in iter_blocks(message)],
        "metadata": {"event_type": EVENT_TYPE, "event_payload": {"marker": marker}},
    }


def build_post_payload(channel: str, message: Message, marker: str) -> dict[str, object]:
    """Return the chat.postMessage payload, including the thread options."""
    payload = build_payload(channel, message, marker)
    payload.update(unfurl_links=False, unfurl_media=False)
    if message.thread:
        payload["thread_ts"] = message.thread
        if message.broadcast:
            payload["reply_broadcast"] = True
    return payload


def build_update_payload(channel: str, message: Message, marker: str, ts: str) -> dict[str, object]:
    """Return the chat.update payload, with the text truncated to the lower limit of an edit."""
    payload = build_payload(channel, message, marker)
    return {**payload, "ts": ts, "text": truncate_for_update(str(payload["text"]))}


def _format_text_with_mentions(message: Message, limit: int) -> str:
    mentions = format_mentions(message.mentions)
    text = escape_and_truncate(message.text, limit - len(mentions) - len("\n"))
    return "\n".join(line for line in (mentions, text) if line)


def escape_and_truncate(text: str, limit: int) -> str:
    """Escape the text, truncating it so that the escaped form has at most `limit` characters."""
    return escape_text(shorten_text(text, limit, lambda part: len(escape_text(part))))


def iter_blocks(message: Message) -> Iterator[Block]:
    """Yield the message's blocks. A message with only text has none."""
    if not (message.title or message.facts or message.buttons):
        return
    if message.title:
        yield HeaderBlock(text=message.title[:MAX_TITLE_LENGTH])
    if section_text := _format_text_with_mentions(message, MAX_SECTION_LENGTH):
        yield SectionBlock(text=build_markdown(section_text))
    if message.facts:
        # Facts are "Name: value" lines. Escaping can make one five times longer ("&" becomes "&amp;"), so a sixth of
        # the limit always fits, with room for markup.
        max_raw_length = MAX_FACT_LENGTH // 6
        fact_texts = [format_fact(shorten_text(fact, max_raw_length)) for fact in message.facts[:MAX_FACTS]]
        yield SectionBlock(fields=[build_markdown(fact_text, MAX_FACT_LENGTH) for fact_text in fact_texts])
    if message.buttons:
        yield ActionsBlock(elements=[_build_button(button) for button in message.buttons])


def _build_button(button: Button) -> ButtonElement:
    confirm_dialog = ConfirmObject(
        title="Are you sure?", text=PlainTextObject(text=button.confirm[:MAX_CONFIRMATION_LENGTH])
    )
    return ButtonElement(
        text=button.text[:MAX_BUTTON_TEXT_LENGTH],
        action_id=button.action,
        value=button.value or None,
        url=button.url or None,
        style=button.tone or None,
        confirm=confirm_dialog if button.confirm else None,
    )
