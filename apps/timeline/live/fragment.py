"""A rendered topic split into partials, so that each viewer is sent only the partials that changed."""

from __future__ import annotations

import re
from collections.abc import Mapping
from hashlib import sha256

PARTIAL_RE = re.compile(r"(<hx-partial [^>]*>).*?</hx-partial>", re.DOTALL)

PartDigests = Mapping[str, bytes]  # SHA-256 of each part, by part name


class Fragment:
    """One rendering of a topic, shared by all its viewers. HTML without partials counts as a single part."""

    def __init__(self, html: str) -> None:
        self.parts = {match[1]: match[0] for match in PARTIAL_RE.finditer(html)} or {"": html}
        self.digests: PartDigests = {name: sha256(part.encode()).digest() for name, part in self.parts.items()}
        self.diff_cache: dict[tuple[str, ...], str] = {}

    def diff(self, known_digests: PartDigests) -> str:
        """Return the HTML of the parts whose digest differs from `known_digests`; empty if none does."""
        changed_names = tuple(name for name, digest in self.digests.items() if known_digests.get(name) != digest)
        if changed_names not in self.diff_cache:  # most viewers need the same diff
            self.diff_cache[changed_names] = "".join(self.parts[name] for name in changed_names)
        return self.diff_cache[changed_names]
