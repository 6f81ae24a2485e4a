"""View model of an incident's stakeholder status page: summary, affected components and updates.

It uses only the incident's public fields, external updates, milestones and the external probe. Notes, summaries and
reasons are never read, and no release is named.
"""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass
from datetime import datetime, timedelta
from itertools import takewhile
from typing import NamedTuple
from uuid import UUID

from django.db.models import Q
from django.utils import timezone

from apps.deployments.models import Deployment
from apps.health.samples import FailureRate, get_failure_rates
from apps.incidents.causes import get_present_failure, list_causes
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
from apps.incidents.states import IncidentState, with_survivor_state
from apps.rollbacks.progress import ChartData, build_chart
from apps.status_pages.models import Update
from apps.status_pages.status_labels import ENDED_WHILE_FAILING, FAILED_CHECKS, PARTS, STAGES
from apps.status_pages.updates.instructions import Notices, append_notices, collect_notices, get_instructing_updates
from apps.status_pages.updates.measured_impact import WORST_FIRST, apply_error_rates
from apps.status_pages.updates.milestones import (
    RESOLUTIONS,
    SETBACKS,
    Milestone,
    list_merged_milestones,
    list_milestones,
    list_runs,
)
from apps.status_pages.updates.run_status import describe_maintenance_mode, describe_phase
from apps.timeline.models import Visibility

BAR_COUNT = 30
OUTAGE_STATES = ("major_outage", "partial_outage")
# The milestones whose sentence says more than their heading.
EXPLAINED_MILESTONES = ("next_stage", "resolved_while_failing", "merged")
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

    environment_id: UUID
    name: str
    components: list[str]
    state: str
    segments: list[ImpactSegment]
    start: datetime
    end: datetime
    is_failing: bool  # the synthetic checks exceed their threshold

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
    duration: timedelta | None = None  # of a finished run
    author_name: str | None = None


class Stage(NamedTuple):
    """A segment of the stage line."""

    label: str
    is_past: bool
    is_current: bool


@dataclass(frozen=True)
class IncidentStatus:
    """Everything shown on an incident's status page."""

    incident: Incident
    phase_text: str
    maintenance_text: str
    has_setback: bool
    impacts: list[ServiceImpact]
    chart: ChartData
    updates: list[Update]  # those that someone wrote
    resolution: Update | None  # the written one, while the incident is resolved
    notices: Notices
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
    def stages(self) -> list[Stage]:
        labels = list(dict.fromkeys(STAGES.values()))
        current = labels.index(STAGES[self.incident.state])
        return [Stage(label, index < current, index == current) for index, label in enumerate(labels)]

    @property
    def entries(self) -> list[TimelineEntry]:
        """The timeline without the written resolution, which leads the page."""
        if self.resolution is None:
            return self.timeline
        return [entry for entry in self.timeline if entry.anchor != _get_anchor(self.resolution)]

    @property
    def current_anchor(self) -> str:
        """The anchor of the latest update, unless it is out of date."""
        return _get_anchor(self.latest_update) if self.latest_update and not self.needs_phase_text else ""

    @property
    def needs_phase_text(self) -> bool:
        """True if no update describes the current phase, or if the recovery has stalled."""
        if self.incident.resolved_at:
            return self.has_setback or self.resolution is None
        return self.has_setback or self.latest_update is None or self.latest_update.phase != self.incident.state

    @property
    def worst_state(self) -> str:
        return min((impact.state for impact in self.impacts), key=WORST_FIRST.index)

    @property
    def impact_text(self) -> str:
        """Says that checks have failed, and where if several services are affected."""
        names = ", ".join(impact.name for impact in self.impacts if impact.is_failing)
        return names and (f"{FAILED_CHECKS} ({names})" if len(self.impacts) > 1 else FAILED_CHECKS)

    @property
    def title(self) -> str:
        """The title of the browser tab."""
        return f"{self.phase_label if self.incident.resolved_at else PARTS[self.worst_state]}: {self.incident.title}"

    @property
    def announcement(self) -> str:
        """What a screen reader says when the page changes."""
        update = self.resolution if self.incident.resolved_at else self.latest_update
        text = self.phase_text if self.needs_phase_text or update is None else update.text
        return append_notices(f"{self.title}. {text}", self.notices)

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
    readable_updates = list_readable_updates(incident, public=public, anonymous=anonymous)
    # A member also keeps the instructions of the duplicates in other environments that they can see.
    is_member_page = not (public or anonymous or incident.merged_into_id)
    notices = collect_notices(list(get_instructing_updates(incident)) if is_member_page else readable_updates)
    # The milestones already say what the portal's own updates do. A duplicate's resolution would wrongly suggest that
    # the surviving incident is resolved.
    survivor_id = incident.merged_into_id or incident.pk
    updates = [
        update
        for update in readable_updates
        if update.is_written and (update.phase != IncidentState.RESOLVED or update.incident_id == survivor_id)
    ]
    if survivor := incident.merged_into:
        runs = list_runs(incident)  # the survivor's may have started before the merge
        milestones = list_merged_milestones(incident, survivor, include_runs=not public)
        incident = with_survivor_state(incident, survivor)
    else:
        # Only signed-in readers also see the rollbacks of the duplicates that were merged into this incident.
        runs = list_runs(incident, include_duplicates=not anonymous)
        milestones = list_milestones(incident, runs, include_runs=not public)

    chart = build_chart(incident, _get_suspect_release(incident), now, external=True, has_runs=bool(runs or survivor))

    periods = list_visible_periods(incident)
    if public:
        periods = [period for period in periods if not period.is_internal]
    started_at = periods[0].since if periods else incident.started_at

    setback = _describe_setback(incident, milestones)  # such as a delayed or failed rollback
    timeline = _build_timeline(updates, milestones)
    next_update_at = incident.next_update_at if incident.state != IncidentState.RESOLVED else None
    return IncidentStatus(
        incident=incident,
        phase_text=setback or describe_phase(incident, () if public or survivor else runs),
        maintenance_text=describe_maintenance_mode(runs),
        has_setback=bool(setback),
        impacts=_list_impacts(incident, periods, _get_failure_rates(incident, chart, now), now),
        chart=chart,
        updates=updates,
        resolution=_find_resolution(updates, milestones) if incident.resolved_at else None,
        notices=notices,
        timeline=timeline if oldest_first else timeline[::-1],
        next_update_at=next_update_at,
        overdue=bool(next_update_at and next_update_at < now),
        started_at=started_at,
        since=find_current_start(periods) or started_at,  # when the current level of impact began
    )


def list_readable_updates(incident: Incident, *, public: bool = False, anonymous: bool = False) -> list[Update]:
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
    is_from_survivor = Q(incident=duplicate.merged_into_id, created_at__gte=duplicate.merged_at)
    return Q(incident=duplicate) | is_from_survivor


def _match_own_and_inherited_updates(incident: Incident, *, anonymous: bool) -> Q:
    """Match the incident's updates, and those that it inherits from the duplicates merged into it."""
    # A merge must not widen access: non-public updates need a signed-in reader and the same environment.
    is_readable = Q(audience=Visibility.PUBLIC)
    if not anonymous:
        is_readable |= Q(incident__environment=incident.environment_id)
    in_incident_or_duplicates = build_incident_filter(incident.pk)
    return in_incident_or_duplicates & (Q(incident=incident) | is_readable)


def _build_timeline(updates: list[Update], milestones: list[Milestone]) -> list[TimelineEntry]:
    """Merge updates and milestones, oldest first. A run has one entry, which shows its latest milestone.

    An update replaces the milestone directly before it, if both announce the same phase.
    """
    milestones_by_entry: dict[str | int, list[Milestone]] = {}
    for milestone in milestones:
        milestones_by_entry.setdefault(milestone.run_id or milestone.number, []).append(milestone)
    sources: list[Update | TimelineEntry] = [*map(_build_milestone_entry, milestones_by_entry.values()), *updates]
    timeline: list[TimelineEntry] = []
    for source in sorted(sources, key=lambda source: source.created_at):
        if isinstance(source, TimelineEntry):
            timeline.append(source)
            continue
        if timeline and timeline[-1].milestone == source.phase:
            timeline.pop()
        timeline.append(
            TimelineEntry(
                anchor=_get_anchor(source),
                label=STAGES[source.phase],
                text=source.text,
                created_at=source.created_at,
                corrected_at=source.corrected_at,
                author_name=source.author_name,
            )
        )
    return timeline


def _get_anchor(update: Update) -> str:
    return f"update-{update.pk}"


def _find_resolution(updates: list[Update], milestones: list[Milestone]) -> Update | None:
    """Return the update that announced the current resolution, not a follow-up. `updates` are oldest first."""
    reopenings = [milestone.created_at for milestone in milestones if milestone.name == "reopened"]
    current = [update for update in updates if not reopenings or update.created_at > reopenings[-1]]
    resolutions = list(takewhile(lambda update: update.phase == IncidentState.RESOLVED, reversed(current)))
    return resolutions[-1] if resolutions else None


def _build_milestone_entry(milestones: list[Milestone]) -> TimelineEntry:
    latest = milestones[-1]
    return TimelineEntry(
        anchor=f"milestone-{milestones[0].number}",
        label=latest.label,
        text=latest.text if latest.name in EXPLAINED_MILESTONES else "",
        created_at=latest.created_at,
        milestone=latest.name,
        duration=latest.duration,
    )


def _describe_setback(incident: Incident, milestones: list[Milestone]) -> str:
    """Describe a delayed or failed run, or a resolution while requests still failed. Empty if there is neither."""
    latest = milestones[-1] if milestones else None
    if incident.state == IncidentState.RESOLVED:
        if _was_resolved_while_failing(milestones):
            return ENDED_WHILE_FAILING
    elif latest and latest.name in SETBACKS:
        return latest.text
    return ""


def _was_resolved_while_failing(milestones: list[Milestone]) -> bool:
    resolutions = [milestone.name for milestone in milestones if milestone.name in RESOLUTIONS]
    return bool(resolutions) and resolutions[-1] == "resolved_while_failing"


def _get_suspect_release(incident: Incident) -> Deployment | None:
    """Return the release to mark on the chart, or None while the cause is still being investigated."""
    if incident.state == IncidentState.INVESTIGATING:
        return None
    causes = list_causes(incident.environment, get_present_failure(incident))
    return causes[0].deployment if causes else None


def _get_failure_rates(incident: Incident, chart: ChartData, now: datetime) -> dict[UUID, FailureRate]:
    """Return the error rates of an open incident's failing environments. The chart has read the primary one's."""
    if incident.resolved_at:
        return {}
    rates = get_failure_rates([row.environment for row in incident.additional_environments], now)
    if chart.readings.failure_rate:
        rates[incident.environment_id] = chart.readings.failure_rate
    return rates


def _list_impacts(
    incident: Incident, periods: list[ImpactPeriod], failure_rates: dict[UUID, FailureRate], now: datetime
) -> list[ServiceImpact]:
    """Return the status page's impact bar for each affected environment."""
    statuses = list_statuses(incident)
    affected_components = list_component_marks(incident)
    environment_counts = Counter(status.environment.service_id for status in statuses)
    bar_start = periods[0].since if periods else incident.started_at
    bar_end = min(now, incident.resolved_at + TIMELINE_PADDING) if incident.resolved_at else now
    impacts = []
    for status, state, is_failing in apply_error_rates(statuses, failure_rates):
        service = status.environment.service
        is_service_name_unambiguous = environment_counts[service.pk] == 1 and status.environment.is_production
        name = service.name if is_service_name_unambiguous else str(status.environment)
        components = [
            format_component(component.name, impact)
            for component_service, component, impact in affected_components
            if component_service == service
        ]
        segments = _build_segments(status, periods, now)
        impacts.append(
            ServiceImpact(status.environment.pk, name, components, state, segments, bar_start, bar_end, is_failing)
        )
    return impacts


def _build_segments(status: EnvironmentStatus, periods: list[ImpactPeriod], now: datetime) -> list[ImpactSegment]:
    """Return the segments of one environment's impact bar, which is recovering from when a measured failure ended."""
    recovering_since = status.failure_ended_at if status.state in (RECOVERING, OPERATIONAL) else None
    segments: list[ImpactSegment] = []
    for period in periods:
        if period.environment_id != status.affected.environment_id:
            continue
        until = period.until or now
        if recovering_since is None or recovering_since > until:
            segments.append(ImpactSegment(period.impact, period.since, until))
            continue
        if period.since < recovering_since:
            segments.append(ImpactSegment(period.impact, period.since, recovering_since))
        segments.append(ImpactSegment(RECOVERING, max(period.since, recovering_since), until))
    return segments
