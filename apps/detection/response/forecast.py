"""Answers "would it start automatically?" by asking `decide` about a failure that has not happened."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass, replace
from functools import cached_property
from uuid import UUID

from django.utils import timezone

from apps.deployments.models import Environment
from apps.detection.models import PreApproval, Watch
from apps.detection.monitors.measurement import is_readable
from apps.detection.monitors.trigger import AUTO, OFF, get_trigger_key
from apps.detection.monitors.watches import get_verification_blocker, list_triggers
from apps.detection.response.actions import Decision
from apps.detection.response.decision import decide
from apps.detection.response.loading import Snapshot, build_authority, load_snapshot
from apps.detection.response.proposing import CONFIGURATION_DOUBT, SCHEMA_DOUBT
from apps.detection.response.release_problems import describe_doubt
from apps.detection.response.state import Breach, CaseKey, EnvironmentState, Evidence, Monitor, Problem
from apps.detection.response.unknown_migrations import predict_for_next_release, predict_for_verdict
from apps.health.periods import Period, PeriodKind
from apps.incidents.causes import PresentFailure
from apps.playbooks.library import get_definition
from apps.releases.targets import Target, list_targets
from apps.releases.verification import NO_SOURCE_ADVICE, can_verify
from apps.rollbacks.diagnosis import Action, ProblemKind, Reason, RunPhase
from apps.rollbacks.outcomes import RunResult
from apps.rollbacks.planning import (
    Caution,
    RefusalCode,
    SchemaConflict,
    TargetPolicy,
    assess_live_release,
    assess_target,
    choose_target,
    describe_unhandled_risk,
    list_recent_changes,
    needs_target,
    predict_automatic_refusal,
)


@dataclass(frozen=True)
class Forecast:
    """What one monitor would do. A decision is None if nothing could report that kind of failure.

    The verification is that of the live release while it is in progress or has failed, and otherwise the next one's.
    """

    on_failed_verification: Decision | None
    on_met_trigger: Decision | None
    is_pre_approved: bool  # also if the pre-approval is pending, suspended or expired
    awaits_target: bool = False  # the next release would be rolled back if any release were known to be good
    unknown_migrations: str = ""  # why those of the next release would make the rollback wait, and the remedy

    @property
    def starts_automatically(self) -> bool:
        return not self.blocker

    @property
    def blocker(self) -> str:
        """Why a failure would not start the rollback, or ""."""
        verification, trigger = self.on_failed_verification, self.on_met_trigger
        # The team chose to leave failed verifications out, so only the triggers were promised.
        if trigger and (verification is None or verification.reason is Reason.NOT_COVERED):
            return trigger.why_not_started
        if verification is None:
            return f"No trigger can be measured, and releases are not verified. {NO_SOURCE_ADVICE}"
        if trigger and trigger.action is not Action.START and verification.action is Action.START:
            return f"A new release that fails would start it, but a trigger would not. {trigger.why_not_started}"
        return verification.why_not_started


def forecast_environment(environment: Environment) -> dict[UUID, Forecast]:
    """Return the forecast of each of the environment's monitors, by ID. About 50 queries, so avoid it in lists."""
    return Forecaster(load_snapshot(environment.pk)).forecast()


def find_blocker(forecasts: Collection[Forecast]) -> str:
    """Return why no pre-approved rollback would start, or "" if one would or none was promised."""
    blockers = [forecast.blocker for forecast in forecasts if forecast.is_pre_approved]
    return blockers[0] if blockers and all(blockers) else ""


def get_active_modes(watch: Watch) -> set[str]:
    """Return the modes of the triggers that are enabled and can be measured."""
    triggers = [trigger for trigger in list_triggers(watch) if is_readable(watch.environment, trigger)]
    return {watch.modes.get(get_trigger_key(trigger), AUTO) for trigger in triggers} - {OFF}


def forecast_verification_blocker(watch: Watch, pre_approval: PreApproval | None) -> str:
    """Return why the monitor would not respond to a failed verification under this pre-approval, or "".

    It supposes that nothing else is happening in the environment, and so is cheap enough for lists.
    """
    revision, now = watch.playbook.published, timezone.now()
    if revision and (blocker := get_verification_blocker(get_definition(revision), watch.environment)):
        return blocker
    authority = build_authority(watch, pre_approval, since=now) if pre_approval else None
    state = EnvironmentState(
        now,
        Period(PeriodKind.SERVING, now, now),
        problems=(Problem(ProblemKind.FAILED_VERIFICATION, "", now, ""),),
        monitors=(Monitor(watch.pk, authority, no_authority_reason="That requires an active pre-approval."),),
    )
    return decide(state).why_not_started


@dataclass
class Forecaster:
    snapshot: Snapshot

    def forecast(self) -> dict[UUID, Forecast]:
        return {
            monitor.id: self._forecast_monitor(replace(monitor, breach=None))
            for monitor in self.snapshot.state.monitors
        }

    def _forecast_monitor(self, monitor: Monitor) -> Forecast:
        verification = self._suppose_failed_verification(monitor)
        has_no_plan = verification is not None and verification.reason is Reason.NO_PLAN
        lacks_target = has_no_plan and not any(row.eligibility.is_known_good for row in self._targets)
        return Forecast(
            verification,
            self._suppose_met_trigger(monitor),
            is_pre_approved=self.snapshot.pre_approvals[monitor.id].pre_approval is not None,
            awaits_target=lacks_target and decide(self._fail_next_release(monitor)).action is Action.START,
            unknown_migrations=self._next_migrations.get(monitor.id, ""),
        )

    def _suppose_failed_verification(self, monitor: Monitor) -> Decision | None:
        environment, state = self.snapshot.environment, self.snapshot.state
        if not can_verify(environment):
            return None
        failure = state.find_problem(ProblemKind.FAILED_VERIFICATION)
        if failure and failure.is_smoke_test:  # the promise is about what the portal measures
            failure = None
        if failure is None and environment.live and state.is_being_verified:
            doubt = describe_doubt(environment, environment.live, state.now)
            failure = Problem(ProblemKind.FAILED_VERIFICATION, "", state.now, "", doubt=doubt)
        if failure and not state.is_being_replaced:
            return self._decide(replace(state, problems=(failure,)), monitor, failure, is_live_a_target=False)
        later = self._fail_next_release(monitor)
        return self._decide(later, later.monitors[0], later.problems[0], is_live_a_target=True)

    def _fail_next_release(self, monitor: Monitor) -> EnvironmentState:
        """Return the state after another release has failed. It makes every proposal stale and ends every outcome."""
        state = self.snapshot.state
        is_down = state.find_problem(ProblemKind.OUTAGE) and not state.has_failed_verification
        doubt = "Synthetic checks are already failing." if is_down else ""
        active_runs = [run for run in state.runs if run.phase in (RunPhase.RUNNING, RunPhase.STOPPED)]
        authority = monitor.authority and replace(monitor.authority, unproven_change=None)
        return replace(
            state,
            problems=(Problem(ProblemKind.FAILED_VERIFICATION, "", state.now, "", doubt=doubt),),
            monitors=(replace(monitor, authority=authority, has_proposed=False),),
            runs=tuple(replace(run, result=RunResult.NONE) for run in active_runs),
            is_being_replaced=False,
            has_rolled_back_for_open_incident=False,
            has_started_automatically=False,
        )

    def _suppose_met_trigger(self, monitor: Monitor) -> Decision | None:
        watch, state = self.snapshot.watches[monitor.id], self.snapshot.state
        modes = get_active_modes(watch)
        if not modes:
            return None
        problem = Problem(ProblemKind.MET_TRIGGER, "", state.now, "")
        # A deployment only postpones the triggers.
        serving = replace(state, problems=(), period=replace(state.period, kind=PeriodKind.SERVING))
        monitor = replace(monitor, breach=Breach(problem, "", may_start=AUTO in modes))
        return self._decide(serving, monitor, problem, is_live_a_target=False)

    def _decide(
        self, state: EnvironmentState, monitor: Monitor, problem: Problem, *, is_live_a_target: bool
    ) -> Decision:
        evidence = self._predict_evidence(monitor, problem, is_live_a_target=is_live_a_target)
        return decide(replace(state, monitors=(monitor,), evidence={CaseKey(monitor.id, problem.key): evidence}))

    def _predict_evidence(self, monitor: Monitor, problem: Problem, *, is_live_a_target: bool) -> Evidence:
        """Return the objections to a plan that stored data already shows."""
        environment, dependency = self.snapshot.environment, self.snapshot.state.failing_dependency
        evidence = Evidence(doubt=dependency and f"{dependency} A person decides while that may be the cause.")
        revision = self.snapshot.watches[monitor.id].playbook.published
        if revision is None or monitor.authority is None:
            return evidence
        definition, replaced = get_definition(revision), None if is_live_a_target else environment.live
        if not needs_target(definition, environment):
            if obstacle := predict_automatic_refusal(definition, environment, None, replaced):
                return Evidence(obstacle=obstacle)
            return replace(evidence, unknown_migrations=self._next_migrations.get(monitor.id, ""))
        candidates = [row.after_next_release() for row in self._targets] if is_live_a_target else self._targets
        choice = choose_target(environment, policy=TargetPolicy.AUTOMATIC, candidates=candidates)
        if refusal := choice.refusal:
            advice = "A release is known good once it passes verification, or you mark it."
            lacks_candidate = refusal.code is RefusalCode.NO_CANDIDATE
            return Evidence(obstacle=f"{refusal.reason} {advice}" if lacks_candidate else refusal.message)
        deployment, live = choice.require_deployment(), environment.live
        if obstacle := predict_automatic_refusal(definition, environment, deployment, replaced):
            return Evidence(obstacle=obstacle)
        if not is_live_a_target and self._caution and self._caution.rules_out(deployment, live):
            return Evidence(obstacle=self._caution.text)
        if not is_live_a_target and deployment.has_same_release(live):
            return Evidence(doubt=CONFIGURATION_DOUBT)
        schema = assess_live_release(deployment) if deployment == live else assess_target(deployment, live)
        if schema.loss:
            assert choice.target is not None
            if SchemaConflict(environment, choice.target, schema).rules_out(definition):
                return Evidence(obstacle=describe_unhandled_risk(schema.loss))
            return Evidence(doubt=f"{SCHEMA_DOUBT} {schema.loss}.")
        # A trigger can be met long after the release, when something else is the likelier cause.
        if problem.kind is ProblemKind.MET_TRIGGER and self._caution and self._caution.applies_to(deployment, live):
            return Evidence(doubt=self._caution.text)
        if monitor.authority.accepts_unknown_migrations:
            return evidence
        unknown = self._next_migrations.get(monitor.id) if is_live_a_target else ""
        return replace(evidence, unknown_migrations=unknown or predict_for_verdict(environment, schema))

    @cached_property
    def _next_migrations(self) -> dict[UUID, str]:
        """Why the next release's migrations would be unknown, for each monitor that would then wait."""
        return {
            monitor.id: predict_for_next_release(self.snapshot.environment, get_definition(revision))
            for monitor in self.snapshot.state.monitors
            if monitor.authority and not monitor.authority.accepts_unknown_migrations
            if (revision := self.snapshot.watches[monitor.id].playbook.published)
        }

    @cached_property
    def _caution(self) -> Caution | None:
        """What would speak against a rollback for a failure that began now."""
        now = self.snapshot.state.now
        return list_recent_changes(self.snapshot.environment, PresentFailure(now, now)).caution

    @cached_property
    def _targets(self) -> list[Target]:
        return list_targets(self.snapshot.environment, query_host=False, allow_unverified=False)
