"""One environment's report, with the way to revert or fix a faulty release. No provider is called."""

from __future__ import annotations

from collections.abc import Sequence
from copy import copy
from dataclasses import dataclass, replace
from datetime import datetime
from functools import cached_property

from apps.deployments.models import Environment
from apps.incidents.causes import PresentFailure, get_present_failure
from apps.incidents.models import Incident
from apps.releases.targets import describe_mismatches
from apps.rollbacks.diagnosis.reports import build_report
from apps.rollbacks.diagnosis.state import State, load_states
from apps.rollbacks.diagnosis.statements import Advice, NextStep, Rule, StateReport
from apps.rollbacks.outcomes.flags import get_approved_runs, group_flags_left_off, has_flag_step
from apps.rollbacks.planning import RecentChanges, TargetChoice, choose_target, list_recent_changes
from apps.rollbacks.planning.changes import ChangeHistory, load_histories
from apps.rollbacks.planning.restore_choice import describe_missing_point
from apps.rollbacks.planning.schema_changes import format_names


@dataclass(frozen=True)
class Diagnosis:
    """Each part is queried on first use. All of it is internal information."""

    environment: Environment
    incident: Incident | None
    loaded_state: State | None = None  # if the caller has just loaded it with `load_states`

    @cached_property
    def report(self) -> StateReport:
        report = build_report(self._state, self._history)
        if report.next_step is None or report.next_step.rule is not Rule.FAULTY_RELEASE:
            return report
        return replace(report, next_step=self._select_remedy(report.next_step))

    @cached_property
    def failure(self) -> PresentFailure:
        """The incident's present failure or else the measured one. If there is neither, one that begins now."""
        incident = self.incident
        if incident is None and self._state.incidents:
            incident = self._localise(self._state.incidents[-1].incident)
        if incident is None:
            return PresentFailure(self._state.failure_started_at or self._state.now, detected_at=self._state.now)
        failure = get_present_failure(incident, self.environment.pk)
        # The incident records a later release's failure only when a worker has seen it.
        released_at = None if failure.closed_at else _get_faulty_release_time(self.environment)
        if released_at and released_at > max(failure.started_at, failure.detected_at):
            return replace(failure, started_at=released_at, detected_at=released_at, is_first=False)
        return failure

    @cached_property
    def changes(self) -> RecentChanges:
        return list_recent_changes(self.environment, self.failure, None if self.failure.closed_at else self._history)

    @cached_property
    def choice(self) -> TargetChoice:
        return choose_target(self.environment, self.failure, changes=self.changes)

    @cached_property
    def _state(self) -> State:
        return self.loaded_state or load_states([self.environment], self.incident)[self.environment.pk]

    @cached_property
    def _history(self) -> ChangeHistory:
        return load_histories([self.environment])[self.environment.pk]

    def _select_remedy(self, step: NextStep) -> NextStep:
        """Revert what the release changed or, without a fitting target, restore a point or roll forward."""
        caution, rollback = self.changes.caution, self.choice.recommended
        if caution and caution.flags and not self._are_flags_off(caution.flags):
            title = f"Turn off {format_names(caution.flags)}"
            return replace(step, advice=Advice.TURN_OFF_FLAGS, title=title, flags=tuple(caution.flags))
        obstacle = self._describe_obstacle()
        if rollback is None or obstacle:
            if restore := self.choice.restore:
                title = f"Restore the database with {restore.target.deployment.version}"
                return replace(step, advice=Advice.RESTORE_DATABASE, title=title, note=restore.note)
            if rollback is None and (conflict := self.choice.schema_conflict):
                obstacle = f"{obstacle} {describe_missing_point(self.environment, conflict)}".rstrip()
            return replace(step, advice=Advice.DEPLOY_FIX, title="Deploy a fix", note=obstacle)
        if rollback.target.restores_configuration:
            return replace(step, advice=Advice.RESTORE_CONFIGURATION, title="Restore the previous configuration")
        return replace(step, advice=Advice.ROLL_BACK, title=f"Roll back to {rollback.target.deployment.version}")

    def _describe_obstacle(self) -> str:
        """Return why no target fits, or ""."""
        choice, caution = self.choice, self.changes.caution
        if choice.recommended is None:
            if choice.refusal:
                return choice.refusal.reason
            return choice.schema_conflict.risk.message if choice.schema_conflict else ""
        target = choice.recommended.target.deployment
        if caution and caution.rules_out(target, self.environment.rollback_source(target)):
            return caution.text
        return describe_mismatches(self.environment, target)

    def _are_flags_off(self, flags: Sequence[str]) -> bool:
        """Return whether runs have turned them all off since the live release went live."""
        live_since = self.environment.live_since
        if live_since is None or not self._state.approved_runs:
            return False
        runs = get_approved_runs(self.environment.pk).filter(has_flag_step(), approved_at__gte=live_since)
        return set(flags) <= {flag.name for changes in group_flags_left_off(runs).values() for flag in changes}

    def _localise(self, incident: Incident) -> Incident:
        """The reader may not see the suspect's environment. Its release is still the suspect if it is live here."""
        if incident.suspect is None or incident.suspect.environment_id == self.environment.pk:
            return incident
        local, live = copy(incident), self.environment.live
        local.suspect = live if live and live.has_same_release(incident.suspect) else None
        return local


def _get_faulty_release_time(environment: Environment) -> datetime | None:
    """Return when a new release whose rollout is stuck, or that has failed verification, was released."""
    if stuck := environment.stuck_upgrade:
        return stuck.deployed_at
    live = environment.live
    is_new_and_failed = live is not None and live.has_failed_verification and live.went_live_at == live.served_at
    return environment.live_since if is_new_and_failed else None


def diagnose(environment: Environment, incident: Incident | None = None) -> Diagnosis:
    """Diagnose the environment. `incident` selects the failure that a rollback's target must predate."""
    return Diagnosis(environment, incident)
