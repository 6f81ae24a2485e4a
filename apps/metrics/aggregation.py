"""Aggregates incidents and rollbacks into case counts, medians and 90th percentiles. Read-only.

The number of queries does not depend on the number of incidents.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from datetime import date, datetime, timedelta
from math import ceil, floor
from typing import Any, TypeVar

from django.db.models import (
    BooleanField,
    Case,
    DurationField,
    Exists,
    ExpressionWrapper,
    F,
    FloatField,
    OuterRef,
    Q,
    QuerySet,
    Subquery,
    UUIDField,
    When,
)
from django.db.models.functions import Coalesce, Least, TruncMonth

from apps.accounts.permissions import filter_by_visibility
from apps.deployments.models import RunPurpose, non_production_filter
from apps.incidents.duplicates import build_incident_filter, select_survivor_field
from apps.incidents.models import Incident, StartSource
from apps.metrics.definitions import (
    AFFECTED_USERS,
    FALSE_ALARM_RATE,
    LOSS_RATE,
    SUCCESS_RATE,
    TIME_TO_DECISION,
    TIME_TO_DETECTION,
    TIME_TO_ROLLBACK,
    TOTAL_DURATION,
    Metric,
)
from apps.metrics.selection import Selection
from apps.rollbacks.models import FollowUpStage, Rollback
from apps.rollbacks.outcomes import alias_lost_data
from apps.rollbacks.states import RollbackState, StageState

MONTH, SERVICE, SEVERITY, PLAYBOOK = "month", "service", "severity", "playbook"
GROUPINGS = (MONTH, SERVICE, SEVERITY, PLAYBOOK)
OVERALL = ""  # key of the ungrouped totals and of their only group
# An incident declared without a start time starts at its declaration, so it has no meaningful time to detection.
MIN_DETECTION_TIME = timedelta(seconds=1)
ZERO_DURATION = timedelta()  # negative means that the clock was set back; the duration is unknown

Row = TypeVar("Row", Incident, Rollback)
Value = TypeVar("Value", timedelta, float)
GroupKey = date | str  # the first day of a month, or a slug or severity


@dataclass(frozen=True)
class MetricStats:
    """The aggregate of one metric: its median and p90 or, for a ratio, the number of matching cases."""

    cases: int = 0
    median: timedelta | float | None = None
    p90: timedelta | float | None = None
    matching: int = 0


@dataclass(frozen=True)
class MetricSource:
    """How to query a metric's cases: the rows, which of them count, and their value or the ratio's condition."""

    get_rows: Callable[[Selection], QuerySet[Any]]
    case_filter: Q
    value_field: str = ""
    match_filter: Q | None = None
    output_field: type[DurationField[timedelta, timedelta] | FloatField[float, float]] = (
        DurationField  # type of `value_field`
    )


def select_incidents(selection: Selection) -> QuerySet[Incident]:
    """Return the selected incidents with their durations. An incident's playbook is that of its first rollback."""
    first_declared_at = Least("declared_at", _select_first_duplicate_declaration("pk"))
    # An incident can be recorded retrospectively, after it was resolved. It then has no time to detection.
    was_declared_while_open = Q(resolved_at=None) | Q(resolved_at__gte=first_declared_at)
    has_start = ~Q(start_source=StartSource.DECLARED)
    incidents: QuerySet[Any] = (
        Incident.objects.unmerged()
        .filter(organisation=selection.organisation)
        .alias(
            counted_at=Least("declared_at", "resolved_at"),  # decides the reporting period that it counts in
            time_to_detect=Case(When(was_declared_while_open & has_start, then=first_declared_at - F("started_at"))),
            time_to_close=F("resolved_at") - F("started_at"),
        )
    )

    if selection.incident:
        incidents = incidents.filter(pk=selection.incident)
    else:
        incidents = _filter_by_selection(incidents, selection)
    incidents = incidents.alias(playbook=_select_first_playbook(), is_true_positive=_select_verdict())
    if selection.severity:
        incidents = incidents.filter(severity=selection.severity)
    if selection.playbook:
        incidents = incidents.filter(playbook=selection.playbook)
    return incidents


def _match_survivors(field: str) -> Q:
    """Match the rows whose `field` is the ID of an incident with duplicates.

    Postgres reads these IDs once. Looking for the duplicates of every row instead makes a report many times slower.
    """
    survivor_ids = Incident.objects.filter(merged_into__isnull=False).values("merged_into")
    return Q((f"{field}__in", survivor_ids))


def _select_first_playbook() -> Case:
    """Select the playbook of the first approved rollback of the outer incident and its duplicates."""
    slugs = _get_approved_rollbacks().order_by("approved_at").values("revision__playbook__slug")
    # Searching merged duplicates is slow, so do it only for incidents that have some.
    own_slugs = slugs.filter(incident=OuterRef("pk"))
    merged_slugs = slugs.filter(build_incident_filter(OuterRef("pk")))
    return Case(When(_match_survivors("pk"), then=Subquery(merged_slugs[:1])), default=Subquery(own_slugs[:1]))


def _select_verdict() -> Coalesce:
    """Select whether the outer incident's alert was a real problem, or NULL if no one has reviewed it.

    An unreviewed incident inherits the verdict of its merged duplicates, preferring a true positive.
    """
    duplicates = Incident.objects.filter(merged_into=OuterRef("pk"), detection__confirmed__isnull=False)
    verdicts = duplicates.order_by("-detection__confirmed").values("detection__confirmed")
    inherited_verdict = Case(When(_match_survivors("pk"), then=Subquery(verdicts[:1])))
    return Coalesce("detection__confirmed", inherited_verdict)


def _select_first_duplicate_declaration(survivor_field: str) -> Case:
    """Select when the outer incident's earliest duplicate was declared, or NULL if it has none."""
    duplicates = Incident.objects.filter(merged_into=OuterRef(survivor_field))
    declaration_times = duplicates.order_by("declared_at").values("declared_at")
    return Case(When(_match_survivors(survivor_field), then=Subquery(declaration_times[:1])))


def _has_earlier_run() -> Case:
    """Return whether another run of the outer run's incident was approved first. Uses the aliases of `select_runs`."""
    # `decided_at` is when the outer run, or its group, was approved. Runs of that same group do not count as earlier.
    is_ungrouped_or_in_earlier_group = Q(group=None) | Q(group__approved_at__lt=OuterRef("decided_at"))
    earlier_runs = _get_approved_rollbacks().filter(
        is_ungrouped_or_in_earlier_group, approved_at__lt=OuterRef("decided_at")
    )
    # Searching merged duplicates is slow, so do it only for incidents that have some.
    own_runs = earlier_runs.filter(incident=OuterRef("incident"))
    merged_runs = earlier_runs.filter(build_incident_filter(OuterRef("survivor_id")))
    return Case(When(_match_survivors("survivor_id"), then=Exists(merged_runs)), default=Exists(own_runs))


def _has_failed_follow_up() -> Case:
    """Return whether a post-rollback check failed for the outer run, or for any run in its group."""
    failed_follow_ups = FollowUpStage.objects.filter(state=StageState.FAILED)
    return Case(
        When(group=None, then=Exists(failed_follow_ups.filter(rollback=OuterRef("pk")))),
        default=Exists(failed_follow_ups.filter(rollback__group=OuterRef("group"))),
    )


def select_runs(selection: Selection) -> QuerySet[Rollback]:
    """Return the selected approved runs, with the aliases that the metrics read.

    The runs of a coordinated rollback take their times and outcome from their group. Callers must count it once.
    """
    ended_at = Case(When(group=None, then="finished_at"), default="group__finished_at")
    first_declared_at = Least("counted_at", _select_first_duplicate_declaration("survivor_id"))
    runs: QuerySet[Any] = (
        _get_approved_rollbacks()
        .filter(organisation=selection.organisation)
        .alias(decided_at=Coalesce("group__approved_at", "approved_at"), end_state=Coalesce("group__state", "state"))
        .alias(
            # The survivor is the run's incident, or the incident that it was merged into.
            survivor_id=select_survivor_field("id"),
            severity=select_survivor_field("severity"),
            counted_at=select_survivor_field("declared_at"),  # decides the reporting period that the run counts in
        )
        .alias(
            time_to_decide=F("decided_at") - first_declared_at,
            time_to_recover=ended_at - F("decided_at"),
            has_earlier_run=_has_earlier_run(),
            follow_up_failed=_has_failed_follow_up(),
        )
    )

    if selection.incident:
        runs = runs.filter(build_incident_filter(selection.incident))
    else:
        runs = _filter_by_selection(runs, selection)
    if selection.severity:
        runs = runs.filter(severity=selection.severity)
    if selection.playbook:
        runs = runs.filter(revision__playbook__slug=selection.playbook)
    return runs


SUCCEEDED = Q(end_state=RollbackState.SUCCEEDED)
HAS_STARTED = Q(first_call_at__isnull=False) | Q(group__current_stage__gt=0)
FINISHED = SUCCEEDED | Q(end_state=RollbackState.FAILED) | (Q(end_state=RollbackState.CANCELLED) & HAS_STARTED)
METRIC_SOURCES: dict[str, MetricSource] = {
    TIME_TO_DETECTION.name: MetricSource(select_incidents, Q(time_to_detect__gt=MIN_DETECTION_TIME), "time_to_detect"),
    TIME_TO_DECISION.name: MetricSource(
        select_runs, Q(has_earlier_run=False, time_to_decide__gte=ZERO_DURATION), "time_to_decide"
    ),
    TIME_TO_ROLLBACK.name: MetricSource(
        select_runs, SUCCEEDED & Q(time_to_recover__gte=ZERO_DURATION), "time_to_recover"
    ),
    TOTAL_DURATION.name: MetricSource(select_incidents, Q(time_to_close__gte=ZERO_DURATION), "time_to_close"),
    FALSE_ALARM_RATE.name: MetricSource(
        select_incidents, Q(is_true_positive__isnull=False), match_filter=Q(is_true_positive=False)
    ),
    SUCCESS_RATE.name: MetricSource(select_runs, FINISHED, match_filter=SUCCEEDED & Q(follow_up_failed=False)),
    LOSS_RATE.name: MetricSource(select_runs, FINISHED, match_filter=Q(any_data_lost=True)),
    AFFECTED_USERS.name: MetricSource(
        select_incidents, Q(affected_users_percent__isnull=False), "affected_users_percent", output_field=FloatField
    ),
}


def aggregate_metrics(selection: Selection, *groupings: str) -> dict[str, dict[GroupKey, dict[str, MetricStats]]]:
    """Return `{grouping: {group: {metric name: stats}}}`, such as the stats for each month or each service.

    The totals are under `[OVERALL][OVERALL]`. Percentiles are computed in Python so that each incident and rollback is
    read once; Postgres would need a query per grouping.
    """
    stats: dict[str, dict[GroupKey, dict[str, MetricStats]]] = {
        grouping: defaultdict(dict) for grouping in (OVERALL, *groupings)
    }
    groupings = tuple(dict.fromkeys(groupings))  # without duplicates
    # One query reads all the incident metrics, and another all the rollback metrics.
    for get_rows in (select_incidents, select_runs):
        sources = {name: source for name, source in METRIC_SOURCES.items() if source.get_rows is get_rows}
        rows = _load_metric_rows(selection, sources, groupings, is_incident=get_rows is select_incidents)
        stats[OVERALL][OVERALL] |= _compute_group_stats(sources, rows)
        first_group_column = len(sources)  # the group keys follow the metric values
        for column, grouping in enumerate(groupings, start=first_group_column):
            for group, group_rows in _group_by_column(rows, column).items():
                stats[grouping][group] |= _compute_group_stats(sources, group_rows)
    return stats


def _load_metric_rows(
    selection: Selection, sources: dict[str, MetricSource], groupings: Sequence[str], *, is_incident: bool
) -> Sequence[Sequence[object]]:
    """Return a row per incident or run: a value for each metric, a key for each grouping, and an ID to count it by."""
    value_columns = [_build_value_expression(source) for source in sources.values()]
    group_columns = [_get_group_expression(selection, grouping, is_incident=is_incident) for grouping in groupings]
    queryset: QuerySet[Incident] | QuerySet[Rollback]
    case_id: F | Coalesce
    if is_incident:
        queryset = select_incidents(selection)
        case_id = F("pk")
    else:
        queryset = _alias_data_loss(select_runs(selection))
        case_id = Coalesce("group_id", "pk", output_field=UUIDField())  # coordinated runs count as one rollback
    return list(queryset.order_by().values_list(*value_columns, *group_columns, case_id))


def _compute_group_stats(sources: dict[str, MetricSource], rows: Sequence[Sequence[object]]) -> dict[str, MetricStats]:
    """Return the stats by metric name. Each row starts with one value per metric in `sources`.

    A row ends with its case ID, which identifies the incident or rollback. Rows with the same case ID count once.
    """
    if not rows:
        return {}
    rows_by_case_id = {row[-1]: row for row in rows}
    stats = {}
    for column, (name, source) in enumerate(sources.items()):
        values = [row[column] for row in rows_by_case_id.values()]
        stats[name] = _compute_stats(source, values)
    return stats


def select_cases(selection: Selection, metric: Metric, missed_target: float | None = None) -> QuerySet[Any]:
    """Return the incidents or runs behind a metric. With `missed_target`, return only those that miss that target."""
    source = METRIC_SOURCES[metric.name]
    rows = source.get_rows(selection).filter(source.case_filter)
    if metric is LOSS_RATE:
        rows = _alias_data_loss(rows)  # this metric's filter refers to the alias
    is_rollback_metric = source.get_rows is select_runs
    if is_rollback_metric:  # the runs of a group are one rollback, so list only the first
        earlier_members = select_runs(selection).filter(group=OuterRef("group"), number__lt=OuterRef("number"))
        rows = rows.filter(Q(group=None) | ~Exists(earlier_members)).select_related(
            "incident__service", "incident__merged_into__service", "group"
        )
    else:
        rows = rows.select_related("service")

    ratio_numerator = source.match_filter  # None unless the metric is a ratio
    if ratio_numerator is not None:
        return _select_ratio_cases(rows, metric, ratio_numerator, only_misses=missed_target is not None)
    return _select_measured_cases(rows, source, missed_target)


def _select_ratio_cases(rows: QuerySet[Any], metric: Metric, numerator: Q, *, only_misses: bool) -> QuerySet[Any]:
    """Annotate each row with `is_in_numerator`."""
    rows = rows.annotate(is_in_numerator=ExpressionWrapper(numerator, BooleanField()))
    if not only_misses:
        return rows
    if metric.higher_is_better:  # the numerator counts successes, so the misses are the other rows
        return rows.filter(is_in_numerator=False)
    return rows.filter(is_in_numerator=True)  # the numerator counts failures


def _select_measured_cases(rows: QuerySet[Any], source: MetricSource, target: float | None) -> QuerySet[Any]:
    """Annotate each row's duration or percentage as `measurement`. With a target, keep only the rows that exceed it."""
    rows = rows.annotate(measurement=F(source.value_field))
    if target is None:
        return rows
    threshold = timedelta(minutes=target) if source.output_field is DurationField else target
    return rows.filter(measurement__gt=threshold)


def _alias_data_loss(runs: QuerySet[Rollback]) -> QuerySet[Rollback]:
    """Add the alias `any_data_lost`: whether the run, or any of `runs` in the same group, lost data."""
    runs = alias_lost_data(runs)
    lossy_groups = runs.filter(Q(lost_data=True), group__isnull=False).values("group")
    has_loss = Q(lost_data=True) | Q(group__in=lossy_groups)
    return runs.alias(any_data_lost=Case(When(has_loss, then=True), default=False))


def _get_approved_rollbacks() -> QuerySet[Rollback]:
    return Rollback.objects.with_purpose(RunPurpose.ROLL_BACK).filter(approved_at__isnull=False)


def _filter_by_selection(rows: QuerySet[Row], selection: Selection) -> QuerySet[Row]:
    start, end = selection.bounds
    rows = filter_by_visibility(rows, selection.visibility).filter(Q(counted_at__gte=start, counted_at__lt=end))
    if selection.service:
        rows = rows.filter(service__slug__or_former=selection.service)
    is_non_production = non_production_filter("environment__")
    if selection.is_non_production:
        return rows.filter(is_non_production)
    return rows.exclude(is_non_production)


def _get_group_expression(selection: Selection, grouping: str, *, is_incident: bool) -> F | TruncMonth:
    """Return the query expression that groups incident or rollback rows by `grouping`."""
    expressions: dict[str, F | TruncMonth] = {
        MONTH: TruncMonth("counted_at", tzinfo=selection.zone),
        SERVICE: F("service__slug"),
        SEVERITY: F("severity"),
        PLAYBOOK: F("playbook" if is_incident else "revision__playbook__slug"),
    }
    return expressions[grouping]


def _normalise_group(group: datetime | str | None) -> GroupKey:
    """Convert a month's timestamp to a date, and a null playbook (an incident without a rollback) to ""."""
    return group.date() if isinstance(group, datetime) else group or ""


def _group_by_column(rows: Iterable[Sequence[Any]], column: int) -> dict[GroupKey, list[Sequence[Any]]]:
    groups = defaultdict(list)
    for row in rows:
        groups[row[column]].append(row)
    return {_normalise_group(group): group_rows for group, group_rows in groups.items()}


def _build_value_expression(source: MetricSource) -> Case:
    """Return an SQL expression for a row's value in a metric, which is NULL unless the row passes `case_filter`.

    For a ratio, which has a `match_filter`, the value is a boolean: whether the row is in the numerator.
    """
    if source.match_filter is None:
        return Case(When(source.case_filter, then=F(source.value_field)), output_field=source.output_field())
    return Case(When(source.case_filter & source.match_filter, then=True), When(source.case_filter, then=False))


def _compute_stats(source: MetricSource, outcomes: Iterable[Any]) -> MetricStats:
    """Aggregate one metric's values. None marks a row to which the metric does not apply."""
    sorted_values = sorted(outcome for outcome in outcomes if outcome is not None)
    if not sorted_values:
        return MetricStats()
    if source.match_filter is not None:  # a ratio, whose values are booleans
        return MetricStats(len(sorted_values), matching=sorted_values.count(True))
    return MetricStats(len(sorted_values), median=_percentile(sorted_values, 0.5), p90=_percentile(sorted_values, 0.9))


def _percentile(sorted_values: Sequence[Value], fraction: float) -> Value:
    """Return the percentile at `fraction` (0 to 1), with linear interpolation."""
    rank = fraction * (len(sorted_values) - 1)
    lower = sorted_values[floor(rank)]
    upper = sorted_values[ceil(rank)]
    return lower + (upper - lower) * (rank - floor(rank))
