"""Pages of playbooks: the list, one playbook, its revisions, and the editor, which needs no JavaScript."""

from __future__ import annotations

from typing import Any
from urllib.parse import urlencode

from django.contrib import messages
from django.contrib.auth.decorators import login_not_required
from django.http import HttpResponse, JsonResponse
from django.shortcuts import redirect, render
from django.urls import reverse
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from apps.accounts.requests import Request
from apps.accounts.rest_api import find, search
from apps.playbooks import library, lifecycle, permissions
from apps.playbooks.editor import drafts, unsaved
from apps.playbooks.editor.forms import DraftForm
from apps.playbooks.file_format.schema import json_schema
from apps.playbooks.models import Playbook, Revision, Unsaved
from apps.playbooks.review import open_about
from apps.playbooks.views import contexts
from apps.timeline.exceptions import Refused

DRAFT = "saved as a draft"
WORDS = ("name", "slug", "published__content")
ROWS = Playbook.objects.select_related("organisation", "published__published_by", "published__created_by", "retired_by")


@require_GET
def list_playbooks(request: Request) -> HttpResponse:
    """Show every playbook with what is published and what is being written."""
    permissions.may_read(request.person).or_refuse()
    rows = library.of_organisation(request.organisation.pk)
    found = search(request, rows, by=WORDS, one="playbook", many="playbooks")
    return render(request, "playbooks/list.html", contexts.overview(found, request.person))


@require_GET
def playbook(request: Request, slug: str) -> HttpResponse:
    """Show what the published revision does, or the draft where nothing is published yet."""
    permissions.may_read(request.person).or_refuse()
    found = find(ROWS.all(), request, slug=slug)
    shown = found.published or library.newest_draft(found)
    return render(request, "playbooks/playbook.html", contexts.playbook(found, shown, request.person))


@require_GET
def new_playbook(request: Request) -> HttpResponse:
    """Show the editor with the smallest useful playbook."""
    permissions.may_edit(request.person).or_refuse()
    return _opened(request, None, {"content": drafts.EMPTY})


@require_POST
def create_playbook(request: Request) -> HttpResponse:
    """Keep the text as the first draft of a new playbook."""
    permissions.may_edit(request.person).or_refuse()
    form = DraftForm(request.POST)
    content = request.POST.get("content", "")
    if not form.is_valid():
        return _editor(request, None, form, content, status=422)
    try:
        made = drafts.create(request.organisation, by=request.person, content=content)
    except Refused as refusal:
        return _refused(request, None, form, content, refusal)
    return saved(request, made)


@require_http_methods(["GET", "POST"])
def edit_draft(request: Request, slug: str) -> HttpResponse:
    """Show the editor with the newest draft; a POST saves it, and publishes it where that was asked."""
    permissions.may_edit(request.person).or_refuse()
    found = find(ROWS.all(), request, slug=slug)
    if request.POST.get("deed") == "forget":
        unsaved.forget(found, "text", by=request.person)
        return redirect("playbooks:draft", slug)
    if request.method == "POST":
        return _save(request, found)
    content, draft = drafts.starting_text(found)
    return _opened(request, found, {"content": content, **drafts.seen_in(found, draft)})


@require_POST
def preview(request: Request, slug: str = "") -> HttpResponse:
    """Return what the linter thinks of the text in the editor, and keep it for the writer; no draft is changed."""
    permissions.may_edit(request.person).or_refuse()
    found = find(ROWS.all(), request, slug=slug) if slug else None
    kept = unsaved.keep(found, "text", request.POST, by=request.person)
    context = contexts.preview(found, request.POST.get("content", ""), request.person)
    return render(request, "playbooks/_preview.html", {**context, "kept": kept})


@require_POST
def create_restoration(request: Request, slug: str, number: int) -> HttpResponse:
    """Take an earlier revision up again as a draft, and go on in the editor."""
    again = lifecycle.restore(_find_revision(request, slug, number), by=request.person)
    messages.success(request, f"Revision {number} is draft {again.number} now. Nothing is published yet.")
    return redirect("playbooks:draft", slug)


@require_POST
def create_disposal(request: Request, slug: str, number: int) -> HttpResponse:
    """Throw a draft away."""
    lifecycle.discard(_find_revision(request, slug, number), by=request.person)
    messages.success(request, f"The draft of revision {number} was discarded. What is published stays as it is.")
    return redirect("playbooks:playbook", slug)


@login_not_required
@require_GET
def schema(request: Request) -> HttpResponse:
    """Give editors and pipelines the form of a playbook."""
    return JsonResponse(json_schema(), content_type="application/schema+json")


def _find_revision(request: Request, slug: str, number: int) -> Revision:
    rows = Revision.objects.select_related("playbook__organisation", "playbook__published")
    return find(rows, request, playbook__slug=slug, number=number)


def _opened(request: Request, found: Playbook | None, initial: dict[str, Any]) -> HttpResponse:
    """Show the editor with what the writer left unsaved, or else with the text as it stands."""
    kept = unsaved.left(found, "text", by=request.person)
    initial |= unsaved.as_sent(kept).dict() if kept else {}
    return _editor(request, found, DraftForm(initial=initial), str(initial["content"]), kept=kept)


def _save(request: Request, found: Playbook) -> HttpResponse:
    form = DraftForm(request.POST)
    content = request.POST.get("content", "")
    if not form.is_valid():
        return _editor(request, found, form, content, status=422)
    seen = {"number": form.cleaned_data["number"], "edits": form.cleaned_data["edits"]}
    try:
        if request.POST.get("deed") == "publish":
            comment = form.cleaned_data["comment"]
            made = drafts.save_and_publish(found, by=request.person, content=content, comment=comment, **seen)
            return _to_explain(request, made, comment) if _what(made) == DRAFT else saved(request, made)
        made = drafts.save(found, by=request.person, content=content, **seen)
    except Refused as refusal:
        return _refused(request, found, form, content, refusal)
    return saved(request, made)


def _to_explain(request: Request, made: Revision, comment: str) -> HttpResponse:
    """Lead to where the reasons for warnings are given; the comment goes along."""
    messages.info(request, f"Revision {made.number} is {DRAFT}. Say why its findings may stand, and it is published.")
    page = reverse("playbooks:revision", args=[made.playbook.slug, made.number])
    return redirect(f"{page}?{urlencode({'comment': comment})}#publish")


def _refused(request: Request, found: Playbook | None, form: DraftForm, content: str, refusal: Refused) -> HttpResponse:
    """Show the writer's own text again with the reason, ready to be saved over what is there now."""
    if refusal.status in (403, 404):
        raise refusal
    if refusal.code == "changed_meanwhile" and found is not None:
        now = drafts.seen_in(found, library.newest_draft(found))
        form = DraftForm({**request.POST.dict(), **now})
    return _editor(request, found, form, content, refusal=refusal, status=refusal.status)


def _editor(
    request: Request,
    found: Playbook | None,
    form: DraftForm,
    content: str,
    *,
    refusal: Refused | None = None,
    status: int = 200,
    kept: Unsaved | None = None,
) -> HttpResponse:
    context: dict[str, Any] = contexts.editor(found, form, content, request.person, refusal)
    return render(request, "playbooks/draft.html", {**context, "kept": kept}, status=status)


def saved(request: Request, made: Revision) -> HttpResponse:
    """Say what became of a revision, and go on where it is."""
    what = _what(made)
    for typed_for in (None, made.playbook):  # a new one was typed before it had a row of its own
        unsaved.forget(typed_for, "text", by=request.person)
    messages.success(request, f"Revision {made.number} of {made.playbook.name} is {what}.")
    return redirect("playbooks:playbook" if what == "published" else "playbooks:draft", made.playbook.slug)


def _what(made: Revision) -> str:
    """Say what became of a revision; it may have to wait for others who agree."""
    if made.state == "published":
        return "published"
    return "asked about: it is published when everybody needed has approved" if open_about(made).exists() else DRAFT
