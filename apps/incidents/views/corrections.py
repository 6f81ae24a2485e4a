"""Views for revising an incident: its details, severity, commander and cause, and reopening it."""

from __future__ import annotations

from uuid import UUID

from django.contrib import messages
from django.forms import Form
from django.http import HttpResponse
from django.shortcuts import redirect
from django.views.decorators.http import require_http_methods

from apps.core.forms import ReasonForm, capture_form_errors
from apps.core.local_times import show_dst_notes
from apps.incidents import lifecycle
from apps.incidents.lifecycle import corrections
from apps.incidents.models import Incident
from apps.incidents.permissions import may_lead
from apps.incidents.views.forms import CauseForm, CommanderForm, EditIncidentForm, ReopenForm, SeverityForm, TitleForm
from apps.incidents.views.lookup import get_incident_to_edit, get_internal_incident, render_incident_page
from apps.web.edits import with_edit_lock
from apps.web.requests import Request


@require_http_methods(["GET", "POST"])
@with_edit_lock
def edit_incident(request: Request, pk: UUID) -> HttpResponse:
    """Correct an incident's details, even after it is resolved."""
    incident = get_internal_incident(request, pk)
    may_lead(request.person, incident).raise_if_denied()
    form = EditIncidentForm(request.POST or None, incident=incident)
    if form.is_valid():
        with capture_form_errors(form):
            corrections.correct(incident, by=request.person, **form.get_changed_values())
            messages.success(request, "Incident updated. The original values remain in the timeline.")
            show_dst_notes(request, form)
            return redirect(incident)
    return render_incident_page(request, "incidents/correction.html", incident, {"form": form})


@require_http_methods(["GET", "POST"])
@with_edit_lock
def update_title(request: Request, pk: UUID) -> HttpResponse:
    """Edit the title in the incident's heading or, without JavaScript, on a page of its own."""
    is_inline = "HX-Request" in request.headers
    incident = get_incident_to_edit(request, pk)
    data = request.POST if request.method == "POST" else None
    form = TitleForm(data, initial={"title": incident.title}, auto_id="heading_%s")
    if form.is_valid():
        with capture_form_errors(form):
            incident = corrections.correct(incident, by=request.person, title=form.cleaned_data["title"])
            if is_inline:
                return render_incident_page(request, "incidents/_title_saved.html", incident, {})
            return redirect(incident)
    template = "incidents/_title_form.html" if is_inline else "incidents/action_form.html"
    return render_incident_page(request, template, incident, {"form": form, "action_label": "Change title"})


@require_http_methods(["GET", "POST"])
@with_edit_lock
def update_severity(request: Request, pk: UUID) -> HttpResponse:
    """Change the severity. With `?menu`, a GET returns the choices for the incident's heading."""
    incident = get_incident_to_edit(request, pk)
    if request.method == "GET":
        form = SeverityForm(incident=incident, person=request.person)
        if "menu" in request.GET:
            return render_incident_page(request, "incidents/_severity_menu.html", incident, {"form": form})
        return render_action_form(request, incident, form, "Change severity")
    form = SeverityForm(request.POST, incident=incident, person=request.person)
    if form.is_valid():
        with capture_form_errors(form):
            incident = lifecycle.change_severity(incident, by=request.person, **form.cleaned_data)
            messages.success(request, f"Severity set to {incident.severity}.")
            return redirect(incident)
    return render_action_form(request, incident, form, "Change severity")


@require_http_methods(["GET", "POST"])
@with_edit_lock
def update_commander(request: Request, pk: UUID) -> HttpResponse:
    """Take command of the incident, or assign another commander."""
    incident = get_internal_incident(request, pk)
    if request.method == "GET":
        return render_action_form(
            request, incident, CommanderForm(incident=incident, person=request.person), "Assign commander"
        )
    form = CommanderForm(request.POST, incident=incident, person=request.person)
    if form.is_taking_command:
        incident = lifecycle.take_command(incident, by=request.person, if_unassigned=form.expects_no_commander)
        if incident.commander and incident.commander != request.person:
            advice = "To take over, select Take command under More actions."
            messages.warning(request, f"{incident.commander.name} is already the incident commander. {advice}")
        else:
            messages.success(request, "You are now the incident commander.")
        return redirect(incident)
    if form.is_valid():
        with capture_form_errors(form):
            commander = form.cleaned_data["commander"]
            lifecycle.assign_command(incident, by=request.person, commander=commander)
            messages.success(request, f"{commander.name} is now the incident commander.")
            return redirect(incident)
    return render_action_form(request, incident, form, "Assign commander")


@require_http_methods(["GET", "POST"])
@with_edit_lock
def update_cause(request: Request, pk: UUID) -> HttpResponse:
    incident = get_internal_incident(request, pk)
    if request.method == "GET":
        return render_action_form(
            request, incident, CauseForm(incident=incident, person=request.person), "Identify cause"
        )
    form = CauseForm(request.POST, incident=incident, person=request.person)
    if form.is_valid():
        with capture_form_errors(form):
            no_release = form.cleaned_data["suspect"] is None  # a blank suspect states that no release caused it
            lifecycle.identify(incident, by=request.person, no_release=no_release, **form.cleaned_data)
            messages.success(request, "Cause saved.")
            return redirect(incident)
    return render_action_form(request, incident, form, "Identify cause")


@require_http_methods(["GET", "POST"])
def reopen_incident(request: Request, pk: UUID) -> HttpResponse:
    incident = get_internal_incident(request, pk)
    if request.method == "GET":
        return render_action_form(request, incident, ReopenForm(auto_id="reopen_%s"), "Reopen incident")
    lifecycle.reopen(incident, by=request.person, reason=ReasonForm(request.POST).get_reason())
    messages.success(
        request, f"{incident.reference} reopened. Post an update for anyone who was notified of the resolution."
    )
    if incident.updates.exclude(instructions_withdrawn_at=None).exists():
        messages.info(request, "Its withdrawn instructions were not restored. Post them again if they apply.")
    return redirect(incident)


def render_action_form(request: Request, incident: Incident, form: Form, action_label: str) -> HttpResponse:
    """Render an incident's form as a dialog for htmx, and otherwise as a page. Raises `ForbiddenError`."""
    may_lead(request.person, incident).raise_if_denied()
    template = "incidents/_action_dialog.html" if request.headers.get("HX-Request") else "incidents/action_form.html"
    return render_incident_page(request, template, incident, {"form": form, "action_label": action_label})
