"""Views for adding and correcting notes, their history and their attachments."""

from __future__ import annotations

from uuid import UUID

from django.contrib import messages
from django.core.files.uploadedfile import UploadedFile
from django.forms import Form
from django.http import HttpResponse
from django.shortcuts import redirect
from django.utils.http import content_disposition_header
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from apps.core.forms import capture_form_errors
from apps.core.local_times import show_dst_notes
from apps.incidents.models import Attachment, Incident, Note
from apps.incidents.timeline import notes
from apps.incidents.views.forms import EditNoteForm, NoteForm
from apps.incidents.views.lookup import get_internal_incident, render_incident_page
from apps.timeline.audit_log import get_events_about
from apps.web.edits import with_edit_lock
from apps.web.requests import Request
from apps.web.rest_api import get_or_404


@require_POST
def create_note(request: Request, pk: UUID) -> HttpResponse:
    """Add a note, optionally backdated or with files. Invalid input is redisplayed."""
    incident = get_internal_incident(request, pk)
    form = NoteForm(request.POST)
    if form.is_valid():
        with capture_form_errors(form):
            next_url = submit_note(request, incident, form)
            return redirect(next_url)
    return render_incident_page(request, "incidents/note_not_saved.html", incident, {"form": form}, status=422)


def submit_note(request: Request, incident: Incident, form: Form) -> str:
    """Add the note in a valid form, with the uploaded files. Return the URL to redirect to."""
    fields = {name: form.cleaned_data[name] for name in NoteForm.base_fields}
    notes.add_note(incident, by=request.person, files=read_uploads(request.FILES.getlist("files")), **fields)
    messages.success(request, "Note added.")
    show_dst_notes(request, form)
    return incident.get_absolute_url()


@require_http_methods(["GET", "POST"])
@with_edit_lock
def note_detail(request: Request, pk: UUID, note_id: UUID) -> HttpResponse:
    """Show a note's version history, and a correction form for its author."""
    incident = get_internal_incident(request, pk, allow_merged=True)
    note = get_or_404(Note.objects.select_related("author").filter(incident=incident), request, pk=note_id)
    form = EditNoteForm(request.POST or None, initial={"text": note.text, "occurred_at": note.occurred_at})
    if form.is_valid():
        # None keeps the stored time.
        occurred_at = form.cleaned_data["occurred_at"] if "occurred_at" in form.changed_data else None
        notes.correct(note, by=request.person, text=form.cleaned_data["text"], occurred_at=occurred_at)
        messages.success(request, "Note updated. The previous version remains in its history.")
        show_dst_notes(request, form)
        return redirect("incidents:note", pk, note_id)
    history = get_events_about(note).order_by("-seq")
    context = {"note": note, "history": history, "form": form}
    return render_incident_page(request, "incidents/note.html", incident, context)


@require_GET
def download_attachment(request: Request, pk: UUID, attachment_id: UUID) -> HttpResponse:
    """Serve an attachment as a download. Uploaded content is never rendered inline."""
    incident = get_internal_incident(request, pk, allow_merged=True)
    attachment = get_or_404(Attachment.objects.filter(note__incident=incident), request, pk=attachment_id)
    return build_download_response(attachment)


def build_download_response(attachment: Attachment) -> HttpResponse:
    """Return the file with headers that stop browsers from rendering it in the portal's origin."""
    response = HttpResponse(bytes(attachment.content), content_type=attachment.media_type)
    disposition = content_disposition_header(as_attachment=True, filename=attachment.name)
    response["Content-Disposition"] = disposition or "attachment"
    response["Content-Security-Policy"] = "sandbox; default-src 'none'"
    response["X-Content-Type-Options"] = "nosniff"
    return response


def read_uploads(uploads: list[UploadedFile]) -> list[notes.UploadedAttachment]:
    """Read at most one file and one byte more than the limits, so that validation can detect an excess."""
    return [
        notes.UploadedAttachment(upload.name or "", upload.read(notes.MAX_FILE_BYTES + 1))
        for upload in uploads[: notes.MAX_FILES_PER_NOTE + 1]
    ]
