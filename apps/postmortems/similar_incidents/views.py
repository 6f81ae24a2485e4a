"""The card of similar incidents, which the incident page loads after it has rendered."""

from __future__ import annotations

from uuid import UUID

from django.http import HttpResponse
from django.shortcuts import render
from django.views.decorators.http import require_GET

from apps.incidents.views import get_internal_incident
from apps.postmortems.similar_incidents.resolutions import list_similar_incidents
from apps.web.requests import Request


@require_GET
def similar_incidents_card(request: Request, pk: UUID) -> HttpResponse:
    """Render the card, or nothing if no incident is similar."""
    incident = get_internal_incident(request, pk)
    matches = list_similar_incidents(incident, request.person)
    return render(request, "postmortems/_similar_incidents.html", {"matches": matches})
