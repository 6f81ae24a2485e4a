"""Converts Markdown to elements that a template can render without raw HTML."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from markdown_it.tree import SyntaxTreeNode

from apps.playbooks.commands.shell import FENCE_RE, is_command
from apps.playbooks.printing.markdown import CHECKBOX_RE, parse_markdown

# Only this subset is markup, so that `__init__.py`, `*.log` and backslashes in prose are shown as they were typed.
INLINE_MARKUP_RE = re.compile(
    r"\*\*(?P<strong>[^*\n]+)\*\*|`(?P<code>[^`\n]+)`"
    r"|\[(?P<label>[^\[\]\n]+)\]\((?:(?P<url>https?://[^\s()]+)|#[^\s()]*)\)"
)


@dataclass(frozen=True)
class TextSpan:
    """A span of inline text. `kind` is `strong`, `code`, `link` or empty."""

    text: str
    kind: str = ""
    url: str = ""

    @property
    def is_copyable_command(self) -> bool:
        """Return True if the span is a command that readers may want to copy."""
        return self.kind == "code" and is_command(self.text) and " " in self.text


Spans = tuple[TextSpan, ...]


@dataclass(frozen=True)
class ListEntry:
    """A list item. `parts` is its nested content."""

    runs: Spans
    has_checkbox: bool = False
    parts: tuple[PageElement, ...] = ()


@dataclass(frozen=True)
class PageElement:
    """A heading (`h2`, `h3`), paragraph (`p`), `list`, numbered `steps`, `code` block or `table`."""

    kind: str
    runs: Spans = ()
    entries: tuple[ListEntry, ...] = ()
    rows: tuple[tuple[Spans, ...], ...] = ()
    lines: tuple[Spans, ...] = ()


def parse_printed_playbook(markdown: str) -> list[PageElement]:
    """Return the elements of a printed playbook, without its title and embedded YAML."""
    # The footer is the last match. Earlier ones are the author's text, which is indented in the embedded YAML.
    body = markdown.rsplit("\n<details>", maxsplit=1)[0]
    return parse_document(body)


def parse_document(markdown: str) -> list[PageElement]:
    """Return the elements of a whole document, without its title."""
    return list(_iter_elements(parse_markdown(markdown), has_sections=True))


def parse_instructions(markdown: str) -> list[PageElement]:
    """Return the elements of a manual step's instructions. Headings become bold paragraphs."""
    return list(_iter_elements(parse_markdown(markdown)))


def instructions_to_text(markdown: str) -> str:
    """Return instructions as plain text, without code fences or inline markup. A link keeps its URL."""
    lines = []
    for line in markdown.split("\n"):
        if not line.strip() or FENCE_RE.fullmatch(line):
            continue
        plain_line = ""
        for span in _parse_spans(line.strip()):
            plain_line += span.text
            if span.url and span.url != span.text:
                plain_line += f" ({span.url})"
        lines.append(plain_line)
    return "\n".join(lines)


def _parse_spans(text: str, *, default_kind: str = "") -> Spans:
    """Split a line into plain, bold, code and link spans."""
    spans: list[TextSpan] = []
    end = 0
    for match in INLINE_MARKUP_RE.finditer(text):
        spans.append(TextSpan(text[end : match.start()], default_kind))
        if match["strong"]:
            spans += _parse_spans(match["strong"], default_kind="strong")
        elif match["code"]:
            spans.append(TextSpan(match["code"], "code"))
        elif match["url"]:
            spans.append(TextSpan(match["label"], "link", match["url"]))
        else:  # a link to an anchor is only text, because the page has no such anchor
            spans.append(TextSpan(match["label"], default_kind))
        end = match.end()
    spans.append(TextSpan(text[end:], default_kind))
    return tuple(span for span in spans if span.text)


def _iter_elements(nodes: Iterable[SyntaxTreeNode], *, has_sections: bool = False) -> Iterator[PageElement]:
    """Convert Markdown blocks to page elements.

    With `has_sections`, headings become h2 or h3 and the h1 title is dropped. Otherwise they become bold paragraphs.
    """
    for node in nodes:
        if node.type == "blockquote":
            yield from _iter_elements(node.children)
        elif node.type == "heading" and not has_sections:
            spans = _parse_spans(_get_text(node), default_kind="strong")
            yield PageElement("p", lines=(spans,))
        elif node.type == "heading" and node.tag != "h1":
            tag = "h2" if node.tag == "h2" else "h3"
            yield PageElement(tag, _parse_spans(_get_text(node)))
        elif node.type == "paragraph":
            lines = _get_text(node).split("\n")
            yield PageElement("p", lines=tuple(_parse_spans(line.strip()) for line in lines))
        elif node.type in ("fence", "code_block"):
            code = TextSpan(node.content.removesuffix("\n"))
            yield PageElement("code", (code,))
        elif node.type == "table":
            yield _build_table(node)
        elif node.type in ("bullet_list", "ordered_list"):
            kind = "steps" if node.type == "ordered_list" else "list"
            yield PageElement(kind, entries=tuple(map(_build_list_entry, node.children)))


def _build_table(table: SyntaxTreeNode) -> PageElement:
    rows = []
    for section in table.children:  # thead and tbody
        for row in section.children:
            cells = tuple(_parse_spans(_get_text(cell)) for cell in row.children)
            rows.append(cells)
    return PageElement("table", rows=tuple(rows))


def _build_list_entry(item: SyntaxTreeNode) -> ListEntry:
    """Convert a list item: a leading paragraph becomes its text, and the other blocks become nested content."""
    nodes = item.children
    text = ""
    if nodes and nodes[0].type == "paragraph":
        paragraph, *nodes = nodes
        lines = _get_text(paragraph).split("\n")
        text = " ".join(line.strip() for line in lines)
    text, checkbox_count = CHECKBOX_RE.subn("", text)
    return ListEntry(_parse_spans(text), has_checkbox=bool(checkbox_count), parts=tuple(_iter_elements(nodes)))


def _get_text(node: SyntaxTreeNode) -> str:
    return node.children[0].content
