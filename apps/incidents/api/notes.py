"""Notes and their files for programs."""

from __future__ import annotations

from typing import Any

from django.http import HttpResponse
from ninja import Field, File, Query, Router, Status
from ninja.files import UploadedFile

from apps.accounts import rest_api
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may
from apps.accounts.requests import Request
from apps.incidents import notes
from apps.incidents.models import Attachment, Incident, Note
from apps.incidents.views.notes import as_download, files_of
from apps.timeline.entries import moment

router = Router(tags=["incidents"])


class NewNote(rest_api.Body):
    """What to write down."""

    text: str
    occurred_at: rest_api.Moment | None = Field(None, description="When it happened, if not now")


@router.get("/incidents/{id}/notes", response=dict, summary="Notes, as they read now")
def list_notes(request: Request, id: str, listing: Query[rest_api.Listing]) -> dict[str, Any]:
    """Oldest first; what they said before is in the timeline."""
    incident = rest_api.find(Incident, request, pk=id)
    may(request.actor, SEE_INTERNAL, incident).or_refuse()
    rows = Note.objects.filter(incident=incident).select_related("author")
    return rest_api.page(request, rows, order="created_at", render=as_json)


@router.post("/incidents/{id}/notes", response={201: dict}, summary="Write a note")
@rest_api.idempotent
def create_note(request: Request, id: str, body: NewNote) -> Status:
    """Stays inside. With `occurred_at` it stands among what happened then."""
    rest_api.require_scope(request, rest_api.WRITE)
    incident = rest_api.find(Incident, request, pk=id)
    given = body.model_dump()
    return Status(201, as_json(notes.note(incident, by=rest_api.person_of(request), **given)))


@router.post("/notes/{id}/corrections", response={201: dict}, summary="Give one's own note other words")
@rest_api.idempotent
def create_correction(request: Request, id: str, body: NewNote) -> Status:
    """What it said before stays in the record."""
    rest_api.require_scope(request, rest_api.WRITE)
    note = rest_api.find(Note, request, pk=id)
    return Status(201, as_json(notes.correct(note, by=rest_api.person_of(request), **body.model_dump())))


@router.post("/notes/{id}/files", response={201: dict}, summary="Add files to one's own note")
@rest_api.idempotent
def create_files(request: Request, id: str, files: list[UploadedFile] = File([])) -> Status:  # noqa: B008 # ninja's form
    """`multipart/form-data`: pictures, videos, text, office files and archives, 10 MB each. All are kept or none."""
    rest_api.require_scope(request, rest_api.WRITE)
    note = rest_api.find(Note, request, pk=id)
    notes.attach(note, by=rest_api.person_of(request), files=files_of(list(files)))
    return Status(201, as_json(Note.objects.select_related("author").get(pk=note.pk)))


@router.get("/files/{id}", summary="Download a file")
def get_file(request: Request, id: str) -> HttpResponse:
    """The bytes as they were sent."""
    file = rest_api.find(Attachment, request, pk=id)
    may(request.actor, SEE_INTERNAL, file.note.incident).or_refuse()
    return as_download(file)


def as_json(note: Note) -> dict[str, Any]:
    """Return a note with its files for programs."""
    files = note.attachments.defer("content")
    return {
        "id": str(note.pk),
        "incident": str(note.incident_id),
        "author": note.author.name,
        "text": note.text,
        "occurred_at": moment(note.occurred_at),
        "created_at": moment(note.created_at),
        "corrections": note.corrections,
        "files": [
            {"id": str(one.pk), "name": one.name, "media_type": one.media_type, "size": one.size, "sha256": one.digest}
            for one in files
        ],
    }
