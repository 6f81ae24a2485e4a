"""Recognises instructions by their form, and what their commands roll back."""

from __future__ import annotations

import re
from collections.abc import Sequence
from enum import StrEnum
from functools import lru_cache
from typing import Protocol, TypeVar

from apps.playbooks.commands import assess, find_commands, has_rollback_command, is_read_only
from apps.runbook_import.outline.topics import ROLLBACK_RE, clean_title
from apps.runbook_import.text.blocks import Block, BlockKind
from apps.runbook_import.text.source import MAX_LINES

LEAD_IN_RE = re.compile(r"(?:\*\*|__)[^*\n]+(?:\*\*|__)\s*(?:\([^()\n]*\))?\s*[:：]?|[^\n]{1,200}[:：](?:\*\*|__)?")
TOC_ENTRY_RE = re.compile(r"(?:\s*(?:(?:[-*+]|\d+[.)])\s*)?\[[^\]\n]*\]\(#[^)\n]*\))+\s*")
NUMBER_COLUMN_RE = re.compile(r"#|no\.?|nr\.?|steps?|schritt|étape|pas+o|stap|passaggio|手順|단계", re.IGNORECASE)
ACTION_COLUMN_RE = re.compile(
    r"task|action|activity|command|aktion|aufgabe|acción|ação|actie|azione|作業|작업", re.IGNORECASE
)
BAD_EXAMPLE_RE = re.compile(
    r"^[ \t]*(?:#|--|//)+\s*(?:\W\s*)?(?:bad|wrong|do not|don['’]?t|instead of)\b[^\n:(]{0,20}[:(]",
    re.IGNORECASE | re.MULTILINE,
)


class Effect(StrEnum):
    """What a command rolls back. Two steps with the same effect may be alternatives."""

    DEPLOYMENT = "deployment"
    SOURCE = "source"
    DATA = "data"


class HasEffects(Protocol):
    """A section or a step."""

    @property
    def rollback_effects(self) -> frozenset[Effect]: ...


T = TypeVar("T", bound=HasEffects)


def find_same_effect(candidates: Sequence[T]) -> list[T]:
    """Return two or more candidates that roll back the same kind of thing, or an empty list."""
    groups = ([candidate for candidate in candidates if effect in candidate.rollback_effects] for effect in Effect)
    return next((group for group in groups if len(group) > 1), [])


def is_instruction(block: Block) -> bool:
    """Return True if the block has the form of an instruction: a numbered item, a command or a row of a step table."""
    if block.kind is BlockKind.ROW:
        return is_step_table(block.headers)
    if block.kind is BlockKind.CODE:
        if BAD_EXAMPLE_RE.search(block.text):  # a comment such as "# Wrong:" marks what not to run
            return False
        is_numbered_step = block.ordered  # split off a longer code block at a comment such as "# 1. …"
        return is_numbered_step or bool(find_commands(block.text))
    if block.ordered:
        return not is_toc_entry(block)
    has_fenced_command = "```" in block.text and bool(find_commands(block.text))
    return has_fenced_command and not is_toc_entry(block)


def is_step_table(headers: Sequence[str]) -> bool:
    """Return True if a table numbers its rows and has a column of actions, unlike a table of durations."""
    titles = [clean_title(header) for header in headers]
    return bool(titles and NUMBER_COLUMN_RE.fullmatch(titles[0])) and any(map(ACTION_COLUMN_RE.search, titles[1:]))


def is_toc_entry(block: Block) -> bool:
    """Return True if the block only links to anchors in the same document."""
    return bool(TOC_ENTRY_RE.fullmatch(block.text))


def is_lead_in(block: Block) -> bool:
    """Return True if the block only introduces the content below it."""
    return block.kind is BlockKind.TEXT and bool(LEAD_IN_RE.fullmatch(block.text))


def find_rollback_effects(markdown: str) -> frozenset[Effect]:
    """Return what the commands in the text roll back."""
    return frozenset().union(*map(_find_command_effects, find_commands(markdown)))


@lru_cache(maxsize=MAX_LINES)
def _find_command_effects(command: str) -> frozenset[Effect]:
    """Return what one command rolls back: data, the source code, the deployment, or nothing."""
    if is_read_only(command):
        return frozenset()
    markdown = f"````sh\n{command}\n````"  # the classifiers below expect Markdown
    assessment = assess(markdown)
    if assessment.rolls_back and assessment.loses_data:
        return frozenset({Effect.DATA})
    if assessment.rolls_back and command.startswith("git "):
        return frozenset({Effect.SOURCE})
    # `assess` recognises generic rollback commands, and `has_rollback_command` those of each provider's CLI.
    is_rollback = assessment.rolls_back or has_rollback_command(markdown)
    if not is_rollback:
        return frozenset()
    # A command that names a rollback, such as `kubectl rollout undo`, restores the old code and deploys it.
    # Others, such as `docker compose up`, only deploy whatever code is checked out.
    if ROLLBACK_RE.search(command):
        return frozenset({Effect.SOURCE, Effect.DEPLOYMENT})
    return frozenset({Effect.DEPLOYMENT})
