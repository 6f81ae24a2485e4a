"""Drill schedules: requesting their pre-approval, revoking it, and the callbacks for its approval request."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from django.db import transaction

from apps.accounts.models import Person
from apps.accounts.permission_codes import PROPOSE
from apps.accounts.permissions import may
from apps.approvals.models import ApprovalRequest
from apps.approvals.outdated_requests import lock_rules_shared
from apps.approvals.requests import Fact, request_approval
from apps.approvals.rules import PolicyDecision
from apps.core.clock import database_now
from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.deployments.models import Environment
from apps.deployments.services import require_active
from apps.detection import pre_approvals
from apps.detection.models import PreApproval
from apps.drills.lifecycle import lock_playbook
from apps.drills.models import DrillSchedule, DrillScheduleQuerySet
from apps.drills.unattended import notifications, preconditions
from apps.incidents.permissions import may_declare
from apps.playbooks.library import get_definition
from apps.playbooks.models import Playbook, Revision
from apps.rollbacks.planning import DrillSteps, get_approval_blockers
from apps.timeline.audit_log import SYSTEM

APPROVAL_KIND = "drill.pre_approval"
MAX_DAYS = 92
MAX_START_DELAY = timedelta(hours=1)
MAX_BACKDATING = timedelta(minutes=5)  # "now" in a form is in the past by the time that it is submitted
INTERVAL_MARGIN = timedelta(hours=3)  # a late start and a daylight saving change can bring two drills closer


@dataclass(frozen=True)
class ScheduleTerms:
    """When the drills run. `days` limits the pre-approval of a recurring schedule, counted from now."""

    starts_at: datetime
    every_days: int | None = None
    days: int = MAX_DAYS

    @property
    def min_interval_minutes(self) -> int:
        """The shortest time between two starts, which Postgres enforces."""
        return (timedelta(days=self.every_days or 1) - INTERVAL_MARGIN) // timedelta(minutes=1)

    def get_expiry(self, now: datetime) -> datetime:
        """Return when the pre-approval expires."""
        return now + timedelta(days=self.days) if self.every_days else self.starts_at + MAX_START_DELAY

    def validate(self, now: datetime) -> None:
        """Raise `InvalidInputError` if the duration, the interval or the start time is out of range."""
        if not 1 <= self.days <= MAX_DAYS:
            raise InvalidInputError(f"Duration must be between 1 and {MAX_DAYS} days.", field="days")
        if self.every_days is not None and not 1 <= self.every_days <= self.days:
            raise InvalidInputError(f"Interval must be between 1 and {self.days} days.", field="every_days")
        earliest_start = now - MAX_BACKDATING
        expires_at = now + timedelta(days=self.days)
        if not earliest_start <= self.starts_at < expires_at:
            raise InvalidInputError(f"Select a time within the next {self.days} days.", field="starts_at")


def get_schedules() -> DrillScheduleQuerySet:
    """Return all schedules, with their pre-approval, playbook and environment loaded."""
    return DrillSchedule.objects.select_related(
        "playbook", "environment__service", "pre_approval__approval_request__requester", "pre_approval__revision"
    )


@transaction.atomic
def create(playbook: Playbook, environment: Environment, terms: ScheduleTerms, *, by: Person) -> DrillSchedule:
    """Schedule unattended drills of the published revision on behalf of `by`, and request their pre-approval.

    Raises `ForbiddenError`, `InvalidInputError`, or `ApplicationError` if the drill could not run unattended.
    """
    may_declare(by, environment).raise_if_denied()
    may(by, PROPOSE, environment).raise_if_denied()
    require_active(environment)
    playbook = lock_playbook(playbook)
    now = database_now()
    terms.validate(now)
    revision = _require_schedulable(playbook, environment)
    lock_rules_shared(playbook.organisation_id)  # the approval rules must not change until the request is stored
    policy_decision = _require_approvable(revision, environment, by)

    schedule = DrillSchedule(
        organisation_id=playbook.organisation_id,
        playbook=playbook,
        environment=environment,
        every_days=terms.every_days,
        next_run_at=terms.starts_at,
    )
    pre_approval = PreApproval(
        organisation_id=playbook.organisation_id,
        revision=revision,
        every_minutes=terms.min_interval_minutes,
        starts_at=terms.starts_at,
        until=terms.get_expiry(now),
        configuration_hash=pre_approvals.fetch_configuration_hash(environment),
    )
    # The votes apply to exactly this `content`: the playbook revision, the environment's configuration and the timing.
    pre_approval.approval_request = request_approval(
        organisation=by.organisation,
        kind=APPROVAL_KIND,
        requester=by,
        subject=schedule,
        environment=environment,
        title=f"Run unattended drills of “{playbook.name}” in {environment}"[:300],
        content={
            "kind": APPROVAL_KIND,
            "schedule": str(schedule.pk),
            "content": revision.content_hash,
            "configuration": pre_approval.configuration_hash,
            "starts_at": terms.starts_at.isoformat(),
            "every_days": terms.every_days,
            "until": pre_approval.until.isoformat(),
        },
        **pre_approvals.build_request_options(policy_decision),
    )
    pre_approval.save(force_insert=True)
    schedule.pre_approval = pre_approval
    schedule.save(force_insert=True)
    if policy_decision.is_self_approval:
        pre_approvals.on_granted(pre_approval.approval_request, by)
    return schedule


@transaction.atomic
def revoke(schedule: DrillSchedule, *, by: Person) -> None:
    """End the schedule and its pre-approval. A started drill continues. Idempotent. Raises `ForbiddenError`."""
    was_active = schedule.pre_approval.ended_at is None
    pre_approvals.end(schedule.pre_approval, by=by, reason="the drill schedule was revoked")
    if was_active and by != schedule.owner:
        notifications.notify_of_end(schedule, f"{by.name} revoked the pre-approval.")


def on_rejected(approval_request: ApprovalRequest, by: Person) -> None:
    """End the schedule whose pre-approval was rejected, and notify its owner."""
    pre_approvals.on_rejected(approval_request, by)
    notifications.notify_of_end(_get_for_request(approval_request), f"{by.name} rejected the pre-approval.")


def on_expired(approval_request: ApprovalRequest) -> None:
    """End the schedule whose pre-approval was not decided in time, and notify its owner."""
    pre_approvals.on_expired(approval_request)
    notifications.notify_of_end(_get_for_request(approval_request), "The approval request expired.")


def list_facts(approval_request: ApprovalRequest) -> Sequence[Fact]:
    """Return the facts shown to approvers."""
    schedule = _get_for_request(approval_request)
    pre_approval = schedule.pre_approval
    definition, omitted_steps = DrillSteps(schedule.environment).select(get_definition(pre_approval.revision))
    omissions = "; ".join(f"{step.name} ({step.reason})" for step in omitted_steps)
    return [
        Fact("First drill", f"{pre_approval.starts_at:%-d %B %Y, %H:%M} UTC", has_generated_times=True),
        Fact("Frequency", schedule.frequency),
        Fact("Effect", "Rolls back to the default target, then restores the release that was live."),
        Fact("Playbook version", f"Revision {pre_approval.revision.number} only"),
        Fact("Steps", "; ".join(step.name for step in definition.steps)),
        Fact("Omitted steps", omissions or "None"),
        *pre_approvals.list_command_facts(pre_approval, pre_approvals.fetch_configuration_hash(schedule.environment)),
        Fact("Expires", f"{pre_approval.until:%-d %B %Y, %H:%M} UTC, unless revoked earlier", has_generated_times=True),
        Fact(
            "Exceptions",
            "Ends if the playbook, the environment or its connections change. A drill is skipped during an incident, "
            "a freeze or another run.",
        ),
    ]


def _require_schedulable(playbook: Playbook, environment: Environment) -> Revision:
    """Return the published revision if it can be scheduled here, or raise `ApplicationError`.

    To make room for the new schedule, this also ends any existing one that can no longer start drills.
    """
    if playbook.published is None or playbook.retired_at:
        raise ApplicationError(f"“{playbook.name}” is unpublished or retired. No drill was scheduled.")
    if playbook.file_deleted_at:
        raise ApplicationError(f"“{playbook.name}” was deleted in Git. No drill was scheduled.")
    definition = get_definition(playbook.published)
    if reason := preconditions.get_production_blocker(definition, environment):
        raise ApplicationError(f"{reason} No drill was scheduled.", code="reaches_production")
    if reason := preconditions.get_playbook_blocker(definition, environment):
        raise ApplicationError(f"{reason} No drill was scheduled.", code="cannot_run_unattended")
    for existing in get_schedules().active().filter(playbook=playbook, environment=environment):
        blocker = preconditions.get_schedule_blocker(existing)  # such as an expired pre-approval
        if not blocker:
            raise ApplicationError(
                f"This playbook already has a drill schedule in {environment}. Revoke it first.",
                code="already_scheduled",
            )
        pre_approvals.end(existing.pre_approval, by=SYSTEM, reason="replaced by a new request")
    return playbook.published


def _require_approvable(revision: Revision, environment: Environment, requester: Person) -> PolicyDecision:
    """Return the approval policy for starting the drill, or raise `ApplicationError` if no one could approve it."""
    policy_decision = pre_approvals.evaluate_start_policy(revision, environment, preconditions.SEVERITY)
    blockers = get_approval_blockers(environment, requester, policy_decision, steps=())
    reason = blockers.start  # only the start needs approval, because unattended drills allow no step approvals
    if reason:
        raise ApplicationError(
            f"No drill was scheduled because no one could approve it. {reason} You can start an ad hoc drill instead.",
            code="nobody_can_approve",
        )
    return policy_decision


def _get_for_request(approval_request: ApprovalRequest) -> DrillSchedule:
    return get_schedules().get(pre_approval__approval_request=approval_request)
