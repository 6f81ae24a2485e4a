"""Views for an incident's stakeholder status page and for managing status updates."""

from __future__ import annotations

from uuid import UUID

from django.contrib import messages
from django.http import HttpResponse, StreamingHttpResponse
from django.shortcuts import redirect
from django.urls import reverse
from django.views.decorators.http import require_GET, require_http_methods, require_POST

from apps.approvals.models import ApprovalRequest
from apps.core.exceptions import InvalidInputError, NotFoundError
from apps.core.forms import ReasonForm
from apps.incidents.duplicates import build_incident_filter
from apps.incidents.models import Incident
from apps.incidents.permissions import can_see_internal
from apps.incidents.timeline import EXTERNAL, build_access_check, get_member_audience
from apps.incidents.views import get_incident_or_404, get_internal_incident, render_incident_page
from apps.status_pages.models import PendingUpdate, Update
from apps.status_pages.permissions import may_post_update
from apps.status_pages.status_page import live
from apps.status_pages.subscribers import subscriptions
from apps.status_pages.updates import approval, corrections, data_loss, instructions, unannounced_incidents
from apps.status_pages.views.forms import CorrectionForm
from apps.status_pages.views.stakeholder_home import render_status_page
from apps.timeline.live import Topic, build_fragment_response, build_fragment_stream, get_latest_seq
from apps.web.edits import with_edit_lock
from apps.web.requests import Request


@require_GET
def incident_status(request: Request, pk: UUID) -> HttpResponse:
    """Render the stakeholder status page. It has no internal details, whatever the viewer's permissions."""
    incident = get_incident_or_404(request, pk)
    query = "?order=oldest" if live.is_oldest_first(request) else ""
    context = {
        **live.build_context(
            incident,
            oldest_first=live.is_oldest_first(request),
            audience=get_member_audience(request.person),
            defer_uptime=True,
        ),
        "cursor": get_latest_seq(request.organisation.pk),  # the event after which live updates start
        "stream_url": reverse("status_pages:status_stream", args=[incident.pk]) + query,
        "poll_url": reverse("status_pages:status_poll", args=[incident.pk]) + query,
        "can_see_internal": can_see_internal(request.person, incident),
        "unsubscribe_url": subscriptions.get_unsubscribe_url(request.person, incident),
    }
    return render_status_page(request, context)


@require_POST
def follow_incident(request: Request, pk: UUID) -> HttpResponse:
    """Subscribe the user to the incident's stakeholder updates by email."""
    incident = get_incident_or_404(request, pk)
    subscriptions.follow_incident(incident, by=request.person)
    messages.success(request, f"Subscribed. Updates will be sent to {request.person.email}.")
    return redirect(incident.status_url)


@require_GET
def status_stream(request: Request, pk: UUID) -> StreamingHttpResponse:
    """Stream the status page's fragments as server-sent events."""
    incident = get_incident_or_404(request, pk, allow_merged=True)
    topic = Topic(
        request.organisation.pk, live.get_topic_name(request), str(incident.pk), get_member_audience(request.person)
    )
    return build_fragment_stream(topic, allowed=build_access_check(request.person, EXTERNAL, incident))


@require_GET
def status_fragment(request: Request, pk: UUID) -> HttpResponse:
    """Return the status page's current fragment without streaming."""
    incident = get_incident_or_404(request, pk, allow_merged=True)
    return build_fragment_response(live.get_topic_name(request), incident.pk, get_member_audience(request.person))


@require_http_methods(["GET", "POST"])
@with_edit_lock
def edit_update(request: Request, pk: UUID, update_id: UUID) -> HttpResponse:
    incident = get_internal_incident(request, pk)
    may_post_update(request.person, incident).raise_if_denied()
    update = incident.updates.filter(pk=update_id).first()
    if update is None:
        raise NotFoundError("Update not found.")
    form = CorrectionForm(request.POST or None, initial={"text": update.text})
    if form.is_valid():
        try:
            outcome = corrections.correct_update(update, by=request.person, text=form.cleaned_data["text"])
        except InvalidInputError as error:
            form.add_error("text", error.message)
        else:
            if isinstance(outcome, ApprovalRequest):
                messages.info(request, "Approval requested. The edit will be published once it is approved.")
                return redirect("status_pages:pending_updates", incident.pk)
            messages.success(request, "Update saved. No new emails were sent.")
            return redirect(incident)
    context = {"form": form, "update": update}
    return render_incident_page(request, "status_pages/edit_update.html", incident, context)


@require_POST
def withdraw_instructions(request: Request, pk: UUID, update_id: UUID) -> HttpResponse:
    incident = get_internal_incident(request, pk)
    instructions.withdraw_instructions(_get_update_or_404(incident, update_id), by=request.person)
    messages.success(request, "Instructions withdrawn. No emails were sent.")
    return redirect(f"{incident.get_absolute_url()}?tab=updates")


@require_POST
def withdraw_data_loss_notice(request: Request, pk: UUID, update_id: UUID) -> HttpResponse:
    incident = get_internal_incident(request, pk)
    instructions.withdraw_data_loss_notice(_get_update_or_404(incident, update_id), by=request.person)
    messages.success(request, "Data loss notice withdrawn. No emails were sent.")
    return redirect(f"{incident.get_absolute_url()}?tab=updates")


def _get_update_or_404(incident: Incident, update_id: UUID) -> Update:
    """Return an update of the incident or of a duplicate that the viewer can see."""
    updates = Update.objects.filter(build_incident_filter(incident.pk, visibility=incident.viewer_visibility))
    update = updates.filter(pk=update_id).first()
    if update is None:
        raise NotFoundError("Update not found.")
    return update


@require_POST
def mark_not_public(request: Request, pk: UUID) -> HttpResponse:
    """Record the decision not to publish the incident."""
    incident = get_internal_incident(request, pk)
    unannounced_incidents.mark_not_public(incident, by=request.person, reason=ReasonForm(request.POST).get_reason())
    messages.success(request, "Incident marked as not public. You can still post a public update later.")
    return redirect(incident)


@require_http_methods(["GET", "POST"])
def mark_data_loss_announced(request: Request, pk: UUID) -> HttpResponse:
    """Ask for confirmation that stakeholders were told about the data loss, and record it."""
    incident = get_internal_incident(request, pk)
    may_post_update(request.person, incident).raise_if_denied()
    if request.method == "POST":
        data_loss.mark_announced(incident, by=request.person)
        return redirect(incident)
    context = {"draft": data_loss.draft_data_loss_update(incident, include_announced=True)}
    return render_incident_page(request, "status_pages/data_loss_announced.html", incident, context)


@require_GET
def pending_updates(request: Request, pk: UUID) -> HttpResponse:
    """List the incident's updates that are pending approval. Their authors can withdraw them."""
    incident = get_internal_incident(request, pk)
    context = {"pending_updates": approval.get_pending(incident)}
    return render_incident_page(request, "status_pages/pending_updates.html", incident, context)


@require_POST
def withdraw_update(request: Request, pk: UUID, update_id: UUID) -> HttpResponse:
    incident = get_internal_incident(request, pk)
    pending_update = PendingUpdate.objects.filter(incident=incident, pk=update_id).first()
    if pending_update is None:
        raise NotFoundError("Pending update not found.")
    approval.withdraw(pending_update, by=request.person)
    messages.success(request, "Update withdrawn. Nothing was published.")
    return redirect("status_pages:pending_updates", incident.pk)
