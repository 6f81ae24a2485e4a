"""Assign a category to each block of a document. Structure takes precedence; keywords only identify sections."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace

from apps.playbooks.documents.blocks import Block, BlockKind
from apps.playbooks.documents.categories import TOPIC_CATEGORIES, BlockCategory, ClassifiedBlock
from apps.playbooks.documents.facts import FACT_RE, has_only_facts
from apps.playbooks.documents.procedures import (
    GUIDANCE_TOPICS,
    Section,
    find_procedures,
    has_alternatives,
    has_command,
    is_actionable,
    is_instruction,
    is_single_step,
    is_toc_entry,
    list_actionable_subsections,
    list_forward_subsections,
    list_numbered_steps,
)
from apps.playbooks.documents.step_segmenter import (
    ACTION_HEADER_RE,
    CHECKBOX_RE,
    WARNING_RE,
    StepSegmenter,
    get_plain_first_line,
    is_decision_row,
    is_lead_in,
    iter_labelled_blocks,
)
from apps.playbooks.documents.topics import OPTION_RE, SHARED_SECTION_RE, Topic, detect_topic


def classify_blocks(root: Section, corrections: Mapping[int, BlockCategory]) -> list[ClassifiedBlock]:
    """Return every block with its category, in document order. `corrections` overrides inferred categories."""
    section_overrides = {
        section.heading_line: corrections[section.heading_line]
        for section in root.walk()
        if section.heading and section.heading_line in corrections
    }
    procedure_sections = [section for section in find_procedures(root) if section.heading_line not in section_overrides]
    procedure_sections += [
        section for section in root.walk() if section_overrides.get(section.heading_line) is BlockCategory.PROCEDURE
    ]
    classified_blocks = _Classifier(
        {id(section) for section in procedure_sections or [root]}, section_overrides
    ).classify_section(root, (), in_procedure=False)
    return [
        classified
        if classified.block.first_line in section_overrides
        else replace(classified, category=corrections.get(classified.block.first_line, classified.category))
        for classified in classified_blocks
    ]


class _Classifier:
    """Classifies the sections in one pass, in document order."""

    def __init__(self, procedure_ids: set[int], section_overrides: Mapping[int, BlockCategory]) -> None:
        self.procedure_ids, self.procedure_seen = procedure_ids, False
        self.procedure_body_ids: set[int] = set()  # sections holding all steps of their parent procedure
        self.prose_step_ids: set[int] = set()  # numbered sections that are prose steps
        self.section_overrides = section_overrides  # user corrections
        self.expects_summary = True  # until a summary is found; reset for each procedure

    def classify_section(
        self, section: Section, heading_path: tuple[int, ...], *, in_procedure: bool
    ) -> Iterator[ClassifiedBlock]:
        """Yield the classified blocks of a section and its descendants."""
        heading_path = (*heading_path, section.heading_line)
        starts_procedure, override = id(section) in self.procedure_ids, self.section_overrides.get(section.heading_line)
        self.expects_summary = starts_procedure or (self.expects_summary and not self.procedure_seen)
        self.procedure_seen = self.procedure_seen or starts_procedure
        if override in (BlockCategory.STEP, BlockCategory.PART):
            yield from self._classify_single_step(section, heading_path, BlockCategory(override))
        elif override not in (None, BlockCategory.PROCEDURE, BlockCategory.HEADING):
            yield from self._classify_section_as(section, heading_path, BlockCategory(override))
        elif starts_procedure or self._contains_procedure(section):
            yield from self._classify_procedure(section, heading_path, starts_procedure=starts_procedure)
        elif id(section) in self.prose_step_ids:
            yield from self._classify_single_step(section, heading_path)
        elif section.topic in GUIDANCE_TOPICS and not is_actionable(section):
            yield from self._classify_guidance(section, heading_path)
        elif not (
            in_procedure or section.topic in (Topic.PROOF, *GUIDANCE_TOPICS) or SHARED_SECTION_RE.match(section.title)
        ):
            category = BlockCategory.OUT if is_actionable(section) else BlockCategory.BACKGROUND
            yield from self._classify_section_as(section, heading_path, category)
        elif override is None and is_single_step(section, in_procedure=in_procedure):
            yield from self._classify_single_step(section, heading_path)
        elif is_actionable(section):
            yield from self._classify_procedure(section, heading_path, starts_procedure=False, in_procedure=True)
        else:
            yield from self._classify_section_as(section, heading_path, BlockCategory.BACKGROUND)

    def _contains_procedure(self, section: Section) -> bool:
        return any(id(subsection) in self.procedure_ids for subsection in section.walk())

    def _classify_procedure(
        self, section: Section, heading_path: tuple[int, ...], *, starts_procedure: bool, in_procedure: bool = False
    ) -> Iterator[ClassifiedBlock]:
        """Classify a procedure, a part of one, or a section that contains several."""
        if section.heading:
            yield ClassifiedBlock(
                section.heading,
                BlockCategory.PROCEDURE if starts_procedure else BlockCategory.HEADING,
                heading_path,
                section.title,
            )
        has_steps = starts_procedure or in_procedure or any(is_instruction(block) for block in section.blocks)
        yield from (
            self._classify_steps(section, heading_path, starts_procedure=starts_procedure)
            if has_steps
            else self._classify_prose(section, heading_path)
        )
        forward_ids = {id(subsection) for subsection in list_forward_subsections(section)}
        if starts_procedure:
            step_sections = [
                subsection for subsection in list_actionable_subsections(section) if id(subsection) not in forward_ids
            ]
            if len(step_sections) == 1:
                self.procedure_body_ids.add(id(step_sections[0]))
        if starts_procedure or in_procedure:
            self.prose_step_ids |= {
                id(subsection) for subsection in list_numbered_steps(section) if not is_actionable(subsection)
            }
        alternatives = (
            [subsection for subsection in section.sections if OPTION_RE.match(subsection.title)]
            if has_alternatives(section)
            else []
        )
        for subsection in section.sections:
            if id(subsection) in forward_ids and subsection.heading_line not in self.section_overrides:
                yield from self._classify_section_as(
                    subsection, (*heading_path, subsection.heading_line), BlockCategory.OUT
                )
            elif subsection in alternatives:
                category = BlockCategory.STEP if subsection is alternatives[0] else BlockCategory.PART
                heading, *body = self._classify_single_step(
                    subsection, (*heading_path, subsection.heading_line), category
                )
                yield from (replace(heading, name=f"{section.title}: one of these ways"), *body)
            else:
                yield from self.classify_section(
                    subsection, heading_path, in_procedure=starts_procedure or in_procedure
                )

    def _classify_section_as(
        self, section: Section, heading_path: tuple[int, ...], category: BlockCategory
    ) -> Iterator[ClassifiedBlock]:
        """Yield a whole section under one category."""
        for subsection in section.walk():
            if subsection.heading:
                heading_category = (
                    category if category in (BlockCategory.BACKGROUND, BlockCategory.OUT) else BlockCategory.HEADING
                )
                yield ClassifiedBlock(
                    subsection.heading, heading_category, (*heading_path, subsection.heading_line), subsection.title
                )
            for block, label in iter_labelled_blocks(subsection):
                block_category = self._categorise_prose(block) if category is BlockCategory.BACKGROUND else category
                yield ClassifiedBlock(block, block_category, (*heading_path, subsection.heading_line), label)

    def _classify_single_step(
        self, section: Section, heading_path: tuple[int, ...], category: BlockCategory = BlockCategory.STEP
    ) -> Iterator[ClassifiedBlock]:
        assert section.heading is not None
        yield ClassifiedBlock(section.heading, category, heading_path, section.title)
        for subsection in section.walk():
            is_background = subsection is not section and subsection.topic is Topic.BACKGROUND
            subsection_path = (*heading_path, subsection.heading_line)
            if subsection is not section and subsection.heading:
                yield ClassifiedBlock(
                    subsection.heading,
                    BlockCategory.BACKGROUND if is_background else BlockCategory.PART,
                    subsection_path,
                    subsection.title,
                )
            for block in subsection.blocks:
                yield ClassifiedBlock(
                    block,
                    BlockCategory.BACKGROUND if is_background else BlockCategory.PART,
                    subsection_path,
                    subsection.title,
                )

    def _classify_prose(self, section: Section, heading_path: tuple[int, ...]) -> Iterator[ClassifiedBlock]:
        """Classify text that is outside any procedure and in a section without a topic."""
        for block, label in iter_labelled_blocks(section):
            yield ClassifiedBlock(block, self._categorise_prose(block), heading_path, label)

    def _categorise_prose(self, block: Block) -> BlockCategory:
        if is_toc_entry(block):
            return BlockCategory.OUT
        if is_decision_row(block):
            return BlockCategory.RULE if block.kind is BlockKind.ROW else BlockCategory.HEADING
        if WARNING_RE.match(block.text):
            return BlockCategory.NEEDED
        if CHECKBOX_RE.match(block.text) and block.kind is BlockKind.ITEM:
            return BlockCategory.AFTER
        if has_only_facts(block.text):
            return BlockCategory.SUMMARY
        first_line = get_plain_first_line(block.text)
        is_plain_prose = (
            block.kind is BlockKind.TEXT and not block.group and not is_lead_in(block) and not FACT_RE.match(first_line)
        )
        if self.expects_summary and is_plain_prose:
            self.expects_summary = False
            return BlockCategory.SUMMARY
        return BlockCategory.BACKGROUND

    def _classify_guidance(self, section: Section, heading_path: tuple[int, ...]) -> Iterator[ClassifiedBlock]:
        """Classify a guidance section and its subsections."""
        topic = section.topic or Topic.BACKGROUND
        if section.heading:
            category = BlockCategory.BACKGROUND if topic is Topic.BACKGROUND else BlockCategory.HEADING
            yield ClassifiedBlock(section.heading, category, heading_path, section.title)
        has_list = any(block.kind in (BlockKind.ITEM, BlockKind.ROW) for block in section.blocks)
        current_topic = topic
        for block, label in iter_labelled_blocks(section):
            if is_lead_in(block) and topic is not Topic.BACKGROUND and (has_list or topic is Topic.MESSAGES):
                current_topic = Topic.WHEN_NOT if detect_topic(block.text) is Topic.WHEN_NOT else topic
            yield ClassifiedBlock(
                block, self._categorise_guidance(block, current_topic, has_list=has_list), heading_path, label
            )
        for subsection in section.sections:
            yield from self.classify_section(subsection, heading_path, in_procedure=False)

    def _categorise_guidance(self, block: Block, topic: Topic, *, has_list: bool) -> BlockCategory:
        if is_toc_entry(block) or topic is Topic.BACKGROUND:
            return self._categorise_prose(block)
        if is_decision_row(block):
            return BlockCategory.RULE if block.kind is BlockKind.ROW else BlockCategory.HEADING
        if block.kind is BlockKind.HEAD:
            return BlockCategory.HEADING
        if is_lead_in(block) and (has_list or not FACT_RE.match(get_plain_first_line(block.text))):
            return BlockCategory.HEADING
        if topic is Topic.MESSAGES:
            return (
                BlockCategory.MESSAGE
                if block.kind in (BlockKind.CODE, BlockKind.ITEM) or "\n" in block.text
                else BlockCategory.HEADING
            )
        if topic is Topic.AFTER and has_command(block):
            return BlockCategory.STEP  # commands become steps, so they can be copied in the run
        if topic in (Topic.WHEN, Topic.WHEN_NOT) and any(map(ACTION_HEADER_RE.search, block.headers)):
            return BlockCategory.BACKGROUND  # a table of cases and their actions
        if topic is Topic.WHEN and block.ordered:
            return BlockCategory.BACKGROUND  # a numbered list describes actions, not conditions
        return TOPIC_CATEGORIES[topic]

    def _classify_steps(
        self, section: Section, heading_path: tuple[int, ...], *, starts_procedure: bool
    ) -> Iterator[ClassifiedBlock]:
        """Classify the blocks directly in a procedure section, excluding its subsections."""
        segmenter = StepSegmenter(section, starts_procedure=starts_procedure or id(section) in self.procedure_body_ids)
        for index, (block, label) in enumerate(iter_labelled_blocks(section)):
            next_block = section.blocks[index + 1] if index + 1 < len(section.blocks) else None
            category, step_name = segmenter.classify(block, next_block)
            yield ClassifiedBlock(
                block, self._categorise_prose(block) if category is None else category, heading_path, label, step_name
            )
