"""REST API for listing, reviewing, enabling and disabling break-glass. Using it requires a browser session."""

from __future__ import annotations

from dataclasses import replace
from datetime import datetime
from typing import Self
from uuid import UUID

from django.http import HttpRequest
from ninja import Field, Query, Router, Status

from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may_in_any_scope
from apps.approvals.api.schemas import ApprovalRequestResponse
from apps.approvals.break_glass import lifecycle as break_glass
from apps.approvals.break_glass.rule import BreakGlassRule, load_rule
from apps.approvals.break_glass.settings import set_rule
from apps.approvals.models import ApprovalRequest, BreakGlass
from apps.core.exceptions import ForbiddenError
from apps.web import rest_api

router = Router(tags=["approvals"])

OPTION_DEFAULT = "If omitted, it is true when enabling break-glass, and otherwise unchanged."
BROWSER_ONLY_MESSAGE = (
    "Break-glass cannot be used with an API token. Open the request in a browser and reauthenticate. Nothing "
    "was started."
)


class BreakGlassReview(rest_api.Body):
    """A review of what was done and whether it was justified."""

    review: str = Field(min_length=1, max_length=2000)


class BreakGlassSetting(rest_api.Body):
    """Whether break-glass is enabled for the organisation."""

    allowed: bool
    covers_fix: bool | None = Field(None, description=f"Whether it covers deploying the fix. {OPTION_DEFAULT}")
    covers_data_loss: bool | None = Field(None, description=f"Whether it covers steps that lose data. {OPTION_DEFAULT}")

    def to_rule(self, current: BreakGlassRule) -> BreakGlassRule:
        defaults = current if current.enabled else BreakGlassRule(covers_fix=True, covers_data_loss=True)
        return replace(defaults, enabled=self.allowed, **self.model_dump(exclude={"allowed"}, exclude_none=True))


class BreakGlassSettingResponse(rest_api.ResponseSchema):
    """Whether break-glass is enabled, and any change that awaits a second user's approval."""

    allowed: bool
    covers_fix: bool
    covers_data_loss: bool
    waits_for: list[rest_api.PendingChangeSummary]


class BreakGlassSessionResponse(rest_api.ResponseSchema):
    """A break-glass session with the requests it started and its review."""

    id: UUID
    person: str = Field(description="The email address of the user who opened it.")
    environment: UUID = Field(description="Where it was first used.")
    incident: UUID | None
    reason: str
    opened_at: datetime
    ends_at: datetime
    started: list[UUID] = Field(description="The approval requests that it bypassed.")
    reviewed_at: datetime | None
    reviewed_by: str | None = Field(description="The reviewer's email address.")
    review: str
    acknowledged_at: datetime | None = Field(description="When it was first acknowledged or reviewed.")

    @classmethod
    def from_model(cls, session: BreakGlass) -> Self:
        requests = session.approval_requests.all()
        times = [row.acknowledged_at for request in requests for row in request.pending_acknowledgements.all()]
        return cls.from_row(
            session,
            acknowledged_at=min(filter(None, [*times, session.reviewed_at]), default=None),
            person=session.person.email,
            environment=session.environment_id,
            incident=session.incident_id,
            started=[approval_request.pk for approval_request in requests],
            reviewed_by=session.reviewed_by.email if session.reviewed_by else None,
        )


@router.get("/break-glass", response=rest_api.Page[BreakGlassSessionResponse], summary="List break-glass sessions")
def list_uses(request: HttpRequest, listing: Query[rest_api.Listing]) -> rest_api.Page[BreakGlassSessionResponse]:
    """Newest first. Each use is a session of its own, with a reason and an optional review."""
    may_in_any_scope(rest_api.get_actor(request), SEE_INTERNAL).raise_if_denied()
    sessions = break_glass.get_uses(rest_api.get_actor(request).organisation_id)
    return rest_api.paginate(request, sessions, order="-opened_at", render=BreakGlassSessionResponse.from_model)


@router.post(
    "/break-glass/permission", response={201: BreakGlassSettingResponse}, summary="Enable or disable break-glass"
)
@rest_api.idempotent
def create_permission(request: HttpRequest, body: BreakGlassSetting) -> Status[BreakGlassSettingResponse]:
    """Administrators only. Enabling or widening requires another user's approval."""
    rest_api.require_scope(request, rest_api.ADMIN)
    person = rest_api.require_person(request)
    set_rule(person.organisation, body.to_rule(load_rule(person.organisation_id)), by=person)
    rule = load_rule(person.organisation_id)
    pending_changes = rest_api.PendingChangeSummary.list_for(person.organisation)
    return Status(201, BreakGlassSettingResponse.from_row(rule, allowed=rule.enabled, waits_for=pending_changes))


@router.post(
    "/break-glass/{id}/review",
    response={201: BreakGlassSessionResponse},
    summary="Review another user's break-glass session",
)
@rest_api.idempotent
def create_review(request: HttpRequest, id: str, body: BreakGlassReview) -> Status[BreakGlassSessionResponse]:
    """Optional. It also counts as your acknowledgement."""
    rest_api.require_scope(request, rest_api.WRITE)
    person = rest_api.require_person(request)
    session = rest_api.get_or_404(BreakGlass, request, pk=id)
    session = break_glass.review(session, by=person, text=body.review)
    return Status(201, BreakGlassSessionResponse.from_model(session))


@router.post(
    "/approvals/{id}/break-glass", response={201: ApprovalRequestResponse}, summary="Use break-glass (browser only)"
)
@rest_api.idempotent
def create_start(request: HttpRequest, id: str) -> Status[ApprovalRequestResponse]:
    """Always returns 403 `forbidden`, because break-glass requires a browser session."""
    approval_request = rest_api.get_or_404(ApprovalRequest, request, pk=id)
    raise ForbiddenError(BROWSER_ONLY_MESSAGE, approval=str(approval_request.pk))
