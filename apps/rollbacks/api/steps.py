"""REST API for a single step: its diagnosis, live provider readings and operator actions."""

from __future__ import annotations

from collections.abc import Callable

from ninja import Field, Router, Status

from apps.approvals.models import ApprovalRequest
from apps.core.exceptions import NotFoundError
from apps.rollbacks import permissions
from apps.rollbacks.api.rollbacks import build_response, find_internal_rollback, find_rollback_for_write
from apps.rollbacks.api.schemas.rollbacks import RollbackResponse
from apps.rollbacks.api.schemas.steps import (
    StepDiagnosisResponse,
    StepFinding,
    StepOperatorOption,
    StepReading,
    StepReadingsResponse,
    StepRunnerJob,
)
from apps.rollbacks.interventions import diagnosis, requests, results
from apps.rollbacks.interventions.manual_fallback import get_manual_fallback
from apps.rollbacks.interventions.options import list_options, needs_decision
from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.planning.plan_types import load_plan
from apps.rollbacks.planning.replaced_credentials import find_replacement
from apps.rollbacks.progress.runner_jobs import load_step_jobs
from apps.rollbacks.states import StepState
from apps.web import rest_api
from apps.web.requests import Request

router = Router(tags=["rollbacks"], by_alias=True)


class StepAction(rest_api.Body):
    """The reason for the action and its supporting evidence."""

    reason: str = Field("", max_length=1000)
    evidence: str = Field("", max_length=2000)


@router.get(
    "/rollbacks/{id}/steps/{position}", response=StepDiagnosisResponse, summary="Get a step's diagnosis and options"
)
def get_step(request: Request, id: str, position: str) -> StepDiagnosisResponse:
    """`choices` lists the token owner's options, including unavailable ones. Makes no provider calls."""
    rollback = find_internal_rollback(request, id)
    step = _get_step(rollback, position)
    choices = [] if request.person is None else list_options(rollback, step, request.person, in_browser=False)
    plan = load_plan(rollback)
    manual_fallback = get_manual_fallback(rollback, step, request.person) if request.person else ""
    jobs = load_step_jobs(plan, [step]).get(step.position)
    summaries = jobs.summaries if jobs else []
    may_propose = bool(summaries and permissions.may_propose(request.actor, rollback))
    return StepDiagnosisResponse(
        position=step.position,
        state=StepState(step.state),
        needs_operator=needs_decision(rollback, step),
        findings=[StepFinding.model_validate(finding) for finding in diagnosis.list_findings(rollback, step)],
        readings=[StepReading.model_validate(reading) for reading in diagnosis.list_stored_readings(rollback, step)],
        instructions=plan["steps"][step.position - 1].get("instructions", manual_fallback),
        choices=[StepOperatorOption.model_validate(choice) for choice in choices],
        runner_jobs=[StepRunnerJob.from_summary(summary, may_propose=may_propose) for summary in summaries],
    )


@router.post(
    "/rollbacks/{id}/steps/{position}/state-checks",
    response={201: StepReadingsResponse},
    summary="Check a step's current state",
)
@rest_api.idempotent_after_reading
def create_state_check(request: Request, id: str, position: str) -> Callable[[], Status[StepReadingsResponse]]:
    """Reads the provider or the checked URL once. Changes nothing and is safe to repeat."""
    rest_api.require_scope(request, rest_api.WRITE)
    rollback = find_internal_rollback(request, id)
    step = _get_step(rollback, position)
    readings = [StepReading.model_validate(reading) for reading in diagnosis.fetch_readings(rollback, step)]
    # The decorator runs the provider read above outside a transaction, and expects a callable for the response.
    return lambda: Status(201, StepReadingsResponse(items=readings))


@router.post("/rollbacks/{id}/steps/{position}/retry", response={202: RollbackResponse}, summary="Retry a step")
@rest_api.idempotent
def create_retry(request: Request, id: str, position: str, body: StepAction) -> Status[RollbackResponse]:
    """Checks the provider's state before sending anything. `approval` is included if a second user must approve.

    Continuing with credentials that were replaced after planning requires the `approve` scope.
    """
    rollback = find_rollback_for_write(request, id)
    step_position = _parse_position(position)
    if find_replacement(rollback, step_position):  # the step's credentials were replaced
        rest_api.require_scope(request, rest_api.APPROVE)
    outcome = requests.retry(rollback, step_position, by=rest_api.require_person(request), reason=body.reason)
    return _build_accepted_response(request, rollback, outcome)


@router.post(
    "/rollbacks/{id}/steps/{position}/skip", response={202: RollbackResponse}, summary="Request to skip a step"
)
@rest_api.idempotent
def create_skip(request: Request, id: str, position: str, body: StepAction) -> Status[RollbackResponse]:
    """The response includes `approval`, the ID of the approval request for the skip."""
    rollback = find_rollback_for_write(request, id)
    outcome = requests.request_skip(
        rollback, _parse_position(position), by=rest_api.require_person(request), reason=body.reason
    )
    return _build_accepted_response(request, rollback, outcome)


@router.post(
    "/rollbacks/{id}/steps/{position}/compensation", response={202: RollbackResponse}, summary="Undo completed steps"
)
@rest_api.idempotent
def create_compensation(request: Request, id: str, position: str, body: StepAction) -> Status[RollbackResponse]:
    """For a step whose approval was rejected: undoes the steps that can be undone, and ends the run as failed."""
    rollback = find_rollback_for_write(request, id)
    results.undo_completed_steps(
        rollback, _parse_position(position), by=rest_api.require_person(request), reason=body.reason
    )
    return Status(202, build_response(request, rollback))


@router.post(
    "/rollbacks/{id}/steps/{position}/mark-done", response={202: RollbackResponse}, summary="Mark a step as done"
)
@rest_api.idempotent_after_reading
def mark_step_done(
    request: Request, id: str, position: str, body: StepAction
) -> Callable[[], Status[RollbackResponse]]:
    """`approval` is the request that a second user must approve. A manual step needs no second approver.

    A manual step needs no `reason`, and needs `evidence` only if it has `requires_evidence`.
    The provider's current state is stored with the evidence.
    """
    rollback = find_rollback_for_write(request, id)
    person = rest_api.require_person(request)
    permissions.may_operate(person, rollback).raise_if_denied()
    observations = diagnosis.capture_evidence(rollback, _get_step(rollback, position))

    def commit() -> Status[RollbackResponse]:
        """Request that the step be marked as done. `idempotent_after_reading` calls this after the provider read."""
        outcome = requests.request_adoption(
            rollback,
            _parse_position(position),
            by=person,
            reason=body.reason,
            evidence=body.evidence,
            observations=observations,
        )
        return _build_accepted_response(request, rollback, outcome)

    return commit


def _build_accepted_response(
    request: Request, rollback: Rollback, outcome: ApprovalRequest | Step
) -> Status[RollbackResponse]:
    """Return 202 with the rollback, and with the approval request's ID if the action still needs approval.

    A request that granted itself needs the `approve` scope. Call this in its transaction, which a refusal rolls back.
    """
    if isinstance(outcome, ApprovalRequest) and outcome.is_self_approval:
        rest_api.require_scope(request, rest_api.APPROVE)
    approval = outcome.pk if isinstance(outcome, ApprovalRequest) else None
    return Status(202, build_response(request, rollback, approval=approval))


def _get_step(rollback: Rollback, position: str) -> Step:
    step = rollback.steps.prefetch_related("attempts").filter(position=_parse_position(position)).first()
    if step is None:
        raise NotFoundError("Step not found.")
    return step


def _parse_position(text: str) -> int:
    """Parse a step position from the URL. Raises `NotFoundError` unless it has one to three digits."""
    if not (text.isascii() and text.isdigit() and len(text) < 4):
        raise NotFoundError("Step not found.")
    return int(text)
