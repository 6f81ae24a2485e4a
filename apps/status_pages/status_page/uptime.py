"""The 90-day history of status page components: each day's state and the uptime percentage.

It counts what the page showed: the stored impact of published incidents, maintenance and recorded outages. While
failed checks are explained by none of these and by no responder's decision, there is no percentage.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, date, datetime, time, timedelta, tzinfo
from functools import cached_property
from itertools import groupby
from uuid import UUID

from django.contrib.postgres.aggregates import ArrayAgg
from django.db.models import Exists, F, OuterRef, Q

from apps.accounts.models import Organisation, get_organisation_time_zone
from apps.health.round_queries import DailyTotal
from apps.incidents.impact import get_open_periods, list_periods, sum_duration
from apps.incidents.models import ImpactLevel, Incident
from apps.incidents.page import classify_error_rate
from apps.status_pages import status_labels
from apps.status_pages.maintenance.calendar import MaintenanceCalendar, get_calendar
from apps.status_pages.models import DailyCheckSummary, Outage, OutageDecision, PublicUpdateWaiver
from apps.status_pages.status_page.components import HISTORY_DAYS, HISTORY_PERIOD, ComponentStatus
from apps.status_pages.status_page.outages import MAX_INCIDENT_OFFSET, ReviewedOutage, load_outages
from apps.status_pages.status_page.public_page import PublicPage
from apps.status_pages.updates.incident_status import OUTAGE_STATES
from apps.status_pages.updates.measured_impact import WORST_FIRST
from apps.status_pages.updates.unannounced_incidents import (
    IS_FALSE_POSITIVE,
    SERIOUS_SEVERITIES,
    match_assistant_only,
    match_published,
)

NO_DATA = "no_data"
MEASURED_STATES = (*OUTAGE_STATES, "degraded")
IS_FAILING_DAY = Q(failures__gt=F("requests") * F("error_threshold_percent") / 100.0)
MIN_FAILURES_TODAY = 30  # early in a day, a few stray errors exceed any threshold
MIN_COVERED_SHARE = 0.5  # of a day's failures, because an incident's times are estimates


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


def _overlaps(period: Disruption | Outage, other: Disruption | Day) -> bool:
    return period.since < other.until and period.until > other.since


@dataclass
class ComponentRecord:
    """What is stored about one component's days. No I/O."""

    days: Sequence[Day]
    published: list[Disruption] = field(default_factory=list)  # incidents and maintenance
    unpublished: list[Disruption] = field(default_factory=list)  # serious incidents that await a decision
    outages: list[ReviewedOutage] = field(default_factory=list)
    checked_dates: set[date] = field(default_factory=set)
    failing_dates: set[date] = field(default_factory=set)  # above the error threshold
    totals: dict[date, DailyTotal] = field(default_factory=dict)  # of the days that had failures
    is_continuous: bool = True  # otherwise checks run only around releases and incidents
    created_at: datetime | None = None  # of the environment, if it has a summary

    def trim_to_existence(self, day: Day) -> Day:
        """Return the day without the hours before the environment was added, which no one monitored."""
        if self.created_at is None or not day.since < self.created_at < day.until:
            return day
        starts = [period.since for period in self.published] + [row.outage.since for row in self.measured]
        return replace(day, since=max(day.since, min([self.created_at, *starts])))

    def get_failure_share(self, day: date) -> float:
        total = self.totals.get(day)
        return total.failures / total.requests if total else 0.0

    @cached_property
    def measured(self) -> list[ReviewedOutage]:
        return [row for row in self.outages if not row.outage.dates]

    @cached_property
    def unrecorded_days(self) -> list[Day]:
        """The failing days that no outage, published incident or maintenance accounts for."""
        return [day for day in self.days if day.date in self.failing_dates and not self._is_recorded(day)]

    def _is_recorded(self, day: Day) -> bool:
        if any(_overlaps(row.outage, day) for row in self.measured):
            return True
        # Only continuous checks tell from the error rate how long the failures must have lasted.
        share = self.get_failure_share(day.date) if self.is_continuous else 0
        day = self.trim_to_existence(day)
        return sum_duration(self.published, day.since, day.until) > (day.until - day.since) * share * MIN_COVERED_SHARE

    @cached_property
    def day_decisions(self) -> dict[date, str]:
        """The decision about each day that was put up for review, which is "" until there is one."""
        return {day: row.decision for row in self.outages for day in row.outage.dates}

    @cached_property
    def unexplained_dates(self) -> set[date]:
        dates = {day.date for day in self.unrecorded_days if not self.day_decisions.get(day.date)}
        today = self.days[-1].date
        return dates - {today} if today in dates and self.totals[today].failures < MIN_FAILURES_TODAY else dates

    @cached_property
    def unexplained_outages(self) -> list[Outage]:
        return [
            row.outage for row in self.outages if not (row.decision or row.is_shown or self._is_covered(row.outage))
        ]

    def is_announced(self, outage: Outage) -> bool:
        return any(_overlaps(outage, period) for period in self.published)

    def _is_covered(self, outage: Outage) -> bool:
        if outage.dates:
            return self.unexplained_dates.isdisjoint(outage.dates)
        covered = sum_duration(self.published, outage.since, outage.until)
        return outage.until - outage.since - covered <= (MAX_INCIDENT_OFFSET if covered else timedelta())

    @cached_property
    def disruptions(self) -> list[Disruption]:
        """What the history shows. A NO_DATA period keeps its days from counting as up, without disclosing why."""
        return [*self.published, *self._iter_outage_disruptions(), *self._iter_day_disruptions()]

    def _iter_outage_disruptions(self) -> Iterator[Disruption]:
        for row in self.measured:
            if row.is_shown:
                yield Disruption(row.outage.worst_impact, row.outage.since, row.outage.until)
            elif row.decision != OutageDecision.FALSE_POSITIVE:
                yield Disruption(NO_DATA, row.outage.since, row.outage.until)
        for period in self.unpublished:  # if the checks measured it, its outage says when users were affected
            if not any(_overlaps(row.outage, period) for row in self.measured):
                yield period

    def _iter_day_disruptions(self) -> Iterator[Disruption]:
        for day in self.days:
            decision = self.day_decisions.get(day.date)
            if decision == OutageDecision.CONFIRMED:
                share = self.get_failure_share(day.date)
                impact = classify_error_rate(100 * share) or ImpactLevel.PARTIAL_OUTAGE
                yield Disruption(impact.value, day.since, day.since + (day.until - day.since) * share)
            elif decision != OutageDecision.FALSE_POSITIVE and day in self.unrecorded_days:
                yield Disruption(NO_DATA, day.since, day.until)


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
    """A component with its history. `uptime_percent` is None if no monitored day has data, or any is unexplained."""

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
    """Return the history of each of the page's components, with a constant number of queries.

    `disclosed_ids` are incidents that the reader may see even if they are not public.
    """
    days = _list_days(page.now, get_organisation_time_zone(page.organisation))[-day_count:]
    environment_ids = [component.environment_id for component in page.components]
    records = _load_records(environment_ids, days, page.maintenance, disclosed_ids)
    return [_build_history(component, records[component.environment_id]) for component in page.components]


def load_public_records(
    organisation: Organisation, environment_ids: Collection[UUID], now: datetime
) -> dict[UUID, ComponentRecord]:
    """Return the records behind the public page's history, by environment ID."""
    days = _list_days(now, get_organisation_time_zone(organisation))
    return _load_records(environment_ids, days, get_calendar(organisation.pk, now, since=now - HISTORY_PERIOD), ())


def _list_days(now: datetime, zone: tzinfo) -> list[Day]:
    """Return the days of the history, oldest first. Bounds are in UTC, so that lengths are right across DST changes."""
    today = now.astimezone(zone).date()
    dates = [today - timedelta(days=age) for age in reversed(range(HISTORY_DAYS))]
    starts = [datetime.combine(day, time.min, zone).astimezone(UTC) for day in dates]
    ends = [*starts[1:], now]
    return [Day(day, start, end) for day, start, end in zip(dates, starts, ends, strict=True)]


def _load_records(
    environment_ids: Collection[UUID],
    days: Sequence[Day],
    calendar: MaintenanceCalendar,
    disclosed_ids: Collection[UUID],
) -> dict[UUID, ComponentRecord]:
    records = {environment_id: ComponentRecord(days) for environment_id in environment_ids}
    _add_incidents(records, days, disclosed_ids)
    for maintenance in (*calendar.in_progress, *calendar.past):
        until = min(maintenance.ends_at, maintenance.cancelled_at or days[-1].until)
        if until <= maintenance.starts_at:  # cancelled before it started, or only just starting
            continue
        for affected in maintenance.components.all():
            if record := records.get(affected.component.environment_id):
                record.published.append(Disruption("maintenance", maintenance.starts_at, until))
    for row in load_outages(Outage.objects.filter(environment__in=environment_ids, until__gt=days[0].since)):
        records[row.outage.environment_id].outages.append(row)
    _add_summaries(records, days)
    return records


def _add_incidents(records: dict[UUID, ComponentRecord], days: Sequence[Day], disclosed_ids: Collection[UUID]) -> None:
    """`disclosed_ids` are non-public incidents that the reader may see."""
    since, now = days[0].since, days[-1].until
    waivers = PublicUpdateWaiver.objects.filter(incident=OuterRef("pk"))
    incidents = (
        Incident.objects.unmerged()
        .filter(Q(resolved_at=None) | Q(resolved_at__gte=since))
        .affecting_any(list(records))
        .prefetch_related("affected_environments")
        .annotate(
            is_public=match_published(),
            # Someone decided not to publish it, or an AI assistant declared it and no one has confirmed it.
            is_waived=Exists(waivers) | IS_FALSE_POSITIVE | match_assistant_only(),
        )
        .only(
            "organisation",
            "environment",
            "severity",
            "started_at",
            "resolved_at",
            "impact_history",
            "impact_changed_at",
        )
    )
    open_periods = get_open_periods(incidents)  # a reopened incident has several
    for incident in incidents:
        for period in list_periods(incident, open_periods[incident.pk]):
            record, until = records.get(period.environment_id), period.until or now
            if record is None:
                continue
            if (incident.is_public and not period.is_internal) or incident.pk in disclosed_ids:
                record.published.append(Disruption(period.impact, period.since, until))
            elif period.severity in SERIOUS_SEVERITIES and not incident.is_waived:
                record.unpublished.append(Disruption(NO_DATA, period.since, until))


def _add_summaries(records: dict[UUID, ComponentRecord], days: Sequence[Day]) -> None:
    has_failures = Q(failures__gt=0)
    rows = (
        DailyCheckSummary.objects.filter(environment__in=list(records), date__gte=days[0].date)
        .values_list("environment", "environment__created_at", "environment__probe_settings__continuous")
        .annotate(
            checked_dates=ArrayAgg("date"),
            failing_dates=ArrayAgg("date", filter=IS_FAILING_DAY, default=[]),
            dates=ArrayAgg("date", filter=has_failures, order_by="date", default=[]),
            request_counts=ArrayAgg("requests", filter=has_failures, order_by="date", default=[]),
            failure_counts=ArrayAgg("failures", filter=has_failures, order_by="date", default=[]),
        )
    )
    for pk, created_at, is_continuous, checked_dates, failing_dates, dates, request_counts, failure_counts in rows:
        record = records[pk]
        record.created_at, record.is_continuous = created_at, is_continuous is not False
        record.checked_dates, record.failing_dates = set(checked_dates), set(failing_dates)
        record.totals = {total.day: total for total in map(DailyTotal, dates, request_counts, failure_counts)}


def _build_history(component: ComponentStatus, record: ComponentRecord) -> ComponentHistory:
    days, today = record.days, record.days[-1]
    checked_dates = set(record.checked_dates)
    # Today's checks may not be summarised yet.
    has_outage_today = any(_overlaps(row.outage, today) for row in record.measured)
    if component.state == "working" or has_outage_today:
        checked_dates.add(today.date)
    states = [_get_day_state(day, record.disruptions, is_checked=day.date in checked_dates) for day in days]
    if today.date - timedelta(days=1) in checked_dates:
        checked_dates.add(today.date)

    monitored_days = [
        record.trim_to_existence(day)
        for day, state in zip(days, states, strict=True)
        if state != NO_DATA and day.date in checked_dates
    ]
    is_explained = not (record.unexplained_dates or record.unexplained_outages)
    uptime_percent = _compute_uptime(monitored_days, record.disruptions) if is_explained else None
    if component.state in MEASURED_STATES:  # it may not be recorded yet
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


def _get_day_state(day: Day, disruptions: Sequence[Disruption], *, is_checked: bool) -> str:
    """Return the day's worst state: a disruption that is shown, else NO_DATA if it is unknown, else "working"."""
    states = {entry.state for entry in disruptions if _overlaps(entry, day)}
    if shown_states := states - {NO_DATA}:
        return min(shown_states, key=WORST_FIRST.index)
    return "working" if is_checked and not states else NO_DATA


def _group_days(days: Sequence[Day], states: Sequence[str]) -> list[DayRange]:
    """Merge consecutive days with the same state, which keeps a page with many components small."""
    ranges = []
    offset = 0
    for state, group in groupby(states):
        length = len(list(group))
        ranges.append(DayRange(state, offset, length, first=days[offset].date, last=days[offset + length - 1].date))
        offset += length
    return ranges
