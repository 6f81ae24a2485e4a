"""Seeds the daily synthetic check totals behind the status page's 90-day uptime bars."""

from __future__ import annotations

from datetime import datetime, timedelta

from apps.accounts.models import Organisation, get_organisation_time_zone
from apps.status_pages.models import Component, DailyCheckSummary
from apps.status_pages.status_page.components import HISTORY_DAYS

REQUESTS_PER_DAY = 8640  # one every ten seconds


def backfill_check_summaries(organisation: Organisation, now: datetime) -> None:
    """Give each status page component a summary for every past day. Outages come from the seeded incidents."""
    today = now.astimezone(get_organisation_time_zone(organisation)).date()
    summaries = [
        DailyCheckSummary(
            organisation=organisation,
            environment_id=component.environment_id,
            date=today - timedelta(days=age),
            requests=REQUESTS_PER_DAY,
            failures=0,
        )
        for component in Component.objects.filter(organisation=organisation)
        for age in range(1, HISTORY_DAYS)
    ]
    DailyCheckSummary.objects.bulk_create(summaries, ignore_conflicts=True)
