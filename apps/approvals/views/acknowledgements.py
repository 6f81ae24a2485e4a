"""The view for acknowledging an action that was taken without approval."""

from __future__ import annotations

from uuid import UUID

from django.http import HttpResponse
from django.shortcuts import redirect
from django.urls import reverse
from django.views.decorators.http import require_POST

from apps.approvals.requests import acknowledgements
from apps.people.sign_in import get_next_url
from apps.web.requests import Request


@require_POST
def acknowledge(request: Request, pk: UUID) -> HttpResponse:
    acknowledgement = acknowledgements.get_acknowledgement_or_404(request, request.person, pk)
    acknowledgements.acknowledge(acknowledgement, by=request.person)
    return redirect(get_next_url(request, reverse("approvals:list")))
