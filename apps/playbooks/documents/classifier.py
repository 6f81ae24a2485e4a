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
    """Return the entries of a document. `corrections` overrides the category of a block by its first line."""
    entries: list[Entry] = []
    last_step: Entry | None = None
    for section, classified in _Classifier(index, corrections).classify(root):
        correction = corrections.get(classified.block.first_line, "")
        if correction and classified.block.kind is not BlockKind.HEADING:  # choosing an executor makes it a step
            category = BlockCategory(correction) if correction in set(BlockCategory) else BlockCategory.STEP
            classified = replace(classified, category=category)
        previous = entries[-1] if entries and correction == BlockCategory.PART else last_step
        if classified.category is BlockCategory.PART and previous:
            previous.blocks.append(classified)
            continue
        entries.append(Entry(section, [classified]))
        if classified.category is BlockCategory.STEP or correction:
            last_step = entries[-1]  # what continued a corrected block follows it
    return entries


@dataclass
class _Classifier:
    index: ProcedureIndex
    corrections: Mapping[int, str]
    expects_summary: bool = True

    def classify(self, section: Section) -> Iterator[tuple[Section, ClassifiedBlock]]:
        """Yield the blocks of a subtree with the section that each belongs to."""
        is_head = section in self.index.heads
        if section.role in STEP_ROLES and not is_head and self._is_single_step(section):
            yield from self._classify_single_step(section)
            return
        if section.heading:
            is_text = section.role in (Role.BACKGROUND, Role.EXCLUDED)
            category = GUIDANCE_CATEGORIES[section.role] if is_text else BlockCategory.HEADING
            yield section, _classify(section.heading, BlockCategory.PROCEDURE if is_head else category, section)
        self.expects_summary = is_head or (self.expects_summary and section.role not in STEP_ROLES)
        blocks = self._classify_steps(section) if section.role in STEP_ROLES else self._classify_guidance(section)
        yield from ((section, classified) for classified in blocks)
        self.expects_summary = self.expects_summary and not is_head
        for child in section.sections:
            yield from self.classify(child)

    def _is_single_step(self, section: Section) -> bool:
        """Return True if a part of a procedure is one step, named by its heading."""
        if section.heading is None or section in self.index.containers:
            return False
        if correction := self.corrections.get(section.line):
            return correction != BlockCategory.HEADING
        parts = [child for child in section.sections if child.role in STEP_ROLES]
        if section.role is Role.ALTERNATIVE or (parts and parts == section.alternatives) or _is_conditional(section):
            return True
        has_instructions = section.has_instructions or any(part.has_instructions or part.is_numbered for part in parts)
        if section.role in (Role.STEPS, Role.SHARED) and section.is_numbered and not has_instructions:
            return True  # such as only a heading, or settings under subheadings
        has_list = sum(is_instruction(block) and bool(block.ordered or block.cells) for block in section.blocks) > 1
        if section.role is Role.STEPS and not section.is_step:
            return bool(section.blocks) and not parts and not has_list
        has_substeps = any(part.is_numbered or not section.is_step for part in parts)
        has_rollback_list = has_list and bool(section.own_effects)
        return bool(section.blocks or parts) and not has_substeps and not has_rollback_list

    def _classify_single_step(self, section: Section) -> Iterator[tuple[Section, ClassifiedBlock]]:
        """Yield a subtree as one step. Alternatives that are not expanded share a step that offers the choice."""
        assert section.heading is not None
        assert section.parent is not None
        group = section.parent.alternatives if section.role is Role.ALTERNATIVE else []
        is_first = not group or group[0] is section
        continues = not is_first or self.corrections.get(section.line) == BlockCategory.PART
        heading = _classify(section.heading, BlockCategory.PART if continues else BlockCategory.STEP, section)
        name = f"Choose one: {' or '.join(option.title for option in group)}" if is_first and len(group) > 1 else ""
        yield section, replace(heading, name=name)
        yield from self._classify_step_body(section, section)

    def _classify_step_body(self, step: Section, section: Section) -> Iterator[tuple[Section, ClassifiedBlock]]:
        yield from ((step, _classify(block, BlockCategory.PART, section)) for block in section.blocks)
        for child in section.sections:
            if child.heading and child.role in STEP_ROLES:
                yield step, _classify(child.heading, BlockCategory.PART, child)
                yield from self._classify_step_body(step, child)
            else:
                yield from self.classify(child)

    def _classify_steps(self, section: Section) -> Iterator[ClassifiedBlock]:
        """Classify the text of a procedure, or of a part with several steps, without its subsections."""
        is_head = section in self.index.heads
        segmenter = _StepSegmenter(section, is_head=is_head)
        has_specific_title = not is_head and not is_generic_title(section.title)
        for (block, label), following in zip_longest(_iter_labelled_blocks(section), section.blocks[1:]):
            category = segmenter.classify(block, following) or self._categorise_prose(block)
            classified = _classify(block, category, section, label)
            if category is BlockCategory.STEP and has_specific_title:  # the heading would otherwise be lost
                is_intro = block.is_paragraph and block is section.blocks[0]
                name = section.title if is_intro else f"{section.title}: {derive_step_name(_get_action(block))}"
                classified = replace(classified, name=name)
            yield classified

    def _classify_guidance(self, section: Section) -> Iterator[ClassifiedBlock]:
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
        if role in (Role.CRITERIA, Role.WHEN_NOT) and any(map(ACTION_HEADER_RE.search, block.headers)):
            return BlockCategory.BACKGROUND  # not every row calls for a rollback
        return BlockCategory.HEADING if block.kind is BlockKind.HEAD else GUIDANCE_CATEGORIES[role]

    def _categorise_prose(self, block: Block) -> BlockCategory:
        if is_toc_entry(block):
            return BlockCategory.OUT
        if _is_decision_row(block):
            return BlockCategory.RULE if block.kind is BlockKind.ROW else BlockCategory.HEADING
        if self.expects_summary and WARNING_RE.match(block.text) and not is_lead_in(block):
            return BlockCategory.NEEDED
        if self.expects_summary and has_only_facts(block.text):
            return BlockCategory.SUMMARY
        is_sentence = block.kind is BlockKind.TEXT and not block.group and not is_lead_in(block)
        if self.expects_summary and is_sentence and not FACT_RE.match(strip_markup(block.text.partition("\n")[0])):
            self.expects_summary = False
            return BlockCategory.SUMMARY
        return BlockCategory.BACKGROUND


class _StepSegmenter:
    """Decides which blocks of a section start a step and which continue one."""

    def __init__(self, section: Section, *, is_head: bool) -> None:
        self.is_head = is_head
        self.is_prose_only = not any(is_instruction(block) for part in section.body for block in part.blocks)
        has_parts = any(child.role in STEP_ROLES for child in section.sections)
        has_introduction = is_head and not all(block.is_paragraph for block in section.blocks)
        self.may_open_with_listing = self.is_prose_only and not (is_head and has_parts)  # a table or any code
        self.may_open_with_prose = not has_parts and not has_introduction
        self.last_instruction = next(filter(is_instruction, reversed(section.blocks)), None)
        self.opener: Block | None = None  # the block that started the current step
        self.awaits_instruction = False  # the current step has only its introduction so far
        self.label_category: BlockCategory | None = None  # set by a label such as “**When to use:**”
        self.label_group = -1  # the list, table or code block that the label introduces

    def classify(self, block: Block, following: Block | None) -> BlockCategory | None:
        """Return the block's category, or None for prose outside any step."""
        if self.label_category and (block.group or block.first_line) == self.label_group:
            return BlockCategory.HEADING if block.kind is BlockKind.HEAD else self.label_category
        if block.is_paragraph:
            return self._classify_paragraph(block, following)
        if block.kind is BlockKind.HEAD and is_step_table(block.headers):
            return BlockCategory.HEADING
        if is_instruction(block) or (self.is_prose_only and block.kind is BlockKind.ITEM and not is_toc_entry(block)):
            return self._classify_instruction(block)
        if _is_decision_row(block):
            return None
        if self.opener:
            return BlockCategory.PART
        if not self.may_open_with_listing:
            return None
        if block.kind is BlockKind.HEAD:
            return BlockCategory.HEADING
        return self._open_step(block) if block.kind in (BlockKind.CODE, BlockKind.ROW) else None

    def _classify_instruction(self, block: Block) -> BlockCategory:
        if self.opener and (self.awaits_instruction or _belongs_to(block, self.opener)):
            self.awaits_instruction = False
            return BlockCategory.PART
        return self._open_step(block)

    def _classify_paragraph(self, block: Block, following: Block | None) -> BlockCategory | None:
        if self.is_head and has_only_facts(block.text):
            return BlockCategory.SUMMARY
        label = BOLD_LABEL_RE.match(block.text)
        title = label[1] if label else block.text
        role = detect_role(clean_title(title)) if label or is_lead_in(block) else None
        if category := self._apply_label(block, following, role):
            return category
        if following is not None and is_instruction(following):
            return self._classify_introduction(block, following)
        introduces_checks = role is Role.VERIFICATION and is_lead_in(block) and following is not None
        if introduces_checks or (self.is_prose_only and find_commands(block.text)):
            return self._open_step(block, awaits_instruction=is_lead_in(block))
        if self.opener:
            return BlockCategory.PART
        return self._open_step(block, awaits_instruction=True) if self.may_open_with_prose else None

    def _classify_introduction(self, block: Block, instruction: Block) -> BlockCategory | None:
        """Classify the paragraph before an instruction."""
        introduces_code = instruction.kind is BlockKind.CODE and not instruction.ordered
        is_case = CONDITIONAL_RE.search(block.text) or ALTERNATIVE_RE.match(block.text)
        if self.opener and introduces_code and OUTPUT_RE.search(block.text) and not find_effects(instruction.text):
            self.awaits_instruction = True  # sample output of the current step
            return BlockCategory.PART
        is_preamble = self.is_head and not self.opener and not (introduces_code and is_lead_in(block))
        if is_preamble and is_case:
            return BlockCategory.WHEN
        if is_lead_in(block) and not introduces_code and not is_case:
            return BlockCategory.HEADING
        return None if is_preamble else self._open_step(block, awaits_instruction=True)

    def _apply_label(self, block: Block, following: Block | None, role: Role | None) -> BlockCategory | None:
        """Return the category of a label that marks guidance, and apply it to the list that the label introduces."""
        if role is None or role not in GUIDANCE_CATEGORIES:
            return None
        category = GUIDANCE_CATEGORIES[role]
        if not is_lead_in(block):  # “**When to use**: …”; inside a step, a warning stays with the step
            return None if self.opener or role is Role.BACKGROUND else category
        is_only_instruction = following is self.last_instruction and not self.opener
        if following is None or is_only_instruction or (role is not Role.BACKGROUND and find_commands(following.text)):
            return None
        self.label_category, self.label_group = category, following.group or following.first_line
        return category

    def _open_step(self, block: Block, *, awaits_instruction: bool = False) -> BlockCategory:
        self.opener, self.awaits_instruction = block, awaits_instruction
        return BlockCategory.STEP


def _classify(block: Block, category: BlockCategory, section: Section, label: str = "") -> ClassifiedBlock:
    return ClassifiedBlock(block, category, tuple(ancestor.line for ancestor in section.path), label or section.title)


def _iter_labelled_blocks(section: Section) -> Iterator[tuple[Block, str]]:
    """Yield each block with its label: the latest lead-in, or else the section's title."""
    label = section.title
    for block in section.blocks:
        label = clean_title(block.text) if is_lead_in(block) else label
        yield block, label


def _belongs_to(instruction: Block, opener: Block) -> bool:
    """Return True for a numbered step's code, a prohibition, or another way to perform the step."""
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
