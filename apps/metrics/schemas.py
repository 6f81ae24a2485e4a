"""Response schemas for the metrics API."""

from __future__ import annotations

from collections.abc import Iterable
from datetime import date
from typing import Literal, Self
from uuid import UUID

from django.conf import settings
from django.urls import reverse
from pydantic import Field

from apps.metrics.delivery import DeliveryMetrics
from apps.metrics.export import MetricCase
from apps.metrics.report import MetricResult, Report, ReportRow
from apps.web.rest_api import PreciseTimestamp, ResponseSchema

MetricGrouping = Literal["month", "service", "severity", "playbook"]


class MetricValue(ResponseSchema):
    """One metric, with its target."""

    name: str
    title: str
    unit: str = Field(description="`min` or `%`.")
    sample_count: int = Field(description="The number of incidents or rollbacks that were counted.")
    value: float | None = Field(description="The median or, for a ratio, the percentage. Null without cases.")
    p90: float | None = Field(description="The 90th percentile. Null for a ratio.")
    target: int | float
    state: str = Field(description="How the metric compares with its target.")

    @classmethod
    def from_result(cls, result: MetricResult) -> Self:
        return cls.from_row(
            result,
            name=result.metric.name,
            title=result.metric.title,
            unit=result.metric.unit,
            sample_count=result.stats.cases,
            target=result.target.value,
        )


class OverallMetricValue(MetricValue):
    """One metric over the whole period."""

    description: str = Field(description="The metric's definition.")

    @classmethod
    def from_result(cls, result: MetricResult) -> Self:
        return cls(**dict(MetricValue.from_result(result)), description=result.metric.description)


class MetricGroup(ResponseSchema):
    """The metrics of one month, service, severity or playbook."""

    group: str | None = Field(description="YYYY-MM, a slug or a severity. Null for incidents without a playbook.")
    metrics: list[MetricValue]

    @classmethod
    def from_report_row(cls, row: ReportRow) -> Self:
        group = f"{row.group:%Y-%m}" if isinstance(row.group, date) else row.group
        return cls(group=group or None, metrics=[MetricValue.from_result(result) for result in row.metrics])


class ServiceDeliveryMetrics(ResponseSchema):
    """A service's deployment frequency, change failure rate and median recovery time. Null means no data."""

    service: str
    tracked_days: int = Field(description="The number of days in the period for which deployments are known.")
    deployments: int
    failed_deployments: int
    recovered_deployments: int
    deployments_per_week: float | None
    change_failure_percent: float | None
    recovery_minutes: float | None

    @classmethod
    def from_metrics(cls, row: DeliveryMetrics) -> Self:
        return cls.from_row(
            row,
            service=row.service.slug,
            failed_deployments=row.failures,
            recovered_deployments=len(row.recovery_times),
        )


class MetricsResponse(ResponseSchema):
    """The metrics of a period, overall and by group."""

    since: date
    until: date
    practice: bool = Field(description="Whether the metrics cover non-production environments.")
    summary: str = Field(description="A plain-text summary.")
    metrics: list[OverallMetricValue]
    by: MetricGrouping
    groups: list[MetricGroup]
    html_url: str
    delivery: list[ServiceDeliveryMetrics]

    @classmethod
    def from_report(cls, report: Report, grouping: MetricGrouping, delivery: Iterable[DeliveryMetrics]) -> Self:
        return cls(
            since=report.selection.since,
            until=report.selection.until,
            practice=report.selection.is_non_production,
            summary=report.verdict,
            metrics=[OverallMetricValue.from_result(result) for result in report.overall],
            by=grouping,
            groups=[MetricGroup.from_report_row(row) for row in report.rows],
            html_url=settings.BASE_URL + reverse("metrics:list"),
            delivery=[ServiceDeliveryMetrics.from_metrics(row) for row in delivery],
        )


class MetricSampleResponse(ResponseSchema):
    """An incident or rollback that a metric counts."""

    incident: UUID
    rollback: UUID | None
    reference: str
    title: str
    severity: str
    declared_at: PreciseTimestamp
    minutes: float | None = Field(description="Null unless the metric is a duration.")
    met: bool = Field(description="Whether it met the target.")
    html_url: str

    @classmethod
    def from_case(cls, case: MetricCase) -> Self:
        return cls(
            incident=case.incident.pk,
            rollback=case.rollback.pk if case.rollback else None,
            reference=case.reference,
            title=case.incident.title,
            severity=case.incident.severity,
            declared_at=case.incident.declared_at,
            minutes=case.value,
            met=case.meets_target,
            html_url=settings.BASE_URL + case.url,
        )


class MetricTargetValue(ResponseSchema):
    """A target in minutes or percent."""

    value: int | float
    source: str = Field(description="`yours` for a custom target and `usual` for the default.")


class MetricTargetsResponse(ResponseSchema):
    """The target of each metric."""

    notice: MetricTargetValue = Field(description="Time to declare.")
    decide: MetricTargetValue = Field(description="Time to decide.")
    recover: MetricTargetValue = Field(description="Rollback duration.")
    close: MetricTargetValue = Field(description="Time to close.")
    success: MetricTargetValue = Field(description="Rollback success rate.")
    false: MetricTargetValue = Field(description="False positive rate.")
    loss: MetricTargetValue = Field(description="Rollbacks with data loss.")
    affected: MetricTargetValue = Field(description="Affected users.")
