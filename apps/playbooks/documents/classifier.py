"""Assigns a category to each block, according to the role of its section."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from itertools import zip_longest

from apps.playbooks.commands.shell import find_commands
from apps.playbooks.documents.blocks import BOLD_LABEL_RE, Block, BlockKind
from apps.playbooks.documents.categories import BlockCategory, ClassifiedBlock
from apps.playbooks.documents.facts import FACT_RE, has_only_facts
from apps.playbooks.documents.instructions import find_effects, is_instruction, is_lead_in, is_step_table, is_toc_entry
from apps.playbooks.documents.procedures import ProcedureIndex
from apps.playbooks.documents.roles import GUIDANCE_CATEGORIES, STEP_ROLES, Role
from apps.playbooks.documents.sections import Section
from apps.playbooks.documents.steps import derive_step_name
from apps.playbooks.documents.topics import (
    CONDITIONAL_RE,
    OPTION_RE,
    PROHIBITION_RE,
    clean_title,
    detect_role,
    is_generic_title,
    strip_markup,
)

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


def classify_blocks(root: Section, index: ProcedureIndex, corrections: Mapping[int, str]) -> list[Entry]:
    """Group a document's blocks into entries, each of which is one step or one piece of explanatory text.

    `corrections` has the author's overrides by line: a category, or a choice of manual or automated execution.
    """
    entries: list[Entry] = []
    last_step: Entry | None = None
    for section, classified in _Classifier(index, corrections).classify(root):
        correction = corrections.get(classified.block.first_line, "")
        if correction and classified.block.kind is not BlockKind.HEADING:
            # Choosing how to execute a block makes it a step.
            category = BlockCategory(correction) if correction in set(BlockCategory) else BlockCategory.STEP
            classified = replace(classified, category=category)

        # A PART block continues the last step or, if the author marked it so, whichever entry precedes it.
        continued_entry = last_step
        if entries and correction == BlockCategory.PART:
            continued_entry = entries[-1]
        if classified.category is BlockCategory.PART and continued_entry:
            continued_entry.blocks.append(classified)
            continue
        entries.append(Entry(section, [classified]))
        # If the author reclassified a step, its PART blocks must follow it and not join the previous step.
        if classified.category is BlockCategory.STEP or correction:
            last_step = entries[-1]
    return entries


@dataclass
class _Classifier:
    index: ProcedureIndex
    corrections: Mapping[int, str]
    expects_summary: bool = True

    def classify(self, section: Section) -> Iterator[tuple[Section, ClassifiedBlock]]:
        """Yield the blocks of a subtree with the section that each belongs to."""
        starts_procedure = section in self.index.heads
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

        # While `expects_summary` is set, the calls below take the first plain paragraph as the playbook's summary.
        # A summary can only come before the document's first steps, or directly under a procedure's heading.
        if starts_procedure:
            self.expects_summary = True
        elif has_steps:
            self.expects_summary = False
        blocks = self._classify_steps(section) if has_steps else self._classify_guidance(section)
        for classified in blocks:
            yield section, classified
        if starts_procedure:
            self.expects_summary = False

        for child in section.sections:
            yield from self.classify(child)

    def _is_single_step(self, section: Section) -> bool:
        """Return True if a section of a procedure becomes one step named by its heading, rather than several."""
        contains_procedure = section in self.index.containers
        if section.heading is None or contains_procedure:
            return False
        if correction := self.corrections.get(section.line):  # the author's choice takes priority
            return correction != BlockCategory.HEADING  # a plain heading only labels the steps below it

        # Splitting would separate instructions from the choice or condition that governs them.
        subsections = [child for child in section.sections if child.role in STEP_ROLES]
        has_only_alternatives = bool(subsections) and subsections == section.alternatives
        if section.role is Role.ALTERNATIVE or has_only_alternatives or _is_conditional(section):
            return True

        has_nested_instructions = any(child.has_instructions or child.is_numbered for child in subsections)
        has_instructions = section.has_instructions or has_nested_instructions
        is_numbered_step = section.role in (Role.STEPS, Role.SHARED) and section.is_numbered
        if is_numbered_step and not has_instructions:
            return True  # there is nothing to split: only a heading, or settings under subheadings
        if not section.blocks and not subsections:
            return False

        items_and_rows = [block for block in section.blocks if block.ordered or block.cells]
        listed_instructions = [block for block in items_and_rows if is_instruction(block)]
        has_list = len(listed_instructions) > 1
        has_step_heading = section.is_step  # such as “Step 2”
        if section.role is Role.STEPS and not has_step_heading:
            return not subsections and not has_list
        # Under a step heading, only numbered subsections are steps of their own.
        has_substeps = any(child.is_numbered for child in subsections) if has_step_heading else bool(subsections)
        lists_rollback_commands = has_list and bool(section.own_effects)
        return not has_substeps and not lists_rollback_commands

    def _classify_single_step(self, section: Section) -> Iterator[tuple[Section, ClassifiedBlock]]:
        """Yield the blocks of a subtree as one step. Sibling alternatives share a step named “Choose one: …”."""
        assert section.heading is not None
        assert section.parent is not None
        alternatives = section.parent.alternatives if section.role is Role.ALTERNATIVE else []
        is_later_alternative = bool(alternatives) and alternatives[0] is not section
        continues_step = is_later_alternative or self.corrections.get(section.line) == BlockCategory.PART
        category = BlockCategory.PART if continues_step else BlockCategory.STEP
        heading = _classify(section.heading, category, section)

        name = ""
        if len(alternatives) > 1 and not is_later_alternative:
            name = "Choose one: " + " or ".join(alternative.title for alternative in alternatives)
        yield section, replace(heading, name=name)
        yield from self._classify_step_body(section, section)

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
        starts_procedure = section in self.index.heads
        segmenter = _StepSegmenter(section, starts_procedure=starts_procedure)
        has_specific_title = not starts_procedure and not is_generic_title(section.title)
        next_blocks = section.blocks[1:]
        for (block, label), next_block in zip_longest(_iter_labelled_blocks(section), next_blocks):
            category = segmenter.classify(block, next_block)
            if category is None:  # the block is outside any step
                category = self._categorise_prose(block)
            classified = _classify(block, category, section, label)
            if category is BlockCategory.STEP and has_specific_title:
                # Put the heading in the step's name, because it would otherwise be lost.
                name = section.title
                is_intro = block.is_paragraph and block is section.blocks[0]
                if not is_intro:
                    name += ": " + derive_step_name(_get_action(block))
                classified = replace(classified, name=name)
            yield classified

    def _classify_guidance(self, section: Section) -> Iterator[ClassifiedBlock]:
        """Classify the blocks of a section without steps.

        A caption in the text can switch between reasons to roll back (CRITERIA) and reasons not to (WHEN_NOT).
        """
        role = section.role
        for block, label in _iter_labelled_blocks(section):
            if is_lead_in(block) and section.role in (Role.CRITERIA, Role.WHEN_NOT):
                label_role = detect_role(label)
                role = label_role if label_role in (Role.CRITERIA, Role.WHEN_NOT) else section.role
            yield _classify(block, self._categorise_guidance(block, role), section, label)

    def _categorise_guidance(self, block: Block, role: Role) -> BlockCategory:
        """Categorise a block of a section without steps, usually by the section's role."""
        if role is Role.EXCLUDED:
            return BlockCategory.OUT
        if role in (Role.BACKGROUND, Role.GROUP) or is_toc_entry(block) or _is_decision_row(block):
            return self._categorise_prose(block)
        has_action_column = any(ACTION_HEADER_RE.search(header) for header in block.headers)
        if role in (Role.CRITERIA, Role.WHEN_NOT) and has_action_column:
            # These roles list when to roll back or not to, but each row here names its own action, which may differ.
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
            return BlockCategory.NEEDED  # a warning in the introduction is a prerequisite
        if has_only_facts(block.text):  # lines such as “Duration: 5 minutes”; the summary paragraph may still follow
            return BlockCategory.SUMMARY
        is_plain_paragraph = block.kind is BlockKind.TEXT and not block.group and not is_lead_in(block)
        first_line, _, _ = block.text.partition("\n")
        if is_plain_paragraph and not FACT_RE.match(strip_markup(first_line)):
            self.expects_summary = False
            return BlockCategory.SUMMARY
        return BlockCategory.BACKGROUND


class _StepSegmenter:
    """Decides which blocks of a section start a step and which continue one."""

    def __init__(self, section: Section, *, starts_procedure: bool) -> None:
        self.starts_procedure = starts_procedure
        # An instruction is a numbered item, a command block or a row of a table of steps.
        blocks_with_subsections = (block for part in section.body for block in part.blocks)
        self.is_prose_only = not any(is_instruction(block) for block in blocks_with_subsections)
        own_instructions = [block for block in section.blocks if is_instruction(block)]
        self.last_instruction = own_instructions[-1] if own_instructions else None

        # A listing (table or code) or a paragraph may start the first step, unless it only introduces later steps.
        has_step_subsections = any(child.role in STEP_ROLES for child in section.sections)
        is_overview = starts_procedure and has_step_subsections
        prose_is_introduction = starts_procedure and not all(block.is_paragraph for block in section.blocks)
        self.may_open_with_listing = self.is_prose_only and not is_overview
        self.may_open_with_prose = not has_step_subsections and not prose_is_introduction

        self.opener: Block | None = None  # the block that started the current step
        self.awaits_instruction = False  # the current step has only its introduction so far
        self.label_category: BlockCategory | None = None  # set by a label such as “**When to use:**”
        self.label_group = -1  # first line of the list, table or code block under that label; -1 if there is none

    def classify(self, block: Block, following: Block | None) -> BlockCategory | None:
        """Return the block's category: STEP starts a step, PART continues one, and None means outside any step."""
        is_table_header = block.kind is BlockKind.HEAD
        group = block.group or block.first_line  # identifies its list, table or code block
        if self.label_category and group == self.label_group:  # a label such as “When to use:” introduced it
            return BlockCategory.HEADING if is_table_header else self.label_category
        if block.is_paragraph:
            return self._classify_paragraph(block, following)
        if is_table_header and is_step_table(block.headers):
            return BlockCategory.HEADING

        # In a section without numbered items or command blocks, the bullets are the instructions.
        is_implied_instruction = self.is_prose_only and block.kind is BlockKind.ITEM and not is_toc_entry(block)
        if is_instruction(block) or is_implied_instruction:
            return self._classify_instruction(block)
        if _is_decision_row(block):  # a table that maps severities to actions holds rules, not steps
            return None
        if self.opener:  # a step is open
            return BlockCategory.PART

        if self.may_open_with_listing:  # for lack of instructions, any table or code may start the first step
            if is_table_header:
                return BlockCategory.HEADING
            if block.kind in (BlockKind.CODE, BlockKind.ROW):
                return self._open_step(block)
        return None

    def _classify_instruction(self, block: Block) -> BlockCategory:
        """Add the instruction to the open step if it belongs there, otherwise start a new step."""
        if self.opener is None:
            return self._open_step(block)
        if self.awaits_instruction or _belongs_to(block, self.opener):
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

        introduces_checks = role is Role.VERIFICATION and is_lead_in(block) and following is not None
        # In a section without numbered items or command blocks, a paragraph that mentions a command is a step.
        is_implied_instruction = self.is_prose_only and find_commands(block.text)
        if introduces_checks or is_implied_instruction:
            return self._open_step(block, awaits_instruction=is_lead_in(block))
        if self.opener:  # a step is open, so the paragraph continues it
            return BlockCategory.PART
        if self.may_open_with_prose:
            return self._open_step(block, awaits_instruction=True)
        return None

    def _classify_introduction(self, block: Block, instruction: Block) -> BlockCategory | None:
        """Classify the paragraph before an instruction. It usually starts that instruction's step.

        PART continues the open step, WHEN says when to use the playbook, and None means outside any step.
        """
        has_open_step = self.opener is not None
        introduces_code = instruction.kind is BlockKind.CODE and not instruction.ordered
        announces_output = introduces_code and OUTPUT_RE.search(block.text)
        if has_open_step and announces_output and not find_effects(instruction.text):
            # The code rolls nothing back, so take it as sample output and let it join the open step too.
            self.awaits_instruction = True
            return BlockCategory.PART

        states_condition = CONDITIONAL_RE.search(block.text) or ALTERNATIVE_RE.match(block.text)
        is_code_caption = is_lead_in(block) and introduces_code
        is_list_caption = is_lead_in(block) and not introduces_code
        precedes_first_step = self.starts_procedure and not has_open_step
        if is_list_caption and not states_condition:
            return BlockCategory.HEADING
        if precedes_first_step and not is_code_caption:  # it is about the whole procedure
            return BlockCategory.WHEN if states_condition else None
        return self._open_step(block, awaits_instruction=True)

    def _apply_label(self, block: Block, following: Block | None, role: Role | None) -> BlockCategory | None:
        """Return the category for a guidance label such as “When to use:”, or None if the block is not one.

        If the label introduces the following list, remember the category for that list's blocks.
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

        # The label must not turn the section's only instruction, or commands to run, into guidance.
        is_only_instruction = following is self.last_instruction and not is_inside_step
        has_commands_to_run = role is not Role.BACKGROUND and find_commands(following.text)
        if is_only_instruction or has_commands_to_run:
            return None
        self.label_category = category
        self.label_group = following.group or following.first_line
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
    intro = [block.text for block in section.blocks[:1] if block.is_paragraph]
    return any(map(CONDITIONAL_RE.search, [section.title, *intro]))


def _is_decision_row(block: Block) -> bool:
    """Return True for a row of a decision table, which has columns for the severity and the action."""
    return any(map(SEVERITY_HEADER_RE.search, block.headers)) and any(map(ACTION_HEADER_RE.search, block.headers))


def _get_action(block: Block) -> str:
    return next((cell for cell in block.cells if not cell.strip(" .").isdigit()), block.text)
