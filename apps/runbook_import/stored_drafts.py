"""Keeps the draft revisions of an imported document in step with the author's choices.

`Document.import_report["drafts"]` has a record for each draft key: its `slug` and `name`, the `hash` of the content
that the import stored, and digests of that content's `steps` and `text`. A detached draft also has the `latest` hash
that the choices produce. Earlier versions stored only `slug` and `hash`.
"""

from __future__ import annotations

import hashlib
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace

from django.utils import timezone

from apps.accounts.models import Person, get_organisation_time_zone
from apps.core.exceptions import ApplicationError
from apps.playbooks import lifecycle as playbook_lifecycle
from apps.playbooks.definition import Definition
from apps.playbooks.file_format import content_hash, to_yaml
from apps.playbooks.models import Document, Playbook, Revision
from apps.runbook_import.extraction.drafts import Draft
from apps.runbook_import.importer import DEFAULT_SLUG, ImportResult, Outline

DraftRecords = dict[str, dict[str, str]]
DEFAULT_DOCUMENT_NAME = "Untitled document"
UNTITLED_NAMES = (DEFAULT_DOCUMENT_NAME, "A document")  # earlier versions stored the latter
MIN_SHARED_LINE_RATIO = 0.5  # below this, two documents with the same name are unrelated
MAX_BASE_SLUG_LENGTH = 56  # leaves room for a numeric suffix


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
    """Return the revisions that an import must not overwrite: those edited, sent for review or published since."""
    import_records = document.import_report.get("drafts", {})  # the hashes of each draft as it was imported
    records = {record["slug"]: record for record in import_records.values()}
    playbooks = [revision.playbook for revision in revisions]
    ids_in_review = {open_review.revision.pk for open_review in playbook_lifecycle.list_open_reviews(playbooks)}
    detached = set()
    for revision in revisions:
        record = records.get(revision.playbook.slug, {})
        if revision.state != "draft" or _is_edited(revision, record) or revision.pk in ids_in_review:
            detached.add(revision)
    return detached


def find_deleted_keys(document: Document) -> set[int]:
    """Return the keys of the drafts that a user discarded outside the import page."""
    slugs = set(document.revisions.values_list("playbook__slug", flat=True))
    return {key for slug, key in get_draft_keys(document).items() if slug not in slugs}


def list_stored_drafts(document: Document, outline: Outline | None) -> list[StoredDraft]:
    """Return the revisions imported from a document, each with its procedure in `outline` if the two still match."""
    revisions = list_drafts(document)
    detached = find_detached(document, revisions)  # edited, in review or published since the import
    start_line_by_slug = get_draft_keys(document)
    procedures_by_line: dict[int | None, Draft] = {}
    if outline:
        procedures_by_line = {draft.key: draft for draft in outline.drafts if _is_up_to_date(document, draft)}

    stored_drafts = []
    for revision in revisions:
        start_line = start_line_by_slug.get(revision.playbook.slug)
        is_detached = revision in detached
        procedure = None if is_detached else procedures_by_line.get(start_line)
        stored_drafts.append(StoredDraft(revision, start_line, procedure, is_detached))
    return stored_drafts


def sync_drafts(document: Document, imported: ImportResult, *, by: Person) -> DraftRecords:
    """Create, update or discard a draft playbook for each procedure in a document.

    Returns each draft's slug, name and hashes, keyed by the procedure's first line. Raises `ApplicationError` if the
    import would change nothing except drafts that it must not overwrite.
    """
    playbooks = Playbook.objects.filter(pk__in=document.revisions.values("playbook_id")).order_by("pk")
    list(playbooks.select_for_update(no_key=True))  # locks them, so that no draft is edited after it was checked
    revisions = {revision.playbook.slug: revision for revision in list_drafts(document)}
    detached = find_detached(document, revisions.values())  # edited, in review or published, so never overwritten

    pruned = _prune_drafts(document, imported, revisions, detached, by=by)
    records = _write_drafts(document, imported, pruned.records, revisions, detached, by=by)
    has_written = records != pruned.records  # writing a draft changes its hashes
    has_changed = pruned.has_discarded or has_written
    if pruned.conflicts and not has_changed:
        raise ApplicationError(
            f"“{pruned.conflicts[0].playbook.name}” has changed since the import. Make further changes in the editor. "
            "Nothing was changed.",
            code="changed_meanwhile",
        )
    return {str(line): record for line, record in records.items()}


@dataclass(frozen=True)
class PrunedDrafts:
    """What remains of the previous import."""

    records: dict[int, dict[str, str]]  # by the procedure's first line
    conflicts: list[Revision]  # detached drafts that the new import would have changed
    has_discarded: bool


def _prune_drafts(
    document: Document,
    imported: ImportResult,
    revisions: Mapping[str, Revision],
    detached: set[Revision],
    *,
    by: Person,
) -> PrunedDrafts:
    """Discard the drafts of removed or renamed procedures, except those that users have changed (`detached`)."""
    records: dict[int, dict[str, str]] = {}
    conflicts = []
    has_discarded = False
    for line, record in _match_records(document, imported).items():
        revision = revisions.get(record["slug"])
        definition = imported.definitions.get(line)
        if revision is None:
            continue
        if revision in detached:
            # Keep the user's version, and report a conflict if the procedure in the document has changed as well.
            parsed_hash = content_hash(replace(definition, slug=record["slug"])) if definition else ""
            records[line] = record | {"latest": parsed_hash}
            last_written_hash = record["hash"]
            last_parsed_hash = record.get("latest")
            if parsed_hash not in (last_written_hash, last_parsed_hash):
                conflicts.append(revision)
        elif definition and record.get("name", definition.name) == definition.name:  # old records have no name
            records[line] = record
        else:  # removed or renamed; a renamed draft is created again, so that its slug matches its name
            playbook_lifecycle.discard(revision, by=by)
            has_discarded = True
    return PrunedDrafts(records, conflicts, has_discarded)


def _write_drafts(
    document: Document,
    imported: ImportResult,
    old_records: Mapping[int, dict[str, str]],
    revisions: Mapping[str, Revision],
    detached: set[Revision],
    *,
    by: Person,
) -> dict[int, dict[str, str]]:
    """Create or update each procedure's draft, except those that users have changed (`detached`).

    Returns the slug, name and hashes of every draft, by the procedure's first line in the document.
    """
    records = dict(old_records)
    step_digests = {draft.key: _digest_steps(draft) for draft in imported.outline.drafts} if imported.outline else {}
    for line, definition in imported.definitions.items():
        slug = definition.slug
        old_revision = None
        if line in old_records:
            slug = old_records[line]["slug"]
            old_revision = revisions[slug]
        elif imported.outline:  # the slug was generated from a heading, so it may be in use
            used_slugs = {record["slug"] for record in records.values()}
            slug = _get_unique_slug(document, slug, used_slugs)
        if old_revision in detached:  # keep the user's version and its existing record
            continue
        new_revision = _write_draft(document, old_revision, replace(definition, slug=slug), by=by)
        records[line] = {
            "slug": slug,
            "name": definition.name,
            "hash": new_revision.content_hash,  # to detect later edits to the draft
            "steps": step_digests.get(line, ""),  # to detect that the document is parsed differently
            "text": _digest_text(new_revision),  # to detect edits to comments, which the content hash ignores
        }
    return records


def _match_records(document: Document, imported: ImportResult) -> dict[int, dict[str, str]]:
    """Return the slug, name and hashes of each previously imported draft, keyed by its procedure's first line.

    If a procedure now starts on another line, it is recognised by its slug or name, and its entry moves to that line.
    """
    records = {int(line): record for line, record in document.import_report.get("drafts", {}).items()}
    for line, definition in imported.definitions.items():
        if line in records:
            continue
        vacated_lines = records.keys() - imported.definitions.keys()  # no procedure starts there any more
        for old_line in vacated_lines:
            record = records[old_line]
            is_same_procedure = definition.slug == record["slug"] or definition.name == record.get("name")
            if is_same_procedure:
                records[line] = records.pop(old_line)
                break
    return records


def _is_up_to_date(document: Document, draft: Draft) -> bool:
    """Return True if the stored draft was built from these steps and choices, whichever importer version built it."""
    record = document.import_report["drafts"].get(str(draft.key), {})
    return record.get("steps") == _digest_steps(draft) and not has_diverged(record)


def has_diverged(record: Mapping[str, str]) -> bool:
    """Return True if a later import ("latest") differs from the stored one, but could not overwrite a changed draft."""
    return record.get("latest") not in (None, record["hash"])


def _is_edited(revision: Revision, record: dict[str, str]) -> bool:
    """Return True if the draft differs from what the import stored. The content hash does not cover comments."""
    return revision.content_hash != record.get("hash") or record.get("text") not in (None, _digest_text(revision))


def _digest_text(revision: Revision) -> str:
    return hashlib.sha256(revision.content.strip().encode()).hexdigest()


def _digest_steps(draft: Draft) -> str:
    """Return a hash of the draft's steps, to detect that parsing the document now gives different steps."""
    steps = []
    for step in draft.steps:
        # The importer offers to replace a manual step with an automated action, which the author may accept.
        automated_action = step.accepted_offer.key if step.accepted_offer else None
        steps.append((step.name, step.markdown, automated_action))
    # A step is also imported differently if it was picked as the database restore, or if a nearby action makes its
    # commands unnecessary. These are hashed separately, so that the stored hashes of drafts without them stay valid.
    adjusted_lines = [step.line for step in draft.steps if step.is_named_restore or step.covered]
    return hashlib.sha256(repr([*steps, *adjusted_lines]).encode()).hexdigest()


def _write_draft(document: Document, revision: Revision | None, definition: Definition, *, by: Person) -> Revision:
    """Store the definition unless the revision already has it, and return the revision."""
    if revision is not None and revision.content_hash == content_hash(definition):
        return revision
    if revision is None:
        revision = playbook_lifecycle.create_draft(
            document.organisation, by=by, content=to_yaml(definition), document=document
        )
    else:
        revision = playbook_lifecycle.revise(revision, by=by, content=to_yaml(definition), edits=revision.edits)
    # The playbook row may have been created for an earlier draft. Until it is published, make it follow this one.
    unpublished_playbook = Playbook.objects.filter(pk=revision.playbook_id, published=None)
    unpublished_playbook.update(name=definition.name, kind=definition.kind)
    return revision


def _get_unique_slug(document: Document, base_slug: str, used_slugs: Collection[str]) -> str:
    """Return the draft's slug, with a numeric suffix if another procedure uses it."""
    if base_slug == DEFAULT_SLUG:
        today = timezone.localdate(timezone=get_organisation_time_zone(document.organisation))
        base_slug = f"rollback-{today}"  # the name has no URL-safe letters
    slug = base_slug
    suffix = 2
    while slug in used_slugs or _is_slug_taken(document, slug):
        slug = f"{base_slug[:MAX_BASE_SLUG_LENGTH]}-{suffix}"
        suffix += 1
    return slug


def _is_slug_taken(document: Document, slug: str) -> bool:
    """Return True if the slug is reserved or in use. A new version of a document may reuse its predecessor's slugs."""
    if slug in playbook_lifecycle.RESERVED_SLUGS:
        return True
    same_slug = Playbook.objects.filter(organisation=document.organisation, slug=slug)
    is_in_use = same_slug.filter(revisions__isnull=False).exists()  # discarding all its drafts frees a playbook's slug
    if not is_in_use:
        return False

    # An earlier version has the same name and mostly the same lines. All default names count as the same name.
    names = UNTITLED_NAMES if document.name in UNTITLED_NAMES else (document.name,)
    earlier_imports = Document.objects.filter(name__in=names, revisions__playbook__in=same_slug).exclude(pk=document.pk)
    latest_import = earlier_imports.order_by("-created_at").first()
    if latest_import is None:
        return True
    is_earlier_version = _are_same_document(bytes(latest_import.original), bytes(document.original))
    return not is_earlier_version


def _are_same_document(content: bytes, other_content: bytes) -> bool:
    """Return True if at least half of the shorter text's lines also occur in the other text."""
    lines = {line.strip() for line in content.splitlines() if line.strip()}
    other_lines = {line.strip() for line in other_content.splitlines() if line.strip()}
    shorter_count = min(len(lines), len(other_lines))
    shared_count = len(lines & other_lines)
    return shared_count > 0 and shared_count >= MIN_SHARED_LINE_RATIO * shorter_count
