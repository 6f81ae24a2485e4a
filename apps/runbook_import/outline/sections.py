"""The outline of a runbook: a tree of sections, with the facts about each that decide its role."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from itertools import pairwise

from apps.playbooks.commands import assess, changes_something, find_commands, parse
from apps.runbook_import.outline.instructions import Effect, find_rollback_effects, is_instruction, is_lead_in
from apps.runbook_import.outline.roles import GUIDANCE_CATEGORIES, Role
from apps.runbook_import.outline.topics import (
    FALLBACK_RE,
    NUMBER_PREFIX_RE,
    OPTION_RE,
    ROLLBACK_RE,
    STEP_PREFIX_RE,
    WAYS_RE,
    clean_title,
    detect_role,
    strip_markup,
)
from apps.runbook_import.text.blocks import BOLD_LABEL_RE, Block, BlockKind

END_OF_DOCUMENT = 1 << 30
COMMAND_NAME_WORDS = 2
LABEL_LEVEL = 7  # below every Markdown heading
CLOSING_ROLES = (Role.VERIFICATION, Role.CHECKLIST)
OPTION_PREFIX_RE = re.compile(r"^[^\W\d]{1,12} ?#?(?:[0-9]{1,2}| [A-Za-z]) ?[:.–—-]\s*")
CODE_RE = re.compile(r"```|~~~|`[a-z][^\s`]* [^`\n]+`")  # may be a command of a program that is not recognised
NAME_SUFFIX_RE = re.compile(r"(?<=\w) ?\([^()]*\)$|(?<=\w) (?:steps|workflow)$", re.IGNORECASE)


@dataclass(eq=False)
class Section:
    """A heading or label and its content. The root section has neither."""

    heading: Block | None = None
    parent: Section | None = field(default=None, repr=False)
    blocks: list[Block] = field(default_factory=list)
    sections: list[Section] = field(default_factory=list)
    role: Role = Role.BACKGROUND

    @property
    def line(self) -> int:
        """The heading's line number, or 0 for the root section."""
        return self.heading.first_line if self.heading else 0

    @cached_property
    def lines(self) -> range:
        """The line numbers of the section and its subsections."""
        if self.sections:
            return range(self.line, self.sections[-1].lines.stop)
        last_block = self.blocks[-1] if self.blocks else self.heading
        last_line = last_block.last_line if last_block else 0
        return range(self.line, last_line + 1)

    @cached_property
    def full_title(self) -> str:
        """The heading as plain text, with its numbering."""
        return strip_markup(self.heading.text) if self.heading else ""

    @cached_property
    def title(self) -> str:
        """The heading as plain text, without its numbering."""
        return clean_title(self.full_title)

    @property
    def qualified_title(self) -> str:
        """The full title. A label such as “Verify:” tends to repeat, so it follows its section's title."""
        is_label = self.heading is not None and self.heading.level >= LABEL_LEVEL
        if is_label and self.parent and not self.parent.is_document:
            return f"{self.parent.full_title} › {self.full_title}"
        return self.full_title or "Untitled section"

    @property
    def short_title(self) -> str:
        """The title as a name, without “Option B:” before it or “(recommended)” after it."""
        return OPTION_PREFIX_RE.sub("", NAME_SUFFIX_RE.sub("", self.title)) or self.title

    @cached_property
    def path(self) -> tuple[Section, ...]:
        """The root section, the enclosing sections and this one."""
        return (*self.parent.path, self) if self.parent else (self,)

    @cached_property
    def is_document(self) -> bool:
        """True for the root section, and for a title that holds the whole document."""
        if self.parent is None:
            return True
        is_top_level = self.parent.parent is None
        return is_top_level and self.parent.filled_sections == [self]

    @cached_property
    def filled_sections(self) -> list[Section]:
        """The subsections that are more than a heading."""
        return [section for section in self.sections if section.blocks or section.sections]

    @property
    def is_step(self) -> bool:
        """True if the heading calls it a step, as in “Step 2”."""
        return bool(STEP_PREFIX_RE.match(self.full_title))

    @property
    def is_numbered(self) -> bool:
        return self.is_step or bool(NUMBER_PREFIX_RE.match(self.full_title))

    @property
    def is_subchapter(self) -> bool:
        """True for a number such as 4.2, which says nothing about order."""
        return bool(re.match(r"[0-9]+[.-][0-9]", self.full_title))

    @cached_property
    def has_rollback_subsection(self) -> bool:
        return any(map(has_rollback_title, self.sections))

    @property
    def is_option(self) -> bool:
        """True if the heading calls it one of several ways, as in “Option B”, “Step 3b” or “Via the console”."""
        return bool(OPTION_RE.match(self.title) or OPTION_RE.match(self.full_title))

    @cached_property
    def title_role(self) -> Role | None:
        """The section's purpose, such as verification or background, if its heading's keywords indicate one."""
        # Keywords mean nothing in the document's own title, or in a heading such as “Step 3: Verify” or “Option B”.
        if self.is_document or self.is_step or self.is_option:
            return None
        role = detect_role(self.title)

        # A “Testing” chapter with explanatory subsections is about practising rollbacks, not verifying one.
        is_testing_chapter = role is Role.VERIFICATION and self.title.lower().startswith("test")
        if is_testing_chapter and any(child.title_role is Role.BACKGROUND for child in self.sections):
            return Role.BACKGROUND

        # A “Rollback checklist” whose commands roll something back may be the procedure itself.
        is_rollback_checklist = role is Role.CHECKLIST and has_rollback_title(self)
        if is_rollback_checklist and self.rollback_effects:
            return None
        return role

    @property
    def guidance_role(self) -> Role | None:
        """The role that the heading's keywords indicate, if it is one without steps."""
        return self.title_role if self.title_role in GUIDANCE_CATEGORIES else None

    @cached_property
    def procedure_sections(self) -> tuple[Section, ...]:
        """The sections that make up this procedure: itself and its descendants, without contacts or background."""
        # `title_role` would miss a heading such as “Step 3: Verify”.
        is_verification = not self.is_document and detect_role(self.title) is Role.VERIFICATION
        included_roles = [None, Role.STEPS, Role.VERIFICATION]  # None: the heading indicates no role
        if is_verification:  # a checklist under “Verification” lists the checks to perform
            included_roles.append(Role.CHECKLIST)
        sections = [self]
        for child in self.sections:
            if child.title_role in included_roles:
                sections.extend(child.procedure_sections)
        return tuple(sections)

    @cached_property
    def text(self) -> str:
        """The Markdown of this section without its subsections."""
        return "\n\n".join(block.text for block in self.blocks)

    @cached_property
    def has_own_instructions(self) -> bool:
        """True if the section's own text, without its subsections, tells the reader what to do."""
        if any(is_instruction(block) for block in self.blocks):
            is_list_of_options = not self.has_own_commands and WAYS_RE.search(self.title)  # “Options”, “Methods” etc.
            return not is_list_of_options

        # No block looks like an instruction, so accept weaker evidence depending on the heading.
        if self.is_step or self.is_option:  # under “Step 2” or “Option B”, any text counts
            return bool(self.blocks)
        if self.title_role is Role.STEPS:
            return self.has_own_list or self.has_own_commands

        siblings = self.parent.sections if self.parent else []
        is_one_of_several_rollback_methods = self.own_rollback_effects and any(
            sibling.rollback_effects for sibling in siblings if sibling is not self
        )
        if is_one_of_several_rollback_methods:
            return True
        return bool(ROLLBACK_RE.search(self.title)) and self.has_own_commands

    @property
    def has_own_list(self) -> bool:
        return any(block.kind is BlockKind.ITEM for block in self.blocks)

    @cached_property
    def has_own_commands(self) -> bool:
        return bool(find_commands(self.text))

    @cached_property
    def bold_parts(self) -> list[Section]:
        """The parts of its own text that start with a bold line. They join the tree only if they are given a role."""
        return _build_subsections(self, _find_bold_lines(self.blocks), LABEL_LEVEL)

    @cached_property
    def command_owners(self) -> dict[int, Section]:
        """Map the line of each own block with commands to this section, or to its bold part if several have any."""
        owners = {
            block.first_line: part
            for part in (self, *self.bold_parts)
            for block in (part.heading, *part.blocks)
            if block and (CODE_RE.search(block.text) or find_commands(block.text))
        }
        return owners if len(set(owners.values())) > 1 else dict.fromkeys(owners, self)

    @cached_property
    def own_rollback_effects(self) -> frozenset[Effect]:
        return frozenset().union(*(find_rollback_effects(block.text) for block in self.blocks))

    @cached_property
    def has_instructions(self) -> bool:
        return any(section.has_own_instructions for section in self.procedure_sections)

    @cached_property
    def has_commands(self) -> bool:
        return any(section.has_own_commands for section in self.procedure_sections)

    @cached_property
    def rollback_effects(self) -> frozenset[Effect]:
        """What its commands roll back."""
        return frozenset().union(*(section.own_rollback_effects for section in self.procedure_sections))

    @cached_property
    def command_names(self) -> frozenset[str]:
        """The first words, such as `gh workflow`, of its commands that change something."""
        names = set()
        for line in find_commands(self.text):
            for command in parse(line):
                if not command.is_read_only:
                    first_words = command.text.split()[:COMMAND_NAME_WORDS]
                    names.add(" ".join(first_words))
        return frozenset(names)

    @cached_property
    def is_read_only(self) -> bool:
        return not any(changes_something(section.text) for section in self.procedure_sections)

    @cached_property
    def is_safe_to_share(self) -> bool:
        """True if its own commands neither roll back nor destroy anything."""
        return not self.own_rollback_effects and not assess(self.text).destructive

    @cached_property
    def alternatives(self) -> list[Section]:
        """The subsections that exclude each other. Valid once the roles are assigned."""
        return [section for section in self.sections if section.role is Role.ALTERNATIVE]

    def walk(self) -> Iterator[Section]:
        """Yield this section and its descendants in document order."""
        yield self
        for section in self.sections:
            yield from section.walk()


def build_section_tree(blocks: Sequence[Block], details_ends: Mapping[int, int], roles: Collection[int]) -> Section:
    """Nest Markdown blocks under their headings and bold labels, and return the root section.

    `details_ends` maps the first line of each collapsed `<details>` section to its last line. `roles` has the lines
    that the author gave a role. A bold line among them always starts a section.
    """
    root = Section()
    current = root
    for block in blocks:
        while current.parent and _ends_before(current, block, details_ends):
            current = current.parent
        if block.kind is BlockKind.HEADING:
            subsection = Section(heading=block, parent=current)
            current.sections.append(subsection)
            current = subsection
        else:
            current.blocks.append(block)

    for section in list(root.walk()):
        _split_at_labels(section, LABEL_LEVEL)
    for section in list(root.walk()):
        starts = [index for index in _find_bold_lines(section.blocks) if section.blocks[index].first_line in roles]
        _split(section, starts, LABEL_LEVEL)
    return root


def _ends_before(section: Section, block: Block, details_ends: Mapping[int, int]) -> bool:
    """Return True if the block is past the section's `</details>`, or is a heading of the same or a higher rank."""
    assert section.heading is not None
    if block.first_line > details_ends.get(section.line, END_OF_DOCUMENT):
        return True
    return block.kind is BlockKind.HEADING and block.level <= section.heading.level


def _split_at_labels(section: Section, level: int) -> None:
    """Turn labels such as “**Option A**” into subsections if they divide the section as headings would."""
    if level <= LABEL_LEVEL + 1:  # labels nest at most two deep
        for subsection in _split(section, _find_label_starts(section.blocks), level):
            _split_at_labels(subsection, level + 1)


def _split(section: Section, starts: Sequence[int], level: int) -> list[Section]:
    """Move the blocks from each index in `starts` into a new subsection, and return those subsections."""
    subsections = _build_subsections(section, starts, level)
    section.blocks = section.blocks[: min(starts, default=None)]
    section.sections = subsections + section.sections
    return subsections


def _build_subsections(section: Section, starts: Sequence[int], level: int) -> list[Section]:
    subsections = []
    for start, stop in pairwise([*starts, len(section.blocks)]):
        label, *content = section.blocks[start:stop]
        heading = replace(label, kind=BlockKind.HEADING, level=level)
        subsections.append(Section(heading, parent=section, blocks=content))
    return subsections


def _find_bold_lines(blocks: Sequence[Block]) -> list[int]:
    return [index for index, block in enumerate(blocks) if is_lead_in(block) and block.text.startswith(("**", "__"))]


def _find_label_starts(blocks: Sequence[Block]) -> list[int]:
    """Return the indexes of the blocks that act as subheadings, such as “**Step 1**” or “Option A:”."""
    one_liners = {
        index: strip_markup(block.text)
        for index, block in enumerate(blocks)
        if block.is_paragraph and "\n" not in block.text
    }
    # A label is a line that only introduces what follows. “Step 1” counts on any line, but “1.” only on a label.
    labels = {index: text for index, text in one_liners.items() if is_lead_in(blocks[index])}
    step_indexes = [index for index, text in one_liners.items() if STEP_PREFIX_RE.match(text)]
    if not step_indexes:
        step_indexes = [index for index, text in labels.items() if NUMBER_PREFIX_RE.match(text)]
    option_indexes = [index for index, text in labels.items() if OPTION_RE.match(text)]

    # Split at the outer level: the options if they come first, and otherwise the steps.
    options_come_first = option_indexes < step_indexes  # both lists are in document order
    options_contain_steps = len(option_indexes) > 1 and options_come_first
    if len(step_indexes) > 1 and not options_contain_steps:
        return step_indexes
    return _find_option_starts(blocks, labels, option_indexes)


def _find_option_starts(blocks: Sequence[Block], labels: Mapping[int, str], option_indexes: list[int]) -> list[int]:
    """Return the indexes of the blocks that start each alternative procedure, and any checks shared by all of them.

    `labels` has the possible subheadings by block index. Those at `option_indexes` read like “Option A”.
    """
    roles = {index: detect_role(clean_title(title)) for index, title in labels.items()}
    if len(option_indexes) >= 2:
        option_starts = option_indexes
    else:  # look for options with other titles, such as “Via the CLI”
        possible_titles = [index for index in labels if roles[index] in (None, Role.STEPS)]  # not “Contacts” etc.
        option_starts = _find_instruction_titles(blocks, possible_titles)
    if not option_starts:
        return []

    # Labels such as “Verification” start sections of their own only if none of them lies between two options.
    check_starts = [index for index in labels if index > option_starts[0] and roles[index] in CLOSING_ROLES]
    checks_follow_last_option = all(index > option_starts[-1] for index in check_starts)
    return option_starts + check_starts if checks_follow_last_option else option_starts


def _find_instruction_titles(blocks: Sequence[Block], label_indexes: Sequence[int]) -> list[int]:
    """Return the indexes of the labels, such as “**Via the CLI**”, that start separate sets of instructions."""
    indexes = [index for index in label_indexes if _introduces_instructions(blocks, index)]
    if len(indexes) != 1:
        return indexes

    # A single label counts only if there is another procedure above it, without a label of its own.
    [label_index] = indexes
    earlier_blocks = blocks[:label_index]
    follows_rollback_commands = any(find_rollback_effects(block.text) for block in earlier_blocks)
    is_fallback = FALLBACK_RE.match(strip_markup(blocks[label_index].text))  # “Alternatively”, “Last resort” etc.
    is_fallback_for_earlier_steps = is_fallback and any(is_instruction(block) for block in earlier_blocks)
    follows_other_procedure = follows_rollback_commands or is_fallback_for_earlier_steps
    return indexes if follows_other_procedure else []


def _introduces_instructions(blocks: Sequence[Block], index: int) -> bool:
    """Return True if the label at `index` is bold and precedes instructions, or precedes a new numbered list."""
    label = blocks[index].text
    next_blocks = blocks[index + 1 : index + 3]  # at most an introduction and the first instruction
    if not next_blocks:
        return False

    # A label about a rollback or a fallback may have one introductory paragraph before its instructions.
    has_intro = next_blocks[0].is_paragraph and not BOLD_LABEL_RE.match(next_blocks[0].text)
    allows_intro = ROLLBACK_RE.search(label) or FALLBACK_RE.search(label)
    content = next_blocks[1:] if has_intro and allows_intro else next_blocks
    if not content or not is_instruction(content[0]):
        return False
    is_bold = label.startswith(("**", "__"))
    starts_numbered_list = content[0].number == 1
    return is_bold or starts_numbered_list


def has_rollback_title(section: Section) -> bool:
    """Return True if the heading mentions a rollback other than as in “Before the rollback”."""
    return bool(ROLLBACK_RE.search(re.sub(r"(?i)\b(?:pre|post|before|after|during)\b.*", "", section.title)))
