"""REST API for reading and checking an environment's rollback readiness, and for overriding it at the deploy gate."""

from __future__ import annotations

from datetime import datetime
from urllib.parse import urljoin
from uuid import UUID

from django.conf import settings
from ninja import Router, Schema, Status
from pydantic import Field

from apps.accounts.permissions import get_internal_visibility, get_scope
from apps.deployments.api import get_environment_or_404
from apps.deployments.models import Environment
from apps.readiness import checking, gate_overrides
from apps.readiness.current import UnknownReason, get_readiness
from apps.readiness.decision_schema import DecisionStatus, ReadinessDecision, build_decision, get_status
from apps.readiness.fixes import Fix
from apps.readiness.response_warnings import get_warnings_by_environment
from apps.readiness.results import CheckName, CheckResult, ReadinessState
from apps.rollbacks.diagnosis import Advice, Diagnosis, diagnose
from apps.web import rest_api
from apps.web.requests import Request

router = Router(tags=["deployments"])
READINESS_PATH = "/services/{slug}/environments/{name}/readiness"


class ReadinessFix(Schema):
    """How to fix a failing check."""

    instruction: str
    url: str = Field(description="The page on which to do it.")


class ReadinessNote(Schema):
    """Who could act in an emergency, or what would stop them. A note does not affect the state."""

    code: str = Field(description="A stable identifier, such as `needs_second_user` or `waiting_period`.")
    message: str


class ReadinessCheck(Schema):
    """One finding. A name can occur several times, and a check that does not apply is omitted."""

    name: CheckName
    state: ReadinessState
    message: str
    fix: ReadinessFix | None
    code: str = Field(description="The kind of problem, such as `no_approver` or `freeze`. Empty if ready or hidden.")
    notes: list[ReadinessNote]


class ReadinessUnknownReason(Schema):
    """Why there is no current result."""

    code: UnknownReason
    message: str


class ReadinessWarning(Schema):
    """A gap in the portal's response, or an expiring certificate. It affects neither the state nor the deploy gate."""

    code: str = Field(description="`not_watched`, `automatic_rollback_blocked` or `certificate_expiring`.")
    message: str
    fix: ReadinessFix


class ReadinessTarget(Schema):
    """The release that the portal recommends rolling back to."""

    id: UUID
    version: str
    risk: str = Field(description="Its worst known risk, or empty.")


class ReadinessNextStep(Schema):
    """What people are advised to do now. The portal's pages and messages give the same advice."""

    advice: Advice = Field(
        description="`follow_suggestion`: turn off flags. `monitor`: resolve the incident. `restore_database`: propose "
        "`target` with that field."
    )
    title: str
    explanation: str = Field(description="The observation that justifies the step, and the step, in whole sentences.")
    run_id: UUID | None = Field(description="The rollback to wait for, review or undo.")
    target: ReadinessTarget | None


class ReadinessResponse(Schema):
    """Whether the environment could be rolled back now."""

    state: ReadinessState = Field(
        description="The worst state of the checks. `not_ready` means that the rollback is known to fail."
    )
    checked_at: datetime | None = Field(description="Null before the first check, and while archived.")
    checks: list[ReadinessCheck]
    worst_problem: ReadinessCheck | None = Field(
        description="The most severe of the checks that are not ready. Null if there is none, or the result is stale."
    )
    unknown_reason: ReadinessUnknownReason | None = Field(description="Set if the result is missing or stale.")
    recheck_pending: bool = Field(description="Whether something has changed since `checked_at`.")
    warnings: list[ReadinessWarning] = Field(description="Empty without internal visibility.")
    decision: ReadinessDecision | None = Field(
        description="Null if no problem is known, if the decision is out of date, or without internal visibility."
    )
    next_step: ReadinessNextStep | None = Field(
        description="Null without evidence for a step, even during a failure. Also null while archived, "
        "or without internal visibility."
    )
    decision_status: DecisionStatus | None = Field(
        description="Whether `decision` is up to date. `overdue` means that no worker has evaluated the environment in "
        "time. Null without internal visibility."
    )


class NewGateOverride(rest_api.Body):
    """Why a release must be deployed although it could not be rolled back."""

    reason: str


class GateOverrideResponse(Schema):
    """An override of an environment's `requires_rollback_readiness`."""

    id: str
    expires_at: datetime


@router.get(READINESS_PATH, response=ReadinessResponse, summary="Get an environment's rollback readiness")
def get_environment_readiness(request: Request, slug: str, name: str) -> ReadinessResponse:
    """Returns the stored result, and sends no request to a provider. Messages require internal visibility."""
    return _build_response(request, get_environment_or_404(request, slug, name))


@router.post(READINESS_PATH, response=ReadinessResponse, summary="Check an environment's rollback readiness")
def check_environment_readiness(request: Request, slug: str, name: str) -> ReadinessResponse:
    """Checks now and returns the result. Reads from providers, and changes nothing at them.

    Requires the `write` or `admin` scope. Returns 429 after 20 checks of an environment in a minute, and 409 if it is
    archived.
    """
    rest_api.require_scope(request, rest_api.WRITE, rest_api.ADMIN)
    environment = get_environment_or_404(request, slug, name)
    checking.check_now(environment, by=request.actor)
    return _build_response(request, environment, forecasts_now=True)


@router.post(
    f"{READINESS_PATH}/overrides",
    response={201: GateOverrideResponse},
    summary="Override the readiness requirement",
)
@rest_api.idempotent
def override_readiness_requirement(request: Request, slug: str, name: str, body: NewGateOverride) -> Status:
    """For an hour, the deploy gate only warns about rollback readiness. Requires a user's token with `write`."""
    rest_api.require_scope(request, rest_api.WRITE)
    environment = get_environment_or_404(request, slug, name)
    override = gate_overrides.create_override(environment, by=rest_api.get_actor(request), reason=body.reason)
    return Status(201, {"id": str(override.pk), "expires_at": override.expires_at})


def _build_response(request: Request, environment: Environment, *, forecasts_now: bool = False) -> ReadinessResponse:
    visibility = get_internal_visibility(request.actor)
    readiness = get_readiness(environment, visibility)
    warnings = get_warnings_by_environment([environment], visibility, forecasts_now=forecasts_now)[environment.pk]
    has_internal_access = visibility.includes(get_scope(environment))
    diagnosis = diagnose(environment)
    reason = readiness.unknown_reason
    return ReadinessResponse(
        state=readiness.state,
        checked_at=readiness.checked_at,
        checks=[_build_check(check) for check in readiness.checks],
        worst_problem=_build_check(readiness.problems[0]) if readiness.problems else None,
        unknown_reason=ReadinessUnknownReason(code=reason, message=reason.label) if reason else None,
        recheck_pending=readiness.is_recheck_pending,
        warnings=[ReadinessWarning(code=row.code, message=row.message, fix=_build_fix(row.fix)) for row in warnings],
        decision=build_decision(environment, diagnosis.report) if has_internal_access else None,
        next_step=_build_next_step(diagnosis) if has_internal_access else None,
        decision_status=get_status(environment) if has_internal_access else None,
    )


def _build_next_step(diagnosis: Diagnosis) -> ReadinessNextStep | None:
    step = diagnosis.report.next_step
    if step is None:
        return None
    target = None
    rollback = diagnosis.choice.restore if step.advice is Advice.RESTORE_DATABASE else None
    if step.advice in (Advice.ROLL_BACK, Advice.RESTORE_CONFIGURATION):
        rollback = diagnosis.choice.recommended
    if rollback:
        deployment, risk = rollback.target.deployment, rollback.risk
        target = ReadinessTarget(id=deployment.pk, version=deployment.version, risk=risk.message if risk else "")
    return ReadinessNextStep(
        advice=step.advice, title=step.title, explanation=step.text, run_id=step.run_id, target=target
    )


def _build_check(check: CheckResult) -> ReadinessCheck:
    fix = _build_fix(check.fix) if check.fix else None
    notes = [ReadinessNote(code=note.code, message=note.message) for note in check.notes]
    return ReadinessCheck(
        name=check.name, state=check.state, message=check.message, fix=fix, code=check.code, notes=notes
    )


def _build_fix(fix: Fix) -> ReadinessFix:
    return ReadinessFix(instruction=fix.full_instruction, url=urljoin(settings.BASE_URL, fix.url))
