"""What people write down about an incident: now, or later about what happened before; corrected, never overwritten."""

from __future__ import annotations

import hashlib
import unicodedata
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any

from django.db import transaction
from django.db.models import Sum
from django.utils import timezone

from apps.accounts.models import Person
from apps.deployments import validation
from apps.incidents import events
from apps.incidents.file_kinds import kind_of
from apps.incidents.models import Attachment, Incident, Note
from apps.incidents.permissions import may_lead
from apps.incidents.plain_text import plain
from apps.timeline.audit_log import record
from apps.timeline.exceptions import Forbidden, Unacceptable

NOTE_LIMIT = 4000  # characters
FILE_BYTES = 10 * 1024 * 1024
MOST_FILES = 10  # of one note
INCIDENT_BYTES = 200 * 1024 * 1024
JUST_NOW = timedelta(minutes=1)  # what happened later than this ago needs no place of its own


@dataclass(frozen=True)
class File:
    """What somebody sends along."""

    name: str
    content: bytes


@transaction.atomic
def note(
    incident: Incident, *, by: Person, text: str, occurred_at: datetime | None = None, files: Sequence[File] = ()
) -> Note:
    """Write something down for those who work on it; stakeholders never see it. A resolved incident takes notes too.

    `occurred_at` gives it its place among what happened then. Raises Forbidden or Unacceptable; of several files all
    are kept or none.
    """
    incident = Incident.objects.select_for_update(no_key=True).get(
        pk=incident.pk, organisation_id=incident.organisation_id
    )
    may_lead(by, incident).or_refuse()
    if not text.strip():
        raise Unacceptable("Write the note first.", field="text")
    now = timezone.now()
    happened = _happened(occurred_at, now)
    recalled = now - happened > JUST_NOW
    kept = Note.objects.create(
        organisation_id=incident.organisation_id, incident=incident, author=by, occurred_at=happened, recalled=recalled,
        text=plain(text, "text", limit=NOTE_LIMIT),
    )  # fmt: skip
    attached = _attach(kept, files)
    what = events.RECALLED if recalled else events.NOTED
    with_files: dict[str, Any] = (
        {"files": [{"name": one.name, "sha256": one.digest} for one in attached]} if attached else {}
    )
    record(what, kept, by=by, incident=incident, note=kept.text, occurred_at=happened, **with_files)
    return kept


@transaction.atomic
def attach(kept: Note, *, by: Person, files: Sequence[File]) -> list[Attachment]:
    """Add files to one's own note. Raises Forbidden or Unacceptable; all are kept or none."""
    kept = Note.objects.select_for_update(of=("self",)).select_related("incident").get(pk=kept.pk)
    may_lead(by, kept.incident).or_refuse()
    if kept.author_id != by.pk:
        raise Forbidden("Only who wrote a note can add files to it. Write one of your own.")
    if not files:
        raise Unacceptable("Send at least one file as “files”. Nothing was kept.", field="files")
    if kept.attachments.count() + len(files) > MOST_FILES:
        raise Unacceptable(f"A note takes {MOST_FILES} files at most. Nothing was kept.", field="files")
    attached = _attach(kept, files)
    names = ", ".join(one.name for one in attached)
    told = [{"name": one.name, "sha256": one.digest} for one in attached]
    record(events.FILES_ADDED, kept, by=by, incident=kept.incident, names=names, files=told)
    return attached


@transaction.atomic
def correct(kept: Note, *, by: Person, text: str, occurred_at: datetime | None = None) -> Note:
    """Give a note other words, or another time. What it said before stays in the record.

    Raises Forbidden for somebody else's note, Unacceptable for what cannot be kept.
    """
    kept = Note.objects.select_for_update(of=("self",)).select_related("incident").get(pk=kept.pk)
    may_lead(by, kept.incident).or_refuse()
    if kept.author_id != by.pk:
        raise Forbidden("Only who wrote a note can correct it. Write one of your own.")
    text = plain(text, "text", limit=NOTE_LIMIT)
    happened = _happened(occurred_at, timezone.now()) if occurred_at else kept.occurred_at
    if (text, happened) == (kept.text, kept.occurred_at):
        return kept
    kept.recalled = kept.recalled or happened != kept.occurred_at
    kept.text, kept.occurred_at, kept.corrections = text, happened, kept.corrections + 1
    kept.save(update_fields=["text", "occurred_at", "corrections", "recalled"])
    record(events.CORRECTED, kept, by=by, incident=kept.incident, note=text, happened_at=happened)
    return kept


def _happened(moment: datetime | None, now: datetime) -> datetime:
    if moment is None:
        return now
    if moment > now + JUST_NOW:
        raise Unacceptable("This time is still to come. A note says what has happened.", field="occurred_at")
    return min(validation.moment(moment, "occurred_at"), now)


def _attach(kept: Note, files: Sequence[File]) -> list[Attachment]:
    if len(files) > MOST_FILES:
        raise Unacceptable(f"A note takes {MOST_FILES} files at most. Nothing was kept.", field="files")
    held = Attachment.objects.filter(note__incident=kept.incident_id).aggregate(size=Sum("size"))["size"] or 0
    if files and held + sum(len(file.content) for file in files) > INCIDENT_BYTES:
        raise Unacceptable("The files of one incident may have 200 MB together. Nothing was kept.", field="files")
    return [_keep(kept, file) for file in files]


def _keep(kept: Note, file: File) -> Attachment:
    name = file_name(file.name)
    if len(file.content) > FILE_BYTES:
        raise Unacceptable(f"“{name}” is larger than 10 MB. Nothing was kept.", field="files")
    found = kind_of(file.content)
    if found.why_not:
        raise Unacceptable(f"“{name}” {found.why_not}. Nothing was kept.", field="files")
    return Attachment.objects.create(
        organisation_id=kept.organisation_id, note=kept, name=name, media_type=found.media_type,
        size=len(file.content), digest=hashlib.sha256(file.content).hexdigest(), content=file.content,
    )  # fmt: skip


def file_name(given: str) -> str:
    """Return the last part of a name without anything that a disk or a header could take amiss."""
    last = unicodedata.normalize("NFC", given).replace("\\", "/").rpartition("/")[2]
    clean = "".join(sign for sign in last if sign.isprintable() and sign not in '"<>|:*?').strip(" .")
    return clean[-150:] or "file"
