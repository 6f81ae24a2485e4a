"""The table of next steps. The first row that matches wins, and without evidence there is no step. No I/O."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime, timedelta
from http import HTTPStatus

from apps.deployments.models import Deployment, RunPurpose
from apps.health.conditions import CheckFigures, SmokeTestFigures, TriggerFigures, describe_condition, is_current
from apps.health.models import Condition, ConditionKind
from apps.incidents.causes import MAX_DETECTION_DELAY
from apps.incidents.duplicates import get_survivor
from apps.incidents.models import Severity
from apps.rollbacks.diagnosis.state import EXTERNAL_KINDS, OpenIncident, State, find_last_change, find_last_switch
from apps.rollbacks.diagnosis.statements import Advice, NextStep, Observation, Rule
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning import can_undo
from apps.rollbacks.planning.cautions import RECOVERY_PERIOD
from apps.rollbacks.states import PROGRESSING_STATES, RollbackState
from apps.timeline.clock_state import adjust_time

MAX_REPORT_DELAY = timedelta(days=1)  # a report within this time of a release counts against it
URGENT_SEVERITIES = (Severity.P0, Severity.P1)
# These stay open after a remedy, whether or not it has worked.
LASTING_KINDS = (ConditionKind.VERIFICATION, ConditionKind.SMOKE_TEST, ConditionKind.USER_REPORT)
EVENT_KINDS = (*LASTING_KINDS, ConditionKind.ROLLOUT, ConditionKind.TRIGGER)  # worded as something that happened


def select_next_step(state: State) -> NextStep | None:
    if state.environment.archived_at:
        return None
    if step := _follow_open_run(state) or _undo_worse_run(state):
        return step
    if state.upstream_failures or any(condition.kind in EXTERNAL_KINDS for condition in state.conditions):
        return None
    return _revert_release(state) or _finish_recovery(state)


def observe(condition: Condition, state: State) -> Observation:
    """State a condition that has not been seen lately in the past tense, with the time of its last sighting."""
    is_fresh, since = is_current(condition, state.environment, state.now), condition.since
    if condition.kind == ConditionKind.CHECKS:
        figures = CheckFigures.from_condition(condition)
        is_fresh = is_fresh and not figures.has_passed_since
        if (figures.status or 0) >= HTTPStatus.BAD_REQUEST:  # the text names it, and it can be newer than the failure
            since += timedelta(seconds=figures.status_delay_seconds)
    at = since if is_fresh else condition.last_seen_at
    text = describe_condition(condition, is_current=is_fresh)
    is_ongoing = is_fresh and condition.kind not in EVENT_KINDS
    return Observation(at, text, is_ongoing, condition.pk, condition.kind)


def _follow_open_run(state: State) -> NextStep | None:
    # A run that made things worse can have stopped at a failing check. Its undo takes over from it.
    worse_run = _find_worse_run(state)
    runs = [run for run in state.open_runs if run != worse_run]
    if not runs:
        return None
    run = min(runs, key=lambda run: (run.approved_at is None, run.state in PROGRESSING_STATES))
    if run.approved_at is None:
        evidence = Observation(adjust_time(run.proposed_at), f"{run.reference} has not started: {run.title}.")
    else:
        status = "is in progress" if run.state in PROGRESSING_STATES else "has stopped"
        evidence = Observation(adjust_time(run.approved_at), f"{run.reference} {status}: {run.title}.")
    return NextStep(Rule.OPEN_RUN, Advice.FOLLOW_RUN, f"Open {run.reference}", evidence, run.pk)


def _undo_worse_run(state: State) -> NextStep | None:
    run = _find_worse_run(state)
    if run is None:
        return None
    assert run.outcome is not None
    at = adjust_time(run.approved_at or run.proposed_at) + timedelta(seconds=run.outcome.assessed_after_seconds or 0)
    evidence = Observation(at, f"{run.reference} made things worse.")
    if can_undo(run):
        return NextStep(Rule.WORSE_RUN, Advice.UNDO, f"Undo {run.reference}", evidence, run.pk)
    return NextStep(Rule.WORSE_RUN, Advice.REVIEW_WORSE_OUTCOME, f"Review {run.reference}", evidence, run.pk)


def _find_worse_run(state: State) -> Rollback | None:
    """A roll-forward that fails is a faulty release like any other."""
    runs = (run for run in state.approved_runs if run.purpose.is_backward and run.is_still_worse)
    return next(runs, None)


def _revert_release(state: State) -> NextStep | None:
    release = state.environment.stuck_upgrade or state.environment.live
    if release is None or _is_remedied(state):
        return None
    evidence = next(_iter_evidence(state, release), None)
    if evidence is None:
        return None
    return NextStep(Rule.FAULTY_RELEASE, Advice.REVERT_OR_FIX, "View next step", evidence)


def _iter_evidence(state: State, release: Deployment) -> Iterator[Observation]:
    """Yield what speaks against the release, the strongest first."""
    environment, version = state.environment, release.version
    if not _was_restored(state, release):  # a failure that outlasts a rollback is no evidence against its target
        yield from (observe(row, state) for row in state.conditions if _is_fault_of(row, state, release))
    for row in state.incidents:
        suspect = row.incident.suspect
        if suspect and (suspect == release or _is_promotion(release, suspect)):
            yield Observation(row.named_at, f"{version} was identified as the cause.")
    if state.marked_bad_at and release == environment.live:
        yield Observation(state.marked_bad_at, f"{version} was marked as known bad.")
    if not _was_restored(state, release):
        yield from _iter_urgent_reports(state, release)


def _is_fault_of(condition: Condition, state: State, release: Deployment) -> bool:
    environment = state.environment
    if condition.kind == ConditionKind.ROLLOUT:
        return environment.stuck_release == release
    if release != environment.live:
        return False
    if condition.kind == ConditionKind.TRIGGER:
        trigger = TriggerFigures.from_condition(condition)
        # Its window can include the errors of a faulty release that this one replaced.
        is_about_release = not trigger.is_warning and (trigger.covers_only_live_release or _began_under_release(state))
        return is_about_release and not _follows_external_outage(state, condition.since)
    if condition.kind == ConditionKind.SMOKE_TEST:
        return SmokeTestFigures.from_condition(condition).is_regression
    return condition.kind == ConditionKind.VERIFICATION


def _began_under_release(state: State) -> bool:
    started_at, live_since = state.failure_started_at, state.environment.live_since
    return started_at is not None and live_since is not None and started_at >= live_since


def _follows_external_outage(state: State, started_at: datetime) -> bool:
    """Return whether a dependency or the certificate has failed since just before that time."""
    return state.external_ended_at is not None and state.external_ended_at > started_at - RECOVERY_PERIOD


def _is_promotion(release: Deployment, suspect: Deployment) -> bool:
    return release.environment_id != suspect.environment_id and release.has_same_release(suspect)


def _iter_urgent_reports(state: State, release: Deployment) -> Iterator[Observation]:
    """Yield people's P0, P1 and privacy reports from soon after the release went live."""
    released_at = state.environment.live_since
    if release.already_live_at:
        released_at = release.deployed_at if release.deployed_at < release.already_live_at else None
    if released_at is None:
        return
    for row in state.incidents:
        declared_at = adjust_time(row.incident.declared_at)
        is_soon_after = released_at - MAX_DETECTION_DELAY <= row.started_at <= released_at + MAX_REPORT_DELAY
        if not is_soon_after or declared_at < released_at or _follows_external_outage(state, row.started_at):
            continue
        if problem := _describe_urgent_problem(row, state):
            yield Observation(declared_at, f"{problem} was reported within a day of {release.version} going live.")


def _describe_urgent_problem(row: OpenIncident, state: State) -> str:
    incident = row.incident
    is_severe = incident.approval_severity in URGENT_SEVERITIES and not incident.detected
    if not is_severe and not incident.privacy_at_risk:
        return ""
    if incident.environment_id != state.environment.pk:  # the reader may not be allowed to see that incident
        return "A serious problem"
    return f"A {incident.approval_severity} problem" if is_severe else "A privacy risk"


def _was_restored(state: State, release: Deployment) -> bool:
    run = find_last_switch(state.approved_runs)
    if run is None or run.purpose is not RunPurpose.ROLL_BACK or not run.is_target(release):
        return False
    is_later = run.finished_at is not None and release.deployed_at > run.finished_at
    return not (is_later and release.is_configuration_change)  # the rollback did not restore those variables


def _is_remedied(state: State) -> bool:
    """Return whether nothing has failed since a remedy that kept the release, such as turning off a flag."""
    run = _find_last_remedy(state)
    if run and run.target_id == run.previous_id == state.environment.live_id:
        later_marks = [row.named_at for row in state.incidents if not row.is_mitigated] + [state.marked_bad_at]
        since = _get_run_time(run)
        return not _has_failed_since(state, since) and not any(at and at > since for at in later_marks)
    is_mitigated = bool(state.incidents) and all(row.is_mitigated for row in state.incidents)
    return is_mitigated and not _has_failed_since(state, max(row.named_at for row in state.incidents))


def _finish_recovery(state: State) -> NextStep | None:
    run = _find_last_remedy(state)
    if run is None or _has_failed_since(state, _get_run_time(run)):
        return None
    if not state.has_recovered and not (run.outcome and run.outcome.has_recovered):
        return None
    if any(row.incident == get_survivor(run.incident) for row in state.incidents):
        evidence = Observation(_get_run_time(run), f"{run.reference} completed. The failure has ended.")
        return NextStep(Rule.RECOVERED, Advice.RESOLVE, "Resolve the incident", evidence, run.pk)
    replaced = run.previous
    if state.incidents or replaced is None or replaced.has_same_release(run.target):
        return None
    if replaced.rolled_back_by and replaced.rolled_back_for_incident and run.is_target_in_place:
        evidence = Observation(_get_run_time(run), f"{run.reference} rolled back {replaced.version}.")
        return NextStep(Rule.AWAITING_FIX, Advice.DEPLOY_FIX, "Deploy the fix", evidence, run.pk)
    return None


def _find_last_remedy(state: State) -> Rollback | None:
    """Return the last run that changed anything, if it is a remedy that succeeded."""
    run = find_last_change(state.approved_runs)
    return run if run and run.purpose.is_remedy and run.state == RollbackState.SUCCEEDED else None


def _has_failed_since(state: State, at: datetime) -> bool:
    return any(row.kind not in LASTING_KINDS or row.since > at for row in state.conditions)


def _get_run_time(run: Rollback) -> datetime:
    return adjust_time(run.finished_at or run.approved_at or run.proposed_at)
