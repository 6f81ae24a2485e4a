"""Entry point of the importer: reads a document with the author's choices, and builds a playbook for each draft."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import chain
from typing import Any

from apps.core.parsing.secrets import redact_secrets
from apps.playbooks.definition import Definition
from apps.runbook_import.extraction.classifier import Entry
from apps.runbook_import.extraction.drafts import Draft, DraftSelector
from apps.runbook_import.extraction.guidance import CATEGORY_DESCRIPTIONS, GuidanceExtractor
from apps.runbook_import.extraction.placeholders import BlankConverter
from apps.runbook_import.extraction.steps import DraftStep
from apps.runbook_import.extraction.valid_draft import build_valid_definition
from apps.runbook_import.line_report import LineEntry, LineReport
from apps.runbook_import.outline.categories import BlockCategory, ClassifiedBlock
from apps.runbook_import.outline.choices import Choices, ImportQuestion
from apps.runbook_import.outline.roles import ROLES_BY_CATEGORY
from apps.runbook_import.outline.sections import Section, build_section_tree
from apps.runbook_import.outline.structure import assign_roles
from apps.runbook_import.outline.topics import HOTFIX_RE, ROLLBACK_RE
from apps.runbook_import.printed import (
    find_origin_lines,
    find_printed_slug,
    is_complete_playbook,
    parse_embedded_playbook,
    parse_yaml_playbook,
)
from apps.runbook_import.text.blocks import BlockKind, parse_blocks
from apps.runbook_import.text.passwords import find_redacted_lines
from apps.runbook_import.text.preprocess import PreprocessedDocument, preprocess_document
from apps.runbook_import.text.source import DocumentSource, UnreadableDocumentError, read_source

DEFAULT_SLUG = "imported-procedure"
MAX_SLUG_LENGTH = 60
HEADING_MESSAGE = "Section heading."
OMITTED_MESSAGE = "Not imported. Kept in the source document."
SECRET_REDACTED_MESSAGE = "A secret was redacted from this line. Store it in your secrets manager."  # noqa: S105
CREDENTIAL_IN_YAML_MESSAGE = (
    "This line may contain a secret. Playbook YAML is imported unchanged, so remove any secret from the draft."
)
NO_SERVICE_MESSAGE = "Imported under “When to use”. Select a service to import it as a decision rule."
NO_STEPS_MESSAGE = "No steps found in this document. Add a numbered list of steps or commands."
ASCII_TRANSLITERATION = str.maketrans(
    {"ß": "ss", "æ": "ae", "ø": "o", "œ": "oe", "ł": "l", "đ": "d", "þ": "th", "ı": "i"}
)
FRONT_MATTER_FIELDS = {"owner": "owner", "version": "edition", "language": "language"}
NO_CHOICES = Choices()


@dataclass(frozen=True)
class Outline:
    """A document as read with the author's choices: its sections with their roles, its drafts and its questions."""

    source: DocumentSource  # with secrets redacted
    title: str
    root: Section
    document: PreprocessedDocument
    secret_lines: frozenset[int]
    entries: Sequence[Entry]
    drafts: tuple[Draft, ...]
    discarded_drafts: tuple[Draft, ...]
    questions: tuple[ImportQuestion, ...]
    omissions: tuple[str, ...]


@dataclass(frozen=True)
class ImportResult:
    """The playbooks by draft key, and the outcome of every line. `outline` is None if the document was a playbook."""

    source: DocumentSource
    definitions: Mapping[int, Definition]
    entries: tuple[LineEntry, ...]
    omissions: tuple[str, ...] = ()
    outline: Outline | None = None

    @property
    def drafts(self) -> tuple[Definition, ...]:
        return tuple(self.definitions.values())

    @property
    def title(self) -> str:
        return self.outline.title if self.outline else self.drafts[0].name


def import_document(data: bytes, choices: Choices = NO_CHOICES) -> ImportResult:
    """Return the drafts of a document. For any input, the only exception raised is `UnreadableDocumentError`."""
    return import_source(read_source(data), choices)


def import_source(source: DocumentSource, choices: Choices) -> ImportResult:
    """Like `import_document`, for a document that is already decoded."""
    if complete_playbook := _import_complete_playbook(source):
        return complete_playbook
    outline = _read_outline(source, choices)
    if not outline.drafts:
        raise UnreadableDocumentError(NO_STEPS_MESSAGE)
    report = LineReport(outline.source.lines)
    builder = _PlaybookBuilder(outline, choices.service, report, list(outline.omissions))
    definitions = {draft.key: builder.build(draft) for draft in outline.drafts}
    builder.report_remaining_lines()
    return ImportResult(outline.source, definitions, report.finalise(), tuple(builder.omissions), outline)


def read_outline(source: DocumentSource, choices: Choices) -> Outline | None:
    """Return the outline of a runbook, or None for a complete playbook. Much cheaper than `import_document`."""
    return None if is_complete_playbook(source.lines) else _read_outline(source, choices)


def _import_complete_playbook(source: DocumentSource) -> ImportResult | None:
    """Import playbook YAML, or a Markdown export that embeds it. Return None for any other document.

    The result holds a single playbook, under the key 0.
    """
    if not is_complete_playbook(source.lines):
        return None
    report = LineReport(source.lines)
    # The YAML is imported unchanged, so redaction runs only to find the secrets to warn about.
    already_redacted_lines = find_redacted_lines(source.lines)
    secret_lines = find_redacted_lines(redact_secrets(source.lines)) - already_redacted_lines
    report.mark_needs_decision(CREDENTIAL_IN_YAML_MESSAGE, *secret_lines)
    if yaml_playbook := parse_yaml_playbook(source.lines, report):
        return ImportResult(source, {0: yaml_playbook}, report.finalise())
    if embedded_playbook := parse_embedded_playbook(source.lines, report):
        definition, omissions = embedded_playbook
        return ImportResult(source, {0: definition}, report.finalise(), omissions=omissions)
    return None


def _read_outline(source: DocumentSource, choices: Choices) -> Outline:
    """Redact and parse the document, give each section a role (steps, contacts, etc.), and find its draft playbooks.

    `choices` holds the author's overrides of the importer's guesses, keyed by line number.
    """
    lines = redact_secrets(source.lines)
    document = preprocess_document(lines)
    footer_lines = find_origin_lines(source.lines)  # present if the portal itself exported the document
    for line_number in footer_lines:
        document.lines[line_number - 1] = ""
        document.skip_reasons[line_number] = "Footer generated by the portal."
    # An HTML <details> element is a section too, and `details_ends` says where each one ends.
    root = build_section_tree(parse_blocks(document.lines), document.details_ends, choices.roles)
    title = next((section.title for section in root.walk() if section.heading), "")

    choices = _upgrade_role_overrides(choices)  # from the format that earlier versions saved
    role_questions = assign_roles(root, choices)  # returns questions for the author to answer
    selector = DraftSelector(root, choices, questions=role_questions)
    drafts = selector.select(title)
    active_drafts = [draft for draft in drafts if draft.key not in choices.discarded]
    return Outline(
        source=replace(source, lines=lines),
        title=title,
        root=root,
        document=document,
        secret_lines=find_redacted_lines(lines),
        entries=selector.entries,
        drafts=tuple(active_drafts),
        discarded_drafts=tuple(draft for draft in drafts if draft.key in choices.discarded),
        questions=selector.list_questions(drafts),
        omissions=tuple(selector.omissions),
    )


def _upgrade_role_overrides(choices: Choices) -> Choices:
    """Copy the section role overrides that earlier versions saved under `corrections` into `roles`.

    A migration cannot do this, because only the parser knows which lines start a section. A stored role on a bold line
    would split its section.
    """
    legacy_roles = {
        line: ROLES_BY_CATEGORY[name] for line, name in choices.corrections.items() if name in ROLES_BY_CATEGORY
    }
    return replace(choices, roles={**legacy_roles, **choices.roles})


@dataclass
class _PlaybookBuilder:
    """Builds the playbook for each draft, and records what became of each line."""

    outline: Outline
    service: str
    report: LineReport
    omissions: list[str]
    slugs: set[str] = field(default_factory=set)

    def build(self, draft: Draft) -> Definition:
        """Build one playbook from its part of the document (`draft`), and report how each line was imported."""
        extractor = self._build_extractor(draft)
        # Guidance is any content other than steps, such as contacts and decision rules.
        guidance_blocks = [classified for entry in draft.guidance for classified in _iter_guidance_blocks(entry)]
        fields: dict[str, Any] = {"version": 1, "slug": self._make_unique_slug(draft), "name": draft.name[:120]}
        fields |= self._read_front_matter()
        fields |= extractor.extract(guidance_blocks)

        converter = BlankConverter(fields.get("inputs", {}))  # turns placeholders such as <VERSION> into inputs
        # One step of the document can become several playbook steps, or none.
        playbook_steps = {step: step.build_fields(converter) for step in draft.steps}
        fields["inputs"] = converter.inputs
        fields["steps"] = list(chain.from_iterable(playbook_steps.values()))

        if HOTFIX_RE.search(draft.name) and not ROLLBACK_RE.search(draft.name):
            fields["kind"] = "forward"  # a fix-forward playbook, not a rollback
        self._restrict_to_service(fields, guidance_blocks, extractor)
        can_lose_data = any("losses" in step for step in fields["steps"])
        if can_lose_data:
            recovery_defaults = {"reach": "data", "data_loss": "possible"}
            fields["recovery"] = recovery_defaults | fields.get("recovery", {})

        definition, omissions = build_valid_definition({name: value for name, value in fields.items() if value})
        self.omissions += (f"{definition.name}: {omission}" for omission in omissions)
        self.report.draft = definition.slug  # attribute the lines reported next to this playbook
        self.report.mark_understood("Imported as a separate playbook.", draft.procedure.section.line)
        self._report_steps(playbook_steps)
        self._report_guidance(guidance_blocks, extractor)
        return definition

    def _build_extractor(self, draft: Draft) -> GuidanceExtractor:
        document_text = "\n".join(self.outline.source.lines)
        # A document's severity scale starts at SEV1, unless it mentions SEV0.
        mentions_sev0 = bool(re.search(r"(?i)\bsev[ -]?0\b", document_text))
        names = tuple(other.name for other in self.outline.drafts)
        return GuidanceExtractor(severity_from_zero=mentions_sev0, name=draft.name, draft_names=names)

    def _restrict_to_service(
        self, fields: dict[str, Any], blocks: Sequence[ClassifiedBlock], extractor: GuidanceExtractor
    ) -> None:
        """Restrict the playbook to the service that the author selected.

        Without one, its decision rules (when to roll back) would apply to every service, so drop and flag them.
        """
        if self.service:
            fields["fits"] = {"services": [self.service]}  # "fits" is the stored name of `applies_to`
        elif fields.get("decisions"):
            del fields["decisions"]
            problems_by_line = extractor.open_decisions  # shown to the author in the import report
            for classified in blocks:
                if classified.category is BlockCategory.RULE:
                    problems_by_line.setdefault(classified.block.first_line, NO_SERVICE_MESSAGE)

    def _report_steps(self, playbook_steps: Mapping[DraftStep, Sequence[dict[str, Any]]]) -> None:
        """Report the lines of each document step, with the position of the first playbook step that it became."""
        position = 1
        for step, generated_steps in playbook_steps.items():
            lines = [line for classified in step.blocks for line in classified.block.lines]
            if step.accepted_offer:  # the author accepted an automated action in place of the step's commands
                self.report.mark_understood(f"Step {position}: automated ({step.accepted_offer.key}).", *lines)
            elif not generated_steps:
                self.report.mark_understood("Covered by the automated step next to it.", *lines)
            else:
                self.report.mark_manual(f"Step {position}: manual.", *lines)
            position += len(generated_steps)

    def _make_unique_slug(self, draft: Draft) -> str:
        """Reserve and return a slug for the draft.

        A document exported by the portal has its slug in the footer, which is reused if there is only one draft.
        """
        footer_slug = find_printed_slug(self.outline.source.lines) if len(self.outline.drafts) == 1 else None
        slug = footer_slug or make_slug(draft.name)
        if slug in self.slugs:
            slug = f"{slug[:54]}-{draft.key}"  # 54 leaves room for the suffix within MAX_SLUG_LENGTH
        self.slugs.add(slug)
        return slug

    def _read_front_matter(self) -> dict[str, Any]:
        """Return the playbook fields set in the front matter. Unknown keys are ignored."""
        values = {key: node.to_python() for key, node in self.outline.document.front_matter.items()}
        fields = {name: values[key] for key, name in FRONT_MATTER_FIELDS.items() if isinstance(values.get(key), str)}
        tags = values["tags"] if isinstance(values.get("tags"), list) else []
        tag_slugs = [make_slug(str(tag)) for tag in tags]
        # `make_slug` returns the default for a tag that has no usable characters.
        return fields | {"tags": [slug for slug in tag_slugs if slug != DEFAULT_SLUG]}

    def _report_guidance(self, blocks: Sequence[ClassifiedBlock], extractor: GuidanceExtractor) -> None:
        """Tell the author, in the import report, what became of each block that is not a step, such as contacts."""
        problems_by_line = extractor.open_decisions
        for classified in blocks:
            line = classified.block.first_line
            lines = classified.block.lines
            if line in extractor.skipped_lines:  # it belongs to another playbook, or is only a heading
                continue
            if line in problems_by_line:
                self.report.add_prompt(problems_by_line[line], *lines)
            elif classified.category is BlockCategory.BACKGROUND:  # joins the playbook's `background` if it fits
                self.report.mark_kept(extractor.line_notes.get(line, "Imported as background."), *lines)
            elif classified.category in CATEGORY_DESCRIPTIONS:  # became a field of the playbook
                description = CATEGORY_DESCRIPTIONS[classified.category]
                self.report.mark_understood(extractor.line_notes.get(line, description), *lines)

    def report_remaining_lines(self) -> None:
        """Complete the import report with the lines that no playbook uses, which are kept only in the source document.

        The report ignores lines that it already has, so this can visit every block.
        """
        self.report.draft = ""  # stop attributing lines to the last playbook that was built
        for entry in self.outline.entries:
            for classified in entry.blocks:
                is_heading = classified.category is BlockCategory.HEADING or classified.block.kind is BlockKind.HEADING
                is_left_out_of_import = entry.category is BlockCategory.OUT
                message = HEADING_MESSAGE if is_heading and not is_left_out_of_import else OMITTED_MESSAGE
                self.report.mark_kept(message, *classified.block.lines)
        self.report.mark_needs_decision(SECRET_REDACTED_MESSAGE, *self.outline.secret_lines)
        for line, reason in self.outline.document.skip_reasons.items():
            self.report.mark_kept(reason, line)


def _iter_guidance_blocks(entry: Entry) -> Iterator[ClassifiedBlock]:
    """Yield the blocks of a guidance entry, all with the category of its first block."""
    if entry.category is not BlockCategory.OUT:
        yield from (replace(classified, category=entry.category) for classified in entry.blocks)


def make_slug(name: str) -> str:
    """Return an ASCII slug with accents stripped. Names in non-Latin scripts get `DEFAULT_SLUG`."""
    decomposed = unicodedata.normalize("NFKD", name.lower().translate(ASCII_TRANSLITERATION))
    unaccented = "".join(letter for letter in decomposed if not unicodedata.combining(letter))
    slug = re.sub(r"[^a-z0-9]+", "-", unaccented).strip("-")
    return slug[:MAX_SLUG_LENGTH].rstrip("-") or DEFAULT_SLUG
