"""Sends one change to a provider and records it: one attempt for one part of one step.

The attempt is committed as a write-ahead intent before the provider is called. A trigger checks at that point that it
may be sent (freeze, fencing token, state, step order, approval expiry). No transaction is open during the call.
"""

from __future__ import annotations

import logging
import time
from collections.abc import Mapping, Sequence
from dataclasses import asdict, replace
from datetime import timedelta
from uuid import UUID

from django.conf import settings
from django.db import DatabaseError, InterfaceError, OperationalError, connection

from apps.core.clock import database_now
from apps.core.database_errors import log_database_error
from apps.core.leases import Backoff
from apps.rollbacks import causes, events
from apps.rollbacks.causes import Cause
from apps.rollbacks.engine.running_call import SendPermit, supervise_call
from apps.rollbacks.lease import spool
from apps.rollbacks.lease.call_log import Journal
from apps.rollbacks.lease.failpoints import failpoint
from apps.rollbacks.lease.lease import LeaseLostError
from apps.rollbacks.lease.leased_run import LeasedRun
from apps.rollbacks.lease.optimistic_writes import MAX_WRITE_DELAY_SECONDS
from apps.rollbacks.lease.snapshot import NOT_STARTED_KEY, is_unstarted
from apps.rollbacks.models import Attempt, Rollback, Step
from apps.rollbacks.planning.approved_plan import (
    PlannedStep,
    build_attempt_context,
    build_idempotency_key,
    hash_request,
)
from apps.rollbacks.planning.provider_state import review_destructive_call
from apps.rollbacks.states import AttemptState, StepState
from apps.rollbacks.transitions import record_run_event, transition_attempt, transition_step
from apps.timeline.audit import insert, update
from apps.timeline.audit_log import SYSTEM
from rollback_portal.sdk.contract import (
    ActionCall,
    IdempotencyClass,
    Observation,
    ObservedState,
    Outcome,
    OutcomeKind,
    Risk,
)
from rollback_portal.sdk.outcomes import get_cause

logger = logging.getLogger(__name__)


BACKOFF = Backoff(1, 2, 4, 8, 16)
ATTEMPT_STATE_BY_OUTCOME = {
    OutcomeKind.SUCCEEDED: AttemptState.SUCCEEDED,
    OutcomeKind.REJECTED: AttemptState.REJECTED,
    OutcomeKind.RETRY_LATER: AttemptState.REJECTED,
    OutcomeKind.NOT_SENT: AttemptState.NOT_SENT,
    OutcomeKind.AMBIGUOUS: AttemptState.AMBIGUOUS,
}


REJECTION_KEY = "refusal"  # evidence key for the rejection of a possibly redundant request


class FrozenError(Exception):
    """A freeze is active, so no intent may be written."""


class ApprovalExpiredError(Exception):
    """The run's approval has expired, so no intent may be written."""


class RunStateChangedError(Exception):
    """The intent was not written, typically because the run's state has changed. Reload and decide again."""


class DriftError(Exception):
    """The provider's state differs from what the plan expects. The message is shown to users."""


class CallRefusedError(DriftError):
    """The provider's adapter rules out a destructive call, such as a command whose definition has changed."""


class BaselineDeniedError(Exception):
    """The provider denied the read that precedes a change, for a reason that an operator can fix."""

    def __init__(self, cause: Cause) -> None:
        super().__init__(causes.describe_with_advice(cause))
        self.cause = cause


class CommitUnknownError(Exception):
    """The connection failed while committing the intent and Postgres is unreachable. Recovery uses the stored row."""


def observe_and_send(leased_run: LeasedRun, position: int, part: str) -> None:
    """Read the provider's state of one item (`part`) of a step, and send the change if it is still needed and safe.

    Raises `DriftError` if it is no longer safe, `BaselineDeniedError` if access to the state is denied, and the errors
    of `send_attempt`.
    """
    journal = Journal()
    planned_step = leased_run.planned_steps[position]
    observation = observe(leased_run, planned_step, part, "apply", journal)
    failpoint("observed")
    if observation.state is ObservedState.DESIRED:
        _record_already_satisfied(leased_run, position, part, observation.summary, journal)
        return
    try:
        _require_expected_state(leased_run, planned_step, part, observation)
        _require_destructive_call_allowed(leased_run, planned_step, part, journal)
    except BaselineDeniedError, DriftError:
        # Save the log of what was observed, unless the run has changed or another worker has taken it over.
        with leased_run.fenced_if_unchanged():
            leased_run.write_log_lines(journal, position)
        raise
    send_attempt(leased_run, position, part, "apply", observation, journal)


def _require_expected_state(
    leased_run: LeasedRun, planned_step: PlannedStep, part: str, observation: Observation
) -> None:
    """Raise `BaselineDeniedError` or `DriftError` if the provider's observed state makes it unsafe to send a change."""
    read_error = leased_run.build_cause(planned_step.position, observation.cause, "baseline")  # None if it was read
    planned_state = planned_step.get_expected_identity(part)
    is_required_step = planned_step.spec["on_failure"] != "continue"
    # If an earlier request may have created something, only reading the state can prevent a duplicate.
    may_duplicate = is_required_step and _has_unresolved_findable_attempt(leased_run, planned_step, part)
    # The plan has no state if it was unreadable during planning too, as with write-only credentials.
    must_compare_with_plan = is_required_step and planned_state is not None
    must_be_readable = may_duplicate or must_compare_with_plan
    if must_be_readable and read_error and causes.is_fixable(read_error):  # such as expired credentials
        raise BaselineDeniedError(read_error)

    is_inconclusive = observation.state is ObservedState.UNREADABLE or observation.in_progress
    if may_duplicate and is_inconclusive:
        raise DriftError(
            f"Could not determine whether the earlier request took effect: {observation.summary} It was not sent "
            "again. Retry later."
        )

    if planned_state is not None:
        _require_no_drift(leased_run, planned_step.position, part, observation, planned_state)


def _require_no_drift(
    leased_run: LeasedRun, position: int, part: str, observation: Observation, planned_state: Mapping[str, object]
) -> None:
    """Raise `DriftError` if something other than this run has changed the resource since the run was planned."""
    current_state = observation.identity
    if not current_state or observation.in_progress:
        return  # there is no settled state to compare
    earlier_attempts = leased_run.get_attempts(position, "apply", part)
    if observation.is_partial and earlier_attempts:
        return  # the difference is this run's own unfinished change
    if dict(current_state) != dict(planned_state):
        raise DriftError(
            f"The current state does not match the plan: {observation.summary} No request was sent. Review the step, "
            "or cancel and propose a new rollback."
        )


def _require_destructive_call_allowed(
    leased_run: LeasedRun, planned_step: PlannedStep, part: str, journal: Journal
) -> None:
    """Raise `CallRefusedError` if the provider reports that an approved destructive part must no longer be sent."""
    if planned_step.spec.get("risk") != Risk.DESTRUCTIVE:
        return
    leased_run.heartbeat.start_phase(seconds=settings.ENGINE_CALL_SECONDS + 10)  # time for one call, plus a margin
    access = leased_run.get_access(planned_step)
    with journal.capture():
        blockers = review_destructive_call(planned_step.provider, access, planned_step.build_call(part)).blockers
    if blockers:
        raise CallRefusedError(" ".join([*blockers, "No request was sent."]))


def _has_unresolved_findable_attempt(leased_run: LeasedRun, planned_step: PlannedStep, part: str) -> bool:
    """Return True if an earlier request has an unknown outcome, and resending it could create a duplicate.

    This applies to FINDABLE actions: they are not idempotent, but what they created can be looked up.
    """
    if planned_step.action.idempotency_class is not IdempotencyClass.FINDABLE:
        return False
    attempts = leased_run.get_attempts(planned_step.position, "apply", part)
    return any(attempt.state == AttemptState.CONFLICT for attempt in attempts)  # CONFLICT means outcome unknown


def send_attempt(
    leased_run: LeasedRun,
    position: int,
    part: str,
    kind: str,
    observation: Observation | None = None,
    observation_journal: Journal | None = None,
) -> None:
    """Store a write-ahead record of the attempt (its intent), make one provider call and record the outcome.

    `part` is the item of the step to send, if it has several. `kind` is "apply", or "compensate" to undo it.
    `observation` and `observation_journal` are the result and log lines of the preceding read of the provider's state.

    Raises `FrozenError`, `ApprovalExpiredError`, `RunStateChangedError` or `CommitUnknownError` before anything is
    sent, and `LeaseLostError` if another worker has taken over.
    """
    planned_step = leased_run.planned_steps[position]
    call = planned_step.build_call(part) if kind == "apply" else planned_step.build_undo_call(part)
    assert call is not None
    access = leased_run.get_access(planned_step)  # first, so that a failure here leaves no intent behind
    call_seconds = planned_step.get_call_timeout(kind)
    # Stop renewing the lease once the call is 10s overdue, so that another worker can take over if this one hangs.
    leased_run.heartbeat.start_phase(seconds=call_seconds + 10)
    # Renew the lease now if it would expire during a call of the default length, plus a margin.
    leased_run.heartbeat.ensure_lease(seconds=settings.ENGINE_CALL_SECONDS + 5)

    intent_time = time.monotonic()
    attempt = _commit_intent(leased_run, position, part, kind, call, observation, observation_journal or Journal())
    failpoint("intent_committed")

    # The permit is checked right before each request, to catch a freeze, a cancellation or a lost lease.
    permit = SendPermit(
        leased_run.lease,
        leased_run.rollback,
        leased_run.heartbeat,
        # Recovery takes a missing runner job as proof that none will start, so its grant must check the fencing token.
        confirmed_at=float("-inf") if "runner" in planned_step.spec else intent_time,
        is_cleanup="turns_off" in planned_step.spec,  # disables what an earlier step enabled, even while cancelling
        connection_id=planned_step.mutating_connection_id,
    )
    journal = Journal()
    failpoint("before_send")
    with supervise_call(leased_run, position, call_seconds, kind) as progress, journal.capture():
        attempts = leased_run.get_attempts(position, kind, part)
        context = build_attempt_context(
            leased_run.rollback, planned_step, part, kind, attempt.pk, earlier_attempts=attempts
        )
        context = replace(context, deadline_seconds=call_seconds, permit=permit, progress=progress)
        outcome = planned_step.provider.apply(access, call, context)
        outcome = reclassify_rejection(outcome, leased_run.get_attempts(position, kind, part))
    failpoint("answered")
    _record_outcome(leased_run, attempt, outcome, journal)
    failpoint("outcome_committed")


def reclassify_rejection(outcome: Outcome, earlier_attempts: Sequence[Attempt]) -> Outcome:
    """Treat a rejection as ambiguous if an earlier attempt may have succeeded and so caused the rejection."""
    if outcome.kind is not OutcomeKind.REJECTED or outcome.retryable:
        return outcome
    # These attempts lost their response, so they may have taken effect after they were last observed.
    lost_response_states = {AttemptState.RECONCILED_NOT_APPLIED, AttemptState.CONFLICT}
    if not any(attempt.state in lost_response_states and not is_unstarted(attempt) for attempt in earlier_attempts):
        return outcome
    status = f" ({outcome.status})" if outcome.status else ""
    message = f"The request was rejected{status}, but an earlier attempt may have succeeded."
    return replace(
        outcome,
        kind=OutcomeKind.AMBIGUOUS,
        message=message,
        cause=get_cause(outcome),
        not_started=False,
        evidence={**outcome.evidence, REJECTION_KEY: outcome.message},
    )


def _record_already_satisfied(leased_run: LeasedRun, position: int, part: str, summary: str, journal: Journal) -> None:
    """Record that one item (`part`) of a step is already in the desired state, so that no request is sent for it."""
    with leased_run.fenced() as run:  # a transaction that fails if another worker has taken over the run
        step = leased_run.steps[position]
        satisfied_parts = step.baseline.get("already", [])  # the stored list of items that needed no change
        step.baseline = {**step.baseline, "already": [*satisfied_parts, part]}
        step.save(update_fields=["baseline"])
        leased_run.write_log_lines(journal, position)
        record_run_event(events.STEP_ALREADY_SATISFIED, run, by=SYSTEM, position=position, message=summary)


def _commit_intent(
    leased_run: LeasedRun,
    position: int,
    part: str,
    kind: str,
    call: ActionCall,
    observation: Observation | None,
    observation_journal: Journal,
) -> Attempt:
    """Store the attempt before anything is sent, so that a crash cannot leave a request unrecorded.

    `part` is the item of the step to send, and `kind` says whether to apply or undo it.
    A database trigger (migration 0002) rejects the insert if the request may not be sent, such as during a freeze.
    """
    step = leased_run.steps[position]
    planned_step = leased_run.planned_steps[position]
    earlier_attempts = leased_run.get_attempts(position, kind, part)
    attempt = Attempt(
        organisation_id=leased_run.rollback.organisation_id,
        rollback=leased_run.rollback,
        step=step,
        position=position,
        kind=kind,
        part=part,
        number=earlier_attempts[-1].number + 1 if earlier_attempts else 1,
        fence=leased_run.lease.fence,  # the fencing token of this worker's lease
        owner=leased_run.lease.owner,
        idempotency_key=build_idempotency_key(leased_run.rollback, position, part, kind),
        request_digest=hash_request(call),
    )
    if observation:
        attempt.baseline = dict(observation.identity)  # the state to compare with if the response is lost
    if observation and planned_step.action.keeps_copy:
        # The action creates a backup. Record what exists now, so that the new backup can be told apart later.
        attempt.evidence = {"before": dict(observation.readings)}

    def write_intent(run: Rollback) -> None:
        attempt.intended_at = database_now()
        # After a crash, recovery waits until this deadline, because a slow worker could still be sending the request.
        send_window_seconds = (
            settings.ENGINE_SEND_WITHIN_SECONDS + planned_step.get_call_timeout(kind) + MAX_WRITE_DELAY_SECONDS
        )
        attempt.send_before = attempt.intended_at + timedelta(seconds=send_window_seconds)
        leased_run.write_log_lines(observation_journal, position)
        insert(attempt)
        record_run_event(
            events.ATTEMPT_INTENDED,
            run,
            by=SYSTEM,
            position=position,
            name=f"{step.name}, {part}" if part else step.name,
            provider=planned_step.provider.name,
            number=attempt.number,
        )
        failpoint("before_intent_commit")

    try:
        leased_run.write(write_intent)
    except (OperationalError, InterfaceError) as connection_error:
        log_database_error(logger, connection_error, f"Committing attempt {attempt.pk}")
        _require_committed(attempt.pk, connection_error)
    except DatabaseError as error:
        _raise_for_sqlstate(error)
    leased_run.attempts.append(attempt)
    return attempt


def _raise_for_sqlstate(error: DatabaseError) -> None:
    """Translate a custom SQLSTATE from the trigger that guards new attempts into an engine exception. Always raises."""
    sqlstate = getattr(error.__cause__, "sqlstate", "") or ""
    if sqlstate == "RG001":
        raise FrozenError from error
    if sqlstate == "RG002":
        raise LeaseLostError from error
    if sqlstate in {"RG003", "RG004"}:
        raise RunStateChangedError from error
    if sqlstate == "RG019":
        raise ApprovalExpiredError from error
    if sqlstate in {"RG009", "RG018"}:
        raise DriftError("This step has not been approved. No request was sent.") from error
    raise error


def _require_committed(attempt_id: UUID, connection_error: Exception) -> None:
    """After a connection error at COMMIT, check on a new connection whether the attempt was stored anyway.

    Raises RunStateChangedError if it was not, so that the run is reloaded, or CommitUnknownError if the check fails.
    """
    connection.close()
    try:
        if Attempt.objects.filter(pk=attempt_id).exists():
            return
    except DatabaseError as error:
        log_database_error(logger, error, f"Looking up attempt {attempt_id}")
        raise CommitUnknownError from connection_error
    raise RunStateChangedError from connection_error


def _record_outcome(leased_run: LeasedRun, attempt: Attempt, outcome: Outcome, journal: Journal) -> None:
    """Save a provider call's outcome, and start verifying the step if all of its requests have now succeeded."""
    failpoint("before_outcome_commit")
    summary: dict[str, object] = {"outcome": outcome.kind, "message": outcome.message, "status": outcome.status}
    error_cause = leased_run.build_cause(attempt.position, get_cause(outcome), "request")

    def write_outcome(run: Rollback) -> None:
        # Use the cached instance: the attempts may have been reloaded since the intent was written.
        current_attempt = next(candidate for candidate in leased_run.attempts if candidate.pk == attempt.pk)
        step = leased_run.steps[current_attempt.position]
        current_attempt.cause = error_cause
        close_attempt(run, step, current_attempt, outcome)
        leased_run.write_log_lines(journal, current_attempt.position)
        if current_attempt.kind == "apply" and leased_run.is_applied(current_attempt.position):
            # All of the step's requests have succeeded. `close_attempt` has already written the audit event.
            transition_step(step, StepState.VERIFYING)
        else:
            update(step, ("indicators",))  # saves the progress indicators that `close_attempt` set

    # `deferred` returns without waiting for the commit. If that is never confirmed, `on_lost` saves a summary to disk.
    leased_run.write(write_outcome, deferred=True, on_lost=lambda: spool.save_result(attempt.pk, summary))


def close_attempt(run: Rollback, step: Step, attempt: Attempt, outcome: Outcome) -> None:
    """Store a request's outcome and next retry time. Call in a transaction that has locked the run's row."""
    now = database_now()
    attempt.status = outcome.status
    is_always_retryable = outcome.kind in {OutcomeKind.RETRY_LATER, OutcomeKind.NOT_SENT}
    attempt.retryable = outcome.retryable or is_always_retryable
    attempt.needs_operator = outcome.needs_operator
    evidence = serialize_outcome(outcome)
    if "before" in attempt.evidence:  # keep what was read from the provider before the request
        evidence["before"] = attempt.evidence["before"]
    attempt.evidence = evidence
    # The attempt was stored (`intended_at`) just before it was sent, so that serves as the send time.
    attempt.sent_at = None if outcome.kind is OutcomeKind.NOT_SENT else attempt.intended_at
    if not attempt.retryable:
        attempt.retry_at = None
    elif outcome.retry_after_seconds:
        attempt.retry_at = now + timedelta(seconds=outcome.retry_after_seconds)
    else:
        attempt.retry_at = now + BACKOFF.get_delay(attempt.number)

    transition_attempt(attempt, ATTEMPT_STATE_BY_OUTCOME[outcome.kind], message=outcome.message)
    _update_indicators(step, attempt, outcome)
    if attempt.sent_at:
        record_first_call(run, attempt)  # does nothing after the run's first request
    record_run_event(
        events.ATTEMPT_ENDED,
        run,
        by=SYSTEM,
        position=attempt.position,
        message=outcome.message,
        outcome=outcome.kind,
        number=attempt.number,
    )


def record_first_call(run: Rollback, attempt: Attempt) -> None:
    """Store when the run's first request was sent, or may have been."""
    if run.first_call_at is None:
        run.first_call_at = attempt.intended_at
        update(run, ("first_call_at",))


INDICATOR_STATES = {
    OutcomeKind.SUCCEEDED: ("done", "done"),
    OutcomeKind.REJECTED: ("done", "failed"),
    OutcomeKind.RETRY_LATER: ("done", "running"),
    OutcomeKind.NOT_SENT: ("waiting", "waiting"),
    OutcomeKind.AMBIGUOUS: ("done", "unknown"),
}


def _update_indicators(step: Step, attempt: Attempt, outcome: Outcome) -> None:
    """Update the step's Requested and Accepted progress indicators."""
    now = database_now().isoformat()
    sent_at = attempt.sent_at.isoformat() if attempt.sent_at else now
    requested_state, accepted_state = INDICATOR_STATES[outcome.kind]
    step.indicators = {
        **step.indicators,
        "requested": {"state": requested_state, "at": sent_at, "text": "sent" if attempt.sent_at else "not sent"},
        "accepted": {"state": accepted_state, "at": now, "text": outcome.message},
    }


def serialize_outcome(outcome: Outcome) -> dict[str, object]:
    fields = asdict(outcome)
    evidence = {name: fields[name] for name in ("message", "status", "external_url", "evidence")}
    if outcome.partial:
        evidence["partial"] = outcome.partial
    if outcome.not_started:
        evidence[NOT_STARTED_KEY] = True
    return evidence


def observe(leased_run: LeasedRun, planned_step: PlannedStep, part: str, kind: str, journal: Journal) -> Observation:
    """Read the provider's current state for one item (`part`) of a step. Call outside a transaction."""
    call = planned_step.build_call(part) if kind == "apply" else planned_step.build_undo_call(part)
    assert call is not None
    earlier_attempts = leased_run.get_attempts(planned_step.position, kind, part)
    attempt_context = build_attempt_context(
        leased_run.rollback, planned_step, part, kind, attempt_id="observation", earlier_attempts=earlier_attempts
    )
    with journal.capture():
        observation = planned_step.provider.observe(leased_run.get_access(planned_step), call, attempt_context)
    journal.add_line(f"{planned_step.provider.name}: {observation.summary}")
    return observation
