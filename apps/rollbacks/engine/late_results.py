"""Applies the result of a runner job that no worker was waiting for, as after a restart of the portal.

The reconciler waits while the job runs. If it has already given up, the result reopens the attempt, once, so that the
reconciler closes it again. Only a success continues a stopped run. Every decision is made from stored rows.
"""

from __future__ import annotations

from datetime import timedelta
from uuid import UUID

from django.db.models import CharField, Exists, OuterRef, Q, QuerySet
from django.db.models.functions import Cast, Now

from apps.core.clock import database_now
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.incidents.duplicates import get_survivor
from apps.providers.models import JobState, RunnerJob
from apps.providers.runners import RUNNING_STATES, collect_result, request_stop, withdraw_unstarted
from apps.rollbacks import events
from apps.rollbacks.engine.attempts import reclassify_rejection
from apps.rollbacks.engine.restore_guard import was_restored_since
from apps.rollbacks.engine.run_end import fail_if_unstarted
from apps.rollbacks.engine.running_call import CANCELLED_MESSAGE
from apps.rollbacks.lease.leased_run import LeasedRun
from apps.rollbacks.models import Attempt, Rollback, Step
from apps.rollbacks.states import OPEN_ATTEMPT_STATES, AttemptState, RollbackState, StepState
from apps.rollbacks.transitions import record_run_event, transition_attempt, transition_run, transition_step
from apps.timeline.audit import update
from apps.timeline.audit_log import SYSTEM
from rollback_portal.sdk.contract import Outcome, OutcomeKind
from rollback_portal.sdk.runners import JobKind
from rollback_portal.sdk.shared.runner_jobs import ClassifiesJobResults

LATE_RESULT_KEY = "has_late_result"  # evidence key, set once the reconciler has been given the result
MAX_UNSTARTED_AGE = timedelta(days=1)  # well within the shortest retention period of jobs
STOPPED_STATES = (RollbackState.NEEDS_OPERATOR, RollbackState.PAUSED)


def get_reopenable_attempts() -> QuerySet[Attempt]:
    """Return the attempts with an unknown outcome and a new result, unless their run has moved on without it."""
    return _get_undecided_attempts().filter(
        _has_job(state=JobState.FINISHED, is_late=True),
        ~_has_job(state__in=RUNNING_STATES),
        ~Q(evidence__has_key=LATE_RESULT_KEY),
        state=AttemptState.CONFLICT,
    )


def may_continue(run: Rollback) -> bool:
    """Return whether a runner's result could continue this stopped run without an operator, were it not paused."""
    if run.state != RollbackState.NEEDS_OPERATOR:
        return False
    has_unread_job = _has_job(state__in=RUNNING_STATES) | _has_job(state=JobState.FINISHED, is_late=True)
    is_awaited = Q(has_unread_job, state=AttemptState.CONFLICT) & ~Q(evidence__has_key=LATE_RESULT_KEY)
    is_being_reconciled = Q(_has_job(), state__in=sorted(OPEN_ATTEMPT_STATES))
    attempt = _get_undecided_attempts().filter(is_awaited | is_being_reconciled, rollback=run).first()
    return attempt is not None and not _get_blocker(run, attempt)


def _get_undecided_attempts() -> QuerySet[Attempt]:
    """Return the attempts of stopped runs that no operator's decision has replaced."""
    later_attempts = Attempt.objects.filter(rollback=OuterRef("rollback"), intended_at__gt=OuterRef("intended_at"))
    return Attempt.objects.filter(
        Q(kind="compensate") | Q(step__state__in=[StepState.RUNNING, StepState.UNKNOWN]),
        # An operator's resend replaces the attempt, unless it never reached the runner.
        ~Exists(later_attempts.exclude(state=AttemptState.NOT_SENT)),
        rollback__state__in=STOPPED_STATES,
    )


def _has_job(**conditions: object) -> Exists:
    return Exists(RunnerJob.objects.filter(attempt_id=Cast(OuterRef("pk"), CharField()), **conditions))


@periodic_task("wake runs with late results", interval_seconds=5, due=[get_reopenable_attempts])
def wake_runs() -> int:
    """Make the stopped runs that have a late result due, and return their number. Idempotent."""
    return sum(process_each(get_reopenable_attempts().values_list("rollback_id", flat=True), _wake_run))


def _wake_run(rollback_id: UUID) -> int:
    return Rollback.objects.filter(pk=rollback_id, state__in=STOPPED_STATES, wake_at=None).update(wake_at=Now())


def reopen_attempt(leased_run: LeasedRun) -> bool:
    """Hand a stopped run's attempt back to the reconciler if its result has arrived. Return whether it has."""
    if not any(attempt.state == AttemptState.CONFLICT for attempt in leased_run.attempts):
        return False
    with leased_run.fenced() as run:
        attempt_id = get_reopenable_attempts().filter(rollback=run).values_list("pk", flat=True).first()
        if attempt_id is None:
            return False
        attempt = next(attempt for attempt in leased_run.attempts if attempt.pk == attempt_id)
        attempt.evidence = {**attempt.evidence, LATE_RESULT_KEY: True}
        attempt.reconciliation_message = ""
        transition_attempt(attempt, AttemptState.AMBIGUOUS, message=attempt.message)
        message = "Checking the runner's late result."
        record_run_event(events.STEP_OBSERVED, run, by=SYSTEM, position=attempt.position, message=message)
    return True


def relay_cancellation(leased_run: LeasedRun, attempt: Attempt, job: RunnerJob) -> None:
    """Stop a cancelled run's job. As in `supervise_call`, an undo, a cleanup and a short request run to their end."""
    is_cleanup = "turns_off" in leased_run.planned_steps[attempt.position].spec
    if leased_run.rollback.cancel_requested and attempt.kind == "apply" and not is_cleanup and job.kind != JobKind.HTTP:
        request_stop(job, CANCELLED_MESSAGE)


def rule_out_start(leased_run: LeasedRun, attempt: Attempt) -> bool:
    """Withdraw the jobs of an attempt whose worker is gone. Return True if none has started, and so none ever will.

    A runner starts a job only after its grant is committed, so the stored jobs prove this unless some may be missing.
    """
    provider = leased_run.planned_steps[attempt.position].provider
    may_lack_jobs = (
        not isinstance(provider, ClassifiesJobResults)  # the job of a routed HTTP request is deleted once it is read
        or database_now() - attempt.intended_at > MAX_UNSTARTED_AGE
        or was_restored_since(attempt.intended_at)
    )
    if may_lack_jobs:
        return False
    return withdraw_unstarted(attempt.pk)


def collect_outcome(leased_run: LeasedRun, attempt: Attempt, job: RunnerJob) -> Outcome | None:
    """Return the outcome that a finished job gives its attempt, or None if only the provider's state can tell."""
    result = collect_result(job)
    planned_step = leased_run.planned_steps[attempt.position]
    provider = planned_step.provider
    if not isinstance(provider, ClassifiesJobResults):  # a routed HTTP request may be one of several in its attempt
        return None
    part = attempt.part
    call = planned_step.build_call(part) if attempt.kind == "apply" else planned_step.build_undo_call(part)
    assert call is not None
    outcome = provider.classify_job_result(call, job.operation, result)
    if outcome.kind is not OutcomeKind.SUCCEEDED and was_restored_since(attempt.intended_at):
        return None  # the copy may lack a later job, such as the command that followed this backup
    attempts = leased_run.get_attempts(attempt.position, attempt.kind, part)
    return reclassify_rejection(outcome, [earlier for earlier in attempts if earlier.number < attempt.number])


def is_late_success(attempt: Attempt) -> bool:
    return attempt.state == AttemptState.RECONCILED_APPLIED and LATE_RESULT_KEY in attempt.evidence


def update_run(leased_run: LeasedRun, attempt: Attempt) -> None:
    """Continue a stopped run after a late success, or store why it still waits. Call in the closing transaction."""
    run = leased_run.rollback
    step = leased_run.steps[attempt.position]
    is_applied = attempt.state == AttemptState.RECONCILED_APPLIED
    if is_applied and attempt.kind == "apply":
        if leased_run.is_applied(step.position):
            transition_step(step, StepState.VERIFYING)
        elif step.state == StepState.UNKNOWN:
            transition_step(step, StepState.RUNNING)
    if run.state != RollbackState.NEEDS_OPERATOR:
        return

    step.cause = None  # it described the missing response
    update(step, ("cause",))
    if not is_applied:
        reason = f"{attempt.message} {attempt.reconciliation_message}".strip()
        fail_if_unstarted(leased_run, step, reason)
        _keep_waiting(run, step, reason)
    elif blocker := _get_blocker(run, attempt):
        _keep_waiting(run, step, f"The runner's job succeeded. The run did not continue, because {blocker}.")
    else:
        transition_run(run, RollbackState.CANCELLING if run.cancel_requested else RollbackState.RUNNING)


def _get_blocker(run: Rollback, attempt: Attempt) -> str:
    """Return why only an operator may continue the run, or "".

    A cancellation, pause, freeze or expired approval needs no check here: each stops the next request of any run.
    """
    if was_restored_since(attempt.intended_at):
        return "the portal's database was restored, and records of later requests may be missing"
    if run.has_successor:
        return "a later run was approved for this environment"
    live = run.environment.live
    if live and live.pk != run.previous_id and not run.is_target(live):
        return f"{live.version} has gone live since"
    if get_survivor(run.incident).resolved_at:
        return "its incident is resolved"
    return ""


def _keep_waiting(run: Rollback, step: Step, reason: str) -> None:
    """Replace the reason for a stop. It is not a new stop, so reminders keep their schedule."""
    if step.state in {StepState.RUNNING, StepState.VERIFYING}:
        transition_step(step, StepState.UNKNOWN, message=reason)
    elif step.state == StepState.UNKNOWN:
        step.message = reason
        update(step, ("message",))
    run.reason = reason
    update(run, ("reason",))
    record_run_event(events.STEP_OBSERVED, run, by=SYSTEM, position=step.position, message=reason)
