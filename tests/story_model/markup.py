"""A rendered page as a tree, for reading its links, form values and text."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from html.parser import HTMLParser

VOID_TAGS = frozenset({"br", "col", "hr", "img", "input", "link", "meta", "source", "wbr"})


@dataclass
class Element:
    """A search without a match returns an empty element, which is false, so that searches can be chained."""

    tag: str = ""
    attributes: dict[str, str] = field(default_factory=dict)
    children: list[Element | str] = field(default_factory=list)

    def __bool__(self) -> bool:
        return bool(self.tag)

    def get(self, attribute: str) -> str | None:
        return self.attributes.get(attribute)

    @property
    def text(self) -> str:
        return " ".join(" ".join(child if isinstance(child, str) else child.text for child in self.children).split())

    def find_all(self, tag: str = "", *, having: str = "", **attributes: str) -> Iterator[Element]:
        """Yield the descendants that have the tag, the attribute `having`, and the given attribute values."""
        for child in self.children:
            if isinstance(child, str):
                continue
            is_match = tag in ("", child.tag) and (not having or having in child.attributes)
            if is_match and attributes.items() <= child.attributes.items():
                yield child
            yield from child.find_all(tag, having=having, **attributes)

    def find(self, tag: str = "", *, having: str = "", **attributes: str) -> Element:
        return next(self.find_all(tag, having=having, **attributes), Element())

    def find_value(self, attribute: str) -> str | None:
        return self.find(having=attribute).get(attribute)

    def find_definition(self, term: str) -> Element:
        """Return the `dd` that follows the `dt` with this text."""
        entries = (element for element in self.find_all() if element.tag in ("dt", "dd"))
        return next((next(entries) for entry in entries if entry.tag == "dt" and entry.text == term), Element())


class TreeBuilder(HTMLParser):
    def __init__(self) -> None:
        super().__init__()
        self.open_elements = [Element("document")]

    def handle_starttag(self, tag, attrs):
        element = Element(tag, {name: value or "" for name, value in attrs})
        self.open_elements[-1].children.append(element)
        if tag not in VOID_TAGS:
            self.open_elements.append(element)

    def handle_endtag(self, tag):
        if tag == self.open_elements[-1].tag:
            self.open_elements.pop()

    def handle_data(self, data):
        self.open_elements[-1].children.append(data)


def parse_html(html: str) -> Element:
    builder = TreeBuilder()
    builder.feed(html)
    return builder.open_elements[0]
