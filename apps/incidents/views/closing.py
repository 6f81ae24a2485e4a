"""The view that closes an incident."""

from __future__ import annotations

from uuid import UUID

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect
from django.views.decorators.http import require_POST

from apps.core.forms import ReasonForm
from apps.incidents import lifecycle
from apps.incidents.views.lookup import get_internal_incident
from apps.web.requests import Request


@require_POST
def close_incident(request: Request, pk: UUID) -> HttpResponse:
    """Close the incident. A reason is required while follow-ups are open."""
    incident = get_internal_incident(request, pk)
    lifecycle.close(incident, by=request.person, reason=ReasonForm(request.POST).get_reason())
    messages.success(request, "Incident closed. Its history remains available.")
    return redirect("incidents:follow_ups", pk)
