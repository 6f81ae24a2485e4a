"""Withdraws step approval requests that became obsolete because the step or its run has moved on.

Operator actions withdraw a step's requests immediately; `withdraw_obsolete` handles changes made by the engine.
"""

from __future__ import annotations

from collections.abc import Iterable
from uuid import UUID

from django.db.models import QuerySet

from apps.accounts.models import Person
from apps.approvals.models import ApprovalRequest, ApprovalState
from apps.approvals.requests import void_request
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.rollbacks.events import SKIP_REQUESTED
from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.planning import approval_rules
from apps.rollbacks.states import FINAL_STATES, STEP_TRANSITIONS, RollbackState
from apps.timeline.audit_log import SYSTEM, System, get_events_about

SKIP_KIND, ADOPT_KIND, RETRY_KIND = "rollback.skip", "rollback.adopt", "rollback.retry"
RESUME_KIND = "rollback.resume"  # its subject is the paused run's next step
STEP_REQUEST_KINDS = (SKIP_KIND, ADOPT_KIND, RETRY_KIND, RESUME_KIND, *approval_rules.STEP_APPROVAL_KINDS)
FINAL_STEP_STATES = frozenset(state for state, next_states in STEP_TRANSITIONS.items() if not next_states)
ENDING_RUN_STATES = FINAL_STATES | {RollbackState.CANCELLING}


def get_open_requests(step_ids: Iterable[UUID]) -> QuerySet[ApprovalRequest]:
    open_requests = get_all_open_requests().filter(subject_kind="step")
    return open_requests.filter(subject_id__in=[str(pk) for pk in step_ids]).order_by("pk")


def lock_open_requests(rollback: Rollback, position: int | None = None) -> list[ApprovalRequest]:
    """Lock and return the open approval requests of a run, or of one of its steps.

    Call this before locking the rollback. Voting locks the request first, so the opposite order could deadlock.
    """
    steps = Step.objects.filter(rollback_id=rollback.pk)
    if position is not None:
        steps = steps.filter(position=position)
    return list(get_open_requests(steps.values_list("pk", flat=True)).select_for_update())


def withdraw(approval_requests: Iterable[ApprovalRequest], *, by: Person | System, reason: str) -> None:
    """Void the approval requests and their votes."""
    for approval_request in approval_requests:
        void_request(approval_request, by=by, reason=reason)


def is_early_end(approval_request: ApprovalRequest, step: Step) -> bool:
    """Return whether the request is only to shorten the monitoring of a check that was passing."""
    skip_events = get_events_about(step.rollback).filter(kind=SKIP_REQUESTED.name)
    return skip_events.filter(details__question=str(approval_request.pk), details__is_early_end=True).exists()


def get_all_open_requests() -> QuerySet[ApprovalRequest]:
    return ApprovalRequest.objects.filter(kind__in=STEP_REQUEST_KINDS, state=ApprovalState.OPEN)


@periodic_task("withdraw obsolete step approvals", interval_seconds=3, due=[get_all_open_requests])
def withdraw_obsolete() -> int:
    """Withdraw open requests that no longer apply to their step or run. Idempotent; returns the step count."""
    step_ids = set(get_all_open_requests().values_list("subject_id", flat=True))
    steps = Step.objects.filter(pk__in=step_ids).select_related("rollback")
    return sum(process_each(steps, _withdraw_if_obsolete))


def _withdraw_if_obsolete(step: Step) -> bool:
    reason = _get_withdrawal_reason(step)
    if reason:
        withdraw(get_open_requests([step.pk]), by=SYSTEM, reason=reason)
        return True
    if not step.hold_progress or step.can_end_early:
        return False
    early_ends = [request for request in get_open_requests([step.pk]) if is_early_end(request, step)]
    withdraw(early_ends, by=SYSTEM, reason=f"step {step.position} is no longer passing")
    return bool(early_ends)


def _get_withdrawal_reason(step: Step) -> str:
    if step.rollback.state in ENDING_RUN_STATES:
        return f"{step.rollback.reference} is {step.rollback.get_state_display().lower()}"
    if step.state in FINAL_STEP_STATES:
        return f"step {step.position} is {step.get_state_display().lower()}"
    return ""
