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

from apps.playbooks.commands import assess, is_command
from apps.playbooks.printing import fence_code, parse_markdown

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
                title = node.children[0].content
                level = int(node.tag.removeprefix("h"))
                yield Block(BlockKind.HEADING, *_get_line_range(node), title, level=level)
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
        """Yield the blocks of a paragraph or list item, without trailing blank lines. Line numbers are 1-based.

        For a list item, `number` is its number, if any, and `group` is the first line of its list.
        """
        while last_line > first_line and not self.source[last_line - 1].strip():
            last_line -= 1

        is_paragraph = kind is BlockKind.TEXT
        if is_paragraph:  # a bold label is a block of its own, even without a blank line after it
            while first_line < last_line and self._starts_with_label(first_line):
                yield Block(kind, first_line, first_line, self.source[first_line - 1].strip())
                first_line += 1

        text = self._read_text(kind, first_line, last_line)  # wraps bare shell commands in code fences
        is_unfenced_code = is_paragraph and text.startswith("```")
        if is_unfenced_code:  # like any code block, it is its own group
            yield Block(BlockKind.CODE, first_line, last_line, text, group=first_line)
        elif text:
            yield Block(kind, first_line, last_line, text, number=number, group=group)

    def _read_text(self, kind: BlockKind, first_line: int, last_line: int) -> str:
        """Return the source lines without list and blockquote markers, and with any commands in code fences."""
        raw = "\n".join(self.source[first_line - 1 : last_line])
        marker = LIST_MARKER_RE.match(raw)
        if kind is BlockKind.ITEM and marker:
            # Blank out the list marker, so that the item's lines are dedented evenly.
            raw = " " * marker.end() + raw[marker.end() :]
        unquoted = BLOCKQUOTE_RE.sub("", raw)
        return _fence_commands(textwrap.dedent(unquoted).strip())

    def _starts_with_label(self, line_number: int) -> bool:
        """Return True if the line is only a bold label, or if it and the next line both start with one."""
        line = self.source[line_number - 1].strip()  # line numbers are 1-based
        next_line = self.source[line_number].strip()
        label = BOLD_LABEL_RE.match(line)
        if label is None:
            return False
        is_only_label = line[label.end() :] in ("", ":")
        return is_only_label or bool(BOLD_LABEL_RE.match(next_line))

    def _iter_list_items(self, node: SyntaxTreeNode) -> Iterator[Block]:
        """Yield one block per list item. A numbered procedure nested in a bullet gets blocks of its own."""
        group = _get_line_range(node).first  # the list's first line identifies its items as siblings
        for item in node.children:
            first_line, last_line = _get_line_range(item)
            if node.type == "ordered_list":
                number = max(1, int(item.info))  # at least 1, because 0 marks an unnumbered block
                yield from self._iter_text_blocks(BlockKind.ITEM, first_line, last_line, number=number, group=group)
                continue

            sublist = next((child for child in item.children if child.type == "ordered_list"), None)
            if sublist is None or len(sublist.children) < 2:  # a single numbered item is not a procedure
                yield from self._iter_text_blocks(BlockKind.ITEM, first_line, last_line, group=group)
            else:
                sublist_line = _get_line_range(sublist).first
                sublist_index = item.children.index(sublist)
                yield from self._iter_text_blocks(BlockKind.ITEM, first_line, sublist_line - 1, group=group)
                yield from self.iter_blocks(item.children[sublist_index:])

    def _iter_table_rows(self, table: SyntaxTreeNode) -> Iterator[Block]:
        group = _get_line_range(table).first
        headers: tuple[str, ...] = ()
        rows = [row for head_or_body in table.children for row in head_or_body.children]
        for row in rows:
            cells = tuple(cell.children[0].content.strip() for cell in row.children)
            first_line = _get_line_range(row).first
            if headers:
                kind = BlockKind.ROW
                last_line = first_line
            else:  # the first row is the header
                kind = BlockKind.HEAD
                headers = cells
                last_line = first_line + 1  # include the delimiter row
            text = "\n".join(line.strip() for line in self.source[first_line - 1 : last_line])
            yield Block(kind, first_line, last_line, text, group=group, cells=cells, headers=headers)


def _split_code_block(node: SyntaxTreeNode) -> Iterator[Block]:
    """Yield one block for each step in a Markdown code block, or the whole code block if it has no separate steps."""
    lines = node.content.removesuffix("\n").split("\n")
    first_line, last_line = _get_line_range(node)
    first_content_line = first_line + 1 if node.type == "fence" else first_line
    language = node.info.strip().lower()

    # Split at numbered steps (“# 1. …”). Without any, split between rollback commands, and leave the parts unnumbered.
    numbered_starts = _find_step_starts(lines)
    step_starts = numbered_starts or _find_rollback_starts(lines, language)
    step_numbers = {start: number for number, start in enumerate(numbered_starts, 1)}
    boundaries = sorted({0, *step_starts, len(lines)})  # any lines before the first step form a part too

    for start, stop in pairwise(boundaries):
        text = _format_code_block(language, lines[start:stop], is_step=start in step_starts)
        if not text:
            continue
        # The first and last parts also span the opening and closing fences.
        part_first_line = first_line if start == 0 else first_content_line + start
        part_last_line = last_line if stop == len(lines) else first_content_line + stop - 1
        has_code = text.startswith("```") or "\n```" in text  # a part with only comments was formatted as prose
        kind = BlockKind.CODE if has_code else BlockKind.TEXT
        number = step_numbers.get(start, 0)  # 0 means unnumbered
        yield Block(kind, part_first_line, part_last_line, text, number=number, group=first_line)


def _find_step_starts(lines: Sequence[str]) -> list[int]:
    """Return the indexes of the lines that start a code block's steps, or [] unless they are numbered from 1."""
    if lines[0].startswith("#!"):  # a script runs as a whole
        return []

    # Explicit steps: “# Step 1: …”
    step_comments = [index for index, line in enumerate(lines) if STEP_COMMENT_RE.match(line)]
    if step_comments:
        first_number = re.search(r"\d+", lines[step_comments[0]])
        if first_number and int(first_number.group()) == 1:
            return step_comments
    # Without the word “Step”, numbers next to a comment such as “# Or: …” may list alternatives.
    if any(ALTERNATIVE_COMMENT_RE.match(line) for line in lines):
        return []

    # Numbered comments: “# 1. …”
    if numbered_comments := _find_numbered_lines(lines, NUMBERED_COMMENT_RE):
        if _describes_command(lines, numbered_comments):  # one list that explains the code, with no code in between
            return []
        return numbered_comments

    # A plain numbered list: “1. …”
    first_nonblank_line = next((line for line in lines if line.strip()), "")
    if NUMBERED_LINE_RE.match(first_nonblank_line):
        return _find_numbered_lines(lines, NUMBERED_LINE_RE)
    return []


def _find_numbered_lines(lines: Sequence[str], pattern: re.Pattern[str]) -> list[int]:
    """Return the indexes of the matching lines if there are several and the pattern captures 1, 2, 3 … in order."""
    indexes: list[int] = []
    for index, line in enumerate(lines):
        if match := pattern.match(line):
            expected_number = len(indexes) + 1
            if int(match[1]) != expected_number:
                return []
            indexes.append(index)
    return indexes if len(indexes) > 1 else []


def _describes_command(lines: Sequence[str], starts: Sequence[int]) -> bool:
    """Return True if the numbered comments at `starts` are one list beside the code, with no code between them."""
    lines_between_comments = lines[starts[0] : starts[-1]]
    return any(map(_is_code, lines)) and not any(map(_is_code, lines_between_comments))


def _find_rollback_starts(lines: Sequence[str], language: str) -> list[int]:
    """Return the indexes of the comments that divide a code block, if several of its parts roll back, or else [].

    Those parts may be alternatives, so they must not all run in one step.
    """
    code = "\n".join(line for line in lines if _is_code(line) or line.startswith("#!"))
    has_marked_alternatives = any(ALTERNATIVE_COMMENT_RE.match(line) for line in lines)
    if COMPOUND_COMMAND_RE.search(code):  # splitting would break a script, loop, heredoc or transaction
        return []
    if has_marked_alternatives:  # a comment such as “# Or: …” already tells the reader to run only one
        return []

    starts = _find_comments_above_code(lines)
    parts = ["\n".join(lines[start:stop]) for start, stop in pairwise([*starts, len(lines)])]
    rollback_parts = [part for part in parts if assess(fence_code(part, language)).rolls_back]
    return starts if len(rollback_parts) > 1 else []


def _find_comments_above_code(lines: Sequence[str]) -> list[int]:
    """Return the index of the first line of each comment that is followed by code."""
    starts = []
    comment_start = None
    for index, line in enumerate(lines):
        # On a continuation line, a leading “--” is an option and not an SQL comment.
        is_continuation = index > 0 and lines[index - 1].endswith("\\")
        is_comment = COMMENT_RE.match(line) and not is_continuation
        if is_comment and comment_start is None:
            comment_start = index
        elif _is_code(line) and comment_start is not None:
            starts.append(comment_start)
            comment_start = None
    return starts


def _is_code(line: str) -> bool:
    return bool(line.strip()) and not COMMENT_RE.match(line)


def _pop_step_title(lines: list[str]) -> str:
    """Remove the leading comment, such as “# 1. Stop the app”, from `lines`. Return its text without the number."""
    first_line = lines.pop(0)
    title = LIST_MARKER_RE.sub("", _uncomment(first_line), count=1).strip()
    while lines and COMMENT_CONTINUATION_RE.match(lines[0]):
        continuation = lines.pop(0)
        title += " " + _uncomment(continuation).strip()
    return title


def _format_code_block(language: str, lines: Sequence[str], *, is_step: bool) -> str:
    """Format code lines as Markdown. A step's leading comment becomes its title; comment-only code becomes prose."""
    body_lines = textwrap.dedent("\n".join(lines)).split("\n")
    title = ""
    if is_step:
        title = _pop_step_title(body_lines)

    nonblank_lines = [line for line in body_lines if line.strip()]
    if not nonblank_lines:
        return title
    has_only_comments = all(COMMENT_RE.match(line) for line in nonblank_lines)
    if has_only_comments and not body_lines[0].startswith("#!"):
        body = "\n".join(_uncomment(line) for line in body_lines).strip("\n")
    else:
        language_name = re.sub(r"[^a-z0-9+#-].*", "", language)  # without any attributes that follow it
        body = fence_code("\n".join(body_lines).strip("\n"), language_name)
    return f"{title}\n\n{body}" if title else body


def _uncomment(line: str) -> str:
    return COMMENT_RE.sub("", line, count=1)


def _fence_commands(text: str) -> str:
    """Wrap commands that the author wrote as plain text in code fences."""
    if "```" in text:
        return text
    output_lines: list[str] = []
    in_fence = False
    for line in text.split("\n"):
        starts_command = is_command(line) and bool(COMMAND_ARGUMENTS_RE.search(line))
        continues_command = in_fence and output_lines[-1].rstrip().endswith("\\")
        is_code = starts_command or continues_command
        if is_code and not in_fence:
            output_lines.append("```bash")
        elif in_fence and not is_code:
            output_lines.append("```")
        in_fence = is_code
        output_lines.append(line)
    if in_fence:
        output_lines.append("```")
    return "\n".join(output_lines)


class _LineRange(NamedTuple):
    """1-based, inclusive line numbers."""

    first: int
    last: int


def _get_line_range(node: SyntaxTreeNode) -> _LineRange:
    start, end = node.map or (0, 1)
    return _LineRange(start + 1, max(start + 1, end))
