"""An incident's error rate chart and key readings from the external probe, annotated with events."""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Any

from django.db.models import Case, DateTimeField, F, Func, OuterRef, Q, Subquery, TextField, UUIDField, When
from django.db.models.functions import Cast
from django.utils import timezone

from apps.core.database_functions import database_function
from apps.deployments.models import Deployment
from apps.health.readings import Point, Readings, exceeds_threshold, get_error_rate_series, get_readings
from apps.health.source_changes import get_error_threshold_at
from apps.incidents import events as incident_events
from apps.incidents.duplicates import build_incident_filter
from apps.incidents.models import Incident
from apps.incidents.suspects import get_go_live
from apps.rollbacks import events
from apps.rollbacks.models import Rollback
from apps.timeline.models import Event

LEAD_IN = timedelta(minutes=30)  # time shown before the incident began
RELEASE_LEAD_IN = timedelta(minutes=10)
MAX_RELEASE_AGE = timedelta(hours=2)  # reaching back further would compress a new incident into one point
MAX_CHART_SPAN = timedelta(days=7)
MAX_MARKERS = 12


@dataclass(frozen=True)
class MarkerStyle:
    """How an event kind is marked in the chart.

    External readers see the marker only if it has an `external_label`. For other readers, `time_query` replaces the
    event's time, and hides the marker while it is null.
    """

    label: str
    dotted: bool = False
    external_label: str = ""
    time_query: Subquery | None = None


@dataclass(frozen=True)
class ChartData:
    """The data for the chart. Field names match the arguments of the `error_chart` tag."""

    points: list[Point]
    marks: list[dict[str, Any]]
    limit: float
    now: datetime
    readings: Readings = field(default_factory=Readings)

    @property
    def is_failing(self) -> bool:
        """True if the current error rate exceeds the threshold."""
        return exceeds_threshold(self.readings, self.limit)

    @property
    def ends_with_reading(self) -> bool:
        """True if the last point is the current reading. A resolved incident's chart ends earlier."""
        return _ends_at(self.points, self.readings.at)


# When the run of an audit event sent its first request. A run can start and then send nothing.
FIRST_CALL_TIME = Subquery(
    Rollback.objects.filter(pk=Cast(OuterRef("subject_id"), UUIDField())).values("first_call_at")
)
MARKER_STYLES = {
    incident_events.DECLARED.name: MarkerStyle("Declared", external_label="Detected"),
    events.APPROVED.name: MarkerStyle("Approved", external_label="Rollback approved"),
    events.RUN_STARTED.name: MarkerStyle(
        "Rollback sent", dotted=True, external_label="Rolling back", time_query=FIRST_CALL_TIME
    ),
    events.SUCCEEDED.name: MarkerStyle("Completed", external_label="Completed"),
}


def build_chart(
    incident: Incident,
    suspect: Deployment | None = None,
    now: datetime | None = None,
    *,
    external: bool = False,
    has_runs: bool = True,
    run: Rollback | None = None,
) -> ChartData:
    """Return the data for an incident's error rate chart, with markers for the release and events. Four queries.

    `suspect` is the release suspected of causing the incident, which is not named for `external` readers.
    `now` can move the end of the chart into the past. `has_runs=False` saves a query if the incident has no rollbacks.
    With `run`, the incident's other runs are not marked, so that they cannot displace its labels.
    """
    current_time = timezone.now()
    as_of = min(now, current_time) if now else current_time
    chart_end = min(as_of, incident.resolved_at) if incident.resolved_at else as_of
    go_live = get_go_live(suspect, incident.started_at) if suspect else None
    released_at = go_live.at if go_live and go_live.is_known else None
    chart_start = _get_chart_start(incident, released_at, chart_end)

    environment = incident.environment
    threshold = get_error_threshold_at(environment, incident.resolved_at)
    points = get_error_rate_series(environment, chart_start, chart_end)
    metrics = get_readings(environment, released_at, as_of)
    if metrics.at and _ends_at(points, metrics.at):
        # The series is downsampled, but its last point must show the exact latest measurement.
        points[-1] = (metrics.at, metrics.error_percent)

    if has_runs:
        markers = _build_markers(incident, external, run)
    else:
        markers = [_build_marker(incident_events.DECLARED.name, incident.declared_at, external)]
    is_release_in_range = released_at is not None and released_at >= chart_start
    if suspect and go_live and is_release_in_range:
        # "rest" is the text that follows the version in the marker's label.
        labels = {"label": "Deployed"} if external else {"label": suspect.version, "rest": go_live.label}
        markers.insert(0, {"at": released_at, "kind": "deployed", **labels})
    return ChartData(points, markers, threshold, chart_end, metrics)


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


def _build_markers(incident: Incident, external: bool, run: Rollback | None) -> list[dict[str, object]]:
    """Return chart markers for the incident's latest notable events, oldest first. `external` readers see fewer."""
    marked_at: F | Func
    if external:
        styles = {kind: style for kind, style in MARKER_STYLES.items() if style.external_label}
        marked_at = F("occurred_at")
    else:
        styles = MARKER_STYLES
        marked_at = _build_marker_time()  # for some event kinds, this differs from `occurred_at`

    # Omit a coordinated rollback's runs in other environments, because they cannot affect this chart.
    other_runs = incident.rollbacks.exclude(group=None).exclude(environment=incident.environment_id)
    other_run_ids = other_runs.values_list(Cast("pk", TextField()))
    # From incidents that were merged into this one, mark only the events of their runs in this environment.
    in_incident_or_duplicates = build_incident_filter(incident.pk)
    local_runs = Rollback.objects.filter(in_incident_or_duplicates, environment=incident.environment_id)
    is_about_local_run = Q(subject_id__in=local_runs.values_list(Cast("pk", TextField())))
    is_marked = Q(incident=incident) | is_about_local_run
    if run:
        is_marked = Q(incident=incident, kind=incident_events.DECLARED.name) | Q(subject_id=str(run.pk))
    latest_events = (
        Event.objects.filter(in_incident_or_duplicates, is_marked, kind__in=styles)
        .exclude(subject_id__in=other_run_ids)
        .annotate(marked_at=marked_at)
        .filter(marked_at__isnull=False)
        .order_by("-marked_at")
        .values_list("kind", "marked_at")[:MAX_MARKERS]
    )
    return [_build_marker(kind, at, external) for kind, at in reversed(list(latest_events))]


@database_function(Event, DateTimeField())
def _build_marker_time() -> Case:
    """Return an event's time on the chart. "Rollback sent" uses the run's first provider call, if there was one."""
    overrides = [When(kind=kind, then=style.time_query) for kind, style in MARKER_STYLES.items() if style.time_query]
    return Case(*overrides, default=F("occurred_at"), output_field=DateTimeField())


def _build_marker(kind: str, at: datetime, external: bool) -> dict[str, object]:
    style = MARKER_STYLES[kind]
    return {"at": at, "dotted": style.dotted, "kind": kind, "label": style.external_label if external else style.label}
