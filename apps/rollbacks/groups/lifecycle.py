"""User operations on a coordinated rollback: approve, pause, resume, continue and cancel."""

from __future__ import annotations

from collections.abc import Callable

from django.db import transaction
from django.db.models import prefetch_related_objects

from apps.accounts.models import Person
from apps.accounts.permissions import Actor, Visibility, get_internal_visibility, get_scope
from apps.approvals.requests import Ballot, StaleRequestError, cast_vote, require_participant
from apps.core.exceptions import ApplicationError, PermissionResult
from apps.rollbacks import events, lifecycle, paused_runs, step_requests, wake
from apps.rollbacks import permissions as run_permissions
from apps.rollbacks.groups import coordinator, permissions
from apps.rollbacks.models import GroupStatus, RollbackGroup
from apps.rollbacks.planning.new_verdicts import REPROPOSAL_ADVICE, describe_new_verdicts
from apps.rollbacks.states import RollbackState


def vote_on_group(group: RollbackGroup, ballot: Ballot, *, by: Person) -> None:
    """Approve or reject all members at once. The last approval reserves the environments and starts the first stage.

    The ballot must carry the group's plan hash. Raises `StaleRequestError` if any member's live release changed since
    planning, in addition to the errors of `approvals.cast_vote`.
    """
    with transaction.atomic(), wake.prioritise_hints():  # on commit, wake workers before sending notifications
        status = coordinator.lock_group(group.pk)
        run_permissions.may_take_part(by, *status.members).raise_if_denied()
        try:
            if ballot.is_approval and status.group.state == RollbackState.AWAITING_APPROVAL:
                _require_fresh_plans(status, by)
            # The members' requests are joined, so a vote on the first one applies to all.
            cast_vote(status.members[0].approval_request, ballot, by=by)
        except ApplicationError as error:  # report the group's state and hash, not a member's
            error.extra = {**error.extra, "state": status.group.state}
            if "plan_hash" in error.extra:
                error.extra = {**error.extra, "plan_hash": status.group.plan_hash}
            raise


@transaction.atomic
def pause(group: RollbackGroup, *, by: Person, reason: str) -> RollbackGroup:
    """Pause every started member before its next request, and start no further stage."""
    status = _lock_for(group, by, permissions.may_pause, permissions.can_pause)
    reason = lifecycle.clean_reason(reason)
    status.group.pause_requested = True
    status.group.save(update_fields=["pause_requested"])
    coordinator.record_group_event(events.GROUP_PAUSE_REQUESTED, status.group, by=by, reason=reason)
    for member in status.started:
        if member.pause_requested:
            # Already paused. Withdraw any pending request to resume it, whose approval would override this pause.
            resume_requests = paused_runs.get_open_resume_requests(member)
            step_requests.withdraw(resume_requests, by=by, reason=f"{group.reference} was paused again")
        elif not member.cancel_requested:
            lifecycle.request_pause(member, by=by, reason=reason)
    return _coordinate(group)


@transaction.atomic
def resume(group: RollbackGroup, *, by: Person, reason: str) -> RollbackGroup:
    """Resume the group and its paused member runs. After a long pause, a run may need approval again.

    A run whose approval expired before it sent any request is cancelled instead, so later stages wait for an operator.
    """
    status = _lock_for(group, by, permissions.may_control, permissions.can_resume)
    reason = lifecycle.clean_reason(reason)
    status.group.pause_requested = False
    status.group.save(update_fields=["pause_requested"])
    coordinator.record_group_event(events.GROUP_RESUMED, status.group, by=by, reason=reason)
    for member in status.paused_members:
        if paused_runs.is_approval_expired(member):
            lifecycle.cancel(member, by=by, reason="The approval expired before any request was sent.")
        else:
            lifecycle.resume(member, by=by, reason=reason)
    return _coordinate(group)


@transaction.atomic
def continue_after_failure(group: RollbackGroup, *, by: Person, stage: int, reason: str) -> RollbackGroup:
    """Start the next stage although `stage` has not succeeded everywhere.

    Naming the stage keeps a repeated or late request from also skipping a failure in the next one.
    """
    status = _lock_for(group, by, permissions.may_control, permissions.can_continue)
    reason = lifecycle.clean_reason(reason)
    if stage != status.group.current_stage:
        raise ApplicationError(
            f"{group.reference} is waiting after stage {status.group.current_stage}, not stage {stage}. Nothing was "
            "changed.",
            state=status.group.state,
        )
    status.group.accepted_stage = stage
    status.group.save(update_fields=["accepted_stage"])
    coordinator.record_group_event(events.GROUP_CONTINUED, status.group, by=by, stage=stage, reason=reason)
    return _coordinate(group)


@transaction.atomic
def cancel(group: RollbackGroup, *, by: Person, reason: str) -> RollbackGroup:
    """Cancel every unfinished member. Changes that were already applied remain."""
    status = _lock_for(group, by, permissions.may_control, permissions.can_cancel)
    reason = lifecycle.clean_reason(reason)
    status.group.cancel_requested = True
    status.group.save(update_fields=["cancel_requested"])
    coordinator.record_group_event(events.GROUP_CANCEL_REQUESTED, status.group, by=by, reason=reason)
    coordinator.cancel_unstarted(status.waiting, reason, by=by)  # the members whose stage has not started
    for member in filter(run_permissions.can_cancel, status.started):
        lifecycle.cancel(member, by=by, reason=reason)
    return _coordinate(group)


def _require_fresh_plans(status: GroupStatus, person: Person) -> None:
    """Raise `StaleRequestError` if a member's plan is outdated.

    A person who may not vote gets `ForbiddenError` instead, so that they do not learn the reason.
    """
    if reason := _describe_outdated_plans(status, get_internal_visibility(person)):
        require_participant(person, [member.approval_request for member in status.members])
        raise StaleRequestError(reason, plan_hash=status.group.plan_hash)


def _describe_outdated_plans(status: GroupStatus, visibility: Visibility) -> str:
    """Return why the member runs' plans cannot be approved, or "". Only runs that the viewer may see are named."""
    prefetch_related_objects(list(status.members), "target")
    visible_members = [member for member in status.members if visibility.includes(get_scope(member))]

    # First reason: the target release has been found faulty since planning.
    faults_by_member = describe_new_verdicts(status.members)
    visible_faults = [faults_by_member[member.pk] for member in visible_members if member.pk in faults_by_member]
    if visible_faults:
        return f"{' '.join(visible_faults)} Your approval was not recorded. {REPROPOSAL_ADVICE}"

    # Second reason: the release to be replaced has changed since planning.
    if stale_member := next(filter(lifecycle.is_stale, visible_members), None):
        return (
            f"The environment of {stale_member.reference} changed after its plan was created, so your approval was "
            "not recorded. Update the plans and approve again."
        )

    # Either reason, for a run that the viewer may not see.
    hidden_members = [member for member in status.members if member not in visible_members]
    has_hidden_fault = bool(faults_by_member)  # visible faults were returned above
    if has_hidden_fault or any(map(lifecycle.is_stale, hidden_members)):
        return "A plan that you cannot view is out of date, so your approval was not recorded. Contact the requester."
    return ""


def _lock_for(
    group: RollbackGroup,
    person: Person,
    may_act: Callable[[Actor, GroupStatus], PermissionResult],
    can_act: Callable[[GroupStatus], PermissionResult],
) -> GroupStatus:
    """Lock the group. Raises `ForbiddenError` without the permission, or `ApplicationError` in the wrong state."""
    status = coordinator.lock_group(group.pk)
    may_act(person, status).raise_if_denied()
    state_check = can_act(status)
    if not state_check:
        raise ApplicationError(state_check.reason, state=status.group.state)
    return status


def _coordinate(group: RollbackGroup) -> RollbackGroup:
    coordinator.coordinate(group.pk)
    return coordinator.load_status(group.pk).group
