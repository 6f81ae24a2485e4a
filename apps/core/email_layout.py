"""Builds the HTML alternative of a plain-text email, so that both versions always say the same."""

from __future__ import annotations

import re
from dataclasses import dataclass

from django.conf import settings
from django.template.loader import render_to_string

PRODUCT_NAME = "Rollback Portal"
DEFAULT_BUTTON_LABEL = f"Open in {PRODUCT_NAME}"


@dataclass(frozen=True)
class EmailBlock:
    """A paragraph, or a button if it has a URL."""

    text: str
    url: str = ""


def render_email(subject: str, text: str, *, sender: str = PRODUCT_NAME) -> str:
    """Return the email as an HTML document. All text is escaped."""
    context = {"sender": sender, "subject": subject, "blocks": split_blocks(subject, text)}
    return render_to_string("email/layout.html", context)


def split_blocks(subject: str, text: str) -> list[EmailBlock]:
    """Split the text into paragraphs and buttons, omitting a first line that repeats the subject.

    A URL on a line of its own, or after a short label and a colon, becomes a button. Only the portal's own URLs do,
    because a button hides its destination and the text may come from a user or an alert.
    """
    text = text.removeprefix(f"{subject}\n")
    link_pattern = rf"^(?:(?P<label>[^\n:]{{1,50}}):\s)?(?P<url>{re.escape(settings.BASE_URL)}/\S*)$"
    blocks = []
    position = 0
    for link in re.finditer(link_pattern, text, re.MULTILINE):
        blocks += _split_paragraphs(text[position : link.start()])
        blocks.append(EmailBlock(link["label"] or DEFAULT_BUTTON_LABEL, link["url"]))
        position = link.end()
    return blocks + _split_paragraphs(text[position:])


def _split_paragraphs(text: str) -> list[EmailBlock]:
    return [EmailBlock(paragraph.strip()) for paragraph in text.split("\n\n") if paragraph.strip()]
