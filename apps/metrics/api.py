"""Metrics API: aggregated metrics, the cases behind them, and their targets."""

from __future__ import annotations

from datetime import date
from typing import Annotated, Literal

from ninja import Field, Query, Router

from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import get_internal_visibility, may_in_any_scope
from apps.core.exceptions import NotFoundError
from apps.incidents.models import Severity
from apps.metrics import export
from apps.metrics.aggregation import select_cases
from apps.metrics.definitions import METRICS, METRICS_BY_NAME, Metric
from apps.metrics.delivery import build_delivery_metrics
from apps.metrics.metric_targets import get_effective_targets, set_targets
from apps.metrics.report import build_report
from apps.metrics.schemas import (
    MetricGrouping,
    MetricSampleResponse,
    MetricsResponse,
    MetricTargetsResponse,
    MetricTargetValue,
)
from apps.metrics.selection import Selection, build_selection
from apps.web import rest_api
from apps.web.edits import with_edit_lock
from apps.web.requests import Request

router = Router(tags=["metrics"])


class MetricFilters(rest_api.Body):
    """Filters for the metrics. The default period is the last twelve months."""

    since: date | None = None
    until: date | None = Field(None, description="End date (inclusive)")
    scope: Literal["production", "practice"] = Field(
        "production", description="Production environments, or non-production environments (`practice`)"
    )
    service: str | None = None
    severity: Annotated[str, rest_api.OneOf(Severity, filter=True)] | None = None
    playbook: str | None = None


class GroupedMetricFilters(MetricFilters):
    """Metric filters with a grouping."""

    by: MetricGrouping = "month"


class MetricSampleListing(MetricFilters):
    """Metric filters with pagination of the cases."""

    after: str | None = Field(None, description="The `next` cursor from the previous page.")
    limit: int = Field(50, ge=1, le=200, description="Page size, from 1 to 200.")
    missed_target: bool = Field(False, description="Return only the cases that miss the target")


class MetricTargetsUpdate(rest_api.Body):
    """Targets in minutes or percent. Null restores the default; omitted fields are unchanged."""

    notice: float | None = None
    decide: float | None = None
    recover: float | None = None
    close: float | None = None
    success: float | None = None
    false: float | None = None
    loss: float | None = None
    affected: float | None = None


@router.get("/metrics", response=MetricsResponse, summary="Get incident and rollback metrics")
def get_metrics(request: Request, filters: Query[GroupedMetricFilters]) -> MetricsResponse:
    """Durations are in minutes. `value` is the median and `p90` is the 90th percentile.

    `delivery` has each service's deployment frequency, change failure rate and median recovery time. Null is no data.
    """
    selection = _parse_selection(request, filters)
    report = build_report(selection, filters.by)
    return MetricsResponse.from_report(report, filters.by, build_delivery_metrics(selection))


@router.get(
    "/metrics/{name}/samples",
    response=rest_api.Page[MetricSampleResponse],
    summary="List the incidents and rollbacks behind a metric",
)
def list_metric_samples(
    request: Request, name: str, filters: Query[MetricSampleListing]
) -> rest_api.Page[MetricSampleResponse]:
    """Lists the incidents or rollbacks from which the metric is computed, newest first."""
    metric = _get_metric_or_404(name)
    selection = _parse_selection(request, filters)
    target = get_effective_targets(request.organisation, selection.playbook)[metric.name]
    threshold = target.value if filters.missed_target else None  # if set, only samples that miss it are listed
    samples = select_cases(selection, metric, threshold)
    return rest_api.paginate(
        request,
        samples,
        order=export.get_case_ordering(metric),
        render=lambda row: MetricSampleResponse.from_case(export.build_case(row, metric, target)),
    )


@router.get("/targets", response=MetricTargetsResponse, summary="Get metric targets")
def get_targets(request: Request) -> MetricTargetsResponse:
    """Values are in minutes or percent. `source` is `yours` for a custom target and `usual` for the default."""
    may_in_any_scope(request.actor, SEE_INTERNAL).raise_if_denied()
    targets = {
        name: MetricTargetValue(value=target.value, source=target.source)
        for name, target in get_effective_targets(request.organisation).items()
    }
    return MetricTargetsResponse(**targets)


@router.put("/targets", response=MetricTargetsResponse, summary="Set metric targets")
@with_edit_lock
def set_own_targets(request: Request, body: MetricTargetsUpdate) -> MetricTargetsResponse:
    """Metrics are compared with these targets from now on, unless a selected playbook defines its own."""
    rest_api.require_scope(request, rest_api.ADMIN)
    set_targets(request.organisation, by=request.actor, targets=body.model_dump(exclude_unset=True))
    return get_targets(request)


def _parse_selection(request: Request, filters: MetricFilters) -> Selection:
    may_in_any_scope(request.actor, SEE_INTERNAL).raise_if_denied()
    params = {**filters.model_dump(), "of": filters.scope}
    return build_selection(request.organisation, get_internal_visibility(request.actor), params)


def _get_metric_or_404(name: str) -> Metric:
    if name not in METRICS_BY_NAME:
        raise NotFoundError(f"Metric not found. Available metrics: {', '.join(metric.name for metric in METRICS)}.")
    return METRICS_BY_NAME[name]
