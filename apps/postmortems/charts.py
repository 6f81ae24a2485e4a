"""A post-mortem's error rate charts, one for each affected environment that has data."""

from __future__ import annotations

from dataclasses import asdict, dataclass
from datetime import datetime
from uuid import UUID

from pydantic import TypeAdapter

from apps.accounts.permissions import filter_by_visibility
from apps.deployments.models import Environment
from apps.health.samples import Point
from apps.incidents.duplicates import build_incident_filter
from apps.incidents.events import RESOLVED
from apps.incidents.impact import focus_on_environment, get_environments
from apps.incidents.models import Incident
from apps.postmortems.causes import list_failed
from apps.postmortems.models import ErrorRateArchive, PostmortemRevision, ReviewSnapshot
from apps.rollbacks.progress import build_chart
from apps.timeline.consumers import event_handler
from apps.timeline.models import Event


@dataclass(frozen=True)
class ChartMarker:
    at: datetime
    label: str
    rest: str = ""
    dotted: bool = False
    until: datetime | None = None


@dataclass(frozen=True)
class EnvironmentChart:
    """One environment's chart. The field names are stored in `ReviewSnapshot.charts`."""

    environment_id: UUID
    environment_name: str
    points: list[Point]
    markers: list[ChartMarker]
    threshold: float
    ends_at: datetime

    @property
    def events(self) -> list[dict[str, object]]:
        """The markers, as the `error_chart` tag takes them."""
        return [asdict(marker) for marker in self.markers]


CHARTS_JSON = TypeAdapter(list[EnvironmentChart])
MARKERS_JSON = TypeAdapter(list[ChartMarker])
SERIES_JSON = TypeAdapter(dict[UUID, list[Point]])


def get_charts(incident: Incident, revision: PostmortemRevision) -> list[EnvironmentChart]:
    """Return the charts as they were reviewed or, for a draft, as they are now."""
    snapshot = ReviewSnapshot.objects.filter(revision=revision).first()
    if snapshot is None or snapshot.charts is None:
        return build_charts(incident)
    charts = CHARTS_JSON.validate_python(snapshot.charts)
    # Access to the incident does not cover an environment that was removed from it after the review.
    environments = Environment.objects.filter(pk__in=[chart.environment_id for chart in charts])
    visible_ids = set(filter_by_visibility(environments, incident.viewer_visibility).values_list("pk", flat=True))
    return [chart for chart in charts if chart.environment_id in visible_ids]


def build_charts(incident: Incident) -> list[EnvironmentChart]:
    """Build the charts from the samples, and from the archives where the samples have been deleted."""
    archives = ErrorRateArchive.objects.filter(build_incident_filter(incident.pk)).order_by("-incident__started_at")
    archived_series = [SERIES_JSON.validate_python(archive.series) for archive in archives]
    charts = []
    for environment in get_environments(incident):
        focused = focus_on_environment(incident, environment)
        chart = build_chart(focused, focused.suspect or next(iter(list_failed(focused)), None))
        points = chart.points
        for series in archived_series:
            points = _extend(points, [(at, rate) for at, rate in series.get(environment.pk, []) if at <= chart.now])
        if any(rate is not None for _, rate in points):
            markers = MARKERS_JSON.validate_python(chart.marks)
            charts.append(EnvironmentChart(environment.pk, str(environment), points, markers, chart.limit, chart.now))
    return charts


def _extend(points: list[Point], archived: list[Point]) -> list[Point]:
    """Add the archived points from before and after `points`. Series that do not overlap are not joined by a line."""
    if not points or not archived:
        return points or archived
    (start, _), (end, _) = points[0], points[-1]
    earlier = [(at, rate) for at, rate in archived if at < start]
    later = [(at, rate) for at, rate in archived if at > end]
    if earlier == archived:
        earlier.append((start, None))
    elif later == archived:
        later.insert(0, (end, None))
    return [*earlier, *points, *later]


def archive_error_rates(incident: Incident) -> None:
    if series := {chart.environment_id: chart.points for chart in build_charts(incident)}:
        ErrorRateArchive.objects.update_or_create(
            organisation_id=incident.organisation_id,
            incident=incident,
            defaults={"series": SERIES_JSON.dump_python(series, mode="json")},
        )


@event_handler("archive error rates", RESOLVED)
def archive_on_resolution(event: Event) -> None:
    """A post-mortem may be started after the samples have been deleted."""
    if event.incident:
        archive_error_rates(event.incident)
