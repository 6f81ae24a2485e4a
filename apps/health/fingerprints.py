"""Reduces a response to the few properties that identify its page. No I/O.

The body is untrusted, so it is scanned in linear time, and only a sanitised title is kept of its text.
"""

from __future__ import annotations

import html
import re
import zlib
from collections import Counter

from apps.health.documents import parse_document
from apps.health.markup import LAYOUT_TAGS, MARKUP_RE, decode_body, is_html, parse_attributes
from apps.health.path_types import Fingerprint
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.outcomes import sanitise_text

HTML, JSON, XML = "HTML", "JSON", "XML"
NUMBER = "0"  # stands for any word with a digit
MAX_BODY_BYTES = 64 * 1024  # every version of the runner reads at least this much
WORD_BUCKETS = 16
DECODED_ENCODINGS = ("", "identity", "gzip", "deflate")  # by the HTTP client
EMBEDDED_TAGS = frozenset({"svg", "math", "template"})  # a title in these is not the document's
SKIPPED_TAGS = EMBEDDED_TAGS | LAYOUT_TAGS | {"noscript"}
METADATA_TAGS = frozenset({"base", "link", "meta"})
MAX_PLACEHOLDER_WORDS = 10  # a page with more is no shell, so it is not parsed again
ANY_ORIGIN = "https://site.invalid/"  # resolves relative scripts, whose addresses do not matter here
MAX_RAW_TITLE_LENGTH = 1000
WORD_RE = re.compile(r"\w+")
DIGIT_RE = re.compile(r"\d")


def build_fingerprint(response: Response, url: str, *, is_redirected: bool = False) -> Fingerprint:
    """Return the fingerprint of a response from `url`. Never raises."""
    content_type = _get_content_type(response)
    if response.headers.get("content-encoding", "").lower() not in DECODED_ENCODINGS:
        return Fingerprint(url, is_redirected, content_type=content_type)
    body = response.body[:MAX_BODY_BYTES]
    size = len(body) if body.strip() else 0
    if content_type != HTML:
        return Fingerprint(url, is_redirected, content_type=content_type, size=size)
    document = decode_body(body, response.headers.get("content-type", ""))
    title, text = _parse_html(document)
    if title is None and size < MAX_BODY_BYTES:  # otherwise it may follow the part that was read
        title = ""
    word_counts = _count_words(text, title or "")
    may_be_shell = size < MAX_BODY_BYTES and sum(word_counts) <= MAX_PLACEHOLDER_WORDS
    digest = _hash_elements(document) if may_be_shell and parse_document(response, ANY_ORIGIN).is_shell else None
    return Fingerprint(
        url, is_redirected, content_type=HTML, title=title, size=size, word_counts=word_counts, shell_digest=digest
    )


def split_words(text: str) -> list[str]:
    """Return the words in lower case, with NUMBER in place of counters, dates, versions and IDs."""
    return [NUMBER if DIGIT_RE.search(word) else word for word in WORD_RE.findall(text.casefold())]


def _get_content_type(response: Response) -> str | None:
    """Return the family of the media type, such as JSON for application/health+json, or "image"."""
    media_type = response.headers.get("content-type", "").partition(";")[0].strip().lower()
    if not media_type:
        return HTML if is_html(response) else None
    for family in (HTML, JSON, XML, "JavaScript"):
        if family.lower() in media_type:
            return family
    return "image" if media_type.startswith("image/") else sanitise_text(media_type)


def _parse_html(document: str) -> tuple[str | None, str]:
    """Return the document's title, if it has a complete one, and its text outside the layout."""
    title = None
    texts = []
    open_tags: Counter[str] = Counter()
    position = 0
    for match in MARKUP_RE.finditer(document):
        if not open_tags:
            texts.append(document[position : match.start()])
        position = match.end()
        tag = (match["tag"] or "").lower()
        if (tag in SKIPPED_TAGS) and not match[0].endswith("/>"):
            open_tags += Counter({tag: -1 if match["end"] else 1})  # drops the counts that are not positive
        is_title = (match["raw"] or "").lower() == "title" and match.end("text") < position
        if is_title and title is None and EMBEDDED_TAGS.isdisjoint(open_tags):
            title = sanitise_text(html.unescape(match["text"].strip()[:MAX_RAW_TITLE_LENGTH]))
    return title, " ".join(texts if open_tags else [*texts, document[position:]])


def _hash_elements(document: str) -> int:
    """Hash the tags and their IDs, without the metadata, scripts and styles that change with every build."""
    elements = [
        f"{match['tag']}#{parse_attributes(match).get('id', '')}"
        for match in MARKUP_RE.finditer(document)
        if match["tag"] and not match["end"] and match["tag"].lower() not in METADATA_TAGS
    ]
    return zlib.crc32(ascii(elements).encode())


def _count_words(text: str, title: str) -> tuple[int, ...]:
    counts = [0] * WORD_BUCKETS
    for word, count in (Counter(split_words(text)) - Counter(split_words(title))).items():
        counts[zlib.crc32(word.encode()) % WORD_BUCKETS] += count
    return tuple(counts)
