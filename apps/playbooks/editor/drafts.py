"""What the editor does with a text: save it as a draft, publish it, and say what there is to correct."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from django.db import transaction

from apps.accounts.models import Organisation
from apps.playbooks import library, lifecycle
from apps.playbooks.definition.catalogue import Catalogue
from apps.playbooks.definition.playbook import Definition
from apps.playbooks.editor import sections
from apps.playbooks.editor.sections import Part
from apps.playbooks.file_format.difference import Difference, difference
from apps.playbooks.file_format.parser import parse
from apps.playbooks.linter.linter import Report, report
from apps.playbooks.models import Playbook, Revision
from apps.playbooks.publication import Reasons, ReasonsMissing
from apps.playbooks.yaml_text.problems import Invalid, Problem
from apps.timeline.exceptions import Refused

EMPTY = """\
version: 1
slug: my-rollback
name: My rollback
approvals: {any_of: [incident-commander, technical-lead], due_minutes: 5}
steps:
  - name: Put the known-good deployment back
    use: hosting.rollback
    with: {deployment: "{target.reference}"}
  - name: The public address answers
    check: {path: /, status: 200, within_seconds: 180}
"""


@dataclass(frozen=True)
class Preview:
    """What can be said of a text: that it is no playbook yet, or what is found in it and changed."""

    problems: tuple[Problem, ...] = ()
    definition: Definition | None = None
    report: Report = field(default_factory=lambda: Report((), 0))
    difference: Difference | None = None
    compared_with: int | None = None

    @property
    def stops(self) -> int:
        """Return how many things stop publication."""
        return len(self.problems) or len(self.report.errors)


def preview(content: str, published: Revision | None, catalogue: Catalogue) -> Preview:
    """Return what the side of the editor shows for a text; nothing is saved."""
    content = content.replace("\r\n", "\n")
    try:
        definition = parse(content)
    except Invalid as invalid:
        return Preview(problems=invalid.problems)
    changed = None
    if published is not None:
        old = library.definition_of(published)
        changed = difference(old, definition, old_text=published.content, new_text=content)
    return Preview((), definition, report(definition, catalogue), changed, published.number if published else None)


def starting_text(playbook: Playbook) -> tuple[str, Revision | None]:
    """Return the text the editor opens with, and the draft it belongs to, if there is one."""
    draft = library.newest_draft(playbook)
    if draft is not None:
        return draft.content, draft
    return (playbook.published.content if playbook.published else EMPTY), None


def seen_in(playbook: Playbook, draft: Revision | None) -> dict[str, int | None]:
    """Return what `save` compares: the revision the editor opens with and, of a draft, how often it was changed."""
    shown = draft or playbook.published
    return {"number": shown.number if shown else None, "edits": draft.edits if draft else None}


@transaction.atomic
def save(playbook: Playbook, *, by: Any, content: str, number: int | None, edits: int | None) -> Revision:
    """Save the editor's text over the draft the writer saw, or as a new draft of the published revision they saw.

    `number` and `edits` are from `seen_in`. Raises Refused with the difference when somebody else saved or published in
    between; what lifecycle raises besides.
    """
    draft = library.newest_draft(playbook)
    if draft is None and edits is None:
        return _first_draft(playbook, by=by, content=content, number=number)
    if draft is None or draft.number != number:
        raise _another_draft(playbook, draft, content)
    return lifecycle.revise(draft, by=by, content=content, edits=edits if edits is not None else -1)


@transaction.atomic
def save_and_publish(
    playbook: Playbook, *, by: Any, content: str, number: int | None, edits: int | None, comment: str
) -> Revision:
    """Save the text and publish exactly it; neither happens where one of them is refused.

    Where only reasons for warnings are missing it is saved and stays a draft: they are given on its page.
    """
    revision = save(playbook, by=by, content=content, number=number, edits=edits)
    try:
        with transaction.atomic():
            return lifecycle.publish(revision, by=by, comment=comment, said=Reasons())
    except ReasonsMissing:
        return revision


@transaction.atomic
def save_part(playbook: Playbook, part: Part, *, by: Any, said: Mapping[str, Any], seen: str) -> Revision:
    """Save what one page of the editor says; what others changed elsewhere meanwhile stays.

    `seen` is the digest of the part as the writer saw it. Raises Refused with the difference where somebody changed the
    same part, and Unacceptable with the problems.
    """
    content, draft = starting_text(playbook)
    text = sections.put(part, content, said)
    if sections.digest(part, content) != seen:
        raise _same_part_changed(part, content, text)
    return save(playbook, by=by, content=text, **seen_in(playbook, draft))


def create(organisation: Organisation, *, by: Any, content: str) -> Revision:
    """Save the text of a new playbook. Raises Refused where the slug is taken."""
    _, definition = lifecycle.read(content)
    if library.exists(organisation.pk, definition.slug):
        raise Refused(f"There is already a playbook called “{definition.slug}”. Edit it, or take another slug.")
    return lifecycle.draft(organisation, by=by, content=content)


def _first_draft(playbook: Playbook, *, by: Any, content: str, number: int | None) -> Revision:
    _, definition = lifecycle.read(content)
    if definition.slug != playbook.slug:
        raise lifecycle.other_slug(playbook)
    made = lifecycle.draft(playbook.organisation, by=by, content=content)  # it holds the playbook from here on
    if (made.based_on.number if made.based_on else None) != number:
        raise _another_draft(playbook, None, content)
    return made


def _same_part_changed(part: Part, theirs: str, mine: str) -> Refused:
    try:
        told = difference(parse(theirs), parse(mine)).sentences
    except Invalid:
        told = ()
    return Refused(
        f"Somebody changed “{part.title}” while you were writing. Your text is not saved, but still here. "
        "Compare both, then save again.",
        code="changed_meanwhile",
        difference=list(told),
    )


def _another_draft(playbook: Playbook, draft: Revision | None, content: str) -> Refused:
    """Say that the ground moved: somebody began, published or discarded a draft."""
    if draft is None:
        return Refused(
            "What you began from was published anew or discarded meanwhile. Your text was not saved. "
            "See the difference to what is published, then save it as a new draft.",
            code="changed_meanwhile",
        )
    _, definition = lifecycle.read(content)
    told = difference(library.definition_of(draft), definition).sentences
    return Refused(
        f"Somebody else began revision {draft.number} meanwhile. Your text was not saved. "
        "See the difference, then save over it.",
        code="changed_meanwhile",
        difference=list(told),
    )
