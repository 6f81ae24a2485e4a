"""Starts the drills that are due.

A worker claims a drill by advancing its schedule in the transaction that creates the drill, so it starts at most once.
If the worker stops before it has proposed the run, `results` closes the drill.
"""

from __future__ import annotations

from dataclasses import replace
from datetime import datetime, timedelta

from django.db import transaction
from django.db.models import Q, QuerySet
from django.db.models.functions import Now

from apps.accounts.models import get_organisation_time_zone
from apps.approvals.models import ApprovalState
from apps.core.clock import database_now
from apps.core.exceptions import ApplicationError
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.deployments.models import Deployment, VerificationState
from apps.detection import pre_approvals
from apps.detection.alarms import detections
from apps.drills import lifecycle
from apps.drills.models import Drill, DrillSchedule, Outcome
from apps.drills.states import DrillState
from apps.drills.unattended import preconditions, results
from apps.drills.unattended.schedules import MAX_START_DELAY, get_schedules
from apps.providers.connections import DecryptionError, EncryptionKeysError
from apps.releases.tracking import poll_host_now
from apps.rollbacks import proposals
from apps.rollbacks.models import Finding
from apps.rollbacks.planning import CACHE_ROLE, PlanDraft, ProposalInput, TargetPolicy, choose_target
from apps.rollbacks.states import StepKind
from apps.timeline.audit_log import SYSTEM
from rollback_portal.sdk.contract import ObservedState

MAX_WAIT = MAX_START_DELAY - timedelta(minutes=10)  # leaves time to plan
PLAN_NOTE = "This is an unattended drill. After the last step, the run undoes its changes."


def get_due_schedules() -> QuerySet[DrillSchedule]:
    """Return the schedules with a due drill. A pending approval or verification delays a drill by up to `MAX_WAIT`."""
    is_verifying = Q(environment__live__verification_state=VerificationState.PENDING)
    is_unapproved = Q(pre_approval__approval_request__state=ApprovalState.OPEN)
    due = DrillSchedule.objects.active().filter(next_run_at__lte=Now())
    return due.exclude(is_verifying | is_unapproved, next_run_at__gt=Now() - MAX_WAIT)


@periodic_task("start unattended drills", interval_seconds=10, due=[get_due_schedules], max_skip_seconds=None)
def start_due_drills() -> int:
    """Start or skip each due drill, and return how many. Reads from providers."""
    return sum(process_each(get_due_schedules().select_related("environment__service"), _start))


def _start(schedule: DrillSchedule) -> bool:
    """Start or skip the schedule's due drill. Return False if another worker has claimed it."""
    target = _find_target(schedule)
    drill = _claim(schedule, target)
    if drill is None:
        return False
    if target and drill.state == DrillState.UNDER_WAY:  # otherwise `_claim` has recorded the drill as skipped
        _plan_and_run(drill, target)
    return True


def _find_target(schedule: DrillSchedule) -> Deployment | None:
    """Ask the hosting provider what is live now, and return the deployment that the drill should roll back to."""
    if schedule.environment.archived_at:
        return None
    environment = poll_host_now(schedule.environment)
    target = choose_target(environment, policy=TargetPolicy.UNREVIEWED, query_host=True).candidate
    return target.deployment if target else None


@transaction.atomic
def _claim(schedule: DrillSchedule, target: Deployment | None) -> Drill | None:
    """Create the schedule's due drill and start it, or record it as skipped if it is blocked or has no `target`.

    Returns None if another worker has already created it.
    """
    due_at = schedule.next_run_at
    assert due_at is not None
    # Serialise drills in this environment, so that the next one sees this drill's incident.
    detections.lock_environment(schedule.environment)
    # Advancing `next_run_at` claims this occurrence, because only one worker's update can match the old value.
    unclaimed = DrillSchedule.objects.active().filter(pk=schedule.pk, next_run_at=due_at)
    claimed_count = unclaimed.update(next_run_at=_get_next_run_time(schedule))
    if not claimed_count:
        return None

    schedule = get_schedules().get(pk=schedule.pk)  # it may have changed before the lock was acquired
    drill = Drill.objects.create(
        organisation_id=schedule.organisation_id,
        playbook=schedule.playbook,
        environment=schedule.environment,
        schedule=schedule,
        scheduled_at=due_at,
        day=due_at.astimezone(get_organisation_time_zone(schedule.organisation)).date(),
        leader=schedule.owner,
    )
    is_blocked = _skip_if_blocked(drill, schedule)
    if is_blocked:
        return drill
    if target is None:
        results.skip(drill, "There is no default rollback target. Mark an earlier deployment as known good.")
    else:
        lifecycle.begin(drill, by=SYSTEM, environment=schedule.environment)
    return drill


def _get_next_run_time(schedule: DrillSchedule) -> datetime | None:
    """Return the first occurrence in the future, if any, at the same local time of day."""
    if schedule.every_days is None:
        return None
    assert schedule.pre_approval.starts_at is not None
    run_at = schedule.pre_approval.starts_at.astimezone(get_organisation_time_zone(schedule.organisation))
    now = database_now()
    while run_at <= now:
        run_at += timedelta(days=schedule.every_days)
    return run_at


def _skip_if_blocked(drill: Drill, schedule: DrillSchedule) -> bool:
    """Skip the drill and return True if it must not start. End the schedule if no later drill could start either."""
    if reason := preconditions.get_pre_approval_blocker(schedule):
        pre_approvals.end(schedule.pre_approval, by=SYSTEM, reason=reason)
        results.skip(drill, f"{reason} The schedule has ended. Create a new one to continue.")
        return True
    if reason := _get_temporary_blocker(drill, schedule):
        results.skip(drill, reason)
        return True
    return False


def _get_temporary_blocker(drill: Drill, schedule: DrillSchedule) -> str:
    """Return why this occurrence of the drill must be skipped although later ones may run, or ""."""
    assert drill.scheduled_at is not None
    if schedule.pre_approval.approval_request.state != ApprovalState.GRANTED:
        return "The pre-approval has not been granted yet."
    if database_now() > drill.scheduled_at + MAX_START_DELAY:
        return "No worker started it within an hour of the scheduled time."
    environment = schedule.environment
    return preconditions.get_activity_blocker(drill, environment) or preconditions.get_release_blocker(environment)


def _plan_and_run(drill: Drill, target: Deployment) -> None:
    """Plan the drill's rollback and start it. Call this outside a transaction.

    A planning error fails the drill, because a real proposal would be refused too.
    """
    schedule = drill.schedule
    assert schedule is not None
    assert drill.incident is not None
    try:
        proposal_input, draft = proposals.prepare(
            drill.incident,
            by=schedule.owner,
            revision=schedule.pre_approval.revision,
            target=target,
            inputs={},
            automatic=True,
            is_unattended_drill=True,
        )
    except (ApplicationError, DecryptionError, EncryptionKeysError) as error:
        results.complete(drill, Outcome.FAILED, f"The rollback could not be planned. {error}")
        return
    if problem := _describe_unreadable_step(draft):
        results.complete(drill, Outcome.FAILED, problem)
    elif reason := preconditions.get_plan_blocker(draft):
        results.skip(drill, reason)
    else:
        drill_notice: Finding = {"level": "ok", "text": PLAN_NOTE}  # tells readers of the plan that this is a drill
        findings = [drill_notice, *draft.findings]
        _run(drill, proposal_input, replace(draft, findings=findings))


def _describe_unreadable_step(draft: PlanDraft) -> str:
    """Describe the first step that the drill could not undo because its original state is unreadable, or return ""."""
    for step in draft.steps:
        is_cleanup = bool(step.get("turns_off"))  # it ends a temporary mode, such as maintenance
        needs_undo = step["kind"] == StepKind.ACTION and not is_cleanup and step["role"] != CACHE_ROLE
        if not needs_undo:
            continue
        # "baseline" has the original state of each resource that could be read.
        is_readable = all(resource in step["baseline"] for resource in step["parts"])
        if is_readable:
            continue
        message = f"The state that “{step['name']}” would change could not be read."
        observations = draft.observations.get(step["position"], ())
        reasons = (entry.summary for _resource, entry in observations if entry.state is ObservedState.UNREADABLE)
        first_reason = next(reasons, "")
        return f"{message} {first_reason}".strip()
    return ""


@transaction.atomic
def _run(drill: Drill, proposal_input: ProposalInput, draft: PlanDraft) -> None:
    """Start the run under the pre-approval, unless the drill was closed or became blocked during planning."""
    drill = lifecycle.lock_drill(drill)
    schedule = get_schedules().get(drills=drill)
    if drill.state != DrillState.UNDER_WAY:
        return
    was_skipped = _skip_if_blocked(drill, schedule)
    if was_skipped:
        return
    try:
        with transaction.atomic():
            run = proposals.propose(proposal_input, draft)
            pre_approvals.grant_start(run, schedule.pre_approval)
    except ApplicationError as error:
        results.skip(drill, error.message)
