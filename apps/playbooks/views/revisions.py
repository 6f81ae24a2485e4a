"""The page of one revision: read it, and publish it with a comment and a reason for each warning."""

from __future__ import annotations

from typing import Any

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.views.decorators.http import require_GET, require_POST

from apps.accounts.requests import Request
from apps.accounts.rest_api import find
from apps.playbooks import lifecycle, permissions, publication, upkeep
from apps.playbooks.editor.forms import PublicationForm
from apps.playbooks.linter.linter import Report
from apps.playbooks.models import Playbook, Revision
from apps.playbooks.views import contexts
from apps.playbooks.views.playbooks import ROWS, saved
from apps.timeline.exceptions import Unacceptable


@require_GET
def revision(request: Request, slug: str, number: int) -> HttpResponse:
    """Show one revision, and how it differs from the one before."""
    permissions.may_read(request.person).or_refuse()
    shown = _find(request, slug, number)
    typed = {"edits": shown.edits, "comment": request.GET.get("comment", "")}
    return _page(request, shown, _form(shown, initial=typed))


@require_POST
def create_publication(request: Request, slug: str, number: int) -> HttpResponse:
    """Publish a draft as it was read; what was typed stays where something is missing."""
    shown = _find(request, slug, number)
    permissions.may_publish(request.person, shown).or_refuse()
    form = _form(shown, request.POST)
    if not form.is_valid():
        return _page(request, shown, form, status=422)
    said = {"comment": form.cleaned_data["comment"], "edits": form.cleaned_data["edits"], "said": form.said()}
    try:
        made = lifecycle.publish(shown, by=request.person, **said)
    except Unacceptable as refusal:
        return _page(request, shown, form, refusal, status=422)
    return saved(request, made)


def _find(request: Request, slug: str, number: int) -> Revision:
    playbook = find(ROWS.all(), request, slug=slug)
    shown = find(playbook.revisions.select_related("created_by", "published_by"), request, number=number)
    shown.playbook = playbook
    return shown


def _form(shown: Revision, data: Any = None, **more: Any) -> PublicationForm:
    """Return what there is to fill in before a draft is published; a published revision asks for nothing."""
    found = publication.report_on(shown) if shown.state == "draft" else Report((), 0)
    return PublicationForm(data, found=found, earlier=publication.known(shown.playbook), **more)


def _page(
    request: Request, shown: Revision, form: PublicationForm, refusal: Unacceptable | None = None, status: int = 200
) -> HttpResponse:
    context = contexts.revision(shown.playbook, shown, request.person, form, refusal)
    return render(request, "playbooks/revision.html", context, status=status)


@require_POST
def create_confirmation(request: Request, slug: str) -> HttpResponse:
    """Keep that somebody has read the published revision and found it right."""
    found = upkeep.confirm(find(Playbook.objects.all(), request, slug=slug), by=request.person)
    messages.success(request, f"{found.name} counts as read today.")
    return redirect("playbooks:playbook", slug)


@require_POST
def create_retirement(request: Request, slug: str) -> HttpResponse:
    """No longer offer the playbook."""
    reason = request.POST.get("reason", "")
    found = upkeep.retire(find(Playbook.objects.all(), request, slug=slug), by=request.person, reason=reason)
    messages.success(request, f"{found.name} is no longer offered. Runs under way keep it.")
    return redirect("playbooks:playbook", slug)


@require_POST
def create_return(request: Request, slug: str) -> HttpResponse:
    """Offer the playbook again."""
    found = upkeep.offer_again(find(Playbook.objects.all(), request, slug=slug), by=request.person)
    messages.success(request, f"{found.name} is offered again.")
    return redirect("playbooks:playbook", slug)
