"""Determines whether an attempt with a lost response took effect, before anything is resent.

Once the old attempt can no longer be sent and the settle time has passed, it observes the provider twice. A state that
is unreadable for five minutes, or is neither the previous nor the desired one, is escalated to an operator; an optional
step fails instead. If the adapter reports a partial change, another attempt sends the rest.

An attempt with a job on a runner first waits for that job, whose result can prove the outcome; see `late_results.py`.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from datetime import datetime, timedelta

from django.conf import settings

from apps.core.clock import database_now
from apps.providers.models import JobState, RunnerJob
from apps.providers.runners import find_latest_job, is_result_expected
from apps.rollbacks import events
from apps.rollbacks.causes import Cause
from apps.rollbacks.engine import late_results
from apps.rollbacks.engine.attempts import REJECTION_KEY, close_attempt, observe, record_first_call, serialize_outcome
from apps.rollbacks.lease.call_log import Journal
from apps.rollbacks.lease.failpoints import failpoint
from apps.rollbacks.lease.lease import is_confirmed_dead
from apps.rollbacks.lease.leased_run import LeasedRun
from apps.rollbacks.lease.snapshot import NOT_STARTED_KEY, READ_CAUSE_KEY
from apps.rollbacks.models import Attempt, Step
from apps.rollbacks.states import OPEN_ATTEMPT_STATES, AttemptState
from apps.rollbacks.transitions import record_run_event, transition_attempt
from apps.timeline.audit_log import SYSTEM
from rollback_portal.sdk.contract import (
    Action,
    ErrorCategory,
    ErrorCause,
    IdempotencyClass,
    Observation,
    ObservedState,
    Outcome,
    OutcomeKind,
)
from rollback_portal.sdk.durations import format_duration
from rollback_portal.sdk.outcomes import UNKNOWN_EFFECT_MESSAGE, get_cause

MAX_UNREADABLE_TIME = timedelta(minutes=5)
JOB_POLL_SECONDS = 1.0
MAX_CLAIM_TIME = timedelta(seconds=15)  # a runner asks for permission to start for ten seconds


@dataclass(frozen=True)
class ReconcileVerdict:
    """The result of reconciliation: a final attempt state with its message, or a delay until the next poll.

    `retryable` is True if another attempt may follow without an operator's decision. `cause` is the error that
    made the state unreadable, if an operator can fix it.
    """

    state: str = ""
    message: str = ""
    retryable: bool = False
    poll_in_seconds: float = 0.0
    cause: ErrorCause | None = None


def evaluate_observations(
    action: Action,
    attempt_baseline: dict[str, object],
    observations: list[tuple[datetime, Observation]],
    quiet_since: datetime,
    unreadable_timeout: timedelta = MAX_UNREADABLE_TIME,
    rejection: str = "",
) -> ReconcileVerdict:
    """Decide from the provider's observed state whether a request with a lost response took effect. Pure function.

    - `attempt_baseline` is the state before the request.
    - `quiet_since` is the latest time at which the request could have been sent.
    - `unreadable_timeout` is how long the state may be unreadable before the outcome counts as unknown.
    - `rejection` is the provider's message if it rejected a retry. Nothing is resent after that.

    The verdict is to poll again, applied, not applied, or CONFLICT if the outcome is unknown or unexpected.
    """
    latest_at, latest = observations[-1]
    if latest.state is ObservedState.DESIRED:
        return ReconcileVerdict(
            AttemptState.RECONCILED_APPLIED, f"Confirmed that the request succeeded: {latest.summary}"
        )

    settled_at = quiet_since + timedelta(seconds=action.settle_seconds)  # any effect is visible by then
    settles_in = (settled_at - latest_at).total_seconds()
    may_still_take_effect = settles_in > 0
    is_unreadable = latest.state is ObservedState.UNREADABLE
    is_long_running = bool(action.call_seconds)  # the action declares its own time limit
    if is_long_running and may_still_take_effect:
        return _poll_when_settled(settles_in)
    verdict = _evaluate_unknowable_outcome(action, latest, was_retry_rejected=bool(rejection))
    if verdict is not None:
        return verdict

    # Report a read error that an operator can fix, but not so early that their retry could miss the effect.
    if latest.cause and latest.cause.is_fixable and not may_still_take_effect:
        message = f"Could not determine whether the request succeeded. {latest.summary}"
        return ReconcileVerdict(AttemptState.CONFLICT, message, cause=latest.cause)
    if is_unreadable or latest.in_progress:
        has_timed_out = latest_at - quiet_since > unreadable_timeout
        if has_timed_out:
            return ReconcileVerdict(
                AttemptState.CONFLICT,
                f"Could not determine within {format_duration(unreadable_timeout)} whether the request "
                f"succeeded. {latest.summary}",
            )
        return ReconcileVerdict(poll_in_seconds=2.0)

    # The state is readable and stable, but not the desired one.
    if action.serves_traffic and not rejection:
        # A failed rollout leaves the baseline in place, so it would otherwise look like a request without effect.
        failure = latest.readings.get("failure")
        if failure:
            return ReconcileVerdict(AttemptState.CONFLICT, f"{failure} The request was not sent again.")
    has_changed = bool(attempt_baseline) and dict(latest.identity) != attempt_baseline
    if has_changed:
        return _evaluate_changed_state(latest, settles_in, may_retry=not rejection)
    return _evaluate_unchanged_state(observations, settled_at, settles_in, rejection)


def _evaluate_unknowable_outcome(
    action: Action, latest: Observation, *, was_retry_rejected: bool
) -> ReconcileVerdict | None:
    """Give up on a request with a lost response if polling cannot reveal its outcome. Return None if it may.

    CONFLICT means that the outcome is unknown. Only a `retryable` verdict allows an automatic retry.
    """
    is_unreadable = latest.state is ObservedState.UNREADABLE
    is_unrepeatable = action.idempotency_class is IdempotencyClass.UNREPEATABLE  # neither idempotent nor searchable
    if was_retry_rejected and (is_unrepeatable or is_unreadable):
        return ReconcileVerdict(AttemptState.CONFLICT, "Could not determine whether the earlier request succeeded.")
    is_rolling_out = action.serves_traffic and latest.in_progress  # wait for it: its result may reveal the outcome
    if is_unrepeatable and not is_rolling_out:
        if action.safe_to_retry_manually:
            message = f"Could not confirm that the request succeeded. It is safe to retry. {latest.summary}"
            return ReconcileVerdict(AttemptState.CONFLICT, message)
        return ReconcileVerdict(
            AttemptState.CONFLICT, "Could not determine whether the request succeeded, and it is not safe to retry."
        )
    if action.idempotency_class is IdempotencyClass.KEYED and is_unreadable:
        # The provider deduplicates by idempotency key, so resending is safe even if the request succeeded.
        return ReconcileVerdict(
            AttemptState.CONFLICT,
            "Retrying with the same idempotency key, so the change is applied at most once.",
            retryable=True,
        )
    return None


def _evaluate_unchanged_state(
    observations: list[tuple[datetime, Observation]], settled_at: datetime, settles_in: float, rejection: str
) -> ReconcileVerdict:
    """Conclude that a request had no effect, or poll again until two observations confirm that.

    The effect can be delayed until `settled_at` (`settles_in` seconds away), so earlier observations prove nothing.
    """
    _, latest = observations[-1]
    conclusive_observations = [observation for observed_at, observation in observations if observed_at >= settled_at]
    if len(conclusive_observations) < 2:
        return _poll_when_settled(settles_in)
    was_retry_rejected = bool(rejection)
    if was_retry_rejected:  # so do not retry again
        return ReconcileVerdict(AttemptState.RECONCILED_NOT_APPLIED, "The earlier request also had no effect.")
    message = f"The request had no effect: {latest.summary}"
    return ReconcileVerdict(AttemptState.RECONCILED_NOT_APPLIED, message, retryable=True)


def _evaluate_changed_state(latest: Observation, settles_in: float, *, may_retry: bool) -> ReconcileVerdict:
    """Judge a request whose response was lost, when the resource is neither as it was before nor as requested.

    `settles_in` is the number of seconds for which the request may still take effect.
    """
    if not latest.is_partial:
        return ReconcileVerdict(AttemptState.CONFLICT, f"The resource was changed outside this run: {latest.summary}")
    if settles_in > 0:
        return _poll_when_settled(settles_in)  # the rest of the change may still arrive
    message = f"Part of the change took effect: {latest.summary}"
    return ReconcileVerdict(AttemptState.CONFLICT, message, retryable=may_retry)


def _poll_when_settled(settles_in: float) -> ReconcileVerdict:
    """Return a verdict to poll again in `settles_in` seconds, but at most twice a second."""
    return ReconcileVerdict(poll_in_seconds=max(settles_in, 0.5))


def reconcile(leased_run: LeasedRun, position: int) -> float:
    """Read the runner's job or the provider's state once, to learn if an attempt with a lost response took effect.

    Returns the seconds to wait before the run continues: 0 if the read was conclusive, which closes the attempt.
    """
    planned_step = leased_run.planned_steps[position]
    attempt = _get_open_attempt(leased_run)
    if attempt.state == AttemptState.IN_FLIGHT:  # left by a worker that stopped during the call
        _mark_ambiguous(leased_run, planned_step.get_call_timeout(attempt.kind))
        attempt = _get_open_attempt(leased_run)

    if "runner" not in planned_step.spec:
        return _reconcile_by_observation(leased_run, attempt)
    taken_over_at = attempt.finished_at if "quiet_since" in attempt.evidence else None
    is_unstarted = late_results.rule_out_start(leased_run, attempt) if taken_over_at else False
    job = find_latest_job(attempt.pk)
    if is_unstarted:
        _close_unstarted(leased_run, job)
        return 0.0
    if job is None:
        return _reconcile_by_observation(leased_run, attempt)
    if is_result_expected(job, database_now(), taken_over_at):
        late_results.relay_cancellation(leased_run, attempt, job)
        return JOB_POLL_SECONDS
    is_result_recorded = job.collected_at and not job.is_late and not taken_over_at
    if job.state == JobState.FINISHED and not is_result_recorded:
        attempt = _apply_late_result(leased_run, job, late_results.collect_outcome(leased_run, attempt, job))
    return _reconcile_by_observation(leased_run, attempt) if attempt.state == AttemptState.AMBIGUOUS else 0.0


def _close_unstarted(leased_run: LeasedRun, job: RunnerJob | None) -> None:
    """Close the open attempt, whose job never started, so that another attempt can follow."""
    with leased_run.fenced():
        attempt = _get_open_attempt(leased_run)
        if job:  # the runner rejects a second job for the target while it is still asking to start this one
            attempt.retry_at = job.expires_at + MAX_CLAIM_TIME
        attempt.evidence = {**attempt.evidence, NOT_STARTED_KEY: True}
        message = "The runner was never permitted to start the job, so it had no effect."
        verdict = ReconcileVerdict(AttemptState.RECONCILED_NOT_APPLIED, message, retryable=True)
        _record_verdict(leased_run, attempt, verdict)


def _apply_late_result(leased_run: LeasedRun, job: RunnerJob, outcome: Outcome | None) -> Attempt:
    """Store a finished job's outcome on the open attempt, and close the attempt if it is conclusive. Idempotent."""
    assert job.finished_at
    with leased_run.fenced() as run:
        attempt = _get_open_attempt(leased_run)
        quiet_since = job.finished_at  # the settle time starts when the job has ended
        if stored_time := attempt.evidence.get("quiet_since"):
            quiet_since = max(quiet_since, datetime.fromisoformat(stored_time))
        attempt.evidence |= {late_results.LATE_RESULT_KEY: True, "quiet_since": quiet_since.isoformat()}
        attempt.evidence.pop(READ_CAUSE_KEY, None)
        if outcome:
            attempt.evidence |= serialize_outcome(outcome)
            attempt.message = outcome.message
            attempt.cause = leased_run.build_cause(attempt.position, get_cause(outcome), "request")

        if outcome is None or outcome.kind is OutcomeKind.AMBIGUOUS:
            attempt.save(update_fields=["evidence", "message", "cause"])
        elif outcome.kind is OutcomeKind.SUCCEEDED:
            verdict = ReconcileVerdict(AttemptState.RECONCILED_APPLIED, "The runner confirmed that the job succeeded.")
            _record_verdict(leased_run, attempt, verdict)
        else:
            step = leased_run.steps[attempt.position]
            close_attempt(run, step, attempt, outcome)
            step.save(update_fields=["indicators"])
            late_results.update_run(leased_run, attempt)
    return attempt


def _reconcile_by_observation(leased_run: LeasedRun, attempt: Attempt) -> float:
    """Read the provider's state once. Return the seconds until the next read, or 0 if the attempt is closed."""
    position = attempt.position
    planned_step = leased_run.planned_steps[position]
    journal = Journal()
    observation = observe(leased_run, planned_step, attempt.part, attempt.kind, journal)

    with leased_run.fenced():  # locks the run, and raises if another worker has taken it over
        attempt = _get_open_attempt(leased_run)  # again, now that it is up to date under the lock
        observations = _collect_observations(attempt, observation)
        is_rolling_out = observation.in_progress and planned_step.action.serves_traffic
        unreadable_timeout = _get_unreadable_timeout(leased_run.steps[attempt.position], is_rolling_out=is_rolling_out)
        verdict = evaluate_observations(
            # Planning can find that this call is not safe to retry, although its action usually is.
            replace(planned_step.action, safe_to_retry_manually="safe_to_retry_manually" in planned_step.spec),
            attempt.baseline,
            observations,
            _get_quiet_since(attempt),
            unreadable_timeout,
            _get_rejection(attempt),
        )
        # Keep the last 20 observations for the next call, under the legacy key "looks".
        attempt.evidence = {
            **attempt.evidence,
            "looks": [_serialize_observation(observed_at, entry) for observed_at, entry in observations[-20:]],
        }
        leased_run.write_log_lines(journal, attempt.position)
        if not verdict.state:  # not conclusive yet
            attempt.save(update_fields=["evidence"])
            return max(verdict.poll_in_seconds, planned_step.provider.get_rollout_poll_seconds())

        if verdict.state == AttemptState.CONFLICT and has_failure_exit_code(attempt):
            verdict = replace(verdict, message="It may have made some of its changes, so it is not safe to retry.")
        if attempt.cause is None:  # its worker stopped before recording why the request was inconclusive
            attempt.cause = leased_run.build_cause(position, ErrorCause(ErrorCategory.NO_RESPONSE), "request")
        _record_verdict(leased_run, attempt, verdict)
    failpoint("reconciled")
    return 0.0


def _record_verdict(leased_run: LeasedRun, attempt: Attempt, verdict: ReconcileVerdict) -> None:
    """Close the attempt, and update its step and the audit log. Call in a fenced transaction."""
    read_cause = leased_run.build_cause(attempt.position, verdict.cause, "reconciliation")
    _close_attempt(attempt, verdict, read_cause)
    _update_indicator(leased_run.steps[attempt.position], attempt)
    record_run_event(
        events.ATTEMPT_ENDED,
        leased_run.rollback,
        by=SYSTEM,
        position=attempt.position,
        message=verdict.message,
        outcome=verdict.state,
        number=attempt.number,
    )
    if late_results.LATE_RESULT_KEY in attempt.evidence:
        late_results.update_run(leased_run, attempt)


def _close_attempt(attempt: Attempt, verdict: ReconcileVerdict, read_cause: Cause | None) -> None:
    """Close the attempt with the reconciliation verdict, which is stored alongside the provider's response.

    `read_cause` is the error that prevented reading the provider's state, if any.
    """
    attempt.retryable = verdict.retryable
    attempt.reconciliation_message = verdict.message
    if read_cause:
        attempt.evidence = {**attempt.evidence, READ_CAUSE_KEY: read_cause}
    message = attempt.message.replace(f" {UNKNOWN_EFFECT_MESSAGE}", "")  # the verdict supersedes this sentence
    if verdict.state == AttemptState.RECONCILED_NOT_APPLIED:
        # A rejected retry is recorded as "an earlier attempt may have succeeded". None did, so show the rejection.
        message = _get_rejection(attempt) or message
    transition_attempt(attempt, verdict.state, message=message)


def _get_open_attempt(leased_run: LeasedRun) -> Attempt:
    """Return the open attempt. A unique constraint allows at most one per run."""
    return next(attempt for attempt in leased_run.attempts if attempt.state in OPEN_ATTEMPT_STATES)


def _mark_ambiguous(leased_run: LeasedRun, call_seconds: float) -> None:
    """Mark an in-flight attempt as ambiguous because the worker that made it is gone."""
    with leased_run.fenced() as run:  # locks the run, and raises if another worker has taken it over
        attempt = _get_open_attempt(leased_run)
        if attempt.state == AttemptState.IN_FLIGHT:
            message = "The worker stopped before the response was recorded."
            # The old worker may only be slow, so the wait for the request's effect starts when it can no longer send.
            latest_send_time = _get_latest_send_time(attempt, call_seconds)
            attempt.evidence = {**attempt.evidence, "quiet_since": latest_send_time.isoformat()}
            attempt.sent_at = attempt.intended_at  # assume that it was sent
            record_first_call(run, attempt)
            transition_attempt(attempt, AttemptState.AMBIGUOUS, message=message)
            record_run_event(
                events.ATTEMPT_ENDED,
                run,
                by=SYSTEM,
                position=attempt.position,
                message=message,
                outcome="ambiguous",
                number=attempt.number,
            )


def _get_latest_send_time(attempt: Attempt, call_seconds: float) -> datetime:
    """Return the latest time at which a worker that lost its lease could still send the attempt's request."""
    now = database_now()
    if is_confirmed_dead(attempt.owner):
        return now
    default_timeout_seconds = settings.ENGINE_CALL_SECONDS
    if call_seconds > default_timeout_seconds:
        # A long-running call stops once its lease is about to expire. Wait only for its last request, not its deadline.
        return now + timedelta(seconds=default_timeout_seconds)
    return max(now, attempt.send_before)  # a slow or suspended worker can still send until its deadline


def _get_quiet_since(attempt: Attempt) -> datetime:
    """Return the time after which the attempt can no longer have sent a request."""
    stored_time = attempt.evidence.get("quiet_since")  # set if its worker stopped before recording a response
    if stored_time:
        return datetime.fromisoformat(stored_time)
    return attempt.finished_at or attempt.send_before


def has_failure_exit_code(attempt: Attempt) -> bool:
    """Return whether the attempt's command ran to its end and failed. What it changed may still be unknown."""
    exit_code = attempt.evidence.get("evidence", {}).get("exit_code")
    # A rejected resend says nothing about the earlier attempt, which may have succeeded.
    return isinstance(exit_code, int) and exit_code > 0 and not _get_rejection(attempt)


def _get_rejection(attempt: Attempt) -> str:
    """Return the provider's message if a rejection was reclassified as ambiguous, otherwise ""."""
    return str(attempt.evidence.get("evidence", {}).get(REJECTION_KEY, ""))


def _get_unreadable_timeout(step: Step, *, is_rolling_out: bool) -> timedelta:
    """Return how long to keep polling a provider whose state is inconclusive. A rollout may use the step's timeout."""
    step_timeout = timedelta(seconds=step.timeout_seconds)
    wait = max(step_timeout, MAX_UNREADABLE_TIME) if is_rolling_out else MAX_UNREADABLE_TIME
    is_optional = step.on_failure == "continue"
    return min(step_timeout, wait) if is_optional else wait


def _collect_observations(attempt: Attempt, latest: Observation) -> list[tuple[datetime, Observation]]:
    """Return the observations stored on the attempt, followed by the latest one."""
    earlier = []
    for stored in attempt.evidence.get("looks", []):  # legacy keys: "looks" are observations, "seen" is their state
        observation = Observation(ObservedState(stored["seen"]), stored["summary"], stored["identity"])
        earlier.append((datetime.fromisoformat(stored["at"]), observation))
    return [*earlier, (database_now(), latest)]


def _serialize_observation(observed_at: datetime, observation: Observation) -> dict[str, object]:
    return {
        "at": observed_at.isoformat(),
        "seen": observation.state,
        "summary": observation.summary,
        "identity": dict(observation.identity),
    }


def _update_indicator(step: Step, attempt: Attempt) -> None:
    """Show the result of reconciliation in the step's Accepted progress indicator."""
    if attempt.state == AttemptState.RECONCILED_APPLIED:
        state = "done"
        text = attempt.reconciliation_message
    else:
        state = "unknown" if attempt.state == AttemptState.CONFLICT else "waiting"
        text = f"{attempt.message} {attempt.reconciliation_message}"
    step.indicators = {
        **step.indicators,
        "accepted": {"state": state, "at": database_now().isoformat(), "text": text},
    }
    step.save(update_fields=["indicators"])
