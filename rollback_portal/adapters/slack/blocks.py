"""Builds Slack message content: plain text, plus blocks if there is a title, facts or a link.

User input is escaped, so it cannot mention a channel or disguise a link. Limits are from slack_sdk.models.
"""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Mapping, Sequence
from typing import Any

from slack_sdk.errors import SlackObjectFormationError
from slack_sdk.models.blocks import ActionsBlock, Block, HeaderBlock, LinkButtonElement, SectionBlock
from slack_sdk.models.blocks.basic_components import MarkdownTextObject

from rollback_portal.sdk.capabilities.chat import MAX_MENTIONS, MENTION_CHANNEL, MENTION_HERE
from rollback_portal.sdk.contract import Parameter, ValueFormat
from rollback_portal.sdk.shortening import shorten_text

MAX_TEXT_LENGTH = 40_000  # Slack truncates longer text
MAX_UPDATE_LENGTH = 4000  # chat.update rejects longer text
MAX_SECTION_LENGTH = 3000
MAX_TITLE_LENGTH, MAX_FACT_LENGTH, MAX_FACTS, MAX_LINK_LENGTH = 150, 2000, 10, 3000
OPEN_BUTTON_LABEL = "Open in Rollback Portal"
USER_ID_RE = re.compile(r"[UW][A-Z0-9]{2,40}\Z")
MESSAGE_TS_RE = re.compile(r"[0-9]{1,12}\.[0-9]{1,6}")
GROUP_ID_RE = re.compile(r"S[A-Z0-9]{2,40}\Z")
RICH_MESSAGE_PARAMETERS = (
    Parameter(
        "title",
        "Title",
        required=False,
        help="Shown above the text. Up to 150 characters.",
        value_format=ValueFormat.MESSAGE,
    ),
    Parameter(
        "facts",
        "Fields",
        kind="list",
        required=False,
        help="Up to 10, in the format “Name: value”.",
        value_format=ValueFormat.MESSAGE,
    ),
    Parameter(
        "link",
        "Link",
        required=False,
        help="The URL that the message's button opens. Must start with https:// or http://.",
        value_format=ValueFormat.URL,
    ),
    Parameter(
        "mentions",
        "Mentions",
        kind="list",
        required=False,
        help="Slack user and group IDs. Use “@role” in the step's text to also mention everyone with that role.",
    ),
)
_SLACK_LINK_RE = re.compile(r"<((?:https?|mailto):[^|>]+)(?:\|[^>]*)?>")
_BARE_MENTION_RE = re.compile(r"(?<![A-Za-z0-9<])@")  # not an email address or <@U123>
_URL_RE = re.compile(r"https?://(?:&amp;|[^\s&<>`“”])+")  # in escaped text
_TRAILING_PUNCTUATION = ".,:;!?'\"*…"


def build_content(parameters: Mapping[str, Any]) -> dict[str, Any]:
    """Return the message's `text` and, for a rich message, its `blocks`."""
    message_blocks = build_blocks(parameters)
    mentions = format_mentions(parameters.get("mentions") or ())
    lines = (mentions, escape_text(parameters["text"]))
    text = "\n".join(line for line in lines if line)
    return {"text": text, "blocks": message_blocks} if message_blocks else {"text": text}


def format_mentions(mentions: Sequence[str]) -> str:
    """Format user and group ids as Slack mentions, dropping duplicates and invalid ids."""
    unique_mentions = dict.fromkeys(map(_format_mention, mentions))
    valid_mentions = [mention for mention in unique_mentions if mention]
    return " ".join(valid_mentions[:MAX_MENTIONS])


def escape_text(text: str) -> str:
    """Escape text so that Slack shows it literally: no <!channel> and no disguised links."""
    return text.replace("&", "&amp;").replace("<", "&lt;").replace(">", "&gt;")


def build_markdown(escaped_text: str, max_length: int = MAX_SECTION_LENGTH) -> MarkdownTextObject:
    """Return a text object in which a bare “@here” or “@group” notifies no one.

    Slack parses those in blocks unless `verbatim` is set. It then honours only explicit markup, such as the output of
    `format_mentions`, so URLs need markup too.
    """
    if _BARE_MENTION_RE.search(escaped_text):
        return MarkdownTextObject(text=_link_urls(escaped_text, max_length), verbatim=True)
    return MarkdownTextObject(text=escaped_text)


def _link_urls(escaped_text: str, max_length: int) -> str:
    """Wrap each URL in Slack's <link> markup, within `max_length`. Going backwards keeps earlier offsets valid."""
    matches = list(_URL_RE.finditer(escaped_text))
    text = escaped_text
    for match in reversed(matches):
        url = _strip_trailing_punctuation(match[0])
        target = url.replace("|", "%7C")  # a pipe would start a label that disguises the link
        start = match.start()
        end = start + len(url)
        link = f"<{target}>"
        if len(text) - len(url) + len(link) <= max_length:
            text = text[:start] + link + text[end:]
    return text


def _strip_trailing_punctuation(url: str) -> str:
    """Remove the punctuation that belongs to the sentence around an HTML-escaped URL."""
    unmatched_closing_parentheses = url.count(")") - url.count("(")
    end = len(url)
    while end and not url.endswith("&amp;", 0, end):  # that semicolon ends an entity, so it is part of the URL
        character = url[end - 1]
        if character == ")" and unmatched_closing_parentheses > 0:
            unmatched_closing_parentheses -= 1
        elif character not in _TRAILING_PUNCTUATION:
            break
        end -= 1
    return url[:end]


def format_fact(text: str) -> str:
    """Format a “Name: value” fact with the name in bold."""
    name, colon, value = text.partition(": ")  # times also contain colons
    return f"*{escape_text(name.strip())}*\n{escape_text(value.strip())}" if colon else escape_text(text)


def build_blocks(parameters: Mapping[str, Any]) -> list[dict[str, object]]:
    """Return the message's blocks, or an empty list for plain text. Raises SlackObjectFormationError."""
    title = parameters.get("title")
    facts = parameters.get("facts")  # "Name: value" lines
    link = parameters.get("link")
    if not (title or facts or link):
        return []
    message_blocks: list[Block] = [HeaderBlock(text=title)] if title else []
    if mentions := format_mentions(parameters.get("mentions") or ()):
        message_blocks.append(SectionBlock(text=build_markdown(mentions)))
    message_blocks.append(SectionBlock(text=build_markdown(escape_text(parameters["text"]))))
    if facts:
        message_blocks.append(
            SectionBlock(fields=[build_markdown(format_fact(fact), MAX_FACT_LENGTH) for fact in facts])
        )
    if link:
        message_blocks.append(
            ActionsBlock(elements=[LinkButtonElement(text=OPEN_BUTTON_LABEL, url=link, action_id="open")])
        )
    return [block.to_dict() for block in message_blocks]


def validate_message(parameters: Mapping[str, Any]) -> Sequence[str]:
    """Return the reasons why Slack would reject the message."""
    if len(parameters["text"]) > MAX_TEXT_LENGTH:
        return (f"The text must be at most {MAX_TEXT_LENGTH} characters.",)
    errors = _check_limits(parameters)
    if errors:
        return errors
    try:
        build_blocks(parameters)
    except SlackObjectFormationError as error:
        return (f"Invalid Slack message: {error}.",)
    return ()


def truncate_for_update(escaped_text: str) -> str:
    """Shorten text to the limit of an edit, whether Slack counts characters or bytes."""
    text = shorten_text(escaped_text, MAX_UPDATE_LENGTH, lambda part: len(part.encode()))
    return re.sub(r"&[a-z]{0,3}…", "…", text)  # without a partial entity


def compute_digest(parameters: Mapping[str, object]) -> str:
    """Return a hash of the message content, used to detect that an update was applied."""
    canonical_json = json.dumps(build_content(parameters), sort_keys=True, separators=(",", ":"))
    return hashlib.sha256(canonical_json.encode()).hexdigest()[:32]


def normalise_text(text: object) -> str:
    """Normalise text for comparison: Slack wraps URLs in angle brackets and trims whitespace."""
    return " ".join(_SLACK_LINK_RE.sub(r"\1", str(text or "")).split())


def extract_texts(node: object) -> list[str]:
    """Return the normalised texts of blocks in order, ignoring the ids and other fields that Slack adds."""
    if isinstance(node, list):
        return [text for child in node for text in extract_texts(child)]
    if not isinstance(node, dict):
        return []
    text = node.get("text")  # either a string or a nested text object
    own_texts = [normalise_text(text)] if isinstance(text, str) else extract_texts(text)
    return own_texts + extract_texts(node.get("fields")) + extract_texts(node.get("elements"))


def _format_mention(mention_id: str) -> str:
    """Return the markup that mentions a group, the channel or a user, or "" for an invalid id."""
    broadcasts = {MENTION_CHANNEL: "<!channel>", MENTION_HERE: "<!here>"}
    if GROUP_ID_RE.match(mention_id):
        return f"<!subteam^{mention_id}>"
    if mention_id in broadcasts:
        return broadcasts[mention_id]
    return f"<@{mention_id}>" if USER_ID_RE.match(mention_id) else ""


def _check_limits(parameters: Mapping[str, Any]) -> list[str]:
    """Return an error for each Slack block limit that the message breaks."""
    title = parameters.get("title") or ""
    facts = parameters.get("facts") or ()
    link = parameters.get("link") or ""
    has_blocks = bool(title or facts or link)

    errors = []
    if has_blocks and len(escape_text(parameters["text"])) > MAX_SECTION_LENGTH:
        errors.append(
            f"The text must be at most {MAX_SECTION_LENGTH} characters if the message has a title, fields or a link."
        )
    if len(title) > MAX_TITLE_LENGTH:
        errors.append(f"The title must be at most {MAX_TITLE_LENGTH} characters.")
    if len(facts) > MAX_FACTS or any(len(format_fact(fact)) > MAX_FACT_LENGTH for fact in facts):
        errors.append(f"“facts” is limited to {MAX_FACTS} fields of up to {MAX_FACT_LENGTH} characters each.")
    if link and not _is_valid_link(link):
        errors.append("The link must be a single URL that starts with https:// or http://.")
    return errors


def _is_valid_link(link: str) -> bool:
    return link.startswith(("https://", "http://")) and len(link) <= MAX_LINK_LENGTH and link.isprintable()
