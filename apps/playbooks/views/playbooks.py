"""Playbook views: list, detail, and restoring or discarding a revision."""

from __future__ import annotations

from django.contrib import messages
from django.contrib.auth.decorators import login_not_required
from django.http import HttpResponse, JsonResponse
from django.shortcuts import redirect, render
from django.views.decorators.http import require_GET, require_POST

from apps.core.list_pages import search_queryset
from apps.playbooks import library, lifecycle, permissions
from apps.playbooks.file_format.schema import json_schema
from apps.playbooks.git import sources
from apps.playbooks.models import Playbook, Revision
from apps.playbooks.views import contexts
from apps.web.requests import Request
from apps.web.rest_api import get_or_404

SEARCH_FIELDS = ("name", "slug", "published__content")
PLAYBOOK_QUERYSET = Playbook.objects.select_related(
    "organisation", "published__published_by", "published__created_by", "retired_by", "git_source__pushed_by"
)


@require_GET
def list_playbooks(request: Request) -> HttpResponse:
    """List the playbooks with their published revision and current draft."""
    permissions.may_read(request.person).raise_if_denied()
    playbooks = library.get_playbooks(request.organisation.pk)
    page = search_queryset(request, playbooks, search_fields=SEARCH_FIELDS, singular="playbook", plural="playbooks")
    return render(request, "playbooks/list.html", contexts.build_list_context(page, request.person))


@require_GET
def playbook_detail(request: Request, slug: str) -> HttpResponse:
    """Show the published revision, or the latest draft if none is published."""
    permissions.may_read(request.person).raise_if_denied()
    playbook = get_or_404(PLAYBOOK_QUERYSET.all(), request, slug=slug)
    draft = library.find_latest_draft(playbook)
    context = contexts.build_detail_context(playbook, draft, request.person)
    git_source = sources.find_source(playbook)
    latest = draft or playbook.published
    is_edited_since_push = bool(git_source and latest and sources.has_portal_changes(git_source, latest))
    return render(request, "playbooks/playbook.html", {**context, "is_ahead_of_source": is_edited_since_push})


@require_POST
def unlink_playbook(request: Request, slug: str) -> HttpResponse:
    playbook = sources.unlink(get_or_404(Playbook.objects.all(), request, slug=slug), by=request.person)
    messages.success(request, f"{playbook.name} is no longer managed in Git. Its revisions are unchanged.")
    return redirect("playbooks:playbook", slug)


@require_POST
def restore_revision(request: Request, slug: str, number: int) -> HttpResponse:
    """Copy an earlier revision to a new draft and open it in the editor. Ask first if that supersedes a draft."""
    revision = _get_revision(request, slug, number)
    permissions.may_edit(request.person, revision).raise_if_denied()
    current_draft = library.find_latest_draft(revision.playbook)
    if current_draft and request.POST.get("supersedes") != str(current_draft.pk):
        context = {"playbook": revision.playbook, "revision": revision, "draft": current_draft}
        return render(request, "playbooks/restore.html", context)
    draft = lifecycle.restore(revision, by=request.person)
    messages.success(request, f"Revision {number} restored as draft revision {draft.number}. Nothing is published yet.")
    return redirect("playbooks:step", slug, 1)


@require_POST
def discard_draft(request: Request, slug: str, number: int) -> HttpResponse:
    lifecycle.discard(_get_revision(request, slug, number), by=request.person)
    messages.success(request, f"Draft revision {number} discarded. The published revision is unchanged.")
    return redirect("playbooks:playbook", slug)


@login_not_required
@require_GET
def playbook_schema(request: Request) -> HttpResponse:
    """Return the playbook JSON Schema for editors and CI pipelines. No login is required."""
    return JsonResponse(json_schema(), content_type="application/schema+json")


def get_editable_playbook(request: Request, slug: str) -> Playbook:
    """Return the playbook. Raises `ForbiddenError` unless the user may edit playbooks, then `NotFoundError`."""
    permissions.may_edit(request.person).raise_if_denied()
    return get_or_404(PLAYBOOK_QUERYSET.all(), request, slug=slug)


def _get_revision(request: Request, slug: str, number: int) -> Revision:
    revisions = Revision.objects.select_related("playbook__organisation", "playbook__published")
    return get_or_404(revisions, request, playbook__slug=slug, number=number)
