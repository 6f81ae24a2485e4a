"""Write Markdown as Jira reads it: as a document (Atlassian Document Format) in the cloud, as wiki text elsewhere.

Of Markdown there is what people write in a hurry: headings, lists, code, bold words and links. All else stays as it is.
Source: developer.atlassian.com “Atlassian Document Format”, jira.atlassian.com “Text formatting notation”.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from apps.providers.adapters.jira.client import is_cloud
from rollback_portal.sdk.contract import Access

OURS = "ours"
INLINE = re.compile(
    r"`(?P<code>[^`\n]{1,500})`"
    r"|\*\*(?P<strong>[^*\n]{1,500})\*\*"
    r"|\[(?P<title>[^\[\]\n]{1,500})\]\(<?(?P<to>https?://[^\s)>]+)>?\)"
    r"|(?P<url>https?://[^\s<>\"]*[^\s<>\".,;:!?)])"
)
LINE = re.compile(r"(?P<heading>#{1,6}) +(?P<title>.+)|(?:[-*]|(?P<number>\d{1,3}[.)])) +(?P<item>.+)")
SPECIAL = re.compile(r"([\\{}\[\]*_^~|!+]|(?<!\w)-(?=\S))")  # what wiki text would take for a mark


@dataclass(frozen=True)
class Span:
    """Some words of a line that look alike or lead to one address."""

    text: str
    kind: str = ""  # code, strong, or ours: exactly as it is
    url: str = ""


@dataclass(frozen=True)
class Block:
    """A paragraph, heading, list or piece of code: its lines, each of spans."""

    kind: str  # text, heading, bullets, numbers or code
    lines: tuple[tuple[Span, ...], ...]
    level: int = 0


def written(access: Access, text: str, marker: str = "") -> Any:
    """Return a text as this Jira takes it, with our marker as its last line."""
    found = list(blocks(text))
    if marker:
        found.append(Block("text", ((Span(f"Rollback Portal {marker}", OURS),),)))
    return document(found) if is_cloud(access) else "\n\n".join(map(_wiki, found))


def plain_text(value: Any) -> str:
    """Return every text in a document or wiki text, to look for something in it."""
    if isinstance(value, dict):
        return str(value.get("text") or "") + "".join(plain_text(one) for one in value.get("content") or [])
    return value if isinstance(value, str) else ""


def blocks(text: str) -> Iterator[Block]:
    """Yield the blocks of a Markdown text."""
    for number, part in enumerate(re.split(r"^```.*$\n?", text.replace("\r\n", "\n"), flags=re.MULTILINE)):
        if number % 2:
            yield Block("code", ((Span(part.rstrip("\n")),),))
            continue
        kind, lines = "", list[tuple[Span, ...]]()
        for line in [*part.split("\n"), ""]:
            found = LINE.fullmatch(line.strip())
            new = "" if not line.strip() else "text" if not found else "heading" if found["heading"] else "bullets"
            new = "numbers" if found and found["number"] else new
            if lines and new != kind:
                yield Block(kind, tuple(lines))
                lines = []
            if found and found["heading"]:
                yield Block("heading", (tuple(spans(found["title"])),), len(found["heading"]))
            elif new:
                lines.append(tuple(spans(found["item"] if found else line.strip())))
            kind = new


def spans(line: str) -> Iterator[Span]:
    """Yield the spans of one line."""
    end = 0
    for found in INLINE.finditer(line):
        if found.start() > end:
            yield Span(line[end : found.start()])
        end = found.end()
        if url := found["to"] or found["url"]:
            yield Span(found["title"] or url, url=url)
        else:
            yield Span(found["code"] or found["strong"], "code" if found["code"] else "strong")
    if end < len(line):
        yield Span(line[end:])


def document(found: list[Block]) -> dict[str, Any]:
    """Return blocks as a document; an empty one has an empty paragraph."""
    return {"type": "doc", "version": 1, "content": [_node(one) for one in found] or [{"type": "paragraph"}]}


def _node(block: Block) -> dict[str, Any]:
    if block.kind == "code":
        text = block.lines[0][0].text
        return {"type": "codeBlock", "content": [{"type": "text", "text": text}] if text else []}
    if block.kind == "heading":
        return {"type": "heading", "attrs": {"level": block.level}, "content": _texts(block.lines[0])}
    if block.kind in ("bullets", "numbers"):
        items = [{"type": "paragraph", "content": _texts(line)} for line in block.lines]
        kind = "bulletList" if block.kind == "bullets" else "orderedList"
        return {"type": kind, "content": [{"type": "listItem", "content": [one]} for one in items]}
    content: list[dict[str, Any]] = []
    for line in block.lines:
        content += [{"type": "hardBreak"}] if content else []
        content += _texts(line)
    return {"type": "paragraph", "content": content}


def _texts(line: tuple[Span, ...]) -> list[dict[str, Any]]:
    return [{"type": "text", "text": one.text, **({"marks": [mark]} if (mark := _mark(one)) else {})} for one in line]


def _mark(span: Span) -> dict[str, Any]:
    if span.url:
        return {"type": "link", "attrs": {"href": span.url}}
    return {"type": span.kind} if span.kind in ("code", "strong") else {}


def _wiki(block: Block) -> str:
    if block.kind == "code":
        return f"{{noformat}}\n{block.lines[0][0].text}\n{{noformat}}"
    starts = {"heading": f"h{block.level}. ", "bullets": "* ", "numbers": "# "}
    return "\n".join(starts.get(block.kind, "") + "".join(map(_wiki_span, line)) for line in block.lines)


def _wiki_span(span: Span) -> str:
    text = span.text if span.kind == OURS else SPECIAL.sub(r"\\\1", span.text)
    if span.url:
        return span.url if span.text == span.url else f"[{text}|{span.url}]"
    return {"code": f"{{{{{text}}}}}", "strong": f"*{text}*"}.get(span.kind, text)
