"""What is stored about a monitored path. Models import this, so it must not load the HTTP client."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum
from typing import Any

from rollback_portal.stored_json import parse_stored

# What a proxy returns while nothing listens behind it. From 520 on, they are Cloudflare's.
UNAVAILABLE_STATUSES = frozenset({502, 503, 504, 520, 521, 522, 523, 524})


class PathState(StrEnum):
    PASSING = "passing"
    FAILING = "failing"
    CHANGED = "changed"  # it responds, but with a different page
    UNKNOWN = "unknown"  # not measured, or one recent round failed


@dataclass(frozen=True)
class Fingerprint:
    """What identifies a page. Stored as JSON under the field names. None means unknown.

    - `url` is where the redirects led, without the query or the site's own origin.
    - `size` is in bytes after decompression, up to MAX_BODY_BYTES.
    - `word_counts` is a hashed histogram of an HTML page's words, without its layout and one repeat of its title.
    - `shell_digest` identifies the elements of an application shell. Other pages have none.
    """

    url: str
    is_redirected: bool = False
    is_other_site: bool = False
    content_type: str | None = None
    title: str | None = None
    size: int | None = None
    word_counts: tuple[int, ...] = ()
    shell_digest: int | None = None

    @classmethod
    def from_json(cls, stored: Mapping[str, Any]) -> Fingerprint:
        return parse_stored(cls, stored, word_counts=tuple(stored.get("word_counts", ())))
