"""The per-line import report, which lets the user verify that no line of the document was lost."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass, replace
from enum import StrEnum

LAYOUT_MESSAGE = "Formatting only."
LAYOUT_MESSAGES = (LAYOUT_MESSAGE, "Layout.")  # earlier versions stored the latter
STEP_LABEL_RE = re.compile(r"^Step [0-9]+")
LAYOUT_LINE_RE = re.compile(r"[\s|:+=*_-]+|\s*(?:>\s*)?(?:```|~~~)[\w -]*")


class LineOutcome(StrEnum):
    """How the importer handled a line."""

    UNDERSTOOD = "understood"  # a field, action or check in a draft
    PERSON = "person"  # a manual step
    DECISION = "decision"  # needs a user decision
    KEPT = "kept"  # background, headings and wrappers: kept in the source document only


@dataclass(frozen=True)
class LineEntry:
    """The outcome of one line. `draft` is the slug of the draft that uses it, or empty if it applies to all."""

    line: int
    outcome: LineOutcome
    text: str
    draft: str = ""


class LineReport:
    """Collects line outcomes during an import. The first outcome for a line wins, unless a decision is needed."""

    def __init__(self, lines: Iterable[str]) -> None:
        self.lines = tuple(lines)
        self.entries: dict[int, LineEntry] = {}
        self.draft = ""

    def record(self, outcome: LineOutcome, text: str, *line_numbers: int) -> None:
        """Record how these lines were imported into the current draft, with `text` as the explanation.

        The first outcome of a line wins, except that `DECISION` (needs the author's review) replaces any other kind.
        """
        for line in line_numbers:
            if line == 0:  # the root section has no line of its own
                continue
            entry = LineEntry(line, outcome, text, self.draft)
            existing = self.entries.get(line)
            if existing is None:
                self.entries[line] = entry
                continue

            needs_review = outcome is LineOutcome.DECISION
            already_needs_review = existing.outcome is LineOutcome.DECISION
            # One document can be imported as several draft playbooks.
            is_used_by_other_draft = self.draft and existing.draft and existing.draft != self.draft
            if needs_review and not already_needs_review:
                self.entries[line] = entry
            elif is_used_by_other_draft:
                # Step numbers differ between drafts, so “Step 3” becomes “Shared step”, attributed to no single draft.
                shared_text = STEP_LABEL_RE.sub("Shared step", existing.text)
                self.entries[line] = replace(existing, text=shared_text, draft="")

    def mark_understood(self, text: str, *line_numbers: int) -> None:
        self.record(LineOutcome.UNDERSTOOD, text, *line_numbers)

    def mark_manual(self, text: str, *line_numbers: int) -> None:
        self.record(LineOutcome.PERSON, text, *line_numbers)

    def mark_needs_decision(self, text: str, *line_numbers: int) -> None:
        self.record(LineOutcome.DECISION, text, *line_numbers)

    def add_prompt(self, text: str, *line_numbers: int) -> None:
        """Mark lines as needing a decision. If another draft raised a different prompt for a line, report both."""
        self.mark_needs_decision(text, *line_numbers)
        for line in line_numbers:
            entry = self.entries.get(line)
            if entry and text not in entry.text:
                self.entries[line] = replace(entry, text=f"{entry.text} For “{self.draft}”: {text}")

    def mark_kept(self, text: str, *line_numbers: int) -> None:
        self.record(LineOutcome.KEPT, text, *line_numbers)

    def finalise(self) -> tuple[LineEntry, ...]:
        """Return an entry for every non-blank line. Unhandled lines other than layout need a decision."""
        for line_number, line in enumerate(self.lines, start=1):
            if line_number in self.entries:
                continue
            if LAYOUT_LINE_RE.fullmatch(line):
                self.mark_kept(LAYOUT_MESSAGE, line_number)
            else:
                self.mark_needs_decision("Not recognised. Assign this line to a section or exclude it.", line_number)
        return tuple(
            self.entries[line_number] for line_number in sorted(self.entries) if self.lines[line_number - 1].strip()
        )
