"""Convert Markdown to Atlassian Document Format (Jira Cloud) or wiki markup (Data Center).

Only headings, lists, code, bold text and links are converted. Everything else is kept as plain text.

Sources: developer.atlassian.com “Atlassian Document Format”, jira.atlassian.com “Text formatting notation”.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass

from apps.providers.adapters.jira.client import is_cloud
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
    """Render Markdown in the format of this Jira edition, with `marker` as the last line if given."""
    blocks = list(parse_blocks(markdown))
    if marker:
        blocks.append(Block("text", ((Span(f"Rollback Portal {marker}", VERBATIM),),)))
    return build_adf_document(blocks) if is_cloud(access) else "\n\n".join(map(_render_wiki_block, blocks))


def extract_text(node: object) -> str:
    """Return the plain text of an ADF document or wiki string, for searching."""
    if isinstance(node, dict):
        return str(node.get("text") or "") + "".join(extract_text(child) for child in node.get("content") or [])
    return node if isinstance(node, str) else ""


def parse_blocks(markdown: str) -> Iterator[Block]:
    """Split Markdown into blocks. Consecutive lines of the same kind form one block."""
    for index, section in enumerate(re.split(r"^```.*$\n?", markdown.replace("\r\n", "\n"), flags=re.MULTILINE)):
        if index % 2:  # odd sections are between code fences
            yield Block("code", ((Span(section.rstrip("\n")),),))
            continue
        block_kind, lines = "", list[tuple[Span, ...]]()
        for line in [*section.split("\n"), ""]:  # the extra blank line flushes the last block
            match = BLOCK_LINE_RE.fullmatch(line.strip())
            line_kind = _classify_line(line, match)
            if lines and line_kind != block_kind:
                yield Block(block_kind, tuple(lines))
                lines = []
            if match and match["heading"]:
                yield Block("heading", (tuple(parse_spans(match["title"])),), len(match["heading"]))
            elif line_kind:
                lines.append(tuple(parse_spans(match["item"] if match else line.strip())))
            block_kind = line_kind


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
        if url := match["to"] or match["url"]:
            yield Span(match["title"] or url, url=url)
        else:
            yield Span(match["code"] or match["strong"], "code" if match["code"] else "strong")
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
    if block.kind == "code":
        text = block.lines[0][0].text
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
        content += [{"type": "hardBreak"}] if content else []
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
        return f"{{noformat}}\n{block.lines[0][0].text}\n{{noformat}}"
    prefixes = {"heading": f"h{block.level}. ", "bullets": "* ", "numbers": "# "}
    return "\n".join(prefixes.get(block.kind, "") + "".join(map(_render_wiki_span, line)) for line in block.lines)


def _render_wiki_span(span: Span) -> str:
    text = span.text if span.kind == VERBATIM else WIKI_SPECIAL_RE.sub(r"\\\1", span.text)
    if span.url:
        return span.url if span.text == span.url else f"[{text}|{span.url}]"
    return {"code": f"{{{{{text}}}}}", "strong": f"*{text}*"}.get(span.kind, text)
