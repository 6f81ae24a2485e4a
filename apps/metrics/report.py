"""The metrics report: each metric compared with its target, and plain-language summaries."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import timedelta

from apps.accounts.permissions import FULL_VISIBILITY
from apps.deployments.models import RunPurpose
from apps.incidents.duplicates import build_incident_filter
from apps.incidents.models import Incident
from apps.metrics.aggregation import MONTH, OVERALL, GroupKey, MetricStats, aggregate_metrics
from apps.metrics.definitions import METRICS, Metric
from apps.metrics.metric_targets import MetricTarget, get_effective_targets
from apps.metrics.selection import Selection
from apps.rollbacks.models import Rollback
from rollback_portal.text import join_names

MET, NEAR, MISSED, NO_DATA = "met", "near", "missed", "nothing"


@dataclass(frozen=True)
class MetricResult:
    """One metric in one group, with its target. Durations are in minutes and ratios in percent."""

    metric: Metric
    target: MetricTarget
    stats: MetricStats

    @property
    def value(self) -> float | None:
        """The median or, for a ratio, the percentage of matching cases. None if there are no cases."""
        if not self.stats.cases:
            return None
        if self.stats.median is not None:  # ratios have no median
            return to_number(self.stats.median)
        return round(100 * self.stats.matching / self.stats.cases, 1)

    @property
    def p90(self) -> float | None:
        """The 90th percentile. None for ratios."""
        return to_number(self.stats.p90) if self.stats.p90 is not None else None

    @property
    def state(self) -> str:
        """MISSED if `value` (the median or ratio) misses the target, NEAR if only the p90 does, otherwise MET."""
        if self.value is None:
            return NO_DATA
        if not self.metric.meets_target(self.value, self.target.value):
            return MISSED
        if self.p90 is None or self.metric.meets_target(self.p90, self.target.value):
            return MET
        return NEAR

    @property
    def value_label(self) -> str:
        if isinstance(self.stats.median, timedelta):  # `value` is rounded, which can change the seconds
            return self.metric.format_value(self.stats.median / timedelta(minutes=1))
        return self.metric.format_value(self.value)

    @property
    def p90_label(self) -> str:
        return self.metric.format_value(self.p90)

    @property
    def target_label(self) -> str:
        return self.metric.format_value(self.target.value)


@dataclass(frozen=True)
class ReportRow:
    """The metrics of one group: a month, a service, a severity or a playbook."""

    group: GroupKey
    label: str
    metrics: list[MetricResult]

    @property
    def cases(self) -> int:
        """The largest case count among its metrics."""
        return max(result.stats.cases for result in self.metrics)


@dataclass(frozen=True)
class Report:
    """The contents of the metrics page: the whole period, each month, and the requested groups."""

    selection: Selection
    overall: list[MetricResult]
    months: list[ReportRow]
    rows: list[ReportRow]

    @property
    def is_empty(self) -> bool:
        """True if no metric has any cases."""
        return all(result.state == NO_DATA for result in self.overall)

    @property
    def verdict(self) -> str:
        """A summary of which metrics meet their targets."""
        state_labels = {MET: "On target", NEAR: "Mostly on target", MISSED: "Off target"}
        sentences = []
        for state, label in state_labels.items():
            titles = [result.metric.title.lower() for result in self.overall if result.state == state]
            if titles:
                sentences.append(f"{label}: {join_names(titles, 'and')}.")
        return " ".join(sentences)


def to_number(quantity: timedelta | float) -> float:
    """Convert a duration to minutes and round to two decimals. Other numbers are only rounded."""
    return round(quantity.total_seconds() / 60 if isinstance(quantity, timedelta) else quantity, 2)


def build_report(selection: Selection, grouping: str = MONTH) -> Report:
    """Build the report for a selection. Two queries for the metrics and two for the targets."""
    targets = get_effective_targets(selection.organisation, selection.playbook)
    # Indexed as stats[grouping][group]. The totals are the single group OVERALL of the grouping OVERALL.
    stats = aggregate_metrics(selection, MONTH, grouping)
    months = [_build_row(month, f"{month:%b %Y}", stats[MONTH].get(month, {}), targets) for month in selection.months]
    rows = months if grouping == MONTH else _build_rows(stats[grouping], targets)
    overall_row = _build_row(group=OVERALL, label="", stats=stats[OVERALL][OVERALL], targets=targets)
    return Report(selection, overall_row.metrics, months, rows)


def get_incident_metrics(incident: Incident) -> list[MetricResult]:
    """Return an incident's metrics, against the targets of its first approved rollback's playbook. Four queries."""
    day = incident.declared_at.date()
    runs = Rollback.objects.filter(build_incident_filter(incident.pk))
    approved_runs = runs.with_purpose(RunPurpose.ROLL_BACK).filter(approved_at__isnull=False).order_by("approved_at")
    playbook_slug = approved_runs.values_list("revision__playbook__slug", flat=True).first() or ""
    selection = Selection(incident.organisation, FULL_VISIBILITY, since=day, until=day, incident=incident.pk)
    stats = aggregate_metrics(selection)[OVERALL][OVERALL]  # indexed as [grouping][group]; this entry has the totals
    targets = get_effective_targets(incident.organisation, playbook_slug)
    return _build_row(group=OVERALL, label="", stats=stats, targets=targets).metrics


def _build_rows(
    stats_by_group: Mapping[GroupKey, Mapping[str, MetricStats]], targets: Mapping[str, MetricTarget]
) -> list[ReportRow]:
    """Return one row per group. When grouping by playbook, incidents without a rollback have an empty key."""
    return [
        _build_row(group, str(group) or "No rollback", stats_by_group[group], targets)
        for group in sorted(stats_by_group)
    ]


def _build_row(
    group: GroupKey, label: str, stats: Mapping[str, MetricStats], targets: Mapping[str, MetricTarget]
) -> ReportRow:
    results = [MetricResult(metric, targets[metric.name], stats.get(metric.name, MetricStats())) for metric in METRICS]
    return ReportRow(group, label, results)
