"""One part of a draft as a form, for those who would rather not read YAML."""

from __future__ import annotations

from typing import Any

from django.contrib import messages
from django.http import HttpResponse, QueryDict
from django.shortcuts import redirect, render
from django.views.decorators.http import require_http_methods

from apps.accounts.requests import Request
from apps.accounts.rest_api import find
from apps.playbooks import permissions
from apps.playbooks.editor import drafts, sections, unsaved
from apps.playbooks.editor.section_form import PartForm
from apps.playbooks.editor.sections import Part
from apps.playbooks.models import Playbook, Unsaved
from apps.playbooks.views import contexts
from apps.playbooks.yaml_text.problems import Problem
from apps.timeline.exceptions import Missing, Refused

ROWS = Playbook.objects.select_related("organisation", "published")


@require_http_methods(["GET", "POST"])
def edit_part(request: Request, slug: str, part: str) -> HttpResponse:
    """Show the fields of a part, with what the person left unsaved. A POST saves them, or keeps them for later."""
    permissions.may_edit(request.person).or_refuse()
    found, page = find(ROWS.all(), request, slug=slug), sections.BY_SLUG.get(part)
    if page is None:
        raise Missing("The editor has no such page.")
    place, deed = f"parts/{part}", request.POST.get("deed", "")
    if deed == "forget":
        unsaved.forget(found, place, by=request.person)
        return redirect("playbooks:part", slug, part)
    if request.method == "GET":
        kept = unsaved.left(found, place, by=request.person)
        return _page(request, found, page, _form(found, page, unsaved.as_sent(kept) if kept else None), kept=kept)
    form, kept = _form(found, page, request.POST), unsaved.keep(found, place, request.POST, by=request.person)
    if deed == "keep":
        return _read_along(request, found, page, form, kept)
    if form.rearranged or not form.is_valid():
        return _page(request, found, page, form, status=200 if form.rearranged else 422)
    try:
        drafts.save_part(found, page, by=request.person, said=form.said(), seen=form.cleaned_data["seen"])
    except Refused as refusal:
        return _refused(request, found, page, form, refusal)
    unsaved.forget(found, place, by=request.person)
    messages.success(request, f"“{page.title}” is saved in the draft.")
    return redirect("playbooks:part", slug, part)


def _form(found: Playbook, page: Part, data: QueryDict | None) -> PartForm:
    content, _ = drafts.starting_text(found)
    offered = sections.offered_in(found.organisation_id, besides=found.slug)
    return PartForm(
        page.shapes, sections.said_in(page, content), offered, data, initial={"seen": sections.digest(page, content)}
    )


def _read_along(request: Request, found: Playbook, page: Part, form: PartForm, kept: Unsaved) -> HttpResponse:
    """Return the side of the editor for what is typed now."""
    context = {**contexts.preview(found, _typed(found, page, form), request.person), "kept": kept, "only_save": True}
    return render(request, "playbooks/_preview.html", context)


def _typed(found: Playbook, page: Part, form: PartForm) -> str:
    """Return the draft's text with what is typed now, as far as it can be read."""
    content, _ = drafts.starting_text(found)
    return sections.put(page, content, form.said()) if form.is_bound and form.is_valid() else content


def _refused(request: Request, found: Playbook, page: Part, form: PartForm, refusal: Refused) -> HttpResponse:
    """Show what was typed again, each problem at its field; over somebody else's change it can be saved now."""
    if refusal.status in (403, 404):
        raise refusal
    if refusal.code == "changed_meanwhile":
        content, _ = drafts.starting_text(found)
        form.began_from({"seen": sections.digest(page, content)})
    problems = refusal.extra.get("problems", ())
    form.blame(tuple(Problem(**problem) for problem in problems))
    return _page(request, found, page, form, refusal=None if problems else refusal, status=refusal.status)


def _page(
    request: Request, found: Playbook, page: Part, form: PartForm, *, status: int = 200, **more: Any
) -> HttpResponse:
    context = contexts.part(found, page, form, request.person, typed=_typed(found, page, form), **more)
    return render(request, "playbooks/part.html", context, status=status)
