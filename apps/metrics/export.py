"""Formats metrics and their individual cases for CSV export and pages."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import Any
from uuid import UUID

from django.urls import reverse

from apps.incidents.models import Incident
from apps.metrics.aggregation import METRIC_SOURCES, select_incidents
from apps.metrics.definitions import Metric
from apps.metrics.delivery import DeliveryMetrics
from apps.metrics.metric_targets import MetricTarget
from apps.metrics.report import NO_DATA, Report, ReportRow
from apps.rollbacks.models import Rollback

CSV_COLUMNS = ("group", "figure", "unit", "cases", "value", "nine_of_ten", "target", "state")
WHOLE_PERIOD_LABEL = "whole period"
# The title is the only identifier of a metric in the CSV file, so a renamed metric keeps its released one.
RELEASED_TITLES = {"notice": "Time to detect", "recover": "Time to recover"}


@dataclass(frozen=True)
class MetricCase:
    """One incident or rollback behind a metric, with its value and whether that met the target."""

    pk: UUID
    incident: Incident
    rollback: Rollback | None
    value: float | None
    label: str
    meets_target: bool
    url: str

    @property
    def reference(self) -> str:
        return (self.rollback.group or self.rollback).reference if self.rollback else self.incident.reference


def get_case_ordering(metric: Metric) -> str:
    """Return the ordering that lists a metric's cases latest first."""
    return "-declared_at" if METRIC_SOURCES[metric.name].get_rows is select_incidents else "-approved_at"


def _get_case_url(row: Incident | Rollback) -> str:
    """Return the URL of an incident or rollback. A rollback in a group links to the group."""
    if not isinstance(row, Rollback):
        return row.get_absolute_url()
    if row.group:
        return row.group.get_absolute_url()
    return reverse("rollbacks:detail", args=[row.pk])


def _get_case_incident(run: Rollback) -> Incident:
    """Return the run's incident, or its survivor if that has the same environment and therefore the same readers."""
    survivor = run.incident.merged_into
    if survivor and survivor.environment_id == run.incident.environment_id:
        return survivor
    return run.incident


def build_case(row: Any, metric: Metric, target: MetricTarget) -> MetricCase:
    """Convert an incident or rollback into one sample of a metric.

    The row is annotated with `is_in_numerator` for a ratio, and otherwise with `measurement`.
    """
    run = row if isinstance(row, Rollback) else None
    incident = _get_case_incident(run) if run else row
    url = _get_case_url(row)

    minutes = None
    if metric.is_ratio:
        meets_target = row.is_in_numerator == metric.higher_is_better
        if run:
            label = (run.group or run).get_state_display()  # a multi-environment rollback shows its overall state
        else:  # the only ratio of incidents is the false positive rate
            label = "False positive" if row.is_in_numerator else "True positive"
    elif metric.is_duration:
        minutes = round(row.measurement.total_seconds() / 60, 2)
        label = metric.format_value(minutes)
        meets_target = metric.meets_target(minutes, target.value)
    else:
        label = metric.format_value(row.measurement)
        meets_target = metric.meets_target(row.measurement, target.value)
    return MetricCase(
        pk=row.pk, incident=incident, rollback=run, value=minutes, label=label, meets_target=meets_target, url=url
    )


def iter_csv_rows(metrics_report: Report) -> Iterator[dict[str, str]]:
    """Yield one CSV row per group and metric, starting with the whole period.

    The released column names are "figure" for the metric, "cases" for the sample size and "nine_of_ten" for the p90.
    """
    for row in [ReportRow("", WHOLE_PERIOD_LABEL, metrics_report.overall), *metrics_report.rows]:
        for result in row.metrics:
            yield {
                "group": row.label,
                "figure": RELEASED_TITLES.get(result.metric.name, result.metric.title),
                "unit": result.metric.unit,
                "cases": str(result.stats.cases),
                "value": _format_number(result.value),
                "nine_of_ten": _format_number(result.p90),
                "target": _format_number(result.target.value),
                "state": result.state,
            }


def iter_delivery_csv_rows(delivery: Iterable[DeliveryMetrics]) -> Iterator[dict[str, str]]:
    """Yield one CSV row per service and delivery metric. They have no targets."""
    blank_row = dict.fromkeys(CSV_COLUMNS, "")
    for row in delivery:
        for title, unit, cases, value in (
            ("Deployment frequency", "per week", row.deployments, row.deployments_per_week),
            ("Change failure rate", "%", row.deployments, row.change_failure_percent),
            ("Recovery time", "min", len(row.recovery_times), row.recovery_minutes),
        ):
            yield blank_row | {
                "group": row.service.slug,
                "figure": title,
                "unit": unit,
                "cases": str(cases),
                "value": _format_number(value),
                "state": NO_DATA if value is None else "",
            }


def _format_number(value: float | None) -> str:
    return "" if value is None else f"{value:g}"
