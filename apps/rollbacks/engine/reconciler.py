"""Determines whether an attempt with a lost response took effect, before anything is resent.

Once the old attempt can no longer be sent and the settle time has passed, it observes the provider twice. A state that
is unreadable for five minutes, or is neither the previous nor the desired one, is escalated to an operator; an optional
step fails instead. If the adapter reports a partial change, another attempt sends the rest.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime, timedelta

from django.conf import settings

from apps.core.clock import database_now
from apps.rollbacks import events
from apps.rollbacks.causes import Cause
from apps.rollbacks.engine.attempts import REJECTION_KEY, observe, record_first_call
from apps.rollbacks.lease.call_log import Journal
from apps.rollbacks.lease.failpoints import failpoint
from apps.rollbacks.lease.lease import is_confirmed_dead
from apps.rollbacks.lease.leased_run import LeasedRun
from apps.rollbacks.lease.snapshot import READ_CAUSE_KEY
from apps.rollbacks.models import Attempt, Step
from apps.rollbacks.states import OPEN_ATTEMPT_STATES, AttemptState
from apps.rollbacks.transitions import record_run_event, transition_attempt
from apps.timeline.audit_log import SYSTEM
from rollback_portal.sdk.contract import Action, ErrorCategory, ErrorCause, IdempotencyClass, Observation, ObservedState
from rollback_portal.sdk.durations import format_duration
from rollback_portal.sdk.outcomes import UNKNOWN_EFFECT_MESSAGE

MAX_UNREADABLE_TIME = timedelta(minutes=5)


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
    """Decide from the observations since `quiet_since`, after which nothing more could be sent. Pure function.

    `unreadable_timeout` is how long the state may be unreadable before the outcome counts as unknown. `rejection` is
    the provider's response to a repeated request; if set, nothing is resent and the observations only determine whether
    the earlier request worked.
    """
    latest_at, latest = observations[-1]
    if latest.state is ObservedState.DESIRED:
        return ReconcileVerdict(
            AttemptState.RECONCILED_APPLIED, f"Confirmed that the request succeeded: {latest.summary}"
        )
    settled_at = quiet_since + timedelta(seconds=action.settle_seconds)
    settles_in = (settled_at - latest_at).total_seconds()
    is_unreadable = latest.state is ObservedState.UNREADABLE
    is_unrepeatable = action.idempotency_class is IdempotencyClass.UNREPEATABLE
    if action.call_seconds and settles_in > 0:
        return ReconcileVerdict(poll_in_seconds=max(settles_in, 0.5))  # it may still be finishing
    if rejection and (is_unrepeatable or is_unreadable):
        return ReconcileVerdict(AttemptState.CONFLICT, "Could not determine whether the earlier request succeeded.")
    is_switching = action.serves_traffic and latest.in_progress  # its end may reveal the outcome
    if is_unrepeatable and not is_switching:
        return ReconcileVerdict(
            AttemptState.CONFLICT, "Could not determine whether the request succeeded, and it is not safe to retry."
        )
    if action.idempotency_class is IdempotencyClass.KEYED and is_unreadable:
        # No failure was observed and the request may have worked, so it is not marked as not applied.
        return ReconcileVerdict(
            AttemptState.CONFLICT,
            "Retrying with the same idempotency key, so the change is applied at most once.",
            retryable=True,
        )
    if latest.cause and latest.cause.is_fixable and settles_in <= 0:  # after settling, so that a retry sees any effect
        message = f"Could not determine whether the request succeeded. {latest.summary}"
        return ReconcileVerdict(AttemptState.CONFLICT, message, cause=latest.cause)
    if is_unreadable or latest.in_progress:
        if latest_at - quiet_since > unreadable_timeout:
            return ReconcileVerdict(
                AttemptState.CONFLICT,
                f"Could not determine within {format_duration(unreadable_timeout)} whether the request "
                f"succeeded. {latest.summary}",
            )
        return ReconcileVerdict(poll_in_seconds=2.0)
    if action.serves_traffic and not rejection and (failure := latest.readings.get("failure")):
        # A failed rollout leaves the baseline in place, so it would otherwise look like a request without effect.
        return ReconcileVerdict(AttemptState.CONFLICT, f"{failure} The request was not sent again.")
    if attempt_baseline and dict(latest.identity) != attempt_baseline:
        return _evaluate_changed_state(latest, settles_in, may_retry=not rejection)
    return _evaluate_unchanged_state(observations, settled_at, settles_in, rejection)


def _evaluate_unchanged_state(
    observations: list[tuple[datetime, Observation]], settled_at: datetime, settles_in: float, rejection: str
) -> ReconcileVerdict:
    """Conclude that the request had no effect once two observations after the settle time show the baseline."""
    _, latest = observations[-1]
    settled_observations = [observation for observed_at, observation in observations if observed_at >= settled_at]
    if len(settled_observations) < 2:
        return ReconcileVerdict(poll_in_seconds=max(settles_in, 0.5))
    if rejection:
        return ReconcileVerdict(AttemptState.RECONCILED_NOT_APPLIED, "The earlier request also had no effect.")
    message = f"The request had no effect: {latest.summary}"
    return ReconcileVerdict(AttemptState.RECONCILED_NOT_APPLIED, message, retryable=True)


def _evaluate_changed_state(latest: Observation, settles_in: float, *, may_retry: bool) -> ReconcileVerdict:
    """Decide about a state that is neither the baseline nor the desired one."""
    if not latest.is_partial:
        return ReconcileVerdict(AttemptState.CONFLICT, f"The resource was changed outside this run: {latest.summary}")
    if settles_in > 0:
        return ReconcileVerdict(poll_in_seconds=max(settles_in, 0.5))  # the lost request may be the one that is missing
    message = f"Part of the change took effect: {latest.summary}"
    return ReconcileVerdict(AttemptState.CONFLICT, message, retryable=may_retry)


def reconcile(leased_run: LeasedRun, position: int) -> float:
    """Observe once and close the attempt if that is conclusive. Return the delay in seconds, 0 for none."""
    planned_step = leased_run.planned_steps[position]
    attempt = _get_open_attempt(leased_run)
    if attempt.state == AttemptState.IN_FLIGHT:
        _mark_ambiguous(leased_run, planned_step.get_call_timeout(attempt.kind))
    journal = Journal()
    observation = observe(leased_run, planned_step, attempt.part, attempt.kind, journal)
    with leased_run.fenced() as run:
        attempt = _get_open_attempt(leased_run)
        observations = _collect_observations(attempt, observation)
        unreadable_timeout = _get_unreadable_timeout(leased_run.steps[attempt.position])
        verdict = evaluate_observations(
            planned_step.action,
            attempt.baseline,
            observations,
            _get_quiet_since(attempt),
            unreadable_timeout,
            _get_rejection(attempt),
        )
        attempt.evidence = {
            **attempt.evidence,
            "looks": [_serialize_observation(observed_at, entry) for observed_at, entry in observations[-20:]],
        }
        leased_run.write_log_lines(journal, attempt.position)
        if not verdict.state:  # not conclusive yet
            attempt.save(update_fields=["evidence"])
            return max(verdict.poll_in_seconds, planned_step.provider.get_rollout_poll_seconds())
        if attempt.cause is None:  # its worker stopped before recording one
            attempt.cause = leased_run.build_cause(position, ErrorCause(ErrorCategory.NO_RESPONSE), "request")
        _close_attempt(attempt, verdict, leased_run.build_cause(position, verdict.cause, "reconciliation"))
        _update_indicator(leased_run.steps[position], attempt)
        record_run_event(
            events.ATTEMPT_ENDED,
            run,
            by=SYSTEM,
            position=attempt.position,
            message=verdict.message,
            outcome=verdict.state,
            number=attempt.number,
        )
    failpoint("reconciled")
    return 0.0


def _close_attempt(attempt: Attempt, verdict: ReconcileVerdict, read_cause: Cause | None) -> None:
    """Store the verdict next to the provider's status and message, which stay as they were received."""
    attempt.retryable = verdict.retryable
    attempt.verdict = verdict.message
    if read_cause:
        attempt.evidence = {**attempt.evidence, READ_CAUSE_KEY: read_cause}
    message = attempt.message.replace(f" {UNKNOWN_EFFECT_MESSAGE}", "")  # the verdict supersedes this sentence
    if verdict.state == AttemptState.RECONCILED_NOT_APPLIED:
        message = _get_rejection(attempt) or message
    transition_attempt(attempt, verdict.state, message=message)


def _get_open_attempt(leased_run: LeasedRun) -> Attempt:
    """Return the open attempt. A unique constraint allows at most one per run."""
    return next(attempt for attempt in leased_run.attempts if attempt.state in OPEN_ATTEMPT_STATES)


def _mark_ambiguous(leased_run: LeasedRun, call_seconds: float) -> None:
    """Mark an in-flight attempt as ambiguous because the worker that made it is gone."""
    with leased_run.fenced() as run:
        attempt = _get_open_attempt(leased_run)
        if attempt.state == AttemptState.IN_FLIGHT:
            message = "The worker stopped before the response was recorded."
            attempt.evidence = {
                **attempt.evidence,
                "quiet_since": _get_latest_send_time(attempt, call_seconds).isoformat(),
            }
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
    """Return the latest time at which an unresponsive worker could have sent its request.

    A worker confirmed dead sends nothing from now on. Any other may be slow or suspended, so its send deadline applies.
    A long-running call ends before its worker's lease does (see `running_call.py`), except for one request that is
    already in flight.
    """
    now = database_now()
    if is_confirmed_dead(attempt.owner):
        return now
    if call_seconds <= settings.ENGINE_CALL_SECONDS:
        return max(now, attempt.send_before)
    return now + timedelta(seconds=settings.ENGINE_CALL_SECONDS)


def _get_quiet_since(attempt: Attempt) -> datetime:
    """Return when the attempt could no longer send anything: the call ended, or its worker was dead or overdue."""
    stored_time = attempt.evidence.get("quiet_since")
    if stored_time:
        return datetime.fromisoformat(stored_time)
    return attempt.finished_at or attempt.send_before


def _get_rejection(attempt: Attempt) -> str:
    """Return the provider's message if a rejection was reclassified as ambiguous, otherwise ""."""
    return str(attempt.evidence.get("evidence", {}).get(REJECTION_KEY, ""))


def _get_unreadable_timeout(step: Step) -> timedelta:
    """Return how long to wait for a readable state. For an optional step, this is capped at its timeout."""
    step_timeout = timedelta(seconds=step.timeout_seconds)
    return min(step_timeout, MAX_UNREADABLE_TIME) if step.on_failure == "continue" else MAX_UNREADABLE_TIME


def _collect_observations(attempt: Attempt, latest: Observation) -> list[tuple[datetime, Observation]]:
    """Return the observations stored on the attempt, followed by the latest one."""
    earlier = []
    for stored in attempt.evidence.get("looks", []):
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
        text = attempt.verdict
    else:
        state = "unknown" if attempt.state == AttemptState.CONFLICT else "waiting"
        text = f"{attempt.message} {attempt.verdict}"
    step.indicators = {
        **step.indicators,
        "accepted": {"state": state, "at": database_now().isoformat(), "text": text},
    }
    step.save(update_fields=["indicators"])
