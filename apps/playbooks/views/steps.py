"""The steps of a draft: one as a form, and their order. Every deed works without JavaScript."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from django.contrib import messages
from django.http import HttpResponse, QueryDict
from django.shortcuts import redirect, render
from django.views.decorators.http import require_http_methods, require_POST

from apps.accounts.requests import Request
from apps.accounts.rest_api import find
from apps.playbooks import permissions
from apps.playbooks.definition.catalogue import installed
from apps.playbooks.editor import drafts, sections, step_actions, unsaved
from apps.playbooks.editor.edit_text import change_step
from apps.playbooks.editor.step_form import StepForm
from apps.playbooks.file_format.parser import parse
from apps.playbooks.models import Playbook, Unsaved
from apps.playbooks.views import contexts
from apps.playbooks.yaml_text import reader
from apps.timeline.exceptions import Missing, Refused

ROWS = Playbook.objects.select_related("organisation", "published")


@require_http_methods(["GET", "POST"])
def edit_step(request: Request, slug: str, position: int) -> HttpResponse:
    """Show a step's fields, with what the person left unsaved. A POST saves them, or keeps them for later."""
    permissions.may_edit(request.person).or_refuse()
    found = find(ROWS.all(), request, slug=slug)
    content, draft = drafts.starting_text(found)
    names = [step.name for step in parse(content).steps]
    position = _moved_to(names, position, request.POST.get("called", ""))
    place, deed = _place(content, position), request.POST.get("deed", "")
    seen = {**drafts.seen_in(found, draft), "called": names[position - 1]}
    if deed == "forget":
        unsaved.forget(found, place, by=request.person)
        return redirect("playbooks:step", slug, position)
    if request.method == "GET":
        kept = unsaved.left(found, place, by=request.person)
        form = _form(found, content, position, unsaved.as_sent(kept) if kept else None, seen)
        return _page(request, found, form, content, position, seen, kept=kept)
    form, kept = _form(found, content, position, request.POST, seen), None
    if deed == "keep" or form.rearranged:
        kept = unsaved.keep(found, place, request.POST, by=request.person)
    if deed == "keep":
        return _read_along(request, found, form, content, position, kept)
    if form.rearranged or not form.is_valid():
        return _page(request, found, form, content, position, seen, status=200 if form.rearranged else 422)
    try:
        _save(request, found, change_step(content, position, form.changes()), form)
    except Refused as refusal:
        return _page(request, found, form, content, position, seen, refusal=refusal, status=refusal.status)
    unsaved.forget(found, place, by=request.person)
    return redirect("playbooks:step", slug, position)


@require_POST
def create_step(request: Request, slug: str) -> HttpResponse:
    """Add a step and open it."""
    return _arrange(request, slug, lambda found, **more: step_actions.add(found, request.POST.get("what", ""), **more))


@require_POST
def create_place(request: Request, slug: str, position: int) -> HttpResponse:
    """Move a step up, down or to a place; the button that was pressed has the focus again."""
    to = request.POST.get("to", "")
    return _arrange(request, slug, lambda found, **more: step_actions.move(found, position, to, **more), pressed=to)


@require_POST
def create_copy(request: Request, slug: str, position: int) -> HttpResponse:
    """Repeat a step, and open the copy."""
    return _arrange(request, slug, lambda found, **more: step_actions.repeat(found, position, **more))


@require_POST
def create_removal(request: Request, slug: str, position: int) -> HttpResponse:
    """Remove a step; the next page offers it back."""

    def remove(found: Playbook, **more: Any) -> int:
        name = parse(drafts.starting_text(found)[0]).steps[position - 1 : position]
        lines = step_actions.remove(found, position, **more)
        request.session["removed_step"] = {"playbook": slug, "at": position, "lines": lines, "name": name[0].name}
        return max(position - 1, 1)

    return _arrange(request, slug, remove)


@require_POST
def create_return(request: Request, slug: str) -> HttpResponse:
    """Put the step back that was removed last."""
    removed = request.session.get("removed_step") or {}

    def put_back(found: Playbook, *, by: Any, seen: str) -> int:
        if removed.get("playbook") != slug:
            raise Refused("No step of this playbook was removed lately, so there is none to put back.")
        place = step_actions.put_back(found, removed["at"], removed["lines"], by=by)
        del request.session["removed_step"]
        return place

    return _arrange(request, slug, put_back)


def _arrange(request: Request, slug: str, deed: Callable[..., int], pressed: str = "") -> HttpResponse:
    permissions.may_edit(request.person).or_refuse()
    found = find(ROWS.all(), request, slug=slug)
    try:
        place = deed(found, by=request.person, seen=request.POST.get("seen", ""))
    except Refused as refusal:
        if refusal.status in (403, 404):
            raise
        messages.error(request, refusal.message)
        return redirect("playbooks:step", slug, 1)
    answer = redirect("playbooks:step", slug, place)
    if pressed:
        answer["Location"] += f"?pressed={'down' if pressed == 'down' else 'up'}"
    return answer


def _moved_to(names: list[str], position: int, called: str) -> int:
    """Return where the step is now that stood at `position` when its form was opened, under the name that it had."""
    if not called or names[position - 1 : position] == [called]:
        return position
    if called not in names:
        raise Refused(
            f"Somebody removed or renamed the step “{called}” while you were writing. Nothing was saved. "
            "Go back to copy what you typed, then open the step that it belongs to."
        )
    return names.index(called) + 1


def _place(content: str, position: int) -> str:
    """Return under which name typed fields are kept: by what the step says, so that they follow it when it moves."""
    steps = reader.read(content).plain()["steps"]
    if not 1 <= position <= len(steps):
        raise Missing("This playbook has no such step.")
    return f"steps/{sections.digest_of(steps[position - 1])}"


def _form(found: Playbook, content: str, position: int, data: QueryDict | None, seen: dict[str, Any]) -> StepForm:
    step, said = parse(content).steps[position - 1], reader.read(content).plain()["steps"][position - 1]
    offered = sections.offered_in(found.organisation_id, besides=found.slug)
    return StepForm(step, said, installed(), offered, data, initial=seen)


def _read_along(
    request: Request, found: Playbook, form: StepForm, content: str, position: int, kept: Unsaved | None
) -> HttpResponse:
    """Return the side of the editor for what is typed now."""
    text = _typed(form, content, position)
    context = {**contexts.preview(found, text, request.person), "kept": kept, "only_save": True}
    return render(request, "playbooks/_preview.html", context)


def _typed(form: StepForm, content: str, position: int) -> str:
    """Return the draft's text with what is typed now, as far as it can be read."""
    return change_step(content, position, form.changes()) if form.is_bound and form.is_valid() else content


def _page(
    request: Request, found: Playbook, form: StepForm, content: str, position: int, seen: dict[str, Any],
    *, status: int = 200, **more: Any,
) -> HttpResponse:  # fmt: skip
    typed = _typed(form, content, position)
    context = contexts.step(found, form, content, position, request.person, seen, typed=typed, **more)
    removed = request.session.get("removed_step") or {}
    context["removed"] = removed if removed.get("playbook") == found.slug else None
    context["pressed"] = request.GET.get("pressed", "")
    return render(request, "playbooks/step.html", context, status=status)


def _save(request: Request, found: Playbook, content: str, form: StepForm) -> None:
    number, edits = form.cleaned_data["number"], form.cleaned_data["edits"]
    drafts.save(found, by=request.person, content=content, number=number, edits=edits)
