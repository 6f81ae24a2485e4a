"""Pages of incidents: find, call, show."""

from __future__ import annotations

from urllib.parse import urlencode
from uuid import UUID

from django.contrib import messages
from django.http import HttpResponse, StreamingHttpResponse
from django.shortcuts import redirect, render
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from apps.accounts.form_posts import blame
from apps.accounts.local_times import tell_how_taken
from apps.accounts.permissions import rights_of
from apps.accounts.requests import Request
from apps.accounts.rest_api import ListPage, leaf, same_address
from apps.accounts.visibility import inside_of, within
from apps.incidents import affected, lifecycle, streams
from apps.incidents import next_step as next_steps
from apps.incidents.health import broken_limits
from apps.incidents.models import Incident
from apps.incidents.page import home as home_page
from apps.incidents.page import incident as incident_page
from apps.incidents.page import timeline as incident_timeline
from apps.incidents.page.situation import situation, strip
from apps.incidents.page.surroundings import surroundings
from apps.incidents.permissions import may_declare, may_lead, sees_inside
from apps.incidents.views.forms import (
    AffectedForm,
    CauseForm,
    CommandForm,
    DeclareForm,
    FilterForm,
    NoteForm,
    ReopenForm,
    ResolveForm,
    SeverityForm,
    TimelineForm,
)
from apps.incidents.views.lookup import incident_of, inside_incident
from apps.timeline import entries as record_entries
from apps.timeline.exceptions import Unacceptable
from apps.timeline.live import stream


@require_GET
def home(request: Request) -> HttpResponse:
    """What is going on, for those who see the inside; for everybody else the status pages."""
    if not sees_inside(request.person):
        incidents = Incident.objects.visible_to(request.person).select_related("service")
        return render(request, "incidents/home_outside.html", {"incidents": incidents[:20]})
    cursor = stream.newest_seq(request.organisation.pk)
    context = home_page.context(request.organisation.pk, request.person, inside_of(request.person))
    context |= {"cursor": cursor, "missing": home_page.what_is_missing(request.person)}
    return render(request, "incidents/home.html", {**context, "may_declare": may_declare(request.person)})


@require_GET
def home_stream(request: Request) -> StreamingHttpResponse:
    """The home page's stream."""
    return streams.overview_stream(request, "now")


@require_GET
def home_now(request: Request) -> HttpResponse:
    """The same fragments by a plain GET."""
    return streams.overview_poll(request, "now")


@require_GET
def waiting(request: Request) -> HttpResponse:
    """What waits for me, alone."""
    return render(request, "incidents/_waiting.html")


@require_GET
def incidents(request: Request) -> HttpResponse:
    """Every incident, newest first, with filters."""
    if not sees_inside(request.person):
        return redirect("incidents:home")
    form = FilterForm(request.GET)
    given = form.given()
    rows = Incident.objects.visible_to(request.person).told()
    rows = rows.matching(given.get("state"), given.get("severity"), given.get("service"), given.get("q"))
    rows = within(rows, inside_of(request.person))
    found = leaf(request, rows, order="-declared_at")
    context = {"incidents": found, "form": form, "filtered": bool(given)}
    return render(request, "incidents/list.html", {**context, "may_declare": may_declare(request.person)})


@require_http_methods(["GET", "POST"])
def new_incident(request: Request) -> HttpResponse:
    """Declare an incident."""
    may_declare(request.person).or_refuse()
    given, weighs = request.POST, request.POST.get("deed") == "weigh"
    place = request.GET.get("environment") or given.get("environment")
    form = DeclareForm(None if weighs else given or None, person=request.person, place=place)
    if weighs:  # without JavaScript the matrix is asked by a button; what was typed so far stays as it is
        form.initial = {**given.dict(), "parts": given.getlist("parts")}
    if form.is_valid():
        facts = form.cleaned_data
        where = facts.pop("environment")
        try:
            found = lifecycle.declare_once(
                request.organisation, by=request.person, service=where.service, environment=where, **facts
            )
        except Unacceptable as refusal:
            blame(form, refusal)
        else:
            tell_how_taken(request, form)
            return redirect(f"{found.get_absolute_url()}{_answered(request)}")
    context = {"form": form, "judgement": next_steps.judgement(request.organisation.pk, given)}
    return render(request, "incidents/new.html", context, status=422 if form.errors else 200)


@require_GET
def parts_to_mark(request: Request) -> HttpResponse:
    """The parts of the service that was just chosen, while an incident is declared."""
    may_declare(request.person).or_refuse()
    form = DeclareForm(person=request.person, place=request.GET.get("environment"))
    return render(request, "incidents/_parts_to_mark.html", {"field": form["parts"]})


@require_GET
def incident(request: Request, pk: UUID) -> HttpResponse:
    """One incident with everything that belongs to it."""
    found = incident_of(request, pk)
    if not sees_inside(request.person, found):
        return redirect(found.status_url)
    cursor = stream.newest_seq(request.organisation.pk)
    oldest_first = request.GET.get("order") == "oldest"
    context = incident_page.context(found, request.person, oldest_first=oldest_first)
    forms = {
        "around": surroundings(found, request.person),
        "may_lead": may_lead(request.person, found),
        "rights": rights_of(request.person),
        "note_form": NoteForm(auto_id="note_%s"),
        "severity_form": SeverityForm(incident=found, person=request.person),
        "affected_form": AffectedForm(incident=found, auto_id="affected_%s"),
        "cause_form": CauseForm(incident=found, person=request.person),
        "command_form": CommandForm(incident=found, person=request.person),
        "resolve_form": ResolveForm(auto_id="resolve_%s"),
        "reopen_form": ReopenForm(auto_id="reopen_%s"),
    }
    above = strip(found, "incident", context["one"])
    return render(request, "incidents/incident.html", {**context, **forms, "strip": above, "cursor": cursor})


@require_GET
def incident_stream(request: Request, pk: UUID) -> StreamingHttpResponse:
    """The stream of an incident's page."""
    return streams.page_stream(request, _topic(request), inside_incident(request, pk))


@require_GET
def incident_now(request: Request, pk: UUID) -> HttpResponse:
    """The same fragments by a plain GET."""
    return streams.poll(request, _topic(request), inside_incident(request, pk))


@require_GET
def next_step(request: Request, pk: UUID) -> HttpResponse:
    """The one next thing to do, as this person sees it."""
    return render(
        request, "incidents/_next.html", {"next": situation(inside_incident(request, pk), request.person).next}
    )


@require_GET
def picture(request: Request, pk: UUID) -> HttpResponse:
    """The chart with its figures, and the time that is spent."""
    one = situation(inside_incident(request, pk))
    return render(request, "incidents/_picture_again.html", {"one": one, "incident": one.incident})


@require_GET
def timeline(request: Request, pk: UUID) -> HttpResponse:
    """The whole timeline, page by page, newest first, or only what is wanted of it."""
    found = inside_incident(request, pk)
    form = TimelineForm(request.GET)
    start = record_entries.number(request, "before", 0, record_entries.LARGEST)
    entries, more = incident_timeline.before(found.pk, streams.INSIDE, start, form.wanted())
    older = same_address(request, before=more) if more else ""
    newest = same_address(request, before="") if start else ""
    shown = ListPage(entries, back_url=newest, onward_url=older)
    context = {"incident": found, "entries": shown, "form": form}
    return render(request, "incidents/timeline.html", {**context, "strip": strip(found, "timeline")})


@require_POST
def create_privacy_judgement(request: Request, pk: UUID) -> HttpResponse:
    """Say whether personal data or compliance is at risk."""
    at_risk = request.POST.get("at_risk") == "yes"
    lifecycle.judge_privacy(inside_incident(request, pk), by=request.person, at_risk=at_risk)
    return _back(request, pk, f"Personal data or compliance counts as {'at risk' if at_risk else 'safe'} now.")


@require_POST
def create_marks(request: Request, pk: UUID) -> HttpResponse:
    """Say what it touches."""
    found = inside_incident(request, pk)
    form = AffectedForm(request.POST, incident=found)
    if not form.is_valid():
        raise Unacceptable("Choose parts and clients from the list. Nothing was changed.", field="parts")
    affected.mark_affected(found, by=request.person, **form.cleaned_data)
    return _back(request, pk, "What it touches is marked.")


@require_POST
def create_resolution(request: Request, pk: UUID) -> HttpResponse:
    """Resolve it; ask first while a limit is broken."""
    found, note, anyway = inside_incident(request, pk), request.POST.get("note", ""), "anyway" in request.POST
    asks = not anyway and found.resolved_at is None and may_lead(request.person, found)
    if asks and (broken := broken_limits(found.environment)):
        context = {"incident": found, "note": note, "broken": broken}
        return render(request, "incidents/resolve_anyway.html", context, status=409)
    lifecycle.resolve(found, by=request.person, note=note, anyway=anyway)
    return _back(request, pk, "The incident is resolved.")


def _answered(request: Request) -> str:
    """Take along what was said of the trouble while it was declared, so that nobody is asked twice."""
    said = {name: request.POST[name] for name in ("wrong", "percent") if request.POST.get(name)}
    return f"?{urlencode({'wrong': '', **said})}" if said else ""


def _topic(request: Request) -> str:
    return "incident-oldest-first" if request.GET.get("order") == "oldest" else "incident"


def _back(request: Request, pk: UUID, words: str) -> HttpResponse:
    messages.success(request, words)
    return redirect("incidents:incident", pk=pk)
