"""An incident at a glance: what is broken, the suspect release, its rollbacks and the next decision."""

from __future__ import annotations

from dataclasses import dataclass, replace
from datetime import datetime
from functools import cached_property

from django.db.models import Count, Max, Q, prefetch_related_objects
from django.urls import reverse

from apps.accounts.models import Person
from apps.accounts.permission_codes import PROPOSE
from apps.accounts.permissions import may
from apps.dashboard.incident_advice import IncidentAdvisor
from apps.dashboard.next_step import NextStep, get_failed_check_step
from apps.dashboard.related_rows import RelatedRows, find_related_rows
from apps.deployments.models import ReleaseWindow, RunPurpose
from apps.deployments.scheduling import find_window
from apps.health.samples import Readings
from apps.health.status import Health, get_health
from apps.incidents.causes import Suspect, get_present_failure
from apps.incidents.impact import (
    AffectedNames,
    EnvironmentStatus,
    Recovery,
    get_affected_names,
    get_recovery,
    get_runs_with_duplicates,
    list_health,
    list_statuses,
)
from apps.incidents.models import Incident
from apps.incidents.states import IncidentState
from apps.playbooks.definition import EffectKind
from apps.releases.targets import TargetStatus
from apps.rollbacks import incident_progress
from apps.rollbacks.advice import Remedy, format_signals, list_remedies
from apps.rollbacks.diagnosis import list_signals
from apps.rollbacks.models import Rollback, RollbackGroup
from apps.rollbacks.outcomes import add_run_changes, get_effects, get_planned_effects, has_later_release
from apps.rollbacks.planning import Effects, RecentChanges, list_recent_changes
from apps.rollbacks.progress import ChartData, build_chart
from apps.rollbacks.states import RollbackState
from apps.status_pages.updates import get_updates
from apps.timeline.models import Visibility
from apps.web.decision_panel import Action, DecisionPanel, Link, Signal


@dataclass(frozen=True)
class EnvironmentRow:
    status: EnvironmentStatus
    health: Health
    live_fault: TargetStatus | None


@dataclass(frozen=True)
class UpdateSummary:
    """The number of status updates, and when each external audience last received one."""

    count: int
    stakeholders_updated_at: datetime | None
    public_updated_at: datetime | None


@dataclass(frozen=True)
class Situation:
    """The facts about an incident that was loaded with `with_related()`. Each is queried on first use."""

    incident: Incident
    person: Person | None = None
    advice_query: str = ""  # passes the declaration's triage answers on to “Compare options”

    @cached_property
    def related_rows(self) -> RelatedRows:
        return find_related_rows(self.incident)

    @cached_property
    def recent_changes(self) -> RecentChanges:
        return list_recent_changes(self.incident.environment, get_present_failure(self.incident))

    @cached_property
    def all_changes(self) -> RecentChanges:
        """`recent_changes` and the portal's own, which the page loads with its details."""
        return add_run_changes(self.recent_changes, self.incident)

    @property
    def may_restore_flags(self) -> bool:
        environment = self.incident.environment
        return bool(self.person and not environment.archived_at and may(self.person, PROPOSE, environment))

    @property
    def suspect(self) -> Suspect | None:
        """The deployment that most likely caused the incident, if any did."""
        return self.recent_changes.suspect

    @cached_property
    def release_window(self) -> ReleaseWindow | None:
        """The window in which the suspect was deployed."""
        return find_window(self.suspect.deployment) if self.suspect else None

    @cached_property
    def chart(self) -> ChartData:
        suspect = self.suspect.deployment if self.suspect else None
        return build_chart(self.incident, suspect, has_runs=self.related_rows.has_approved_runs)

    @cached_property
    def runs(self) -> list[Rollback]:
        """The visible runs of the incident and of its duplicates, newest first."""
        if not self.related_rows.has_runs:
            return []
        runs = get_runs_with_duplicates(self.incident)
        runs = runs.select_related("approval_request", "target", "environment__service", "group__joint_approval")
        newest_first = list(runs.order_by("-proposed_at"))
        prefetch_related_objects([run for run in newest_first if run.approved_at or run.finished_at], "stages")
        return newest_first

    @property
    def rollbacks(self) -> list[RollbackGroup | Rollback]:
        """The standalone and the coordinated rollbacks, newest first."""
        return list(dict.fromkeys(run.group_or_self for run in self.runs))

    @property
    def completed_run(self) -> Rollback | None:
        """The latest successful run in the primary environment, unless a later failure or release has outdated it."""
        for run in self.runs:
            if not run.purpose.affects_recovery:
                continue
            if run.state == RollbackState.SUCCEEDED and run.environment_id == self.incident.environment_id:
                is_replaced = not self.incident.resolved_at and has_later_release(run)
                return None if is_replaced or self._has_later_failure(run) else run
        return None

    @cached_property
    def completed_effects(self) -> Effects:
        return get_effects(self.completed_run) if self.completed_run else Effects()

    @cached_property
    def remedies(self) -> list[Remedy]:
        return list_remedies(self.incident.environment, self.person, self.incident)

    @cached_property
    def unfinished_runs(self) -> list[Rollback]:
        """One run per unfinished rollback or group: undos, then stopped ones, then approved ones, then the rest."""
        run_by_rollback = {run.group_or_self: run for run in self.runs if run.group_or_self.finished_at is None}
        approved_first = sorted(run_by_rollback.values(), key=lambda run: run.group_or_self.approved_at is None)
        stopped_first = sorted(approved_first, key=lambda run: run.group_or_self.state != RollbackState.NEEDS_OPERATOR)
        return sorted(stopped_first, key=lambda run: run.purpose is not RunPurpose.UNDO)

    @cached_property
    def worse_runs(self) -> list[Rollback]:
        """The runs that are making things worse and have no undo yet. Their panels come first."""
        undone_ids = {run.undoes_id for run in self.runs if run.finished_at is None and not run.is_outdated}
        return [run for run in self.runs if run.is_still_worse and run.pk not in undone_ids]

    @cached_property
    def current_run(self) -> Rollback | None:
        """The run to feature in the incident page's first panel, or None to show the recommended next step instead.

        An unfinished rollback takes priority. The latest finished one is shown only while it still needs a decision.
        """
        if open_runs := [run for run in self.unfinished_runs if not run.is_outdated]:
            return open_runs[0]
        is_mitigated = self.incident.state in (IncidentState.MONITORING, IncidentState.RESOLVED)
        if self.runs and self.runs[0].is_outdated and self.runs[0].incident_id == self.incident.pk and not is_mitigated:
            return self.runs[0]  # nothing has replaced it, and its panel offers to update it or propose it again
        run = incident_progress.select_latest_run(self.incident, self.runs)
        if run is None:
            return None
        rollback = run.group_or_self  # the group, if several environments were rolled back together
        has_ended_early = rollback.state in (RollbackState.FAILED, RollbackState.CANCELLED)
        was_aborted_after_approval = has_ended_early and rollback.approved_at
        if (
            was_aborted_after_approval
            and not self.incident.resolved_at
            and (run.group_id or not has_later_release(run))
        ):
            return run
        is_standalone_success = rollback.state == RollbackState.SUCCEEDED and run.group is None
        if not is_standalone_success or has_later_release(run):
            return None
        next_step_is_to_resolve = self.next.state == IncidentState.MONITORING
        return run if next_step_is_to_resolve else None  # its panel offers that too, and shows the data loss

    @property
    def approval_readings(self) -> Readings | None:
        """The chart's readings, if they are those that the panel of a run awaiting approval would load."""
        run = self.current_run
        if run is None or run.state != RollbackState.AWAITING_APPROVAL or self.suspect is None:
            return None
        return self.chart.readings if run.previous_id == self.suspect.deployment.pk else None

    @property
    def is_chart_unrelated(self) -> bool:
        """Whether the decision is about data, while the error rate has stayed below its threshold."""
        if not self.chart.is_calm or not self.related_rows.has_runs:
            return False
        run = self.current_run
        if run is None or run.state != RollbackState.AWAITING_APPROVAL:
            return False
        return get_planned_effects(run).find(EffectKind.DATA) is not None

    @property
    def has_loss_in_panel(self) -> bool:
        """Whether a successful run's panel lists data losses. It then has the prompt to announce them."""
        runs = list(self.worse_runs)
        if self.current_run and not self.current_run.group_id:
            runs.append(self.current_run)
        return any(run.state == RollbackState.SUCCEEDED and run.approval_request.losses for run in runs)

    @property
    def other_runs(self) -> list[Rollback]:
        """The unfinished runs that have no panel."""
        featured = self.current_run if self.unfinished_runs else None
        return [run for run in self.unfinished_runs if not featured or run.group_or_self != featured.group_or_self]

    @cached_property
    def next(self) -> NextStep:
        """The action to recommend to the viewer. Failed follow-up checks come before resolving or rolling back."""
        advisor = IncidentAdvisor(
            self.incident,
            self.person,
            self.runs,
            self.related_rows,
            lambda: self.recent_changes,
            lambda: self.remedies,
            lambda: self.chart.readings.baseline_by_path,
        )
        step = advisor.get_next_step()
        latest_run = incident_progress.select_latest_run(self.incident, self.runs)
        if latest_run is None or self._has_later_failure(latest_run):
            return step
        # A rollback of several environments is a group with one run for each.
        latest_runs = [run for run in self.runs if run.group_or_self == latest_run.group_or_self]
        return get_failed_check_step(self.incident, latest_runs) or step

    @property
    def next_panel(self) -> DecisionPanel:
        """The next step's panel, with the other ways to recover. Only a page that shows it loads those."""
        panel, incident = self.next.panel, self.incident
        if incident.state in (IncidentState.INVESTIGATING, IncidentState.IDENTIFIED):
            link = Link("Compare options", reverse("rollbacks:advice", args=[incident.pk]) + self.advice_query)
            panel = replace(panel, header=replace(panel.header, link=link))
        if self.next.state in (IncidentState.MONITORING, IncidentState.RESOLVED):
            return panel
        primary_url = panel.primary.url if panel.primary else ""
        others = [Action(row.label, url=row.url, icon=row.icon) for row in self.remedies if row.url != primary_url]
        return replace(panel, secondary=(*others, *panel.secondary))

    @property
    def signals(self) -> tuple[Signal, ...]:
        """The primary environment's failing signals, for updating a decision panel."""
        health = get_health(self.incident.environment)
        return format_signals(list_signals(health, lambda: self.chart.readings.baseline_by_path))

    def _has_later_failure(self, run: Rollback) -> bool:
        """Return whether a new failure began after the run, whose follow-up checks then only show that one."""
        failure = get_present_failure(self.incident, run.environment_id)
        return not failure.is_first and run.proposed_at < failure.started_at

    @property
    def decision_key(self) -> str:
        """Identifies the first panel. It is constant for a rollback, whose panel updates itself."""
        key = str(self.current_run.group_or_self.pk) if self.current_run else self.next.digest
        return "-".join([key, *(run.reference for run in self.worse_runs)])

    @cached_property
    def recovery(self) -> Recovery:
        return get_recovery(self.incident)

    @cached_property
    def affected(self) -> AffectedNames:
        return get_affected_names(self.incident)

    @cached_property
    def environments(self) -> list[EnvironmentRow]:
        """The affected environments, if there are several."""
        if not self.incident.additional_environments:
            return []
        statuses = list_statuses(self.incident)
        healths = list_health(self.incident)
        return [
            EnvironmentRow(status, entry.health, self.related_rows.live_faults.get(entry.environment.pk))
            for status, entry in zip(statuses, healths, strict=True)
        ]

    @cached_property
    def updates(self) -> UpdateSummary:
        totals = get_updates(self.incident).aggregate(
            count=Count("pk"),
            stakeholders_updated_at=Max("created_at", filter=~Q(audience=Visibility.INTERNAL)),
            public_updated_at=Max("created_at", filter=Q(audience=Visibility.PUBLIC)),
        )
        return UpdateSummary(**totals)
