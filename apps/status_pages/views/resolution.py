"""The view that resolves an incident and posts its last update."""

from __future__ import annotations

from uuid import UUID

from django.contrib import messages
from django.db import transaction
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.views.decorators.http import require_http_methods

from apps.accounts.models import Person
from apps.approvals.models import ApprovalRequest
from apps.approvals.outdated_requests import lock_rules_shared
from apps.core.exceptions import ApplicationError
from apps.core.forms import add_form_error
from apps.core.local_times import show_dst_notes
from apps.incidents import lifecycle
from apps.incidents.impact import describe_breaches, describe_firing_alerts
from apps.incidents.models import Incident
from apps.incidents.permissions import may_lead
from apps.incidents.views import get_internal_incident, render_action_form
from apps.status_pages.models import Update
from apps.status_pages.subscribers.confirmations import describe_update_delivery
from apps.status_pages.updates.follow_ups import create_follow_up_checklist
from apps.status_pages.updates.forms import ResolutionForm
from apps.status_pages.updates.lifecycle import post_to_audiences
from apps.status_pages.updates.resolution import APPROVAL_PENDING, get_resolution_text, list_resolution_effects
from apps.web.requests import Request


@require_http_methods(["GET", "POST"])
def resolve_incident(request: Request, pk: UUID) -> HttpResponse:
    """Resolve the incident, asking for confirmation first if a threshold is breached or an alert is firing."""
    incident = get_internal_incident(request, pk)
    may_lead(request.person, incident).raise_if_denied()
    if "from_composer" in request.POST:
        form = ResolutionForm(incident=incident, person=request.person, composed=request.POST)
    else:
        data = request.POST if request.method == "POST" else None
        form = ResolutionForm(data, incident=incident, person=request.person)
    if not form.is_valid():
        return render_action_form(request, incident, form, "Resolve incident")
    if not form.is_confirmed and incident.resolved_at is None:
        breaches = describe_breaches(incident, incident.viewer_visibility)
        firing = describe_firing_alerts(incident, incident.viewer_visibility)
        if breaches or firing:
            context = {"incident": incident, "form": form, "breaches": breaches, "firing": firing}
            return render(request, "incidents/resolve_anyway.html", context, status=409)
    try:
        outcome = _resolve_and_post(incident, form, by=request.person)
    except ApplicationError as error:
        add_form_error(form, error)
        response = render_action_form(request, incident, form, "Resolve incident")
        response.status_code = error.status
        return response
    show_dst_notes(request, form)
    messages.success(request, "Incident resolved.")
    effects = list_resolution_effects(get_internal_incident(request, pk), request.person)
    if isinstance(outcome, Update):
        effects += ["Update posted.", describe_update_delivery(outcome)]
    elif outcome and APPROVAL_PENDING not in effects:
        effects.append(APPROVAL_PENDING)
    if effects:
        messages.info(request, " ".join(effects))
    return redirect(incident)


@transaction.atomic
def _resolve_and_post(incident: Incident, form: ResolutionForm, *, by: Person) -> Update | ApprovalRequest | None:
    """Do both or neither, so that the portal's standard text is not sent before the written one."""
    values = form.cleaned_data
    lock_rules_shared(incident.organisation_id)  # posting needs it, and it precedes the incident in the lock order
    resolved = lifecycle.resolve(
        incident,
        by=by,
        anyway=form.is_confirmed,
        note=values["note"],
        resolved_at=values["resolved_at"],
        kept_update_ids=form.kept_update_ids,
    )
    if not form.has_written_update:
        return None
    outcome = post_to_audiences(
        resolved,
        [form.recipients],
        by=by,
        text=values["text"] or get_resolution_text(resolved),
        subject=values["subject"],
        instructions=values["instructions"],
        data_loss_notice=values["data_loss_notice"],
    )
    create_follow_up_checklist(resolved)
    return outcome
