"""The measured outages that responders see, and which of them withhold a component's uptime."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from itertools import groupby

from django.db import transaction
from django.db.models import Q, QuerySet
from django.db.models.functions import Now

from apps.accounts.permission_codes import DECLARE, SEE_INTERNAL
from apps.accounts.permissions import Principal, filter_by_visibility, get_scope, get_visibility
from apps.core.locks import advisory_lock
from apps.status_pages.models import Component, Outage, OutageDisclosure
from apps.status_pages.status_page.components import HISTORY_PERIOD
from apps.status_pages.status_page.outages import ReviewedOutage, is_current
from apps.status_pages.status_page.uptime import ComponentRecord, load_public_records


@dataclass(frozen=True)
class OutageEntry(ReviewedOutage):
    """`failure_percent` is the mean error rate of an outage's `dates`, if it has any."""

    component: Component
    is_current: bool
    is_announced: bool  # a published incident or maintenance overlaps it
    needs_review: bool
    may_review: bool
    failure_percent: float | None


def get_undecided_outages() -> QuerySet[Outage]:
    """Return the outages that may concern a responder: those that are ongoing or that the page did not show."""
    outages = Outage.objects.filter(decision="", until__gte=Now() - HISTORY_PERIOD)
    return outages.filter(Q(is_ongoing=True) | Q(disclosure=OutageDisclosure.NONE))


def list_outage_entries(viewer: Principal, now: datetime) -> list[OutageEntry]:
    """Return the outages in the history of the components whose internal data the viewer may see, newest first."""
    queryset = Component.objects.active().filter(organisation=viewer.organisation_id)
    visible = filter_by_visibility(queryset, get_visibility(viewer, SEE_INTERNAL))
    components = list(visible.select_related("organisation", "environment__service"))
    if not components:
        return []
    records = load_public_records(components[0].organisation, [row.environment_id for row in components], now)
    entries = [
        _build_entry(row, component, records[component.environment_id], viewer)
        for component in components
        for row in records[component.environment_id].outages
    ]
    return sorted(entries, key=lambda entry: entry.outage.since, reverse=True)


def _build_entry(row: ReviewedOutage, component: Component, record: ComponentRecord, viewer: Principal) -> OutageEntry:
    shares = [record.get_failure_share(day) for day in row.outage.dates]
    return OutageEntry(
        row.outage,
        row.decision,
        component,
        is_current=is_current(row.outage, record.days[-1].until),
        is_announced=record.is_announced(row.outage),
        needs_review=row.outage in record.unexplained_outages,
        may_review=get_visibility(viewer, DECLARE).includes(get_scope(component.environment)),
        failure_percent=100 * sum(shares) / len(shares) if shares else None,
    )


@transaction.atomic
def request_day_reviews(component: Component, now: datetime) -> None:
    """Create an outage for each run of consecutive failing days that nothing explains. Idempotent."""
    advisory_lock(f"outages of {component.environment_id}")
    (record,) = load_public_records(component.organisation, [component.environment_id], now).values()
    new_dates = record.unexplained_dates - record.day_decisions.keys()
    for is_new, group in groupby(record.days, key=lambda day: day.date in new_dates):
        days = list(group)
        if is_new:
            Outage.objects.create(
                organisation_id=component.organisation_id,
                environment_id=component.environment_id,
                since=days[0].since,
                until=days[-1].until,
                checked_at=now,
                dates=[day.date for day in days],
            )
