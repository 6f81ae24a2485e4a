"""Loads what a diagnosis is based on. Each fact is queried on first use, and no provider is called."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import timedelta
from functools import cached_property

from apps.core.clock import database_now
from apps.deployments.models import Deployment, Environment, VerificationState
from apps.health.onset import find_failure_start
from apps.health.samples import get_baseline
from apps.health.status import Health, get_health
from apps.health.warning_kinds import WarningKind
from apps.incidents.causes import PresentFailure, get_present_failure
from apps.incidents.impact import EnvironmentStatus, list_statuses, spans_environments
from apps.incidents.models import Incident
from apps.incidents.states import IncidentState
from apps.releases.dependencies import list_failures
from apps.releases.targets import describe_mismatches
from apps.rollbacks.diagnosis.codes import Cause
from apps.rollbacks.diagnosis.failure_summary import BaselineLoader
from apps.rollbacks.diagnosis.recommendation import Recommendation
from apps.rollbacks.diagnosis.run_advice import follow_runs
from apps.rollbacks.diagnosis.runs import Run, RunPhase, list_rollbacks, load_runs
from apps.rollbacks.diagnosis.stored_decision import StoredDecision, find_decision
from apps.rollbacks.outcomes import RunResult
from apps.rollbacks.outcomes.flags import get_approved_runs, group_flags_left_off, has_flag_step
from apps.rollbacks.planning import RecentChanges, TargetChoice, choose_target, list_recent_changes, needs_fix

ESTABLISHED_RELEASE_AGE = timedelta(days=1)


@dataclass(frozen=True)
class Preloaded:
    """Facts that the caller has already queried. They save queries, and never change the answer."""

    health: Health | None = None
    statuses: Sequence[EnvironmentStatus] | None = None  # of the incident's environments
    changes: RecentChanges | None = None
    decision: StoredDecision | None = None  # one that the loop is about to store
    has_runs: bool = True
    load_baseline: BaselineLoader | None = None  # see `Facts.load_baseline`


@dataclass(frozen=True)
class Facts:
    """What the rows show now, so that advice neither waits for the loop nor depends on a worker."""

    environment: Environment
    incident: Incident | None
    preloaded: Preloaded

    @cached_property
    def decision(self) -> StoredDecision | None:
        return self.preloaded.decision or find_decision(self.environment)

    @cached_property
    def health(self) -> Health:
        return self.preloaded.health or get_health(self.environment)

    @cached_property
    def failure(self) -> PresentFailure:
        """The incident's present failure or else the measured one. If there is neither, one that begins now."""
        environment = self.environment
        if self.incident:
            return get_present_failure(self.incident, environment.pk)
        started_at = environment.failures.filter(ended_at=None).values_list("started_at", flat=True).first()
        if incident := _find_open_incident(environment):
            failure = get_present_failure(incident, environment.pk)
            # A failed release's row starts with its verdict, and the incident can notice its errors before that.
            earliest = environment.live_since if self.failed_version else started_at
            if earliest is None or failure.detected_at >= earliest:  # otherwise it has not seen this failure yet
                return failure
        if started_at is None:
            started_at = database_now()
        elif environment.live_since and started_at < environment.live_since:
            # A row stays open through a brief recovery. Date the failure as an incident declared now would be.
            started_at = find_failure_start(environment, database_now())
        return PresentFailure(started_at, detected_at=started_at)

    @cached_property
    def changes(self) -> RecentChanges:
        return self.preloaded.changes or list_recent_changes(self.environment, self.failure)

    @cached_property
    def choice(self) -> TargetChoice:
        return choose_target(self.environment, self.failure, changes=self.changes)

    @cached_property
    def runs(self) -> Sequence[Run]:
        return load_runs(list_rollbacks(self.environment)) if self.preloaded.has_runs else ()

    @cached_property
    def run_advice(self) -> Recommendation | None:
        """What the runs alone call for."""
        runs = self.runs
        if runs and self.decision is None and not self.failed_version and self.health.is_healthy:
            # The loop keeps a failure open for some minutes after its last sign.
            runs = [run for run in runs if run.result is not RunResult.STILL_FAILING or run.is_open]
        is_dependency_failing = self.decision is not None and self.decision.cause == Cause.DEPENDENCY
        return follow_runs(runs, failed_version=self.failed_version, is_dependency_failing=is_dependency_failing)

    @cached_property
    def has_failing_dependency(self) -> bool:
        now = database_now()
        return any(failure.ended_at is None for failure in list_failures(self.environment, now, now))

    @property
    def is_proposal_next(self) -> bool:
        """Whether the runs call only for a decision on a proposal. An undo is more urgent than any other cause."""
        run_id = self.run_advice.run_id if self.run_advice else None
        return any(run.id == run_id and run.phase is RunPhase.PROPOSED and not run.is_undo for run in self.runs)

    @cached_property
    def needs_fix(self) -> bool:
        """Whether a faulty release is back, because its rollback made things worse."""
        return self.preloaded.has_runs and needs_fix(self.environment)

    @cached_property
    def is_mitigated(self) -> bool:
        """Whether a fix was applied, or the environment recovered once the suspect was replaced."""
        incident = self.failure.incident
        if incident is None or incident._state.adding:
            return False
        if incident.state == IncidentState.MONITORING and not spans_environments(incident):
            return True
        statuses = self.preloaded.statuses or list_statuses(incident)
        status = next((row for row in statuses if row.environment.pk == self.environment.pk), None)
        if status is None or status.is_mitigated:
            return status is not None
        # A failure can come and go, so a recovery under the suspect is no reason to keep it.
        return status.failure_ended_at is not None and (self.suspect is None or self.is_suspect_replaced)

    @cached_property
    def are_flags_off(self) -> bool:
        """Whether a run has turned off every suggested flag since the live release went live."""
        flags, live_since = self.changes.suggestion.flags, self.environment.live_since
        if not flags or live_since is None or not self.runs:
            return False
        runs = get_approved_runs(self.environment.pk).filter(has_flag_step(), approved_at__gte=live_since)
        return set(flags) <= {flag.name for changes in group_flags_left_off(runs).values() for flag in changes}

    def load_baseline(self) -> Mapping[str, float]:
        """Return the synthetic checks' error rates before the suspect went live, by path."""
        if self.preloaded.load_baseline:
            return self.preloaded.load_baseline()
        suspect = self.changes.suspect
        if suspect is None or not suspect.go_live.is_known:
            return {}
        return get_baseline(self.environment, suspect.deployment, suspect.go_live.at).error_percents

    @property
    def target_mismatch(self) -> str:
        """How the recommended target differs from the way that the environment is set up now, or ""."""
        recommended = self.choice.recommended
        return describe_mismatches(self.environment, recommended.target.deployment) if recommended else ""

    @property
    def has_problem(self) -> bool:
        """Whether an incident was asked about, or the environment itself shows that something is wrong."""
        has_bad_release = self.failed_version or self.environment.stuck_upgrade or self.needs_fix
        return bool(self.incident or self.decision or has_bad_release or self.health.is_failing)

    @property
    def live_version(self) -> str:
        return self.environment.live.version if self.environment.live else ""

    @property
    def failed_version(self) -> str:
        """The live release's version if it has failed verification, and was not marked as good since, or ""."""
        live = self.environment.live
        if live is None or not live.has_failed_verification:
            return ""
        is_overruled = live.good and not self.health.has_warning(WarningKind.VERIFICATION_FAILED)
        return "" if is_overruled else live.version

    @property
    def is_verified(self) -> bool:
        live = self.environment.live
        return live is not None and live.verification_state == VerificationState.VERIFIED

    @property
    def is_being_verified(self) -> bool:
        live = self.environment.live
        return live is not None and live.verification_state == VerificationState.PENDING

    @property
    def was_restored(self) -> bool:
        """Whether the live release is the target of a rollback that worked."""
        return any(run.result is RunResult.RECOVERED and run.is_backward for run in self.runs)

    @property
    def suspect(self) -> Deployment | None:
        return self.changes.suspect.deployment if self.changes.suspect else None

    @property
    def is_rollout_suspected(self) -> bool:
        """Whether another release has failed to replace the live one."""
        environment = self.environment
        if environment.stuck_upgrade:
            return True
        is_rolling_out = environment.desired_id not in (None, environment.live_id)
        return is_rolling_out and self.suspect is not None and self.suspect.pk == environment.desired_id

    @property
    def is_suspect_replaced(self) -> bool:
        environment = self.environment
        return self.suspect is not None and self.suspect.pk not in (environment.live_id, environment.desired_id)

    @property
    def may_be_fixed(self) -> bool:
        """Whether the suspect was replaced after the failure was detected, and no fault is left."""
        suspect, live_since = self.changes.suspect, self.environment.live_since
        if suspect is None or not self.is_suspect_replaced or self.health.has_fault:
            return False
        # If only timing points at the suspect, the release that replaced it must have shown that it works.
        is_improvement = self.is_verified or self.was_restored or suspect.has_failed
        return is_improvement and live_since is not None and live_since > self.failure.detected_at

    @property
    def is_live_established(self) -> bool:
        """Whether the live release is verified and healthy, and is suspected only because it is the latest."""
        suspect = self.changes.suspect
        if suspect is None or suspect.deployment.pk != self.environment.live_id:
            return False
        if suspect.has_failed or self.is_live_blamed or self.decision or not self.is_verified:
            return False
        return self.health.is_healthy and self.failure.started_at - suspect.go_live.at > ESTABLISHED_RELEASE_AGE

    @property
    def is_live_blamed(self) -> bool:
        """Whether a person has marked the live release as bad, or named it as the cause."""
        live, suspect = self.environment.live, self.changes.suspect
        is_named = suspect is not None and suspect.is_named and suspect.deployment == live
        return is_named or (live is not None and live.good is False)


def _find_open_incident(environment: Environment) -> Incident | None:
    incidents = Incident.objects.active().affecting(environment).filter(drill=None).select_related("suspect")
    incident = incidents.order_by("declared_at").last()
    if incident and incident.suspect and incident.suspect.environment_id != environment.pk:
        # The reader may not see that environment. The same release is still the suspect if it is live here.
        live = environment.live
        incident.suspect = live if live and live.has_same_release(incident.suspect) else None
    return incident
