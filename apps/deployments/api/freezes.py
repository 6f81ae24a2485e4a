"""REST API for freezes. One person can create a freeze; lifting it needs a second person."""

from __future__ import annotations

from datetime import datetime
from typing import Literal, Self
from uuid import UUID

from django.conf import settings
from django.db.models import QuerySet
from django.urls import reverse
from ninja import Query, Router, Status
from pydantic import Field

from apps.accounts import rest_api
from apps.accounts.requests import Request
from apps.deployments import lifecycle, permissions
from apps.deployments.lookup import resolve_scope
from apps.deployments.models import Freeze

router = Router(tags=["freezes"])


class NewFreeze(rest_api.Body):
    """What to freeze, its scope and the reason."""

    stops: Literal["rollbacks", "deployments"]
    scope: Literal["environment", "service", "organisation", "all"]
    service: str | None = None
    environment: str | None = None
    reason: str


class FreezeListing(rest_api.Listing):
    """Filters for the freeze list."""

    active: bool | None = None


class FreezeLiftRequest(rest_api.Body):
    """The reason for lifting the freeze."""

    reason: str


class FreezeResponse(rest_api.ResponseSchema):
    """A freeze of rollbacks or of deployments."""

    id: UUID
    stops: str
    scope: str
    service: str | None = Field(description="Also set for an environment, whose name is unique only in its service.")
    environment: str | None
    reason: str
    active: bool
    created_by: str | None
    created_at: datetime
    lifted_by: str | None
    lifted_at: datetime | None
    approval: UUID | None = Field(description="The open request to lift it, which a second user must approve.")
    html_url: str

    @classmethod
    def from_model(cls, freeze: Freeze) -> Self:
        service = freeze.environment.service if freeze.environment else freeze.service
        lift_request = freeze.approval_request
        return cls(
            id=freeze.pk,
            stops=freeze.stops,  # what is frozen: rollbacks or deployments
            scope=freeze.scope,
            service=service.slug if service else None,
            environment=freeze.environment.name if freeze.environment else None,
            reason=freeze.reason,
            active=freeze.lifted_at is None,
            created_by=freeze.created_by.name if freeze.created_by else None,
            created_at=freeze.created_at,
            lifted_by=freeze.lifted_by.name if freeze.lifted_by else None,
            lifted_at=freeze.lifted_at,
            approval=lift_request.pk if lift_request and lift_request.state == "open" else None,
            html_url=settings.BASE_URL + reverse("freezes:list"),
        )


@router.get("/freezes", response=rest_api.Page[FreezeResponse], summary="List freezes")
def list_freezes(request: Request, listing: Query[FreezeListing]) -> rest_api.Page[FreezeResponse]:
    """Newest first. `?active=true` excludes lifted freezes."""
    permissions.may_see_freezes(request.actor).raise_if_denied()
    freezes = _get_queryset().filter(organisation=request.organisation)
    if listing.active is not None:
        freezes = freezes.filter(lifted_at__isnull=listing.active)
    return rest_api.paginate(request, freezes, order="-created_at", render=FreezeResponse.from_model)


@router.post("/freezes", response={201: FreezeResponse}, summary="Create a rollback or deployment freeze")
@rest_api.idempotent
def create_freeze(request: Request, body: NewFreeze) -> Status[FreezeResponse]:
    """Freezing `rollbacks` is the kill switch. It is in effect by the time the response is returned."""
    rest_api.require_scope(request, rest_api.ADMIN)
    service, environment = resolve_scope(request, body.service, body.environment)
    freeze = lifecycle.freeze(
        request.organisation,
        by=rest_api.require_person(request),
        stops=body.stops,
        scope=body.scope,
        service=service,
        environment=environment,
        reason=body.reason,
    )
    return Status(201, FreezeResponse.from_model(freeze))


@router.post("/freezes/{id}/lifting", response={202: FreezeResponse}, summary="Request to lift a freeze")
@rest_api.idempotent
def create_lifting(request: Request, id: str, body: FreezeLiftRequest) -> Status[FreezeResponse]:
    """Returns 202 with `approval`. The freeze is lifted once a second user approves that request."""
    rest_api.require_scope(request, rest_api.ADMIN)
    freeze = rest_api.get_or_404(_get_queryset(), request, pk=id)
    lifecycle.request_lift(freeze, by=rest_api.require_person(request), reason=body.reason)
    return Status(202, FreezeResponse.from_model(rest_api.get_or_404(_get_queryset(), request, pk=id)))


def _get_queryset() -> QuerySet[Freeze]:
    return Freeze.objects.select_related(
        "service", "environment__service", "created_by", "lifted_by", "approval_request"
    )
