"""Parses the top-level elements of an HTML fragment."""

from __future__ import annotations

from html.parser import HTMLParser

VOID_ELEMENTS = {"area", "base", "br", "col", "embed", "hr", "img", "input", "link", "meta", "source", "track", "wbr"}


class RootElementParser(HTMLParser):
    """Collects top-level element IDs (`roots`), top-level text (`loose_text`) and the number of `forms`."""

    def __init__(self, html: str) -> None:
        super().__init__()
        self.depth = self.forms = 0
        self.roots: list[str | None] = []
        self.loose_text: list[str] = []
        self.feed(html)
        self.close()

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        """Record a top-level element and count forms."""
        self.handle_startendtag(tag, attrs)
        self.forms += tag == "form"
        if tag not in VOID_ELEMENTS:
            self.depth += 1

    def handle_startendtag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        """Record the ID of a top-level element."""
        if self.depth == 0:
            self.roots.append(dict(attrs).get("id"))

    def handle_endtag(self, tag: str) -> None:
        """Decrease the nesting depth."""
        if tag not in VOID_ELEMENTS:
            self.depth -= 1

    def handle_data(self, data: str) -> None:
        """Record top-level text."""
        if self.depth == 0 and data.strip():
            self.loose_text.append(data.strip())
