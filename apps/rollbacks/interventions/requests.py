"""Operator requests for a stuck step: retry it, skip it, mark it as done, or complete it manually.

Some need approval; `results.py` applies those once they are granted.
"""

from __future__ import annotations

from collections.abc import Sequence
from http import HTTPStatus
from typing import NamedTuple

from django.db import transaction
from django.urls import reverse

from apps.accounts.models import Person
from apps.accounts.permission_codes import OPERATE
from apps.approvals.break_glass.rule import may_reach, may_use
from apps.approvals.models import ApprovalRequest
from apps.approvals.outdated_requests import lock_rules_shared
from apps.approvals.requests import list_approval_blockers, request_approval, run_granted_handler
from apps.approvals.rules import PolicyDecision
from apps.core.exceptions import ApplicationError, InvalidInputError
from apps.rollbacks import causes, events, paused_runs, step_requests
from apps.rollbacks.emergency import describe_run
from apps.rollbacks.interventions import new_credentials, results, resume_point
from apps.rollbacks.interventions.results import RequestDetails, require_skippable, reset_for_retry, resume_run
from apps.rollbacks.lease.snapshot import is_unstarted
from apps.rollbacks.lifecycle import lock_step
from apps.rollbacks.models import Attempt, Rollback, Step
from apps.rollbacks.planning.approval_rules import (
    build_requests_for_terms,
    evaluate_for_run,
    get_second_operator_rule,
    get_start_rule,
)
from apps.rollbacks.planning.approved_plan import load_planned_steps
from apps.rollbacks.planning.formatting import as_sentence
from apps.rollbacks.planning.title import format_step_request_title
from apps.rollbacks.progress.pending_cleanup import is_abandoned
from apps.rollbacks.states import (
    FINAL_STATES,
    OPEN_ATTEMPT_STATES,
    STUCK_STEP_STATES,
    AttemptState,
    RollbackState,
    StepApprovalState,
    StepKind,
    StepState,
)
from apps.rollbacks.step_requests import ADOPT_KIND, RETRY_KIND, SKIP_KIND
from apps.rollbacks.transitions import record_run_event, transition_step
from rollback_portal.sdk.contract import IdempotencyClass

MAX_RULE_REASON_LENGTH = 300
TITLE_BY_KIND = {
    RETRY_KIND: "Resend step {position}: {name}",
    SKIP_KIND: "Skip step {position}: {name}",
    ADOPT_KIND: "Mark step {position} as done: {name}",
}
EVENT_BY_KIND = {
    RETRY_KIND: events.RESEND_REQUESTED,
    SKIP_KIND: events.SKIP_REQUESTED,
    ADOPT_KIND: events.ADOPTION_REQUESTED,
}


@transaction.atomic
def retry(
    rollback: Rollback, position: int, *, by: Person, reason: str, in_browser: bool = False
) -> ApprovalRequest | Step:
    """Retry the step at which a run has stopped, and return it. Raises `ApplicationError` if it cannot be retried.

    If the retry could apply a change twice, return an approval request for it instead. `in_browser` means that the
    user has just reauthenticated there, and so may accept new credentials with break-glass.
    """
    open_requests = step_requests.lock_open_requests(rollback, position)
    # Retrying also accepts any credentials that were replaced after planning.
    resumed_step = new_credentials.accept(
        rollback, position, by=by, reason=reason, open_requests=open_requests, in_browser=in_browser
    )
    if resumed_step:  # nothing else was blocking the step
        return resumed_step
    was_denied = Step.objects.filter(
        rollback=rollback, position=position, approval_state=StepApprovalState.REFUSED
    ).exists()
    if was_denied:
        return results.request_approval_again(rollback, position, by=by, reason=reason)
    if resume_point.awaits_resume_at(rollback, position):  # the run only needs to be resumed
        return resume_point.resume_from(rollback, position, by=by, reason=reason)

    step = _lock_stuck_step(rollback, position, by, reason)
    rollback = step.rollback  # the locked row
    if retry_may_duplicate(rollback, step):
        return _request_approval(RETRY_KIND, step, {"reason": reason}, by=by)
    reset_for_retry(step)
    record_run_event(events.RETRY_REQUESTED, rollback, by=by, position=position, reason=reason)
    step_requests.withdraw(open_requests, by=by, reason=f"step {position} is being retried")
    resume_run(rollback)
    return step


@transaction.atomic
def request_skip(
    rollback: Rollback, position: int, *, by: Person, reason: str, if_passing: bool = False
) -> ApprovalRequest:
    """Ask to skip a step, or to end a passing check early. `if_passing` allows only the latter."""
    step = _lock_stuck_step(rollback, position, by, reason, StepState.PENDING, StepState.RUNNING)
    require_skippable(step.rollback, step)
    if if_passing:
        results.require_passing(step)
    return _request_approval(SKIP_KIND, step, {"reason": reason, "is_early_end": step.can_end_early}, by=by)


@transaction.atomic
def request_adoption(
    rollback: Rollback, position: int, *, by: Person, reason: str, evidence: str, observations: Sequence[str] = ()
) -> ApprovalRequest | Step:
    """Mark a step as done. An automated step needs a second approver; a manual step is completed immediately.

    `observations` is the provider's current state (see `diagnosis.capture_evidence`), stored with the evidence.
    """
    is_manual = rollback.steps.filter(position=position, kind=StepKind.MANUAL).exists()
    # A manual step waits as RUNNING. Completing it follows the plan, so it needs no reason.
    step = _lock_stuck_step(rollback, position, by, None if is_manual else reason, StepState.RUNNING)
    needs_evidence = not is_manual or load_planned_steps(step.rollback)[position].spec["evidence"]
    if needs_evidence and not evidence.strip():
        raise InvalidInputError(
            "Enter evidence that the step completed, such as a link, a metric or an observation.", field="evidence"
        )
    if is_manual:
        return _complete_manual_step(step.rollback, step, by, reason, evidence)
    details: RequestDetails = {"reason": reason, "evidence": evidence, "seen": list(observations)}
    return _request_approval(ADOPT_KIND, step, details, by=by)


def evaluate_policy(rollback: Rollback, kind: str, position: int, requester: Person | None = None) -> PolicyDecision:
    """Return who must approve a request about a step.

    By default, a skip needs the approvers who started the run, as it changes the plan. Others need a second operator.
    """
    if kind == SKIP_KIND:
        return evaluate_for_run(rollback, kind, get_start_rule(rollback), requester=requester)
    return evaluate_for_run(rollback, kind, get_second_operator_rule(rollback), position, requester)


class RequestPreview(NamedTuple):
    unsaved_request: ApprovalRequest
    blocker: str  # why it would be refused, or ""


def preview_request(
    rollback: Rollback, position: int, policy_decision: PolicyDecision, requester: Person
) -> RequestPreview:
    """Check that an operator's request about a step could be granted: by other users, or by the operator alone."""
    (unsaved_request,) = build_requests_for_terms(rollback.environment, requester, [policy_decision.as_plan()])
    if policy_decision.needs_no_approval and not policy_decision.is_self_approval:  # no waiver covers these actions
        return RequestPreview(unsaved_request, "No role can approve this request. Assign an operator role to a user.")
    if policy_decision.is_self_approval:
        permission = may_reach(requester, describe_run(rollback, requester, position).reach)
        return RequestPreview(unsaved_request, permission.reason)
    (blocker,) = list_approval_blockers([unsaved_request], OPERATE, "request")
    if (
        blocker
        and requester.organisation.break_glass_allowed
        and may_use(requester, describe_run(rollback, requester, position))
    ):
        blocker = ""
    return RequestPreview(unsaved_request, blocker)


def retry_may_duplicate(rollback: Rollback, step: Step) -> bool:
    """Return True if a retry could apply the step's change twice."""
    if step.kind != StepKind.ACTION:
        return False
    if step.applied_at:  # the provider accepted the request, so a retry only verifies it
        return False
    spec = load_planned_steps(rollback)[step.position].spec
    if spec.get("safe_to_retry_manually"):
        return False
    is_safe_to_repeat = spec["idempotency_class"] != IdempotencyClass.UNREPEATABLE
    if is_safe_to_repeat:
        return False
    had_no_effect = all(_was_never_processed(attempt) for attempt in step.attempts.all())
    return not had_no_effect


def _was_never_processed(attempt: Attempt) -> bool:
    """Return True if the request was not sent, or was turned away before the provider or a runner acted on it.

    Other rejections do not qualify: a command that exits with an error, for example, may have done part of its work.
    """
    if attempt.is_partial:
        return False
    if is_unstarted(attempt):
        return True
    if attempt.state == AttemptState.REJECTED:
        # A fixable cause is a problem with credentials, permissions or a quota.
        return causes.is_fixable(attempt.cause) or attempt.status == HTTPStatus.TOO_MANY_REQUESTS
    return attempt.state == AttemptState.NOT_SENT


def _complete_manual_step(rollback: Rollback, step: Step, by: Person, reason: str, evidence: str) -> Step:
    """Mark a manual step as succeeded, withdraw its open approval requests and resume the run."""
    open_requests = step_requests.get_open_requests([step.pk])
    # A run's approval expires if the run waits too long. Completing a step resets that timer, unless it has run out.
    is_approval_valid = paused_runs.get_validity(rollback) is paused_runs.ApprovalValidity.VALID
    if is_approval_valid:
        paused_runs.renew_approval(rollback)
    transition_step(step, StepState.SUCCEEDED, message=f"{as_sentence(reason)} {evidence}".strip())
    record_run_event(
        events.MANUAL_STEP_COMPLETED,
        rollback,
        by=by,
        position=step.position,
        name=step.name,
        reason=as_sentence(reason.strip() or evidence),
        evidence=evidence,
    )
    step_requests.withdraw(open_requests, by=by, reason=f"step {step.position} was completed")
    resume_run(rollback)
    return step


def _lock_stuck_step(
    rollback: Rollback, position: int, by: Person, reason: str | None, *extra_states: StepState
) -> Step:
    """Lock the run and return the step, which must be failed, unknown or in one of `extra_states`.

    Raises `ApplicationError` if an operator cannot act on the step now.
    """
    step = lock_step(rollback, position, by=by, reason=reason)
    rollback = step.rollback
    if rollback.state in FINAL_STATES | {RollbackState.AWAITING_APPROVAL, RollbackState.CANCELLING}:
        raise ApplicationError(
            f"This action is not available for {rollback.reference} (status: {rollback.get_state_display().lower()}).",
            state=rollback.state,
        )
    if step.state not in {*STUCK_STEP_STATES, *extra_states}:
        raise ApplicationError(
            f"Step {position} does not need a decision (status: {step.get_state_display().lower()}).",
            state=step.state,
        )
    if is_abandoned(rollback, step):
        raise ApplicationError(
            f"{rollback.reference} is ending and will only run its undo and cleanup steps. Propose a new "
            "rollback to try again.",
            state=rollback.state,
        )
    if Attempt.objects.filter(rollback=rollback, state__in=sorted(OPEN_ATTEMPT_STATES)).exists():
        raise ApplicationError(
            "The outcome of an earlier request is still being checked. Try again when that check finishes.",
            state=rollback.state,
        )
    return step


def _request_approval(kind: str, step: Step, details: RequestDetails, *, by: Person) -> ApprovalRequest:
    """Create an approval request for an operator action, unless one of the same kind is already open."""
    rollback = step.rollback
    lock_rules_shared(rollback.organisation_id)
    policy_decision = evaluate_policy(rollback, kind, step.position, by)
    existing_request = step_requests.get_open_requests([step.pk]).filter(kind=kind).first()
    if existing_request:
        raise ApplicationError(
            f"{existing_request.requester.name} has already requested this. The request is awaiting approval.",
            code="already_asked",
            approval=str(existing_request.pk),
            state=rollback.state,
        )
    if blocker := preview_request(rollback, step.position, policy_decision, by).blocker:
        raise ApplicationError(blocker, code="nobody_else")
    base_content = {"kind": kind, "rollback": str(rollback.pk), "plan": rollback.plan_hash, "position": step.position}
    title = TITLE_BY_KIND[kind].format(position=step.position, name=step.name)
    if details.get("is_early_end"):
        title = f"End step {step.position} early: {step.name}"
    approval_request = request_approval(
        organisation=rollback.organisation,
        kind=kind,
        title=format_step_request_title(rollback, title),
        url=reverse("rollbacks:detail", args=[rollback.pk]),
        subject=step,
        requester=by,
        content={**base_content, **details},
        incident=rollback.incident,
        environment=rollback.environment,
        **policy_decision.as_request_kwargs(),
        rule_reason=as_sentence(details["reason"])[:MAX_RULE_REASON_LENGTH],
    )
    # The details are read back from this event on approval. "question" is the stored key for the request's ID.
    record_run_event(
        EVENT_BY_KIND[kind], rollback, by=by, position=step.position, **details, question=str(approval_request.pk)
    )
    if policy_decision.is_self_approval:
        run_granted_handler(approval_request, by)
    return approval_request
