"""Expiry of a run's approval while it waits.

The Postgres function `approval_validity` holds the rule, and `gate_intent` applies it to every intent. A run whose
intent is rejected pauses. This module reads the result, and renews an approval.

Time spent paused, waiting for an operator or blocked by a freeze counts as waiting. The trigger `track_wait` adds it
up, and each attempt resets it.
"""

from __future__ import annotations

from datetime import timedelta
from enum import StrEnum

from django.db import connection
from django.db.models import QuerySet
from django.db.models.functions import Now
from django.urls import reverse

from apps.accounts.models import Person
from apps.accounts.permissions import list_roles_with_permission
from apps.approvals.break_glass.rule import may_use
from apps.approvals.models import ApprovalRequest
from apps.approvals.outdated_requests import lock_rules_shared
from apps.approvals.requests import Fact, request_approval
from apps.approvals.rules import SubjectPolicy, describe_waiting_period, find_recent_removal, get_approvers
from apps.core.clock import database_now
from apps.rollbacks import step_requests
from apps.rollbacks.emergency import describe_run
from apps.rollbacks.models import Attempt, Rollback, Step
from apps.rollbacks.planning.approval_rules import DUE_MINUTES, DefaultRule, evaluate_for_run, list_operator_roles
from apps.rollbacks.planning.formatting import as_sentence
from apps.rollbacks.planning.title import format_step_request_title
from apps.rollbacks.states import RollbackState, StepKind
from apps.rollbacks.step_requests import RESUME_KIND

RESUME_RULE_NAME = "Resume after a long pause"
MAX_RULE_REASON_LENGTH = 300


class ApprovalValidity(StrEnum):
    """Whether a run may still send requests under its approval."""

    VALID = "valid"
    EXPIRED = "expired"  # nothing was sent, so the run must be proposed and approved again
    NEEDS_RENEWAL = "needs_renewal"  # the run has begun, so one more approver may resume it


PAUSE_REASONS = {
    ApprovalValidity.VALID: "",
    ApprovalValidity.EXPIRED: "The approval expired before any request was sent. A new approval is required.",
    ApprovalValidity.NEEDS_RENEWAL: "The approval expired while the run was waiting. Resume it to request approval.",
}


def get_validity(rollback: Rollback) -> ApprovalValidity:
    """Return the validity of an approved run's approval, as stored and at the database time. One query."""
    with connection.cursor() as cursor:
        cursor.execute("SELECT approval_validity(r) FROM rollbacks_rollback r WHERE r.id = %s", [rollback.pk])
        return ApprovalValidity(cursor.fetchone()[0])


def is_approval_expired(rollback: Rollback) -> bool:
    """Return True if a paused run has done nothing and its approval has expired, so it must be replanned."""
    is_paused = rollback.pause_requested and rollback.finished_at is None
    return is_paused and get_validity(rollback) is ApprovalValidity.EXPIRED


def start_wait(rollback: Rollback) -> None:
    """Start counting a wait that does not change the run's state. The next attempt ends it."""
    Rollback.objects.filter(pk=rollback.pk, paused_at=None).update(paused_at=Now())


def renew_approval(rollback: Rollback) -> None:
    """Restart the approval's validity period and reset the run's accumulated wait time. The caller locks the run."""
    rollback.approval_renewed_at = database_now()
    is_waiting = rollback.pause_requested or rollback.state == RollbackState.NEEDS_OPERATOR
    rollback.paused_at = rollback.approval_renewed_at if is_waiting else None
    rollback.wait_duration = timedelta(0)
    rollback.save(update_fields=["approval_renewed_at", "paused_at", "wait_duration"])


def needs_resume_request(rollback: Rollback, *, by: Person) -> bool:
    """Return whether resuming needs a request: another user could approve, or break-glass replaces one who left."""
    if get_approvers(rollback.organisation_id, _get_approver_roles(rollback)).exclude(pk=by.pk).exists():
        return True
    action = describe_run(rollback, by, _get_next_step(rollback).position)
    return find_recent_removal(by) is not None and bool(may_use(by, action))


def get_resume_blocker(rollback: Rollback, person: Person) -> str:
    """Return why the waiting period after a removal stops the person from resuming the run, or ""."""
    notice = describe_waiting_period(person) if rollback.pause_requested else ""
    if not notice or get_validity(rollback) is not ApprovalValidity.NEEDS_RENEWAL:
        return ""
    return "" if needs_resume_request(rollback, by=person) else f"Resuming needs another approval. {notice}"


def request_resume_approval(rollback: Rollback, *, by: Person, reason: str) -> ApprovalRequest:
    """Request approval to resume a run whose approval has expired, or return the request that is already open.

    It needs at least one vote from someone, other than `by`, who could have approved starting the run.
    """
    step = _get_next_step(rollback)
    if existing_request := get_open_resume_requests(rollback).first():
        return existing_request

    approver_roles = _get_approver_roles(rollback)
    one_approver = SubjectPolicy(
        RESUME_RULE_NAME,
        {"any_of": approver_roles or list_operator_roles(rollback), "needed": 1},
        DUE_MINUTES,
        floor=True,  # the organisation's approval rules may require more, but not less
    )
    lock_rules_shared(rollback.organisation_id)  # blocks changes to those rules until commit
    default_rule = DefaultRule(one_approver, rollback.approval_request.required_permission)
    policy_decision = evaluate_for_run(rollback, RESUME_KIND, default_rule, requester=by)
    return request_approval(
        organisation=rollback.organisation,
        kind=RESUME_KIND,
        title=format_step_request_title(rollback, f"Resume {rollback.reference}: {step.name}"),
        url=reverse("rollbacks:detail", args=[rollback.pk]),
        subject=step,
        requester=by,
        incident=rollback.incident,
        content={
            "kind": RESUME_KIND,
            "rollback": str(rollback.pk),
            "plan": rollback.plan_hash,
            "position": step.position,
        },
        environment=rollback.environment,
        rule_reason=as_sentence(reason)[:MAX_RULE_REASON_LENGTH],
        **policy_decision.as_request_kwargs(),
    )


def get_open_resume_requests(rollback: Rollback) -> QuerySet[ApprovalRequest]:
    return step_requests.get_open_requests(rollback.steps.values_list("pk", flat=True)).filter(kind=RESUME_KIND)


def get_approval_facts(approval_request: ApprovalRequest) -> list[Fact]:
    return [
        Fact("Reason", approval_request.rule_reason),
        Fact("If you approve", "The run resumes at this step after checking the current state."),
        Fact("Approval trigger", "The approval expired while the run was waiting."),
    ]


def has_made_changes(rollback: Rollback) -> bool:
    """Return True if the run has made an attempt or a manual step was completed."""
    completed_manual_steps = Step.objects.filter(rollback=rollback, kind=StepKind.MANUAL, state="succeeded")
    return Attempt.objects.filter(rollback=rollback).exists() or completed_manual_steps.exists()


def _get_approver_roles(rollback: Rollback) -> list[str]:
    """Return the slugs of the roles that may approve starting this run."""
    permission_code = rollback.approval_request.required_permission
    roles = list_roles_with_permission(rollback.organisation_id, permission_code, rollback)
    return sorted(role.slug for role in roles)


def _get_next_step(rollback: Rollback) -> Step:
    steps = list(rollback.steps.order_by("position"))
    return next((step for step in steps if not step.is_finished), steps[-1])
