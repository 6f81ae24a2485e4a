"""Asks which step restores the database if a procedure promises a restore that none of its commands shows."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace

from apps.runbook_import.extraction.steps import DraftStep, truncate_name
from apps.runbook_import.outline.choices import Choices, ImportQuestion, QuestionKind
from apps.runbook_import.outline.instructions import Effect
from apps.runbook_import.outline.roles import Role
from apps.runbook_import.outline.sections import Section
from apps.runbook_import.outline.topics import NEGATION_RE, PREPARATION_RE, detect_role, is_generic_title

NO_STEP = "none"
MAX_LABEL_LENGTH = 40
DATABASE_RESTORE_RE = re.compile(r"^(?=.*restor).*\b(?:database|db|backup|snapshot)|point.in.time", re.IGNORECASE)
RESTORE_WORD_RE = re.compile(r"restor\w*|point.in.time(?: \w+)?", re.IGNORECASE)
CLAUSE_BREAK_RE = re.compile(r"[,;:()–—]| - ")
NEGATED_PREDICATE_RE = re.compile(r"\W*(?:is )?not\b", re.IGNORECASE)  # “restore not needed”
# A button is named after a verb or, in any language, in a menu path or as a label in the middle of a sentence.
RESTORE_BUTTON_RE = re.compile(
    r"(?i:\b(?:click|press|select|choose)(?: on| the)? \W{0,3}restore\b)"
    r'|(?:\S [>→] \W{0,3}|\w [*_"“«]{1,2})Restore\b'
)
BACKUP_RE = re.compile(r"\b(?:backup|snapshot)", re.IGNORECASE)
BYSTANDER_RE = re.compile(r"(?:announce|communicate|inform|monitor|notify|tell|wait|watch)\b", re.IGNORECASE)


def ask_which_step_restores(
    section: Section, steps: Sequence[DraftStep], choices: Choices, *, key: int, name: str
) -> ImportQuestion | None:
    """Ask which step restores the database, if the procedure's wording implies a restore that no command shows.

    The default is the most likely step, so that the approval rules for restores apply until the author answers.
    `key` and `name` identify the playbook being imported, and `choices` holds the author's earlier answers.
    """
    if any(step.restores for step in steps):
        return None
    # Leave out automated steps, unless only their commands are automated: the remaining text may be the restore.
    candidates = [step for step in steps if not step.accepted_offer or step.has_commands_to_replace]
    likely_steps = [step for step in _iter_possible_restore_steps(section, steps) if step in candidates]
    if not likely_steps:  # nothing in the wording implies a restore
        return None
    options = {str(step.line): truncate_name(step.name, MAX_LABEL_LENGTH) for step in candidates}
    options[NO_STEP] = "No step restores a database"
    question_id = QuestionKind.RESTORE_STEP.make_id(key)
    answer = choices.answers.get(question_id)
    guess = _guess_step(likely_steps)
    return ImportQuestion(
        id=question_id,
        kind=QuestionKind.RESTORE_STEP,
        line=section.line,
        text=f"Which step of “{name}” restores the database? Restores have their own approval rules.",
        options=options,
        default=str(guess.line) if guess else NO_STEP,
        answer=answer if answer in options else None,
    )


def flag_restore(steps: Sequence[DraftStep], question: ImportQuestion) -> tuple[DraftStep, ...]:
    """Return the steps, with the one that the question's answer or default names marked as the restore."""
    line = question.answer or question.default
    return tuple(replace(step, is_named_restore=True) if str(step.line) == line else step for step in steps)


def _iter_possible_restore_steps(section: Section, steps: Sequence[DraftStep]) -> Iterator[DraftStep]:
    """Yield the steps that are under a heading about a database restore, or that press a backup's restore button."""
    # Look past generic headings such as “Steps” to the closest one that names a subject.
    specific_titles = [ancestor.title for ancestor in section.path if not is_generic_title(ancestor.title)]
    nearest_specific_title = specific_titles[-1] if specific_titles else section.title
    is_whole_section_restore = _describes_restore(nearest_specific_title) or _describes_restore(section.title)
    if is_whole_section_restore:
        restore_sections = [section]
    else:  # look for subsections about the restore itself, not about preparing or verifying it
        restore_sections = [
            child for child in section.walk() if _describes_restore(child.title) and not _is_supporting(child.title)
        ]

    mentions_backup = any(BACKUP_RE.search(step.markdown) for step in steps)
    for step in steps:
        presses_button = mentions_backup and RESTORE_BUTTON_RE.search(step.markdown)  # as in “Click **Restore**”
        if presses_button or any(step.line in restore_section.lines for restore_section in restore_sections):
            yield step


def _describes_restore(title: str) -> bool:
    """Return True for “Restore the database without downtime”, but not for “Roll back without a database restore”."""
    if not DATABASE_RESTORE_RE.search(title):
        return False
    for word in RESTORE_WORD_RE.finditer(title):
        preceding_text = title[: word.start()]
        clause_start = CLAUSE_BREAK_RE.split(preceding_text)[-1]
        is_negated = NEGATION_RE.search(clause_start) or NEGATED_PREDICATE_RE.match(title, word.end())
        if not is_negated:
            return True
    return False


def _guess_step(steps: Sequence[DraftStep]) -> DraftStep | None:
    """Return the step that most likely restores the database, or None if the steps only roll back the application."""
    remaining = [step for step in steps if not _is_ruled_out(step)]  # the author may have answered for some steps
    # These steps roll back something, but not data.
    app_rollbacks = [step for step in remaining if step.rollback_effects and Effect.DATA not in step.rollback_effects]
    non_restores = [step for step in app_rollbacks if not BACKUP_RE.search(step.markdown)]
    candidates = [step for step in remaining if step not in non_restores]
    if app_rollbacks:  # supporting steps (preparation, verification) then belong to that rollback, not to a restore
        candidates = [step for step in candidates if not _is_supporting(step.name)]
    return max(reversed(candidates), key=_rate_step, default=None)  # reversed, so that the later step wins a tie


def _is_ruled_out(step: DraftStep) -> bool:
    return step.risk_answer is not None and not step.is_answered_restore


def _rate_step(step: DraftStep) -> list[bool]:
    """Return a sort key for how likely the step is to restore the database. Stronger signs come first."""
    return [
        step.is_answered_restore,  # the author said so when asked about the step's risk
        bool(RESTORE_BUTTON_RE.search(step.markdown)),
        not _is_supporting(step.name),  # it is not about preparing, verifying or announcing something
        bool(RESTORE_WORD_RE.search(step.name)),
        step.has_rollback_name,
        bool(RESTORE_WORD_RE.search(step.markdown)),
        bool(BACKUP_RE.search(step.markdown)),
    ]


def _is_supporting(title: str) -> bool:
    """Return True if a title is about preparing, verifying or announcing something."""
    has_other_role = detect_role(title) not in (None, Role.STEPS)
    return has_other_role or bool(PREPARATION_RE.search(title) or BYSTANDER_RE.match(title))
