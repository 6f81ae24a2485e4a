"""Entry point of the document importer: turns bytes into one draft per procedure and a per-line report.

The document is parsed into classified blocks, and each draft is a pure function of them. A user's correction changes a
block's category.
"""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from apps.playbooks.definition.playbook import Definition
from apps.playbooks.documents.blocks import Block, BlockKind, parse_blocks
from apps.playbooks.documents.categories import BlockCategory, ClassifiedBlock
from apps.playbooks.documents.classifier import classify_blocks
from apps.playbooks.documents.guidance import CATEGORY_DESCRIPTIONS, GuidanceExtractor
from apps.playbooks.documents.line_report import LineEntry, LineReport
from apps.playbooks.documents.passwords import redact_secrets
from apps.playbooks.documents.preprocess import PreprocessedDocument, preprocess_document
from apps.playbooks.documents.printed import (
    find_origin_lines,
    find_printed_slug,
    parse_embedded_playbook,
    parse_yaml_playbook,
)
from apps.playbooks.documents.procedures import build_section_tree
from apps.playbooks.documents.source import DocumentSource, UnreadableDocumentError, read_source
from apps.playbooks.documents.steps import MANUAL_CHOICE, DraftStep, build_step
from apps.playbooks.documents.topics import OPTION_RE, ROLLBACK_RE, TOPIC_PATTERNS, Topic, clean_title, is_generic_title
from apps.playbooks.documents.valid_draft import build_valid_definition

Fields = dict[str, Any]
MAX_DRAFTS = 30
DEFAULT_NAME = "Imported procedure"
DEFAULT_SLUG = "imported-procedure"
HEADING_MESSAGE = "A heading: it names what stands below it."
OMITTED_MESSAGE = "Left out: it stays in the document."
SECRET_REDACTED_MESSAGE = "A secret stood here. It was left out: keep it where your team keeps secrets."  # noqa: S105
OPTION_PREFIX_RE = re.compile(
    r"^(?:procedure|option|method|approach|scenario|strategy|variante?|opción|opção|méthode|szenario|방법|방식|시나리오|方法|方式|シナリオ)\s*#?\w{1,2}\s*[:.–—-]\s*",
    re.I,
)
TRAILING_PARENTHESIS_RE = re.compile(r"(?<!\s)\s*\([^()]*\)$")
HOTFIX_RE = re.compile(r"hot ?fix", re.IGNORECASE)
VERIFICATION_TITLE_RE = re.compile(rf"{TOPIC_PATTERNS[Topic.PROOF].pattern}|^(?:monitor|watch)", re.IGNORECASE)
GENERIC_SUFFIX_RE = re.compile(r" (?:steps|workflow|procedure)$", re.IGNORECASE)
ASCII_TRANSLITERATION = str.maketrans(
    {"ß": "ss", "æ": "ae", "ø": "o", "œ": "oe", "ł": "l", "đ": "d", "þ": "th", "ı": "i"}
)
FRONT_MATTER_FIELDS = {"owner": "owner", "version": "edition", "language": "language", "tags": "tags"}


@dataclass(frozen=True)
class Draft:
    """The playbook drafted from one procedure. `heading_line` is 0 if the procedure is the whole document."""

    heading_line: int
    definition: Definition
    steps: tuple[DraftStep, ...] = ()


@dataclass(frozen=True)
class ImportResult:
    """An imported document: its source, one draft per procedure, and the per-line report.

    `exact` is True if the document contained a complete playbook, which is then the only draft.
    """

    source: DocumentSource
    procedures: tuple[Draft, ...]
    entries: tuple[LineEntry, ...]
    omissions: tuple[str, ...] = ()
    title: str = ""
    exact: bool = False
    classified_blocks: tuple[ClassifiedBlock, ...] = ()

    @property
    def drafts(self) -> tuple[Definition, ...]:
        """Return the playbook definitions in document order."""
        return tuple(procedure.definition for procedure in self.procedures)


def import_document(data: bytes, corrections: Mapping[int, str] | None = None) -> ImportResult:
    """Return the drafts of a document. For any input, the only exception raised is `UnreadableDocumentError`.

    `corrections` maps a block's first line to a `BlockCategory`, to `MANUAL_CHOICE`, or to the key of an accepted
    suggestion.
    """
    source = read_source(data)
    report = LineReport(source.lines)
    if yaml_playbook := parse_yaml_playbook(source.lines, report):
        return ImportResult(source, (Draft(0, yaml_playbook),), report.finalise(), title=yaml_playbook.name, exact=True)
    if printed := parse_embedded_playbook(source.lines, report):
        definition, missing_steps = printed
        return ImportResult(
            source, (Draft(0, definition),), report.finalise(), missing_steps, definition.name, exact=True
        )
    lines, secret_lines = redact_secrets(source.lines)
    source = DocumentSource(tuple(lines), source.repaired_lines)
    document = preprocess_document(lines)
    for line_number in find_origin_lines(source.lines):
        document.lines[line_number - 1], document.skip_reasons[line_number] = "", "Printed by the portal."
    blocks = parse_blocks(document.lines)
    choices = dict(corrections or {})
    categories = {
        line_number: BlockCategory(choice) if choice in set(BlockCategory) else BlockCategory.STEP
        for line_number, choice in choices.items()
    }
    classified_blocks = classify_blocks(build_section_tree(blocks, document.collapsed_ranges), categories)
    builder = _DraftBuilder(source.lines, classified_blocks, choices, document, report)
    drafts = builder.build_drafts(_find_title(blocks))
    if not drafts:
        raise UnreadableDocumentError(
            "Nothing in this document tells what to do. Number the steps, or write the commands down."
        )
    for line_number in sorted(secret_lines):
        report.mark_needs_decision(SECRET_REDACTED_MESSAGE, line_number)
    for line_number, reason in document.skip_reasons.items():
        report.mark_kept(reason, line_number)
    return ImportResult(
        source,
        drafts,
        report.finalise(),
        tuple(builder.omissions),
        _find_title(blocks),
        classified_blocks=tuple(classified_blocks),
    )


def _find_title(blocks: Sequence[Block]) -> str:
    return next((clean_title(block.text) for block in blocks if block.kind is BlockKind.HEADING), "")


@dataclass
class _DraftBuilder:
    """Builds drafts from classified blocks and records the outcome of each block in the line report."""

    lines: Sequence[str]
    classified_blocks: Sequence[ClassifiedBlock]
    choices: Mapping[int, str]
    document: PreprocessedDocument
    report: LineReport
    omissions: list[str] = field(default_factory=list)
    draft_names: tuple[str, ...] = ()
    single_procedure: bool = False  # the document has only one procedure

    def build_drafts(self, title: str) -> tuple[Draft, ...]:
        """Return a draft for each procedure that has a step. Shared content is included in every draft."""
        procedure_paths = {
            classified.block.first_line: classified.heading_path
            for classified in self.classified_blocks
            if classified.category is BlockCategory.PROCEDURE
        } or {0: (0,)}
        entries = [(entry, _find_owning_procedures(entry[0], procedure_paths)) for entry in self._iter_entries()]
        step_owners = [owners for entry, owners in entries if entry[0].category is BlockCategory.STEP]
        with_steps = [heading_line for heading_line in procedure_paths if {heading_line} in step_owners] or [
            heading_line
            for heading_line in procedure_paths
            if any(heading_line in owner_lines for owner_lines in step_owners)
        ][:1]
        self.single_procedure = len(with_steps) == 1
        names = self._name_procedures(with_steps[:MAX_DRAFTS], title)
        self.draft_names = tuple(names.values())
        drafts = []
        for heading_line, name in names.items():
            own_entries = [
                (entry, len(owners) > 1) for entry, owners in entries if heading_line in owners or self.single_procedure
            ]
            drafts.append(self._build_draft(heading_line, name, own_entries))
        self.omissions.extend(
            f"The procedure at line {heading_line}: at most {MAX_DRAFTS} are read."
            for heading_line in with_steps[MAX_DRAFTS:]
        )
        for draft in drafts:
            self.report.draft = draft.definition.slug
            self.report.mark_understood("A playbook of its own.", draft.heading_line)
        self.report.draft = ""
        self._report_unused_lines()
        return tuple(drafts)

    def _name_procedures(self, heading_lines: Sequence[int], title: str) -> dict[int, str]:
        """Return each procedure's name by heading line. Duplicates are disambiguated by heading or line number."""
        names = {heading_line: self._name_procedure(heading_line, title) for heading_line in heading_lines}
        for heading_line, name in names.items():
            if sum(name == other_name for other_name in names.values()) > 1 and heading_line:
                heading = self._get_heading(heading_line)
                names[heading_line] = f"{name}: {heading}" if heading != name else f"{name} ({heading_line})"
        return names

    def _iter_entries(self) -> Iterator[list[ClassifiedBlock]]:
        """Yield each block grouped with its continuation blocks."""
        entry: list[ClassifiedBlock] = []
        for classified in self.classified_blocks:
            if classified.category is BlockCategory.PART and entry:
                entry.append(classified)
                continue
            if entry:
                yield entry
            entry = [classified]
        if entry:
            yield entry

    def _get_heading(self, heading_line: int) -> str:
        return next(
            _clean_heading(classified.block.text)
            for classified in self.classified_blocks
            if classified.block.first_line == heading_line
        )

    def _name_procedure(self, heading_line: int, title: str) -> str:
        """Return a procedure's name: its heading, combined with the parent heading if it is too generic alone."""
        procedure = next(
            (
                procedure
                for procedure in self.classified_blocks
                if procedure.block.first_line == heading_line and procedure.category is BlockCategory.PROCEDURE
            ),
            None,
        )
        if procedure is None:
            return title or DEFAULT_NAME
        heading = _clean_heading(procedure.block.text)
        headings = {
            classified.block.first_line: _clean_heading(classified.block.text)
            for classified in self.classified_blocks
            if classified.block.kind is BlockKind.HEADING
        }
        ancestors = [
            headings[line]
            for line in procedure.heading_path[:-1]
            if line in headings and headings[line].lower() != "details"
        ]
        if self.single_procedure and ancestors:
            if ROLLBACK_RE.search(heading) and not ROLLBACK_RE.search(ancestors[0]):  # “Rollbacks” under “Deployment”
                return f"{ancestors[-1]}: {heading}" if is_generic_title(heading) else heading
            return ancestors[0]
        heading = (
            GENERIC_SUFFIX_RE.sub("", heading) if len(heading.split()) > 2 or HOTFIX_RE.search(heading) else heading
        )
        if (
            not ancestors
            or HOTFIX_RE.search(heading)
            or (ROLLBACK_RE.search(heading) and not is_generic_title(heading))
        ):
            return heading
        if is_generic_title(heading) and ROLLBACK_RE.search(ancestors[-1]):
            return ancestors[-1]
        return (
            f"{ancestors[-1]}: {heading}"
            if is_generic_title(heading) or OPTION_RE.match(heading) or ROLLBACK_RE.search(ancestors[-1])
            else heading
        )

    def _build_draft(
        self, heading_line: int, name: str, entries: Sequence[tuple[list[ClassifiedBlock], bool]]
    ) -> Draft:
        """Build one draft from `(entry, is_shared)` pairs. Shared entries also apply to other procedures."""
        slug = make_slug(name)
        step_entries = self._order_steps([pair for pair in entries if pair[0][0].category is BlockCategory.STEP])
        own_steps = [entry for entry, is_shared in entries if entry[0].category is BlockCategory.STEP and not is_shared]
        if (
            len(own_steps) == 1
            and heading_line
            and own_steps[0][0].block.kind in (BlockKind.TEXT, BlockKind.CODE)
            and not own_steps[0][0].name
        ):
            title = self._get_heading(heading_line)
            if not is_generic_title(title):  # name the only step after the procedure
                own_steps[0][0] = replace(own_steps[0][0], name=title)
        steps = [build_step(entry, self.choices.get(entry[0].block.first_line, "")) for entry in step_entries]
        guidance_blocks = [classified for entry, _ in entries for classified in _iter_guidance_blocks(entry)]
        shared_lines = {
            classified.block.first_line
            for entry, is_shared in entries
            for classified in entry
            if is_shared and not self.single_procedure
        }
        guidance = GuidanceExtractor(
            any(re.search(r"\bsev[ -]?0\b", line, re.IGNORECASE) for line in self.lines), name, self.draft_names
        )
        fields: Fields = {
            "version": 1,
            "slug": find_printed_slug(self.lines) if self.single_procedure else "",
            "name": name[:120],
        }
        fields["slug"] = fields["slug"] or slug
        if HOTFIX_RE.search(name):
            fields["kind"] = "forward"
        fields |= self._read_front_matter() | guidance.extract(guidance_blocks)
        fields["steps"] = [step_fields for step in steps for step_fields in step.fields]
        for step in steps:
            fields["inputs"] = fields.get("inputs", {}) | step.inputs
        if any("losses" in step_fields for step_fields in fields["steps"]):
            fields["recovery"] = {"reach": "data", "data_loss": "possible"} | fields.get("recovery", {})
        definition, omissions = build_valid_definition({key: value for key, value in fields.items() if value})
        self.omissions.extend(f"{definition.name}: {omission}" for omission in omissions)
        self._report_draft_lines(definition, steps, guidance_blocks, guidance, shared_lines)
        return Draft(heading_line, definition, tuple(steps))

    def _order_steps(self, step_entries: Sequence[tuple[list[ClassifiedBlock], bool]]) -> list[list[ClassifiedBlock]]:
        """Return the step entries in document order, with shared verification steps moved to the end."""
        titles = {
            classified.block.first_line: classified.label
            for classified in self.classified_blocks
            if classified.block.kind is BlockKind.HEADING
        }

        def is_shared_verification(pair: tuple[list[ClassifiedBlock], bool]) -> bool:
            return pair[1] and any(
                VERIFICATION_TITLE_RE.search(titles.get(line, "")) for line in pair[0][0].heading_path
            )

        return [entry for entry, _ in sorted(step_entries, key=is_shared_verification)]

    def _read_front_matter(self) -> Fields:
        """Return the playbook fields set in the front matter. Unknown keys are ignored."""
        fields: Fields = {}
        for key, field_name in FRONT_MATTER_FIELDS.items():
            node = self.document.front_matter.get(key)
            value = node.to_python() if node is not None else None
            if isinstance(value, str) and value and field_name != "tags":
                fields[field_name] = value
            elif isinstance(value, list) and field_name == "tags":
                fields["tags"] = [tag for raw_tag in value if (tag := make_slug(str(raw_tag))) != DEFAULT_SLUG]
        return fields

    def _report_draft_lines(
        self,
        definition: Definition,
        steps: Sequence[DraftStep],
        guidance_blocks: Sequence[ClassifiedBlock],
        guidance: GuidanceExtractor,
        shared_lines: set[int],
    ) -> None:
        """Record in the line report which step or field each line became."""
        position = 1
        for step in steps:
            first_line = step.entry[0].block.first_line
            self.report.draft = "" if self.single_procedure or first_line in shared_lines else definition.slug
            step_label = f"Step {position}" if first_line not in shared_lines else "A step of several drafts"
            lines = [line for classified in step.entry for line in classified.block.lines]
            if step.is_manual:
                self.report.mark_manual(f"{step_label}: a person does it.", *lines)
            else:
                automation = "checks it" if "check" in step.fields[0] else f"does it ({step.fields[0]['use']})"
                self.report.mark_understood(f"{step_label}: the portal {automation}.", *lines)
            position += len(step.fields)
        for classified in guidance_blocks:
            first_line = classified.block.first_line
            if first_line in guidance.skipped_lines:
                continue
            self.report.draft = "" if self.single_procedure or first_line in shared_lines else definition.slug
            if first_line in guidance.open_decisions:
                self.report.mark_needs_decision(guidance.open_decisions[first_line], *classified.block.lines)
            elif first_line in guidance.line_notes or classified.category in CATEGORY_DESCRIPTIONS:
                self.report.mark_understood(
                    guidance.line_notes.get(first_line) or CATEGORY_DESCRIPTIONS[classified.category],
                    *classified.block.lines,
                )
            elif classified.category is BlockCategory.BACKGROUND:
                self.report.mark_kept("Background, in the author's words.", *classified.block.lines)
        self.report.draft = ""

    def _report_unused_lines(self) -> None:
        """Record the lines that are in no draft: structural headings and omitted blocks."""
        for entry in self._iter_entries():
            for classified in entry:
                is_heading = classified.category is BlockCategory.HEADING or classified.block.kind is BlockKind.HEADING
                message = (
                    HEADING_MESSAGE if is_heading and entry[0].category is not BlockCategory.OUT else OMITTED_MESSAGE
                )
                self.report.mark_kept(message, *classified.block.lines)


def _clean_heading(heading: str) -> str:
    """Strip the option number and any trailing parenthesis from a heading."""
    title = clean_title(heading)
    return OPTION_PREFIX_RE.sub("", TRAILING_PARENTHESIS_RE.sub("", title)) or title


def _find_owning_procedures(classified: ClassifiedBlock, procedure_paths: Mapping[int, Sequence[int]]) -> set[int]:
    """Return the heading lines of the block's enclosing procedure, or else of those in the nearest section."""
    for line in reversed(classified.heading_path):
        if line in procedure_paths:
            return {line}
        if nearby := {heading_line for heading_line, path in procedure_paths.items() if line in path}:
            return nearby
    return set(procedure_paths)


def _iter_guidance_blocks(entry: list[ClassifiedBlock]) -> Iterator[ClassifiedBlock]:
    """Yield the blocks of a guidance entry, giving continuation blocks the category of the first block."""
    if entry[0].category not in (BlockCategory.STEP, BlockCategory.PROCEDURE, BlockCategory.HEADING, BlockCategory.OUT):
        for classified in entry:
            yield ClassifiedBlock(classified.block, entry[0].category, classified.heading_path, entry[0].label)


def make_slug(name: str) -> str:
    """Return an ASCII slug with accents stripped. Names in non-Latin scripts get `DEFAULT_SLUG`."""
    unaccented = unicodedata.normalize("NFKD", name.lower().translate(ASCII_TRANSLITERATION))
    unaccented = "".join(letter for letter in unaccented if not unicodedata.combining(letter))
    return re.sub(r"[^a-z0-9]+", "-", unaccented).strip("-")[:60].strip("-") or DEFAULT_SLUG


__all__ = ["MANUAL_CHOICE", "Draft", "ImportResult", "import_document"]
