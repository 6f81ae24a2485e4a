"""The account of a document: what became of every line, so that nobody has to believe that nothing was lost."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass
from enum import StrEnum

LAYOUT = "Layout."  # stored with each import and compared when it is displayed, so the wording must not change
IS_LAYOUT = re.compile(r"[\s|:+=*_-]+|\s*(?:>\s*)?(?:```|~~~)[\w -]*")


class Became(StrEnum):
    """What became of a line."""

    UNDERSTOOD = "understood"  # a field, an action or a check of a draft
    PERSON = "person"  # a step that a person does
    DECISION = "decision"  # somebody has to decide
    KEPT = "kept"  # background, headings and frames: they stay in the document beside the draft


@dataclass(frozen=True)
class Entry:
    """What became of one line. `draft` is the slug of the draft it went into; empty where it concerns all of them."""

    line: int
    became: Became
    text: str
    draft: str = ""


class Ledger:
    """Notes entries while a document is read. The first word on a line stands, unless a decision is asked for."""

    def __init__(self, lines: Iterable[str]) -> None:
        self.lines = tuple(lines)
        self.entries: dict[int, Entry] = {}
        self.draft = ""

    def note(self, became: Became, text: str, *places: int) -> None:
        """Say what became of these lines. A decision is never hidden by another word."""
        for line in filter(None, places):  # what the reader added itself stands on no line
            known = self.entries.get(line)
            if known is None or (became is Became.DECISION and known.became is not Became.DECISION):
                self.entries[line] = Entry(line, became, text, self.draft)

    def understood(self, text: str, *places: int) -> None:
        """These lines are a field, an action or a check."""
        self.note(Became.UNDERSTOOD, text, *places)

    def person(self, text: str, *places: int) -> None:
        """These lines are something that a person does."""
        self.note(Became.PERSON, text, *places)

    def decide(self, text: str, *places: int) -> None:
        """Somebody has to decide about these lines."""
        self.note(Became.DECISION, text, *places)

    def kept(self, text: str, *places: int) -> None:
        """These lines stay in the document."""
        self.note(Became.KEPT, text, *places)

    def closed(self) -> tuple[Entry, ...]:
        """Return an entry for every line that says something; what nobody took needs a decision."""
        for at, line in enumerate(self.lines, start=1):
            if at not in self.entries and IS_LAYOUT.fullmatch(line):
                self.kept(LAYOUT, at)
            elif at not in self.entries:
                self.decide("Nothing here takes this up. Put it where it belongs, or leave it out.", at)
        return tuple(self.entries[at] for at in sorted(self.entries) if self.lines[at - 1].strip())
