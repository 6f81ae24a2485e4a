"""Who uses an environment, and its release windows, for programs."""

from __future__ import annotations

from typing import Any

from ninja import Query, Router, Status
from pydantic import Field

from apps.accounts import rest_api
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may_somewhere
from apps.accounts.requests import Request
from apps.accounts.visibility import inside_of, within
from apps.deployments import reservations
from apps.deployments.api.as_json import page_of
from apps.deployments.lookup import environment_named, place_named, service_named
from apps.deployments.models import Environment, Occupancy, ReleaseWindow
from apps.deployments.releases.windows import Held, cancel_window, held, plan_window

router = Router(tags=["deployments"])


class NewOccupancy(rest_api.Body):
    """What for, and until when."""

    reason: str
    until: rest_api.Moment


class Wish(rest_api.Body):
    """Why somebody needs what another one uses."""

    reason: str


class NewWindow(rest_api.Body):
    """When releases go out in an environment."""

    service: str
    environment: str
    name: str
    starts_at: rest_api.Moment
    ends_at: rest_api.Moment


class Windows(rest_api.Listing):
    """Filters of the list of release windows."""

    service: str | None = None
    environment: str | None = Field(None, description="Name the service too.")


@router.put("/services/{slug}/environments/{name}/occupancy", response=dict, summary="Use an environment for a while")
def take_environment(request: Request, slug: str, name: str, body: NewOccupancy) -> dict[str, Any]:
    """409 `in_use` with who has it. Never production."""
    rest_api.require_scope(request, rest_api.WRITE)
    by = rest_api.person_of(request)
    return _taken(reservations.take(_environment(request, slug, name), by=by, reason=body.reason, until=body.until))


@router.get("/occupancies", response=dict, summary="Who uses which environment now")
def list_occupancies(request: Request, listing: Query[rest_api.Listing]) -> dict[str, Any]:
    """By the time they are free again."""
    may_somewhere(request.actor, SEE_INTERNAL).or_refuse()
    places = within(Environment.objects.filter(organisation=request.organisation), inside_of(request.actor))
    used = sorted(reservations.users_of(places).values(), key=lambda one: one.until)
    return rest_api.page_of_list(request, used, render=_taken)


@router.delete("/occupancies/{id}", response={204: None}, summary="Give an environment back")
def give_environment_back(request: Request, id: str) -> Status:
    """Whoever took it, or an administrator."""
    rest_api.require_scope(request, rest_api.WRITE, rest_api.ADMIN)
    reservations.give_back(rest_api.find(Occupancy, request, pk=id), by=rest_api.person_of(request))
    return Status(204, None)


@router.post(
    "/services/{slug}/environments/{name}/wishes",
    response={201: dict},
    summary="Ask the person who uses an environment for it",
)
@rest_api.idempotent
def ask_for_environment(request: Request, slug: str, name: str, body: Wish) -> Status:
    """They hear of it by chat and mail. 409 `free` where nobody has it."""
    rest_api.require_scope(request, rest_api.WRITE)
    by = rest_api.person_of(request)
    return Status(201, _taken(reservations.ask_for(_environment(request, slug, name), by=by, reason=body.reason)))


@router.get("/release-windows", response=dict, summary="When releases go out, and what went out")
def list_windows(request: Request, listing: Query[Windows]) -> dict[str, Any]:
    """Newest first, without cancelled ones."""
    may_somewhere(request.actor, SEE_INTERNAL).or_refuse()
    rows = ReleaseWindow.objects.filter(organisation=request.organisation, cancelled_at=None)
    service, environment = place_named(request, listing.service, listing.environment)
    rows = rows.filter(environment__service=service) if service else rows
    rows = rows.filter(environment=environment) if environment else rows
    rows = within(rows.select_related("environment__service"), inside_of(request.actor))
    return rest_api.page(request, rows, order="-starts_at", render=lambda one: _window(held(one)))


@router.post("/release-windows", response={201: dict}, summary="Plan a release window")
@rest_api.idempotent
def create_window(request: Request, body: NewWindow) -> Status:
    """409 `overlaps` where another one is planned for that time."""
    rest_api.require_scope(request, rest_api.WRITE)
    environment = environment_named(request, service_named(request, body.service), body.environment)
    given = body.model_dump(exclude={"service", "environment"})
    return Status(201, _window(held(plan_window(environment, by=rest_api.actor_of(request), **given))))


@router.delete("/release-windows/{id}", response={204: None}, summary="Cancel a release window")
def delete_window(request: Request, id: str) -> Status:
    """What went out stays on record."""
    rest_api.require_scope(request, rest_api.WRITE)
    cancel_window(rest_api.find(ReleaseWindow, request, pk=id), by=rest_api.actor_of(request))
    return Status(204, None)


def _environment(request: Request, slug: str, name: str) -> Environment:
    rows = Environment.objects.select_related("service", "organisation")
    return rest_api.find(rows, request, service__slug=slug, name=name)


def _taken(taken: Occupancy) -> dict[str, Any]:
    return {
        "id": str(taken.pk),
        "service": taken.environment.service.slug,
        "environment": taken.environment.name,
        "person": {"id": str(taken.person_id), "name": taken.person.name},
        "reason": taken.reason,
        "since": taken.since,
        "until": taken.until,
        "html_url": page_of(taken.environment.service),
    }


def _window(one: Held) -> dict[str, Any]:
    window = one.window
    return {
        "id": str(window.pk),
        "service": window.environment.service.slug,
        "environment": window.environment.name,
        "name": window.name,
        "starts_at": window.starts_at,
        "ends_at": window.ends_at,
        "deployments": [{"id": str(each.pk), "version": each.version} for each in one.deployments],
        "flags": one.flags,
        "migrations": one.migrations,
    }
