"""Converts Markdown to elements that a template can render without raw HTML."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from markdown_it.tree import SyntaxTreeNode

from apps.playbooks.commands.shell import FENCE_RE, is_command
from apps.playbooks.markdown import CHECKBOX_RE, parse_markdown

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
    """A list item. `box` is True if it has a checkbox; `parts` is its nested content."""

    runs: Spans
    box: bool = False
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
    nodes = parse_markdown(markdown.partition("\n<details>")[0])
    return list(_iter_elements(nodes, has_sections=True))


def parse_instructions(markdown: str) -> list[PageElement]:
    """Return the elements of a manual step's instructions. Headings become bold paragraphs."""
    return list(_iter_elements(parse_markdown(markdown)))


def instructions_to_text(markdown: str) -> str:
    """Return instructions as plain text, without code fences or inline markup. A link keeps its URL."""
    lines = []
    for line in markdown.split("\n"):
        if line.strip() and not FENCE_RE.fullmatch(line):
            spans = _parse_spans(line.strip())
            texts = [span.text if span.url in ("", span.text) else f"{span.text} ({span.url})" for span in spans]
            lines.append("".join(texts))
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
        else:  # a link to an anchor is only text, because the page has no such anchor
            spans.append(TextSpan(match["label"], "link" if match["url"] else default_kind, match["url"] or ""))
        end = match.end()
    return tuple(span for span in (*spans, TextSpan(text[end:], default_kind)) if span.text)


def _iter_elements(nodes: Iterable[SyntaxTreeNode], *, has_sections: bool = False) -> Iterator[PageElement]:
    for node in nodes:
        if node.type == "blockquote":
            yield from _iter_elements(node.children)
        elif node.type == "heading" and not has_sections:
            yield PageElement("p", lines=(_parse_spans(_get_text(node), default_kind="strong"),))
        elif node.type == "heading" and node.tag != "h1":
            yield PageElement("h2" if node.tag == "h2" else "h3", _parse_spans(_get_text(node)))
        elif node.type == "paragraph":
            yield PageElement("p", lines=tuple(_parse_spans(line.strip()) for line in _get_text(node).split("\n")))
        elif node.type in ("fence", "code_block"):
            yield PageElement("code", (TextSpan(node.content.removesuffix("\n")),))
        elif node.type == "table":
            rows = (row.children for part in node.children for row in part.children)
            yield PageElement("table", rows=tuple(tuple(_parse_spans(_get_text(cell)) for cell in row) for row in rows))
        elif node.type in ("bullet_list", "ordered_list"):
            kind = "steps" if node.type == "ordered_list" else "list"
            yield PageElement(kind, entries=tuple(map(_build_list_entry, node.children)))


def _build_list_entry(item: SyntaxTreeNode) -> ListEntry:
    nodes, text = item.children, ""
    if nodes and nodes[0].type == "paragraph":
        nodes, text = nodes[1:], " ".join(map(str.strip, _get_text(nodes[0]).split("\n")))
    text, checkbox_count = CHECKBOX_RE.subn("", text)
    return ListEntry(_parse_spans(text), box=bool(checkbox_count), parts=tuple(_iter_elements(nodes)))


def _get_text(node: SyntaxTreeNode) -> str:
    return node.children[0].content
