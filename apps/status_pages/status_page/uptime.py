"""The 90-day history of status page components: each day's state and the uptime percentage.

A day has data if an incident or maintenance was published for it, or if synthetic checks confirm that it was healthy.
Uptime is the share of the monitored days with data that was not spent in a published partial or major outage.
"""

from __future__ import annotations

import math
from collections import Counter, defaultdict
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from datetime import UTC, date, datetime, time, timedelta, tzinfo
from itertools import groupby
from uuid import UUID

from django.contrib.postgres.aggregates import ArrayAgg
from django.db.models import Exists, F, OuterRef, Q

from apps.accounts.models import get_organisation_time_zone
from apps.incidents.impact import (
    TimeRange,
    assess_recoveries,
    get_open_periods,
    list_affected_environments,
    list_periods,
    sum_duration,
)
from apps.incidents.models import Incident
from apps.status_pages import status_labels
from apps.status_pages.models import DailyCheckSummary, PublicUpdateWaiver, Update
from apps.status_pages.status_page.components import HISTORY_DAYS, ComponentStatus
from apps.status_pages.status_page.public_page import PublicPage
from apps.status_pages.updates.incident_status import OUTAGE_STATES
from apps.status_pages.updates.measured_impact import WORST_FIRST
from apps.status_pages.updates.unannounced_incidents import SERIOUS_SEVERITIES, match_assistant_only
from apps.timeline.models import Visibility

NO_DATA = "no_data"
UNKNOWN_HEALTH = "unknown"  # prevents a day from counting as up, without disclosing why
MEASURED_STATES = (*OUTAGE_STATES, "degraded")


@dataclass(frozen=True)
class Disruption:
    """A period during which a component was not operational."""

    state: str
    since: datetime
    until: datetime


@dataclass(frozen=True)
class Day:
    """A calendar day in the organisation's time zone. The current day ends now."""

    date: date
    since: datetime
    until: datetime


@dataclass(frozen=True)
class DayRange:
    """Consecutive days with the same state. `offset` is the number of days since the start of the history."""

    state: str
    offset: int
    length: int
    first: date
    last: date

    @property
    def label(self) -> str:
        return status_labels.DAY_STATES[self.state]


@dataclass(frozen=True)
class ComponentHistory:
    """A component with its history. `uptime_percent` is None if no monitored day has data."""

    component: ComponentStatus
    ranges: Sequence[DayRange]
    uptime_percent: float | None
    day_counts: Counter[str]
    monitored_days: int

    @property
    def day_count(self) -> int:
        return self.day_counts.total()

    @property
    def summary(self) -> list[tuple[str, int]]:
        """The label and number of days of each state that occurs, as the text alternative of the bar."""
        labels = status_labels.DAY_STATES
        return [(label, self.day_counts[state]) for state, label in labels.items() if self.day_counts[state]]


def list_histories(
    page: PublicPage, *, day_count: int = HISTORY_DAYS, disclosed_ids: Collection[UUID] = ()
) -> list[ComponentHistory]:
    """Return the history of each of the page's components. Three queries, and more for an unpublished incident.

    `disclosed_ids` are incidents that the reader may see even if they are not public.
    """
    days = _list_days(page.now, get_organisation_time_zone(page.organisation))[-day_count:]
    environment_ids = [component.environment_id for component in page.components]
    disruptions = _get_incident_disruptions(environment_ids, days, disclosed_ids)
    for maintenance in (*page.maintenance.in_progress, *page.maintenance.past):
        until = min(maintenance.ends_at, maintenance.cancelled_at or page.now)
        if until <= maintenance.starts_at:  # cancelled before it started, or only just starting
            continue
        for affected in maintenance.components.all():
            disruption = Disruption("maintenance", maintenance.starts_at, until)
            disruptions[affected.component.environment_id].append(disruption)
    checked_dates = _get_checked_dates(environment_ids, days[0].date)
    return [
        _build_history(component, days, disruptions[component.environment_id], checked_dates[component.environment_id])
        for component in page.components
    ]


def _list_days(now: datetime, zone: tzinfo) -> list[Day]:
    """Return the days of the history, oldest first. Bounds are in UTC, so that lengths are right across DST changes."""
    today = now.astimezone(zone).date()
    dates = [today - timedelta(days=age) for age in reversed(range(HISTORY_DAYS))]
    starts = [datetime.combine(day, time.min, zone).astimezone(UTC) for day in dates]
    ends = [*starts[1:], now]
    return [Day(day, start, end) for day, start, end in zip(dates, starts, ends, strict=True)]


def _get_incident_disruptions(
    environment_ids: Collection[UUID], days: Sequence[Day], disclosed_ids: Collection[UUID]
) -> dict[UUID, list[Disruption]]:
    """Return the periods in which incidents disrupted each environment, by environment ID.

    `disclosed_ids` are non-public incidents that the reader may see. Any other serious one is reported as
    UNKNOWN_HEALTH, so that its days do not count as up, unless its publication is waived. While it is open, the days
    between its measured failures do count.
    """
    since, now = days[0].since, days[-1].until
    public_updates = Update.objects.filter(incident=OuterRef("pk"), audience=Visibility.PUBLIC)
    waivers = PublicUpdateWaiver.objects.filter(incident=OuterRef("pk"))
    incidents = (
        Incident.objects.unmerged()
        .filter(Q(resolved_at=None) | Q(resolved_at__gte=since))
        .affecting_any(environment_ids)
        .prefetch_related("affected_environments")
        .annotate(
            is_public=Exists(public_updates) | Q(externally_visible=True),
            # Someone decided not to publish it, or an AI assistant declared it and no one has confirmed it.
            is_waived=Exists(waivers) | match_assistant_only(),
        )
        .only(
            "organisation",
            "environment",
            "severity",
            "started_at",
            "resolved_at",
            "impact_history",
            "impact_changed_at",
            "declared_at",
            "privacy_at_risk",
        )
    )

    open_periods = get_open_periods(incidents)  # a reopened incident has several
    undisclosed = [row for row in incidents if not (row.is_public or row.is_waived or row.pk in disclosed_ids)]
    # One that began today has no other day that could count.
    measured_failures = _get_measured_failures([row for row in undisclosed if row.started_at < days[-1].since])
    disruptions: dict[UUID, list[Disruption]] = defaultdict(list)
    for incident in incidents:
        for period in list_periods(incident, open_periods[incident.pk]):
            is_public = incident.is_public and not period.is_internal
            is_visible = is_public or incident.pk in disclosed_ids
            affects_uptime = period.severity in SERIOUS_SEVERITIES and not incident.is_waived
            until = period.until or now
            if is_visible:
                disruptions[period.environment_id].append(Disruption(period.impact, period.since, until))
            elif affects_uptime:
                for start, end in measured_failures.get((incident.pk, period.environment_id), [(period.since, until)]):
                    disruption = Disruption(UNKNOWN_HEALTH, max(start, period.since), min(end or until, until))
                    if disruption.since <= disruption.until:
                        disruptions[period.environment_id].append(disruption)
    return disruptions


def _get_measured_failures(incidents: Sequence[Incident]) -> dict[tuple[UUID, UUID], Sequence[TimeRange]]:
    """Return when open incidents affected users, by incident and environment ID, wherever the checks can tell."""
    serious = [row for row in incidents if row.resolved_at is None and row.severity in SERIOUS_SEVERITIES]
    recoveries = assess_recoveries([row for incident in serious for row in list_affected_environments(incident)])
    return {
        (recovery.affected.incident_id, recovery.affected.environment_id): recovery.failures
        for recovery in recoveries
        if recovery.blind_spot is None
    }


def _get_checked_dates(environment_ids: Collection[UUID], since: date) -> dict[UUID, dict[date, bool]]:
    """Return, by environment id and date, whether that day's error rate was within that day's threshold."""
    is_healthy = Q(failures__lte=F("requests") * F("error_threshold_percent") / 100.0)
    rows = (
        DailyCheckSummary.objects.filter(environment__in=environment_ids, date__gte=since)
        .values_list("environment")
        .annotate(healthy=ArrayAgg("date", filter=is_healthy), failing=ArrayAgg("date", filter=~is_healthy))
    )
    checked_dates: dict[UUID, dict[date, bool]] = defaultdict(dict)
    for environment_id, healthy_dates, failing_dates in rows:
        for day in healthy_dates or ():
            checked_dates[environment_id][day] = True
        for day in failing_dates or ():
            checked_dates[environment_id][day] = False
    return checked_dates


def _build_history(
    component: ComponentStatus, days: Sequence[Day], disruptions: Sequence[Disruption], checked_dates: dict[date, bool]
) -> ComponentHistory:
    """Compute the daily states and the uptime. `checked_dates` maps a date to whether its synthetic checks passed."""
    today, is_working = days[-1].date, component.state == "working"
    if is_working or today - timedelta(days=1) in checked_dates:  # today's checks may not be summarised yet
        checked_dates = {today: is_working} | checked_dates

    states = [_get_day_state(day, disruptions, checks_passed=checked_dates.get(day.date, False)) for day in days]
    monitored_days = [
        day for day, state in zip(days, states, strict=True) if state != NO_DATA and day.date in checked_dates
    ]
    uptime_percent = _compute_uptime(monitored_days, disruptions)
    if component.state in MEASURED_STATES:  # the checks can raise it above the published impact, and so today's bar
        states[-1] = min(states[-1], component.state, key=[*WORST_FIRST, NO_DATA].index)
    return ComponentHistory(component, _group_days(days, states), uptime_percent, Counter(states), len(monitored_days))


def _compute_uptime(days: Sequence[Day], disruptions: Sequence[Disruption]) -> float | None:
    total = sum((day.until - day.since for day in days), timedelta())
    if not total:
        return None
    outages = [disruption for disruption in disruptions if disruption.state in OUTAGE_STATES]
    downtime = sum((sum_duration(outages, day.since, day.until) for day in days), timedelta())
    # Round down to two decimal places, so that a short outage is never shown as 100%.
    return math.floor(10_000 * (1 - downtime / total)) / 100


def _get_day_state(day: Day, disruptions: Sequence[Disruption], *, checks_passed: bool) -> str:
    """Return the day's worst state: a published disruption, else NO_DATA if its health is unknown, else "working"."""
    states = {entry.state for entry in disruptions if entry.since <= day.until and entry.until > day.since}
    states.add("working" if checks_passed else UNKNOWN_HEALTH)
    worst_state = min(states, key=WORST_FIRST.index)
    return NO_DATA if worst_state == UNKNOWN_HEALTH else worst_state


def _group_days(days: Sequence[Day], states: Sequence[str]) -> list[DayRange]:
    """Merge consecutive days with the same state, which keeps a page with many components small."""
    ranges = []
    offset = 0
    for state, group in groupby(states):
        length = len(list(group))
        ranges.append(DayRange(state, offset, length, first=days[offset].date, last=days[offset + length - 1].date))
        offset += length
    return ranges
