"""Reads which scripts and stylesheets an HTML page loads, and whether it has content without them. No I/O."""

from __future__ import annotations

import string
from collections import Counter
from dataclasses import dataclass
from enum import Enum, auto
from typing import NamedTuple
from urllib.parse import quote, urldefrag, urljoin

from apps.health.markup import MARKUP_RE, decode_body, parse_attributes, unescape
from rollback_portal.sdk.http_client import Response

INERT_TAGS = frozenset({"template", "noscript", "noframes", "iframe", "xmp", "svg"})
CONTENT_TAGS = frozenset({"h1", "h2", "h3", "a", "form", "table", "li"})
SCRIPT_TYPES = frozenset({"", "module", "text/javascript", "application/javascript", "application/x-javascript"})
URL_PUNCTUATION = "".join(character for character in string.punctuation if character not in '"<>`')
MAX_PLACEHOLDER_LENGTH = 30  # such as "Loading, please wait…"
MAX_REFERENCES = 500
MAX_URL_LENGTH = 2000


class AssetKind(Enum):
    SCRIPT = auto()
    STYLESHEET = auto()
    PRELOAD = auto()


class AssetReference(NamedTuple):
    url: str
    kind: AssetKind


@dataclass(frozen=True)
class Document:
    """A page's assets, in order. A shell shows at most its name or a placeholder until its scripts run."""

    assets: tuple[AssetReference, ...] = ()
    is_shell: bool = False


def parse_document(response: Response, url: str) -> Document:
    """Parse an HTML response from `url`. Never raises."""
    source = decode_body(response.body, response.headers.get("content-type", ""))
    assets: list[AssetReference] = []
    inert: Counter[str] = Counter()
    texts = []
    base_url = title = ""
    has_content = False
    position = 0
    for token in MARKUP_RE.finditer(source):
        if not inert:
            texts.append(source[position : token.start()])
        position = token.end()
        tag = (token["tag"] or token["raw"] or "").lower()
        if tag in INERT_TAGS and not token[0].endswith("/>"):
            inert += Counter({tag: -1 if token["end"] else 1})  # drops the counts that are not positive
        if inert or token["end"]:
            continue
        has_content |= tag in CONTENT_TAGS
        if tag == "title":
            title = title or token["text"] or ""
        elif tag == "base":
            base_url = base_url or resolve_url(url, parse_attributes(token).get("href", ""))
        elif tag in ("script", "link") and len(assets) < MAX_REFERENCES:
            attributes = parse_attributes(token)
            kind = _get_kind(tag, attributes)
            asset_url = resolve_url(base_url or url, attributes.get("src" if tag == "script" else "href", ""))
            if kind and asset_url:
                assets.append(AssetReference(asset_url, kind))

    text = " ".join(unescape(" ".join([*texts, source[position:]])).split())
    text = text.replace(unescape(title).strip(), "", 1).strip()
    is_empty = not text or (len(text) <= MAX_PLACEHOLDER_LENGTH and not has_content)
    has_script = any(asset.kind is not AssetKind.STYLESHEET for asset in assets)
    return Document(tuple(assets), is_shell=is_empty and has_script)


def _get_kind(tag: str, attributes: dict[str, str]) -> AssetKind | None:
    """Return None for an element that a current browser does not need to show the page."""
    if tag == "script":
        is_run = "nomodule" not in attributes and attributes.get("type", "").strip().lower() in SCRIPT_TYPES
        return AssetKind.SCRIPT if is_run else None
    relations = attributes.get("rel", "").lower().split()
    if "stylesheet" in relations and "alternate" not in relations and "disabled" not in attributes:
        return AssetKind.STYLESHEET
    return AssetKind.PRELOAD if "modulepreload" in relations else None


def resolve_url(base_url: str, reference: str) -> str:
    """Return the absolute HTTP URL that a browser would request, or ""."""
    reference = reference.strip().translate(str.maketrans("\\", "/", "\t\r\n"))
    if not reference or reference.startswith("#") or len(reference) > MAX_URL_LENGTH:
        return ""
    try:
        url = urldefrag(urljoin(base_url, quote(reference, safe=URL_PUNCTUATION))).url
    except ValueError:
        return ""
    return url if url.lower().startswith(("http://", "https://")) else ""
