"""Split a Markdown document into blocks (headings, paragraphs, list items, table rows, code) with line ranges."""

from __future__ import annotations

import re
import textwrap
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from enum import StrEnum
from itertools import pairwise
from typing import NamedTuple

from markdown_it.tree import SyntaxTreeNode

from apps.playbooks.commands.risk import assess
from apps.playbooks.commands.shell import is_command
from apps.playbooks.markdown import fence_code, parse_markdown

BOLD_LABEL_RE = re.compile(r"(?:\*\*|__)([^*\n]{3,90}?)[:：]?(?:\*\*|__)")
COMMAND_ARGUMENTS_RE = re.compile(r"(?:\s--?\w|\\$|://|\s[./]\S|=\S)(?!.*[.:;,]$)")  # syntax that prose lacks
LIST_MARKER_RE = re.compile(r"^\s*(?:[-*+]|\d{1,9}[.)])(?:[ \t]+|$)")
BLOCKQUOTE_RE = re.compile(r"^ {0,3}> ?", re.MULTILINE)
COMMENT_RE = re.compile(r"^\s*(?:#+(?!!)|--|//|::|REM\b)\s*(?=\S|$)")
STEP_COMMENT_RE = re.compile(
    r"\s*(?:#+|--|//|::)\s*(?:[=*-]+\s*)?(?:step|schritt|étape|etape|paso|passo|stap)\s*\d+\b", re.I
)
NUMBERED_COMMENT_RE = re.compile(r"\s*(?:#+|--|//|::)\s*(\d{1,2})[.):]\s+\S")
NUMBERED_LINE_RE = re.compile(r"\s*(\d{1,2})[.)]\s+\S")
COMMENT_CONTINUATION_RE = re.compile(r"\s*(?:#|--|//)[ \t]{2,}\S")  # indented continuation line
COMPOUND_COMMAND_RE = re.compile(r"\A#!|<<|(?:\bthen|\bdo|\bin|[{(]|^BEGIN;)[ \t]*$", re.MULTILINE)
ALTERNATIVE_COMMENT_RE = re.compile(
    r"\s*(?:#+|--|//|::)\s*(?:or\b|alternativ|option\b|oder\b|ou\b|método\b|method\b)", re.I
)


class BlockKind(StrEnum):
    """The Markdown element that a block was parsed from."""

    HEADING = "heading"
    TEXT = "text"
    ITEM = "item"
    ROW = "row"
    HEAD = "head"  # a table's header row
    CODE = "code"


@dataclass(frozen=True)
class Block:
    """One Markdown element and its line range. `text` is the original Markdown without the list marker.

    `group` is the first line of the enclosing list, table or code block, so siblings share it. For a table row, `cells`
    holds its cells and `headers` the column headers. `number` is the number that a list item was written with.
    """

    kind: BlockKind
    first_line: int
    last_line: int
    text: str
    level: int = 0
    number: int = 0
    group: int = 0
    cells: tuple[str, ...] = ()
    headers: tuple[str, ...] = ()

    @property
    def ordered(self) -> bool:
        return self.number > 0

    @property
    def is_paragraph(self) -> bool:
        """True for prose, unlike a numbered line of a code block."""
        return self.kind is BlockKind.TEXT and not self.ordered

    @property
    def lines(self) -> range:
        """Return the block's line numbers."""
        return range(self.first_line, self.last_line + 1)


def parse_blocks(lines: Sequence[str]) -> list[Block]:
    """Parse a document into a flat list of blocks. HTML is treated as plain text."""
    return list(_BlockReader(lines).iter_blocks(parse_markdown("\n".join(lines))))


@dataclass(frozen=True)
class _BlockReader:
    """Converts syntax nodes to blocks. Nested content stays in the text of its parent block."""

    source: Sequence[str]

    def iter_blocks(self, nodes: Sequence[SyntaxTreeNode]) -> Iterator[Block]:
        for node in nodes:
            if node.type == "heading":
                yield Block(BlockKind.HEADING, *_get_line_range(node), node.children[0].content, level=int(node.tag[1]))
            elif node.type in ("bullet_list", "ordered_list"):
                yield from self._iter_list_items(node)
            elif node.type == "table":
                yield from self._iter_table_rows(node)
            elif node.type in ("fence", "code_block"):
                yield from _split_code_block(node)
            elif node.type != "hr":
                yield from self._iter_text_blocks(BlockKind.TEXT, *_get_line_range(node))

    def _iter_text_blocks(
        self, kind: BlockKind, first_line: int, last_line: int, *, number: int = 0, group: int = 0
    ) -> Iterator[Block]:
        while last_line > first_line and not self.source[last_line - 1].strip():
            last_line -= 1
        if kind is BlockKind.TEXT:  # a bold label is a block of its own, even without a blank line after it
            while first_line < last_line and self._starts_with_label(first_line):
                yield Block(kind, first_line, first_line, self.source[first_line - 1].strip())
                first_line += 1
        raw = "\n".join(self.source[first_line - 1 : last_line])
        if kind is BlockKind.ITEM and (marker := LIST_MARKER_RE.match(raw)):
            raw = " " * marker.end() + raw[marker.end() :]
        text = _fence_commands(textwrap.dedent(BLOCKQUOTE_RE.sub("", raw)).strip("\n").strip())
        if kind is BlockKind.TEXT and text.startswith("```"):
            yield Block(BlockKind.CODE, first_line, last_line, text, group=first_line)
        elif text:
            yield Block(kind, first_line, last_line, text, number=number, group=group)

    def _starts_with_label(self, line_number: int) -> bool:
        """Return True if the line is only a bold label, or if it and the next line both start with one."""
        line, next_line = (text.strip() for text in self.source[line_number - 1 : line_number + 1])
        label = BOLD_LABEL_RE.match(line)
        return bool(label and (line[label.end() :] in ("", ":") or BOLD_LABEL_RE.match(next_line)))

    def _iter_list_items(self, node: SyntaxTreeNode) -> Iterator[Block]:
        """Yield the items of a list. A numbered list of several items in a bullet is treated as a separate list."""
        group = _get_line_range(node).first
        for item in node.children:
            first_line, last_line = _get_line_range(item)
            number = max(1, int(item.info)) if node.type == "ordered_list" else 0
            steps = next((child for child in item.children if child.type == "ordered_list"), None)
            if number or steps is None or len(steps.children) < 2:
                yield from self._iter_text_blocks(BlockKind.ITEM, first_line, last_line, number=number, group=group)
            else:
                steps_line = _get_line_range(steps).first
                yield from self._iter_text_blocks(BlockKind.ITEM, first_line, steps_line - 1, group=group)
                yield from self.iter_blocks(item.children[item.children.index(steps) :])

    def _iter_table_rows(self, table: SyntaxTreeNode) -> Iterator[Block]:
        group = _get_line_range(table).first
        headers: tuple[str, ...] = ()
        for row in (row for part in table.children for row in part.children):
            cells = tuple(cell.children[0].content.strip() for cell in row.children)
            first_line = _get_line_range(row).first
            last_line = first_line if headers else first_line + 1  # include the delimiter row
            text = "\n".join(map(str.strip, self.source[first_line - 1 : last_line]))
            kind, headers = (BlockKind.ROW, headers) if headers else (BlockKind.HEAD, cells)
            yield Block(kind, first_line, last_line, text, group=group, cells=cells, headers=headers)


def _split_code_block(node: SyntaxTreeNode) -> Iterator[Block]:
    """Yield a code block, or one block per step if the steps are numbered or several commented commands roll back."""
    lines = node.content.removesuffix("\n").split("\n")
    first_line, last_line = _get_line_range(node)
    content_line = first_line + 1 if node.type == "fence" else first_line
    numbers = {start: number for number, start in enumerate(_find_step_starts(lines), start=1)}
    starts = list(numbers) or _find_rollback_starts(lines, node.info.strip().lower())
    for start, stop in pairwise(sorted({0, *starts, len(lines)})):
        top = content_line + start if start else first_line
        bottom = content_line + stop - 1 if stop < len(lines) else last_line
        if text := _format_code_block(node.info.strip().lower(), lines[start:stop], is_step=start in starts):
            kind = BlockKind.CODE if text.startswith("```") or "\n```" in text else BlockKind.TEXT
            yield Block(kind, top, bottom, text, number=numbers.get(start, 0), group=first_line)


def _find_step_starts(lines: Sequence[str]) -> list[int]:
    """Return the indexes of lines that start a step (“# Step 1: …”, “# 1. …”, “1. …”), if numbered from 1."""
    if lines[0].startswith("#!"):  # a script runs as a whole
        return []
    step_comments = [index for index, line in enumerate(lines) if STEP_COMMENT_RE.match(line)]
    if step_comments and (number := re.search(r"\d+", lines[step_comments[0]])) and int(number[0]) == 1:
        return step_comments
    if any(ALTERNATIVE_COMMENT_RE.match(line) for line in lines):
        return []
    nonblank_lines = [line for line in lines if line.strip()]
    patterns = [NUMBERED_COMMENT_RE]
    if nonblank_lines and NUMBERED_LINE_RE.match(nonblank_lines[0]):
        patterns.append(NUMBERED_LINE_RE)
    for pattern in patterns:
        number_by_index = {index: int(match[1]) for index, line in enumerate(lines) if (match := pattern.match(line))}
        numbers = list(number_by_index.values())
        if len(numbers) > 1 and numbers == list(range(1, len(numbers) + 1)):
            starts = list(number_by_index)
            return [] if pattern is NUMBERED_COMMENT_RE and _describes_command(lines, starts) else starts
    return []


def _describes_command(lines: Sequence[str], starts: Sequence[int]) -> bool:
    """Return True if the numbered comments at `starts` are one list beside the code, with no code between them."""
    return any(map(_is_code, lines)) and not any(map(_is_code, lines[starts[0] : starts[-1]]))


def _find_rollback_starts(lines: Sequence[str], language: str) -> list[int]:
    """Return the indexes of the comments that title commands, if several of those commands roll back.

    They may be alternatives, which one step would run one after the other.
    """
    code = "\n".join(line for line in lines if _is_code(line) or line.startswith("#!"))
    if COMPOUND_COMMAND_RE.search(code) or any(map(ALTERNATIVE_COMMENT_RE.match, lines)):
        return []
    starts = []
    comment_start = None
    for index, line in enumerate(lines):
        is_continuation = index > 0 and lines[index - 1].endswith("\\")  # “--wait” is no SQL comment
        if COMMENT_RE.match(line) and comment_start is None and not is_continuation:
            comment_start = index
        elif _is_code(line) and comment_start is not None:
            starts.append(comment_start)
            comment_start = None
    parts = ("\n".join(lines[start:stop]) for start, stop in pairwise([*starts, len(lines)]))
    rollback_count = sum(assess(fence_code(part, language)).rolls_back for part in parts)
    return starts if rollback_count > 1 else []


def _is_code(line: str) -> bool:
    return bool(line.strip()) and not COMMENT_RE.match(line)


def _format_code_block(language: str, lines: Sequence[str], *, is_step: bool) -> str:
    """Format code lines as Markdown. A numbered comment becomes the step title; comment-only code becomes prose."""
    lines = textwrap.dedent("\n".join(lines)).split("\n")
    title = ""
    if is_step:
        title, lines = LIST_MARKER_RE.sub("", COMMENT_RE.sub("", lines[0], count=1), count=1).strip(), lines[1:]
        while lines and COMMENT_CONTINUATION_RE.match(lines[0]):
            title, lines = f"{title} {COMMENT_RE.sub('', lines[0], count=1).strip()}", lines[1:]
    nonblank_lines = [line for line in lines if line.strip()]
    if nonblank_lines and all(COMMENT_RE.match(line) for line in nonblank_lines) and not lines[0].startswith("#!"):
        prose = "\n".join(COMMENT_RE.sub("", line, count=1) for line in lines).strip("\n")
        return f"{title}\n\n{prose}" if title else prose
    if not nonblank_lines:
        return title
    code = fence_code("\n".join(lines).strip("\n"), re.sub(r"[^a-z0-9+#-].*", "", language))
    return f"{title}\n\n{code}" if title else code


def _fence_commands(text: str) -> str:
    """Wrap commands that the author wrote as plain text in code fences."""
    if "```" in text:
        return text
    output_lines: list[str] = []
    in_fence = False
    for line in text.split("\n"):
        is_code = bool(is_command(line) and COMMAND_ARGUMENTS_RE.search(line)) or (
            in_fence and output_lines[-1].rstrip().endswith("\\")
        )
        if is_code != in_fence:
            output_lines.append("```bash" if is_code else "```")
        in_fence = is_code
        output_lines.append(line)
    return "\n".join([*output_lines, "```"] if in_fence else output_lines)


class _LineRange(NamedTuple):
    """1-based, inclusive line numbers."""

    first: int
    last: int


def _get_line_range(node: SyntaxTreeNode) -> _LineRange:
    start, end = node.map or (0, 1)
    return _LineRange(start + 1, max(start + 1, end))
