"""Notes: writing one, its history and its correction, and the files that came with it."""

from __future__ import annotations

from uuid import UUID

from django.contrib import messages
from django.core.files.uploadedfile import UploadedFile
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.utils.http import content_disposition_header
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from apps.accounts.form_posts import blame
from apps.accounts.local_times import tell_how_taken
from apps.accounts.requests import Request
from apps.accounts.rest_api import find
from apps.incidents import notes
from apps.incidents.models import Attachment, Note
from apps.incidents.page.situation import strip
from apps.incidents.views.forms import CorrectionForm, NoteForm
from apps.incidents.views.lookup import inside_incident
from apps.timeline.exceptions import Unacceptable
from apps.timeline.models import Event


@require_POST
def create_note(request: Request, pk: UUID) -> HttpResponse:
    """Write a note, perhaps about what happened before, perhaps with files; what is refused stays to be mended."""
    found = inside_incident(request, pk)
    form = NoteForm(request.POST)
    if form.is_valid():
        try:
            notes.note(found, by=request.person, files=files_of(request.FILES.getlist("files")), **form.cleaned_data)
        except Unacceptable as refusal:
            blame(form, refusal)
        else:
            messages.success(request, "The note is in the timeline.")
            tell_how_taken(request, form)
            return redirect(found)
    context = {"incident": found, "form": form, "strip": strip(found)}
    return render(request, "incidents/note_again.html", context, status=422)


@require_http_methods(["GET", "POST"])
def note(request: Request, pk: UUID, one: UUID) -> HttpResponse:
    """Everything a note has ever said, and a form for who wrote it."""
    found = inside_incident(request, pk)
    kept = find(Note.objects.select_related("author").filter(incident=found), request, pk=one)
    form = CorrectionForm(request.POST or None, initial={"text": kept.text, "occurred_at": kept.occurred_at})
    if form.is_valid():
        at = form.cleaned_data["occurred_at"] if "occurred_at" in form.changed_data else None
        notes.correct(kept, by=request.person, text=form.cleaned_data["text"], occurred_at=at)
        messages.success(request, "The note reads differently now. What it said before stays here.")
        tell_how_taken(request, form)
        return redirect("incidents:note", pk, one)
    said = Event.objects.filter(
        organisation_id=found.organisation_id, subject_kind="note", subject_id=str(kept.pk)
    ).order_by("-seq")
    context = {"incident": found, "kept": kept, "said": said, "form": form, "strip": strip(found, "timeline")}
    return render(request, "incidents/note.html", context, status=422 if form.errors else 200)


@require_GET
def attachment(request: Request, pk: UUID, one: UUID) -> HttpResponse:
    """A file as a download, whatever it is: nothing that somebody sent is ever shown by our own pages."""
    found = inside_incident(request, pk)
    return as_download(find(Attachment.objects.filter(note__incident=found), request, pk=one))


def as_download(file: Attachment) -> HttpResponse:
    """Return a file so that no browser opens it within the portal."""
    answer = HttpResponse(bytes(file.content), content_type=file.media_type)
    answer["Content-Disposition"] = content_disposition_header(True, file.name) or "attachment"
    answer["Content-Security-Policy"] = "sandbox; default-src 'none'"
    answer["X-Content-Type-Options"] = "nosniff"
    return answer


def files_of(sent: list[UploadedFile]) -> list[notes.File]:
    """Return what was sent along. One that is too large is not read further than it takes to know that."""
    return [notes.File(each.name or "", each.read(notes.FILE_BYTES + 1)) for each in sent[: notes.MOST_FILES + 1]]
