"""Views for an incident's follow-ups and for closing it."""

from __future__ import annotations

from uuid import UUID

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect
from django.utils import timezone
from django.views.decorators.http import require_GET, require_POST

from apps.accounts.audit_log.permissions import may_read_audit_log
from apps.accounts.requests import Request
from apps.core.forms import ReasonForm
from apps.incidents import lifecycle
from apps.incidents.commitments import list_follow_ups
from apps.incidents.permissions import may_lead
from apps.incidents.views.lookup import get_internal_incident, render_incident_page


@require_GET
def follow_up_list(request: Request, pk: UUID) -> HttpResponse:
    """List an incident's open and completed follow-ups with their evidence."""
    incident = get_internal_incident(request, pk)
    now = timezone.now()
    follow_ups = list_follow_ups(incident)
    rows = [{"follow_up": follow_up, "is_late": follow_up.is_late(now)} for follow_up in follow_ups]
    open_count = sum(1 for follow_up in follow_ups if follow_up.completed_at is None)
    context = {
        "rows": rows,
        "open_count": open_count,
        "may_read_audit_log": may_read_audit_log(request),
        "may_lead": may_lead(request.person, incident),
    }
    return render_incident_page(request, "incidents/follow_ups.html", incident, context)


@require_POST
def close_incident(request: Request, pk: UUID) -> HttpResponse:
    """Close the incident. A reason is required while follow-ups are open."""
    incident = get_internal_incident(request, pk)
    lifecycle.close(incident, by=request.person, reason=ReasonForm(request.POST).get_reason())
    messages.success(request, "Incident closed. Its history remains available.")
    return redirect("incidents:follow_ups", pk)
