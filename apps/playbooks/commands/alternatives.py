"""Finds the alternatives that comments mark in a code block, such as `# Option 2` or `# or, for staging`."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from apps.playbooks.commands.shell import FENCE_RE

OR_COMMENT_RE = re.compile(r"#+\W{0,5}(?:or|alternative(?:ly)?|otherwise)\b", re.IGNORECASE)
OPTION_COMMENT_RE = re.compile(r"#+\W{0,5}(?:option|method|approach) ([a-z1-9])\b", re.IGNORECASE)


class Branch(NamedTuple):
    """Lines in the same `group` with different `start` lines are alternatives."""

    group: int
    start: int


def list_branches(lines: Sequence[str]) -> list[Branch]:
    """Return the branch of each line of Markdown instructions. Branches with the same `group` are alternatives.

    A comment such as `# Option 2` or `# or` starts another branch of the current group. A code fence, a first option
    (`# Option 1` or `# Option A`) or any other comment starts a new group. Groups and branches are identified by the
    number of their first line.
    """
    branches: list[Branch] = []
    branch = Branch(group=0, start=0)
    latest_option: Branch | None = None  # the branch of the code block's latest `# Option` comment
    for number, (line, starts_paragraph) in enumerate(_iter_lines(lines)):
        option_comment = OPTION_COMMENT_RE.match(line)
        if FENCE_RE.fullmatch(line):
            branch = Branch(group=number, start=number)
            latest_option = None
        elif option_comment:
            label = option_comment[1].lower()
            if latest_option is None or label in ("1", "a"):
                branch = Branch(group=number, start=number)
            else:
                # Every line since the previous option belongs to it, whatever other comments came in between.
                for earlier_number in range(latest_option.start, number):
                    branches[earlier_number] = latest_option
                branch = Branch(group=latest_option.group, start=number)
            latest_option = branch
        elif OR_COMMENT_RE.match(line):
            branch = Branch(group=branch.group, start=number)
        elif starts_paragraph:  # the first line of any other comment
            branch = Branch(group=number, start=number)
        branches.append(branch)
    return branches


def _iter_lines(lines: Sequence[str]) -> Iterator[tuple[str, bool]]:
    """Yield each stripped line, and whether it is a comment that follows a command or a blank line."""
    follows_comment = False
    for line in map(str.strip, lines):
        is_comment = line.startswith("#")
        starts_paragraph = is_comment and not follows_comment
        yield line, starts_paragraph
        follows_comment = is_comment
