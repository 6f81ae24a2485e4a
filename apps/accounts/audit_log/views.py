"""The audit log page: all events of the organisation, with their hashes."""

from __future__ import annotations

from django.http import HttpRequest, HttpResponse
from django.shortcuts import render
from django.views.decorators.http import require_GET

from apps.accounts.audit_log.permissions import may_read_audit_log
from apps.accounts.requests import Request
from apps.timeline import entries
from apps.timeline.audit import daily_check
from apps.timeline.models import Event, EventQuerySet

PAGE_SIZE = 50


@require_GET
def audit_log_page(request: Request) -> HttpResponse:
    """Show the audit log, latest first and paginated. `?q=` searches the text; `?actor=` and `?kind=` filter it."""
    may_read_audit_log(request).raise_if_denied()
    before = entries.parse_int_param(request, "before", 0, entries.MAX_SEQ)
    filters = {name: request.GET.get(name, "").replace("\x00", "")[:100] for name in ("q", "actor", "kind")}
    events = _apply_filters(Event.objects.filter(organisation=request.organisation, seq__isnull=False), filters)
    page_events = list((events.filter(seq__lt=before) if before else events).order_by("-seq")[: PAGE_SIZE + 1])
    older_url = (
        _build_query_string(request, str(page_events[PAGE_SIZE - 1].seq)) if len(page_events) > PAGE_SIZE else ""
    )
    verdict = daily_check.load_latest_report()
    context: dict[str, object] = {
        "verification": verdict.for_organisation(request.organisation) if verdict and verdict.records else None,
        "rows": [{"event": event, "hash": bytes(event.hash or b"").hex()} for event in page_events[:PAGE_SIZE]],
        "pages": {"next_url": older_url, "previous_url": _build_query_string(request, "") if before else ""},
        "filters": filters,
        "is_filtered": any(filters.values()),
    }
    return render(request, "timeline/audit.html", context)


def _apply_filters(events: EventQuerySet, filters: dict[str, str]) -> EventQuerySet:
    for word in filters["q"].split()[:8]:
        events = events.filter(text__icontains=word)
    events = events.filter(actor_name__icontains=filters["actor"]) if filters["actor"] else events
    return events.filter(kind__startswith=filters["kind"]) if filters["kind"] else events


def _build_query_string(request: HttpRequest, before: str) -> str:
    params = request.GET.copy()
    params.pop("before", None)
    if before:
        params["before"] = before
    return f"?{params.urlencode()}"
