"""Parse Markdown into a tree of sections with paragraphs, lists, tables and code, keeping line numbers."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import TypeAlias

from markdown_it import MarkdownIt
from markdown_it.token import Token

MAX_TABLE_COLUMNS = 60
CHECKBOX_RE = re.compile(r"\[([ xX])\] +")
LINK_RE = re.compile(r"(?<!\!)\[([^\[\]\n]{1,300})\]\(<?([^\s()<>]{1,2000})>?(?: \"[^\"\n]{0,200}\")?\)")
BOLD_RE = re.compile(r"(\*\*|__)(?=\S)([^\n]{1,600}?)(?<=\S)\1")
NUMBER_PREFIX_RE = re.compile(
    r"^(?:[0-9]+(?:\.[0-9]+)*\.? +|(?:procedure|option|step|phase|method) +[0-9a-z]+ *[:.–-] *)", re.IGNORECASE
)


def strip_trailing_parenthesis(title: str) -> str:
    """Remove a trailing parenthesis from a title, unless it is the whole title."""
    start = title.find("(", title.rfind(")", 0, -1) + 1) if title.endswith(")") else -1
    return (title[:start].rstrip(" ") if start >= 0 else title) or title


@dataclass(frozen=True)
class Line:
    """A source line, or text that starts on that line."""

    line_number: int
    text: str


@dataclass(frozen=True)
class Paragraph:
    """Consecutive lines of prose."""

    lines: tuple[Line, ...]

    @property
    def text(self) -> str:
        """Return the paragraph as one line without emphasis."""
        return " ".join(strip_formatting(line.text) for line in self.lines)


@dataclass(frozen=True)
class Code:
    """A fenced or indented code block. `lines` excludes the fences; `line_numbers` has all of its line numbers."""

    language: str
    lines: tuple[Line, ...]
    line_numbers: tuple[int, ...]


@dataclass(frozen=True)
class Table:
    """A table whose first row is the header. `line_numbers` holds its line numbers."""

    rows: tuple[tuple[Line, ...], ...]
    line_numbers: tuple[int, ...]


@dataclass(frozen=True)
class ListItem:
    """A list item. `lines` holds its own text and `blocks` its nested content."""

    lines: tuple[Line, ...]
    blocks: tuple[Block, ...] = ()

    @property
    def line_number(self) -> int:
        """Return the number of the item's first line."""
        return self.lines[0].line_number if self.lines else 0

    @property
    def text(self) -> str:
        """Return the item's own text as one line, without emphasis or checkbox."""
        return CHECKBOX_RE.sub("", " ".join(strip_formatting(line.text) for line in self.lines), count=1)


@dataclass(frozen=True)
class ListBlock:
    """An ordered or unordered list."""

    items: tuple[ListItem, ...]
    ordered: bool = False


Block: TypeAlias = Paragraph | Code | Table | ListBlock


@dataclass
class Section:
    """A heading and its content up to the next heading of the same level. Level 0 is the whole document."""

    title: str = ""
    level: int = 0
    line_number: int = 0
    blocks: list[Block] = field(default_factory=list)
    sections: list[Section] = field(default_factory=list)

    @property
    def name(self) -> str:
        """Return the title without its number."""
        return NUMBER_PREFIX_RE.sub("", self.title).strip() or self.title

    def walk(self) -> Iterator[Section]:
        """Yield this section and its descendants in document order."""
        yield self
        for section in self.sections:
            yield from section.walk()


def parse_outline(lines: Sequence[str]) -> Section:
    """Return the section tree of a document. HTML is treated as plain text, and no text is dropped."""
    parser = MarkdownIt("commonmark", {"html": False, "maxNesting": 12})
    parser.disable(["reference", "inline", "html_block"])
    if all(line.count("|") <= MAX_TABLE_COLUMNS for line in lines):  # the parser pads each row to the widest one
        parser.enable("table")
    return _OutlineParser(parser.parse("\n".join(lines)), lines).parse()


def extract_text(blocks: Sequence[Block]) -> str:
    """Return all text in `blocks`, for searching."""
    return "\n".join(line.text for block in blocks for line in _iter_lines(block))


def _iter_lines(block: Block) -> Iterator[Line]:
    if isinstance(block, (Paragraph, Code)):
        yield from block.lines
    elif isinstance(block, Table):
        yield from (cell for row in block.rows for cell in row)
    else:
        for item in block.items:
            yield from item.lines
            yield from (line for nested_block in item.blocks for line in _iter_lines(nested_block))


def strip_formatting(text: str) -> str:
    """Remove bold markers and link syntax. Links keep their text, plus the URL if it is absolute."""
    text = LINK_RE.sub(
        lambda link: f"{link[1]} ({link[2]})" if "://" in link[2] and link[1] != link[2] else link[1], text
    )
    return BOLD_RE.sub(r"\2", BOLD_RE.sub(r"\2", text)).strip()


class _OutlineParser:
    """Builds the section tree in one pass over the tokens."""

    def __init__(self, tokens: list[Token], lines: Sequence[str]) -> None:
        self.tokens, self.source, self.position = tokens, lines, 0

    def parse(self) -> Section:
        root = Section()
        path = [root]
        while self.position < len(self.tokens):
            token = self.tokens[self.position]
            if token.type == "heading_open":
                section = Section(
                    strip_formatting(self.tokens[self.position + 1].content), int(token.tag[1]), _get_first_line(token)
                )
                while path[-1].level >= section.level:
                    path.pop()
                path[-1].sections.append(section)
                path.append(section)
                self.position += 3  # heading_open, inline, heading_close
            else:
                path[-1].blocks.extend(self._parse_block())
        return root

    def _parse_block(self) -> list[Block]:
        """Parse the block that starts at the current token and advance past it."""
        token = self.tokens[self.position]
        self.position += 1
        if token.type in ("paragraph_open", "heading_open"):
            lines = self._parse_inline(self.tokens[self.position])
            self.position += 2  # the inline token and the closing token
            return [Paragraph(lines)] if lines else []
        if token.type in ("fence", "code_block"):
            return [self._parse_code(token)]
        if token.type == "table_open":
            return [self._parse_table(token)]
        if token.type in ("bullet_list_open", "ordered_list_open"):
            return [self._parse_list(token)]
        return []  # blockquotes are unwrapped

    def _parse_inline(self, inline: Token) -> tuple[Line, ...]:
        first_line = _get_first_line(inline)
        numbered_lines = enumerate(inline.content.split("\n"), start=first_line)
        return tuple(Line(line_number, text.strip()) for line_number, text in numbered_lines if text.strip())

    def _parse_code(self, token: Token) -> Code:
        start, end = token.map or [0, 0]
        # `token.map` is 0-based. A fenced block's content starts on the line after the opening fence.
        content_line = start + 2 if token.type == "fence" else start + 1
        lines = token.content.removesuffix("\n").split("\n")
        code_lines = tuple(Line(line_number, text) for line_number, text in enumerate(lines, start=content_line))
        return Code(token.info.strip().lower(), code_lines, tuple(range(start + 1, end + 1)))

    def _parse_table(self, open_token: Token) -> Table:
        rows: list[tuple[Line, ...]] = []
        cells: list[Line] = []
        while (token := self.tokens[self.position]).type != "table_close":
            if token.type == "inline":
                cells.append(Line(_get_first_line(token), strip_formatting(token.content)))
            elif token.type == "tr_close":
                rows.append(tuple(cells))
                cells = []
            self.position += 1
        self.position += 1
        start, end = open_token.map or [0, 0]
        return Table(tuple(rows), tuple(range(start + 1, end + 1)))

    def _parse_list(self, open_token: Token) -> ListBlock:
        items: list[ListItem] = []
        close_type = open_token.type.replace("open", "close")
        while self.tokens[self.position].type != close_type:
            self.position += 1  # skip list_item_open
            blocks: list[Block] = []
            while self.tokens[self.position].type != "list_item_close":
                blocks.extend(self._parse_block())
            self.position += 1
            own_lines = blocks[0].lines if blocks and isinstance(blocks[0], Paragraph) else ()
            items.append(ListItem(own_lines, tuple(blocks[1:] if own_lines else blocks)))
        self.position += 1
        return ListBlock(tuple(items), open_token.type == "ordered_list_open")


def _get_first_line(token: Token) -> int:
    return (token.map or [0, 0])[0] + 1
