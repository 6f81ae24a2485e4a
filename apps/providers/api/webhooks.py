"""REST API for rejected webhook deliveries and field mapping previews."""

from __future__ import annotations

import json
from datetime import datetime
from typing import Annotated, Self
from uuid import UUID

from ninja import Query, Router
from pydantic import Field

from apps.providers import permissions
from apps.providers.connections import field_mapping
from apps.providers.connections.rejections import get_visible_rejections
from apps.providers.models import Connection, RejectedDelivery, RejectionReason
from apps.web import rest_api
from apps.web.requests import Request
from rollback_portal.sdk.alerts import Alert

router = Router(tags=["connections"])


class RejectionFilters(rest_api.Listing):
    """Filters for rejected deliveries."""

    connection: str | None = Field(None, description="Connection ID")
    reason: Annotated[str, rest_api.OneOf(RejectionReason)] | None = None


class RejectedDeliveryResponse(rest_api.ResponseSchema):
    """A connection's rejected deliveries with one reason in one hour."""

    id: UUID
    connection: UUID
    connection_name: str
    reason: str
    detail: str = Field(description="The cause of the latest rejection.")
    count: int
    first_received_at: datetime
    last_received_at: datetime

    @classmethod
    def from_model(cls, rejection: RejectedDelivery) -> Self:
        return cls.from_row(rejection, connection=rejection.connection_id, connection_name=rejection.connection.name)


class MappingPreviewRequest(rest_api.Body):
    """A field mapping and the body to apply it to."""

    settings: dict[str, object] | None = Field(None, description="Defaults to the connection's saved settings.")
    sample: dict[str, object] | list[object] | None = Field(None, description="Defaults to the last delivery.")


class MappedAlert(rest_api.ResponseSchema):
    """An alert that the sample would produce. `state` is firing or resolved."""

    key: str
    title: str
    state: str
    labels: dict[str, str]
    url: str

    @classmethod
    def from_alert(cls, alert: Alert) -> Self:
        state = "firing" if alert.fires else "resolved"
        return cls.from_row(
            alert,
            state=state,
            labels=dict(alert.labels),
        )


class MappingPreviewResponse(rest_api.ResponseSchema):
    """The result of applying a field mapping to a sample."""

    alerts: list[MappedAlert]
    errors: list[str] = Field(description="Why alerts in the sample would be rejected.")
    warnings: list[str] = Field(description="Fields that could not be read. Their alerts are still accepted.")
    fields: dict[str, str] = Field(description="The sample's values by path.")


@router.get(
    "/rejected-deliveries", response=rest_api.Page[RejectedDeliveryResponse], summary="List rejected webhook deliveries"
)
def list_rejected_deliveries(
    request: Request, filters: Query[RejectionFilters]
) -> rest_api.Page[RejectedDeliveryResponse]:
    """Newest first, counted by connection, reason and hour."""
    permissions.may_see(request.actor).raise_if_denied()
    rejections = get_visible_rejections(request.actor)
    if filters.connection:
        connection = rest_api.resolve_reference(Connection, request, "connection", pk=filters.connection)
        rejections = rejections.filter(connection=connection)
    if filters.reason:
        rejections = rejections.filter(reason=filters.reason)
    return rest_api.paginate(request, rejections, order="-last_received_at", render=RejectedDeliveryResponse.from_model)


@router.post("/connections/{id}/mapping-previews", response=MappingPreviewResponse, summary="Preview a field mapping")
def preview_field_mapping(request: Request, id: str, body: MappingPreviewRequest) -> MappingPreviewResponse:
    """Changes nothing. To save the mapping, update the connection's settings."""
    rest_api.require_scope(request, rest_api.ADMIN)
    connection = rest_api.get_or_404(Connection.objects.filter(removed_at=None), request, pk=id)
    sample = None if body.sample is None else json.dumps(body.sample).encode()
    preview = field_mapping.preview(connection, by=rest_api.get_actor(request), settings=body.settings, sample=sample)
    return MappingPreviewResponse(
        alerts=[MappedAlert.from_alert(alert) for alert in preview.result.alerts],
        errors=list(preview.result.errors),
        warnings=list(preview.result.warnings),
        fields=dict(preview.fields),
    )
