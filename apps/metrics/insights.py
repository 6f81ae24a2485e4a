"""The key figures and charts of the Insights page."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from datetime import date, timedelta
from statistics import median

from django.db.models import Count
from django.utils import timezone

from apps.incidents.models import Severity
from apps.metrics.aggregation import select_cases, select_incidents
from apps.metrics.chart_data import Column, ColumnChart, Series
from apps.metrics.definitions import TIME_TO_ROLLBACK
from apps.metrics.delivery import DeliveryMetrics, build_delivery_metrics
from apps.metrics.report import to_number
from apps.metrics.selection import Selection
from rollback_portal.sdk.durations import format_duration

MAX_RECOVERIES = 30
MAX_ROLLBACKS = 10
MAX_WEEKLY_PERIOD = timedelta(weeks=30)  # a longer period has a bar for each month
DURATION_UNITS = {
    "d": timedelta(days=1),
    "h": timedelta(hours=1),
    "m": timedelta(minutes=1),
    "s": timedelta(seconds=1),
}
MIN_AXIS_UNITS = 3


@dataclass(frozen=True)
class Totals:
    """The key figures of one period, over all selected services. None means no data."""

    recovery_minutes: float | None
    rollback_minutes: float | None
    failure_percent: float | None
    weekly_deployments: float | None


@dataclass(frozen=True)
class KeyFigure:
    """A figure and its change since the previous period."""

    title: str
    value: float | None
    previous_value: float | None
    format_number: Callable[[float], str]
    is_percentage: bool = False
    higher_is_better: bool = False

    @property
    def label(self) -> str:
        if self.value is None:
            return "No data"
        number = self.format_number(self.value)
        return f"{number}%" if self.is_percentage else number

    @property
    def change(self) -> float:
        """The change, or zero if either period has no data."""
        if self.value is None or self.previous_value is None:
            return 0
        return round(self.value - self.previous_value, 2)

    @property
    def change_label(self) -> str:
        number = self.format_number(abs(self.change))
        if not self.is_percentage:
            return number
        return "1 point" if abs(self.change) == 1 else f"{number} points"

    @property
    def has_improved(self) -> bool:
        return self.change > 0 if self.higher_is_better else self.change < 0


def list_key_figures(selection: Selection, delivery: Sequence[DeliveryMetrics]) -> list[KeyFigure]:
    """Return the four figures, compared with the preceding period of the same length."""
    length = timedelta(days=selection.day_count)
    previous_selection = replace(selection, since=selection.since - length, until=selection.until - length)
    current = _compute_totals(selection, delivery)
    previous = _compute_totals(previous_selection, build_delivery_metrics(previous_selection))
    format_minutes = TIME_TO_ROLLBACK.format_value
    format_number = "{:g}".format
    return [
        KeyFigure("Median recovery time", current.recovery_minutes, previous.recovery_minutes, format_minutes),
        KeyFigure("Median rollback duration", current.rollback_minutes, previous.rollback_minutes, format_minutes),
        KeyFigure(
            "Change failure rate", current.failure_percent, previous.failure_percent, format_number, is_percentage=True
        ),
        KeyFigure(
            "Deployments per week",
            current.weekly_deployments,
            previous.weekly_deployments,
            format_number,
            higher_is_better=True,
        ),
    ]


def build_recovery_chart(selection: Selection, delivery: Sequence[DeliveryMetrics]) -> ColumnChart:
    """Chart the latest recoveries from failed releases, and the recovery time objective (RTO) if all share one."""
    recovered = [release for row in delivery for release in row.releases if release.recovery_time is not None]
    latest = sorted(recovered, key=lambda release: release.deployed_at)[-MAX_RECOVERIES:]
    durations = [release.recovery_time or timedelta() for release in latest]  # the `or` is only for mypy
    rto_values = {timedelta(minutes=row.service.rto_minutes) for row in delivery if row.recovery_times}
    has_common_rto = len(rto_values) == 1
    rto = rto_values.pop() if has_common_rto else timedelta()  # zero draws no line
    unit = _choose_unit([*durations, rto])
    service_names = {row.service.pk: row.service.name for row in delivery}
    columns = []
    for release, duration in zip(latest, durations, strict=True):
        day = timezone.localdate(release.deployed_at, selection.zone)
        name = f"{service_names[release.service_id]} {release.version}"
        description = f"{name} recovered in {format_duration(duration.total_seconds())}"
        columns.append(Column(_format_day(day), [duration / DURATION_UNITS[unit]], description))
    return ColumnChart(
        title="Recovery time",
        series=[Series("Failed release", "series-accent")],
        columns=columns,
        empty_text="No recoveries from a failed release",
        unit=unit,
        threshold=rto / DURATION_UNITS[unit] if rto else None,
        threshold_label=f"RTO {format_duration(rto.total_seconds())}",
        note=f"Latest {MAX_RECOVERIES}" if len(recovered) > MAX_RECOVERIES else "",
    )


def build_severity_chart(selection: Selection) -> ColumnChart:
    rows = select_incidents(selection).order_by().values_list("severity").annotate(count=Count("pk"))
    counts: Counter[str] = Counter(dict(rows))
    columns = [Column(severity, [counts[severity]], f"{severity}: {counts[severity]}") for severity in Severity.values]
    return ColumnChart(
        title="Incidents by severity",
        series=[Series("Incidents", "series-soft")],
        columns=columns if counts else [],
        empty_text="No incidents",
        note=f"{counts.total()} in total",
    )


def build_release_chart(selection: Selection, delivery: Sequence[DeliveryMetrics]) -> ColumnChart:
    """Chart the releases of each week or month, starting with the first that has one."""
    is_weekly = selection.until - selection.since <= MAX_WEEKLY_PERIOD
    bucket_starts = selection.weeks if is_weekly else selection.months
    totals: Counter[date] = Counter()
    failures: Counter[date] = Counter()
    for row in delivery:
        for release in row.releases:
            day = timezone.localdate(release.deployed_at, selection.zone)
            bucket = day - timedelta(days=day.weekday()) if is_weekly else day.replace(day=1)
            totals[bucket] += 1
            if release.has_failed:
                failures[bucket] += 1

    first_bucket = min(totals, default=date.max)
    columns = []
    for bucket in bucket_starts:
        if bucket >= first_bucket:
            label = _format_day(bucket) if is_weekly else f"{bucket:%b %Y}"
            description = f"{label}: {totals[bucket]} released, {failures[bucket]} failed"
            columns.append(Column(label, [totals[bucket] - failures[bucket], failures[bucket]], description))
    return ColumnChart(
        title="Releases per week" if is_weekly else "Releases per month",
        series=[Series("No failure", "series-soft"), Series("Failed", "series-danger")],
        columns=columns,
        empty_text="No production releases",
    )


def build_rollback_chart(selection: Selection) -> ColumnChart:
    """Chart how long the latest successful rollbacks waited for approval, and how long they then took."""
    cases = select_cases(selection, TIME_TO_ROLLBACK).select_related(None).select_related("group")
    # The extra row reveals whether older rollbacks were left out.
    newest_first = list(cases.order_by("-approved_at")[: MAX_ROLLBACKS + 1])
    runs = newest_first[:MAX_ROLLBACKS]
    unit = _choose_unit([run.group_or_self.finished_at - run.proposed_at for run in runs])
    columns = []
    for run in reversed(runs):
        rollback = run.group_or_self  # a rollback of several environments is one column
        running_time = run.measurement
        approval_wait = max(rollback.approved_at - run.proposed_at, timedelta())
        description = (
            f"{rollback.reference} waited {format_duration(approval_wait.total_seconds())} "
            f"and ran for {format_duration(running_time.total_seconds())}"
        )
        values = [approval_wait / DURATION_UNITS[unit], running_time / DURATION_UNITS[unit]]
        columns.append(Column(rollback.reference, values, description))
    return ColumnChart(
        title="Time to roll back",
        series=[Series("Awaiting approval", "series-hollow"), Series("Running", "series-soft")],
        columns=columns,
        empty_text="No successful rollbacks",
        unit=unit,
        note=f"Latest {MAX_ROLLBACKS}" if len(newest_first) > MAX_ROLLBACKS else "",
    )


def _compute_totals(selection: Selection, delivery: Sequence[DeliveryMetrics]) -> Totals:
    rollback_times = list(select_cases(selection, TIME_TO_ROLLBACK).order_by().values_list("measurement", flat=True))
    deployments = sum(row.deployments for row in delivery)
    failures = sum(row.failures for row in delivery)
    tracked_days = max((row.tracked_days for row in delivery), default=0)
    return Totals(
        recovery_minutes=_compute_median_minutes([duration for row in delivery for duration in row.recovery_times]),
        rollback_minutes=_compute_median_minutes(rollback_times),
        failure_percent=round(100 * failures / deployments, 1) if deployments else None,
        weekly_deployments=round(7 * deployments / tracked_days, 2) if tracked_days else None,
    )


def _compute_median_minutes(durations: Sequence[timedelta]) -> float | None:
    if not durations:
        return None
    return to_number(median(duration / timedelta(minutes=1) for duration in durations))


def _choose_unit(durations: Sequence[timedelta]) -> str:
    """Return the largest unit in which the y-axis has several whole steps."""
    longest = max(durations, default=timedelta())
    return next((unit for unit, length in DURATION_UNITS.items() if longest >= MIN_AXIS_UNITS * length), "s")


def _format_day(day: date) -> str:
    return f"{day.day} {day:%b}"
