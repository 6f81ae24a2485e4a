"""Keeps the draft revisions of an imported document in step with the author's choices.

`Document.import_report["drafts"]` has a record for each draft key: its `slug` and `name`, the `hash` of the content
that the import stored, and digests of that content's `steps` and `text`. A detached draft also has the `latest` hash
that the choices produce. Earlier versions stored only `slug` and `hash`.
"""

from __future__ import annotations

import hashlib
from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace

from django.utils import timezone

from apps.accounts.models import Person
from apps.core.exceptions import ApplicationError
from apps.playbooks import lifecycle, review
from apps.playbooks.definition.playbook import Definition
from apps.playbooks.documents.drafts import Draft
from apps.playbooks.documents.import_document import DEFAULT_SLUG, ImportResult, Outline
from apps.playbooks.file_format.writer import content_hash, to_yaml
from apps.playbooks.models import Document, Playbook, Revision

DraftRecords = dict[str, dict[str, str]]
DEFAULT_DOCUMENT_NAME = "Untitled document"
UNTITLED_NAMES = (DEFAULT_DOCUMENT_NAME, "A document")  # earlier versions stored the latter
MIN_SHARED_LINE_RATIO = 0.5  # below this, two documents with the same name are unrelated


@dataclass(frozen=True)
class StoredDraft:
    """A revision created from a document. `draft` is None unless it has the steps that the document is now read as."""

    revision: Revision
    key: int | None
    draft: Draft | None
    is_detached: bool


def get_draft_keys(document: Document) -> dict[str, int]:
    """Return the key of each draft by its playbook's slug."""
    return {record["slug"]: int(key) for key, record in document.import_report.get("drafts", {}).items()}


def list_drafts(document: Document) -> Sequence[Revision]:
    """Return the remaining revisions created from a document, in document order."""
    keys = get_draft_keys(document)
    revisions = document.revisions.select_related("playbook").order_by("created_at", "pk")
    return sorted(revisions, key=lambda revision: keys.get(revision.playbook.slug, 0))


def find_detached(document: Document, revisions: Collection[Revision]) -> set[Revision]:
    """Return the revisions that choices no longer change, because they were edited, sent for review or published."""
    records = {record["slug"]: record for record in document.import_report.get("drafts", {}).values()}
    in_review = {open_review.revision.pk for open_review in review.list_open_reviews([r.playbook for r in revisions])}
    return {
        revision
        for revision in revisions
        if revision.state != "draft"
        or _is_edited(revision, records.get(revision.playbook.slug, {}))
        or revision.pk in in_review
    }


def find_deleted_keys(document: Document) -> set[int]:
    """Return the keys of the drafts that a user discarded outside the import page."""
    slugs = set(document.revisions.values_list("playbook__slug", flat=True))
    return {key for slug, key in get_draft_keys(document).items() if slug not in slugs}


def list_stored_drafts(document: Document, outline: Outline | None) -> list[StoredDraft]:
    """Return the remaining revisions of a document, each with the part of the outline that describes it."""
    revisions = list_drafts(document)
    detached, keys = find_detached(document, revisions), get_draft_keys(document)
    current: dict[int | None, Draft] = {
        draft.key: draft for draft in (outline.drafts if outline else ()) if _is_up_to_date(document, draft)
    }
    stored_drafts = []
    for revision in revisions:
        key, is_detached = keys.get(revision.playbook.slug), revision in detached
        stored_drafts.append(StoredDraft(revision, key, None if is_detached else current.get(key), is_detached))
    return stored_drafts


def sync_drafts(document: Document, imported: ImportResult, *, by: Person) -> DraftRecords:
    """Create, update or discard the draft of each procedure, and return the new records.

    A detached draft is never overwritten. Raises `ApplicationError` if the choices would change nothing else.
    """
    playbooks = Playbook.objects.filter(pk__in=document.revisions.values("playbook_id")).order_by("pk")
    list(playbooks.select_for_update(no_key=True))  # a draft must not be edited between its check and its removal
    revisions = {revision.playbook.slug: revision for revision in list_drafts(document)}
    detached = find_detached(document, revisions.values())
    digests = {draft.key: _digest_steps(draft) for draft in imported.outline.drafts} if imported.outline else {}
    records: dict[int, dict[str, str]] = {}
    blocked, has_changed = [], False
    for key, record in _match_records(document, imported).items():
        revision, definition = revisions.get(record["slug"]), imported.definitions.get(key)
        if revision in detached:
            latest_hash = content_hash(replace(definition, slug=record["slug"])) if definition else ""
            records[key] = record | {"latest": latest_hash}
            if latest_hash not in (record["hash"], record.get("latest")):
                blocked.append(revision)
        elif revision and definition and record.get("name", definition.name) == definition.name:
            records[key] = record
        elif revision:  # a renamed draft is created again, so that its slug matches its name
            lifecycle.discard(revision, by=by)
            has_changed = True
    for key, definition in imported.definitions.items():
        previous = records.get(key)
        slug = previous["slug"] if previous else definition.slug
        if previous is None and imported.outline:
            slug = _get_unique_slug(document, slug, {record["slug"] for record in records.values()})
        revision = revisions[slug] if previous else None
        if revision not in detached:
            revision = _write_draft(document, revision, replace(definition, slug=slug), by=by)
            records[key] = {
                "slug": slug,
                "name": definition.name,
                "hash": revision.content_hash,
                "steps": digests.get(key, ""),
                "text": _digest_text(revision),
            }
            has_changed = has_changed or records[key] != previous
    if blocked and not has_changed:
        raise ApplicationError(
            f"“{blocked[0].playbook.name}” has changed since the import. Make further changes in the editor. "
            "Nothing was changed.",
            code="changed_meanwhile",
        )
    return {str(key): record for key, record in records.items()}


def _match_records(document: Document, imported: ImportResult) -> dict[int, dict[str, str]]:
    """Return the stored records by key. If a procedure now starts at another line, its record follows it."""
    records = {int(key): record for key, record in document.import_report.get("drafts", {}).items()}
    for key, definition in imported.definitions.items():
        for old_key in records.keys() - imported.definitions.keys():
            record = records[old_key]
            if key not in records and (definition.slug == record["slug"] or definition.name == record.get("name")):
                records[key] = records.pop(old_key)
    return records


def _is_up_to_date(document: Document, draft: Draft) -> bool:
    """Return True if the stored draft was built from these steps and choices, whichever importer version built it."""
    record = document.import_report["drafts"].get(str(draft.key), {})
    return record.get("steps") == _digest_steps(draft) and record.get("latest") in (None, record["hash"])


def _is_edited(revision: Revision, record: dict[str, str]) -> bool:
    """Return True if the draft differs from what the import stored. The content hash does not cover comments."""
    return revision.content_hash != record.get("hash") or record.get("text") not in (None, _digest_text(revision))


def _digest_text(revision: Revision) -> str:
    return hashlib.sha256(revision.content.strip().encode()).hexdigest()


def _digest_steps(draft: Draft) -> str:
    steps = [(step.name, step.markdown, step.accepted_offer and step.accepted_offer.key) for step in draft.steps]
    # Drafts without such steps keep the digest that earlier versions stored.
    adjustments = [step.line for step in draft.steps if step.is_named_restore or step.covered]
    return hashlib.sha256(repr([*steps, *adjustments]).encode()).hexdigest()


def _write_draft(document: Document, revision: Revision | None, definition: Definition, *, by: Person) -> Revision:
    """Store the definition unless the revision already has it, and return the revision."""
    if revision is not None and revision.content_hash == content_hash(definition):
        return revision
    if revision is None:
        revision = lifecycle.create_draft(document.organisation, by=by, content=to_yaml(definition), document=document)
    else:
        revision = lifecycle.revise(revision, by=by, content=to_yaml(definition), edits=revision.edits)
    # The playbook may still have the name of a discarded or outdated draft.
    Playbook.objects.filter(pk=revision.playbook_id, published=None).update(name=definition.name, kind=definition.kind)
    return revision


def _get_unique_slug(document: Document, base_slug: str, used_slugs: Collection[str]) -> str:
    """Return the draft's slug, with a numeric suffix if another procedure uses it."""
    if base_slug == DEFAULT_SLUG:
        base_slug = f"rollback-{timezone.localdate()}"  # the name has no URL-safe letters
    slug, suffix = base_slug, 2
    while slug in used_slugs or _is_slug_taken(document, slug):
        slug, suffix = f"{base_slug[:56]}-{suffix}", suffix + 1
    return slug


def _is_slug_taken(document: Document, slug: str) -> bool:
    if slug in lifecycle.RESERVED_SLUGS:
        return True
    same_slug = Playbook.objects.filter(organisation=document.organisation, slug=slug)
    if not same_slug.filter(revisions__isnull=False).exists():
        return False
    names = UNTITLED_NAMES if document.name in UNTITLED_NAMES else (document.name,)
    earlier_imports = Document.objects.filter(name__in=names, revisions__playbook__in=same_slug).exclude(pk=document.pk)
    latest_import = earlier_imports.order_by("-created_at").first()
    return latest_import is None or not _are_same_document(bytes(latest_import.original), bytes(document.original))


def _are_same_document(content: bytes, other_content: bytes) -> bool:
    """Return True if at least half of the shorter text's lines also occur in the other text."""
    lines, other_lines = (
        {line.strip() for line in text.splitlines() if line.strip()} for text in (content, other_content)
    )
    return len(lines & other_lines) >= MIN_SHARED_LINE_RATIO * max(1, min(len(lines), len(other_lines)))
