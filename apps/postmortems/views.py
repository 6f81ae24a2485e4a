"""Pages of a postmortem: find, call, show."""

from __future__ import annotations

from typing import Any
from urllib.parse import urlencode
from uuid import UUID

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may_somewhere
from apps.accounts.requests import Request
from apps.accounts.rest_api import leaf, tell_taken
from apps.accounts.visibility import inside_of, within
from apps.incidents.models import Incident
from apps.incidents.page.situation import strip
from apps.incidents.permissions import may_lead
from apps.incidents.views.lookup import inside_incident
from apps.playbooks.documents.print_page import parts_of
from apps.postmortems import chosen_events, evidence, follow_ups, lifecycle
from apps.postmortems.document import document_of, markdown_of
from apps.postmortems.draft import told_causes
from apps.postmortems.forms import MOST_NUMBER, MeetingForm, OutsideForm, ReadForm, TaskForm, WordingForm
from apps.postmortems.lifecycle import TIMELINE
from apps.postmortems.meeting import calendar_answer, usual_time
from apps.postmortems.models import TEXTS, Postmortem, Wording
from apps.postmortems.public_version import USUAL, document_for_outside
from apps.timeline.entries import may_read_everything, number
from apps.timeline.exceptions import Missing, Refused, Unacceptable

SHOWN = 30  # revisions in the list


@require_GET
def postmortems(request: Request) -> HttpResponse:
    """Every resolved incident with its postmortem or without one, the newest first."""
    may_somewhere(request.person, SEE_INTERNAL).or_refuse()
    rows = within(Incident.objects.visible_to(request.person), inside_of(request.person))
    rows = rows.filter(resolved_at__isnull=False).select_related("postmortem", "service")
    return render(request, "postmortems/list.html", {"incidents": leaf(request, rows, order="-declared_at")})


@require_GET
def postmortem(request: Request, pk: UUID) -> HttpResponse:
    """What was learned, as it reads now or read in an earlier revision; or how to begin."""
    incident = inside_incident(request, pk)
    context = {"incident": incident, "strip": strip(incident), "may_lead": may_lead(request.person, incident)}
    found = Postmortem.objects.filter(incident=incident).select_related("reviewer").first()
    if found is None:
        return render(request, "postmortems/none.html", context)
    return render(request, "postmortems/postmortem.html", {**context, **_shown(request, incident, found)})


@require_POST
def create_postmortem(request: Request, pk: UUID) -> HttpResponse:
    """Begin it with what the record knows."""
    lifecycle.begin(inside_incident(request, pk), by=request.person)
    messages.success(request, "The first draft is made of what the record knows. Add what it cannot know.")
    return redirect("postmortems:edit", pk)


@require_http_methods(["GET", "POST"])
def edit(request: Request, pk: UUID) -> HttpResponse:
    """Change its words. What two people write at once is put together by them, and nothing is lost."""
    incident = inside_incident(request, pk)
    may_lead(request.person, incident).or_refuse()
    found = _of(incident)
    events = chosen_events.offered(incident)
    form = WordingForm(request.POST or None, wording=found.newest, numbers=[event.seq or 0 for event in events])
    untold = [cause for cause in told_causes(incident) if cause.partition("\n")[0] not in found.newest.causes]
    context: dict[str, Any] = {"incident": incident, "events": events, "strip": strip(incident), "untold": untold}
    if form.is_valid():
        given = form.cleaned_data
        words = {name: given[name] for name in (*TEXTS, TIMELINE)}
        try:
            lifecycle.revise(found, by=request.person, based_on=given["based_on"], words=words)
        except Refused as refusal:
            form.add_error(None, refusal.message)
            context["theirs"] = [(TEXTS.get(name), text) for name, text in refusal.extra.get("theirs", {}).items()]
            form.data = {**words, "based_on": refusal.extra.get("number", given["based_on"])}
        else:
            messages.success(request, "Kept.")
            return redirect("postmortems:postmortem", pk)
    return render(request, "postmortems/edit.html", {**context, "form": form}, status=422 if form.errors else 200)


@require_GET
def markdown(request: Request, pk: UUID) -> HttpResponse:
    """The same document as a file."""
    incident = inside_incident(request, pk)
    text = markdown_of(incident, _wording(request, _of(incident)))
    name = f"postmortem-{incident.reference}.md"
    headers = {"Content-Disposition": f'attachment; filename="{name}"'}
    return HttpResponse(text, content_type="text/markdown; charset=utf-8", headers=headers)


@require_GET
def outside(request: Request, pk: UUID) -> HttpResponse:
    """A version for readers outside: chosen sections without names; `?format=md` gives it as a file."""
    incident = inside_incident(request, pk)
    form = OutsideForm(request.GET if "sections" in request.GET else None)
    sections = form.cleaned_data["sections"] if form.is_valid() else USUAL
    text = document_for_outside(incident, _of(incident).newest, sections)
    if request.GET.get("format") == "md":
        headers = {"Content-Disposition": 'attachment; filename="what-happened.md"'}
        return HttpResponse(text, content_type="text/markdown; charset=utf-8", headers=headers)
    chosen = urlencode({"sections": sections, "format": "md"}, doseq=True)
    context = {"incident": incident, "form": form, "parts": parts_of(text), "file_url": f"?{chosen}"}
    return render(request, "postmortems/outside.html", {**context, "strip": strip(incident)})


@require_GET
def meeting(request: Request, pk: UUID) -> HttpResponse:
    """The meeting as a file for one's calendar, which sends the invitations."""
    incident = inside_incident(request, pk)
    form = MeetingForm(request.GET or None, incident=incident)
    starts_at = form.cleaned_data["starts_at"] if form.is_valid() else usual_time(incident)
    return calendar_answer(incident, starts_at, by=request.person)


@require_POST
def create_evidence(request: Request, pk: UUID) -> HttpResponse:
    """Pack everything about the incident into one file."""
    incident = inside_incident(request, pk)
    may_read_everything(request).or_refuse()
    packed = evidence.answer(incident)
    tell_taken(evidence.name_of(incident), by=request.person)
    return packed


@require_POST
def create_review(request: Request, pk: UUID) -> HttpResponse:
    """Say that one has read it and agrees."""
    found = _of(inside_incident(request, pk))
    lifecycle.review(found, by=request.person, number=_read(request))
    messages.success(request, "You have read it. It can be published now.")
    return redirect("postmortems:postmortem", pk)


@require_POST
def create_publication(request: Request, pk: UUID) -> HttpResponse:
    """Publish it."""
    found = _of(inside_incident(request, pk))
    lifecycle.publish(found, by=request.person, number=_read(request))
    messages.success(request, "The post-mortem is published.")
    return redirect("postmortems:postmortem", pk)


@require_POST
def create_task(request: Request, pk: UUID) -> HttpResponse:
    """Add something to be done."""
    incident = inside_incident(request, pk)
    may_lead(request.person, incident).or_refuse()
    found = _of(incident)
    form = _task_form(request, incident, request.POST)
    if form.is_valid():
        follow_ups.add_task(found, by=request.person, **form.cleaned_data)
        messages.success(request, "The task is added. It stands among what was promised until somebody ticks it.")
        return redirect("postmortems:postmortem", pk)
    context = {"incident": incident, "strip": strip(incident), "may_lead": may_lead(request.person, incident)}
    context |= {**_shown(request, incident, found), "task_form": form}
    return render(request, "postmortems/postmortem.html", context, status=422)


def _shown(request: Request, incident: Incident, found: Postmortem) -> dict[str, Any]:
    """Return what the page shows: a wording as a document, its revisions, and what can be done with it."""
    wording, newest = _wording(request, found), found.newest
    return {
        "postmortem": found,
        "wording": wording,
        "older": wording.number != newest.number,
        "parts": parts_of(document_of(incident, wording)),
        "wordings": found.wordings.select_related("author")[:SHOWN],
        "tasks": follow_ups.tasks_of(incident),
        "task_form": _task_form(request, incident, None),
        "meeting_form": MeetingForm(incident=incident),
        "wrote_it": newest.author_id == request.person.pk,
    }


def _task_form(request: Request, incident: Incident, data: Any) -> TaskForm:
    tracker = follow_ups.tracker_of(incident) is not None
    return TaskForm(data, person=request.person, tracker=tracker, auto_id="task_%s")


def _of(incident: Incident) -> Postmortem:
    found = Postmortem.objects.filter(incident=incident).select_related("reviewer").first()
    if found is None:
        raise Missing("This incident has no post-mortem yet.")
    found.incident = incident
    return found


def _wording(request: Request, found: Postmortem) -> Wording:
    """Return the revision that the address names, or the newest one."""
    wanted = number(request, "revision", 0, MOST_NUMBER)
    if not wanted:
        return found.newest
    wording = found.wordings.select_related("author").filter(number=wanted).first()
    if wording is None:
        raise Missing("There is no such revision of this post-mortem.")
    return wording


def _read(request: Request) -> int:
    """Return the revision that the reader had before them."""
    form = ReadForm(request.POST)
    if not form.is_valid():
        raise Unacceptable("Say which revision you have read. Nothing was done.", field="number")
    return int(form.cleaned_data["number"])
