"""Decides what people are told about a failure, and when it has ended. Pure functions.

A failure is everything that is wrong with an environment until it has recovered, however many problems show it.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from enum import StrEnum
from uuid import UUID

from apps.detection.response.actions import Decision, Need
from apps.detection.response.state import EnvironmentState, Impact, Problem
from apps.rollbacks.diagnosis import Cause, ProblemKind, Reason, RunPhase
from apps.rollbacks.outcomes import RunResult

QUIET_PERIOD = timedelta(minutes=4)  # a relapse within this time is the same failure
FLAPPING_QUIET_PERIOD = timedelta(minutes=30)  # instead, if the previous failure recovered less than this before
ATTENTION_PERIOD = timedelta(minutes=15)  # for which someone who knows of an outage is assumed to be watching it
MAX_UNKNOWN_PERIOD = timedelta(hours=1)
RELEASE_PROBLEMS = (ProblemKind.FAILED_VERIFICATION, ProblemKind.STUCK_ROLLOUT)


class Ending(StrEnum):
    RECOVERED = "recovered"  # the checks pass again
    VERIFIED = "verified"  # the live release has passed verification since
    SMOKE_TEST_PASSED = "smoke_test_passed"  # and the portal has no measurement of its own
    ROLLED_BACK = "rolled_back"  # the run announces that
    RESOLVED = "resolved"  # the incident announces that
    SUPERSEDED = "superseded"  # by the failure of another release, or by an outage with another cause
    UNKNOWN = "unknown"  # nothing shows the failure any more, and nothing shows a recovery


@dataclass(frozen=True)
class Progress:
    """An open failure, and what people have been told about it."""

    started_at: datetime
    last_seen_at: datetime
    is_flapping: bool = False
    release_id: UUID | None = None
    problem_key: str = ""  # of the first of RELEASE_PROBLEMS, or the last that restated the outage
    outage_started_at: datetime | None = None
    outage_seen_at: datetime | None = None
    causes: list[str] = field(default_factory=list)
    reported_at: datetime | None = None
    reported_need: Need = Need.NONE
    reported_impact: Impact = Impact.NONE

    @property
    def quiet_period(self) -> timedelta:
        return FLAPPING_QUIET_PERIOD if self.is_flapping else QUIET_PERIOD


def list_current_problems(decisions: Sequence[Decision]) -> list[Problem]:
    """Leave out the triggers that are met only by earlier readings."""
    outdated = (Reason.PREDATES_RELEASE, Reason.NOT_REPRODUCED, Reason.DEPLOYING)
    return [
        decision.problem
        for decision in decisions
        if decision.problem and not (decision.problem.kind is ProblemKind.MET_TRIGGER and decision.reason in outdated)
    ]


def select_report(state: EnvironmentState, decisions: Sequence[Decision], progress: Progress) -> Decision | None:
    """Return the decision that is news: the first, one that asks more of people, or one about a new or wider outage."""
    progress = _forget_earlier_outage(list_current_problems(decisions), progress)
    candidates = [
        (decision, decision.problem)
        for decision in decisions
        if decision.need and decision.problem and not _is_known(state, decision.problem, progress)
        if not _trails_outage(decision, decision.problem, progress)
    ]
    if not candidates:
        return None
    main, main_problem = candidates[0]
    # An outage names no cause, so other advice about it is no news to someone who is already investigating.
    is_outage = main_problem.kind is ProblemKind.OUTAGE or (not main.run and _restates_outage(main_problem, progress))
    need = min(main.need, Need.INVESTIGATE) if is_outage else main.need
    # A lesser problem is a symptom of the main one, and so asks nothing more of those who were told.
    if progress.reported_at is None or (main is decisions[0] and need > progress.reported_need):
        return main
    for decision, problem in candidates:
        if problem.impact > progress.reported_impact and not _was_just_reported(problem, progress, state.now):
            return decision
    return None


def should_page(state: EnvironmentState, report: Decision) -> bool:
    """Return whether the report is of an outage of production, or of a confirmed problem that stands in for one."""
    problem = report.problem
    if problem is None or not state.is_production or not state.notifies_outages:
        return False
    is_down = state.has_failing_checks or problem.impact > Impact.NONE
    return is_down and report.need is not Need.CHECK


def advance(
    state: EnvironmentState, problems: Sequence[Problem], progress: Progress, report: Decision | None
) -> Progress:
    """Return the failure after this evaluation, in which `report` is sent."""
    now = state.now
    progress = _forget_earlier_outage(problems, progress)
    if problems or state.has_failing_checks:
        progress = replace(progress, last_seen_at=now)
    if report:
        progress = replace(progress, reported_at=now, reported_need=max(report.need, progress.reported_need))
    for problem in problems:
        causes = sorted({*progress.causes, *problem.causes})
        progress = replace(progress, release_id=progress.release_id or problem.release_id, causes=causes)
        if problem.kind in RELEASE_PROBLEMS:
            progress = replace(progress, problem_key=progress.problem_key or problem.key)
        if _restates_outage(problem, progress):
            progress = replace(progress, release_id=problem.release_id, problem_key=problem.key)
        if problem.impact:
            started_at = progress.outage_started_at or problem.since
            progress = replace(progress, outage_started_at=started_at, outage_seen_at=now)
        if problem.is_known or _was_just_reported(problem, progress, now):
            progress = replace(progress, reported_impact=max(problem.impact, progress.reported_impact))
    if progress.outage_seen_at and state.has_failing_checks:
        return replace(progress, outage_seen_at=now)
    if progress.outage_seen_at and state.is_healthy and not problems:
        return progress
    if progress.outage_seen_at and now - progress.outage_seen_at >= progress.quiet_period:
        # The outage is over although the failure is not, so the next outage is news.
        return replace(
            progress, outage_started_at=None, outage_seen_at=None, reported_impact=Impact.NONE, is_flapping=True
        )
    return progress


def find_ending(state: EnvironmentState, decisions: Sequence[Decision], progress: Progress) -> Ending | None:
    """Return how the failure has ended, or None if it has not."""
    problems = list_current_problems(decisions)
    if _is_superseded(decisions, progress) or _is_replaced_by_outage(problems):
        return Ending.SUPERSEDED
    # People hear of these two at once, so whatever begins afterwards is a new failure.
    run = state.find_result(RunResult.RECOVERED)
    if run and run.approved_at and run.approved_at >= progress.started_at and not problems:
        return Ending.ROLLED_BACK
    if problems or state.has_failing_checks:
        return None
    # People are told at once that no undo is needed, so the next outage must not count as a relapse.
    if any(row.has_target_recovered and row.proposed_at >= progress.started_at for row in state.runs):
        return Ending.RECOVERED
    if state.incident_resolved_at and state.incident_resolved_at >= progress.started_at:
        return Ending.RESOLVED
    if state.find_run(RunPhase.RUNNING) or state.find_result(RunResult.MEASURING):
        return None
    # Verification looks for regressions, so a release that fails like its predecessor can pass.
    if state.is_unhealthy or any(monitor.breach for monitor in state.monitors):
        return None
    if progress.release_id and state.verified_at and state.verified_at >= progress.last_seen_at:
        return Ending.VERIFIED
    quiet_time = state.now - progress.last_seen_at
    # Passing checks do not clear a release that is under suspicion, because they may never have shown its fault.
    awaits_verdict = progress.release_id and (state.is_being_verified or state.has_failed_verification)
    if state.is_healthy and not awaits_verdict and quiet_time >= progress.quiet_period:
        return Ending.RECOVERED
    # A pipeline's report ends only what it began. Where the portal measures health, the rules above decide.
    if state.have_smoke_tests_recovered and not (state.is_healthy or awaits_verdict or progress.outage_seen_at):
        return Ending.SMOKE_TEST_PASSED
    return Ending.UNKNOWN if quiet_time >= MAX_UNKNOWN_PERIOD and not state.is_being_verified else None


def _is_known(state: EnvironmentState, problem: Problem, progress: Progress) -> bool:
    """Whoever knew of a partial outage does not know that it has become total, unless a run is about to say so."""
    has_widened = Impact.NONE < progress.reported_impact < problem.impact
    is_attended = state.find_run(RunPhase.RUNNING) or state.find_result(RunResult.MEASURING, RunResult.WORSE)
    is_old = state.now - (progress.outage_started_at or problem.since) > ATTENTION_PERIOD
    return problem.is_known and not (has_widened and is_old and not is_attended)


def _was_just_reported(problem: Problem, progress: Progress, now: datetime) -> bool:
    """Return whether the last report was about this problem too, which had begun but may not have shown in full."""
    reported_at = progress.reported_at
    if reported_at is None or (progress.reported_need is Need.CHECK and reported_at < now):
        return False
    return problem.since <= reported_at and now - reported_at < QUIET_PERIOD


def _restates_outage(problem: Problem, progress: Progress) -> bool:
    """Return whether a failed verification adds no cause to an outage that people know of, even one that has ended."""
    if problem.kind is not ProblemKind.FAILED_VERIFICATION or problem.cause is not Cause.UNKNOWN:
        return False
    is_during_outage = progress.outage_seen_at and problem.since - progress.outage_seen_at < QUIET_PERIOD
    return bool(progress.reported_impact and is_during_outage) or problem.key == progress.problem_key


def _trails_outage(decision: Decision, problem: Problem, progress: Progress) -> bool:
    """Return whether this is the verdict of a reported outage that fresh requests no longer show."""
    is_over = decision.reason is Reason.NOT_REPRODUCED
    return is_over and bool(progress.reported_impact) and _restates_outage(problem, progress)


def _is_superseded(decisions: Sequence[Decision], progress: Progress) -> bool:
    """Return whether a release or a rollout has failed that the failure was not about."""
    problem = decisions[0].problem if decisions and decisions[0].need else None
    if problem is None or problem.is_known or problem.release_id is None:
        return False
    if not decisions[0].run and _restates_outage(problem, progress):
        return False
    if progress.release_id and progress.release_id != problem.release_id:
        return True
    # Such as a second attempt at the same rollout, after the first had stopped being a problem.
    has_first_ended = all(row.problem and row.problem.key != progress.problem_key for row in decisions)
    is_after_a_gap = problem.since - progress.last_seen_at > QUIET_PERIOD
    is_retry = problem.kind is ProblemKind.STUCK_ROLLOUT
    return bool(progress.problem_key) and has_first_ended and (is_retry or is_after_a_gap)


def _is_replaced_by_outage(problems: Sequence[Problem]) -> bool:
    """Return whether there is a new outage, and nothing from before it is still wrong."""
    return any(row.is_new_outage and all(other.since >= row.since for other in problems) for row in problems)


def _forget_earlier_outage(problems: Sequence[Problem], progress: Progress) -> Progress:
    """A failure that outlasts its outage, such as that of a release that stays live, must not hide a new one."""
    if any(problem.is_new_outage for problem in problems):
        return replace(progress, outage_started_at=None, outage_seen_at=None, reported_impact=Impact.NONE)
    return progress
