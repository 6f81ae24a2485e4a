"""The author's choices about a document, and the questions that the importer asks where it is unsure.

A draft is a pure function of the document and these choices. Every question has a default, which applies until it is
answered.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from enum import StrEnum

from apps.runbook_import.outline.categories import BlockCategory
from apps.runbook_import.outline.roles import Role
from apps.runbook_import.outline.sections import Section

MANUAL_CHOICE = "person"  # the correction that keeps a step manual
SEPARATE, IN_ORDER = "alternatives", "sequence"
RESTORES, DESTRUCTIVE, SAFE = "restores", "destructive", "safe"
KEEP, DISCARD = "keep", "discard"
ANY_SERVICE = "*"


@dataclass(frozen=True)
class Choices:
    """Everything that the author decided. Sections and blocks are identified by their first line.

    `corrections` maps a block to a `BlockCategory`, to `MANUAL_CHOICE` or to the key of an accepted offer. `answers` is
    keyed by question ID. `discarded` holds the keys of unwanted drafts.
    """

    roles: Mapping[int, Role] = field(default_factory=dict)
    corrections: Mapping[int, str] = field(default_factory=dict)
    answers: Mapping[str, str] = field(default_factory=dict)
    discarded: frozenset[int] = frozenset()

    @property
    def service(self) -> str:
        """The slug of the service that the document is for, or an empty string."""
        slug = self.answers.get(QuestionKind.SERVICE, "")
        return "" if slug == ANY_SERVICE else slug

    def build_question(
        self, kind: QuestionKind, line: int, text: str, default: str, *, id_line: int | None = None
    ) -> ImportQuestion:
        """Return a question about `line` with the author's answer. Its ID is derived from `id_line`, if given."""
        id_line = line if id_line is None else id_line
        answer = self.get_answer(kind, id_line, default)
        return ImportQuestion(kind.make_id(id_line), kind, line, text, OPTIONS[kind], default, answer)

    def get_answer(self, kind: QuestionKind, line: int, default: str) -> str | None:
        """Return the author's answer to an import question about `line`, or None if it is unanswered.

        The author can also edit a section's role or a command's category directly, which overrides a stored answer.
        """
        if kind in SECTION_QUESTIONS and line in self.roles:
            return self.roles[line].value
        if kind is QuestionKind.COMMAND and line in self.corrections:
            # The question is whether the command is a step. PART, which continues the previous step, counts as one.
            non_step_categories = set(BlockCategory) - {BlockCategory.STEP, BlockCategory.PART}
            return default if self.corrections[line] in non_step_categories else BlockCategory.STEP.value

        stored_answer = self.answers.get(kind.make_id(line))
        is_about_section_or_command = kind in MERGED_QUESTIONS
        if stored_answer and is_about_section_or_command:
            # Such an answer only marks the question as answered. With no override above, the default is in effect.
            return default
        return stored_answer

    def get_role(self, section: Section) -> Role | None:
        """Return the role that the author chose for the section, or else for the nearest enclosing one."""
        roles = (self.roles.get(ancestor.line) for ancestor in reversed(section.path))
        return next(filter(None, roles), None)

    def with_answer(self, question: ImportQuestion, answer: str) -> Choices:
        """Return a copy with the answer. A question about several sections or commands is answered for each one."""
        answers = dict(self.answers)
        if question.kind in MERGED_QUESTIONS:
            for line in question.lines:
                answers[question.kind.make_id(line)] = answer
        else:
            answers[question.id] = answer

        # The answer about a command is a category, such as "step", which takes effect as an override on its lines.
        overrides_by_line = dict(self.corrections)
        answer_in_effect = question.answer or question.default
        if question.kind is QuestionKind.COMMAND and answer != answer_in_effect:
            overrides_by_line |= dict.fromkeys(question.lines, answer)
        return replace(self, answers=answers, corrections=overrides_by_line)

    def with_role(self, lines: range, role: Role | None, *, keeps_corrections: bool) -> Choices:
        """Return a copy that reclassifies the section spanning `lines`, and resets the author's choices inside it.

        `role` is what to import it as, such as steps or background. With None, the importer decides.
        """
        roles = {line: other for line, other in self.roles.items() if line not in lines}
        if role:
            roles[lines.start] = role
        corrections = {}
        for line, correction in self.corrections.items():
            is_outside_section = line not in lines
            # A correction either reclassifies a block, or chooses between manual and automated execution.
            is_execution_choice = correction not in set(BlockCategory)
            if is_outside_section or (keeps_corrections and is_execution_choice):
                corrections[line] = correction
        return replace(self, roles=roles, corrections=corrections)


class QuestionKind(StrEnum):
    """What the importer is unsure about."""

    SERVICE = "service"
    ALTERNATIVES = "alternatives"  # whether sibling sections exclude each other
    SECTION = "section"  # whether a section's instructions are steps
    SKIPPED_SECTION = "skipped_section"  # a numbered section that is not in the same draft as its siblings
    COMMAND = "command"  # a command that is in no step, although its section has or holds steps
    JOINED_SECTIONS = "joined_sections"  # whether all the sections that a draft takes commands from run
    ROLLS_BACK_TWICE = "rolls_back_twice"
    NO_ROLLBACK = "no_rollback"
    RISK = "risk"
    RESTORE_STEP = "restore_step"  # which step restores the database; its options are the steps' lines

    def make_id(self, line: int) -> str:
        """Return the ID of the question of this kind about the section or step at `line`."""
        return f"{self}-{line}"


SECTION_QUESTIONS = (QuestionKind.SECTION, QuestionKind.SKIPPED_SECTION)  # their answers are roles
MERGED_QUESTIONS = (*SECTION_QUESTIONS, QuestionKind.COMMAND)  # one may stand for several sections or blocks
ORDER_OPTIONS = {SEPARATE: "Only one of them runs", IN_ORDER: "All of them run, in order"}
SECTION_OPTIONS = {
    Role.BACKGROUND.value: "Leave out of the steps",
    Role.SHARED.value: "Add to the steps",
    Role.PROCEDURE.value: "Make it a separate playbook",
}
OPTIONS: Mapping[QuestionKind, Mapping[str, str]] = {
    QuestionKind.ALTERNATIVES: ORDER_OPTIONS,
    QuestionKind.SECTION: SECTION_OPTIONS,
    QuestionKind.SKIPPED_SECTION: SECTION_OPTIONS,
    QuestionKind.COMMAND: {
        BlockCategory.BACKGROUND.value: "Leave out of the steps",
        BlockCategory.STEP.value: "Add to the steps",
    },
    QuestionKind.JOINED_SECTIONS: {IN_ORDER: ORDER_OPTIONS[IN_ORDER]},  # to disagree, the author changes a role
    QuestionKind.ROLLS_BACK_TWICE: ORDER_OPTIONS,
    QuestionKind.NO_ROLLBACK: {KEEP: "Keep the draft", DISCARD: "Discard the draft"},
    QuestionKind.RISK: {
        RESTORES: "It restores a database",
        DESTRUCTIVE: "It deletes or overwrites other data",
        SAFE: "It loses no data",
    },
}


@dataclass(frozen=True)
class ImportQuestion:
    """A question about the section or step at `line`, which can change the drafts in `draft_keys`.

    `options` maps each valid answer to its label. The answer also applies to the sections or blocks at `other_lines`.
    """

    id: str
    kind: QuestionKind
    line: int
    text: str
    options: Mapping[str, str]
    default: str
    answer: str | None = None
    draft_keys: tuple[int, ...] = ()
    other_lines: tuple[int, ...] = ()
    sections: tuple[Section, ...] = ()  # those that a JOINED_SECTIONS question lists, in the order of the steps

    @property
    def lines(self) -> tuple[int, ...]:
        return (self.line, *self.other_lines)
