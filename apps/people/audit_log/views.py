"""The audit log page: all events of the organisation, with their hashes."""

from __future__ import annotations

from django.http import HttpRequest, HttpResponse
from django.shortcuts import render
from django.views.decorators.http import require_GET

from apps.core.list_pages import update_query_string
from apps.people.audit_log.permissions import may_read_audit_log
from apps.timeline import entries
from apps.timeline.audit.daily_check import load_latest_report
from apps.timeline.models import Event, EventQuerySet
from apps.web.requests import Request

PAGE_SIZE = 50
MAX_FILTER_LENGTH = 100
MAX_SEARCH_WORDS = 8


@require_GET
def audit_log_page(request: Request) -> HttpResponse:
    """Show the audit log, latest first and paginated. `?q=` searches the text; `?actor=` and `?kind=` filter it."""
    may_read_audit_log(request).raise_if_denied()
    before_seq = entries.parse_int_param(request, "before", default=0, maximum=entries.MAX_SEQ)
    filters = {name: _get_filter_value(request, name) for name in ("q", "actor", "kind")}
    events = Event.objects.filter(organisation=request.organisation, seq__isnull=False)
    page_events, next_cursor = _apply_filters(events, filters).read_page_before(before_seq, PAGE_SIZE)
    first_page_url = update_query_string(request, before="") if before_seq else ""
    next_page_url = update_query_string(request, before=next_cursor) if next_cursor else ""

    latest_integrity_check = load_latest_report()
    verification = None
    if latest_integrity_check and latest_integrity_check.records:  # omit a check that had nothing to verify
        verification = latest_integrity_check.for_organisation(request.organisation)
    context: dict[str, object] = {
        "verification": verification,
        "rows": [{"event": event, "hash": bytes(event.hash or b"").hex()} for event in page_events],
        "pages": {"next_url": next_page_url, "previous_url": first_page_url},
        "filters": filters,
        "is_filtered": any(filters.values()),
    }
    return render(request, "timeline/audit.html", context)


def _get_filter_value(request: HttpRequest, name: str) -> str:
    value = request.GET.get(name, "").replace("\x00", "")  # Postgres rejects NUL characters
    return value[:MAX_FILTER_LENGTH]


def _apply_filters(events: EventQuerySet, filters: dict[str, str]) -> EventQuerySet:
    for word in filters["q"].split()[:MAX_SEARCH_WORDS]:
        events = events.filter(text__icontains=word)
    if filters["actor"]:
        events = events.filter(actor_name__icontains=filters["actor"])
    if filters["kind"]:
        events = events.filter(kind__startswith=filters["kind"])
    return events
