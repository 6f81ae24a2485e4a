"""The categories that a document block can have in a draft: step, continuation, when to use, background, etc.

A draft depends only on the blocks and their categories. A user corrects an import by changing a block's category.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum

from apps.runbook_import.text.blocks import Block


class BlockCategory(StrEnum):
    """The part of a draft that a block contributes to."""

    PROCEDURE = "procedure"  # a heading that starts a separate playbook
    STEP = "step"
    PART = "part"  # continues the preceding block
    SUMMARY = "summary"
    WHEN = "when"
    WHEN_NOT = "when_not"
    APPROVAL = "approval"
    CONTACT = "contact"
    NEEDED = "needed"
    PROHIBITION = "prohibition"  # what no one may do during the run
    LOSS = "loss"
    RULE = "rule"  # a decision matrix row
    MESSAGE = "message"
    AFTER = "after"
    RECORD = "record"
    BACKGROUND = "background"
    HEADING = "heading"  # labels the content below it
    OUT = "out"


@dataclass(frozen=True)
class ClassifiedBlock:
    """A block and its category. `heading_path` lists the lines of its enclosing headings, including itself.

    `label` is the heading or lead-in text above the block. `name` names a step whose text has no title.
    """

    block: Block
    category: BlockCategory
    heading_path: tuple[int, ...] = (0,)
    label: str = ""
    name: str = ""
