"""Administrator views for subscribers: counts, search, CSV export and erasure."""

from __future__ import annotations

from uuid import UUID

from django.contrib import messages
from django.db.models import Count, Q
from django.http import HttpResponse
from django.shortcuts import redirect, render
from django.views.decorators.http import require_GET, require_POST

from apps.accounts.permission_codes import ADMINISTER
from apps.accounts.permissions import may
from apps.core.list_pages import search_queryset
from apps.status_pages.models import Subscription
from apps.status_pages.subscribers import subscriptions
from apps.web.requests import Request
from apps.web.rest_api import csv_response, get_or_404

CSV_COLUMNS = ("address", "about", "state", "asked_at", "confirmed_at", "paused_because")


@require_GET
def subscriber_list(request: Request) -> HttpResponse:
    """List subscribers by email address. `?find=` filters them and `?format=csv` exports them."""
    may(request.person, ADMINISTER).raise_if_denied()
    all_subscriptions = subscriptions.list_for_organisation(request.organisation)
    if request.GET.get("format") == "csv":
        csv_rows = map(build_csv_row, all_subscriptions.order_by("email"))
        return csv_response("subscribers.csv", CSV_COLUMNS, csv_rows, downloaded_by=request.person)
    matches = search_queryset(
        request,
        all_subscriptions.order_by("email", "pk"),
        search_fields=("email",),
        singular="subscriber",
        plural="subscribers",
    )
    rows = [(subscription, subscriptions.describe_topic(subscription)) for subscription in matches]
    is_active = Q(confirmed_at__isnull=False, paused_at=None)
    context = {
        "rows": matches.with_rows(rows),
        "email_connection": subscriptions.get_email_connection(request.organisation),
        "counts": all_subscriptions.aggregate(
            active=Count("pk", filter=is_active),
            waiting=Count("pk", filter=Q(confirmed_at=None)),
            paused=Count("pk", filter=Q(confirmed_at__isnull=False, paused_at__isnull=False)),
        ),
    }
    return render(request, "status_pages/subscribers.html", context)


@require_POST
def erase_subscriber(request: Request, pk: UUID) -> HttpResponse:
    """Delete an email address and all its subscriptions."""
    subscriptions.erase(get_or_404(Subscription, request, pk=pk), by=request.person)
    messages.success(request, "Subscriber deleted. No further emails will be sent to this address.")
    return redirect("status_pages:subscribers")


def build_csv_row(subscription: Subscription) -> dict[str, str]:
    confirmed_at = subscription.confirmed_at
    return {
        "address": subscription.email,
        "about": subscriptions.describe_topic(subscription),
        "state": subscription.state,
        "asked_at": subscription.requested_at.isoformat(timespec="seconds"),
        "confirmed_at": confirmed_at.isoformat(timespec="seconds") if confirmed_at else "",
        "paused_because": subscription.pause_reason,
    }
