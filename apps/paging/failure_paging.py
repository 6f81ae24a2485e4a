"""Pages for an outage of production that no alert or monitor has paged for."""

from __future__ import annotations

from datetime import timedelta

from django.db.models import Q

from apps.detection.response import FailureReport
from apps.health.models import Failure
from apps.incidents.models import Severity
from apps.paging import lifecycle, recipients
from apps.paging.models import Page

MAX_PAGE_LEAD = timedelta(minutes=5)  # an alert can page before the checks fail


def page_for_outage(failure: Failure, report: FailureReport) -> None:
    """Page once for each outage. Call it in the transaction that queues the report, whose messages the page adopts."""
    environment = failure.environment
    lifecycle.lock_failure_pages(environment.pk)
    pages = (
        Page.objects.unresolved().for_on_call().filter(Q(failure=None) | Q(failure=failure), environment=environment)
    )
    lead = timedelta() if report.is_new_outage else MAX_PAGE_LEAD
    since = (failure.outage_started_at or failure.started_at) - lead
    is_for_outage = Q(triggered_at__gte=since, incident__resolved_at=None, incident__drill=None)
    if pages.filter(is_for_outage | Q(failure=failure, escalates_at__isnull=False)).exists():
        return
    key = f"failure:{failure.pk}:{failure.report_keys.index(report.deduplication_key)}"
    if Page.objects.filter(organisation=failure.organisation_id, deduplication_key=key).exists():
        return
    cause = lifecycle.PageCause(key, Severity.P1, report.title, environment, headline=report.title)
    page = lifecycle.build_page(None, cause)
    page.failure = failure
    lifecycle.trigger(page, recipients.list_pagers(environment))
