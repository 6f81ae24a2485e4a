"""Rolls up the synthetic checks of status page components into one row per day."""

from __future__ import annotations

from datetime import date, timedelta

from django.db.models import Exists, OuterRef, Subquery

from apps.accounts.models import get_organisation_time_zone
from apps.core.clock import database_now
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.health.round_queries import sum_by_day
from apps.status_pages.models import Component, DailyCheckSummary, Outage
from apps.status_pages.status_page.components import HISTORY_PERIOD
from apps.status_pages.status_page.outage_review import request_day_reviews
from apps.status_pages.status_page.uptime import IS_FAILING_DAY
from apps.timeline.clock_state import is_clock_in_doubt


@periodic_task("summarise synthetic checks", interval_seconds=900)
def summarise_checks() -> int:
    """Update each component's summaries from its latest one onwards, and delete expired history. Idempotent.

    Failing days that nothing explains are put up for review. Returns the number of rows written.
    """
    now = database_now()
    oldest_date = (now - HISTORY_PERIOD).date()
    summaries = DailyCheckSummary.objects.filter(environment=OuterRef("environment")).order_by("-date")
    if not is_clock_in_doubt():
        DailyCheckSummary.objects.filter(date__lt=oldest_date).delete()
        Outage.objects.filter(until__lt=now - HISTORY_PERIOD, is_ongoing=False).delete()
        # A summary from a clock that was ahead must not hold back the days before it.
        summaries = summaries.filter(date__lte=(now + timedelta(days=1)).date())
    components = Component.objects.select_related("organisation", "environment").annotate(
        latest_date=Subquery(summaries.values("date")[:1])
    )
    row_counts = process_each(components, lambda row: _summarise_component(row, row.latest_date or oldest_date))
    failing_days = DailyCheckSummary.objects.filter(IS_FAILING_DAY, environment=OuterRef("environment"))
    failing = Component.objects.active().filter(Exists(failing_days)).select_related("organisation")
    process_each(failing, lambda row: request_day_reviews(row, now))
    return sum(row_counts)


def _summarise_component(component: Component, since: date) -> int:
    """Upsert the component's daily totals of health probe requests and failures. Return the number of days written."""
    zone = get_organisation_time_zone(component.organisation)
    summaries = [
        DailyCheckSummary(
            organisation_id=component.organisation_id,
            environment_id=component.environment_id,
            date=day,
            requests=requests,
            failures=failures,
            error_threshold_percent=component.environment.error_threshold_percent,
        )
        for day, requests, failures in sum_by_day(component.environment, since, zone)
    ]
    DailyCheckSummary.objects.bulk_create(
        sorted(summaries, key=lambda summary: summary.date),  # one lock order for concurrent workers
        update_conflicts=True,
        unique_fields=["environment", "date"],
        update_fields=["requests", "failures"],
    )
    return len(summaries)
