"""Bring a document in: each of its procedures becomes a draft, and the document stays beside them, to be corrected."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import asdict, replace
from typing import Any

from django.db import transaction
from django.utils import timezone

from apps.accounts.models import Organisation
from apps.playbooks import lifecycle, permissions
from apps.playbooks.documents.commands import is_offered
from apps.playbooks.documents.import_document import NO_SLUG, Draft, Imported, import_document
from apps.playbooks.documents.line_report import Became
from apps.playbooks.documents.places import Place
from apps.playbooks.documents.source import Unreadable
from apps.playbooks.documents.steps import PERSON
from apps.playbooks.file_format.parser import parse
from apps.playbooks.file_format.writer import content_hash, to_yaml
from apps.playbooks.models import Document, Playbook, Revision
from apps.timeline.exceptions import Refused, Unacceptable

UNNAMED = "A document"
SAME_LINES = 0.5  # with fewer lines in common, two documents of one name are two documents


@transaction.atomic
def bring(organisation: Organisation, *, by: Any, data: bytes, name: str = "") -> Document:
    """Keep a document and draft a playbook for each of its procedures.

    A playbook that came from an earlier state of the document gets a new draft; any other keeps its slug to itself.
    Raises Forbidden, or Unacceptable for what is no document.
    """
    permissions.may_edit(by, organisation).or_refuse()
    found = _read(data, {}, "Nothing was saved.")
    name = (found.title or name or UNNAMED)[:200]
    document = Document.objects.create(
        organisation=organisation, name=name, original=data, account={}, created_by_id=by.pk
    )
    _make_drafts(document, found, by=by)
    return document


@transaction.atomic
def correct(document: Document, *, by: Any, line: int, wish: str) -> Document:
    """Put the block that begins at a line somewhere else, or let a person or the portal do that step, and draft again.

    Raises Forbidden, Unacceptable for what nobody can wish, or Refused where a draft was changed in the editor since.
    """
    permissions.may_edit(by, document).or_refuse()
    document = Document.objects.select_for_update().get(pk=document.pk)
    if wish not in {*Place, PERSON} and not is_offered(wish):
        raise Unacceptable("This cannot be done with a line of a document. Nothing was changed.", field="wish")
    if not is_correctable(document):
        raise Refused("An earlier version read this document. Import it again to correct it here. Nothing was changed.")
    wishes = {int(at): one for at, one in document.corrections.items()} | {line: wish}
    found = _read(bytes(document.original), wishes, "Nothing was changed.")
    document.corrections = {str(at): one for at, one in wishes.items()}
    _make_drafts(document, found, by=by)
    return document


def is_correctable(document: Document) -> bool:
    """Say whether the drafts can be made anew from the document: earlier versions did not note what they had made."""
    return "drafts" in document.account


def read_again(document: Document) -> Imported:
    """Return a document as it is read with its corrections."""
    return import_document(bytes(document.original), {int(at): wish for at, wish in document.corrections.items()})


def drafts_of(document: Document) -> Sequence[Revision]:
    """Return the revisions that were made of a document and are still there, in the order of the document."""
    return list(document.revisions.select_related("playbook").order_by("created_at", "pk"))


def count(document: Document) -> dict[str, int]:
    """Return how many lines became what."""
    all_of_them = [entry["became"] for entry in document.account["lines"]]
    return {str(became): all_of_them.count(became) for became in Became}


def _read(data: bytes, corrections: Mapping[int, str], otherwise: str) -> Imported:
    try:
        return import_document(data, corrections)
    except Unreadable as reason:
        raise Unacceptable(f"{reason} {otherwise}", code="invalid_document", field="document") from reason


def _make_drafts(document: Document, found: Imported, *, by: Any) -> None:
    """Draft each procedure, or change the draft that was made of it before; and write down what became of the lines."""
    made: Mapping[str, Any] = document.account.get("drafts", {})
    revisions = {revision.playbook.slug: revision for revision in drafts_of(document)}
    slugs: dict[str, str] = {}
    notes: dict[str, Any] = {}
    for part in found.parts:
        known = made.get(str(part.at))
        slug = known["slug"] if known else _free_slug(document, part, set(slugs.values()), exact=found.exact)
        slugs[part.definition.slug] = slug
        content = to_yaml(replace(part.definition, slug=slug))
        drafted = content_hash(parse(content))
        if known is None:
            lifecycle.draft(document.organisation, by=by, content=content, document=document)
        elif drafted != known["hash"]:
            revision = _untouched(revisions.get(slug), known["hash"])
            lifecycle.revise(revision, by=by, content=content, edits=revision.edits)
        notes[str(part.at)] = {"slug": slug, "hash": drafted}
    for at, known in made.items():
        if at not in notes:
            lifecycle.discard(_untouched(revisions.get(known["slug"]), known["hash"]), by=by)
    entries = [asdict(entry) | {"draft": slugs.get(entry.draft, "")} for entry in found.entries]
    document.account = {"lines": entries, "left_out": list(found.left_out), "drafts": notes}
    document.save(update_fields=["account", "corrections"])


def _untouched(revision: Revision | None, hash: str) -> Revision:
    """Return the draft that was made of a document, where nobody has changed, published or discarded it since."""
    if revision is None:
        raise Refused("The draft of this procedure was discarded. Import the document again. Nothing was changed.")
    if revision.state != "draft" or revision.content_hash != hash:
        name = revision.playbook.name
        raise Refused(
            f"“{name}” was changed in the editor since. Go on there. Nothing was changed here.",
            code="changed_meanwhile",
        )
    return revision


def _free_slug(document: Document, part: Draft, taken: set[str], *, exact: bool) -> str:
    """Return the draft's slug, or with a number behind it where another procedure has it."""
    first = part.definition.slug
    if first == NO_SLUG:
        first = f"rollback-{timezone.localdate()}"  # the name has no letters that an address could have
    slug, number = first, 2
    while not exact and (slug in taken or _is_taken(document, slug)):
        slug, number = f"{first[:56]}-{number}", number + 1
    return slug


def _is_taken(document: Document, slug: str) -> bool:
    if slug in lifecycle.RESERVED:
        return True
    same = Playbook.objects.filter(organisation=document.organisation, slug=slug)
    if not same.exists():
        return False
    earlier = Document.objects.filter(name=document.name, revisions__playbook__in=same).exclude(pk=document.pk)
    last = earlier.order_by("-created_at").first()
    return last is None or not _are_alike(bytes(last.original), bytes(document.original))


def _are_alike(one: bytes, other: bytes) -> bool:
    """Say whether two texts are states of one document: at least half of the shorter one's lines are in the other."""
    lines, others = ({line.strip() for line in text.splitlines() if line.strip()} for text in (one, other))
    return len(lines & others) >= SAME_LINES * max(1, min(len(lines), len(others)))
