"""Decides when a rollback's outcome is known, and whether something other than the rollback explains it."""

from __future__ import annotations

from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from functools import cached_property

from django.db.models import QuerySet

from apps.deployments.models import (
    MONITORING_SOURCE,
    PUBLIC_URL_SOURCE,
    LivePeriod,
    VerificationState,
    list_crashing_processes,
)
from apps.health.metrics import METRIC_ROLES
from apps.health.models import SMOKE_TEST_SOURCE, ReleaseObservation
from apps.health.onset import may_be_unreported_deployment
from apps.health.path_types import PathState
from apps.health.periods import MAX_ROLLOUT_DURATION, MAX_START_UP_DURATION, get_serving_interval, get_serving_start
from apps.health.regressions import compare_regressions, have_symptoms_ended
from apps.health.round_queries import find_latest_round
from apps.health.run_outcome import OutcomeVerdict, RunOutcome
from apps.health.samples import MIN_WINDOW, find_last_change
from apps.health.statistics import Trend
from apps.health.symptoms import list_symptoms
from apps.health.window import Interval
from apps.incidents.causes import get_failure_start_before, get_present_failure
from apps.incidents.duplicates import get_survivor
from apps.releases.dependencies import list_failures
from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.outcomes.path_comparison import compare_paths, get_window, judge_rollback, judge_undo, read_before
from apps.rollbacks.outcomes.regression_comparison import IS_CONCLUSIVE, judge_regressions
from apps.rollbacks.planning.effects import list_switch_steps
from apps.rollbacks.planning.plan_types import load_plan
from apps.rollbacks.states import STEP_IN_PROGRESS_STATES, STUCK_STEP_STATES, StepKind
from rollback_portal.runner.network.edge_failures import EdgeFailure

# Without a sign of a crash, failures may be a slow start: allow for that, and for health to show the recovery.
SLOW_START_ALLOWANCE = MAX_START_UP_DURATION + 2 * MIN_WINDOW
MAX_VERIFICATION_DELAY = timedelta(minutes=15)  # a later regression may be a new failure
MIN_CRASH_LOOP_RESTARTS = 3  # one or two are common while a dependency starts


@dataclass
class Assessment:
    """The evidence about an approved run at one time."""

    run: Rollback
    now: datetime

    def evaluate(self) -> RunOutcome | None:
        """Return the outcome, or None if it is too early to tell. An unknown one can change until `is_over`."""
        run = self.run
        if self._is_changing_service():
            return None
        if self._is_preempted():
            return RunOutcome(OutcomeVerdict.UNKNOWN, f"{run.target.version} was not seen to start during this run.")
        paths = compare_paths(run.environment, read_before(run, self._started_at), self._interval)
        if run.undoes_id and (undone := Rollback.objects.get(pk=run.undoes_id).outcome) and undone.is_worse:
            outcome = judge_undo(paths, undone, run.target.version)
        else:
            outcome = judge_rollback(paths, run.target.version)

        if (outcome.is_worse or outcome.failing_after) and self._had_worked():
            return run.outcome
        if self._interval.end - self._interval.start < self._get_required_time(outcome):
            if run.is_target_in_place and not self.is_over:
                return None
            return RunOutcome(OutcomeVerdict.UNKNOWN, "The comparison covers too short a time.", paths)
        if self._serving is None and not outcome.is_worse:
            unknown = RunOutcome(OutcomeVerdict.UNKNOWN, f"{run.target.version} was not seen to start.", paths)
            return unknown if run.finished_at else None
        if outcome.failing_after and may_be_unreported_deployment(run.environment, self._interval.start, self.now):
            return None
        if outcome.verdict is OutcomeVerdict.UNKNOWN and not outcome.failing_after:
            if (by_symptoms := self._judge_symptoms(outcome)) is None:
                return None
            outcome = by_symptoms
        if reason := self._find_other_explanation(outcome):
            return replace(outcome, verdict=OutcomeVerdict.UNKNOWN, reason=reason)
        return outcome

    @property
    def is_over(self) -> bool:
        """Whether later measurements no longer say anything about the run."""
        since = self._interval.start if self._serving else max(self.run.finished_at or self.now, self._rollout_start)
        limit = max(MAX_VERIFICATION_DELAY, MAX_ROLLOUT_DURATION, get_window(self.run.environment))
        return not self.run.is_target_in_place or self.now > since + limit

    @cached_property
    def _steps(self) -> list[Step]:
        return list(self.run.steps.all())

    @cached_property
    def _switch_steps(self) -> list[Step]:
        positions = {spec["position"] for spec in list_switch_steps(load_plan(self.run), assume_switch=True)}
        return [step for step in self._steps if step.position in positions]

    @cached_property
    def _other_changes(self) -> list[Step]:
        checks = {spec["position"] for spec in load_plan(self.run)["steps"] if spec.get("replaces_check")}
        changes = [
            step
            for step in self._steps
            if step.kind in (StepKind.ACTION, StepKind.MANUAL) and step.position not in checks
        ]
        return [step for step in changes if step not in self._switch_steps]

    @cached_property
    def _started_at(self) -> datetime:
        """The start of the first step, which is later than the approval if the run was queued."""
        return self._steps[0].started_at or self.run.approved_at or self.now

    @cached_property
    def _live_period(self) -> LivePeriod | None:
        periods = self.run.environment.live_periods.filter(started_at__gte=self.run.approved_at).order_by("started_at")
        return next((row for row in periods.select_related("deployment") if self.run.is_target(row.deployment)), None)

    @cached_property
    def _serving(self) -> Interval | None:
        return get_serving_interval(self._live_period, self.now) if self._live_period else None

    @property
    def _rollout_start(self) -> datetime:
        """When the target would have been warm if it had started at once."""
        switched_at = max((step.started_at for step in self._switch_steps if step.started_at), default=self._started_at)
        return get_serving_start(self.run.environment, switched_at, None)

    @cached_property
    def _interval(self) -> Interval:
        """The target's first window after the run's last change or, if it has not started, the latest window."""
        window = get_window(self.run.environment)
        changed_at = [step.finished_at for step in self._other_changes if step.finished_at]
        if self._serving:
            start = max([self._serving.start, *changed_at])
            end = self.now if self.run.is_target_in_place else self._serving.end  # it may have crashed since
            return Interval(start, max(start, min(end, start + window)))
        end = self.now if self.run.is_target_in_place else self._rollout_start
        return Interval(min(end, max(self._rollout_start, end - window, *changed_at)), end)

    def _is_changing_service(self) -> bool:
        """Return whether the run may be causing downtime on purpose, as with a maintenance page or a restore."""
        if self.run.finished_at:
            return False
        specs = load_plan(self.run)["steps"]
        if any("turns_off" in spec and not step.is_done for spec, step in zip(specs, self._steps, strict=True)):
            return True
        return any(step.state in STEP_IN_PROGRESS_STATES for step in self._other_changes)

    def _had_worked(self) -> bool:
        """Return whether the target was seen to work before this failure, which then says nothing about the run."""
        run, stored = self.run, self.run.outcome
        if stored is None or not stored.paths or not all(row.after.is_passing for row in stored.paths):
            return False
        failure = get_present_failure(get_survivor(run.incident), run.environment_id)
        if not failure.is_first and failure.started_at > self._interval.start:
            return True
        verdicts = ReleaseObservation.objects.filter(live_period=self._live_period, state=VerificationState.VERIFIED)
        return self._live_period is not None and verdicts.exists()

    def _is_preempted(self) -> bool:
        """Return whether it was a later run that switched to the target."""
        later_runs = self.run.environment.rollbacks.filter(target=self.run.target_id, number__gt=self.run.number)
        switched_at = self._live_period.started_at if self._live_period else self.now
        return later_runs.filter(steps__started_at__range=(self._started_at, switched_at)).exists()

    def _get_required_time(self, outcome: RunOutcome) -> timedelta:
        """Return for how long the paths must have been measured to support this outcome."""
        window = get_window(self.run.environment)
        if outcome.is_worse:
            if all(row.is_provisional for row in outcome.worse_paths):
                return window
            has_responded = self._serving and not all(row.after.is_unavailable for row in outcome.worse_paths)
            if has_responded or self._has_failed_to_start() or self._is_crash_looping():
                return MIN_WINDOW
            return SLOW_START_ALLOWANCE if self._serving else window
        if any(row.after.state is PathState.UNKNOWN for row in outcome.paths):
            return window
        is_expected = self.run.purpose.restores_known_fault and outcome.verdict is OutcomeVerdict.BETTER
        if not is_expected and any(row.trend is Trend.UNCLEAR for row in outcome.paths):
            return window  # more requests may settle it
        return SLOW_START_ALLOWANCE if outcome.failing_after and not is_expected else MIN_WINDOW

    def _has_failed_to_start(self) -> bool:
        environment = self.run.environment
        if environment.stuck_reason or list_crashing_processes(environment, self.now):
            return True
        return any(step.state in STUCK_STEP_STATES for step in self._steps if step not in self._other_changes)

    def _is_crash_looping(self) -> bool:
        """Return whether a process keeps restarting. One that crashes late in its start-up is rarely seen down."""
        host = self.run.environment.host_state
        if self._live_period is None or not host.is_current(self.now):
            return False
        return any(
            host.unstable_processes[name].restarts >= MIN_CRASH_LOOP_RESTARTS
            for name, at in host.recent_restarts.items()
            if name in host.unstable_processes and at > max(self._interval.start, self.now - MIN_WINDOW)
        )

    @property
    def _evidence_start(self) -> datetime:
        failed_at = get_failure_start_before(self.run.incident, self.run.environment_id, self.run.approved_at)
        return min(failed_at, self._started_at) - MAX_VERIFICATION_DELAY

    @property
    def _has_risky_target(self) -> bool:
        """Whether the plan warned that the target does not fit its database, volumes or other surroundings."""
        plan = load_plan(self.run)
        return "schema_risk" in plan or any(spec.get("mismatches") for spec in plan["steps"])

    def _find_other_explanation(self, outcome: RunOutcome) -> str:
        verdict = outcome.verdict
        environment = self.run.environment
        if verdict is OutcomeVerdict.UNKNOWN:
            latest = find_latest_round(environment, self._interval.start, self._interval.end)
            cause = latest.edge_failure if latest else ""
            return f"{outcome.reason} {EdgeFailure(cause).describe()}." if cause else ""
        # Whoever chooses what is measured can make any release look broken, and so unblock the replaced one.
        since = self._evidence_start if verdict is OutcomeVerdict.SAME else self._started_at
        changed_at = find_last_change(environment, [PUBLIC_URL_SOURCE, MONITORING_SOURCE, *METRIC_ROLES], self.now)
        if changed_at and changed_at > since:
            return "The monitoring settings changed around the time of the incident."
        if outcome.is_ineffective and outcome.failing_after and self._has_risky_target:
            return "The same paths failed, but the plan had warned that the target might not work."
        for failure in list_failures(environment, self._started_at, self._interval.end):
            if verdict is OutcomeVerdict.BETTER and failure.ended_at:
                return "A dependency recovered at about the same time."
            is_ongoing = failure.ended_at is None or failure.ended_at > self._interval.end - MIN_WINDOW
            if failure.started_at > self._started_at and is_ongoing:
                if verdict is OutcomeVerdict.WORSE:
                    return "More requests failed afterwards, but a dependency failed at about the same time."
                if verdict is OutcomeVerdict.SAME:
                    return "Requests also failed afterwards, but a dependency failed after the run started."
        return ""

    def _judge_symptoms(self, outcome: RunOutcome) -> RunOutcome | None:
        """Judge by what failed the replaced release's verification, where the paths show nothing. None means wait."""
        run, period = self.run, self._live_period
        if period is None or run.purpose.restores_known_fault:
            return outcome
        conclusive = self._get_conclusive_observations()
        before = conclusive.filter(
            live_period__deployment=run.previous_id,
            live_period__ended_at__gte=run.approved_at,
            live_period__started_at__lte=period.started_at,
        ).last()
        if before is None or not before.found_regression or not before.symptoms:
            return outcome
        if not (self.is_over or period.ended_at):
            outcome = replace(outcome, regressions=compare_regressions(before, run.environment, self.now))
        version = run.target.version
        after = conclusive.filter(live_period=period).first()
        if after and after.found_regression:
            return judge_regressions(outcome, before, after, version)
        if not all(row.after.is_passing for row in outcome.paths):
            return outcome
        has_ended = None if self.is_over or period.ended_at else have_symptoms_ended(before, run.environment, self.now)
        if has_ended:
            reason = f"{version} did not have the regression that verification found."
            return replace(outcome, verdict=OutcomeVerdict.BETTER, reason=reason)
        if has_ended is False and self.now < self._interval.start + get_window(run.environment):
            return None
        if any(symptom.source == SMOKE_TEST_SOURCE for symptom in list_symptoms(before)):
            return replace(outcome, reason=f"The smoke test that failed was not seen to pass on {version}.")
        return replace(outcome, reason=f"The regression that verification found was not seen to end on {version}.")

    def _get_conclusive_observations(self) -> QuerySet[ReleaseObservation]:
        return ReleaseObservation.objects.filter(
            IS_CONCLUSIVE,
            finished_at__range=(self._evidence_start, self._interval.start + MAX_VERIFICATION_DELAY),
        ).order_by("finished_at")
