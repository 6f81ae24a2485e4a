"""Assigns a category to each block, according to the role of its section."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from itertools import zip_longest

from apps.playbooks.commands import find_commands
from apps.runbook_import.extraction.facts import FACT_RE, has_only_facts
from apps.runbook_import.extraction.steps import derive_step_name
from apps.runbook_import.outline.categories import BlockCategory, ClassifiedBlock
from apps.runbook_import.outline.instructions import (
    find_rollback_effects,
    is_instruction,
    is_lead_in,
    is_step_table,
    is_toc_entry,
)
from apps.runbook_import.outline.procedures import ProcedureIndex
from apps.runbook_import.outline.roles import GUIDANCE_CATEGORIES, STEP_ROLES, Role
from apps.runbook_import.outline.sections import Section
from apps.runbook_import.outline.topics import (
    CONDITIONAL_RE,
    OPTION_RE,
    PROHIBITION_RE,
    clean_title,
    detect_role,
    is_generic_title,
    strip_markup,
)
from apps.runbook_import.text.blocks import BOLD_LABEL_RE, Block, BlockKind

WARNING_RE = re.compile(
    r"\W*(?:warning|caution|important|danger|critical|achtung|wichtig|attention|atención|importante|注意|警告|重要|주의)"
    r"(?:\*\*|__)?\s*(?:[:：!\]]|\n|$)",
    re.IGNORECASE,
)
ALTERNATIVE_RE = re.compile(r"\W*(?:or|alternatively|otherwise|oder|alternativ|ou|または|또는)\b", re.IGNORECASE)
OUTPUT_RE = re.compile(r"\b(?:output|expected|should see)\b", re.IGNORECASE)
SEVERITY_HEADER_RE = re.compile(r"severi|schwere|grav[ie]|priority|重要度|심각도", re.IGNORECASE)
ACTION_HEADER_RE = re.compile(r"action|response|what to do|decision|rollback|maßnahme|acción|ação|対応|조치", re.I)


@dataclass
class Entry:
    """A step or a piece of guidance: its first block, the blocks that continue it, and its section."""

    section: Section
    blocks: list[ClassifiedBlock]

    @property
    def category(self) -> BlockCategory:
        return self.blocks[0].category

    @property
    def line(self) -> int:
        return self.blocks[0].block.first_line


def _apply_correction(classified: ClassifiedBlock, correction: str) -> ClassifiedBlock:
    """Return the block with the category that the author chose, if any. Headings are corrected with their section."""
    if not correction or classified.block.kind is BlockKind.HEADING:
        return classified
    if correction in set(BlockCategory):
        return replace(classified, category=BlockCategory(correction))
    # Any other correction chooses manual or automated execution, which makes the block a step.
    return replace(classified, category=BlockCategory.STEP)


def classify_blocks(root: Section, index: ProcedureIndex, corrections: Mapping[int, str]) -> list[Entry]:
    """Group a document's blocks into entries, each of which is one step or one piece of explanatory text.

    `corrections` has the author's overrides by line: a category, or a choice of manual or automated execution.
    """
    entries: list[Entry] = []
    current_step: Entry | None = None  # the step that continuation (PART) blocks join
    for section, detected in _Classifier(index, corrections).classify(root):
        correction = corrections.get(detected.block.first_line, "")
        classified = _apply_correction(detected, correction)
        is_continuation = classified.category is BlockCategory.PART
        is_attached_by_author = correction == BlockCategory.PART
        if is_continuation and is_attached_by_author and entries:  # joins the preceding entry, even if that is no step
            entries[-1].blocks.append(classified)
            continue
        if is_continuation and current_step:
            current_step.blocks.append(classified)
            continue

        entry = Entry(section, [classified])
        entries.append(entry)
        # If the author turned a step into something else, its continuation blocks must still follow it.
        if classified.category is BlockCategory.STEP or correction:
            current_step = entry
    return entries


@dataclass
class _Classifier:
    index: ProcedureIndex
    corrections: Mapping[int, str]
    expects_summary: bool = True

    def classify(self, section: Section) -> Iterator[tuple[Section, ClassifiedBlock]]:
        """Categorise every block of a section and its subsections. Yield (owning section, block) pairs."""
        starts_procedure = section in self.index.top_sections
        has_steps = section.role in STEP_ROLES
        if has_steps and not starts_procedure and self._is_single_step(section):
            yield from self._classify_single_step(section)
            return

        if section.heading:
            if starts_procedure:
                category = BlockCategory.PROCEDURE
            elif section.role in (Role.BACKGROUND, Role.EXCLUDED):
                category = GUIDANCE_CATEGORIES[section.role]
            else:
                category = BlockCategory.HEADING
            yield section, _classify(section.heading, category, section)
        for classified in self._classify_content(section, starts_procedure=starts_procedure, has_steps=has_steps):
            yield section, classified
        for child in section.sections:
            yield from self.classify(child)

    def _classify_content(
        self, section: Section, *, starts_procedure: bool, has_steps: bool
    ) -> Iterator[ClassifiedBlock]:
        """Classify the blocks directly under a section's heading, and track where a playbook summary may appear."""
        if starts_procedure:  # its first plain paragraph is its summary
            self.expects_summary = True
        elif has_steps:  # the document's introduction is over
            self.expects_summary = False

        if has_steps:
            yield from self._classify_steps(section)
        else:
            yield from self._classify_guidance(section)

        if starts_procedure:  # do not take its summary from a subsection or a later section
            self.expects_summary = False

    def _is_single_step(self, section: Section) -> bool:
        """Return True if a section of a procedure becomes one step named by its heading, rather than several."""
        contains_procedure = section in self.index.containers
        if section.heading is None or contains_procedure:
            return False
        if author_category := self.corrections.get(section.line):  # the author's choice overrides the rules below
            is_only_title = author_category == BlockCategory.HEADING
            return not is_only_title

        # Keep a choice (“Option A”, “Option B”) or a condition (“If …”) together with its instructions.
        subsections = [child for child in section.sections if child.role in STEP_ROLES]
        has_only_alternatives = bool(subsections) and subsections == section.alternatives
        if section.role is Role.ALTERNATIVE or has_only_alternatives or _is_conditional(section):
            return True

        if self._is_numbered_without_instructions(section, subsections):
            return True
        is_empty = not section.blocks and not subsections
        if is_empty:
            return False
        return not self._has_several_steps(section, subsections)

    @staticmethod
    def _is_numbered_without_instructions(section: Section, subsections: list[Section]) -> bool:
        """Return True for a numbered step heading with nothing under it that could be a separate step."""
        has_nested_instructions = any(child.has_instructions or child.is_numbered for child in subsections)
        if section.has_instructions or has_nested_instructions:
            return False
        return section.role in (Role.STEPS, Role.SHARED) and section.is_numbered

    @staticmethod
    def _has_several_steps(section: Section, subsections: list[Section]) -> bool:
        """Return True if the section's subsections, or the instructions that it lists, are separate steps."""
        items_and_rows = [block for block in section.blocks if block.ordered or block.cells]
        listed_instructions = [block for block in items_and_rows if is_instruction(block)]
        has_list = len(listed_instructions) > 1
        has_list_with_rollback_command = has_list and bool(section.own_rollback_effects)
        if section.is_step:  # a heading such as “Step 2” announces one step, so splitting needs stronger evidence
            return has_list_with_rollback_command or any(child.is_numbered for child in subsections)
        if subsections:
            return True
        if section.role is Role.STEPS:  # the procedure itself
            return has_list
        return has_list_with_rollback_command  # a supporting section, such as “Verification”

    def _classify_single_step(self, section: Section) -> Iterator[tuple[Section, ClassifiedBlock]]:
        """Yield a section and its subsections as one step: a STEP block for the heading, then PART blocks.

        Alternatives (“Option A”, “Option B”) share a step: the first starts and names it, and the others continue it.
        """
        assert section.heading is not None
        assert section.parent is not None
        alternatives = section.parent.alternatives if section.role is Role.ALTERNATIVE else []
        is_later_alternative = bool(alternatives) and alternatives[0] is not section
        is_merged_by_author = self.corrections.get(section.line) == BlockCategory.PART
        category = BlockCategory.PART if is_later_alternative or is_merged_by_author else BlockCategory.STEP
        heading = _classify(section.heading, category, section)

        name = ""
        if len(alternatives) > 1 and not is_later_alternative:
            name = "Choose one: " + " or ".join(alternative.title for alternative in alternatives)
        yield section, replace(heading, name=name)
        yield from self._classify_step_body(section, section)  # the section is both the step and its content

    def _classify_step_body(self, step: Section, section: Section) -> Iterator[tuple[Section, ClassifiedBlock]]:
        """Yield `(owning section, block)` pairs that merge `section` and its subsections into `step`.

        Subsections that hold no steps, such as contacts, are classified on their own.
        """
        for block in section.blocks:
            yield step, _classify(block, BlockCategory.PART, section)
        for child in section.sections:
            if child.heading and child.role in STEP_ROLES:
                yield step, _classify(child.heading, BlockCategory.PART, child)
                yield from self._classify_step_body(step, child)
            else:
                yield from self.classify(child)

    def _classify_steps(self, section: Section) -> Iterator[ClassifiedBlock]:
        """Classify the blocks of a section that has several steps, without its subsections."""
        starts_procedure = section in self.index.top_sections
        segmenter = _StepSegmenter(section, starts_procedure=starts_procedure)
        has_specific_title = not starts_procedure and not is_generic_title(section.title)
        next_blocks = section.blocks[1:]
        for (block, label), next_block in zip_longest(_iter_labelled_blocks(section), next_blocks):
            category = segmenter.classify(block, next_block)
            if category is None:  # the block is outside any step
                category = self._categorise_prose(block)
            classified = _classify(block, category, section, label)
            if category is BlockCategory.STEP and has_specific_title:
                classified = replace(classified, name=self._build_step_name(section, block))
            yield classified

    @staticmethod
    def _build_step_name(section: Section, block: Block) -> str:
        """Name the step that starts at `block` after its section, whose title would otherwise be lost."""
        is_opening_paragraph = block.is_paragraph and block is section.blocks[0]
        if is_opening_paragraph:
            return section.title
        action_name = derive_step_name(_get_action(block))
        return f"{section.title}: {action_name}"

    def _classify_guidance(self, section: Section) -> Iterator[ClassifiedBlock]:
        """Classify the blocks of a section without steps.

        In a section about when to roll back (CRITERIA) or when not to (WHEN_NOT), a caption may name the opposite role.
        That role then applies until the next caption.
        """
        role = section.role
        for block, label in _iter_labelled_blocks(section):
            if is_lead_in(block) and section.role in (Role.CRITERIA, Role.WHEN_NOT):
                caption_role = detect_role(label)
                role = caption_role if caption_role in (Role.CRITERIA, Role.WHEN_NOT) else section.role
            yield _classify(block, self._categorise_guidance(block, role), section, label)

    def _categorise_guidance(self, block: Block, role: Role) -> BlockCategory:
        """Return the playbook part for a block of explanatory text. `role` is what its section is about."""
        if role is Role.EXCLUDED:
            return BlockCategory.OUT
        # Background and grouping sections have no specific topic. Contents lists and decision tables can be anywhere.
        if role in (Role.BACKGROUND, Role.GROUP) or is_toc_entry(block) or _is_decision_row(block):
            return self._categorise_prose(block)
        has_action_column = any(ACTION_HEADER_RE.search(header) for header in block.headers)
        if role in (Role.CRITERIA, Role.WHEN_NOT) and has_action_column:
            # The section says when to roll back (or not to), but a row with its own action may say something else.
            return BlockCategory.BACKGROUND
        is_table_header = block.kind is BlockKind.HEAD
        return BlockCategory.HEADING if is_table_header else GUIDANCE_CATEGORIES[role]

    def _categorise_prose(self, block: Block) -> BlockCategory:
        """Categorise a block outside any step. The first plain paragraph becomes the summary, if one is expected."""
        if is_toc_entry(block):
            return BlockCategory.OUT  # left out of the playbook
        if _is_decision_row(block):  # in a table that maps severities to actions
            return BlockCategory.RULE if block.kind is BlockKind.ROW else BlockCategory.HEADING
        if not self.expects_summary:
            return BlockCategory.BACKGROUND

        if WARNING_RE.match(block.text) and not is_lead_in(block):
            return BlockCategory.NEEDED  # list a warning in the introduction among the prerequisites
        if has_only_facts(block.text):  # lines such as “Duration: 5 minutes”
            return BlockCategory.SUMMARY  # part of the summary, whose main paragraph is still expected
        is_nested = bool(block.group)  # inside a list, table or code block
        is_plain_paragraph = block.kind is BlockKind.TEXT and not is_nested and not is_lead_in(block)
        first_line, _, _ = block.text.partition("\n")
        if is_plain_paragraph and not FACT_RE.match(strip_markup(first_line)):  # must not start with “Label: value”
            self.expects_summary = False
            return BlockCategory.SUMMARY
        return BlockCategory.BACKGROUND


class _StepSegmenter:
    """Decides which blocks of a section start a step and which continue one."""

    def __init__(self, section: Section, *, starts_procedure: bool) -> None:
        """Prepare to split a section into steps. `starts_procedure` is True for a procedure's top-level section."""
        self.starts_procedure = starts_procedure
        # An instruction is a numbered item, a command block or a row of a table of steps. Each normally starts a step.
        blocks_with_subsections = (block for part in section.procedure_sections for block in part.blocks)
        self.is_prose_only = not any(is_instruction(block) for block in blocks_with_subsections)
        own_instructions = [block for block in section.blocks if is_instruction(block)]
        self.last_instruction = own_instructions[-1] if own_instructions else None

        # Decide which other blocks may start the first step. Those that only introduce the steps may not.
        has_step_subsections = any(child.role in STEP_ROLES for child in section.sections)
        section_is_introduction = starts_procedure and has_step_subsections
        self.may_start_with_table_or_code = self.is_prose_only and not section_is_introduction
        has_list_table_or_code = not all(block.is_paragraph for block in section.blocks)
        paragraphs_are_introduction = has_step_subsections or (starts_procedure and has_list_table_or_code)
        self.may_start_with_paragraph = not paragraphs_are_introduction

        self.opener: Block | None = None  # the block that started the current step
        self.awaits_instruction = False  # the current step has only its introduction so far
        self.label_category: BlockCategory | None = None  # set by a label such as “**When to use:**”
        self.labelled_list_id = -1  # first line of the list, table or code block under that label; -1 if there is none

    def classify(self, block: Block, following: Block | None) -> BlockCategory | None:
        """Return the block's category: STEP starts a step, PART continues one, and None means outside any step."""
        is_table_header = block.kind is BlockKind.HEAD
        list_id = block.group or block.first_line  # the blocks of one list or table share its first line as their ID
        is_under_label = list_id == self.labelled_list_id  # such as “When to use:”, whose category it then takes
        if self.label_category and is_under_label:
            return BlockCategory.HEADING if is_table_header else self.label_category
        if block.is_paragraph:
            return self._classify_paragraph(block, following)
        if is_table_header and is_step_table(block.headers):
            return BlockCategory.HEADING
        return self._classify_non_paragraph(block)

    def _classify_non_paragraph(self, block: Block) -> BlockCategory | None:
        """Start or continue a step with a list item, table row or code block. None means outside any step."""
        # In a section without numbered items or command blocks, the bullets are the instructions.
        is_implied_instruction = self.is_prose_only and block.kind is BlockKind.ITEM and not is_toc_entry(block)
        if is_instruction(block) or is_implied_instruction:
            return self._classify_instruction(block)
        if _is_decision_row(block):  # a table that maps severities to actions holds rules, not steps
            return None
        if self.opener:  # a step is open, so the block continues it
            return BlockCategory.PART

        if self.may_start_with_table_or_code:  # the section has no instructions, so any table or code may start a step
            if block.kind is BlockKind.HEAD:  # a table header
                return BlockCategory.HEADING
            if block.kind in (BlockKind.CODE, BlockKind.ROW):
                return self._open_step(block)
        return None

    def _classify_instruction(self, block: Block) -> BlockCategory:
        """Return PART if the instruction continues the current step. Otherwise start a new step with it."""
        step_first_block = self.opener
        if step_first_block is None:
            return self._open_step(block)
        # A step that has only its introduction so far takes the next instruction, whatever it is.
        if self.awaits_instruction or _belongs_to(block, step_first_block):
            self.awaits_instruction = False
            return BlockCategory.PART
        return self._open_step(block)

    def _classify_paragraph(self, block: Block, following: Block | None) -> BlockCategory | None:
        """Return the paragraph's category, starting a new step if it introduces one. None means outside any step."""
        if self.starts_procedure and has_only_facts(block.text):  # lines such as “Duration: 5 minutes”
            return BlockCategory.SUMMARY

        role = _detect_label_role(block)  # from a label such as “When to use:” or “Verify:”
        guidance_category = self._apply_label(block, following, role)
        if guidance_category:
            return guidance_category
        if following is not None and is_instruction(following):
            return self._classify_introduction(block, following)
        return self._classify_plain_paragraph(block, following, role)

    def _classify_plain_paragraph(
        self, block: Block, following: Block | None, role: Role | None
    ) -> BlockCategory | None:
        """Start or continue a step with a paragraph that no instruction follows. None means outside any step."""
        introduces_checks = role is Role.VERIFICATION and is_lead_in(block) and following is not None
        # In a section without numbered items or command blocks, a paragraph that mentions a command is a step.
        is_implied_instruction = self.is_prose_only and find_commands(block.text)
        if introduces_checks or is_implied_instruction:
            return self._open_step(block, awaits_instruction=is_lead_in(block))
        if self.opener:  # a step is open, so the paragraph continues it
            return BlockCategory.PART
        if self.may_start_with_paragraph:
            return self._open_step(block, awaits_instruction=True)
        return None

    def _classify_introduction(self, block: Block, instruction: Block) -> BlockCategory | None:
        """Classify the paragraph before an instruction. It usually starts that step. None means outside any step."""
        has_open_step = self.opener is not None
        introduces_code = instruction.kind is BlockKind.CODE and not instruction.ordered
        announces_output = introduces_code and OUTPUT_RE.search(block.text)  # as in “You should see:”
        if (
            has_open_step and announces_output and not find_rollback_effects(instruction.text)
        ):  # no rollback command in it
            self.awaits_instruction = True  # so that the sample output also joins the open step
            return BlockCategory.PART

        states_condition = CONDITIONAL_RE.search(block.text) or ALTERNATIVE_RE.match(block.text)
        if is_lead_in(block):  # a caption such as “Then run:”
            if introduces_code:
                return self._open_step(block, awaits_instruction=True)
            if not states_condition:
                return BlockCategory.HEADING  # it only labels a list or table of steps
        precedes_first_step = self.starts_procedure and not has_open_step
        if precedes_first_step:  # so a condition says when to use the whole playbook
            return BlockCategory.WHEN if states_condition else None
        return self._open_step(block, awaits_instruction=True)

    def _apply_label(self, block: Block, following: Block | None, role: Role | None) -> BlockCategory | None:
        """Return the category of a paragraph labelled as guidance (“When to use:”), or None for an ordinary paragraph.

        `role` is the topic that the label names.
        """
        if role is None or role not in GUIDANCE_CATEGORIES:
            return None
        category = GUIDANCE_CATEGORIES[role]
        is_inside_step = self.opener is not None
        if not is_lead_in(block):  # the text follows in the same paragraph: “**When to use**: …”
            if is_inside_step or role is Role.BACKGROUND:
                return None  # treat it as an ordinary paragraph, so that a warning stays with its step
            return category
        if following is None:
            return None

        # The label stands alone, so it turns the list after it into guidance, unless that list is needed as a step.
        would_leave_no_step = following is self.last_instruction and not is_inside_step
        would_hide_commands = role is not Role.BACKGROUND and find_commands(following.text)
        if would_leave_no_step or would_hide_commands:
            return None
        self.label_category = category
        self.labelled_list_id = following.group or following.first_line  # the list's first line, which identifies it
        return category

    def _open_step(self, block: Block, *, awaits_instruction: bool = False) -> BlockCategory:
        self.opener = block
        self.awaits_instruction = awaits_instruction
        return BlockCategory.STEP


def _detect_label_role(block: Block) -> Role | None:
    """Return the role named by a bold prefix (“**When to use:** …”), or by a paragraph that is only a caption."""
    if match := BOLD_LABEL_RE.match(block.text):
        bold_text = match[1]
        return detect_role(clean_title(bold_text))
    return detect_role(clean_title(block.text)) if is_lead_in(block) else None


def _classify(block: Block, category: BlockCategory, section: Section, label: str = "") -> ClassifiedBlock:
    return ClassifiedBlock(block, category, tuple(ancestor.line for ancestor in section.path), label or section.title)


def _iter_labelled_blocks(section: Section) -> Iterator[tuple[Block, str]]:
    """Yield each block with its label: the latest caption, such as “Then run:”, or else the section's title."""
    label = section.title
    for block in section.blocks:
        if is_lead_in(block):
            label = clean_title(block.text)
        yield block, label


def _belongs_to(instruction: Block, opener: Block) -> bool:
    """Return True if the instruction continues the step whose first block is `opener`.

    It does if it is the code under a numbered item, a “Do not …” or “Alternatively …” remark, or a further option.
    """
    is_code_of_step = opener.ordered and instruction.kind is BlockKind.CODE and not instruction.ordered
    is_remark = PROHIBITION_RE.match(instruction.text) or ALTERNATIVE_RE.match(instruction.text)
    are_options = all(OPTION_RE.match(derive_step_name(block.text)) for block in (opener, instruction))
    return bool(is_code_of_step or is_remark or are_options)


def _is_conditional(section: Section) -> bool:
    """Return True if the heading or the first paragraph sets a condition, which must stay with all instructions."""
    opening_paragraph = [block.text for block in section.blocks[:1] if block.is_paragraph]
    return any(map(CONDITIONAL_RE.search, [section.title, *opening_paragraph]))


def _is_decision_row(block: Block) -> bool:
    """Return True for a row of a decision table, which has columns for the severity and the action."""
    return any(map(SEVERITY_HEADER_RE.search, block.headers)) and any(map(ACTION_HEADER_RE.search, block.headers))


def _get_action(block: Block) -> str:
    return next((cell for cell in block.cells if not cell.strip(" .").isdigit()), block.text)
