"""The entry point for operations on a run or a group, used by pages, the API and the approval handlers.

An operation on a member of a group applies to the whole group. An import contract keeps callers from bypassing this
module for `lifecycle` or `groups.lifecycle`.
"""

from __future__ import annotations

from typing import TypeVar

from apps.accounts.models import Person
from apps.approvals.models import ApprovalRequest
from apps.approvals.requests import Ballot
from apps.rollbacks import lifecycle
from apps.rollbacks.groups import coordinator
from apps.rollbacks.groups import lifecycle as groups
from apps.rollbacks.models import Rollback, RollbackGroup
from apps.rollbacks.states import RollbackState
from apps.timeline.audit_log import System

Subject = TypeVar("Subject", Rollback, RollbackGroup)


def lock(subject: Rollback | RollbackGroup) -> Rollback | RollbackGroup:
    """Lock a run, or a group and its members, until the transaction ends, and return a fresh instance."""
    if isinstance(subject, RollbackGroup):
        return coordinator.lock_group(subject.pk).group
    return lifecycle.lock(subject)


def submit_ballot(subject: Rollback | RollbackGroup, ballot: Ballot, *, by: Person) -> None:
    """Approve or reject a run or group. A vote on a group's run counts for the group, and needs the group's hash."""
    if isinstance(subject, RollbackGroup):
        groups.vote_on_group(subject, ballot, by=by)
    elif subject.group:
        groups.vote_on_group(subject.group, ballot, by=by)
    else:
        lifecycle.vote_on_run(subject, ballot, by=by)


def pause(subject: Subject, *, by: Person, reason: str) -> Subject:
    """Pause a run or group before its next provider request, and return it updated. A run pauses with its group."""
    if isinstance(subject, RollbackGroup):
        return groups.pause(subject, by=by, reason=reason)
    if subject.group is None:
        return lifecycle.pause(subject, by=by, reason=reason)
    groups.pause(subject.group, by=by, reason=reason)
    return Rollback.objects.get(pk=subject.pk)


def resume(subject: Subject, *, by: Person, reason: str) -> Subject:
    """Resume a paused run or group, and return it updated. A run in a group resumes the whole group."""
    if isinstance(subject, RollbackGroup):
        return groups.resume(subject, by=by, reason=reason)
    if subject.group is None:
        return lifecycle.resume(subject, by=by, reason=reason)
    groups.resume(subject.group, by=by, reason=reason)
    return Rollback.objects.get(pk=subject.pk)


def cancel(subject: Subject, *, by: Person, reason: str) -> Subject:
    """Cancel the remaining steps of a run or group, and return it updated. A run in a group cancels the whole group."""
    if isinstance(subject, RollbackGroup):
        return groups.cancel(subject, by=by, reason=reason)
    if subject.group is None:
        return lifecycle.cancel(subject, by=by, reason=reason)
    groups.cancel(subject.group, by=by, reason=reason)
    return Rollback.objects.get(pk=subject.pk)


def continue_after_failure(group: RollbackGroup, *, by: Person, stage: int, reason: str) -> RollbackGroup:
    """Start the group's next stage although `stage` has not succeeded everywhere, and return the updated group."""
    return groups.continue_after_failure(group, by=by, stage=stage, reason=reason)


def on_start_granted(approval_request: ApprovalRequest, by: Person | System) -> None:
    """Queue the approved run. The last member of a group to be queued starts the group."""
    lifecycle.start(approval_request, by)
    _coordinate_if_decided(approval_request)


def on_start_rejected(approval_request: ApprovalRequest, by: Person) -> None:
    """Close the rejected run. The last member of a group to be closed ends the group."""
    lifecycle.reject(approval_request, by)
    _coordinate_if_decided(approval_request)


def _coordinate_if_decided(approval_request: ApprovalRequest) -> None:
    """Advance the rollback group that this request belongs to, once none of its runs awaits approval."""
    if approval_request.joint_id is None:  # only the runs of a group share a joint approval
        return
    members = Rollback.objects.filter(group__joint_approval_id=approval_request.joint_id)
    if not members.filter(state=RollbackState.AWAITING_APPROVAL).exists():
        group_id = members.values_list("group_id", flat=True)[0]  # the same for all members
        coordinator.coordinate(group_id)
