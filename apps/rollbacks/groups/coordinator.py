"""Advances coordinated rollbacks: reserves their environments, starts each stage and summarises the members' states.

The coordinator sends no provider requests and holds no lease. It derives its next action from stored state, so
`coordinate` is idempotent and any process may call it. Workers call it when a member stops, and periodically.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import partial
from typing import Any
from uuid import UUID

from django.db import IntegrityError, transaction

from apps.accounts.models import Person
from apps.approvals.models import ApprovalState
from apps.approvals.requests import close_request, lock_requests, void_request
from apps.core.clock import database_now
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.incidents.models import Incident
from apps.rollbacks import environment_queue, events, lifecycle, paused_runs, recovery, step_requests
from apps.rollbacks.engine import admission
from apps.rollbacks.lease.failpoints import failpoint
from apps.rollbacks.models import GroupStatus, Rollback, RollbackGroup, Step
from apps.rollbacks.planning.new_risks import describe_new_risk
from apps.rollbacks.planning.new_verdicts import REPROPOSAL_ADVICE, describe_new_verdict
from apps.rollbacks.states import FINAL_STATES, RollbackState
from apps.rollbacks.transitions import record_run_event, transition_group, transition_run
from apps.timeline.audit_log import SYSTEM, System, record_event
from apps.timeline.event_kinds import EventKind

EVENT_BY_STATE: dict[str, EventKind] = {
    RollbackState.NEEDS_OPERATOR: events.GROUP_NEEDS_OPERATOR,
    RollbackState.SUCCEEDED: events.GROUP_SUCCEEDED,
    RollbackState.FAILED: events.GROUP_FAILED,
    RollbackState.CANCELLED: events.GROUP_CANCELLED,
    RollbackState.SUPERSEDED: events.GROUP_SUPERSEDED,
    RollbackState.REJECTED: events.GROUP_REJECTED,
    RollbackState.EXPIRED: events.GROUP_EXPIRED,
}


class ReservationConflictError(Exception):
    """Another run took an environment while it was being reserved."""


@periodic_task("coordinate rollback groups", interval_seconds=2, due=[RollbackGroup.objects.unfinished])
def coordinate_unfinished() -> int:
    """Advance every unfinished group and return how many had something to do."""
    return sum(process_each(RollbackGroup.objects.unfinished().values_list("pk", flat=True), coordinate))


def coordinate(group_id: UUID) -> bool:
    """Advance a group of runs as far as currently possible. Return False, without locking, if nothing is due."""
    if _choose_action(load_status(group_id)) is None:
        return False
    with transaction.atomic():
        status = lock_group(group_id)
        while action := _choose_action(status):
            try:
                action()
            except ReservationConflictError:
                break  # retried when the coordinator next runs
            status = load_status(group_id)
    failpoint("coordinated")
    return True


def load_status(group_id: UUID) -> GroupStatus:
    """Load the group and its members in stage order. Two queries."""
    group = RollbackGroup.objects.select_related("joint_approval", "incident").get(pk=group_id)
    members = group.members.select_related("approval_request").order_by("group_stage", "number")
    return GroupStatus(group, list(members))


def lock_group(group_id: UUID) -> GroupStatus:
    """Lock the group's approval requests, then the group and its member runs, and return their current state.

    Voting takes its locks in the same order (request first), so it cannot deadlock with this.
    """
    groups = RollbackGroup.objects.filter(pk=group_id)
    joint_approval_ids = groups.values_list("joint_approval_id", flat=True)
    # Lock the requests to start the runs, which share one joint approval. Replanning may replace that approval while
    # this waits for the lock, so retry until the locked one is current.
    while True:
        joint_id = joint_approval_ids.get()
        lock_requests(joint_id)
        if joint_approval_ids.get() == joint_id:
            break

    # Lock the requests to approve individual steps, the group and the runs. The query results are not needed.
    step_ids = Step.objects.filter(rollback__group_id=group_id).values_list("pk", flat=True)
    list(step_requests.get_open_requests(step_ids).select_for_update(no_key=True))
    groups.select_for_update(no_key=True).get()
    list(Rollback.objects.filter(group_id=group_id).select_for_update(no_key=True).order_by("pk").values_list("pk"))
    return load_status(group_id)


def record_group_event(event_kind: EventKind, group: RollbackGroup, *, by: Person | System, **details: Any) -> None:
    """Record an event about the group on its incident's timeline."""
    record_event(event_kind, group, by=by, incident=group.incident_id, title=group.title, **details)


def cancel_unstarted(members: Iterable[Rollback], reason: str, *, by: Person | System = SYSTEM) -> None:
    """Cancel locked members that have changed nothing, which releases their environments."""
    for member in members:
        void_request(member.approval_request, by=by, reason=reason)
        summary = f"Nothing was changed. {reason}"
        transition_run(member, RollbackState.CANCELLED, reason=summary)
        title = member.title
        record_run_event(events.CANCELLED, member, by=by, title=title, summary=summary)


def _choose_action(status: GroupStatus) -> Callable[[], None] | None:
    """Return the group's next action, or None if it must wait."""
    group = status.group
    if group.state in FINAL_STATES:
        return None
    if group.state == RollbackState.AWAITING_APPROVAL:
        action = _choose_approval_action(status)
    else:
        action = _choose_stage_action(status)
    if action:
        return action
    # Nothing can advance, so bring the stored fields up to date with the member runs.
    is_marked_waiting = group.waiting_since is not None
    if status.is_waiting_for_user != is_marked_waiting:
        return partial(_update_waiting_since, status)
    derived = status.derive_state()
    if derived.state != group.state or derived.reason != group.reason:
        return partial(_update_state, status)
    return None


def _choose_approval_action(status: GroupStatus) -> Callable[[], None] | None:
    """Return the next action for a group of runs that awaits approval, or None if there is nothing to do.

    Its member runs are approved together, so once one's request expires or is withdrawn, the others are closed too.
    """
    pending = [member for member in status.members if member.state == RollbackState.AWAITING_APPROVAL]
    if not pending:
        # The vote is over. Rejection or expiry would have ended every run, so any that is left was approved.
        was_approved = bool(status.unfinished)
        return partial(_record_approval, status.group) if was_approved else None
    has_ended_member = len(pending) < len(status.members)
    if has_ended_member or database_now() >= status.expires_at:
        return partial(_expire, pending)
    open_requests = [
        member.approval_request for member in pending if member.approval_request.state == ApprovalState.OPEN
    ]
    has_withdrawn_request = len(open_requests) < len(pending)
    if open_requests and has_withdrawn_request:
        reason = "another plan of this rollback is outdated; update the plans"
        return partial(step_requests.withdraw, open_requests, by=SYSTEM, reason=reason)
    return None


def _choose_stage_action(status: GroupStatus) -> Callable[[], None] | None:
    """Return the action that starts the group's next stage or cancels its remaining ones, or None to keep waiting."""
    if not status.waiting:
        return None
    if reason := _get_cancellation_reason(status):
        return partial(cancel_unstarted, status.waiting, reason)
    have_started_runs_succeeded = not status.unverified
    if status.group.pause_requested or not have_started_runs_succeeded:
        return None
    is_first_stage = status.group.current_stage == 0
    if not is_first_stage:
        return partial(_start_next_stage, status)

    # The first stage reserves the environments for all stages, so it waits until they are all free.
    if any(map(environment_queue.find_blocking_run, status.members)):
        return None
    return partial(_reserve_and_start, status)


def _get_cancellation_reason(status: GroupStatus) -> str:
    """Return why the group's unstarted stages must be cancelled, or "" if they can still run."""
    group = status.group
    now = database_now()
    has_started = group.current_stage > 0
    if group.incident.resolved_at:
        return f"{group.incident.reference} was resolved before this stage started."
    has_ended_member = len(status.unfinished) < len(status.members)
    if has_ended_member and not has_started:
        return "Another run of this rollback ended before the first stage started. Propose a new rollback."
    if now >= status.expires_at:  # an expired approval stops the group only if it has changed nothing yet
        if not has_started:
            return "The approval expired before every environment was available. Propose a new rollback."
        if not any(map(paused_runs.has_made_changes, status.members)):
            return "The approval expired before any request was sent. Propose a new rollback."
    # Each wait for an operator has its own limit: the length of time for which the approval was valid.
    if group.waiting_since and now - group.waiting_since > status.validity:
        return "The approval expired while this stage waited for an operator. Propose a new rollback."
    return ""


def _record_approval(group: RollbackGroup) -> None:
    transition_group(group, RollbackState.QUEUED)
    record_group_event(events.GROUP_APPROVED, group, by=SYSTEM, plan_hash=group.plan_hash)


def _expire(members: Iterable[Rollback]) -> None:
    for member in members:
        if member.approval_request.state == ApprovalState.OPEN:
            close_request(member.approval_request, ApprovalState.EXPIRED)
        lifecycle.expire(member.approval_request)


def _reserve_and_start(status: GroupStatus) -> None:
    """Reserve the environments of all member runs and start the first stage, or cancel all if a plan is outdated.

    Raises `ReservationConflictError` if another run holds an environment, which a unique index enforces.
    """
    try:
        with transaction.atomic():
            _supersede_earlier_runs(status)  # ends those that are only monitoring
            status.group.members.update(reserved=True)
            stale_member = next(filter(lifecycle.is_stale, status.members), None)  # its environment has changed
            if stale_member:
                transaction.set_rollback(True)  # undo the reservations, and let those earlier runs continue
    except IntegrityError as error:
        raise ReservationConflictError from error
    failpoint("reserved")  # crash injection for tests
    if stale_member:
        reason = f"The environment of {stale_member.reference} changed while this rollback was queued."
        cancel_unstarted(status.members, f"{reason} Propose it again.")
    else:
        _start_next_stage(status)


def _supersede_earlier_runs(status: GroupStatus) -> None:
    """End the earlier runs in the group's environments. Raises `ReservationConflictError` if one has changes left."""
    member_by_earlier_run = {}
    for member in status.members:
        for run in environment_queue.list_runs_ahead(member):
            member_by_earlier_run[run] = member

    run_ids = {run.pk for run in member_by_earlier_run}
    incident_ids = {status.group.incident_id} | {run.incident_id for run in member_by_earlier_run}
    # To avoid deadlocks, lock runs before incidents, as workers do, and each in ID order. list() runs the query.
    list(Rollback.objects.filter(pk__in=run_ids).select_for_update(no_key=True).order_by("pk").values_list("pk"))
    list(Incident.objects.filter(pk__in=incident_ids).select_for_update(no_key=True).order_by("pk").values_list("pk"))

    for run, member in member_by_earlier_run.items():
        was_superseded = admission.supersede(run, member)
        if not was_superseded:
            raise ReservationConflictError


def _start_next_stage(status: GroupStatus) -> None:
    """Start the next stage's runs. One whose environment or target changed since planning is cancelled instead."""
    group = status.group
    group.current_stage += 1
    group.waiting_since = None  # no longer waiting for an operator
    group.save(update_fields=["current_stage", "waiting_since"])
    record_group_event(
        events.GROUP_STAGE_STARTED, group, by=SYSTEM, stage=group.current_stage, stages=status.stage_count
    )
    for member in status.unfinished:
        if member.group_stage != group.current_stage:
            continue
        if lifecycle.is_stale(member):
            cancel_unstarted([member], "The environment changed before this stage started. Propose a new rollback.")
            continue
        if verdict := describe_new_verdict(member):  # its target release has since been found faulty
            cancel_unstarted([member], f"{verdict} {REPROPOSAL_ADVICE}")
            continue
        if risk := describe_new_risk(member):
            cancel_unstarted([member], f"The run changed nothing, because {risk}. Propose a new rollback.")
            continue
        if group.current_stage > 1:  # time spent on earlier stages does not count towards this run's approval expiry
            paused_runs.renew_approval(member)
        member.wake_at = database_now()  # makes it due for a worker
        member.save(update_fields=["wake_at"])
        lifecycle.begin(member, SYSTEM)
    failpoint("before_stage_commit")  # crash injection for tests


def _update_waiting_since(status: GroupStatus) -> None:
    status.group.waiting_since = database_now() if status.is_waiting_for_user else None
    status.group.save(update_fields=["waiting_since"])


def _update_state(status: GroupStatus) -> None:
    """Store the group state derived from its member runs. When an approved group ends, update the incident too."""
    group = status.group
    derived = status.derive_state()
    transition_group(group, derived.state, reason=derived.reason)
    event_kind = EVENT_BY_STATE.get(group.state, events.GROUP_STATE_CHANGED)
    label = group.get_state_display()
    record_group_event(event_kind, group, by=SYSTEM, reason=group.reason, label=label, state=group.state)
    if group.finished_at and group.approved_at:
        recovery.end_after_group(group)
