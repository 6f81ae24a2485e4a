"""Finds required text in a response, for monitored paths and playbook checks alike, and suggests some. No I/O."""

from __future__ import annotations

import json
import re
import unicodedata
from collections import Counter
from collections.abc import Iterator

from apps.health.markup import LAYOUT_TAGS, MARKUP_RE, decode_body, is_html, parse_attributes, unescape
from apps.health.probes.http import ProbeResult
from apps.health.probes.streaming import BOUNDARY_END, FAILED_BOUNDARY, PENDING_BOUNDARY
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.redaction import MASK

WHITESPACE_RE = re.compile(r"\s+")
# Unicode normalisation takes quadratic time in a run of combining marks, so it is applied to short runs.
NON_ASCII_RUN_RE = re.compile(r"[\x00-\x7f]?[^\x00-\x7f]{1,200}")
TYPOGRAPHY = str.maketrans("‘’“”", "''\"\"", "\u00ad\u200b\u200e\u200f\u2060\ufeff")
INLINE_TAGS = frozenset(
    {"a", "abbr", "b", "code", "em", "i", "mark", "small", "span", "strong", "sub", "sup", "time", "u", "wbr"}
)
SUGGESTED_TAGS = ("h1", "h2", "th", "label", "button", "h3", "p")  # best first
# An error page keeps the layout, and the items of a list come and go.
SKIPPED_TAGS = LAYOUT_TAGS | {"article", "ul", "ol", "tbody", "noscript", "template", "dialog", "svg"}
VOID_TAGS = frozenset({"area", "base", "br", "col", "embed", "hr", "img", "input", "link", "meta", "source", "wbr"})
HIDDEN_CLASSES = frozenset({"hidden", "d-none", "sr-only", "visually-hidden", "screen-reader-text"})
HIDDEN_STYLE_RE = re.compile(r"display\s*+:\s*+none|visibility\s*+:\s*+hidden", re.IGNORECASE)
STREAMED_SEGMENT_RE = re.compile(r"S:[0-9a-f]+")
MIN_SUGGESTION_LENGTH, MAX_SUGGESTION_LENGTH = 4, 60


def contains_text(probe: ProbeResult, text: str) -> bool | None:
    """Return whether the text is in the source or in what a browser shows. None if it may be in an unread part."""
    if probe.response is None:
        return None
    if text in probe.response.body.decode(errors="replace"):
        return True
    text = _normalise(text)
    if text and any(text in _normalise(rendering) for rendering in _iter_renderings(probe.response)):
        return True
    return None if probe.is_truncated else False


def list_text_suggestions(response: Response) -> list[str]:
    """Return visible text that may identify the page, best first. Text with digits tends to change, so is omitted."""
    candidates = []
    if is_html(response):
        elements = _iter_elements(_drop_hidden(decode_body(response.body, response.headers.get("content-type", ""))))
        candidates = [text for _, text in sorted(elements, key=lambda element: SUGGESTED_TAGS.index(element[0]))]
    elif isinstance(payload := response.json_or_none(), dict):
        if isinstance(payload.get("status"), str):
            candidates.append(f'"status": {json.dumps(payload["status"], ensure_ascii=False)}')
        candidates += [f"{json.dumps(key, ensure_ascii=False)}:" for key in payload]
    texts = (_normalise(candidate).strip() for candidate in candidates)
    return [
        text
        for text in texts
        if MIN_SUGGESTION_LENGTH <= len(text) <= MAX_SUGGESTION_LENGTH
        and text.isprintable()
        and MASK not in text
        and not any(map(str.isdigit, text))
    ]


def _iter_renderings(response: Response) -> Iterator[str]:
    source = decode_body(response.body, response.headers.get("content-type", ""))
    yield source
    if is_html(response):
        yield _strip_markup(source)
        yield unescape(MARKUP_RE.sub(" ", source))  # a style sheet can set inline elements apart
        yield unescape(source)
    elif (payload := response.json_or_none()) is not None:
        yield json.dumps(payload, ensure_ascii=False)
        yield json.dumps(payload, ensure_ascii=False, separators=(",", ":"))


def _strip_markup(source: str) -> str:
    def get_separator(token: re.Match[str]) -> str:
        return " " if token["tag"] and token["tag"].lower() not in INLINE_TAGS else ""

    return unescape(MARKUP_RE.sub(get_separator, source))


def _normalise(text: str) -> str:
    if not text.isascii():
        text = NON_ASCII_RUN_RE.sub(lambda run: unicodedata.normalize("NFC", run[0]), text)
    return WHITESPACE_RE.sub(" ", text.translate(TYPOGRAPHY))


def _iter_elements(document: str) -> Iterator[tuple[str, str]]:
    """Yield the tag and text of each suggested element, except in skipped elements and loading placeholders."""
    skipped: Counter[str] = Counter()
    starts: dict[str, int] = {}
    is_placeholder = False
    for token in MARKUP_RE.finditer(document):
        tag = (token["tag"] or "").lower()
        if token[0] in (PENDING_BOUNDARY, FAILED_BOUNDARY, BOUNDARY_END):
            is_placeholder = token[0] != BOUNDARY_END
        elif tag in SKIPPED_TAGS and not token[0].endswith("/>"):
            skipped += Counter({tag: -1 if token["end"] else 1})  # drops the counts that are not positive
        elif tag in SUGGESTED_TAGS and not skipped and not is_placeholder:
            if not token["end"]:
                starts[tag] = token.end()
            elif tag in starts:
                yield tag, _strip_markup(document[starts.pop(tag) : token.start()])


def _drop_hidden(document: str) -> str:
    """Remove the elements that their own attributes hide."""
    parts = []
    hidden_tag = ""
    depth = position = 0
    for token in MARKUP_RE.finditer(document):
        tag = (token["tag"] or "").lower()
        if not tag or tag in VOID_TAGS or token[0].endswith("/>"):
            continue
        if depth and tag == hidden_tag:
            depth += -1 if token["end"] else 1
            position = token.end()
        elif not depth and _is_hidden(parse_attributes(token)):
            parts.append(document[position : token.start()])
            hidden_tag, depth = tag, 1
    return "".join(parts if depth else [*parts, document[position:]])


def _is_hidden(attributes: dict[str, str]) -> bool:
    if "hidden" in attributes:  # React streams content in a hidden element, and then moves it into place
        return not STREAMED_SEGMENT_RE.fullmatch(attributes.get("id", ""))
    has_hidden_class = not HIDDEN_CLASSES.isdisjoint(attributes.get("class", "").split())
    return has_hidden_class or bool(HIDDEN_STYLE_RE.search(attributes.get("style", "")))
