"""Builds a draft step from document blocks: a manual step, or the action that the author chose to replace it."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from itertools import groupby
from typing import Any

from apps.playbooks.commands.apply import apply_offer, remove_covered
from apps.playbooks.commands.coverage import CoveredStep
from apps.playbooks.commands.offers import Offer, find_offers
from apps.playbooks.commands.requested import build_requested_offer
from apps.playbooks.commands.risk import Assessment, assess
from apps.playbooks.commands.script import NO_SURROUNDINGS, NearbyStep, Script, Surroundings
from apps.playbooks.commands.shell import is_command
from apps.playbooks.documents.blocks import ALTERNATIVE_COMMENT_RE, Block, BlockKind
from apps.playbooks.documents.categories import BlockCategory, ClassifiedBlock
from apps.playbooks.documents.choices import DESTRUCTIVE, MANUAL_CHOICE, RESTORES
from apps.playbooks.documents.instructions import Effect, find_effects
from apps.playbooks.documents.placeholders import BlankConverter
from apps.playbooks.documents.roles import Role
from apps.playbooks.documents.topics import (
    CONDITIONAL_RE,
    LEADING_SYMBOLS_RE,
    NEGATION_RE,
    PREPARATION_RE,
    ROLLBACK_RE,
    STEP_PREFIX_RE,
    clean_title,
    detect_role,
    remove_inline_markup,
)
from apps.playbooks.file_format.fields import MAX_NAME_LENGTH
from apps.playbooks.markdown import CHECKBOX_RE

Fields = dict[str, Any]
DEFAULT_NAME = "Follow the instructions"
MAX_CHUNK_LENGTH = 9_000  # leaves room for escaped braces
FENCED_CODE_RE = re.compile(r"^(`{3,}(?!`)|~{3,}(?!~))[^\n]*\n(.*?)\n\1[ \t]*$", re.MULTILINE | re.DOTALL)
TITLED_COMMAND_RE = re.compile(r"(?P<title>[^`\n.,:;]{3,60}):(?:\*\*)?\s+(?P<command>`[^`\n]+`)\.?")
ROW_NUMBER_RE = re.compile(r"\W*\d+\W*")
PARAGRAPH_END_RE = re.compile(r"\n[ \t]{0,40}(?:\n|(?:[-*+]|\d{1,9}[.)])\s|```)")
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
        opening, *rest = (classified.block for classified in self.blocks)
        # An item that continues a step of the same numbered list is a remark, not the start of another list.
        rest = [replace(block, number=0) if block.group == opening.group else block for block in rest]
        return "\n\n".join(filter(None, (_format_opening(self.blocks[0]), join_markdown(rest))))

    @cached_property
    def name(self) -> str:
        first = self.blocks[0]
        title = first.name or (first.block.text if first.block.kind is BlockKind.HEADING else "")
        if titled := TITLED_COMMAND_RE.fullmatch(self.markdown):
            title = title or titled["title"]
        return truncate_name(clean_title(title)) if title else derive_step_name(self.markdown)

    @cached_property
    def instructions(self) -> str:
        """The Markdown without a first line that only repeats the name."""
        return _strip_leading_name(self.name, self.markdown) or self.name

    @cached_property
    def effects(self) -> frozenset[Effect]:
        return find_effects(self.markdown)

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
        """The risk before the author's answer about it."""
        if self.is_named_restore:
            return ANSWERED_RISKS[RESTORES]
        return assess(f"{self.name}\n\n{self.instructions}" if not is_command(self.name) else self.instructions)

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
        return (self.risk.restores and self.has_manual_part) or bool(offer and offer.restores)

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
        """The offer that the author accepted, or else one for a lone, unconditional and exactly equivalent command."""
        if chosen_offer := next((offer for offer in self.offers if offer.key == self.choice), None):
            return chosen_offer
        if self.is_named_restore:
            return None
        if requested_offer := build_requested_offer(self.choice, self.name, self.script, self.surroundings):
            return requested_offer
        context = f"{self.name}\n{self.blocks[0].label}"
        if self.choice == MANUAL_CHOICE or NEGATION_RE.search(context) or CONDITIONAL_RE.search(context):
            return None
        titled = TITLED_COMMAND_RE.fullmatch(self.instructions)
        offers = filter(self._keeps_restore_flag, find_offers(titled["command"])) if titled else self.offers
        return next((offer for offer in offers if offer.exact and " and " not in self.name), None)

    def build_fields(self, converter: BlankConverter) -> list[Fields]:
        """Return the playbook steps for this step. `converter` collects the inputs that they need."""
        offer = self.accepted_offer
        if offer:
            converter.inputs.update({name: dict(spec) for name, spec in offer.inputs.items()})
            steps = apply_offer(self.name, self.instructions, offer)
        elif self.covered:
            steps = remove_covered(self.covered)
        else:
            return list(self._iter_manual_fields(converter))
        texts = [step["human"] for step in steps if "human" in step]
        shows_restore = (offer and offer.restores) or any(assess(text).restores for text in texts)
        inherits_restore = self.risk.restores and not shows_restore
        return [self._build_remainder(step, converter, inherits_restore) if "human" in step else step for step in steps]

    def _build_remainder(self, step: Fields, converter: BlankConverter, inherits_restore: bool) -> Fields:
        """Return a manual step for what an action leaves, with the risk that the author stated for the whole."""
        name, text = step["name"], step["human"]
        risk = self.risk if inherits_restore else self._apply_risk_answer(assess(text), text)
        return {"name": name, "human": converter.convert_instructions(text)} | risk.to_step_fields(name)

    def _iter_manual_fields(self, converter: BlankConverter) -> Iterator[Fields]:
        """Yield the manual step. Text that is too long for one step continues in the next."""
        evidence = {"evidence": True} if detect_role(self.name) is Role.VERIFICATION else {}
        for index, chunk in enumerate(_split_long_text(self.instructions)):
            name = truncate_name(f"{self.name} (continued)") if index else self.name
            human = converter.convert_instructions(chunk)
            yield {"name": name, "human": human} | evidence | self.risk.to_step_fields(self.name)

    def _apply_risk_answer(self, assessment: Assessment, text: str) -> Assessment:
        """Resolve an unsure assessment of `text`. An answer cannot clear a command that is known to be destructive."""
        if self.is_named_restore or not (assessment.unsure and self.risk_answer):
            return assessment
        known = assess(text, assumes_worst=False)
        return known if known.restores else ANSWERED_RISKS.get(self.risk_answer, known)

    def _keeps_restore_flag(self, offer: Offer) -> bool:
        return not self.risk.restores or offer.restores or self._leaves_manual_step(offer)

    def _leaves_manual_step(self, offer: Offer) -> bool:
        return any("human" in step for step in apply_offer(self.name, self.instructions, offer))


def link_steps(steps: Sequence[DraftStep]) -> tuple[DraftStep, ...]:
    """Return a draft's steps with their surroundings, and without the commands that an accepted offer covers."""
    nearby_steps = [NearbyStep(step.name, step.script, is_pinned=_is_pinned(step)) for step in steps]
    linked = [
        replace(step, surroundings=Surroundings.around(nearby_steps, index)) if step.script.matches else step
        for index, step in enumerate(steps)
    ]
    offers = [step.accepted_offer for step in linked]
    for index, offer in enumerate(offers):
        for covered in offer.covered_steps if offer else ():
            linked[index + covered.offset] = replace(linked[index + covered.offset], covered=covered)
    return tuple(linked)


def _is_pinned(step: DraftStep) -> bool:
    """Return True if the author chose who executes the step, or if it restores a database."""
    return step.choice not in ("", *BlockCategory) or step.risk.restores


def _format_opening(opening: ClassifiedBlock) -> str:
    """Format the first block of a step. A heading that becomes the step's name in full is left out."""
    block = opening.block
    if block.kind is BlockKind.HEADING:
        is_whole_name = not opening.name and len(block.text) <= MAX_NAME_LENGTH and "`" not in block.text
        return "" if is_whole_name else join_markdown([block])
    cells = [(header, cell) for header, cell in zip(block.headers, block.cells, strict=False) if cell]
    cells = [(header, cell) for header, cell in cells[:-1] if not ROW_NUMBER_RE.fullmatch(cell)] + cells[-1:]
    return f"{cells[0][1]}\n\n{_label_cells(cells[1:])}".strip() if cells else block.text


def _strip_leading_name(name: str, text: str) -> str:
    """Remove the first paragraph if it repeats the step name and more text follows."""
    opening = _get_first_paragraph(text)
    remainder = text.removeprefix(opening).strip("\n")
    if remainder.strip() and "`" not in opening and _clean_name(" ".join(opening.split())) == name:
        text = remainder
    return re.sub(r"\A(?:[-*+]|1[.)]) (?=[^\n]+\Z)", "", text)  # unwrap a single-item list


def join_markdown(blocks: Sequence[Block]) -> str:
    """Join blocks into Markdown. Lists and tables are preserved, and headings become bold text."""
    passages = []
    for _, group in groupby(blocks, lambda block: block.group if block.kind in GROUPED_KINDS else -block.first_line):
        members = list(group)
        is_table = members[0].kind is BlockKind.HEAD
        lines = (block.text if is_table else _format_block(block, number) for number, block in enumerate(members, 1))
        passages.append("\n".join(lines))
    return "\n\n".join(passages)


def _format_block(block: Block, number: int) -> str:
    if block.kind is BlockKind.HEADING:
        return f"**{re.sub(r'[*_]{2}', '', block.text).strip()}**"
    if block.kind is BlockKind.ROW:  # without its header row
        return f"- {_label_cells(zip(block.headers, block.cells, strict=False))}"
    if block.kind is not BlockKind.ITEM:
        return block.text
    marker = f"{number}. " if block.ordered else "- "
    return marker + block.text.replace("\n", "\n" + " " * len(marker))


def _label_cells(cells: Iterable[tuple[str, str]]) -> str:
    return ", ".join(f"{header}: {cell}" for header, cell in cells if cell)


def derive_step_name(text: str) -> str:
    """Derive a step name from the first paragraph of `text`, or from its first command."""
    if not text.lstrip().startswith(("```", "~~~")):
        opening = _get_first_paragraph(text.strip())
        return truncate_name(_clean_name(" ".join(opening.split()))) or DEFAULT_NAME
    return _derive_name_from_code(text)


def _derive_name_from_code(text: str) -> str:
    code = FENCED_CODE_RE.search(text)
    code_lines = [code_line.strip() for code_line in (code[2] if code else "").split("\n") if code_line.strip()]
    commands = [code_line for code_line in code_lines if not re.match(r"#|--\s|//|::|REM\b", code_line)]
    first_command = re.sub(r"^\$ +|\\$", "", (commands or code_lines or [DEFAULT_NAME])[0])
    if any(ALTERNATIVE_COMMENT_RE.match(code_line) for code_line in code_lines):
        return truncate_name(f"Choose one: {first_command}")
    extra_count = sum(map(is_command, commands[1:]))
    suffix = f" and {extra_count} more command{'s' if extra_count > 1 else ''}" if extra_count else ""
    return truncate_name(first_command, MAX_NAME_LENGTH - 22) + suffix  # leaves room for any suffix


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
    sentence = re.match(rf".{{20,{max_length - 1}}}?[.:;!?。](?=\s|$)", text)
    if sentence:
        return sentence[0].rstrip(".:;")
    return text[: max_length - 1].rsplit(" ", 1)[0].rstrip(" ,;:–-") + "…"


def _split_long_text(text: str) -> list[str]:
    """Split text into chunks of at most `MAX_CHUNK_LENGTH`, at paragraph boundaries where possible."""
    chunks = [""]
    for paragraph in re.split(r"\n\n(?=\S)", text):
        if chunks[-1] and len(chunks[-1]) + len(paragraph) > MAX_CHUNK_LENGTH:
            chunks.append("")
        chunks[-1] = f"{chunks[-1]}\n\n{paragraph}" if chunks[-1] else paragraph
    return [
        chunk[offset : offset + MAX_CHUNK_LENGTH]
        for chunk in chunks
        for offset in range(0, max(len(chunk), 1), MAX_CHUNK_LENGTH)
    ]
