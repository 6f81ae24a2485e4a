"""View model of an incident's stakeholder status page: summary, affected components and updates.

It uses only the incident's public fields, external updates, milestones and the external probe. Notes, summaries and
reasons are never read, and no release is named.
"""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass, replace
from datetime import datetime, timedelta

from django.db.models import Q
from django.utils import timezone

from apps.deployments.models import Deployment
from apps.incidents import events
from apps.incidents.duplicates import build_incident_filter
from apps.incidents.impact import (
    OPERATIONAL,
    RECOVERING,
    EnvironmentStatus,
    ImpactPeriod,
    find_current_start,
    format_component,
    list_component_marks,
    list_statuses,
    list_visible_periods,
)
from apps.incidents.models import Incident
from apps.incidents.page import format_error_rate, rank_suspects
from apps.incidents.states import IncidentState, with_survivor_state
from apps.rollbacks.progress import ChartData, build_chart
from apps.status_pages.models import Update
from apps.status_pages.status_labels import ENDED_WHILE_FAILING, STILL_OPEN
from apps.status_pages.updates.milestones import (
    RESOLUTIONS,
    SETBACKS,
    Milestone,
    list_merged_milestones,
    list_milestones,
    list_runs,
)
from apps.status_pages.updates.run_status import describe_maintenance_mode, describe_phase
from apps.timeline import entries
from apps.timeline.models import Event, Visibility

WORST_FIRST = ("major_outage", "partial_outage", "degraded", "recovering", "maintenance", "unknown", "working")
BAR_COUNT = 30
OUTAGE_STATES = ("major_outage", "partial_outage")
TIMELINE_PADDING = timedelta(minutes=2)


@dataclass(frozen=True)
class ImpactSegment:
    """A period in which an environment was not operational. `state` is a component state."""

    state: str
    since: datetime
    until: datetime


@dataclass(frozen=True)
class ServiceImpact:
    """An affected environment's current state, and its history from `start` to `end`."""

    name: str
    components: list[str]
    state: str
    segments: list[ImpactSegment]
    start: datetime
    end: datetime

    @property
    def bar_states(self) -> list[str]:
        """The worst state in each of BAR_COUNT equal intervals."""
        interval = (self.end - self.start) / BAR_COUNT
        bar_states = []
        for index in range(BAR_COUNT):
            since = self.start + index * interval
            until = since + interval
            states = [segment.state for segment in self.segments if segment.since <= until and segment.until >= since]
            bar_states.append(min(states, key=WORST_FIRST.index, default=OPERATIONAL))
        return bar_states


@dataclass(frozen=True)
class TimelineEntry:
    """A posted update or a milestone. `anchor` is its element id; `milestone` is empty for an update."""

    anchor: str
    label: str
    text: str
    created_at: datetime
    corrected_at: datetime | None = None
    milestone: str = ""


@dataclass(frozen=True)
class IncidentStatus:
    """Everything shown on an incident's status page."""

    incident: Incident
    impact_text: str
    phase_text: str
    maintenance_text: str
    has_setback: bool
    impacts: list[ServiceImpact]
    chart: ChartData
    updates: list[Update]
    timeline: list[TimelineEntry]
    next_update_at: datetime | None
    overdue: bool
    started_at: datetime  # of the first impact that the reader may see
    since: datetime  # the start of the current impact

    @property
    def latest_update(self) -> Update | None:
        return max(self.updates, key=lambda update: update.created_at, default=None)

    @property
    def phase_label(self) -> str:
        return str(IncidentState(self.incident.state).label)

    @property
    def other_entries(self) -> list[TimelineEntry]:
        """The timeline without the latest update, which the page shows first."""
        latest_anchor = f"update-{self.latest_update.pk}" if self.latest_update else ""
        return [entry for entry in self.timeline if entry.anchor != latest_anchor]

    @property
    def is_update_outdated(self) -> bool:
        """True if the latest update alone would mislead, because the phase has changed or the recovery has stalled."""
        if self.latest_update is None:
            return False
        return self.has_setback or self.latest_update.phase != self.incident.state

    @property
    def worst_state(self) -> str:
        return min((impact.state for impact in self.impacts), key=WORST_FIRST.index)

    @property
    def worst_impacts(self) -> list[ServiceImpact]:
        worst_state = self.worst_state
        return [impact for impact in self.impacts if impact.state == worst_state]

    @property
    def component_names(self) -> list[str]:
        return list(dict.fromkeys(name for impact in self.impacts for name in impact.components))


def build_status(
    incident: Incident,
    *,
    oldest_first: bool = False,
    public: bool = False,
    anonymous: bool = False,
    now: datetime | None = None,
) -> IncidentStatus:
    """Build the status page of an incident. Expects its service and environment to be loaded.

    `public` omits stakeholder updates and the progress of rollback runs. `anonymous` means that the reader came through
    a share link instead of signing in.

    If the incident was merged into another (the survivor), the page shows the survivor's state and its entries since
    the merge. It omits the survivor's title, components and earlier entries, which were never shared with this reader.
    """
    now = now or timezone.now()
    updates = _list_updates(incident, public=public, anonymous=anonymous)
    if survivor := incident.merged_into:
        runs = list_runs(incident)  # the survivor's may have started before the merge
        milestones = list_merged_milestones(incident, survivor, include_runs=not public)
        monitoring_started_at = _find_monitoring_start(survivor)
        incident = with_survivor_state(incident, survivor)
    else:
        # Only signed-in readers also see the rollbacks of the duplicates that were merged into this incident.
        runs = list_runs(incident, include_duplicates=not anonymous)
        milestones = list_milestones(incident, runs, include_runs=not public)
        monitoring_started_at = _find_monitoring_start(incident)

    chart = build_chart(incident, _get_suspect_release(incident), now, external=True)
    readings = chart.readings
    is_measured = readings.error_percent is not None and not readings.stale
    is_healthy = is_measured and not chart.is_failing and not readings.has_invalid_certificate
    show_error_rate = chart.is_failing and not incident.resolved_at

    periods = list_visible_periods(incident)
    if public:
        periods = [period for period in periods if not period.is_internal]
    started_at = periods[0].since if periods else incident.started_at

    setback = _describe_setback(incident, milestones)  # such as a delayed or failed rollback
    timeline = _build_timeline(updates, milestones)
    next_update_at = incident.next_update_at if incident.state != IncidentState.RESOLVED else None
    return IncidentStatus(
        incident=incident,
        impact_text=format_error_rate(readings.error_percent) if show_error_rate else "",
        phase_text=setback or describe_phase(incident, () if public or survivor else runs),
        maintenance_text=describe_maintenance_mode(runs),
        has_setback=bool(setback),
        impacts=_list_impacts(incident, periods, monitoring_started_at, now, is_primary_healthy=is_healthy),
        chart=chart,
        updates=updates,
        timeline=timeline if oldest_first else timeline[::-1],
        next_update_at=next_update_at,
        overdue=bool(next_update_at and next_update_at < now),
        started_at=started_at,
        since=find_current_start(periods) or started_at,  # when the current level of impact began
    )


def _list_updates(incident: Incident, *, public: bool, anonymous: bool) -> list[Update]:
    """Return the updates for the incident's status page, oldest first. `public` omits stakeholder updates."""
    if incident.merged_into_id:
        condition = _match_updates_of_duplicate(incident)
    else:
        condition = _match_own_and_inherited_updates(incident, anonymous=anonymous)
    audiences = [Visibility.PUBLIC] if public else [Visibility.PUBLIC, Visibility.STAKEHOLDER]
    return list(
        Update.objects.filter(condition, audience__in=audiences).select_related("author").order_by("created_at")
    )


def _match_updates_of_duplicate(duplicate: Incident) -> Q:
    """Match a merged incident's own updates, and the later ones of the incident that it was merged into."""
    # Its own "resolved" update would wrongly suggest that the surviving incident is resolved.
    is_own_progress = Q(incident=duplicate) & ~Q(phase=IncidentState.RESOLVED)
    is_from_survivor = Q(incident=duplicate.merged_into_id, created_at__gte=duplicate.merged_at)
    return is_own_progress | is_from_survivor


def _match_own_and_inherited_updates(incident: Incident, *, anonymous: bool) -> Q:
    """Match the incident's updates, and those that it inherits from the duplicates merged into it."""
    # A merge must not widen access: non-public updates need a signed-in reader and the same environment.
    is_readable = Q(audience=Visibility.PUBLIC)
    if not anonymous:
        is_readable |= Q(incident__environment=incident.environment_id)
    is_inherited = is_readable & ~Q(phase=IncidentState.RESOLVED)  # a duplicate's resolution does not apply here
    in_incident_or_duplicates = build_incident_filter(incident.pk)
    return in_incident_or_duplicates & (Q(incident=incident) | is_inherited)


def _build_timeline(updates: list[Update], milestones: list[Milestone]) -> list[TimelineEntry]:
    """Merge updates and milestones, oldest first. A resolution update replaces the milestone directly before it."""
    sources: list[Update | Milestone] = [*milestones, *updates]
    timeline: list[TimelineEntry] = []
    for source in sorted(sources, key=lambda source: source.created_at):
        if isinstance(source, Milestone):
            anchor = f"milestone-{source.number}"
            timeline.append(TimelineEntry(anchor, source.label, source.text, source.created_at, milestone=source.name))
            continue
        follows_resolved_milestone = bool(timeline) and timeline[-1].milestone == "resolved"
        if source.phase == IncidentState.RESOLVED and follows_resolved_milestone:
            timeline.pop()
        anchor = f"update-{source.pk}"
        timeline.append(TimelineEntry(anchor, source.phase_label, source.text, source.created_at, source.corrected_at))
    return timeline


def _describe_setback(incident: Incident, milestones: list[Milestone]) -> str:
    """Describe a delayed or failed run, or a resolution while requests still failed. Empty if there is neither."""
    latest = milestones[-1] if milestones else None
    if incident.state == IncidentState.RESOLVED:
        if _was_resolved_while_failing(milestones):
            return ENDED_WHILE_FAILING
    elif latest and latest.name in SETBACKS:
        return f"{latest.text} {STILL_OPEN}"
    return ""


def _was_resolved_while_failing(milestones: list[Milestone]) -> bool:
    resolutions = [milestone.name for milestone in milestones if milestone.name in RESOLUTIONS]
    return bool(resolutions) and resolutions[-1] == "resolved_while_failing"


def _get_suspect_release(incident: Incident) -> Deployment | None:
    """Return the release to mark on the chart, or None while the cause is still being investigated."""
    if incident.state == IncidentState.INVESTIGATING:
        return None
    return next((suspect.deployment for suspect in rank_suspects(incident)), None)


def _find_monitoring_start(incident: Incident) -> datetime | None:
    """Return when the incident last entered the monitoring state, or None if it did not before it was resolved."""
    starts = entries.filter_external(Event.objects.filter(incident=incident, kind=events.MONITORING_STARTED.name))
    latest = starts.order_by("seq").last()
    if latest is None:
        return None
    is_after_resolution = incident.resolved_at is not None and latest.occurred_at > incident.resolved_at
    return None if is_after_resolution else latest.occurred_at  # a resolution can be backdated


def _list_impacts(
    incident: Incident,
    periods: list[ImpactPeriod],
    monitoring_started_at: datetime | None,
    now: datetime,
    *,
    is_primary_healthy: bool,
) -> list[ServiceImpact]:
    """Return the status page's impact bar for each affected environment."""
    statuses = list_statuses(incident)
    affected_components = list_component_marks(incident)
    # Show recovery as soon as the error rate is healthy, even before the rollback ends. That rate is measured only
    # for the primary environment, so this applies only if no other is affected.
    is_recovering = incident.state == IncidentState.ROLLING_BACK and is_primary_healthy
    if is_recovering and len(statuses) == 1:
        [primary_status] = statuses
        still_shows_impact = not primary_status.is_mitigated
        if still_shows_impact:
            statuses = [replace(primary_status, state=RECOVERING)]

    environment_counts = Counter(status.environment.service_id for status in statuses)
    bar_start = periods[0].since if periods else incident.started_at
    bar_end = min(now, incident.resolved_at + TIMELINE_PADDING) if incident.resolved_at else now
    impacts = []
    for status in statuses:
        service = status.environment.service
        is_service_name_unambiguous = environment_counts[service.pk] == 1 and status.environment.is_production
        name = service.name if is_service_name_unambiguous else str(status.environment)
        components = [
            format_component(component.name, impact)
            for component_service, component, impact in affected_components
            if component_service == service
        ]
        segments = _build_segments(incident, status, periods, monitoring_started_at, now)
        impacts.append(ServiceImpact(name, components, status.state, segments, start=bar_start, end=bar_end))
    return impacts


def _build_segments(
    incident: Incident,
    status: EnvironmentStatus,
    periods: list[ImpactPeriod],
    monitoring_started_at: datetime | None,
    now: datetime,
) -> list[ImpactSegment]:
    """Return the segments of one environment's impact bar.

    If the environment is mitigated, the bar shows it as recovering from the time that monitoring started.
    """
    monitoring_since = None
    if incident.state in (IncidentState.MONITORING, IncidentState.RESOLVED) and status.is_mitigated:
        monitoring_since = monitoring_started_at

    segments: list[ImpactSegment] = []
    for period in periods:
        if period.environment_id != status.affected.environment_id:
            continue
        until = period.until or now
        if monitoring_since is None or monitoring_since > until:
            segments.append(ImpactSegment(period.impact, period.since, until))
            continue
        if period.since < monitoring_since:
            segments.append(ImpactSegment(period.impact, period.since, monitoring_since))
        segments.append(ImpactSegment(RECOVERING, max(period.since, monitoring_since), until))
    return segments
