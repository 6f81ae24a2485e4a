"""REST API for notification rules and message delivery status."""

from __future__ import annotations

from typing import Annotated

from ninja import Field, Query, Router, Status

from apps.accounts.permission_codes import ADMINISTER, SEE_INTERNAL
from apps.accounts.permissions import filter_by_visibility, filter_visible_to, get_internal_visibility, may
from apps.communications.api.schemas import NotificationChannelResponse, NotificationResponse, NotificationRuleResponse
from apps.communications.channels import get_channel_inventory
from apps.communications.incidents import routes
from apps.deployments.models import Service
from apps.incidents.duplicates import build_incident_filter, get_unmerged_or_404
from apps.incidents.models import Client
from apps.notifications.models import Notification
from apps.providers.models import Connection
from apps.status_pages.models import Route, RouteTiming
from apps.timeline.models import Visibility
from apps.web import rest_api
from apps.web.requests import Request

router = Router(tags=["communications"])


class NewNotificationRule(rest_api.Body):
    """A recipient group and the connection used to notify it."""

    name: str
    audience: Annotated[str, rest_api.OneOf(Visibility)] = Field(description="Audience whose updates are sent")
    connection: str = Field(description="ID of a messaging connection")
    recipients: list[str] = Field([], description="Email addresses (email connections only)")
    timing: Annotated[str, rest_api.OneOf(RouteTiming)] = Field(
        "at_once", description="When to notify. `assessed` waits until the cause is identified"
    )
    only_visible: bool = False
    service: str | None = Field(None, description="Service slug. Limits the rule to that service")
    client: str | None = Field(
        None, description="Client name from GET /clients. Limits the rule to incidents that affect that client"
    )


@router.get("/notification-rules", response=rest_api.Page[NotificationRuleResponse], summary="List notification rules")
def list_notification_rules(
    request: Request, listing: Query[rest_api.Listing]
) -> rest_api.Page[NotificationRuleResponse]:
    """Active rules, oldest first."""
    may(request.actor, ADMINISTER).raise_if_denied()
    active_routes = Route.objects.filter(retired_at=None).select_related("service", "client", "connection")
    visible_routes = filter_visible_to(active_routes, request.actor)
    return rest_api.paginate(request, visible_routes, order="id", render=NotificationRuleResponse.from_model)


@router.post("/notification-rules", response={201: NotificationRuleResponse}, summary="Create a notification rule")
@rest_api.idempotent
def create_notification_rule(request: Request, body: NewNotificationRule) -> Status[NotificationRuleResponse]:
    """Takes effect from the next update."""
    rest_api.require_scope(request, rest_api.ADMIN)
    fields = body.model_dump(exclude={"connection", "service", "client", "only_visible"})
    fields["customer_visible_only"] = body.only_visible
    connections = Connection.objects.active_in(request.organisation)
    connection = rest_api.resolve_reference(connections, request, "connection", pk=body.connection)
    service = None
    if body.service:
        service = rest_api.resolve_reference(Service, request, "service", slug__or_former=body.service)
    client = rest_api.resolve_reference(Client, request, "client", name=body.client) if body.client else None
    route = routes.create_route(
        request.organisation, by=request.actor, connection=connection, service=service, client=client, **fields
    )
    return Status(201, NotificationRuleResponse.from_model(route))


@router.get(
    "/channels", response=rest_api.Page[NotificationChannelResponse], summary="List channels and their message sources"
)
def list_channels(request: Request, listing: Query[rest_api.Listing]) -> rest_api.Page[NotificationChannelResponse]:
    """Derived from connections, published playbooks and notification rules."""
    may(request.actor, ADMINISTER).raise_if_denied()
    return rest_api.paginate_list(
        request, get_channel_inventory(request.actor), render=NotificationChannelResponse.model_validate
    )


@router.delete("/notification-rules/{id}", response={204: None}, summary="Delete a notification rule")
def delete_notification_rule(request: Request, id: str) -> Status:
    """Messages that are already queued are still delivered."""
    rest_api.require_scope(request, rest_api.ADMIN)
    routes.retire_route(rest_api.get_or_404(Route, request, pk=id), by=request.actor)
    return Status(204, None)


@router.get(
    "/incidents/{id}/messages",
    response=rest_api.Page[NotificationResponse],
    summary="List notifications and their delivery status",
)
def list_messages(request: Request, id: str, listing: Query[rest_api.Listing]) -> rest_api.Page[NotificationResponse]:
    """Oldest first."""
    incident = get_unmerged_or_404(request, id)
    may(request.actor, SEE_INTERNAL, incident).raise_if_denied()
    visibility = get_internal_visibility(request.actor)
    incident_filter = build_incident_filter(incident.pk, visibility=visibility)
    notifications = Notification.objects.filter(incident_filter).select_related(
        "connection", "route", "person", "device"
    )
    notifications = filter_by_visibility(notifications, visibility)
    return rest_api.paginate(request, notifications, order="created_at", render=NotificationResponse.from_model)
