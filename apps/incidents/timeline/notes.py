"""Incident notes and their attachments. Notes can be backdated, and corrections are kept in the audit log."""

from __future__ import annotations

import hashlib
import posixpath
import unicodedata
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from django.db import transaction
from django.db.models import Sum
from django.utils import timezone

from apps.accounts.models import Person
from apps.core.exceptions import ForbiddenError, InvalidInputError
from apps.core.parsing.text import clean_multiline_text
from apps.deployments import validation
from apps.incidents import events
from apps.incidents.duplicates import raise_if_merged
from apps.incidents.impact import scope
from apps.incidents.models import Attachment, Incident, Note
from apps.incidents.permissions import may_lead
from apps.incidents.timeline.file_types import detect_file_type
from apps.timeline.audit_log import DetailValue, record_event

MAX_NOTE_LENGTH = 4000
MAX_FILE_BYTES = 10 * 1024 * 1024
MAX_FILENAME_LENGTH = 150
MAX_FILES_PER_NOTE = 10
MAX_BYTES_PER_INCIDENT = 200 * 1024 * 1024
BACKDATING_TOLERANCE = timedelta(minutes=1)  # a note about a more recent time is not backdated


@dataclass(frozen=True)
class UploadedAttachment:
    name: str
    content: bytes


@transaction.atomic
def add_note(
    incident: Incident,
    *,
    by: Person,
    text: str,
    occurred_at: datetime | None = None,
    files: Sequence[UploadedAttachment] = (),
) -> Note:
    """Add an internal note, which stakeholders never see. Also allowed on a resolved incident.

    `occurred_at` positions it on the timeline. Either all files are stored or none. Raises `ForbiddenError` or
    `InvalidInputError`.
    """
    incident = scope.lock_incident(incident)
    may_lead(by, incident).raise_if_denied()
    if not text.strip():
        raise InvalidInputError("Enter a note.", field="text")
    now = timezone.now()
    event_time = _clean_occurred_at(occurred_at, now)
    is_backdated = now - event_time > BACKDATING_TOLERANCE
    note = Note.objects.create(
        organisation_id=incident.organisation_id,
        incident=incident,
        author=by,
        occurred_at=event_time,
        backdated=is_backdated,
        text=clean_multiline_text(text, "text", limit=MAX_NOTE_LENGTH),
    )
    attachments = _store_files(note, files)
    event_kind = events.NOTE_BACKDATED if is_backdated else events.NOTE_ADDED
    details: dict[str, DetailValue] = {"note": note.text}
    if attachments:
        details["files"] = [{"name": attachment.name, "sha256": attachment.digest} for attachment in attachments]
    record_event(event_kind, note, details, by=by, incident=incident, occurred_at=event_time)
    return note


@transaction.atomic
def add_files(note: Note, *, by: Person, files: Sequence[UploadedAttachment]) -> list[Attachment]:
    """Attach files to the actor's own note, all or none. Raises `ForbiddenError` or `InvalidInputError`."""
    note = Note.objects.select_for_update(of=("self",)).select_related("incident").get(pk=note.pk)
    may_lead(by, note.incident).raise_if_denied()
    raise_if_merged(note.incident, by)
    if note.author_id != by.pk:
        raise ForbiddenError("Only the author can attach files to this note. Add a new note instead.")
    if not files:
        raise InvalidInputError("Upload at least one file in the “files” field. Nothing was saved.", field="files")
    attachments = _store_files(note, files, existing_count=note.attachments.count())
    names = ", ".join(attachment.name for attachment in attachments)
    file_details = [{"name": attachment.name, "sha256": attachment.digest} for attachment in attachments]
    record_event(events.FILES_ADDED, note, by=by, incident=note.incident, names=names, files=file_details)
    return attachments


@transaction.atomic
def correct(note: Note, *, by: Person, text: str, occurred_at: datetime | None = None) -> Note:
    """Change a note's text or time. The audit log keeps the previous version.

    Raises `ForbiddenError` for another person's note, or `InvalidInputError`.
    """
    note = Note.objects.select_for_update(of=("self",)).select_related("incident").get(pk=note.pk)
    may_lead(by, note.incident).raise_if_denied()
    raise_if_merged(note.incident, by)
    if note.author_id != by.pk:
        raise ForbiddenError("Only the author can edit this note. Add a new note instead.")
    text = clean_multiline_text(text, "text", limit=MAX_NOTE_LENGTH)
    event_time = _clean_occurred_at(occurred_at, timezone.now()) if occurred_at else note.occurred_at
    if text == note.text and event_time == note.occurred_at:
        return note

    if event_time != note.occurred_at:
        note.backdated = True
    note.text = text
    note.occurred_at = event_time
    note.corrections += 1
    note.save(update_fields=["text", "occurred_at", "corrections", "backdated"])
    record_event(events.NOTE_CORRECTED, note, by=by, incident=note.incident, note=text, happened_at=event_time)
    return note


def _clean_occurred_at(occurred_at: datetime | None, now: datetime) -> datetime:
    """Return the note's time, which defaults to now. Raises `InvalidInputError` if it is in the future."""
    if occurred_at is None:
        return now
    max_clock_skew = BACKDATING_TOLERANCE  # a time that is only this far ahead is treated as now
    if occurred_at > now + max_clock_skew:
        raise InvalidInputError("The time must not be in the future.", field="occurred_at")
    return min(validation.clean_timestamp(occurred_at, "occurred_at"), now)


def _store_files(note: Note, files: Sequence[UploadedAttachment], existing_count: int = 0) -> list[Attachment]:
    if existing_count + len(files) > MAX_FILES_PER_NOTE:
        raise InvalidInputError(
            f"A note can have at most {MAX_FILES_PER_NOTE} attachments. Nothing was saved.", field="files"
        )
    stored_bytes = Attachment.objects.filter(note__incident=note.incident_id).aggregate(size=Sum("size"))["size"] or 0
    upload_bytes = sum(len(file.content) for file in files)
    if files and stored_bytes + upload_bytes > MAX_BYTES_PER_INCIDENT:
        raise InvalidInputError("Attachments are limited to 200 MB per incident. Nothing was saved.", field="files")
    return [_store_file(note, file) for file in files]


def _store_file(note: Note, file: UploadedAttachment) -> Attachment:
    name = sanitise_filename(file.name)
    if len(file.content) > MAX_FILE_BYTES:
        raise InvalidInputError(f"“{name}” exceeds the 10 MB limit. Nothing was saved.", field="files")
    file_type = detect_file_type(file.content)
    if file_type.rejection_reason:
        raise InvalidInputError(f"“{name}” {file_type.rejection_reason}. Nothing was saved.", field="files")
    return Attachment.objects.create(
        organisation_id=note.organisation_id,
        note=note,
        name=name,
        media_type=file_type.media_type,
        size=len(file.content),
        digest=hashlib.sha256(file.content).hexdigest(),
        content=file.content,
    )


def sanitise_filename(raw_name: str) -> str:
    """Return the base name without characters that are unsafe in a file system or an HTTP header."""
    path = unicodedata.normalize("NFC", raw_name).replace("\\", "/")
    basename = posixpath.basename(path)
    safe_characters = [char for char in basename if char.isprintable() and char not in '"<>|:*?']
    safe_name = "".join(safe_characters).strip(" .")
    return safe_name[-MAX_FILENAME_LENGTH:] or "file"  # keep the end, which has the extension
