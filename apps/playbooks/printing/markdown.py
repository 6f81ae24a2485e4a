"""Markdown parsing and code fences, shared by importing and printing."""

from __future__ import annotations

import re

from markdown_it import MarkdownIt
from markdown_it.tree import SyntaxTreeNode

MAX_TABLE_COLUMNS = 60
CHECKBOX_RE = re.compile(r"\A\[[ xX]\]\s+")


def parse_markdown(markdown: str) -> list[SyntaxTreeNode]:
    """Return the top-level blocks. HTML is plain text, and inline markup is left unparsed in each node's `content`."""
    parser = MarkdownIt("commonmark", {"html": False, "maxNesting": 12})
    parser.disable(["reference", "inline", "html_block"])
    # The parser pads table rows to a common width, so one very wide row would multiply the number of cells.
    if all(line.count("|") <= MAX_TABLE_COLUMNS for line in markdown.split("\n")):
        parser.enable("table")
    return SyntaxTreeNode(parser.parse(markdown)).children


def fence_code(code: str, language: str = "") -> str:
    """Return a code block whose fence is longer than any run of backticks in the code."""
    backtick_runs = re.findall("`+", code)
    longest_run = max(map(len, backtick_runs), default=0)
    fence = "`" * max(3, longest_run + 1)
    return f"{fence}{language}\n{code}\n{fence}"
