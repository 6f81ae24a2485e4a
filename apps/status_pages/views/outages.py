"""Views for reviewing the outages that synthetic checks measured."""

from __future__ import annotations

from uuid import UUID

from django.contrib import messages
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.utils import timezone
from django.views.decorators.http import require_GET, require_POST

from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may_in_any_scope
from apps.core.exceptions import InvalidInputError
from apps.core.list_pages import search_list
from apps.status_pages.models import Outage, OutageDecision
from apps.status_pages.status_page import outages
from apps.status_pages.status_page.outage_review import list_outage_entries
from apps.web import rest_api
from apps.web.requests import Request


@require_GET
def outage_list(request: Request) -> HttpResponse:
    may_in_any_scope(request.person, SEE_INTERNAL).raise_if_denied()
    entries = list_outage_entries(request.person, timezone.now())
    entries.sort(key=lambda entry: (not entry.is_current, not entry.needs_review))
    page = search_list(
        request, entries, get_text=lambda entry: entry.component.name, singular="outage", plural="outages"
    )
    context = {"entries": page, "needs_review": any(entry.needs_review for entry in entries)}
    return render(request, "status_pages/outages.html", context)


@require_POST
def review_outage(request: Request, pk: UUID) -> HttpResponse:
    outage = rest_api.get_or_404(Outage, request, pk=pk)
    if request.POST.get("decision") not in OutageDecision.values:
        raise InvalidInputError("Select what the outage was.", field="decision")
    decision = OutageDecision(request.POST["decision"])
    outages.review_outage(outage, by=request.person, decision=decision)
    messages.success(request, f"Marked as {decision.label}.")
    return redirect("status_pages:outages")
