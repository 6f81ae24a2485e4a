"""Builds a draft step from document blocks: a manual step, or the action that the author chose to replace it."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from itertools import groupby
from typing import Any

from apps.playbooks.commands import (
    NO_SURROUNDINGS,
    Assessment,
    CoveredStep,
    NearbyStep,
    Offer,
    Script,
    Surroundings,
    apply_offer,
    assess,
    build_requested_offer,
    find_offers,
    is_command,
    remove_covered,
)
from apps.playbooks.file_format import MAX_NAME_LENGTH
from apps.playbooks.printing import CHECKBOX_RE
from apps.runbook_import.extraction.placeholders import BlankConverter
from apps.runbook_import.outline.categories import BlockCategory, ClassifiedBlock
from apps.runbook_import.outline.choices import DESTRUCTIVE, MANUAL_CHOICE, RESTORES
from apps.runbook_import.outline.instructions import Effect, find_rollback_effects
from apps.runbook_import.outline.roles import Role
from apps.runbook_import.outline.topics import (
    CONDITIONAL_RE,
    NEGATION_RE,
    PREPARATION_RE,
    ROLLBACK_RE,
    STEP_PREFIX_RE,
    clean_title,
    detect_role,
    remove_inline_markup,
)
from apps.runbook_import.text.blocks import ALTERNATIVE_COMMENT_RE, Block, BlockKind
from apps.runbook_import.text.plain_text import LEADING_SYMBOLS_RE
from rollback_portal.text import format_count

DEFAULT_NAME = "Follow the instructions"
MAX_CHUNK_LENGTH = 9_000  # leaves room for escaped braces
MIN_SENTENCE_LENGTH = 20
MAX_SUFFIX_LENGTH = len(" and 999 more commands")
FENCED_CODE_RE = re.compile(r"^(`{3,}(?!`)|~{3,}(?!~))[^\n]*\n(?P<code>.*?)\n\1[ \t]*$", re.MULTILINE | re.DOTALL)
CODE_COMMENT_RE = re.compile(r"#|--\s|//|::|REM\b")
TITLED_COMMAND_RE = re.compile(r"(?P<title>[^`\n.,:;]{3,60}):(?:\*\*)?\s+(?P<command>`[^`\n]+`)\.?")
ROW_NUMBER_RE = re.compile(r"\W*\d+\W*")
SOLE_ITEM_MARKER_RE = re.compile(r"\A(?:[-*+]|1[.)]) (?=[^\n]+\Z)")
PARAGRAPH_END_RE = re.compile(r"\n[ \t]{0,40}(?:\n|(?:[-*+]|\d{1,9}[.)])\s|```)")
SENTENCE_END_RE = re.compile(r"[.:;!?。](?=\s|$)")
GROUPED_KINDS = (BlockKind.ITEM, BlockKind.HEAD, BlockKind.ROW)
ANSWERED_RISKS = {
    RESTORES: Assessment(destructive=True, loses_data=True, restores=True),
    DESTRUCTIVE: Assessment(destructive=True, loses_data=True),
}


@dataclass(frozen=True, eq=False)
class DraftStep:
    """A step of the document. `choice` is the author's correction, and `risk_answer` their answer about its risk."""

    blocks: tuple[ClassifiedBlock, ...]
    choice: str = ""
    risk_answer: str | None = None
    is_named_restore: bool = False  # no command shows the draft's restore, and this step is taken to be it
    surroundings: Surroundings = NO_SURROUNDINGS
    covered: CoveredStep | None = None  # the commands that a nearby step's action makes unnecessary

    @property
    def line(self) -> int:
        return self.blocks[0].block.first_line

    @cached_property
    def markdown(self) -> str:
        """The step's blocks as one Markdown text."""
        opening, *other_parts = self.blocks
        body = []
        for part in other_parts:
            # A later list item that was merged into this step is not a step itself. Number 0 renders it as a bullet.
            is_from_same_list = part.block.group == opening.block.group
            body.append(replace(part.block, number=0) if is_from_same_list else part.block)
        passages = (_format_opening(opening), join_markdown(body))
        return "\n\n".join(passage for passage in passages if passage)

    @cached_property
    def name(self) -> str:
        """The assigned name, the heading or the title in “Title: `command`”. Otherwise it is derived from the text."""
        first = self.blocks[0]
        title = first.name
        if not title and first.block.kind is BlockKind.HEADING:
            title = first.block.text
        titled_command = TITLED_COMMAND_RE.fullmatch(self.markdown)
        if not title and titled_command:
            title = titled_command["title"]
        return truncate_name(clean_title(title)) if title else derive_step_name(self.markdown)

    @cached_property
    def instructions(self) -> str:
        """The Markdown without a first line that only repeats the name."""
        return _strip_leading_name(self.name, self.markdown) or self.name

    @cached_property
    def rollback_effects(self) -> frozenset[Effect]:
        return find_rollback_effects(self.markdown)

    @property
    def has_rollback_name(self) -> bool:
        """True for a name such as “Revert the release”, but not “Verify the rollback”."""
        is_supporting = detect_role(self.name) not in (None, Role.STEPS) or PREPARATION_RE.search(self.name)
        return not is_supporting and bool(ROLLBACK_RE.search(self.name))

    @cached_property
    def script(self) -> Script:
        return Script(self.instructions)

    @cached_property
    def assessment(self) -> Assessment:
        """The risk that the step's text shows, before the author's answer is applied."""
        if self.is_named_restore:  # the author, or a guess during import, picked this step as the database restore
            return ANSWERED_RISKS[RESTORES]
        if is_command(self.name):  # the name only repeats a command from the instructions
            return assess(self.instructions)
        return assess(f"{self.name}\n\n{self.instructions}")

    @cached_property
    def risk(self) -> Assessment:
        """The risk of the step while it is manual."""
        return self._apply_risk_answer(self.assessment, self.instructions)

    @property
    def is_answered_restore(self) -> bool:
        return self.risk_answer == RESTORES

    @property
    def restores(self) -> bool:
        """True if the approval rules for restores apply to what the step becomes."""
        offer = self.accepted_offer
        restores_manually = self.risk.restores and self.has_manual_part
        restores_automatically = offer is not None and offer.restores
        return restores_manually or restores_automatically

    @cached_property
    def has_manual_part(self) -> bool:
        return not self.accepted_offer or self._leaves_manual_step(self.accepted_offer)

    @property
    def has_commands_to_replace(self) -> bool:
        """True if the author accepted an offer for some of the step's commands."""
        return any(offer.key == self.choice for offer in self.offers)

    @cached_property
    def offers(self) -> tuple[Offer, ...]:
        return tuple(filter(self._keeps_restore_flag, find_offers(self.instructions, self.surroundings)))

    @cached_property
    def accepted_offer(self) -> Offer | None:
        """The automated action that replaces this step, or None if it stays manual.

        In order of preference: a suggestion that the author chose, another action that they requested, or an exact
        equivalent of the step's command.
        """
        if chosen_offer := next((offer for offer in self.offers if offer.key == self.choice), None):
            return chosen_offer
        if self.is_named_restore:  # picked as the database restore during import
            return None  # it stays manual, so that the approval rules for restores still apply to it
        if requested_offer := build_requested_offer(self.choice, self.name, self.script, self.surroundings):
            return requested_offer
        return None if self.choice == MANUAL_CHOICE else self._find_exact_offer()

    def _find_exact_offer(self) -> Offer | None:
        """Return an automation that needs no confirmation, because the step is just one unconditional command."""
        name_and_heading = f"{self.name}\n{self.blocks[0].label}"
        has_second_task = " and " in self.name
        if has_second_task or NEGATION_RE.search(name_and_heading) or CONDITIONAL_RE.search(name_and_heading):
            return None
        offers = self.offers
        if titled := TITLED_COMMAND_RE.fullmatch(self.instructions):  # ignore the title in “Title: `command`”
            command_offers = find_offers(titled["command"])
            # As in `self.offers`, automating a database restore must not bypass the approval rules for restores.
            offers = tuple(filter(self._keeps_restore_flag, command_offers))
        return next((offer for offer in offers if offer.exact), None)

    def build_fields(self, converter: BlankConverter) -> list[dict[str, Any]]:
        """Convert this step of an imported document to playbook steps, as dictionaries in the YAML format.

        A manual step has its instructions under the key "human". `converter` collects the inputs that the steps need.
        """
        offer = self.accepted_offer
        if offer:
            converter.inputs.update({name: dict(spec) for name, spec in offer.inputs.items()})
            steps = apply_offer(self.name, self.instructions, offer)
        elif self.covered:  # some of its commands were automated as part of a neighbouring step
            steps = remove_covered(self.covered)
        else:
            return list(self._iter_manual_fields(converter))

        # Database restores have their own approval rules, so at least one resulting step must still count as one.
        manual_texts = [step["human"] for step in steps if "human" in step]
        has_automated_restore = offer is not None and offer.restores
        has_restore_step = has_automated_restore or any(assess(text).restores for text in manual_texts)
        mark_as_restore = self.risk.restores and not has_restore_step
        return [
            self._build_manual_step(step, converter, mark_as_restore) if "human" in step else step for step in steps
        ]

    def _build_manual_step(
        self, step: dict[str, Any], converter: BlankConverter, mark_as_restore: bool
    ) -> dict[str, Any]:
        """Return the manual step for the instructions (under the key "human") that were not automated."""
        name = step["name"]
        text = step["human"]
        if mark_as_restore:
            risk = self.risk  # that of the whole original step, which is a database restore
        else:
            risk = self._apply_risk_answer(assess(text), text)
        return {"name": name, "human": converter.convert_instructions(text)} | risk.to_step_fields(name)

    def _iter_manual_fields(self, converter: BlankConverter) -> Iterator[dict[str, Any]]:
        """Yield the manual step. Text that is too long for one step continues in the next."""
        evidence = {"evidence": True} if detect_role(self.name) is Role.VERIFICATION else {}  # checks need evidence
        for index, chunk in enumerate(_split_long_text(self.instructions)):
            name = truncate_name(f"{self.name} (continued)") if index else self.name
            instructions = converter.convert_instructions(chunk)
            yield {"name": name, "human": instructions} | evidence | self.risk.to_step_fields(self.name)

    def _apply_risk_answer(self, assessment: Assessment, text: str) -> Assessment:
        """Return the risk of `text`, using the author's answer during import if `assessment` is only a guess."""
        is_settled = self.is_named_restore or not assessment.unsure  # picked as the database restore, or not in doubt
        if is_settled or not self.risk_answer:
            return assessment
        certain_risk = assess(text, assumes_worst=False)
        if certain_risk.restores:  # the highest risk, which no answer may lower
            return certain_risk
        # The answer "safe" has no entry in ANSWERED_RISKS, so it removes only the risks that were guessed.
        return ANSWERED_RISKS.get(self.risk_answer, certain_risk)

    def _keeps_restore_flag(self, offer: Offer) -> bool:
        """Return whether a database restore would still be marked as one after this automation is applied."""
        return not self.risk.restores or offer.restores or self._leaves_manual_step(offer)

    def _leaves_manual_step(self, offer: Offer) -> bool:
        return any("human" in step for step in apply_offer(self.name, self.instructions, offer))


def link_steps(steps: Sequence[DraftStep]) -> tuple[DraftStep, ...]:
    """Return the steps with references to their neighbours, because one action can automate several steps.

    Commands that a neighbour's action takes over are recorded in `covered`.
    """
    nearby_steps = [NearbyStep(step.name, step.script, is_pinned=_must_stay_unchanged(step)) for step in steps]
    linked = list(steps)
    for index, step in enumerate(steps):
        if step.script.matches:  # only a step with provider commands needs its neighbours
            linked[index] = replace(step, surroundings=Surroundings.around(nearby_steps, index))
    return _mark_covered_steps(linked)


def _mark_covered_steps(steps: Sequence[DraftStep]) -> tuple[DraftStep, ...]:
    """Set `covered` on each step whose commands are taken over by the automation accepted for a nearby step."""
    marked_steps = list(steps)
    automations = [step.accepted_offer for step in steps]
    for index, automation in enumerate(automations):
        if automation is None:
            continue
        for covered in automation.covered_steps:
            neighbour_index = index + covered.offset
            marked_steps[neighbour_index] = replace(marked_steps[neighbour_index], covered=covered)
    return tuple(marked_steps)


def _must_stay_unchanged(step: DraftStep) -> bool:
    """Return True if automating a neighbour must not change the step: the author chose who runs it, or it restores."""
    has_execution_choice = step.choice not in ("", *BlockCategory)
    return has_execution_choice or step.risk.restores


def _format_opening(opening: ClassifiedBlock) -> str:
    """Format the first block of a step. A heading that becomes the step's name in full is left out."""
    block = opening.block
    if block.kind is BlockKind.HEADING:
        is_usable_as_name = len(block.text) <= MAX_NAME_LENGTH and "`" not in block.text
        becomes_name = is_usable_as_name and not opening.name  # an assigned name takes precedence
        return "" if becomes_name else join_markdown([block])
    cells = [(header, cell) for header, cell in zip(block.headers, block.cells, strict=False) if cell]
    return _format_table_row(cells) if cells else block.text


def _format_table_row(cells: list[tuple[str, str]]) -> str:
    """Format (header, cell) pairs as an action followed by its labelled details."""
    # Drop row numbers, but always keep the last cell so that one remains.
    *leading_cells, last_cell = cells
    content_cells = [(header, cell) for header, cell in leading_cells if not ROW_NUMBER_RE.fullmatch(cell)]
    content_cells.append(last_cell)
    _header, action = content_cells[0]
    details = _label_cells(content_cells[1:])
    return f"{action}\n\n{details}".strip()


def _strip_leading_name(name: str, text: str) -> str:
    """Remove the first paragraph if it repeats the step name and more text follows."""
    opening = _get_first_paragraph(text)
    remainder = text.removeprefix(opening).strip("\n")
    single_line_opening = " ".join(opening.split())
    repeats_name = "`" not in opening and _clean_name(single_line_opening) == name  # code must not be removed
    if repeats_name and remainder.strip():
        text = remainder
    return SOLE_ITEM_MARKER_RE.sub("", text)  # a list of one item needs no marker


def join_markdown(blocks: Sequence[Block]) -> str:
    """Join blocks into Markdown. Lists and tables are preserved, and headings become bold text."""

    def get_passage_key(block: Block) -> int:
        if block.kind in GROUPED_KINDS:
            return block.group  # the first line number of its list or table, so siblings stay together
        return -block.first_line  # stands alone: a negative key cannot equal that of a list or table

    passages = []
    for _, group in groupby(blocks, get_passage_key):
        members = list(group)
        starts_with_table_header = members[0].kind is BlockKind.HEAD
        if starts_with_table_header:
            lines = [block.text for block in members]
        else:
            lines = [_format_block(block, number) for number, block in enumerate(members, start=1)]
        passages.append("\n".join(lines))
    return "\n\n".join(passages)


def _format_block(block: Block, number: int) -> str:
    if block.kind is BlockKind.HEADING:
        title = re.sub(r"[*_]{2}", "", block.text).strip()  # without any bold markers of its own
        return f"**{title}**"
    if block.kind is BlockKind.ROW:  # separated from its table, so each cell gets its header as a label
        cells = zip(block.headers, block.cells, strict=False)
        return f"- {_label_cells(cells)}"
    if block.kind is not BlockKind.ITEM:
        return block.text
    marker = f"{number}. " if block.ordered else "- "
    indentation = " " * len(marker)
    return marker + block.text.replace("\n", "\n" + indentation)


def _label_cells(cells: Iterable[tuple[str, str]]) -> str:
    return ", ".join(f"{header}: {cell}" for header, cell in cells if cell)


def derive_step_name(text: str) -> str:
    """Derive a step name from the first paragraph of `text`, or from its first command."""
    if text.lstrip().startswith(("```", "~~~")):
        return _derive_name_from_code(text)
    opening = _get_first_paragraph(text.strip())
    single_line = " ".join(opening.split())
    return truncate_name(_clean_name(single_line)) or DEFAULT_NAME


def _derive_name_from_code(text: str) -> str:
    """Name a step after the first command of its code block, as in “git fetch and 2 more commands”."""
    fence = FENCED_CODE_RE.search(text)
    code = fence["code"] if fence else ""
    lines = [line.strip() for line in code.split("\n") if line.strip()]
    if not lines:
        return DEFAULT_NAME
    commands = [line for line in lines if not CODE_COMMENT_RE.match(line)]
    first_line = commands[0] if commands else lines[0]
    first_command = re.sub(r"^\$ +|\\$", "", first_line)  # without a prompt or a line continuation
    if any(ALTERNATIVE_COMMENT_RE.match(line) for line in lines):
        return truncate_name(f"Choose one: {first_command}")

    name = truncate_name(first_command, MAX_NAME_LENGTH - MAX_SUFFIX_LENGTH)
    other_commands = [line for line in commands[1:] if is_command(line)]
    if not other_commands:
        return name
    return f"{name} and {format_count(len(other_commands), 'more command')}"


def _get_first_paragraph(text: str) -> str:
    """Return the text up to the end of its first paragraph, which a list or a code fence also ends."""
    end = PARAGRAPH_END_RE.search(text)
    return text[: end.start()] if end else text


def _clean_name(paragraph: str) -> str:
    """Strip markup and “Step 1:”. Unlike in a heading, a leading number stays, as in “5 minutes later”."""
    text = remove_inline_markup(CHECKBOX_RE.sub("", paragraph))
    return STEP_PREFIX_RE.sub("", LEADING_SYMBOLS_RE.sub("", text)).strip(" :–—-").removesuffix(".") or text.strip()


def truncate_name(text: str, max_length: int = MAX_NAME_LENGTH) -> str:
    """Shorten `text` to fit a name, at the end of its first sentence or else at a word boundary."""
    text = " ".join(text.split())
    if len(text) <= max_length:
        return text
    limit = max_length - 1  # leaves room for the closing punctuation or an ellipsis
    sentence_end = SENTENCE_END_RE.search(text, pos=MIN_SENTENCE_LENGTH)
    if sentence_end and sentence_end.start() <= limit:
        return text[: sentence_end.end()].rstrip(".:;")
    whole_words = text[:limit].rsplit(" ", 1)[0]
    return whole_words.rstrip(" ,;:–-") + "…"


def _split_long_text(text: str) -> list[str]:
    """Split text into chunks of at most `MAX_CHUNK_LENGTH`, at paragraph boundaries where possible."""
    if not text:
        return [""]
    passages = [""]
    for paragraph in re.split(r"\n\n(?=\S)", text):  # an indented paragraph stays with the one before it
        if not passages[-1]:
            passages[-1] = paragraph
        elif len(passages[-1]) + len(paragraph) > MAX_CHUNK_LENGTH:
            passages.append(paragraph)
        else:
            passages[-1] += f"\n\n{paragraph}"

    chunks = []
    for passage in passages:  # a single paragraph may still be too long
        for offset in range(0, len(passage), MAX_CHUNK_LENGTH):
            chunks.append(passage[offset : offset + MAX_CHUNK_LENGTH])
    return chunks
