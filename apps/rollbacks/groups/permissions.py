"""Permission and state checks for coordinated rollbacks, with denial reasons."""

from __future__ import annotations

from collections.abc import Sequence

from apps.accounts.permissions import Actor, can_see
from apps.core.exceptions import ALLOWED, PermissionResult, deny
from apps.rollbacks.models import Rollback
from apps.rollbacks.models.group_status import SETTLED_STATES, GroupStatus
from apps.rollbacks.permissions import may_operate, may_propose
from apps.rollbacks.states import FINAL_STATES, RollbackState


def may_replan(person: Actor, members: Sequence[Rollback]) -> PermissionResult:
    """Check whether the person may propose in every member's environment. The reason names no member."""
    if all(can_see(person, member) and may_propose(person, member) for member in members):
        return ALLOWED
    return deny("Updating the plans requires permission to propose rollbacks in every environment. Ask the requester.")


def may_pause(person: Actor, status: GroupStatus) -> PermissionResult:
    """Check whether the person may operate at least one member. That is enough, since pausing changes nothing."""
    if any(may_operate(person, member) for member in status.members):
        return ALLOWED
    # Take the denial reason from a member that the person can see, if there is one.
    for member in status.members:
        if can_see(person, member):
            return may_operate(person, member)
    return may_operate(person, status.members[0])


def may_control(person: Actor, status: GroupStatus) -> PermissionResult:
    """Check whether the person may resume, continue or cancel a multi-environment rollback.

    That needs permission to operate rollbacks in every environment that has not finished.
    """
    pause_permission = may_pause(person, status)
    if not pause_permission:  # checked first, because the denial below suggests pausing instead
        return pause_permission
    if all(may_operate(person, member) for member in status.unfinished):
        return ALLOWED
    return deny("This affects environments in which you may not operate rollbacks. You can pause it.")


def can_pause(status: GroupStatus) -> PermissionResult:
    group = status.group
    is_ending = group.state in FINAL_STATES or group.cancel_requested
    if is_ending or group.state == RollbackState.AWAITING_APPROVAL:
        return _deny_in_state(status, "paused")
    if group.pause_requested:
        return deny(f"{group.reference} is already paused or pausing.")
    return ALLOWED


def can_resume(status: GroupStatus) -> PermissionResult:
    """Check whether a multi-environment rollback is paused, as a whole or in any environment, and is not ending."""
    group = status.group
    is_paused = group.pause_requested or bool(status.paused_members)
    is_ending = group.state in FINAL_STATES or group.cancel_requested
    if is_ending or not is_paused:
        return _deny_in_state(status, "resumed")
    return ALLOWED


def can_cancel(status: GroupStatus) -> PermissionResult:
    if status.group.state in FINAL_STATES:
        return _deny_in_state(status, "cancelled")
    if status.group.state == RollbackState.CANCELLING:
        return deny(f"{status.group.reference} is already being cancelled.")
    return ALLOWED


def can_continue(status: GroupStatus) -> PermissionResult:
    """Check whether an operator can start the next stage of environments, although this one has not fully succeeded."""
    group = status.group
    if not status.is_blocked:  # no failed or stopped rollback is holding up a later stage
        return deny(f"No stage of {group.reference} is waiting for a decision.")
    if group.pause_requested:
        return deny(f"{group.reference} is paused. Resume it first.")
    not_yet_succeeded = status.unverified
    is_stage_still_running = any(rollback.state not in SETTLED_STATES for rollback in not_yet_succeeded)
    if is_stage_still_running:
        return deny(f"Stage {group.current_stage} is still running in another environment. Wait until it ends.")
    return ALLOWED


def _deny_in_state(status: GroupStatus, participle: str) -> PermissionResult:
    return deny(f"{status.group.reference} cannot be {participle} in state “{status.group.get_state_display()}”.")
