"""Permission and state checks for rollbacks, with denial reasons."""

from __future__ import annotations

from apps.accounts import permission_codes
from apps.accounts.permissions import Actor, can_see, may
from apps.core.exceptions import ALLOWED, PermissionResult, deny
from apps.deployments.models import Environment
from apps.rollbacks.models import Rollback
from apps.rollbacks.states import FINAL_STATES, RollbackState

# A stopped run is included because a runner's late result can continue it.
PAUSABLE_STATES = frozenset({RollbackState.QUEUED, RollbackState.RUNNING, RollbackState.NEEDS_OPERATOR})


def may_propose(person: Actor, scope: Environment | Rollback) -> PermissionResult:
    return may(person, permission_codes.PROPOSE, scope)


def may_take_part(person: Actor, *runs: Rollback) -> PermissionResult:
    """Check whether the person may attempt a vote on any of the runs. The approval rules decide whether it counts.

    Anyone else gets a generic refusal, because a specific one would reveal details of the run.
    """
    for run in runs:
        approve_permission = run.approval_request.required_permission
        sufficient_permissions = (permission_codes.SEE_INTERNAL, permission_codes.PROPOSE, approve_permission)
        if can_see(person, run) and any(may(person, permission, run) for permission in sufficient_permissions):
            return ALLOWED
    return deny("You are not an eligible approver for this request.")


def may_operate(person: Actor, rollback: Rollback) -> PermissionResult:
    """Check whether the person may pause, resume or cancel the run, or make decisions about its steps."""
    return may(person, permission_codes.OPERATE, rollback)


def can_pause(rollback: Rollback) -> PermissionResult:
    if rollback.pause_requested:
        return deny("This run is already paused or pausing.")
    if rollback.state not in PAUSABLE_STATES:
        return deny(f"{rollback.reference} cannot be paused in state “{rollback.get_state_display()}”.")
    if rollback.cancel_requested:
        return deny(
            "This run is being cancelled, which a pause does not stop. To block its requests, freeze rollbacks."
        )
    return ALLOWED


def can_resume(rollback: Rollback) -> PermissionResult:
    if rollback.state == RollbackState.PAUSED:
        return ALLOWED
    if rollback.pause_requested and rollback.state in PAUSABLE_STATES and not rollback.cancel_requested:
        return ALLOWED  # the pause is still pending
    return deny(f"{rollback.reference} is not paused. Its state is “{rollback.get_state_display()}”.")


def can_cancel(rollback: Rollback) -> PermissionResult:
    if rollback.state in FINAL_STATES:
        return deny(f"{rollback.reference} cannot be cancelled in state “{rollback.get_state_display()}”.")
    # A cancellation that has stopped for an operator can be requested again.
    if rollback.cancel_requested and rollback.state != RollbackState.NEEDS_OPERATOR:
        return deny("This run is already being cancelled.")
    return ALLOWED
