"""Asks about the commands and numbered sections that are in no draft, however the outline was read.

Each omission is a question of its own, so an answer never covers a section that the author did not see. Similar
questions are merged, so that one answer settles them all.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import takewhile

from apps.playbooks.commands import find_commands
from apps.runbook_import.extraction.classifier import Entry
from apps.runbook_import.outline.categories import BlockCategory, ClassifiedBlock
from apps.runbook_import.outline.choices import SECTION_QUESTIONS, Choices, ImportQuestion, QuestionKind
from apps.runbook_import.outline.instructions import find_rollback_effects
from apps.runbook_import.outline.roles import GUIDANCE_CATEGORIES, STEP_ROLES, Role
from apps.runbook_import.outline.sections import Section, has_rollback_title
from apps.runbook_import.outline.structure import list_titles
from apps.runbook_import.text.blocks import Block, BlockKind


@dataclass(frozen=True)
class _Omission:
    """A section, or one block of it, that is in no step."""

    kind: QuestionKind
    line: int
    section: Section
    rolls_back: bool

    @property
    def scope(self) -> Section | None:
        """The part of the document within which similar omissions share one question.

        It is the parent section. For reference material, it is None, which means the whole document.
        """
        section = self.section
        if self.rolls_back:  # a rollback command never counts as reference material
            return section.parent
        is_under_reference_heading = any(ancestor.guidance_role for ancestor in section.path)  # such as “Contacts”
        is_top_level = section.parent is not None and section.parent.is_document
        is_chapter = section.is_subchapter or is_top_level  # a subchapter has a number such as 4.2
        is_prose_chapter = is_chapter and not (section.has_commands or section.has_instructions)
        is_reference_material = is_under_reference_heading or is_prose_chapter
        return None if is_reference_material else section.parent


@dataclass(frozen=True)
class _MergeKey:
    kind: QuestionKind
    scope: Section | None
    rolls_back: bool
    answer: str | None


class CoverageChecker:
    """Finds what the drafts leave out. `step_lines` holds the first line of every block that is in a step."""

    def __init__(
        self,
        choices: Choices,
        entries: Sequence[Entry],
        step_lines: Collection[int],
        questions: Collection[ImportQuestion],
    ) -> None:
        self.choices = choices
        self.step_lines = step_lines
        self.asked_lines = {question.line for question in questions if question.kind in SECTION_QUESTIONS}
        blocks = (part for entry in entries for part in entry.blocks)
        self.shown_lines = {part.block.first_line for part in blocks if _is_shown(part)}  # displayed as guidance

    def list_questions(self, root: Section) -> list[ImportQuestion]:
        """Return questions for the author about the sections and commands that the import left out of the steps.

        Similar omissions in the same part of the document share one question, unless they have different answers.
        """
        omissions_by_question: dict[_MergeKey, list[_Omission]] = defaultdict(list)
        for section in root.walk():
            for omission in self._find_omissions(section):
                current_answer = self.choices.get_answer(omission.kind, omission.line, default=Role.BACKGROUND)
                key = _MergeKey(omission.kind, omission.scope, omission.rolls_back, current_answer)
                omissions_by_question[key].append(omission)
        return [self._build_question(omissions) for omissions in omissions_by_question.values()]

    def _has_answered_question(self, section: Section) -> bool:
        """Return True if the author chose the section's role by answering “Is this part of the rollback?”."""
        has_other_question = section.line in self.asked_lines
        if has_other_question:  # the importer already asks about this section, so do not ask twice
            return False
        has_chosen_role = section.line in self.choices.roles
        return has_chosen_role and QuestionKind.SECTION.make_id(section.line) in self.choices.answers

    def _find_omissions(self, section: Section) -> Iterator[_Omission]:
        """Yield what the import left out of the playbook's steps: the whole section, or some of its commands."""
        # List the section again if the author has answered for it, so that they can change the answer.
        if self._has_answered_question(section):
            yield _Omission(QuestionKind.SECTION, section.line, section, rolls_back=bool(section.own_rollback_effects))

        is_guidance = section.role in GUIDANCE_CATEGORIES  # text to read, such as background, rather than steps
        if is_guidance and self._is_accounted_for(section):  # the author chose its role, or is already asked about it
            return
        omitted_blocks = self._list_omitted_blocks(section)
        is_whole_section_omitted = is_guidance and not section.is_document and not _has_steps(section)
        if not is_whole_section_omitted:
            for block in omitted_blocks:
                rolls_back = bool(find_rollback_effects(block.text))
                yield _Omission(QuestionKind.COMMAND, block.first_line, section, rolls_back)
        elif omitted_blocks or _is_gap_in_steps(section):
            yield _Omission(QuestionKind.SECTION, section.line, section, rolls_back=bool(section.own_rollback_effects))

    def _is_accounted_for(self, section: Section) -> bool:
        """Return True if the author has chosen, or is being asked for, the role of this section or an enclosing one.

        The search goes outwards and stops at the first section that is not guidance (text to read, such as background).
        """
        innermost_first = reversed(section.path)
        guidance_sections = takewhile(lambda ancestor: ancestor.role in GUIDANCE_CATEGORIES, innermost_first)
        return any(other.line in self.asked_lines or other.line in self.choices.roles for other in guidance_sections)

    def _list_omitted_blocks(self, section: Section) -> list[Block]:
        """Return the section's blocks for which the author is asked “Should this command be a step?”."""
        section_has_imported_step = any(block.first_line in self.step_lines for block in section.blocks)
        is_reference_material = any(ancestor.guidance_role for ancestor in section.path)  # such as “Contacts”
        is_rollback_section = has_rollback_title(section) and not is_reference_material
        blocks = []
        for block in section.blocks:
            line = block.first_line
            is_step = line in self.step_lines
            is_classified_by_author = line in self.choices.corrections
            is_displayed_as_text = line in self.shown_lines
            if is_step or is_classified_by_author:
                # Only repeat a question that the author has answered, so that they can change the answer.
                should_ask = QuestionKind.COMMAND.make_id(line) in self.choices.answers
            elif section_has_imported_step or is_displayed_as_text:
                should_ask = bool(find_rollback_effects(block.text))  # only if a command rolls something back
            else:  # the playbook does not use the block at all, so ask about any command
                is_code_to_run = is_rollback_section and block.kind is BlockKind.CODE and not _has_steps(section)
                should_ask = is_code_to_run or bool(find_commands(block.text))
            if should_ask:
                blocks.append(block)
        return blocks

    def _build_question(self, omissions: Sequence[_Omission]) -> ImportQuestion:
        """Build one question for several similar omissions. The default answer leaves them out of the steps."""
        first, *others = omissions
        sections = dict.fromkeys(omission.section for omission in omissions)
        titles = list_titles([section.full_title or "Untitled section" for section in sections])
        if first.kind is QuestionKind.COMMAND:
            noun = "rollback command" if first.rolls_back else "command"
            text = (
                f"Should the {noun}s in {titles} be steps?" if others else f"Should the {noun} in {titles} be a step?"
            )
        else:
            text = f"Are {titles} part of the rollback?" if others else f"Is {titles} part of the rollback?"
            if first.rolls_back:
                text += " Each has a rollback command." if others else " It has a rollback command."
        question = self.choices.build_question(first.kind, first.line, text, Role.BACKGROUND.value)
        return replace(question, other_lines=tuple(omission.line for omission in others))


def _is_shown(classified: ClassifiedBlock) -> bool:
    """Return True if the imported playbook shows the block as a prerequisite, message, prohibition or follow-up."""
    block = classified.block
    is_code = block.kind is BlockKind.CODE
    if classified.category is BlockCategory.NEEDED:  # a prerequisite
        return not is_code
    if classified.category is BlockCategory.MESSAGE:
        is_template = block.text.startswith("```\n")  # unlike code, a fenced message template names no language
        return not is_code or is_template
    return classified.category in (BlockCategory.PROHIBITION, BlockCategory.AFTER)


def _is_gap_in_steps(section: Section) -> bool:
    """Return True if a numbered section was classified as background text although it is among steps."""
    parent = section.parent
    if parent is None or section.role is not Role.BACKGROUND or not section.is_numbered:
        return False
    if parent.role is Role.GROUP:  # a heading that only groups procedures, so look at the siblings
        return any(sibling.is_numbered and _has_steps(sibling) for sibling in parent.sections)
    return parent.role in STEP_ROLES


def _has_steps(section: Section) -> bool:
    return any(part.role in STEP_ROLES for part in section.walk())
