"""An incident's error rate chart and key readings from the external probe, annotated with events."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import datetime, timedelta
from operator import itemgetter
from typing import Any

from django.utils import timezone

from apps.deployments.models import Deployment, RunPurpose
from apps.health.definition import describe_paths, list_paths
from apps.health.samples import (
    Point,
    Readings,
    add_baseline,
    exceeds_threshold,
    get_error_rate_series,
    get_error_threshold_at,
    get_readings,
)
from apps.incidents import events as incident_events
from apps.incidents.causes import get_failure_start_before, get_go_live
from apps.incidents.duplicates import build_incident_filter
from apps.incidents.models import Incident
from apps.playbooks.definition import EffectKind, Operation
from apps.rollbacks import events
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes.effects import get_planned_effects
from apps.rollbacks.progress.maintenance import list_maintenance_intervals
from apps.rollbacks.states import RollbackState
from apps.timeline.event_kinds import EventKind

LEAD_IN = timedelta(minutes=30)  # time shown before the incident began
RELEASE_LEAD_IN = timedelta(minutes=10)
MAX_RELEASE_AGE = timedelta(hours=2)  # reaching back further would compress a new incident into one point
MAX_CHART_SPAN = timedelta(days=7)
MAX_MARKED_RUNS = 4
START_LABELS = {
    EffectKind.RELEASE: "Rollback sent",
    EffectKind.DATA: "Data change",
    EffectKind.CONFIGURATION: "Config change",
    EffectKind.BUILD: "Fix started",  # the first request can create a branch, long before any build
    EffectKind.FLAGS: "Flag change",
    EffectKind.OTHER: "Started",
}


@dataclass(frozen=True)
class ChartData:
    """The data for the chart. Field names match the arguments of the `error_chart` tag."""

    points: list[Point]
    marks: list[dict[str, Any]]
    limit: float
    now: datetime
    readings: Readings = field(default_factory=Readings)
    coverage: str = ""  # the paths that are monitored now

    @property
    def is_failing(self) -> bool:
        """True if the current error rate exceeds the threshold."""
        return exceeds_threshold(self.readings, self.limit)

    @property
    def is_calm(self) -> bool:
        """True if the error rate is being measured and has not exceeded the threshold in the chart's period."""
        is_measured = bool(self.points) and self.readings.error_percent is not None and not self.readings.stale
        return is_measured and all(percent is None or percent <= self.limit for _at, percent in self.points)

    @property
    def ends_with_reading(self) -> bool:
        """True if the last point is the current reading. A resolved incident's chart ends earlier."""
        return self.readings.error_percent is not None and _ends_at(self.points, self.readings.at)


def build_chart(
    incident: Incident,
    suspect: Deployment | None = None,
    now: datetime | None = None,
    *,
    external: bool = False,
    has_runs: bool = True,
    run: Rollback | None = None,
) -> ChartData:
    """Return the data for an incident's error rate chart, with markers for the release and events. Five queries.

    `suspect` is the release suspected of causing the incident, which is not named for `external` readers.
    `now` can move the end of the chart into the past. `has_runs=False` saves a query if no rollback has been approved.
    With `run`, the incident's other runs are not marked, so that they cannot displace its labels.
    """
    current_time = timezone.now()
    as_of = min(now, current_time) if now else current_time
    chart_end = min(as_of, incident.resolved_at) if incident.resolved_at else as_of
    failed_at = get_failure_start_before(incident, incident.environment_id, run.approved_at if run else None)
    go_live = get_go_live(suspect, failed_at) if suspect else None
    released_at = go_live.at if go_live and go_live.is_known else None
    chart_start = _get_chart_start(incident, released_at, chart_end)

    environment = incident.environment
    threshold = get_error_threshold_at(environment, incident.resolved_at)
    points = get_error_rate_series(environment, chart_start, chart_end)
    metrics = get_readings(environment, as_of)
    # An undo replaces a restored release, whose baseline dates from its first deployment and not from the rollback.
    if suspect and released_at and not (run and run.purpose is RunPurpose.UNDO):
        metrics = add_baseline(metrics, environment, suspect, released_at)
    if metrics.at and metrics.error_percent is not None and _ends_at(points, metrics.at):
        # The series is downsampled, but its last point must show the exact latest measurement.
        points[-1] = (metrics.at, metrics.error_percent)

    declared_label = "Detected" if external else "Declared"
    markers = [_build_marker(incident_events.DECLARED, incident.declared_at, declared_label)]
    runs = [run] if run else _list_marked_runs(incident) if has_runs else []
    for marked_run in runs:
        markers += _build_run_markers(marked_run, external=external, names_run=len(runs) > 1 and not external)
        markers += [
            {
                "at": interval.start,
                "until": interval.end,
                "dotted": False,
                "kind": "maintenance",
                "label": "Maintenance",
            }
            for interval in list_maintenance_intervals(marked_run, chart_end)
        ]
    markers.sort(key=itemgetter("at"))
    is_release_in_range = released_at is not None and released_at >= chart_start
    if suspect and go_live and is_release_in_range:
        # "rest" is the text that follows the version in the marker's label.
        labels = {"label": "Deployed"} if external else {"label": suspect.version, "rest": go_live.label}
        markers.insert(0, {"at": released_at, "kind": "deployed", **labels})
    return ChartData(points, markers, threshold, chart_end, metrics, describe_paths(list_paths(environment)))


def _get_chart_start(incident: Incident, released_at: datetime | None, chart_end: datetime) -> datetime:
    """Start shortly before the incident, or before the suspected release if that is recent."""
    chart_start = incident.started_at - LEAD_IN
    if released_at and incident.started_at - released_at <= MAX_RELEASE_AGE:
        chart_start = min(chart_start, released_at - RELEASE_LEAD_IN)
    return max(chart_start, chart_end - MAX_CHART_SPAN)


def _ends_at(points: list[Point], time: datetime | None) -> bool:
    if not points:
        return False
    last_time, _ = points[-1]
    return last_time == time


def _list_marked_runs(incident: Incident) -> list[Rollback]:
    """Return the latest approved runs of the incident and its duplicates in the chart's environment."""
    runs = Rollback.objects.filter(build_incident_filter(incident.pk), environment=incident.environment_id)
    approved = runs.filter(approved_at__isnull=False).select_related("plan", "organisation", "group")
    return list(approved.order_by("-approved_at")[:MAX_MARKED_RUNS])


def _build_run_markers(run: Rollback, *, external: bool, names_run: bool) -> list[dict[str, Any]]:
    """Mark the run's approval, its first request and its success. A run can start and then send nothing."""
    effects = get_planned_effects(run)
    effect = effects.release or effects.primary
    is_forward = effect is not None and effect.operation == Operation.ROLL_FORWARD
    if run.purpose is RunPurpose.UNDO:
        approved, started = "Undo approved", "Undoing rollback"
    elif not external:
        approved, started = "Approved", START_LABELS[effect.kind if effect else EffectKind.OTHER]
        started = "Roll-forward" if is_forward else started
    elif effects.release and not is_forward:
        approved, started = "Rollback approved", "Rolling back"
    else:
        approved, started = "Fix approved", "Fix started"
    milestones = [
        (events.APPROVED, run.approved_at, approved),
        (events.RUN_STARTED, run.first_call_at, started),
        (events.SUCCEEDED, run.finished_at if run.state == RollbackState.SUCCEEDED else None, "Completed"),
    ]
    return [
        _build_marker(kind, at, f"{run.group_or_self.reference} {label.lower()}" if names_run else label)
        for kind, at, label in milestones
        if at
    ]


def _build_marker(kind: EventKind, at: datetime, label: str) -> dict[str, Any]:
    return {"at": at, "dotted": kind == events.RUN_STARTED, "kind": kind.name, "label": label}
