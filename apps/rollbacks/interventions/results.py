"""Applies operator requests for a stuck step once they are approved: skip, mark as done, or resend."""

from __future__ import annotations

from typing import NotRequired, TypedDict

from django.db import transaction

from apps.accounts.models import Person
from apps.approvals.models import ApprovalRequest
from apps.approvals.requests import Fact
from apps.core.clock import database_now
from apps.core.exceptions import ApplicationError
from apps.rollbacks import events, paused_runs, wake
from apps.rollbacks.lifecycle import lock_requested_step, lock_step, pause_for_expiry
from apps.rollbacks.models import Attempt, Rollback, Step
from apps.rollbacks.planning.approved_plan import load_planned_steps
from apps.rollbacks.planning.formatting import as_sentence
from apps.rollbacks.progress.pending_cleanup import get_required_cleanup
from apps.rollbacks.progress.steps import format_with_versions
from apps.rollbacks.states import (
    APPLIED_STATES,
    OPEN_ATTEMPT_STATES,
    STUCK_STEP_STATES,
    RollbackState,
    StepApprovalState,
    StepKind,
    StepState,
)
from apps.rollbacks.step_requests import ENDING_RUN_STATES, is_early_end
from apps.rollbacks.transitions import record_run_event, transition_run, transition_step
from apps.timeline.audit_log import System
from apps.timeline.models import Event

REQUEST_EVENT_KINDS = (events.SKIP_REQUESTED.name, events.ADOPTION_REQUESTED.name, events.RESEND_REQUESTED.name)


class RequestDetails(TypedDict):
    """What an operator submitted with a request. Only a request to mark a step as done has evidence."""

    reason: str
    evidence: NotRequired[str]
    seen: NotRequired[list[str]]  # the provider's state at that time
    is_early_end: NotRequired[bool]


def skip(approval_request: ApprovalRequest, by: Person | System) -> None:
    """Skip the step once the request is approved."""
    step = _lock_request_subject(approval_request, STUCK_STEP_STATES | {StepState.PENDING, StepState.RUNNING})
    rollback = step.rollback
    details = _get_request_details(approval_request)
    require_skippable(rollback, step)
    reason = as_sentence(details["reason"])
    ends_early = is_early_end(approval_request, step)
    if ends_early:
        require_passing(step)
    elif step.hold_progress:  # a failed check must not appear to have ended early
        step.hold_progress = None
        step.save(update_fields=["hold_progress"])
    # Resuming would apply `on_failure` to an earlier step that has failed, and that still awaits a decision.
    is_later_step = step.state == StepState.PENDING and not is_approval_denied(step)
    keeps_waiting = (
        is_later_step
        and rollback.state == RollbackState.NEEDS_OPERATOR
        and any(other.state == StepState.FAILED and not other.is_finished for other in rollback.steps.all())
    )
    transition_step(step, StepState.SKIPPED, message=reason)
    if ends_early:
        reason = f"Monitoring ended early: {reason}"
    record_run_event(events.SKIPPED, rollback, by=by, position=step.position, name=step.name, reason=reason)
    if not keeps_waiting:
        resume_run(rollback)


def adopt(approval_request: ApprovalRequest, by: Person | System) -> None:
    """Apply an approved request to mark a stuck step as done. The portal records the evidence without verifying it."""
    step = _lock_request_subject(approval_request, STUCK_STEP_STATES)
    rollback = step.rollback
    details = _get_request_details(approval_request)
    attestation = f"{as_sentence(details['reason'])} Evidence: {as_sentence(details['evidence'])}"
    transition_step(step, StepState.SUCCEEDED, message=f"Marked as done without verification: {attestation}")
    record_run_event(
        events.ADOPTED,
        rollback,
        by=by,
        position=step.position,
        name=step.name,
        reason=attestation,
        seen=details.get("seen", []),  # the provider's state when this was requested
    )
    resume_run(rollback)


def resend(approval_request: ApprovalRequest, by: Person | System) -> None:
    """Apply an approved request to retry a stuck step, although its change may already have taken effect.

    This only resets the step and wakes the run. A worker then sends the request again.
    """
    step = _lock_request_subject(approval_request, STUCK_STEP_STATES)
    rollback = step.rollback
    details = _get_request_details(approval_request)
    reset_for_retry(step)
    record_run_event(
        events.RESEND_APPROVED, rollback, by=by, position=step.position, reason=as_sentence(details["reason"])
    )
    resume_run(rollback)


def get_approval_facts(approval_request: ApprovalRequest) -> list[Fact]:
    """Return the facts shown to approvers: the reason, the evidence and the provider's readings."""
    details = _get_request_details(approval_request)
    step = Step.objects.select_related("rollback__environment").filter(pk=approval_request.subject_id).first()
    request_facts = []
    if details.get("reason"):
        request_facts.append(Fact("Reason", as_sentence(details["reason"])))
    if details.get("evidence"):
        request_facts.append(Fact("Evidence", as_sentence(details["evidence"])))
    provider_readings = details.get("seen", [])
    request_facts += [Fact("State when requested", reading) for reading in provider_readings]
    if step and is_early_end(approval_request, step):
        return [*request_facts, Fact("If you approve", "Monitoring ends now, and the run continues.")]
    if step and step.message and (step.state in STUCK_STEP_STATES or is_approval_denied(step)):
        request_facts.append(Fact("Error", format_with_versions(step.message, step.rollback), has_generated_times=True))
    return [*request_facts, Fact("If you approve", CONSEQUENCE_MESSAGES[approval_request.kind])]


CONSEQUENCE_MESSAGES = {
    "rollback.skip": "The run continues without this step, and its changes are not applied.",
    "rollback.adopt": "The run continues, and the step is recorded as unverified.",
    "rollback.retry": "The request is resent. Anything that an earlier attempt changed may be applied twice.",
}


def require_passing(step: Step) -> None:
    """Raise `ApplicationError` if ending the step's monitoring would skip a check that is not passing."""
    if not step.can_end_early:
        raise ApplicationError(
            f"Step {step.position} is no longer passing, so it was not ended early. To continue anyway, skip it.",
            state=step.state,
        )


def require_skippable(rollback: Rollback, step: Step) -> None:
    """Raise `ApplicationError` for an approval step, a step in progress, or a cleanup step that is still needed."""
    if step.kind == StepKind.GATE:
        raise ApplicationError("Approval steps cannot be skipped. Request approval again instead.", code="gate")
    if reason := get_dependency_reason(rollback, step):
        raise ApplicationError(reason, code="step_required", state=rollback.state)
    is_waiting_for_person = step.kind == StepKind.MANUAL
    is_in_soak_period = bool(step.hold_progress)  # a check that has passed, and must now keep passing for a while
    is_safe_to_interrupt = is_waiting_for_person or is_in_soak_period
    if step.state == StepState.RUNNING and not is_safe_to_interrupt:
        raise ApplicationError(
            f"Step {step.position} is in progress. Nothing was changed. Wait for the step to finish.", state=step.state
        )
    if toggle_name := get_required_cleanup(rollback, step):  # such as a maintenance page that may still be on
        raise ApplicationError(
            f"Step {step.position} disables “{toggle_name}” and cannot be skipped. If that is already "
            "disabled, mark the step as done and provide evidence.",
            code="still_on",
            state=rollback.state,
        )


def get_dependency_reason(rollback: Rollback, step: Step) -> str:
    """Return why a manual step, such as a safety copy, cannot be skipped, or ""."""
    if step.kind == StepKind.MANUAL and (
        position := load_planned_steps(rollback)[step.position].spec.get("required_by")
    ):
        return f"Step {position} relies on this step, so it cannot be skipped. Complete it, or cancel the run."
    return ""


def reset_for_retry(step: Step) -> None:
    """Reset the step's attempt budget and move it back to running."""
    reset_attempt_budget(step)
    if step.kind == StepKind.CHECK:  # restart its timeout, and the period for which it must keep passing
        step.started_at = None
        step.hold_progress = None
        step.save(update_fields=["started_at", "hold_progress"])
    if step.state != StepState.RUNNING:
        transition_step(step, StepState.RUNNING, message="")


def reset_attempt_budget(step: Step) -> None:
    """Record the current attempt numbers, so that only later attempts count towards `max_attempts`."""
    attempts = step.attempts.order_by("number").values_list("kind", "part", "number")
    # Attempts count separately for each kind (apply or undo) and part (item acted on). The last, highest number wins.
    step.reviewed_attempts = {f"{kind}:{part}": number for kind, part, number in attempts}
    step.last_reviewed_attempt = max(step.reviewed_attempts.values(), default=0)  # the highest for the whole step
    step.save(update_fields=["reviewed_attempts", "last_reviewed_attempt"])


def resume_run(rollback: Rollback) -> None:
    """Hand the run back to the workers after an operator's decision."""
    if paused_runs.get_validity(rollback) is paused_runs.ApprovalValidity.EXPIRED:
        # The run must not continue on an expired approval. It is still woken, because a worker applies the pause.
        pause_for_expiry(rollback)
    rollback.wake_at = database_now()
    rollback.save(update_fields=["wake_at"])
    if rollback.state == RollbackState.NEEDS_OPERATOR:
        transition_run(rollback, RollbackState.CANCELLING if rollback.cancel_requested else RollbackState.RUNNING)
    wake.wake_on_commit(rollback)


def _lock_request_subject(approval_request: ApprovalRequest, allowed_states: frozenset[str]) -> Step:
    """Lock the run and return the step that the request is about. Raises `ApplicationError` if it no longer applies."""
    step = lock_requested_step(approval_request)
    rollback = step.rollback
    if rollback.state in ENDING_RUN_STATES:
        raise ApplicationError(
            f"This request no longer applies to {rollback.reference} (status: {rollback.get_state_display().lower()}).",
            state=rollback.state,
        )
    has_unsettled_attempt = Attempt.objects.filter(rollback=rollback, state__in=sorted(OPEN_ATTEMPT_STATES)).exists()
    if step.state not in allowed_states or has_unsettled_attempt:
        state_label = "checking outcome" if has_unsettled_attempt else step.get_state_display().lower()
        raise ApplicationError(
            f"Step {step.position} has changed (status: {state_label}). Nothing was changed. Reload the page.",
            state=step.state,
        )
    return step


def _get_request_details(approval_request: ApprovalRequest) -> RequestDetails:
    """Return the details that were recorded in the audit log when approval was requested."""
    event = Event.objects.filter(
        organisation_id=approval_request.organisation_id,
        subject_kind="rollback",
        kind__in=REQUEST_EVENT_KINDS,
        details__question=str(approval_request.pk),  # "question" is the stored key for an approval request
    ).first()
    if event is None:
        return {"reason": approval_request.rule_reason, "evidence": ""}
    return {
        "reason": event.details.get("reason", ""),
        "evidence": event.details.get("evidence", ""),
        "seen": event.details.get("seen", []),  # the provider's state at that time
    }


def is_approval_denied(step: Step) -> bool:
    """Return True if the step is pending because its approval was not granted."""
    return step.state == StepState.PENDING and step.approval_state == StepApprovalState.REFUSED


@transaction.atomic
def request_approval_again(rollback: Rollback, position: int, *, by: Person, reason: str) -> Step:
    """Have the engine create a new approval request for the step. Raises `ApplicationError`."""
    step = _lock_unapproved_step(rollback, position, by, reason)
    rollback = step.rollback
    step.approval_state = StepApprovalState.NEEDED
    step.message = ""
    step.save(update_fields=["approval_state", "message"])
    record_run_event(events.STEP_APPROVAL_REQUESTED_AGAIN, rollback, by=by, position=position, reason=reason.strip())
    resume_run(rollback)
    return step


@transaction.atomic
def undo_completed_steps(rollback: Rollback, position: int, *, by: Person, reason: str) -> Rollback:
    """Abandon a run whose step at `position` was denied approval: undo its steps, last first, and end as failed.

    Raises `ApplicationError` if no completed step can be undone.
    """
    rollback = _lock_unapproved_step(rollback, position, by, reason).rollback
    if not list_undoable_positions(rollback):
        raise ApplicationError(
            "This plan cannot undo any of the completed steps. Cancel the run instead.", state=rollback.state
        )
    rollback.compensating = True
    rollback.save(update_fields=["compensating"])
    record_run_event(events.UNDO_REQUESTED, rollback, by=by, position=position, reason=reason.strip())
    resume_run(rollback)
    return rollback


def list_undoable_positions(rollback: Rollback) -> list[int]:
    """Return the positions of applied steps that the approved plan can undo, last first."""
    planned_steps = load_planned_steps(rollback)
    applied_steps = rollback.steps.filter(
        compensated=False, attempts__kind="apply", attempts__state__in=sorted(APPLIED_STATES)
    )
    positions = applied_steps.order_by("-position").values_list("position", flat=True).distinct()
    return [position for position in positions if planned_steps[position].spec.get("compensation")]


def _lock_unapproved_step(rollback: Rollback, position: int, by: Person, reason: str) -> Step:
    """Lock the run and return the step, which must have stopped the run by being denied approval."""
    step = lock_step(rollback, position, by=by, reason=reason)
    locked_run = step.rollback
    is_waiting_for_operator = locked_run.state == RollbackState.NEEDS_OPERATOR
    if not is_waiting_for_operator or not is_approval_denied(step):
        raise ApplicationError(
            f"Step {position} of {locked_run.reference} is not waiting for this decision. Nothing was changed.",
            state=locked_run.state,
        )
    return step
