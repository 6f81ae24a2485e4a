"""API for incident notes and their attachments."""

from __future__ import annotations

from typing import Self
from uuid import UUID

from django.http import HttpResponse
from ninja import Field, File, Query, Router, Status
from ninja.files import UploadedFile

from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import get_internal_visibility, may
from apps.incidents.duplicates import get_unmerged_or_404, list_duplicates
from apps.incidents.models import Attachment, Note
from apps.incidents.timeline import notes
from apps.incidents.views.notes import build_download_response, read_uploads
from apps.web import rest_api
from apps.web.edits import with_edit_lock
from apps.web.requests import Request

router = Router(tags=["incidents"])


class NewNote(rest_api.Body):
    """The text of a note, and optionally the time it refers to."""

    text: str
    occurred_at: rest_api.Timestamp | None = Field(None, description="When the event occurred. Defaults to now")


class NoteAttachment(rest_api.ResponseSchema):
    """A file attached to a note."""

    id: UUID
    name: str
    media_type: str
    size: int = Field(description="In bytes.")
    sha256: str

    @classmethod
    def from_model(cls, attachment: Attachment) -> Self:
        return cls.from_row(attachment, sha256=attachment.digest)


class NoteResponse(rest_api.ResponseSchema):
    """The current text of a note, with its attachments."""

    id: UUID
    incident: UUID
    author: str = Field(description="The author's name.")
    text: str
    occurred_at: rest_api.PreciseTimestamp
    created_at: rest_api.PreciseTimestamp
    corrections: int = Field(description="How many times it was edited.")
    files: list[NoteAttachment]

    @classmethod
    def from_model(cls, note: Note) -> Self:
        return cls.from_row(
            note,
            incident=note.incident_id,
            author=note.author.name,
            files=[NoteAttachment.from_model(attachment) for attachment in note.attachments.defer("content")],
        )


@router.get("/incidents/{id}/notes", response=rest_api.Page[NoteResponse], summary="List notes")
def list_notes(request: Request, id: str, listing: Query[rest_api.Listing]) -> rest_api.Page[NoteResponse]:
    """Oldest first, including those of merged duplicates. Earlier versions of corrected notes are in the timeline."""
    incident = get_unmerged_or_404(request, id)
    may(request.actor, SEE_INTERNAL, incident).raise_if_denied()
    duplicates = list_duplicates(incident.pk, get_internal_visibility(request.actor))
    incident_notes = Note.objects.filter(incident__in=[incident, *duplicates]).select_related("author")
    return rest_api.paginate(request, incident_notes, order="created_at", render=NoteResponse.from_model)


@router.post("/incidents/{id}/notes", response={201: NoteResponse}, summary="Add a note")
@rest_api.idempotent
def create_note(request: Request, id: str, body: NewNote) -> Status[NoteResponse]:
    """Notes are internal. With `occurred_at`, the note appears at that time in the timeline."""
    rest_api.require_scope(request, rest_api.WRITE)
    incident = get_unmerged_or_404(request, id)
    note = notes.add_note(incident, by=rest_api.require_person(request), **body.model_dump())
    return Status(201, NoteResponse.from_model(note))


@router.post("/notes/{id}/corrections", response={201: NoteResponse}, summary="Edit your note")
@rest_api.idempotent
@with_edit_lock
def create_correction(request: Request, id: str, body: NewNote) -> Status[NoteResponse]:
    """Replaces the note's text. The audit log keeps the previous text."""
    rest_api.require_scope(request, rest_api.WRITE)
    note = rest_api.get_or_404(Note, request, pk=id)
    note = notes.correct(note, by=rest_api.require_person(request), **body.model_dump())
    return Status(201, NoteResponse.from_model(note))


@router.post("/notes/{id}/files", response={201: NoteResponse}, summary="Attach files to your note")
@rest_api.idempotent
def create_files(
    request: Request,
    id: str,
    files: list[UploadedFile] = File([]),  # noqa: B008 # ninja idiom
) -> Status[NoteResponse]:
    """`multipart/form-data`: images, videos, text, office files and archives, up to 10 MB each.

    Either all files are stored or none.
    """
    rest_api.require_scope(request, rest_api.WRITE)
    note = rest_api.get_or_404(Note, request, pk=id)
    notes.add_files(note, by=rest_api.require_person(request), files=read_uploads(list(files)))
    return Status(201, NoteResponse.from_model(Note.objects.select_related("author").get(pk=note.pk)))


@router.get("/files/{id}", summary="Download a file")
def get_file(request: Request, id: str) -> HttpResponse:
    """Returns the file exactly as it was uploaded."""
    attachment = rest_api.get_or_404(Attachment, request, pk=id)
    may(request.actor, SEE_INTERNAL, attachment.note.incident).raise_if_denied()
    return build_download_response(attachment)
