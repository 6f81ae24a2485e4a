"""Gives each block of a document its place: structure decides first, and words only name sections."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace

from apps.playbooks.documents.blocks import Block, Kind
from apps.playbooks.documents.facts import FACT, are_facts
from apps.playbooks.documents.places import SAID, Place, Placed
from apps.playbooks.documents.procedures import (
    TALKS,
    Section,
    acting_in,
    acts,
    are_ways,
    forward_beside,
    has_command,
    is_link_to_itself,
    is_one_step,
    numbered_in,
    procedures,
    tells,
)
from apps.playbooks.documents.step_segmenter import ACTS, BOX, WARNS, Telling, is_lead, is_rule, plain_start, with_leads
from apps.playbooks.documents.topics import OPTION, SHARED, Topic, topic_of


def place_blocks(root: Section, corrections: Mapping[int, Place]) -> list[Placed]:
    """Return every block of a document with its place, in its order, as the reader sees it or somebody corrected it."""
    headings = {one.at: corrections[one.at] for one in root.walk() if one.heading and one.at in corrections}
    found = [one for one in procedures(root) if one.at not in headings]
    found += [one for one in root.walk() if headings.get(one.at) is Place.PROCEDURE]
    placed = _Sorter({id(one) for one in found or [root]}, headings).section(root, (), within=False)
    return [
        one if one.block.first in headings else replace(one, place=corrections.get(one.block.first, one.place))
        for one in placed
    ]


class _Sorter:
    """Walks the sections once, in the order of the document."""

    def __init__(self, found: set[int], headings: Mapping[int, Place]) -> None:
        self.procedures, self.begun = found, False
        self.whole: set[int] = set()  # sections that tell a whole procedure, whose heading is the one around them
        self.counted: set[int] = set()  # numbered sections that tell a step in words
        self.headings = headings  # where somebody put a whole section
        self.summary_is_open = True  # until its first sentences are found; and again at the beginning of each procedure

    def section(self, section: Section, around: tuple[int, ...], *, within: bool) -> Iterator[Placed]:
        """Yield the blocks of a section and of all below it. `within` says that a procedure goes on here."""
        around = (*around, section.at)
        begins, wish = id(section) in self.procedures, self.headings.get(section.at)
        self.summary_is_open = begins or (self.summary_is_open and not self.begun)
        self.begun = self.begun or begins
        if wish in (Place.STEP, Place.PART):
            yield from self._one_step(section, around, Place(wish))
        elif wish not in (None, Place.PROCEDURE, Place.HEADING):
            yield from self._moved(section, around, Place(wish))
        elif begins or self._leads_to_procedures(section):
            yield from self._told(section, around, begins=begins)
        elif id(section) in self.counted:
            yield from self._one_step(section, around)
        elif section.topic in TALKS and not acts(section):
            yield from self._talk(section, around)
        elif not (within or section.topic in (Topic.PROOF, *TALKS) or SHARED.match(section.title)):
            moved = Place.OUT if acts(section) else Place.BACKGROUND
            yield from self._moved(section, around, moved)
        elif wish is None and is_one_step(section, within=within):
            yield from self._one_step(section, around)
        elif acts(section):
            yield from self._told(section, around, begins=False, within=True)
        else:
            yield from self._moved(section, around, Place.BACKGROUND)

    def _leads_to_procedures(self, section: Section) -> bool:
        return any(id(one) in self.procedures for one in section.walk())

    def _told(
        self, section: Section, around: tuple[int, ...], *, begins: bool, within: bool = False
    ) -> Iterator[Placed]:
        """Yield a procedure, a part of one, or what stands around several."""
        if section.heading:
            yield Placed(section.heading, Place.PROCEDURE if begins else Place.HEADING, around, section.title)
        tell = begins or within or any(tells(block) for block in section.blocks)
        yield from self._steps(section, around, begins=begins) if tell else self._words(section, around)
        aside = {id(one) for one in forward_beside(section)}
        if begins and len(alone := [one for one in acting_in(section) if id(one) not in aside]) == 1:
            self.whole.add(id(alone[0]))
        if begins or within:
            self.counted |= {id(one) for one in numbered_in(section) if not acts(one)}
        ways = [one for one in section.sections if OPTION.match(one.title)] if are_ways(section) else []
        for inner in section.sections:
            if id(inner) in aside and inner.at not in self.headings:
                yield from self._moved(inner, (*around, inner.at), Place.OUT)
            elif inner in ways:
                place = Place.STEP if inner is ways[0] else Place.PART
                first, *rest = self._one_step(inner, (*around, inner.at), place)
                yield from (replace(first, name=f"{section.title}: one of these ways"), *rest)
            else:
                yield from self.section(inner, around, within=begins or within)

    def _moved(self, section: Section, around: tuple[int, ...], place: Place) -> Iterator[Placed]:
        """Yield a whole section at one place."""
        for inner in section.walk():
            if inner.heading:
                heading = place if place in (Place.BACKGROUND, Place.OUT) else Place.HEADING
                yield Placed(inner.heading, heading, (*around, inner.at), inner.title)
            for block, under in with_leads(inner):
                found = self._of_words(block) if place is Place.BACKGROUND else place
                yield Placed(block, found, (*around, inner.at), under)

    def _one_step(self, section: Section, around: tuple[int, ...], place: Place = Place.STEP) -> Iterator[Placed]:
        assert section.heading is not None
        yield Placed(section.heading, place, around, section.title)
        for inner in section.walk():
            aside = inner is not section and inner.topic is Topic.BACKGROUND
            below = (*around, inner.at)
            if inner is not section and inner.heading:
                yield Placed(inner.heading, Place.BACKGROUND if aside else Place.PART, below, inner.title)
            for block in inner.blocks:
                yield Placed(block, Place.BACKGROUND if aside else Place.PART, below, inner.title)

    def _words(self, section: Section, around: tuple[int, ...]) -> Iterator[Placed]:
        """Yield what is said outside of every procedure and in no section that says what it is."""
        for block, under in with_leads(section):
            yield Placed(block, self._of_words(block), around, under)

    def _of_words(self, block: Block) -> Place:
        if is_link_to_itself(block):
            return Place.OUT
        if is_rule(block):
            return Place.RULE if block.kind is Kind.ROW else Place.HEADING
        if WARNS.match(block.text):
            return Place.NEEDED
        if BOX.match(block.text) and block.kind is Kind.ITEM:
            return Place.AFTER
        if are_facts(block.text):
            return Place.SUMMARY
        said = plain_start(block.text)
        plain = block.kind is Kind.TEXT and not block.group and not is_lead(block) and not FACT.match(said)
        if self.summary_is_open and plain:
            self.summary_is_open = False
            return Place.SUMMARY
        return Place.BACKGROUND

    def _talk(self, section: Section, around: tuple[int, ...]) -> Iterator[Placed]:
        """Yield a section that says something about the procedures, and the ones below it."""
        topic = section.topic or Topic.BACKGROUND
        if section.heading:
            place = Place.BACKGROUND if topic is Topic.BACKGROUND else Place.HEADING
            yield Placed(section.heading, place, around, section.title)
        listed = any(block.kind in (Kind.ITEM, Kind.ROW) for block in section.blocks)
        said = topic
        for block, under in with_leads(section):
            if is_lead(block) and topic is not Topic.BACKGROUND and (listed or topic is Topic.MESSAGES):
                said = Topic.WHEN_NOT if topic_of(block.text) is Topic.WHEN_NOT else topic
            yield Placed(block, self._of_talk(block, said, listed=listed), around, under)
        for inner in section.sections:
            yield from self.section(inner, around, within=False)

    def _of_talk(self, block: Block, topic: Topic, *, listed: bool) -> Place:
        if is_link_to_itself(block) or topic is Topic.BACKGROUND:
            return self._of_words(block)
        if is_rule(block):
            return Place.RULE if block.kind is Kind.ROW else Place.HEADING
        if block.kind is Kind.HEAD:
            return Place.HEADING
        if is_lead(block) and (listed or not FACT.match(plain_start(block.text))):
            return Place.HEADING
        if topic is Topic.MESSAGES:
            return Place.MESSAGE if block.kind in (Kind.CODE, Kind.ITEM) or "\n" in block.text else Place.HEADING
        if topic is Topic.AFTER and has_command(block):
            return Place.STEP  # what is typed is done in the run, where it can be copied
        if topic in (Topic.WHEN, Topic.WHEN_NOT) and any(map(ACTS.search, block.heads)):
            return Place.BACKGROUND  # a table says of each case what is done then
        if topic is Topic.WHEN and block.ordered:
            return Place.BACKGROUND  # what follows one another is no reason, but what happens then
        return SAID[topic]

    def _steps(self, section: Section, around: tuple[int, ...], *, begins: bool) -> Iterator[Placed]:
        """Yield the blocks of a procedure, or of a part of it, that are no sections of their own."""
        telling = Telling(section, begins=begins or id(section) in self.whole)
        for number, (block, under) in enumerate(with_leads(section)):
            following = section.blocks[number + 1] if number + 1 < len(section.blocks) else None
            place, name = telling.place(block, following)
            yield Placed(block, self._of_words(block) if place is None else place, around, under, name)
