"""Who is mailed, for administrators: how many there are, each address, the list as a file, and erasing one."""

from __future__ import annotations

from typing import Any
from uuid import UUID

from django.contrib import messages
from django.db.models import Count, Q
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.views.decorators.http import require_GET, require_POST

from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may
from apps.accounts.requests import Request
from apps.accounts.rest_api import csv_answer, find, search
from apps.communications.models import Subscription
from apps.communications.subscribers import subscriptions

COLUMNS = ("address", "about", "state", "asked_at", "confirmed_at", "paused_because")


@require_GET
def subscribers(request: Request) -> HttpResponse:
    """Everybody who is mailed, by address; `?find=` narrows them, `?format=csv` gives the list as a file."""
    may(request.person, ADMINISTER).or_refuse()
    everybody = subscriptions.of_organisation(request.organisation)
    if request.GET.get("format") == "csv":
        lines = map(row, everybody.order_by("address"))
        return csv_answer("subscribers.csv", COLUMNS, lines, taken_by=request.person)
    found = search(request, everybody.order_by("address", "pk"), by=("address",), one="address", many="addresses")
    context: dict[str, Any] = {
        "rows": found.showing([(one, subscriptions.about(one)) for one in found]),
        "mail": subscriptions.mail_of(request.organisation),
        "counts": everybody.aggregate(
            heard=Count("pk", filter=Q(confirmed_at__isnull=False, paused_at=None)),
            waiting=Count("pk", filter=Q(confirmed_at=None)),
            paused=Count("pk", filter=Q(confirmed_at__isnull=False, paused_at__isnull=False)),
        ),
    }
    return render(request, "communications/subscribers.html", context)


@require_POST
def create_erasure(request: Request, pk: UUID) -> HttpResponse:
    """Forget an address, with everything it had subscribed to."""
    subscriptions.erase(find(Subscription, request, pk=pk), by=request.person)
    messages.success(request, "The address was erased. It is not mailed any more.")
    return redirect("communications:subscribers")


def row(subscription: Subscription) -> dict[str, str]:
    """Return a line of the list as a file."""
    asked, agreed = subscription.asked_at, subscription.confirmed_at
    return {
        "address": subscription.address,
        "about": subscriptions.about(subscription),
        "state": subscription.state,
        "asked_at": asked.isoformat(timespec="seconds"),
        "confirmed_at": agreed.isoformat(timespec="seconds") if agreed else "",
        "paused_because": subscription.paused_because,
    }
