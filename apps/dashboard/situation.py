"""An incident at a glance: its environments' state, its runs and its updates."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from functools import cached_property

from django.db.models import Count, Max, Q, prefetch_related_objects

from apps.accounts.models import Person
from apps.accounts.permission_codes import PROPOSE
from apps.accounts.permissions import may
from apps.dashboard import incident_panel
from apps.dashboard.related_rows import RelatedRows, find_related_rows
from apps.deployments.models import RunPurpose
from apps.health.samples import Readings
from apps.health.status import Health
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
from apps.rollbacks.advice import Remedy, StatePanel, get_urgency, list_remedies
from apps.rollbacks.diagnosis import Diagnosis, Rule, StateReport, diagnose, load_reports
from apps.rollbacks.models import Rollback, RollbackGroup
from apps.rollbacks.outcomes import add_run_changes, get_planned_effects, has_later_release
from apps.rollbacks.planning import Change
from apps.rollbacks.progress import ChartData, build_chart
from apps.rollbacks.states import RollbackState
from apps.status_pages.updates import get_updates
from apps.timeline.models import Visibility


@dataclass(frozen=True)
class EnvironmentRow:
    status: EnvironmentStatus
    health: Health
    live_fault: TargetStatus | None
    report: StateReport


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
    def primary_diagnosis(self) -> Diagnosis:
        return diagnose(self.incident.environment, self.incident)

    @property
    def suspect(self) -> Suspect | None:
        """The deployment that the chart marks and takes its baseline from. The page does not call it the cause."""
        return self.primary_diagnosis.changes.suspect

    @cached_property
    def restorable_flags(self) -> list[Change]:
        """The flags that a run has left off, if the viewer may turn them back on."""
        environment = self.incident.environment
        if not self.related_rows.has_environment_runs or environment.archived_at:
            return []
        if self.person is None or not may(self.person, PROPOSE, environment):
            return []
        changes = add_run_changes(self.primary_diagnosis.changes, self.incident).changes
        return [row for row in changes if row.restorable_run_id]

    @cached_property
    def diagnosis(self) -> Diagnosis:
        """The diagnosis of the environment that most needs attention."""
        environment = self.incident.environment
        if self.environments:
            row = max(
                self.environments,
                key=lambda row: (
                    bool(row.report.observed or row.health.is_failing) or not row.status.is_mitigated,
                    get_urgency(row.report),
                    row.health.is_failing,
                ),
            )
            environment = row.status.environment
        return (
            self.primary_diagnosis
            if environment.pk == self.incident.environment_id
            else diagnose(environment, self.incident)
        )

    @cached_property
    def panel(self) -> StatePanel:
        incident, person, diagnosis = self.incident, self.person, self.diagnosis
        if incident.resolved_at:
            return incident_panel.build_resolved_panel(incident, diagnosis, self.runs)
        environment, step = diagnosis.environment, diagnosis.report.next_step
        is_primary = environment.pk == incident.environment_id
        featured = {run.group_or_self for run in (self.current_run, *self.worse_runs) if run}
        # A successful run's panel leaves the step that follows it to this one.
        run_id = step.run_id if step and step.rule in (Rule.OPEN_RUN, Rule.WORSE_RUN) else None
        has_run_panel = any(run.pk == run_id and run.group_or_self in featured for run in self.runs)
        panel = incident_panel.build_open_panel(
            incident,
            person,
            diagnosis,
            self.remedies if is_primary else list_remedies(environment, person, incident),
            advice_query=self.advice_query,
            shows_step=not has_run_panel,
        )
        unmitigated = [row.status.environment for row in self.environments if not row.status.is_mitigated]
        return incident_panel.add_group_action(panel, incident, person, unmitigated)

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
        """The run whose panel the page shows: an unfinished one, or the latest while the next step is no other."""
        if open_runs := [run for run in self.unfinished_runs if not run.is_outdated]:
            return open_runs[0]
        is_mitigated = self.incident.state in (IncidentState.MONITORING, IncidentState.RESOLVED)
        last = self.runs[0] if self.runs and self.runs[0].incident_id == self.incident.pk and not is_mitigated else None
        if last and last.is_outdated and not last.is_stale_in(last.environment):
            return last  # nothing has replaced it or its release, and its panel offers to update it
        run = incident_progress.select_latest_run(self.incident, self.runs)
        if run is None or self.incident.resolved_at or not run.group_or_self.approved_at:
            return None
        if run.group_id:  # the state panel has the step that follows a success
            return None if run.group_or_self.state == RollbackState.SUCCEEDED else run
        step = self.diagnosis.report.next_step
        is_superseded = run.state == RollbackState.SUCCEEDED and (
            self._has_later_failure(run) or (step is not None and step.run_id != run.pk)
        )
        return None if is_superseded or has_later_release(run) else run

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

    def _has_later_failure(self, run: Rollback) -> bool:
        """Return whether a new failure began after the run, whose follow-up checks then only show that one."""
        failure = get_present_failure(self.incident, run.environment_id)
        return not failure.is_first and run.proposed_at < failure.started_at

    @property
    def decision_key(self) -> str:
        """Identifies the runs' panels, which update themselves."""
        key = str(self.current_run.group_or_self.pk) if self.current_run else "none"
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
        faults = self.related_rows.live_faults
        reports = load_reports([status.environment for status in statuses], self.incident)
        return [
            EnvironmentRow(status, health, faults.get(environment.pk), reports[environment.pk])
            for status, (environment, health) in zip(statuses, healths, strict=True)
        ]

    @cached_property
    def updates(self) -> UpdateSummary:
        totals = get_updates(self.incident).aggregate(
            count=Count("pk"),
            stakeholders_updated_at=Max("created_at", filter=~Q(audience=Visibility.INTERNAL)),
            public_updated_at=Max("created_at", filter=Q(audience=Visibility.PUBLIC)),
        )
        return UpdateSummary(**totals)
