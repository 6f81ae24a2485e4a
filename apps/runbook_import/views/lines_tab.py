"""The Line report tab of the import page: the source lines, their outcome and the available corrections."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field

from apps.core.parsing.secrets import redact_secrets
from apps.playbooks.models import Document, Revision
from apps.runbook_import import lifecycle
from apps.runbook_import.importer import Outline
from apps.runbook_import.line_report import LAYOUT_MESSAGES
from apps.runbook_import.outline.categories import BlockCategory
from apps.runbook_import.text.source import decode_source
from apps.runbook_import.views.playbooks_tab import DraftRow

CATEGORY_CHOICES = (
    (BlockCategory.STEP, "Separate step"),
    (BlockCategory.PART, "Merge with previous"),
    (BlockCategory.BACKGROUND, "Background"),
    (BlockCategory.WHEN, "When to use"),
    (BlockCategory.WHEN_NOT, "When not to use"),
    (BlockCategory.NEEDED, "Prerequisite"),
    (BlockCategory.PROHIBITION, "Prohibition"),
    (BlockCategory.AFTER, "Checklist item"),
    (BlockCategory.OUT, "Exclude"),
)
HEADING_CHOICES = (
    (BlockCategory.PROCEDURE, "Start of a new playbook"),
    (BlockCategory.HEADING, "Section heading"),
)


@dataclass
class LineRow:
    """Consecutive lines with the same outcome. `choices` is set only for the block that the user is changing."""

    line: int
    outcome: str
    text: str
    revision: Revision | None
    starts_block: bool
    lines: list[tuple[int, str]] = field(default_factory=list)
    choices: Sequence[tuple[str, str]] = ()


def build_line_rows(
    document: Document, outline: Outline | None, drafts: Sequence[DraftRow], outcome: str, changed_line: int | None
) -> list[LineRow]:
    """Report what the importer did with each line of the document, with secrets redacted.

    A non-empty `outcome` filters the rows. `changed_line` starts the Markdown block that the author is reclassifying.
    """
    if outline:
        source_lines = outline.source.lines
    else:
        source_lines = redact_secrets(decode_source(bytes(document.original)).lines)
    block_start_lines = lifecycle.list_block_lines(outline) if outline else set()
    revisions = {draft.revision.playbook.slug: draft.revision for draft in drafts}
    rows: list[LineRow] = []
    for entry in document.report_lines:
        line_number = entry.line
        candidate = LineRow(
            line=line_number,
            outcome=entry.outcome,
            text=entry.text,
            revision=revisions.get(entry.draft),
            starts_block=line_number in block_start_lines,
        )
        extends_previous_row = bool(rows) and _continues(rows[-1], candidate)  # such as a line with the same outcome
        if not extends_previous_row:
            rows.append(candidate)
        current_row = rows[-1]
        source_text = source_lines[line_number - 1]
        current_row.lines.append((line_number, source_text))
        is_being_reclassified = candidate.starts_block and line_number == changed_line
        if outline and is_being_reclassified:
            current_row.choices = _list_reclassification_choices(outline, line_number)
    if not outcome:
        return rows
    return [row for row in rows if row.outcome == outcome]


def _list_reclassification_choices(outline: Outline, line_number: int) -> Sequence[tuple[str, str]]:
    is_heading = any(section.line == line_number for section in outline.root.walk())
    return (*HEADING_CHOICES, *CATEGORY_CHOICES) if is_heading else CATEGORY_CHOICES


def _continues(previous: LineRow, row: LineRow) -> bool:
    has_same_outcome = (previous.outcome, previous.text, previous.revision) == (row.outcome, row.text, row.revision)
    return not row.starts_block and (has_same_outcome or row.text in LAYOUT_MESSAGES)
