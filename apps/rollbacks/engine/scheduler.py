"""Decides a run's next action. Pure functions: a snapshot of the run and the time in, one decision out."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime
from typing import TYPE_CHECKING

from apps.rollbacks import causes
from apps.rollbacks.engine.decisions import (
    AskOperator,
    BeginStep,
    CountBaselineRows,
    Decision,
    Fail,
    Finish,
    Idle,
    PassGate,
    Reconcile,
    RequestApproval,
    Send,
    StartCompensation,
    Undo,
    Verify,
    VerifyUndo,
    Wait,
)
from apps.rollbacks.lease.snapshot import AttemptSnapshot, RunSnapshot, StepSnapshot
from apps.rollbacks.states import (
    APPLIED_STATES,
    DONE_STEP_STATES,
    FINAL_STATES,
    NO_EFFECT_STATES,
    OPEN_ATTEMPT_STATES,
    POSSIBLY_APPLIED_STATES,
    AttemptState,
    RollbackState,
    StepApprovalState,
    StepKind,
    StepState,
)
from rollback_portal.text import format_count

if TYPE_CHECKING:
    from apps.rollbacks.models import Step


STARTED_MANUAL_STATES = frozenset({StepState.RUNNING, StepState.UNKNOWN, StepState.FAILED})  # may be partly done


def decide(run: RunSnapshot, now: datetime) -> Decision:
    """Return the run's next action. `now` is the database time."""
    # Before anything else, find out what happened to any request whose outcome is unknown.
    for step in run.steps:
        for attempts in (*step.attempts.values(), *step.undo_attempts.values()):
            if any(attempt.state in OPEN_ATTEMPT_STATES for attempt in attempts):
                return Reconcile(step.position)
    if run.state == RollbackState.NEEDS_OPERATOR or run.state in FINAL_STATES:
        return Idle()
    if run.cancel_requested:
        return _decide_cancellation(run, now)
    if run.pause_requested or run.state == RollbackState.PAUSED:
        return _decide_pause(run, now)
    if run.compensating:
        return _decide_compensation(run, now)
    return _decide_next_step(run, now)


def fail_if_optional(step: StepSnapshot | Step, decision: Decision) -> Decision:
    """Replace an operator escalation with a failure if the plan continues when this step fails."""
    if step.on_failure == "continue" and isinstance(decision, AskOperator):
        return Fail(step.position, decision.reason, decision.cause)
    return decision


def _decide_pause(run: RunSnapshot, now: datetime) -> Decision:
    """Pause the run, but first verify any step that cannot be interrupted."""
    if run.state == RollbackState.PAUSED:
        return Idle()
    # If all that remains is to mark the run as succeeded, do that instead of pausing it.
    mark_succeeded = Finish(RollbackState.SUCCEEDED)
    if not run.compensating and _decide_next_step(run, now) == mark_succeeded:
        return mark_succeeded
    for step in run.steps:
        if step.state == StepState.VERIFYING and not step.interruptible:
            return Verify(step.position)
    return Finish(RollbackState.PAUSED)


def _decide_cancellation(run: RunSnapshot, now: datetime) -> Decision:
    """Cancel the run, but first verify the requests that a provider has accepted, and run any cleanup steps."""
    for step in run.steps:
        if step.state == StepState.VERIFYING or _is_ready_to_verify(step, now):
            return Verify(step.position)
        if run.compensating and _is_undo_pending(step, now):
            return VerifyUndo(step.position)
    return _finish_after_cleanup(run, now, Finish(RollbackState.CANCELLED))


def _is_undo_pending(step: StepSnapshot, now: datetime) -> bool:
    """Return True if the provider accepted all of the step's undo requests, and there is still time to verify them."""
    # A step makes one request for each of its parts, such as each feature flag.
    applied_parts = [part for part in step.parts if _has_effect(step.attempts.get(part, ()))]
    if not applied_parts or step.compensated:
        return False
    verification_deadline = step.undo_until
    if verification_deadline and now >= verification_deadline:
        return False
    return all(_has_effect(step.undo_attempts.get(part, ())) for part in applied_parts)


def _is_ready_to_verify(step: StepSnapshot, now: datetime) -> bool:
    """Return True if all parts of a running step were accepted but not yet verified."""
    any_applied = any(_has_effect(attempts) for attempts in step.attempts.values())
    return step.state == StepState.RUNNING and any_applied and isinstance(_decide_next_part(step, now), Verify)


def _decide_next_step(run: RunSnapshot, now: datetime) -> Decision:
    """Return the action for the first unfinished step, or finish the run if none is left."""
    for step in run.steps:
        if step.state in DONE_STEP_STATES:
            continue
        if step.state == StepState.FAILED:
            if step.on_failure == "continue":
                continue
            return _decide_after_failure(run, step, now)
        decision = _decide_for_step(step, now)
        return _count_rows_first(run, step, decision)  # baseline row counts must precede any change
    if run.is_unattended_drill and any(map(_needs_undo, run.steps)):
        return StartCompensation()  # a drill is only a rehearsal, so it undoes its changes even after success
    return _finish_after_cleanup(run, now, Finish(RollbackState.SUCCEEDED))


def _decide_after_failure(run: RunSnapshot, step: StepSnapshot, now: datetime) -> Decision:
    """Ask an operator, undo the run's changes or fail the run, according to the failed step's `on_failure`."""
    if step.on_failure == "ask":
        return AskOperator(step.position, step.message, step.cause)
    should_undo = step.on_failure == "compensate" or run.is_unattended_drill  # such a drill always undoes its changes
    if should_undo and any(map(_needs_undo, run.steps)):
        return StartCompensation()
    return _finish_after_cleanup(run, now, Finish(RollbackState.FAILED, step.message))


def _count_rows_first(run: RunSnapshot, step: StepSnapshot, decision: Decision) -> Decision:
    """Return `decision`, or first count the database rows that a check will later compare with (its baseline).

    A baseline must be taken before any step that may change data, and at the latest before the check itself.
    """
    may_change_data = step.kind != StepKind.CHECK
    lacks_own_baseline = step.needs_baseline_row_counts
    if isinstance(decision, BeginStep) and (may_change_data or lacks_own_baseline):
        for check in run.steps:
            if check.needs_baseline_row_counts and check.state == StepState.PENDING:
                return CountBaselineRows(check.position)
    return decision


def _finish_after_cleanup(run: RunSnapshot, now: datetime, finish: Finish) -> Decision:
    """End the run, but only after every toggle that it turned on, such as maintenance mode, is off again."""
    step = find_next_cleanup_step(run.steps)
    if step is None:
        return finish
    if step.state == StepState.FAILED:
        toggle_name = step.turns_off
        return AskOperator(step.position, f"“{toggle_name}” is still enabled. {step.message}".strip(), step.cause)
    return _decide_for_step(step, now)


def _decide_for_step(step: StepSnapshot, now: datetime) -> Decision:
    """Return the next action for the current, unfinished step."""
    if step.state == StepState.PENDING:
        return _decide_step_start(step)
    if step.state == StepState.UNKNOWN:
        return AskOperator(step.position, step.message, step.cause)
    if step.row_count_error:
        return _request_manual_comparison(step)
    if step.state == StepState.VERIFYING or step.kind == StepKind.CHECK:
        return Verify(step.position)
    if step.kind == StepKind.MANUAL:
        return AskOperator(step.position, f"Complete step {step.position} manually: {step.name}")
    return _decide_next_part(step, now)


def _request_manual_comparison(step: StepSnapshot) -> Decision:
    """Escalate a row count check that has no baseline, since retrying cannot help."""
    reason = f"Could not record row counts before the run: {step.row_count_error} Compare the counts manually."
    return fail_if_optional(step, AskOperator(step.position, reason))


def _decide_step_start(step: StepSnapshot) -> Decision:
    """Start a pending step once it has any approval that it needs. A gate step completes as soon as it is approved."""
    if step.approval_state == StepApprovalState.NEEDED:
        return RequestApproval(step.position)
    if step.approval_state == StepApprovalState.ASKED:  # requested, but not yet decided
        return Idle()
    if step.approval_state == StepApprovalState.REFUSED:
        return AskOperator(step.position, step.message)
    return PassGate(step.position) if step.kind == StepKind.GATE else BeginStep(step.position)


def _decide_next_part(step: StepSnapshot, now: datetime) -> Decision:
    """Return the action for the step's first unapplied part, or verify the step if all parts are applied.

    A part is one of the step's separate provider requests, such as one feature flag.
    """
    for part in step.parts:
        attempts = step.attempts.get(part, ())
        was_already_satisfied = part in step.satisfied_parts  # in the desired state without a request
        if was_already_satisfied or _has_effect(attempts):
            continue
        if _is_too_late_to_retry(step, part, now):
            return Fail(step.position, _describe_last_attempt(attempts), attempts[-1].cause)
        decision = _decide_attempt(step, attempts, now, Send(step.position, part))
        if isinstance(decision, AskOperator):
            decision = replace(decision, is_refused=attempts[-1].is_unstarted)
        return fail_if_optional(step, decision)
    return Verify(step.position)


def _is_too_late_to_retry(step: StepSnapshot, part: str, now: datetime) -> bool:
    """Return True if the next request for `part` (an item such as a flag) would be an automatic retry, and overdue."""
    attempts = step.attempts.get(part, ())
    attempts_before_operator_retry = step.count_reviewed("apply", part)
    is_automatic_retry = bool(attempts) and attempts[-1].number > attempts_before_operator_retry
    is_past_deadline = step.retry_deadline is not None and now >= step.retry_deadline
    return is_automatic_retry and is_past_deadline


def _decide_attempt(
    step: StepSnapshot, attempts: Sequence[AttemptSnapshot], now: datetime, send: Send | Undo
) -> Decision:
    """Decide whether to `send` a provider request, wait, fail or ask an operator, given its previous `attempts`.

    When an operator retries the step manually, the attempts before that no longer count.
    """
    last_attempt = attempts[-1] if attempts else None
    attempt_kind = "compensate" if isinstance(send, Undo) else "apply"
    attempts_before_operator_retry = step.count_reviewed(attempt_kind, send.part)
    if last_attempt is None or last_attempt.number <= attempts_before_operator_retry:
        return send  # the first attempt, or the first since the operator's retry

    cause = last_attempt.cause
    if cause and causes.is_fixable(cause):  # such as rejected credentials, which retrying alone cannot fix
        return AskOperator(step.position, causes.describe_with_advice(cause), cause)
    is_outcome_unknown = last_attempt.state == AttemptState.CONFLICT
    is_unsafe_to_repeat = is_outcome_unknown and not last_attempt.retryable
    if last_attempt.needs_operator or is_unsafe_to_repeat:
        return AskOperator(step.position, _describe_last_attempt(attempts), cause)
    had_no_effect = last_attempt.state in {AttemptState.REJECTED, AttemptState.RECONCILED_NOT_APPLIED}
    is_permanent_failure = had_no_effect and not last_attempt.retryable
    if is_permanent_failure:
        return Fail(step.position, _describe_last_attempt(attempts), cause)

    attempt_count = last_attempt.number - attempts_before_operator_retry
    if attempt_count >= step.max_attempts:
        return AskOperator(step.position, _describe_exhausted_retries(attempts, attempt_count), cause)
    if last_attempt.retry_at and now < last_attempt.retry_at:
        return Wait(last_attempt.retry_at)
    return send


def _describe_last_attempt(attempts: Sequence[AttemptSnapshot]) -> str:
    """Explain to an operator how the last attempt ended."""
    *earlier_attempts, last_attempt = attempts
    is_earlier_outcome_unknown = any(attempt.state == AttemptState.CONFLICT for attempt in earlier_attempts)
    if is_earlier_outcome_unknown and last_attempt.state in NO_EFFECT_STATES:
        # Omit the adapter's message. It may say "nothing was changed", which an earlier attempt could make untrue.
        failure = causes.describe(last_attempt.cause) if last_attempt.cause else "The last attempt failed."
        return f"{failure} An earlier attempt may have taken effect."
    return f"{last_attempt.message} {last_attempt.reconciliation_message}".strip()


def _describe_exhausted_retries(attempts: Sequence[AttemptSnapshot], attempt_count: int) -> str:
    """Explain why retries stopped. `attempt_count` excludes the `attempts` made before an operator's manual retry."""
    cause = attempts[-1].cause
    stopped = f"Automatic retries stopped after {format_count(attempt_count, 'attempt')}."
    if cause is None or cause["status"] is None:  # no response status to report
        return f"{stopped} Last error: {_describe_last_attempt(attempts)}"
    is_same_error_each_time = all(attempt.cause == cause for attempt in attempts[-attempt_count:])
    if is_same_error_each_time:
        return f"{causes.describe(cause, attempt_count)} Automatic retries stopped."
    return f"{stopped} Last error: {causes.describe(cause)}"


def _needs_undo(step: StepSnapshot) -> bool:
    applied = any(_has_effect(attempts) for attempts in step.attempts.values())
    return step.is_undoable and applied and not step.compensated


def _has_effect(attempts: Sequence[AttemptSnapshot]) -> bool:
    return any(attempt.state in APPLIED_STATES for attempt in attempts)


def _decide_compensation(run: RunSnapshot, now: datetime) -> Decision:
    """Return the next action of a run that is undoing its steps, last step first."""
    for step in sorted(run.steps, key=lambda step: step.position, reverse=True):
        if _needs_undo(step):
            return _decide_step_undo(step, now)
    if run.is_unattended_drill:  # undoing is a normal part of such a rehearsal, so it can still succeed
        return _finish_after_cleanup(run, now, _decide_drill_result(run))
    return _finish_after_cleanup(run, now, Finish(RollbackState.FAILED, _get_compensation_reason(run)))


def _decide_step_undo(step: StepSnapshot, now: datetime) -> Decision:
    """Undo the step's next applied part, such as one feature flag. Once none is left, verify the undo."""
    for part in reversed(step.parts):  # a part can depend on those before it
        was_applied = _has_effect(step.attempts.get(part, ()))
        undo_attempts = step.undo_attempts.get(part, ())
        if not was_applied or _has_effect(undo_attempts):
            continue
        decision = _decide_attempt(step, undo_attempts, now, Undo(step.position, part))
        if isinstance(decision, Fail):  # a failed undo leaves the change in place
            return AskOperator(step.position, decision.message, decision.cause)
        return decision
    return VerifyUndo(step.position)


def _get_compensation_reason(run: RunSnapshot) -> str:
    """Return the message of the failed step, or else the rejected one, that made the run undo its changes."""
    for step in run.steps:
        if step.state == StepState.FAILED and step.on_failure == "compensate":
            return step.message
    for step in run.steps:
        if step.approval_state == StepApprovalState.REFUSED:
            return step.message
    return ""


def _decide_drill_result(run: RunSnapshot) -> Finish:
    """Fail a drill at the first step that prevented it from completing."""
    for step in run.steps:
        is_tolerated_failure = step.state == StepState.FAILED and step.on_failure == "continue"
        if step.state not in DONE_STEP_STATES and not is_tolerated_failure:
            return Finish(RollbackState.FAILED, step.message or f"Step {step.position} did not complete.")
    return Finish(RollbackState.SUCCEEDED)


def list_active_toggles(steps: Sequence[StepSnapshot]) -> list[StepSnapshot]:
    """Return the steps that turned a toggle on, or may have, and that no later step has turned off."""
    return [step for step in steps if _may_be_on(step) and not _is_turned_off(step, steps)]


def find_next_cleanup_step(steps: Sequence[StepSnapshot]) -> StepSnapshot | None:
    """Return the first step in the plan that turns off an active toggle, or None if none is active."""
    cleanup_steps = []
    for toggle_step in list_active_toggles(steps):
        cleanup_steps += list_cleanup_steps(toggle_step, steps)
    return min(cleanup_steps, key=lambda step: step.position, default=None)


def list_cleanup_steps(toggle_step: StepSnapshot, steps: Sequence[StepSnapshot]) -> list[StepSnapshot]:
    """Return the remaining steps that can turn off what `toggle_step` turned on."""
    return [step for step in steps if _is_cleanup_for(step, toggle_step) and step.state not in DONE_STEP_STATES]


def is_cleanup_needed(cleanup_step: StepSnapshot, steps: Sequence[StepSnapshot]) -> bool:
    """Return True if the toggle that this step turns off, such as maintenance mode, is on or may yet be turned on."""
    for toggle_step in steps:
        if not _is_cleanup_for(cleanup_step, toggle_step) or _is_turned_off(toggle_step, steps):
            continue
        may_still_run = toggle_step.state not in DONE_STEP_STATES
        if may_still_run or _may_be_on(toggle_step):
            return True
    return False


def _may_be_on(step: StepSnapshot) -> bool:
    """Return True if the step may have turned on a toggle, such as maintenance mode, and was not undone."""
    if not step.turns_on or step.compensated:
        return False
    is_started_manual_step = step.kind == StepKind.MANUAL and step.state in STARTED_MANUAL_STATES
    if step.state == StepState.SUCCEEDED or is_started_manual_step:
        return True
    return any(attempt.state in POSSIBLY_APPLIED_STATES for attempts in step.attempts.values() for attempt in attempts)


def _is_turned_off(toggle_step: StepSnapshot, steps: Sequence[StepSnapshot]) -> bool:
    return any(_is_cleanup_for(step, toggle_step) and step.state == StepState.SUCCEEDED for step in steps)


def _is_cleanup_for(step: StepSnapshot, toggle_step: StepSnapshot) -> bool:
    turns_off_same_toggle = bool(toggle_step.turns_on) and step.turns_off == toggle_step.turns_on
    return turns_off_same_toggle and step.position > toggle_step.position
