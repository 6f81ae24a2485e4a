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
    """Group a document's blocks into steps and pieces of guidance. `corrections` overrides categories by line."""
    entries: list[Entry] = []
    last_step: Entry | None = None
    for section, classified in _Classifier(index, corrections).classify(root):
        correction = corrections.get(classified.block.first_line, "")
        if correction and classified.block.kind is not BlockKind.HEADING:
            # A correction that is not a category says how to execute the block, which makes it a step.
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
        if classified.category is BlockCategory.STEP or correction:
            last_step = entries[-1]  # a corrected block keeps its continuation, even if it is no longer a step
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
        if section.heading is None or section in self.index.containers:
            return False
        if correction := self.corrections.get(section.line):  # the author's choice takes priority
            return correction != BlockCategory.HEADING

        # Splitting would separate instructions from the choice or condition that governs them.
        subsections = [child for child in section.sections if child.role in STEP_ROLES]
        has_only_alternatives = bool(subsections) and subsections == section.alternatives
        if section.role is Role.ALTERNATIVE or has_only_alternatives or _is_conditional(section):
            return True

        has_nested_instructions = any(child.has_instructions or child.is_numbered for child in subsections)
        has_instructions = section.has_instructions or has_nested_instructions
        is_numbered_step = section.role in (Role.STEPS, Role.SHARED) and section.is_numbered
        if is_numbered_step and not has_instructions:
            return True  # such as only a heading, or settings under subheadings
        if not section.blocks and not subsections:
            return False

        items_and_rows = [block for block in section.blocks if block.ordered or block.cells]
        listed_instructions = [block for block in items_and_rows if is_instruction(block)]
        has_list = len(listed_instructions) > 1
        if section.role is Role.STEPS and not section.is_step:
            return not subsections and not has_list
        # Under a heading that names a step, only numbered subsections are steps of their own.
        has_substeps = any(child.is_numbered for child in subsections) if section.is_step else bool(subsections)
        has_rollback_list = has_list and bool(section.own_effects)
        return not has_substeps and not has_rollback_list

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
        """Yield the blocks of `section` and its subsections as parts of `step`. Other subsections stay separate."""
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
        segmenter = _StepSegmenter(section, is_head=starts_procedure)
        has_specific_title = not starts_procedure and not is_generic_title(section.title)
        next_blocks = section.blocks[1:]
        for (block, label), next_block in zip_longest(_iter_labelled_blocks(section), next_blocks):
            category = segmenter.classify(block, next_block)
            if category is None:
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
        """Classify a section without steps. A lead-in can switch between when to roll back and when not to."""
        role = section.role
        for block, label in _iter_labelled_blocks(section):
            if is_lead_in(block) and section.role in (Role.CRITERIA, Role.WHEN_NOT):
                label_role = detect_role(label)
                role = label_role if label_role in (Role.CRITERIA, Role.WHEN_NOT) else section.role
            yield _classify(block, self._categorise_guidance(block, role), section, label)

    def _categorise_guidance(self, block: Block, role: Role) -> BlockCategory:
        if role is Role.EXCLUDED:
            return BlockCategory.OUT
        if role in (Role.BACKGROUND, Role.GROUP) or is_toc_entry(block) or _is_decision_row(block):
            return self._categorise_prose(block)
        has_action_column = any(ACTION_HEADER_RE.search(header) for header in block.headers)
        if role in (Role.CRITERIA, Role.WHEN_NOT) and has_action_column:
            return BlockCategory.BACKGROUND  # each row has its own action, which need not be a rollback
        return BlockCategory.HEADING if block.kind is BlockKind.HEAD else GUIDANCE_CATEGORIES[role]

    def _categorise_prose(self, block: Block) -> BlockCategory:
        """Categorise a block outside any step. The first plain paragraph becomes the summary, if one is expected."""
        if is_toc_entry(block):
            return BlockCategory.OUT
        if _is_decision_row(block):
            return BlockCategory.RULE if block.kind is BlockKind.ROW else BlockCategory.HEADING
        if not self.expects_summary:
            return BlockCategory.BACKGROUND

        if WARNING_RE.match(block.text) and not is_lead_in(block):
            return BlockCategory.NEEDED
        if has_only_facts(block.text):
            return BlockCategory.SUMMARY
        is_sentence = block.kind is BlockKind.TEXT and not block.group and not is_lead_in(block)
        first_line, _, _ = block.text.partition("\n")
        if is_sentence and not FACT_RE.match(strip_markup(first_line)):
            self.expects_summary = False
            return BlockCategory.SUMMARY
        return BlockCategory.BACKGROUND


class _StepSegmenter:
    """Decides which blocks of a section start a step and which continue one."""

    def __init__(self, section: Section, *, is_head: bool) -> None:
        self.is_head = is_head  # the section starts a procedure
        body_blocks = (block for part in section.body for block in part.blocks)
        self.is_prose_only = not any(is_instruction(block) for block in body_blocks)
        instructions = [block for block in section.blocks if is_instruction(block)]
        self.last_instruction = instructions[-1] if instructions else None

        # Whether a table, code block or paragraph that is not an instruction can start the first step.
        has_step_subsections = any(child.role in STEP_ROLES for child in section.sections)
        is_overview = is_head and has_step_subsections
        prose_is_introduction = is_head and not all(block.is_paragraph for block in section.blocks)
        self.may_open_with_listing = self.is_prose_only and not is_overview
        self.may_open_with_prose = not has_step_subsections and not prose_is_introduction

        self.opener: Block | None = None  # the block that started the current step
        self.awaits_instruction = False  # the current step has only its introduction so far
        self.label_category: BlockCategory | None = None  # set by a label such as “**When to use:**”
        self.label_group = -1  # the list, table or code block that the label introduces

    def classify(self, block: Block, following: Block | None) -> BlockCategory | None:
        """Return whether the block starts a step, continues one (PART) or is guidance. None means outside any step."""
        group = block.group or block.first_line  # identifies its list, table or code block
        if self.label_category and group == self.label_group:  # a label such as “When to use:” introduced it
            return BlockCategory.HEADING if block.kind is BlockKind.HEAD else self.label_category
        if block.is_paragraph:
            return self._classify_paragraph(block, following)
        if block.kind is BlockKind.HEAD and is_step_table(block.headers):
            return BlockCategory.HEADING
        # Without explicit instructions in the section, its list items take their place.
        is_implied_instruction = self.is_prose_only and block.kind is BlockKind.ITEM and not is_toc_entry(block)
        if is_instruction(block) or is_implied_instruction:
            return self._classify_instruction(block)
        if _is_decision_row(block):
            return None
        if self.opener:  # a step is open
            return BlockCategory.PART
        if not self.may_open_with_listing:
            return None
        if block.kind is BlockKind.HEAD:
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
        if self.is_head and has_only_facts(block.text):
            return BlockCategory.SUMMARY

        role = _detect_label_role(block)
        guidance_category = self._apply_label(block, following, role)
        if guidance_category:
            return guidance_category
        if following is not None and is_instruction(following):
            return self._classify_introduction(block, following)

        introduces_checks = role is Role.VERIFICATION and is_lead_in(block) and following is not None
        is_implied_instruction = self.is_prose_only and find_commands(block.text)
        if introduces_checks or is_implied_instruction:
            return self._open_step(block, awaits_instruction=is_lead_in(block))
        if self.opener:  # a step is open
            return BlockCategory.PART
        if self.may_open_with_prose:
            return self._open_step(block, awaits_instruction=True)
        return None

    def _classify_introduction(self, block: Block, instruction: Block) -> BlockCategory | None:
        """Classify the paragraph before an instruction. It usually starts that instruction's step."""
        has_open_step = self.opener is not None
        introduces_code = instruction.kind is BlockKind.CODE and not instruction.ordered
        announces_output = introduces_code and OUTPUT_RE.search(block.text)
        if has_open_step and announces_output and not find_effects(instruction.text):
            self.awaits_instruction = True  # the code is sample output, so it joins the open step too
            return BlockCategory.PART

        states_condition = CONDITIONAL_RE.search(block.text) or ALTERNATIVE_RE.match(block.text)
        is_code_caption = is_lead_in(block) and introduces_code
        is_list_caption = is_lead_in(block) and not introduces_code
        precedes_first_step = self.is_head and not has_open_step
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
        if not is_lead_in(block):  # the text follows in the same paragraph: “**When to use**: …”
            is_inside_step = self.opener is not None  # there, a warning stays with the step
            return None if is_inside_step or role is Role.BACKGROUND else category
        if following is None:
            return None

        # The label must not turn the section's only instruction, or commands to run, into guidance.
        is_only_instruction = following is self.last_instruction and not self.opener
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
    """Return the role that a paragraph's bold label names, or that its whole text names if it is a lead-in."""
    if label := BOLD_LABEL_RE.match(block.text):
        return detect_role(clean_title(label[1]))
    return detect_role(clean_title(block.text)) if is_lead_in(block) else None


def _classify(block: Block, category: BlockCategory, section: Section, label: str = "") -> ClassifiedBlock:
    return ClassifiedBlock(block, category, tuple(ancestor.line for ancestor in section.path), label or section.title)


def _iter_labelled_blocks(section: Section) -> Iterator[tuple[Block, str]]:
    """Yield each block with its label: the latest lead-in, or else the section's title."""
    label = section.title
    for block in section.blocks:
        if is_lead_in(block):
            label = clean_title(block.text)
        yield block, label


def _belongs_to(instruction: Block, opener: Block) -> bool:
    """Return True if the instruction continues the step that `opener` began: its code, a prohibition or a variant."""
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
