"""REST API for environment reservations and release windows."""

from __future__ import annotations

from datetime import datetime
from typing import Self
from uuid import UUID

from ninja import Query, Router, Status
from pydantic import Field

from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import filter_by_visibility, get_internal_visibility, may_in_any_scope
from apps.deployments.api.lookup import get_environment_or_404, get_service_url
from apps.deployments.models import Environment, ReleaseWindow, Reservation
from apps.deployments.scheduling import reservations
from apps.deployments.scheduling.windows import cancel_window, plan_window, summarise_window
from apps.deployments.services.lookup import resolve_environment, resolve_scope, resolve_service
from apps.web import rest_api
from apps.web.requests import Request

router = Router(tags=["deployments"])


class NewReservation(rest_api.Body):
    """The purpose and end time of a reservation."""

    reason: str
    until: rest_api.Timestamp


class ReservationRequest(rest_api.Body):
    """The reason for requesting a reserved environment."""

    reason: str


class NewReleaseWindow(rest_api.Body):
    """A release window for an environment."""

    service: str
    environment: str
    name: str
    starts_at: rest_api.Timestamp
    ends_at: rest_api.Timestamp


class ReleaseWindowListing(rest_api.Listing):
    """Filters for the release window list."""

    service: str | None = None
    environment: str | None = Field(None, description="Requires `service`.")


class ReservationHolder(rest_api.ResponseSchema):
    """The user who holds a reservation."""

    id: UUID
    name: str


class ReservationResponse(rest_api.ResponseSchema):
    """Temporary exclusive use of an environment."""

    id: UUID
    service: str
    environment: str
    person: ReservationHolder
    reason: str
    since: datetime
    until: datetime
    html_url: str

    @classmethod
    def from_model(cls, reservation: Reservation) -> Self:
        environment = reservation.environment
        return cls.from_row(
            reservation,
            service=environment.service.slug,
            environment=environment.name,
            person=ReservationHolder.model_validate(reservation.person),
            html_url=get_service_url(environment.service),
        )


class ReleaseWindowDeployment(rest_api.ResponseSchema):
    """A deployment made during a release window."""

    id: UUID
    version: str


class ReleaseWindowResponse(rest_api.ResponseSchema):
    """A release window, with the deployments made during it."""

    id: UUID
    service: str
    environment: str
    name: str
    starts_at: datetime
    ends_at: datetime
    deployments: list[ReleaseWindowDeployment]
    flags: list[str] = Field(description="The feature flags that its deployments introduced.")
    migrations: list[str] = Field(description="The IDs of the migrations that its deployments shipped.")

    @classmethod
    def from_model(cls, window: ReleaseWindow) -> Self:
        summary = summarise_window(window)
        return cls.from_row(
            window,
            service=window.environment.service.slug,
            environment=window.environment.name,
            deployments=[ReleaseWindowDeployment.model_validate(deployment) for deployment in summary.deployments],
            flags=summary.flags,
            migrations=summary.migrations,
        )


@router.put(
    "/services/{slug}/environments/{name}/reservation", response=ReservationResponse, summary="Reserve an environment"
)
def reserve_environment(request: Request, slug: str, name: str, body: NewReservation) -> ReservationResponse:
    """Returns 409 `in_use`, naming the holder, if it is already reserved. Production cannot be reserved."""
    rest_api.require_scope(request, rest_api.WRITE)
    actor = rest_api.require_person(request)
    environment = get_environment_or_404(request, slug, name)
    reservation = reservations.reserve(environment, by=actor, reason=body.reason, until=body.until)
    return ReservationResponse.from_model(reservation)


@router.get("/reservations", response=rest_api.Page[ReservationResponse], summary="List active reservations")
def list_reservations(request: Request, listing: Query[rest_api.Listing]) -> rest_api.Page[ReservationResponse]:
    """Sorted by end time."""
    may_in_any_scope(request.actor, SEE_INTERNAL).raise_if_denied()
    environments = Environment.objects.active().filter(organisation=request.organisation)
    environments = filter_by_visibility(environments, get_internal_visibility(request.actor))
    active_reservations = reservations.get_active_reservations(environments).values()
    by_end_time = sorted(active_reservations, key=lambda reservation: reservation.until)
    return rest_api.paginate_list(request, by_end_time, render=ReservationResponse.from_model)


@router.delete("/reservations/{id}", response={204: None}, summary="Release a reservation")
def delete_reservation(request: Request, id: str) -> Status:
    """Only the holder or an administrator can release a reservation."""
    rest_api.require_scope(request, rest_api.WRITE, rest_api.ADMIN)
    reservations.release(rest_api.get_or_404(Reservation, request, pk=id), by=rest_api.require_person(request))
    return Status(204, None)


@router.post(
    "/services/{slug}/environments/{name}/reservation-requests",
    response={201: ReservationResponse},
    summary="Request a reserved environment",
)
@rest_api.idempotent
def create_reservation_request(
    request: Request, slug: str, name: str, body: ReservationRequest
) -> Status[ReservationResponse]:
    """The holder is notified by chat and email. Returns 409 `free` if the environment is not reserved."""
    rest_api.require_scope(request, rest_api.WRITE)
    actor = rest_api.require_person(request)
    environment = get_environment_or_404(request, slug, name)
    reservation = reservations.request_from_holder(environment, by=actor, reason=body.reason)
    return Status(201, ReservationResponse.from_model(reservation))


@router.get("/release-windows", response=rest_api.Page[ReleaseWindowResponse], summary="List release windows")
def list_windows(request: Request, listing: Query[ReleaseWindowListing]) -> rest_api.Page[ReleaseWindowResponse]:
    """Newest first, excluding cancelled windows."""
    may_in_any_scope(request.actor, SEE_INTERNAL).raise_if_denied()
    windows = ReleaseWindow.objects.filter(organisation=request.organisation, cancelled_at=None)
    service, environment = resolve_scope(request, listing.service, listing.environment)
    if service:
        windows = windows.filter(environment__service=service)
    if environment:
        windows = windows.filter(environment=environment)
    windows = windows.select_related("environment__service")
    windows = filter_by_visibility(windows, get_internal_visibility(request.actor))
    return rest_api.paginate(request, windows, order="-starts_at", render=ReleaseWindowResponse.from_model)


@router.post("/release-windows", response={201: ReleaseWindowResponse}, summary="Schedule a release window")
@rest_api.idempotent
def create_window(request: Request, body: NewReleaseWindow) -> Status[ReleaseWindowResponse]:
    """Returns 409 `overlaps` if another window is scheduled for that time."""
    rest_api.require_scope(request, rest_api.WRITE)
    environment = resolve_environment(request, resolve_service(request, body.service), body.environment)
    fields = body.model_dump(exclude={"service", "environment"})
    window = plan_window(environment, by=rest_api.get_actor(request), **fields)
    return Status(201, ReleaseWindowResponse.from_model(window))


@router.delete("/release-windows/{id}", response={204: None}, summary="Cancel a release window")
def delete_window(request: Request, id: str) -> Status:
    """Deployments made during the window are retained."""
    rest_api.require_scope(request, rest_api.WRITE)
    cancel_window(rest_api.get_or_404(ReleaseWindow, request, pk=id), by=rest_api.get_actor(request))
    return Status(204, None)
