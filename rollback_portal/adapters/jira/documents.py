"""Convert Markdown to Atlassian Document Format (Jira Cloud) or wiki markup (Data Center).

Only headings, lists, code, bold text and links are converted. Everything else is kept as plain text.

Sources: developer.atlassian.com “Atlassian Document Format”, jira.atlassian.com “Text formatting notation”.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass

from rollback_portal.adapters.jira.client import is_cloud
from rollback_portal.sdk.contract import ConnectionConfig

VERBATIM = "ours"
INLINE_RE = re.compile(
    r"`(?P<code>[^`\n]{1,500})`"
    r"|\*\*(?P<strong>[^*\n]{1,500})\*\*"
    r"|\[(?P<title>[^\[\]\n]{1,500})\]\(<?(?P<to>https?://[^\s)>]+)>?\)"
    r"|(?P<url>https?://[^\s<>\"]*[^\s<>\".,;:!?)])"
)
BLOCK_LINE_RE = re.compile(r"(?P<heading>#{1,6}) +(?P<title>.+)|(?:[-*]|(?P<number>\d{1,3}[.)])) +(?P<item>.+)")
WIKI_SPECIAL_RE = re.compile(r"([\\{}\[\]*_^~|!+]|(?<!\w)-(?=\S))")  # wiki markup characters


@dataclass(frozen=True)
class Span:
    """A run of inline text with one style or link target."""

    text: str
    kind: str = ""  # code, strong, or VERBATIM (not escaped)
    url: str = ""


@dataclass(frozen=True)
class Block:
    """A paragraph, heading, list or code block, as lines of spans."""

    kind: str  # text, heading, bullets, numbers or code
    lines: tuple[tuple[Span, ...], ...]
    level: int = 0


def render_markdown(access: ConnectionConfig, markdown: str, marker: str = "") -> object:
    """Convert Markdown to Atlassian Document Format for Jira Cloud, or to wiki markup for other editions.

    `marker` is an identifier appended as the last line, so that the content can be found again later.
    """
    blocks = list(parse_blocks(markdown))
    if marker:
        marker_line = (Span(f"Rollback Portal {marker}", VERBATIM),)
        blocks.append(Block("text", lines=(marker_line,)))
    if is_cloud(access):
        return build_adf_document(blocks)
    return "\n\n".join(_render_wiki_block(block) for block in blocks)


def extract_text(node: object) -> str:
    """Return the plain text of an ADF document or wiki string, for searching."""
    if isinstance(node, dict):
        text = str(node.get("text") or "")
        children = node.get("content") or []
        return text + "".join(extract_text(child) for child in children)
    return node if isinstance(node, str) else ""


def parse_blocks(markdown: str) -> Iterator[Block]:
    """Split Markdown into blocks. Consecutive lines of the same kind form one block."""
    normalised = markdown.replace("\r\n", "\n")
    sections = re.split(r"^```.*$\n?", normalised, flags=re.MULTILINE)
    for index, section in enumerate(sections):
        if index % 2 == 1:  # odd sections are between code fences
            code_spans = (Span(section.rstrip("\n")),)
            yield Block("code", lines=(code_spans,))
        else:
            yield from _parse_prose_blocks(section)


def _parse_prose_blocks(markdown: str) -> Iterator[Block]:
    """Yield the headings, lists and paragraphs of Markdown that has no code fences."""
    block_kind = ""
    block_lines: list[tuple[Span, ...]] = []
    for line in [*markdown.split("\n"), ""]:  # the extra blank line flushes the last block
        match = BLOCK_LINE_RE.fullmatch(line.strip())
        line_kind = _classify_line(line, match)
        if block_lines and line_kind != block_kind:
            yield Block(block_kind, tuple(block_lines))
            block_lines = []
        block_kind = line_kind

        if match and match["heading"]:  # a heading is always a block of its own
            title_spans = tuple(parse_spans(match["title"]))
            yield Block("heading", lines=(title_spans,), level=len(match["heading"]))
        elif line.strip():
            text = match["item"] if match else line.strip()  # a list item without its marker, or a line of text
            block_lines.append(tuple(parse_spans(text)))


def _classify_line(line: str, match: re.Match[str] | None) -> str:
    """Return the kind of block that a line belongs to, or "" for a blank line."""
    if not match:
        return "text" if line.strip() else ""
    if match["heading"]:
        return "heading"
    return "numbers" if match["number"] else "bullets"


def parse_spans(line: str) -> Iterator[Span]:
    """Split a line into plain, code, bold and link spans."""
    end = 0
    for match in INLINE_RE.finditer(line):
        if match.start() > end:
            yield Span(line[end : match.start()])
        end = match.end()
        if match["to"]:  # a Markdown link: [title](to)
            yield Span(match["title"], url=match["to"])
        elif match["url"]:
            yield Span(match["url"], url=match["url"])
        elif match["code"]:
            yield Span(match["code"], "code")
        else:
            yield Span(match["strong"], "strong")
    if end < len(line):
        yield Span(line[end:])


def build_adf_document(blocks: list[Block]) -> dict[str, object]:
    """Return the blocks as an ADF document. An empty document contains one empty paragraph."""
    return {
        "type": "doc",
        "version": 1,
        "content": [_build_adf_node(block) for block in blocks] or [{"type": "paragraph"}],
    }


def _build_adf_node(block: Block) -> dict[str, object]:
    """Convert a Markdown block to an Atlassian Document Format node."""
    if block.kind == "code":
        text = block.lines[0][0].text  # a code block is stored as a single span
        return {"type": "codeBlock", "content": [{"type": "text", "text": text}] if text else []}
    if block.kind == "heading":
        return {"type": "heading", "attrs": {"level": block.level}, "content": _build_text_nodes(block.lines[0])}
    if block.kind in ("bullets", "numbers"):
        paragraphs = [{"type": "paragraph", "content": _build_text_nodes(line)} for line in block.lines]
        list_type = "bulletList" if block.kind == "bullets" else "orderedList"
        return {
            "type": list_type,
            "content": [{"type": "listItem", "content": [paragraph]} for paragraph in paragraphs],
        }
    content: list[dict[str, object]] = []
    for line in block.lines:
        if content:
            content.append({"type": "hardBreak"})
        content += _build_text_nodes(line)
    return {"type": "paragraph", "content": content}


def _build_text_nodes(line: tuple[Span, ...]) -> list[dict[str, object]]:
    nodes = []
    for span in line:
        node: dict[str, object] = {"type": "text", "text": span.text}
        if mark := _build_adf_mark(span):
            node["marks"] = [mark]
        nodes.append(node)
    return nodes


def _build_adf_mark(span: Span) -> dict[str, object]:
    if span.url:
        return {"type": "link", "attrs": {"href": span.url}}
    return {"type": span.kind} if span.kind in ("code", "strong") else {}


def _render_wiki_block(block: Block) -> str:
    if block.kind == "code":
        code = block.lines[0][0].text  # a code block is stored as a single span
        return "{noformat}\n" + code + "\n{noformat}"
    prefixes = {"heading": f"h{block.level}. ", "bullets": "* ", "numbers": "# "}
    prefix = prefixes.get(block.kind, "")
    rendered_lines = []
    for line in block.lines:
        text = "".join(_render_wiki_span(span) for span in line)
        rendered_lines.append(prefix + text)
    return "\n".join(rendered_lines)


def _render_wiki_span(span: Span) -> str:
    """Render a span as Jira wiki markup, escaping markup characters unless it is verbatim."""
    text = span.text if span.kind == VERBATIM else WIKI_SPECIAL_RE.sub(r"\\\1", span.text)
    if span.url:
        return span.url if span.text == span.url else f"[{text}|{span.url}]"
    if span.kind == "code":
        return "{{" + text + "}}"
    if span.kind == "strong":
        return f"*{text}*"
    return text
