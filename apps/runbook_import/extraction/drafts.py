"""Selects and orders the steps of each draft, and asks about drafts that look wrong."""

from __future__ import annotations

import hashlib
from bisect import bisect_right
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from itertools import islice, pairwise

from apps.playbooks.commands import find_commands
from apps.playbooks.file_format import MAX_ENTRIES
from apps.runbook_import.extraction.classifier import Entry, classify_blocks
from apps.runbook_import.extraction.coverage import CoverageChecker
from apps.runbook_import.extraction.restores import ask_which_step_restores, flag_restore
from apps.runbook_import.extraction.steps import DraftStep, link_steps, truncate_name
from apps.runbook_import.outline.categories import BlockCategory
from apps.runbook_import.outline.choices import (
    DESTRUCTIVE,
    IN_ORDER,
    KEEP,
    MERGED_QUESTIONS,
    RESTORES,
    SEPARATE,
    Choices,
    ImportQuestion,
    QuestionKind,
)
from apps.runbook_import.outline.instructions import find_rollback_effects, find_same_effect
from apps.runbook_import.outline.procedures import Procedure, ProcedureIndex, name_procedures
from apps.runbook_import.outline.roles import Role
from apps.runbook_import.outline.sections import COMMAND_NAME_WORDS, Section
from apps.runbook_import.outline.structure import MAX_LISTED_TITLES, list_titles
from apps.runbook_import.outline.topics import HOTFIX_RE, LAST_RESORT_RE, WAYS_RE, detect_role, is_generic_title
from apps.runbook_import.text.blocks import BlockKind
from apps.runbook_import.text.source import MAX_LINES

MAX_DRAFTS = 50
MAX_VARIANT_NAME_LENGTH = 50


@dataclass(frozen=True)
class Draft:
    """The content of one playbook. `key` is the line of its heading, or of the step that sets it apart.

    If that step is shared and so sets several drafts apart, their keys differ by multiples of `MAX_LINES`.
    """

    key: int
    name: str
    procedure: Procedure
    steps: tuple[DraftStep, ...]
    guidance: tuple[Entry, ...]
    question_ids: tuple[str, ...] = ()


@dataclass
class DraftSelector:
    """Turns an outline with roles into drafts. Its other fields are complete after `select`."""

    root: Section
    choices: Choices
    entries: list[Entry] = field(default_factory=list)
    questions: dict[str, ImportQuestion] = field(default_factory=dict)
    omissions: dict[str, None] = field(default_factory=dict)  # an ordered set

    def select(self, title: str) -> list[Draft]:
        """Return the document's draft playbooks in order, and fill in `entries`, `questions` and `omissions`."""
        index = ProcedureIndex(self.root)
        self.entries = classify_blocks(self.root, index, self.choices.corrections)
        drafts = self._build_drafts(index, title)
        # A procedure can yield several drafts, so their number can exceed the limit even if the procedures do not.
        self._report_if_over_limit("procedures", [draft.key for draft in drafts], MAX_DRAFTS)

        drafts_by_key: dict[int, Draft] = {}
        for draft in drafts[:MAX_DRAFTS]:
            # Keys are line numbers, which drafts can share. Adding MAX_LINES gives a key that no real line has.
            key = draft.key
            while key in drafts_by_key:
                key += MAX_LINES
            drafts_by_key[key] = self._add_draft_questions(replace(draft, key=key))
        self._ask_about_coverage(drafts)
        return list(drafts_by_key.values())

    def _build_steps_by_line(self, step_entries: Sequence[Entry]) -> dict[int, DraftStep]:
        """Build each step once, keyed by its first line, so that several drafts can share it."""
        step_counts = Counter(entry.section for entry in step_entries)
        steps_by_line = {}
        for entry in step_entries:
            is_only_step = step_counts[entry.section] == 1
            steps_by_line[entry.line] = self._build_step(entry, is_only_step=is_only_step)
        return steps_by_line

    def _build_drafts(self, index: ProcedureIndex, title: str) -> list[Draft]:
        """Return a draft playbook for each procedure that has steps, or several if its steps are alternatives."""
        # Each entry of the document is either a step or guidance (explanatory text).
        step_entries = [entry for entry in self.entries if entry.category is BlockCategory.STEP]
        steps_by_line = self._build_steps_by_line(step_entries)
        guidance_entries = [entry for entry in self.entries if entry.line not in steps_by_line]

        sections_with_steps = {ancestor for entry in step_entries for ancestor in entry.section.path}
        procedures = [procedure for procedure in index.procedures if procedure.section in sections_with_steps]
        self._report_if_over_limit("procedures", [procedure.section.line for procedure in procedures], MAX_DRAFTS)

        drafts: list[Draft] = []
        for procedure, name in name_procedures(procedures[:MAX_DRAFTS], title).items():
            sections = {section for section in self.root.walk() if index.includes(procedure, section)}
            procedure_entries = [entry for entry in step_entries if entry.section in sections]
            procedure_entries.sort(key=lambda entry: entry.section.role is Role.VERIFICATION)  # verification runs last
            step_lines = [entry.line for entry in procedure_entries]
            self._report_if_over_limit("steps", step_lines, limit=MAX_ENTRIES)
            steps = tuple(steps_by_line[line] for line in step_lines[:MAX_ENTRIES])
            guidance = tuple(entry for entry in guidance_entries if entry.section in sections)
            if steps:
                draft = Draft(procedure.section.line, name, procedure, steps, guidance)
                variants = self._separate_rollbacks(draft, candidates=steps)
                drafts.extend(islice(variants, MAX_DRAFTS + 1))  # one extra shows the caller that the limit was hit
        return drafts

    def list_questions(self, drafts: Sequence[Draft]) -> tuple[ImportQuestion, ...]:
        """Return the questions in document order, each with the keys of the drafts that its answer can change.

        Drafts that the author discarded do not count, and a question that affects no other draft is left out.
        """
        sections = list(self.root.walk())

        questions = []
        for question in sorted(self.questions.values(), key=lambda question: question.line):
            keys = {draft.key for draft in _find_affected_drafts(question, drafts, sections)}
            active_keys = keys - self.choices.discarded
            if active_keys:
                ordered_keys = tuple(draft.key for draft in drafts if draft.key in active_keys)
                questions.append(replace(question, draft_keys=ordered_keys))
        return tuple(questions)

    def _report_if_over_limit(self, noun: str, lines: Sequence[int], limit: int) -> None:
        if len(lines) > limit:
            self.omissions[f"The {noun} from line {lines[limit]} on were not imported: the limit is {limit}."] = None

    def _build_step(self, entry: Entry, *, is_only_step: bool) -> DraftStep:
        """Build a step. A section's only step takes its name from the heading, unless it has a title of its own."""
        first_part, *other_parts = entry.blocks
        if is_only_step and not _has_own_title(entry):
            named_sections = (
                section
                for section in reversed(entry.section.path)  # innermost first
                if not section.is_document and not is_generic_title(section.short_title)
            )
            if nearest_section := next(named_sections, None):
                first_part = replace(first_part, name=nearest_section.short_title)
        choice = self.choices.corrections.get(entry.line, "")  # the author's override, such as keeping it manual
        risk_answer = self.choices.answers.get(QuestionKind.RISK.make_id(entry.line))
        return DraftStep((first_part, *other_parts), choice, risk_answer)

    def _separate_rollbacks(self, draft: Draft, candidates: Sequence[DraftStep]) -> Iterator[Draft]:
        """Split a draft whose `candidates` include alternative rollback methods into one draft per method.

        The author is asked whether those steps really are alternatives. Until they answer, their wording decides.
        """
        rollbacks = self._find_possible_alternatives(draft, candidates)
        if not rollbacks:
            yield draft
            return

        names = list_titles([step.name for step in rollbacks])
        text = f"{names} each roll back. Are they alternatives?"
        appear_to_run_in_order = _are_consecutive(rollbacks) and not _find_listed_options(draft, rollbacks)
        default = IN_ORDER if appear_to_run_in_order else SEPARATE
        question = self.choices.build_question(
            QuestionKind.ROLLS_BACK_TWICE, rollbacks[0].line, text, default, id_line=rollbacks[-1].line
        )
        draft = self._attach_questions(draft, [question])

        answer = question.answer or default
        variants = [draft] if answer == IN_ORDER else _iter_variants(draft, rollbacks)
        # Recurse, because the other steps may include a second, unrelated set of alternatives.
        remaining_candidates = [step for step in candidates if step not in rollbacks]
        for variant in variants:
            yield from self._separate_rollbacks(variant, remaining_candidates)

    def _find_possible_alternatives(self, draft: Draft, steps: Sequence[DraftStep]) -> list[DraftStep]:
        """Return the first set of steps that may be alternatives to each other, or an empty list."""
        if options := _find_listed_options(draft, steps):
            return options
        for group in self._group_steps(steps):
            alternatives = find_same_effect(group) or _find_last_resort(group)
            if alternatives:
                return alternatives
        return []

    def _group_steps(self, steps: Sequence[DraftStep]) -> Iterator[list[DraftStep]]:
        """Yield the groups of steps that could be alternatives to each other.

        If the author answered that some sections run in order, steps from two of them are never in the same group.
        """
        sequential_lines: set[int] = set()  # heading lines of the sections that run in order
        for question in self.questions.values():
            if question.kind is QuestionKind.ALTERNATIVES and question.answer == IN_ORDER:
                sequential_lines.update(question.lines)

        enclosing_sections = {step: frozenset(step.blocks[0].heading_path) & sequential_lines for step in steps}
        distinct_section_sets = dict.fromkeys(enclosing_sections.values())
        for group_sections in distinct_section_sets:
            # A step outside all those sections has the empty set, so it is in every group.
            yield [step for step in steps if enclosing_sections[step].issubset(group_sections)]

    def _ask_about_coverage(self, drafts: Sequence[Draft]) -> None:
        """Ask the author about the document's commands and sections that did not become part of any step."""
        was_truncated = bool(self.omissions)
        if was_truncated:  # the author is already told about the dropped steps, so count those as imported too
            step_entries = (entry for entry in self.entries if entry.category is BlockCategory.STEP)
            step_parts = [part for entry in step_entries for part in entry.blocks]
        else:
            steps = [step for draft in drafts for step in draft.steps]
            step_parts = [part for step in steps for part in step.blocks]
        step_lines = {part.block.first_line for part in step_parts}
        checker = CoverageChecker(self.choices, self.entries, step_lines, self.questions.values())
        self.questions |= {question.id: question for question in checker.list_questions(self.root)}

    def _add_draft_questions(self, draft: Draft) -> Draft:
        """Return the draft playbook with questions for its author about database restores, risks and completeness."""
        questions = []
        steps = link_steps(draft.steps)  # a step needs its neighbours, as one action can automate several steps
        section = draft.procedure.section
        restore_question = ask_which_step_restores(section, steps, self.choices, key=draft.key, name=draft.name)
        if restore_question:
            questions.append(restore_question)
            flagged_steps = flag_restore(draft.steps, restore_question)
            steps = link_steps(flagged_steps)  # these derive from the unlinked steps, so link them too
        draft = replace(draft, steps=steps)
        questions.extend(self._iter_risk_questions(draft))
        if joined_question := self._ask_about_joined_sections(draft):
            questions.append(joined_question)

        has_rollback = any(_is_rollback(step) for step in draft.steps)
        if not has_rollback and not HOTFIX_RE.search(draft.name):  # a hotfix is not expected to roll back
            text = f"No step of “{draft.name}” is recognised as a rollback. Is it a complete procedure?"
            questions.append(self.choices.build_question(QuestionKind.NO_ROLLBACK, draft.key, text, default=KEEP))
        return self._attach_questions(draft, questions)

    def _ask_about_joined_sections(self, draft: Draft) -> ImportQuestion | None:
        """Ask whether all the sections with commands run, because any of them may be a last resort."""
        owners = {line: owner for section in self.root.walk() for line, owner in section.command_owners.items()}
        block_lines = (part.block.first_line for step in draft.steps for part in step.blocks)
        sections = tuple(dict.fromkeys(owners[line] for line in block_lines if line in owners))
        lines = tuple(section.line for section in sections)
        is_confirmed = len(lines) <= MAX_LISTED_TITLES and any(  # a longer list was not shown in full
            (question.kind, question.lines, question.answer) == (QuestionKind.ALTERNATIVES, lines, IN_ORDER)
            for question in self.questions.values()
        )
        if len(sections) < 2 or is_confirmed:
            return None
        titles = ", ".join(f"“{section.qualified_title}”" for section in sections)
        text = f"Do all of these sections run, in this order: {titles}?"
        # The ID covers every section, so an answer does not apply to another list.
        digest = int.from_bytes(hashlib.sha256(repr(lines).encode()).digest()[:6])
        question = self.choices.build_question(QuestionKind.JOINED_SECTIONS, lines[0], text, IN_ORDER, id_line=digest)
        return replace(question, other_lines=lines[1:], sections=sections)

    def _iter_risk_questions(self, draft: Draft) -> Iterator[ImportQuestion]:
        """Yield a question for each manual step whose effect on data is unclear."""
        for step in draft.steps:
            if step.assessment.unsure and step.has_manual_part:
                text = f"What does “{step.name}” do to data? Its commands do not show it."
                default = RESTORES if step.assessment.restores else DESTRUCTIVE
                yield self.choices.build_question(QuestionKind.RISK, step.line, text, default)

    def _attach_questions(self, draft: Draft, questions: Sequence[ImportQuestion]) -> Draft:
        self.questions |= {question.id: question for question in questions}
        return replace(draft, question_ids=(*draft.question_ids, *(question.id for question in questions)))


def _has_own_title(entry: Entry) -> bool:
    """Return True if a step starts with a specific heading, or with a list item that does not begin with code."""
    block = entry.blocks[0].block
    if block.kind is BlockKind.HEADING:
        introduces_steps = entry.section.title_role is Role.STEPS
        is_generic = introduces_steps and is_generic_title(entry.section.title)  # such as “Rollback steps”
        return not is_generic
    is_list_item = block.ordered or block.kind is BlockKind.ITEM
    return is_list_item and not block.text.startswith("`")


def _find_affected_drafts(
    question: ImportQuestion, drafts: Sequence[Draft], sections: Sequence[Section]
) -> list[Draft]:
    """Return the drafts that the answer to a question can change. `sections` are in document order."""
    is_about_sections_or_commands = question.kind in (QuestionKind.ALTERNATIVES, *MERGED_QUESTIONS)
    if not is_about_sections_or_commands:  # it was asked about specific drafts
        return [draft for draft in drafts if question.id in draft.question_ids]

    # The question belongs to no draft, so find the drafts near each line that it is about.
    affected_drafts = []
    for line in question.lines:
        next_section_index = bisect_right(sections, line, key=lambda section: section.line)
        scope = sections[next_section_index - 1]  # the section that contains the line
        is_about_section = question.kind is not QuestionKind.COMMAND
        if is_about_section and scope.parent:
            scope = scope.parent  # the answer can also change the drafts of sibling sections
        affected_drafts += _find_nearest_drafts(scope, drafts)
    return affected_drafts


def _find_nearest_drafts(section: Section, drafts: Sequence[Draft]) -> list[Draft]:
    """Return the drafts in the section, or else in the nearest enclosing section that has any."""
    for scope in reversed(section.path):
        drafts_in_scope = [draft for draft in drafts if scope in draft.procedure.section.path]
        if drafts_in_scope:
            return drafts_in_scope
    return []


def _map_steps_to_alternatives(draft: Draft, alternatives: Sequence[DraftStep]) -> dict[DraftStep, DraftStep]:
    """Return the alternative that each step belongs to. Steps that are common to all alternatives are absent.

    A destructive step right after an alternative, such as the forced push after a reset, belongs to it.
    """
    alternative_by_step = {alternative: alternative for alternative in alternatives}
    for previous, step in pairwise(draft.steps):
        is_destructive_follow_up = previous in alternative_by_step and step.assessment.destructive
        if is_destructive_follow_up and not step.rollback_effects:
            alternative_by_step.setdefault(step, alternative_by_step[previous])
    return alternative_by_step


def _iter_variants(draft: Draft, alternatives: Sequence[DraftStep]) -> Iterator[Draft]:
    """Yield one copy of the draft per alternative rollback step, without the steps of the other alternatives."""
    alternative_by_step = _map_steps_to_alternatives(draft, alternatives)
    first_alternative = alternatives[0]
    for alternative in alternatives:
        excluded_steps = {step for step, owner in alternative_by_step.items() if owner is not alternative}
        remaining = [step for step in draft.steps if step not in excluded_steps]

        # A check such as “Verify the rollback” after an excluded alternative would now precede this one. Move it last.
        preceding_steps = [step for step in remaining if first_alternative.line < step.line < alternative.line]
        early_checks = [step for step in preceding_steps if detect_role(step.name) is Role.VERIFICATION]
        other_steps = [step for step in remaining if step not in early_checks]
        steps = (*other_steps, *early_checks)

        # Each copy needs its own key, which is a line number.
        key = draft.key if alternative is first_alternative else alternative.line
        yield replace(
            draft,
            key=key,
            name=f"{draft.name}: {truncate_name(alternative.name, MAX_VARIANT_NAME_LENGTH)}",
            steps=steps,
        )


def _find_listed_options(draft: Draft, steps: Sequence[DraftStep]) -> list[DraftStep]:
    """Return the items of a numbered list under a heading or label such as “Options”, if there are several."""
    section = draft.procedure.section
    alternatives = []
    for step in steps:
        step_start = step.blocks[0]
        nearest_heading_line = step_start.heading_path[-1]
        is_directly_in_section = nearest_heading_line == section.line
        if not step_start.block.ordered or not is_directly_in_section:
            continue
        is_labelled_as_options = WAYS_RE.search(section.title) or WAYS_RE.search(step_start.label)
        if is_labelled_as_options:
            alternatives.append(step)
    return alternatives if len(alternatives) > 1 else []


def _find_last_resort(steps: Sequence[DraftStep]) -> list[DraftStep]:
    """Return a rollback step and the later step that is called a last resort, or an empty list."""
    last_resort = next((step for step in steps if "last resort" in step.name.lower()), None)
    if last_resort is None:
        return []
    earlier_rollbacks = [step for step in steps if step.line < last_resort.line and _is_rollback(step)]
    return [earlier_rollbacks[-1], last_resort] if earlier_rollbacks else []


def _are_consecutive(steps: Sequence[DraftStep]) -> bool:
    """Return True if the steps appear to run in sequence, and nothing suggests that one replaces another."""
    # Two steps that roll back the same target are probably alternatives.
    targets = [target for step in steps for target in _list_rollback_targets(step)]
    have_distinct_targets = len(set(targets)) == len(targets)
    first_blocks = [step.blocks[0].block for step in steps]
    are_numbered_or_headings = all(block.ordered or block.kind is BlockKind.HEADING for block in first_blocks)
    has_last_resort = any(LAST_RESORT_RE.search(step.name) for step in steps[1:])
    return are_numbered_or_headings and have_distinct_targets and not has_last_resort


def _list_rollback_targets(step: DraftStep) -> set[str]:
    """Return labels for what a step rolls back, so that steps can be compared."""
    suggested_actions = step.offers  # the automated actions that could replace its commands
    if suggested_actions and suggested_actions[0].rolls_back:
        return {suggested_actions[0].title}
    # Otherwise, use the names of its rollback commands. `find_rollback_effects()` reads Markdown, hence the backticks.
    rollback_commands = [command for command in find_commands(step.markdown) if find_rollback_effects(f"`{command}`")]
    return {" ".join(command.split()[:COMMAND_NAME_WORDS]) for command in rollback_commands}


def _is_rollback(step: DraftStep) -> bool:
    is_automated_rollback = step.accepted_offer and step.accepted_offer.rolls_back
    return bool(step.rollback_effects or step.has_rollback_name or step.is_named_restore or is_automated_rollback)
