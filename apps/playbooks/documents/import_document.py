"""The door of documents: bytes in, one draft for each procedure and the account of every line out.

A document is blocks with places, and a draft is a plain function of them. What somebody corrects is another place.
"""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from apps.playbooks.definition.playbook import Definition
from apps.playbooks.documents.blocks import Block, Kind, blocks_of
from apps.playbooks.documents.classifier import place_blocks
from apps.playbooks.documents.frames import Unframed, unframe
from apps.playbooks.documents.guidance import WHAT, Guidance
from apps.playbooks.documents.line_report import Entry, Ledger
from apps.playbooks.documents.passwords import without_secrets
from apps.playbooks.documents.places import Place, Placed
from apps.playbooks.documents.printed import origin_of, printed_playbook, printed_slug, written_playbook
from apps.playbooks.documents.procedures import sections_of
from apps.playbooks.documents.source import Source, Unreadable, read_source
from apps.playbooks.documents.steps import PERSON, Step, make_step
from apps.playbooks.documents.topics import GO_BACK, KNOWN, OPTION, Topic, is_general, plain_title
from apps.playbooks.documents.valid_draft import fit

Fields = dict[str, Any]
MOST_DRAFTS = 30
UNNAMED = "Imported procedure"
NO_SLUG = "imported-procedure"
HEADING = "A heading: it names what stands below it."
LEFT_OUT = "Left out: it stays in the document."
MASKED = "A secret stood here. It was left out: keep it where your team keeps secrets."
COUNTED = re.compile(
    r"^(?:procedure|option|method|approach|scenario|strategy|variante?|opción|opção|méthode|szenario|방법|방식|시나리오|方法|方式|シナリオ)\s*#?\w{1,2}\s*[:.–—-]\s*",
    re.I,
)
ASIDE = re.compile(r"(?<!\s)\s*\([^()]*\)$")
HOTFIX = re.compile(r"hot ?fix", re.IGNORECASE)
PROVES = re.compile(rf"{KNOWN[Topic.PROOF].pattern}|^(?:monitor|watch)", re.IGNORECASE)
PLAIN_END = re.compile(r" (?:steps|workflow|procedure)$", re.IGNORECASE)
LATIN = str.maketrans({"ß": "ss", "æ": "ae", "ø": "o", "œ": "oe", "ł": "l", "đ": "d", "þ": "th", "ı": "i"})
FRONT = {"owner": "owner", "version": "edition", "language": "language", "tags": "tags"}


@dataclass(frozen=True)
class Draft:
    """The playbook of one procedure. `at` is the line of its heading, 0 where it is the whole document."""

    at: int
    definition: Definition
    steps: tuple[Step, ...] = ()


@dataclass(frozen=True)
class Imported:
    """A document that was read: its lines, a draft for each of its procedures, and what became of every line.

    `exact` says that the portal had printed it, and that its one draft is what was printed.
    """

    source: Source
    parts: tuple[Draft, ...]
    entries: tuple[Entry, ...]
    left_out: tuple[str, ...] = ()
    title: str = ""
    exact: bool = False
    placed: tuple[Placed, ...] = ()

    @property
    def drafts(self) -> tuple[Definition, ...]:
        """Return the playbooks in the order of the document."""
        return tuple(part.definition for part in self.parts)


def import_document(data: bytes, corrections: Mapping[int, str] | None = None) -> Imported:
    """Return the drafts of a document. Raises Unreadable, and nothing else, for any bytes.

    `corrections` say for the first line of a block where it belongs (`Place`), that a person does the step, or which
    offer of the portal was taken.
    """
    source = read_source(data)
    ledger = Ledger(source.lines)
    if written := written_playbook(source.lines, ledger):
        return Imported(source, (Draft(0, written),), ledger.closed(), title=written.name, exact=True)
    if printed := printed_playbook(source.lines, ledger):
        definition, gone = printed
        return Imported(source, (Draft(0, definition),), ledger.closed(), gone, definition.name, exact=True)
    lines, secrets = without_secrets(source.lines)
    source = Source(tuple(lines), source.mended)
    words = unframe(lines)
    for at in origin_of(source.lines):
        words.lines[at - 1], words.reasons[at] = "", "Printed by the portal."
    blocks = blocks_of(words.lines)
    wishes = dict(corrections or {})
    chosen = {at: Place(wish) if wish in set(Place) else Place.STEP for at, wish in wishes.items()}
    placed = place_blocks(sections_of(blocks, words.folds), chosen)
    reader = _Reader(source.lines, placed, wishes, words, ledger)
    parts = reader.drafts(_title(blocks))
    if not parts:
        raise Unreadable("Nothing in this document tells what to do. Number the steps, or write the commands down.")
    for at in sorted(secrets):
        ledger.decide(MASKED, at)
    for at, reason in words.reasons.items():
        ledger.kept(reason, at)
    return Imported(source, parts, ledger.closed(), tuple(reader.left_out), _title(blocks), placed=tuple(placed))


def _title(blocks: Sequence[Block]) -> str:
    return next((plain_title(block.text) for block in blocks if block.kind is Kind.HEADING), "")


@dataclass
class _Reader:
    """Makes the drafts of placed blocks, and accounts for each of them."""

    lines: Sequence[str]
    placed: Sequence[Placed]
    wishes: Mapping[int, str]
    words: Unframed
    ledger: Ledger
    left_out: list[str] = field(default_factory=list)
    names: tuple[str, ...] = ()
    alone: bool = False  # the document has only one procedure

    def drafts(self, title: str) -> tuple[Draft, ...]:
        """Return the draft of each procedure that has a step; what stands beside them all is in each."""
        begins = {one.block.first: one.around for one in self.placed if one.place is Place.PROCEDURE} or {0: (0,)}
        entries = [(entry, _concerned(entry[0], begins)) for entry in self._entries()]
        told = [concerned for entry, concerned in entries if entry[0].place is Place.STEP]
        with_steps = [at for at in begins if {at} in told] or [at for at in begins if any(at in one for one in told)][
            :1
        ]
        self.alone = len(with_steps) == 1
        names = self._names(with_steps[:MOST_DRAFTS], title)
        self.names = tuple(names.values())
        found = []
        for at, name in names.items():
            mine = [(entry, len(concerned) > 1) for entry, concerned in entries if at in concerned or self.alone]
            found.append(self._draft(at, name, mine))
        self.left_out.extend(
            f"The procedure at line {at}: at most {MOST_DRAFTS} are read." for at in with_steps[MOST_DRAFTS:]
        )
        for part in found:
            self.ledger.draft = part.definition.slug
            self.ledger.understood("A playbook of its own.", part.at)
        self.ledger.draft = ""
        self._account_for_rest()
        return tuple(found)

    def _names(self, begins: Sequence[int], title: str) -> dict[int, str]:
        """Return the name of each procedure; two of one name are called by more of their headings."""
        names = {at: self._name(at, title) for at in begins}
        for at, name in names.items():
            if sum(name == other for other in names.values()) > 1 and at:
                own = self._heading(at)
                names[at] = f"{name}: {own}" if own != name else f"{name} ({at})"
        return names

    def _entries(self) -> Iterator[list[Placed]]:
        """Yield the blocks with those that go with them."""
        entry: list[Placed] = []
        for one in self.placed:
            if one.place is Place.PART and entry:
                entry.append(one)
                continue
            if entry:
                yield entry
            entry = [one]
        if entry:
            yield entry

    def _heading(self, at: int) -> str:
        return next(_bare(one.block.text) for one in self.placed if one.block.first == at)

    def _name(self, at: int, title: str) -> str:
        """Return the name of a procedure: its heading, with the one around it where that alone says too little."""
        one = next((one for one in self.placed if one.block.first == at and one.place is Place.PROCEDURE), None)
        if one is None:
            return title or UNNAMED
        own = _bare(one.block.text)
        headings = {each.block.first: _bare(each.block.text) for each in self.placed if each.block.kind is Kind.HEADING}
        around = [
            headings[line] for line in one.around[:-1] if line in headings and headings[line].lower() != "details"
        ]
        if self.alone and around:
            if GO_BACK.search(own) and not GO_BACK.search(around[0]):  # “Rollbacks” below “Deployment”
                return f"{around[-1]}: {own}" if is_general(own) else own
            return around[0]
        own = PLAIN_END.sub("", own) if len(own.split()) > 2 or HOTFIX.search(own) else own
        if not around or HOTFIX.search(own) or (GO_BACK.search(own) and not is_general(own)):
            return own
        if is_general(own) and GO_BACK.search(around[-1]):
            return around[-1]
        return f"{around[-1]}: {own}" if is_general(own) or OPTION.match(own) or GO_BACK.search(around[-1]) else own

    def _draft(self, at: int, name: str, entries: Sequence[tuple[list[Placed], bool]]) -> Draft:
        """Make one draft of its blocks; those marked as shared are about other procedures too."""
        slug = slug_of(name)
        told = self._in_order([pair for pair in entries if pair[0][0].place is Place.STEP])
        own = [entry for entry, is_shared in entries if entry[0].place is Place.STEP and not is_shared]
        if len(own) == 1 and at and own[0][0].block.kind in (Kind.TEXT, Kind.CODE) and not own[0][0].name:
            title = self._heading(at)
            if not is_general(title):  # its only step is what the procedure is called
                own[0][0] = replace(own[0][0], name=title)
        steps = [make_step(entry, self.wishes.get(entry[0].block.first, "")) for entry in told]
        flat = [one for entry, _ in entries for one in _said(entry)]
        shared = {one.block.first for entry, is_shared in entries for one in entry if is_shared and not self.alone}
        guidance = Guidance(
            any(re.search(r"\bsev[ -]?0\b", line, re.IGNORECASE) for line in self.lines), name, self.names
        )
        fields: Fields = {"version": 1, "slug": printed_slug(self.lines) if self.alone else "", "name": name[:120]}
        fields["slug"] = fields["slug"] or slug
        if HOTFIX.search(name):
            fields["kind"] = "forward"
        fields |= self._front() | guidance.read(flat)
        fields["steps"] = [one for step in steps for one in step.fields]
        for step in steps:
            fields["inputs"] = fields.get("inputs", {}) | step.inputs
        if any("losses" in one for one in fields["steps"]):
            fields["recovery"] = {"reach": "data", "data_loss": "possible"} | fields.get("recovery", {})
        definition, missing = fit({key: value for key, value in fields.items() if value})
        self.left_out.extend(f"{definition.name}: {what}" for what in missing)
        self._account(definition, steps, flat, guidance, shared)
        return Draft(at, definition, tuple(steps))

    def _in_order(self, told: Sequence[tuple[list[Placed], bool]]) -> list[list[Placed]]:
        """Return the steps in the document's order; what proves several procedures stands behind this one's own."""
        titles = {one.block.first: one.under for one in self.placed if one.block.kind is Kind.HEADING}

        def proves(pair: tuple[list[Placed], bool]) -> bool:
            return pair[1] and any(PROVES.search(titles.get(line, "")) for line in pair[0][0].around)

        return [entry for entry, _ in sorted(told, key=proves)]

    def _front(self) -> Fields:
        """Return what the front matter says; lines that the portal does not know stay in the document."""
        found: Fields = {}
        for name, wanted in FRONT.items():
            node = self.words.front.get(name)
            value = node.plain() if node is not None else None
            if isinstance(value, str) and value and wanted != "tags":
                found[wanted] = value
            elif isinstance(value, list) and wanted == "tags":
                found["tags"] = [tag for one in value if (tag := slug_of(str(one))) != NO_SLUG]
        return found

    def _account(
        self,
        definition: Definition,
        steps: Sequence[Step],
        said: Sequence[Placed],
        guidance: Guidance,
        shared: set[int],
    ) -> None:
        """Say of each line which step it became, or which field."""
        position = 1
        for step in steps:
            first = step.entry[0].block.first
            self.ledger.draft = "" if self.alone or first in shared else definition.slug
            where = f"Step {position}" if first not in shared else "A step of several drafts"
            lines = [line for one in step.entry for line in one.block.lines]
            if step.by_person:
                self.ledger.person(f"{where}: a person does it.", *lines)
            else:
                what = "checks it" if "check" in step.fields[0] else f"does it ({step.fields[0]['use']})"
                self.ledger.understood(f"{where}: the portal {what}.", *lines)
            position += len(step.fields)
        for one in said:
            first = one.block.first
            if first in guidance.elsewhere:
                continue
            self.ledger.draft = "" if self.alone or first in shared else definition.slug
            if first in guidance.decide:
                self.ledger.decide(guidance.decide[first], *one.block.lines)
            elif first in guidance.said or one.place in WHAT:
                self.ledger.understood(guidance.said.get(first) or WHAT[one.place], *one.block.lines)
            elif one.place is Place.BACKGROUND:
                self.ledger.kept("Background, in the author's words.", *one.block.lines)
        self.ledger.draft = ""

    def _account_for_rest(self) -> None:
        """Name what is in no draft: headings whose words say what stands below them, and what was left out."""
        for entry in self._entries():
            for one in entry:
                is_heading = one.place is Place.HEADING or one.block.kind is Kind.HEADING
                words = HEADING if is_heading and entry[0].place is not Place.OUT else LEFT_OUT
                self.ledger.kept(words, *one.block.lines)


def _bare(heading: str) -> str:
    """Return a heading without its number as an option, and without the parenthesis at its end."""
    title = plain_title(heading)
    return COUNTED.sub("", ASIDE.sub("", title)) or title


def _concerned(one: Placed, begins: Mapping[int, Sequence[int]]) -> set[int]:
    """Return where the procedures begin that a block is about: the one around it, else those in the nearest section."""
    for line in reversed(one.around):
        if line in begins:
            return {line}
        if near := {at for at, around in begins.items() if line in around}:
            return near
    return set(begins)


def _said(entry: list[Placed]) -> Iterator[Placed]:
    """Yield the blocks of an entry that is no step, those that go with the first at the same place."""
    if entry[0].place not in (Place.STEP, Place.PROCEDURE, Place.HEADING, Place.OUT):
        for one in entry:
            yield Placed(one.block, entry[0].place, one.around, entry[0].under)


def slug_of(name: str) -> str:
    """Return a slug of Latin letters without their accents; other scripts have none of their own."""
    plain = unicodedata.normalize("NFKD", name.lower().translate(LATIN))
    plain = "".join(letter for letter in plain if not unicodedata.combining(letter))
    return re.sub(r"[^a-z0-9]+", "-", plain).strip("-")[:60].strip("-") or NO_SLUG


__all__ = ["PERSON", "Draft", "Imported", "import_document"]
