"""Routes, and what became of messages, for programs."""

from __future__ import annotations

from typing import Annotated, Any

from ninja import Field, Query, Router, Status

from apps.accounts import rest_api
from apps.accounts.permission_codes import ADMINISTER, SEE_INTERNAL
from apps.accounts.permissions import may
from apps.accounts.requests import Request
from apps.accounts.visibility import seen_by
from apps.communications.chat import accounts
from apps.communications.models import Moment, Notice, Route
from apps.communications.notifications import routes
from apps.communications.notifications.channels import channels
from apps.deployments.models import Service
from apps.incidents.models import Client, Incident
from apps.providers.models import Connection
from apps.timeline.entries import moment
from apps.timeline.models import Visibility

router = Router(tags=["communications"])


class NewRoute(rest_api.Body):
    """A group of people and the way to them."""

    name: str
    audience: Annotated[str, rest_api.OneOf(Visibility)] = Field(description="Whose words they hear")
    connection: str = Field(description="The id of a connection that carries messages")
    recipients: list[str] = Field([], description="Addresses, for mails")
    moment: Annotated[str, rest_api.OneOf(Moment)] = Field("at_once", description="assessed: once the cause is known")
    only_visible: bool = False
    service: str | None = Field(None, description="Only about the service of this slug")
    client: str | None = Field(None, description="Only where this one of GET /clients is marked as affected")


@router.get("/routes", response=dict, summary="Notification routes")
def list_routes(request: Request, listing: Query[rest_api.Listing]) -> dict[str, Any]:
    """Those in use, oldest first."""
    may(request.actor, ADMINISTER).or_refuse()
    rows = seen_by(Route.objects.filter(retired_at=None), request.actor).select_related("service", "client")
    return rest_api.page(request, rows, order="id", render=as_json)


@router.post("/routes", response={201: dict}, summary="Let a group hear what is told")
@rest_api.idempotent
def create_route(request: Request, body: NewRoute) -> Status:
    """From the next update on."""
    rest_api.require_scope(request, rest_api.ADMIN)
    given = body.model_dump(exclude={"connection", "service", "client"})
    connection = rest_api.refer(Connection, request, "connection", pk=body.connection)
    service = rest_api.refer(Service, request, "service", slug=body.service) if body.service else None
    client = rest_api.refer(Client, request, "client", name=body.client) if body.client else None
    made = routes.make_route(
        request.organisation, by=request.actor, connection=connection, service=service, client=client, **given
    )
    return Status(201, as_json(made))


@router.get("/channels", response=dict, summary="Every channel, and what goes there")
def list_channels(request: Request, listing: Query[rest_api.Listing]) -> dict[str, Any]:
    """Read from connections, published playbooks and routes."""
    may(request.actor, ADMINISTER).or_refuse()
    return rest_api.page_of_list(request, channels(request.actor), render=vars)


@router.delete("/routes/{id}", response={204: None}, summary="Stop notifications to a group")
def delete_route(request: Request, id: str) -> Status:
    """What waits in the outbox still goes."""
    rest_api.require_scope(request, rest_api.ADMIN)
    routes.retire_route(rest_api.find(Route, request, pk=id), by=request.actor)
    return Status(204, None)


@router.get("/incidents/{id}/messages", response=dict, summary="What was sent, and whether it arrived")
def list_messages(request: Request, id: str, listing: Query[rest_api.Listing]) -> dict[str, Any]:
    """Oldest first."""
    incident = rest_api.find(Incident, request, pk=id)
    may(request.actor, SEE_INTERNAL, incident).or_refuse()
    rows = Notice.objects.filter(incident=incident).select_related("connection", "route", "person", "device")
    return rest_api.page(request, rows, order="created_at", render=message_as_json)


def as_json(route: Route) -> dict[str, Any]:
    """Return a route for programs."""
    return {
        "id": str(route.pk),
        "name": route.name,
        "audience": route.audience,
        "connection": str(route.connection_id),
        "recipients": route.recipients,
        "moment": route.moment,
        "only_visible": route.only_visible,
        "service": route.service.slug if route.service else None,
        "client": route.client.name if route.client else None,
    }


def message_as_json(notice: Notice) -> dict[str, Any]:
    """Return a message of the outbox for programs."""
    return {
        "id": str(notice.pk),
        "connection": accounts.way_in_words(notice),
        "person": notice.person.email if notice.person else None,
        "route": notice.route.name if notice.route else None,
        "update": str(notice.update_id) if notice.update_id else None,
        "text": notice.text,
        "state": notice.state,
        "attempts": notice.attempts,
        "last_error": notice.last_error,
        "created_at": moment(notice.created_at),
        "delivered_at": moment(notice.delivered_at),
        "opened_at": moment(notice.opened_at),
    }
