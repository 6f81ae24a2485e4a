"""Flatten a block's Markdown to one line, for playbook fields that are shown as plain text."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from functools import wraps
from typing import NamedTuple, TypeVar, TypeVarTuple
from weakref import WeakKeyDictionary

from apps.runbook_import.text.blocks import Block

Arguments = TypeVarTuple("Arguments")
Result = TypeVar("Result")
LEADING_SYMBOLS_RE = re.compile(
    r"^(?:[\u2190-\u21ff\u2300-\u23ff\u2460-\u27bf\u2b00-\u2bff\U0001f000-\U0001faff][\ufe0f\u20e3]?\s*)+"
)
LIST_MARKER_RE = re.compile(r"(?:(?:[-*+]|\d{1,9}[.)])\s+)?(?:\[[ xX]\]\s*)?")
MARKUP_RE = re.compile(  # the groups are kept: code, a link's text, and its URL
    r"`([^`]{1,2000})`|!?\[([^\]]{0,300})\](\([^()]{0,2000}\))|\*\*|(?<!\w)[*_]{1,2}(?=\S)|(?<=\S)[*_]{1,2}(?!\w)"
)
THRESHOLD_HEADER_RE = re.compile(r"\W*(?:threshold|limit|value)s?\W*", re.IGNORECASE)


def cache_per_block(function: Callable[[Block, *Arguments], Result]) -> Callable[[Block, *Arguments], Result]:
    """Memoise a pure function whose first argument is a block. Results are freed when the block is garbage-collected.

    The drafts of one document share most of their blocks, so the same calls recur.
    """
    cache: WeakKeyDictionary[Block, dict[tuple[*Arguments], Result]] = WeakKeyDictionary()

    @wraps(function)
    def cached_function(block: Block, *args: *Arguments) -> Result:
        results = cache.setdefault(block, {})
        if args not in results:
            results[args] = function(block, *args)
        return results[args]

    return cached_function


@cache_per_block
def block_to_text(block: Block) -> str:
    """Return the block as plain text. Table cells are prefixed with their column headers."""
    if not block.cells:
        return strip_markdown(block.text)
    text = strip_markdown(block.cells[0])  # the first cell is the row's subject, and gets no header
    for header, cell in zip(block.headers[1:], block.cells[1:], strict=False):
        if not cell:
            continue
        if not THRESHOLD_HEADER_RE.fullmatch(header):  # a threshold needs no label, as in “Error rate: 5%”
            text += f", {strip_markdown(header)}"
        text += f": {strip_markdown(cell)}"
    return text.lstrip(",: ")  # in case the first cell is empty


def strip_markdown(text: str) -> str:
    """Flatten Markdown to one line. For example, "Check" with the nested items "a" and "b" becomes "Check: a, b"."""
    parts: list[str] = []
    in_list = False  # whether a nested item or a line of code has already been added
    for line in _iter_content_lines(text):
        is_first_line = not parts
        is_nested_item = line.is_item and not is_first_line  # a bullet on the first line is the outer item's
        if line.is_code or is_nested_item:
            if not is_first_line:
                parts[-1] = _add_separator(parts[-1], before_code=line.is_code, in_list=in_list)
            in_list = True
        parts.append(line.text)
    return " ".join(parts)


def _add_separator(text: str, *, before_code: bool, in_list: bool) -> str:
    """Punctuate the end of `text` so that a list item or a line of code can follow on the same line.

    A colon introduces the first one. After that (`in_list`), code follows a semicolon and an item follows a comma.
    """
    if before_code and text.endswith("\\"):  # the same command continues
        return text.removesuffix("\\").rstrip()
    if text.endswith((":", ".", ",", "?")):
        return text
    if not in_list:
        return f"{text}:"
    return f"{text};" if before_code else f"{text},"


class _Line(NamedTuple):
    text: str
    is_code: bool = False
    is_item: bool = False


def _iter_content_lines(text: str) -> Iterator[_Line]:
    """Yield the lines without their markup, leaving out blank lines, fences and code comments."""
    in_code = False
    lines = [line.strip() for line in text.split("\n") if line.strip()]
    for line in lines:
        if line.startswith(("```", "~~~")):
            in_code = not in_code
        elif not in_code:
            unmarked = LIST_MARKER_RE.sub("", line, count=1)
            if content := _strip_markup(unmarked):
                yield _Line(content, is_item=unmarked != line)
        elif not line.startswith("#"):
            yield _Line(line, is_code=True)


def _strip_markup(line: str) -> str:
    plain = MARKUP_RE.sub(lambda match: " ".join(filter(None, match.groups())), line)
    return LEADING_SYMBOLS_RE.sub("", plain).strip()
