"""Views for the incident list, an incident's timeline and changes to an incident."""

from __future__ import annotations

from uuid import UUID

from django.contrib import messages
from django.db.models import Q
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from apps.accounts.permissions import filter_by_visibility, get_internal_visibility
from apps.core.exceptions import InvalidInputError
from apps.core.forms import clean_or_raise
from apps.core.list_pages import ListPage, update_query_string
from apps.incidents import lifecycle
from apps.incidents.impact import affected, reassessments
from apps.incidents.models import Incident
from apps.incidents.page.timeline import get_page
from apps.incidents.permissions import can_see_internal, may_declare
from apps.incidents.timeline import streams
from apps.incidents.views.corrections import render_action_form
from apps.incidents.views.forms import (
    AffectedForm,
    DeclareForm,
    PrivacyRiskForm,
    TimelineFilterForm,
)
from apps.incidents.views.list_filters import IncidentFilterForm
from apps.incidents.views.lookup import get_internal_incident, render_incident_page
from apps.timeline.entries import MAX_SEQ, parse_int_param
from apps.web.edits import with_edit_lock
from apps.web.requests import Request
from apps.web.rest_api import paginate_pinned_first


@require_GET
def incident_list(request: Request) -> HttpResponse:
    """List the incidents, open ones first, with filters."""
    if not can_see_internal(request.person):
        return redirect("incidents:home")
    form = IncidentFilterForm(request.GET, person=request.person)
    incidents = form.apply(Incident.objects.visible_to(request.person).unmerged().with_related())
    incidents = filter_by_visibility(incidents, get_internal_visibility(request.person))
    page = paginate_pinned_first(request, incidents, pinned=Q(resolved_at=None), order="-declared_at")
    context = {"incidents": page, "form": form, "filtered": form.is_filtered}
    return render(request, "incidents/list.html", {**context, "may_declare": may_declare(request.person)})


@require_GET
def component_choices(request: Request) -> HttpResponse:
    """Render the component checkboxes for the service selected on the declaration form."""
    may_declare(request.person).raise_if_denied()
    form = DeclareForm(person=request.person, environment_id=request.GET.get("environment"))
    return render(request, "incidents/_component_choices.html", {"field": form["parts"]})


@require_GET
def incident_timeline_page(request: Request, pk: UUID) -> HttpResponse:
    """Show the full timeline, latest first, with pagination and filters. htmx gets only the entries."""
    incident = get_internal_incident(request, pk)
    form = TimelineFilterForm(request.GET)
    # The cursor is an event sequence number. 0 selects the newest page.
    cursor = parse_int_param(request, "before", default=0, maximum=MAX_SEQ)
    audience = streams.get_internal_audience(request.person)
    filters = form.get_filter(incident)
    entries, next_cursor = get_page(incident.pk, audience, cursor, filters)
    older_url = update_query_string(request, before=next_cursor) if next_cursor else ""
    newest_url = update_query_string(request, before="") if cursor else ""
    page = ListPage(entries, previous_url=newest_url, next_url=older_url)
    expands_collapsed_row = filters.fold is not None  # the incident page collapses related events into one row
    context = {"entries": page, "form": form, "is_fold": expands_collapsed_row}
    template = "incidents/_fold_events.html" if request.headers.get("HX-Request") else "incidents/timeline.html"
    return render_incident_page(request, template, incident, context, status=200)


@require_http_methods(["GET", "POST"])
@with_edit_lock
def update_privacy_risk(request: Request, pk: UUID) -> HttpResponse:
    """Set whether personal data or compliance is at risk."""
    incident = get_internal_incident(request, pk)
    initial = {"at_risk": "yes" if incident.privacy_at_risk else "no"}
    form = PrivacyRiskForm(request.POST if request.method == "POST" else None, initial=initial)
    if not form.is_bound or form.conflicts:
        return render_action_form(request, incident, form, "Set privacy risk")
    at_risk = clean_or_raise(form)["at_risk"]
    lifecycle.set_privacy_risk(incident, by=request.person, at_risk=at_risk)
    risk_label = "at risk" if at_risk else "not at risk"
    return _redirect_with_success(request, pk, f"Personal data or compliance marked as {risk_label}.")


@require_POST
def confirm_reassessment(request: Request, pk: UUID) -> HttpResponse:
    reassessments.confirm(get_internal_incident(request, pk), by=request.person)
    return _redirect_with_success(
        request, pk, "Change confirmed. A pending rollback keeps its approvers until its plan is updated."
    )


@require_http_methods(["GET", "POST"])
@with_edit_lock
def update_affected(request: Request, pk: UUID) -> HttpResponse:
    """Set the affected components and clients."""
    incident = get_internal_incident(request, pk)
    if request.method == "GET":
        return render_action_form(request, incident, AffectedForm(incident=incident), "Set components and clients")
    form = AffectedForm(request.POST, incident=incident)
    if form.conflicts or form.non_field_errors():
        return render_action_form(request, incident, form, "Set components and clients")
    if not form.is_valid():
        raise InvalidInputError("Select components and clients from the list. Nothing was changed.", field="parts")
    components = form.cleaned_data.get("parts")
    clients = form.cleaned_data.get("clients")
    affected.mark_affected(
        incident, by=request.person, components=components, clients=clients, impacts=form.get_impacts()
    )
    return _redirect_with_success(request, pk, "Affected components and clients saved.")


def _redirect_with_success(request: Request, pk: UUID, message: str) -> HttpResponse:
    messages.success(request, message)
    return redirect("incidents:incident", pk=pk)
