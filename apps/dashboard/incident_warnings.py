"""The warnings in the incident page's banner."""

from __future__ import annotations

from dataclasses import dataclass, field

from apps.accounts.models import Person
from apps.approvals.requests import list_person_names
from apps.dashboard.situation import Situation
from apps.dashboard.unconfirmed_change import UnconfirmedChange, find_unconfirmed_change
from apps.incidents.follow_ups import get_acknowledgements
from apps.incidents.lifecycle import list_merge_suggestions
from apps.incidents.models import Incident
from apps.incidents.page import DependencyStatus, list_failing_dependencies
from apps.paging.status import PagingStatus, list_unacknowledged
from apps.releases.still_running import StillRunningWarning
from apps.rollbacks.models import Rollback
from apps.rollbacks.outcomes import has_later_release, list_still_running
from apps.rollbacks.states import StageState


@dataclass
class IncidentWarnings:
    """What a responder must know besides the next decision. False if there is nothing."""

    paging_statuses: list[PagingStatus] = field(default_factory=list)
    other_runs: list[Rollback] = field(default_factory=list)  # unfinished, but not in the first panel
    runs_with_failed_checks: list[Rollback] = field(default_factory=list)
    needs_confirmation: bool = False
    unconfirmed_change: UnconfirmedChange | None = None
    may_confirm_resolution: bool = False  # offered in the menu, not the banner
    live_problem: str = ""  # in the host's own words
    unacknowledged_names: list[str] = field(default_factory=list)
    still_running: list[StillRunningWarning] = field(default_factory=list)
    failing_dependencies: list[DependencyStatus] = field(default_factory=list)
    merge_suggestions: list[Incident] = field(default_factory=list)

    def __bool__(self) -> bool:
        return any(value for name, value in vars(self).items() if name != "may_confirm_resolution")

    @property
    def is_critical(self) -> bool:
        return bool(self.live_problem) or any(status.is_exhausted for status in self.paging_statuses)


def load_warnings(situation: Situation, person: Person) -> IncidentWarnings:
    """Return the warnings for the incident page's banner that `person` may see."""
    incident = situation.incident
    related_rows = situation.related_rows  # precomputed flags, used to skip queries that would find nothing
    has_several_environments = bool(incident.additional_environments)
    warnings = IncidentWarnings(
        other_runs=situation.other_runs,
        runs_with_failed_checks=[] if incident.resolved_at else _list_runs_with_failed_checks(situation),
        live_problem="" if incident.resolved_at else incident.environment.live_problem,
        needs_confirmation=incident.needs_confirmation and not incident.resolved_at,
    )
    # These two flags cover only the primary service or environment, so they cannot rule out rows in the others.
    if related_rows.has_still_running_releases or has_several_environments:
        warnings.still_running = list_still_running(incident, person)
    if related_rows.has_overlapping_incidents or has_several_environments:
        warnings.merge_suggestions = list_merge_suggestions(incident, person)
    if related_rows.has_retained_assessments:
        change = find_unconfirmed_change(incident, person)
        if incident.resolved_at:  # it only matters to a later proposal, which explains its own approvers
            warnings.may_confirm_resolution = change is not None and change.may_confirm
        else:
            warnings.unconfirmed_change = change
    if related_rows.has_open_pages:
        warnings.paging_statuses = list_unacknowledged(incident, person)
    if related_rows.has_pending_acknowledgements:
        warnings.unacknowledged_names = list_person_names(get_acknowledgements(incident).filter(acknowledged_at=None))
    if related_rows.has_internal_dependencies and not incident.resolved_at:
        warnings.failing_dependencies = list_failing_dependencies(incident, person)
    return warnings


def _list_runs_with_failed_checks(situation: Situation) -> list[Rollback]:
    """Return the runs whose follow-up checks failed, unless the page has their panel or another release followed."""
    runs = [run for run in situation.runs if run.approved_at and (run.group_id or run != situation.current_run)]
    failed = [run for run in runs if any(stage.state == StageState.FAILED for stage in run.stages.all())]
    return [run for run in failed if not has_later_release(run)]
