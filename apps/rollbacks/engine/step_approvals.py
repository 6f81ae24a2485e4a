"""Requests approval right before a step that needs it. The run waits until it is granted.

Postgres enforces that nothing is sent for the step before then (`migrations/0002_promises.py`).
"""

from __future__ import annotations

from django.db import connection, transaction
from django.db.models import QuerySet
from django.urls import reverse

from apps.accounts.models import Person
from apps.approvals import requests
from apps.approvals.models import ApprovalRequest, ApprovalState
from apps.approvals.requests import Fact
from apps.core.clock import database_now
from apps.core.exceptions import ApplicationError
from apps.core.periodic_tasks import periodic_task
from apps.core.task_isolation import process_each
from apps.playbooks.definition import EffectKind
from apps.rollbacks import events, paused_runs, wake
from apps.rollbacks.engine import run_end
from apps.rollbacks.lease.leased_run import LeasedRun
from apps.rollbacks.lifecycle import lock_requested_step
from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.outcomes.commits.builds import get_build_details
from apps.rollbacks.outcomes.effects import get_planned_effects
from apps.rollbacks.outcomes.step_outcomes import format_ranges, summarise_outcomes
from apps.rollbacks.planning.approval_rules import get_approval_kind
from apps.rollbacks.planning.approved_plan import load_planned_steps
from apps.rollbacks.planning.formatting import (
    as_sentence,
    describe_step,
    get_executor_name,
    is_irreversible,
    list_step_losses,
)
from apps.rollbacks.planning.plan_types import StepSpec
from apps.rollbacks.planning.title import format_step_request_title
from apps.rollbacks.states import ACTIVE_STATES, RollbackState, StepApprovalState, StepKind, StepState
from apps.rollbacks.step_requests import ENDING_RUN_STATES
from apps.rollbacks.transitions import record_run_event
from apps.timeline.audit import update
from apps.timeline.audit_log import SYSTEM, System

UNGRANTED_STATES = frozenset({ApprovalState.REJECTED, ApprovalState.EXPIRED, ApprovalState.VOID})


def request_approval(leased_run: LeasedRun, position: int) -> None:
    """Request approval for the current step, once. Does nothing if the run was stopped concurrently."""
    with leased_run.fenced() as run:  # locks the run, and raises if another worker has taken it over
        step = leased_run.steps[position]
        is_stopping = run.state != RollbackState.RUNNING or run.pause_requested or run.cancel_requested
        needs_request = step.approval_state == StepApprovalState.NEEDED
        if is_stopping or not needs_request:
            return
        step.approval_request = _create_request(run, step, leased_run.planned_steps[position].spec)
        step.approval_state = StepApprovalState.ASKED
        update(step, ("approval_state", "approval_request"))
        record_run_event(
            events.STEP_APPROVAL_REQUESTED,
            run,
            by=SYSTEM,
            position=position,
            name=step.name,
            question=str(step.approval_request.pk),  # the event's stored key for the approval request
        )


def grant(approval_request: ApprovalRequest, by: Person | System) -> None:
    """Allow the step to start now that it is approved. Raises `ApplicationError` if the run has moved on."""
    step = lock_requested_step(approval_request)
    rollback = step.rollback
    if (
        rollback.state in ENDING_RUN_STATES
        or step.state != StepState.PENDING
        or step.approval_request_id != approval_request.pk
    ):
        raise ApplicationError(
            f"This approval request no longer applies to {rollback.reference}. Nothing was changed. Reload the page.",
            state=rollback.state,
        )
    # The run as a whole has a separate approval, which can expire while the step waits. Extend it only if the run has
    # already changed something. Otherwise approving one step could start a run whose approval has expired.
    if paused_runs.has_made_changes(rollback):
        paused_runs.renew_approval(rollback)
    step.approval_state = StepApprovalState.GRANTED
    step.message = ""
    step.save(update_fields=["approval_state", "message"])
    record_run_event(
        events.STEP_APPROVED, rollback, by=by, position=step.position, name=step.name, question=str(approval_request.pk)
    )
    _wake_now(rollback)


def reject(approval_request: ApprovalRequest, by: Person) -> None:
    """Stop before the step because an approver rejected it. An operator decides how to continue."""
    note = approval_request.votes.filter(decision="reject").values_list("note", flat=True).first() or ""
    _mark_not_approved(approval_request, by, f"Rejected by {by.name}: “{note}”" if note else f"Rejected by {by.name}.")


def expire(approval_request: ApprovalRequest) -> None:
    """Stop before the step because its approval request expired."""
    _mark_not_approved(approval_request, SYSTEM, "The approval request expired.")


def get_withdrawn_steps() -> QuerySet[Step]:
    """Return the steps that wait for an approval request that was closed without approval."""
    return Step.objects.filter(
        approval_state=StepApprovalState.ASKED,
        state=StepState.PENDING,
        rollback__state__in=sorted(ACTIVE_STATES - ENDING_RUN_STATES),
        approval_request__state__in=sorted(UNGRANTED_STATES),
    )


@periodic_task("fail steps with withdrawn approvals", interval_seconds=3, due=[get_withdrawn_steps])
def stop_withdrawn_steps() -> int:
    """Stop runs whose step approval request was closed from outside the run. Idempotent; returns the count."""
    return len(process_each(get_withdrawn_steps().select_related("approval_request"), _stop_withdrawn_step))


@transaction.atomic
def _stop_withdrawn_step(step: Step) -> None:
    assert step.approval_request is not None  # filtered by the request's state
    _mark_not_approved(step.approval_request, SYSTEM, "The approval request was withdrawn.")


def get_approval_facts(approval_request: ApprovalRequest) -> list[Fact]:
    """Return the facts shown to approvers: what the step does, what is done, and what each decision leads to."""
    step = Step.objects.select_related("rollback__plan").get(pk=approval_request.subject_id)
    steps = list(step.rollback.steps.prefetch_related("attempts"))
    spec = load_planned_steps(step.rollback)[step.position].spec
    facts = []
    if step.kind != StepKind.GATE:  # a gate only waits for approval
        facts.append(Fact("Action", f"{get_executor_name(spec)}: {describe_step(spec)}"))
    if undo := spec.get("undo"):
        facts.append(Fact("Undo", undo))
    applied_positions_text = format_ranges(summarise_outcomes(steps).applied)  # a number, or ranges
    noun = "Step" if applied_positions_text.isdigit() else "Steps"
    facts.append(Fact("Completed steps", f"{noun} {applied_positions_text}" if applied_positions_text else "None"))
    completed_actions = [
        other for other in steps if other.kind == StepKind.ACTION and other.state == StepState.SUCCEEDED
    ]
    details = get_build_details(step.rollback) if get_planned_effects(step.rollback).find(EffectKind.BUILD) else None
    if details:
        facts.append(Fact("Changes", details.summary))
    elif completed_actions and completed_actions[-1].message:
        facts.append(Fact("Last result", completed_actions[-1].message))
    return [
        *facts,
        Fact("If you approve", "The run continues immediately."),
        Fact("If you reject", "This step does not run, and an operator decides how to proceed."),
    ]


def _create_request(run: Rollback, step: Step, spec: StepSpec) -> ApprovalRequest:
    """Create the step's approval request from the requirement stored in the approved plan."""
    requirement = spec["approvals"]
    return requests.request_approval(
        organisation=run.organisation,
        kind=get_approval_kind(step.kind),
        title=format_step_request_title(run, f"{run.reference}, step {step.position}: {step.name}"),
        url=reverse("rollbacks:detail", args=[run.pk]),
        subject=step,
        requester=run.requester,
        by=SYSTEM if run.approval_request.is_automatic else None,
        content=_get_request_content(run, step.position),
        rule=requirement,
        waits=True,  # under self-approval, a person still decides when the run continues
        due_minutes=requirement["due_minutes"],
        expires_minutes=requirement["expires_minutes"],
        escalation_policy=requirement["ladder"],  # "ladder", "right" and "because" are the stored plan's legacy keys
        required_permission=requirement["right"],
        incident=run.incident,
        environment=run.environment,
        losses=list_step_losses(spec),
        risks=spec.get("risks", ()),
        confirmation_text=run.service.slug if is_irreversible(spec) else "",
        rule_reason=requirement["because"][:300],
        request_reason=run.approval_request.request_reason,
    )


def _get_request_content(run: Rollback, position: int) -> bytes:
    """Return the content that Postgres will compare: the run, plan hash, position and step digest."""
    with connection.cursor() as cursor:
        cursor.execute("SELECT step_content(%s, %s, %s)", [run.organisation_id, run.pk, position])
        return str(cursor.fetchone()[0]).encode()


def _mark_not_approved(approval_request: ApprovalRequest, by: Person | System, explanation: str) -> None:
    """Record that the step was not approved and escalate to an operator. Ignores outdated approval requests."""
    step = lock_requested_step(approval_request)
    rollback = step.rollback
    is_current_request = (
        step.approval_state == StepApprovalState.ASKED and step.approval_request_id == approval_request.pk
    )
    if not is_current_request or step.state != StepState.PENDING or rollback.state in ENDING_RUN_STATES:
        return
    reason = f"Step {step.position} was not approved. {as_sentence(explanation)}"
    step.approval_state = StepApprovalState.REFUSED
    step.message = reason
    step.save(update_fields=["approval_state", "message"])
    record_run_event(events.STEP_NOT_APPROVED, rollback, by=by, position=step.position, name=step.name, reason=reason)
    if rollback.state == RollbackState.RUNNING:
        run_end.mark_needs_operator(rollback, step, reason)
    _wake_now(rollback)


def _wake_now(rollback: Rollback) -> None:
    rollback.wake_at = database_now()
    rollback.save(update_fields=["wake_at"])
    wake.wake_on_commit(rollback)
