"""The page on which people acknowledge what was done without asking them."""

from __future__ import annotations

from uuid import UUID

from django.http import HttpResponse
from django.shortcuts import redirect
from django.views.decorators.http import require_POST

from apps.accounts.requests import Request
from apps.approvals.requests import acknowledgements


@require_POST
def create_acknowledgement(request: Request, pk: UUID) -> HttpResponse:
    """Acknowledge one's own debt."""
    acknowledgements.acknowledge(acknowledgements.find_debt(request, request.person, pk), by=request.person)
    return redirect("approvals:questions")
