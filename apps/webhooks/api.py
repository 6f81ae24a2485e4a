"""REST API for webhook endpoints and their deliveries."""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime
from typing import Annotated, Self
from uuid import UUID

from django.conf import settings
from django.http import HttpResponse
from ninja import Query, Router, Status
from pydantic import Field, JsonValue

from apps.accounts.models import Person
from apps.web import rest_api
from apps.web.edits import with_edit_lock
from apps.web.requests import Request
from apps.webhooks import lifecycle, sending
from apps.webhooks.models import MAX_NAME_LENGTH, WebhookDelivery, WebhookEndpoint
from apps.webhooks.payloads import EVENT_NAMES

router = Router(tags=["webhooks"])
EventName = Annotated[str, rest_api.OneOf(EVENT_NAMES, any_case=True)]


class NewWebhookEndpoint(rest_api.Body):
    """A URL and the events that it subscribes to."""

    url: str = Field(max_length=sending.MAX_URL_LENGTH)
    events: list[EventName] = Field(min_length=1)
    name: str = Field("", max_length=MAX_NAME_LENGTH, description="Defaults to the URL's host.")


class WebhookEndpointChange(rest_api.Body):
    """Omitted fields are unchanged. `events` replaces the whole list."""

    events: list[EventName] | None = Field(None, min_length=1)
    name: str | None = Field(None, max_length=MAX_NAME_LENGTH)


class WebhookEndpointResponse(rest_api.ResponseSchema):
    """A webhook endpoint."""

    id: UUID
    name: str
    url: str = Field(description="The path and query are masked, because they can contain a token.")
    events: list[str]
    state: str = Field(description="enabled, failing or disabled.")
    disabled_reason: str | None = Field(description="manual, gone, failing or owner_lost_access.")
    failing_since: datetime | None
    owner_id: UUID = Field(description="The user who created or last enabled it.")
    created_at: datetime
    html_url: str

    @classmethod
    def from_model(cls, endpoint: WebhookEndpoint) -> Self:
        return cls.from_row(
            endpoint,
            url=endpoint.masked_url,
            disabled_reason=endpoint.disabled_reason or None,
            html_url=settings.BASE_URL + endpoint.get_absolute_url(),
        )


class WebhookSecretResponse(WebhookEndpointResponse):
    """An endpoint with its new signing secret."""

    secret: str | None = Field(description="Returned once. Null when an idempotent request is replayed.")


class WebhookDeliveryResponse(rest_api.ResponseSchema):
    """One event for one endpoint, with the result of the latest attempt."""

    id: UUID
    event_id: UUID = Field(description="The value of the `webhook-id` header.")
    event_type: str
    payload: dict[str, JsonValue]
    state: str = Field(description="pending, delivered or failed.")
    attempts: int = Field(description="Attempts since the delivery was last queued.")
    response_status: int | None
    error: str
    created_at: datetime
    next_attempt_at: datetime | None
    delivered_at: datetime | None


@router.get("/webhook-endpoints", response=rest_api.Page[WebhookEndpointResponse], summary="List webhook endpoints")
def list_webhook_endpoints(
    request: Request, listing: Query[rest_api.Listing]
) -> rest_api.Page[WebhookEndpointResponse]:
    """Lists the endpoints, oldest first."""
    lifecycle.may_manage(request.actor).raise_if_denied()
    endpoints = WebhookEndpoint.objects.filter(organisation=request.organisation)
    return rest_api.paginate(request, endpoints, render=WebhookEndpointResponse.from_model)


@router.post("/webhook-endpoints", response={201: WebhookSecretResponse}, summary="Create a webhook endpoint")
@rest_api.idempotent_after_reading
def create_webhook_endpoint(request: Request, body: NewWebhookEndpoint) -> Callable[[], HttpResponse]:
    """The endpoint receives the events that happen from now on."""
    person = _require_administrator(request)
    sending.validate_url(body.url)
    # The decorator calls this in a transaction. The URL check above resolves DNS, so it stays outside.
    return lambda: _build_secret_response(lifecycle.create(body.url, body.events, by=person, name=body.name))


@router.get("/webhook-endpoints/{id}", response=WebhookEndpointResponse, summary="Get a webhook endpoint")
def get_webhook_endpoint(request: Request, id: str) -> WebhookEndpointResponse:
    """The secret is not included."""
    return WebhookEndpointResponse.from_model(_find_endpoint(request, id))


@router.patch("/webhook-endpoints/{id}", response=WebhookEndpointResponse, summary="Update a webhook endpoint")
@with_edit_lock
def change_webhook_endpoint(request: Request, id: str, body: WebhookEndpointChange) -> WebhookEndpointResponse:
    """To use another URL, create a new endpoint."""
    person = _require_administrator(request)
    endpoint = lifecycle.update(_find_endpoint(request, id), by=person, name=body.name, event_names=body.events)
    return WebhookEndpointResponse.from_model(endpoint)


@router.delete("/webhook-endpoints/{id}", response={204: None}, summary="Delete a webhook endpoint")
def delete_webhook_endpoint(request: Request, id: str) -> Status[None]:
    """Also deletes its deliveries, including pending ones."""
    person = _require_administrator(request)
    lifecycle.delete(_find_endpoint(request, id), by=person)
    return Status(204, None)


@router.post(
    "/webhook-endpoints/{id}/activation", response=WebhookEndpointResponse, summary="Enable a webhook endpoint"
)
def enable_webhook_endpoint(request: Request, id: str) -> WebhookEndpointResponse:
    """Makes you its owner, even if it is already enabled. Sends the events queued while it was disabled."""
    person = _require_administrator(request)
    return WebhookEndpointResponse.from_model(lifecycle.enable(_find_endpoint(request, id), by=person))


@router.post(
    "/webhook-endpoints/{id}/deactivation", response=WebhookEndpointResponse, summary="Disable a webhook endpoint"
)
def disable_webhook_endpoint(request: Request, id: str) -> WebhookEndpointResponse:
    """Events are queued until it is enabled again."""
    person = _require_administrator(request)
    return WebhookEndpointResponse.from_model(lifecycle.disable(_find_endpoint(request, id), by=person))


@router.post(
    "/webhook-endpoints/{id}/secrets", response={201: WebhookSecretResponse}, summary="Rotate a webhook secret"
)
@rest_api.idempotent
def rotate_webhook_secret(request: Request, id: str) -> HttpResponse:
    """Requests are also signed with the previous secret for 24 hours."""
    person = _require_administrator(request)
    return _build_secret_response(lifecycle.rotate_secret(_find_endpoint(request, id), by=person))


@router.post("/webhook-endpoints/{id}/tests", response={202: WebhookDeliveryResponse}, summary="Send a test event")
@rest_api.idempotent
def send_webhook_test(request: Request, id: str) -> Status[WebhookDeliveryResponse]:
    """Queues a `webhook.test` event, which is not retried."""
    person = _require_administrator(request)
    delivery = lifecycle.send_test(_find_endpoint(request, id), by=person)
    return Status(202, WebhookDeliveryResponse.model_validate(delivery))


@router.get(
    "/webhook-endpoints/{id}/deliveries",
    response=rest_api.Page[WebhookDeliveryResponse],
    summary="List a webhook endpoint's deliveries",
)
def list_webhook_deliveries(
    request: Request, id: str, listing: Query[rest_api.Listing]
) -> rest_api.Page[WebhookDeliveryResponse]:
    """Lists the deliveries, newest first."""
    deliveries = _find_endpoint(request, id).deliveries.all()
    return rest_api.paginate(request, deliveries, order="-created_at", render=WebhookDeliveryResponse.model_validate)


@router.post("/webhook-deliveries/{id}/retry", response={202: WebhookDeliveryResponse}, summary="Resend a webhook")
@rest_api.idempotent
def resend_webhook_delivery(request: Request, id: str) -> Status[WebhookDeliveryResponse]:
    """Queues the delivery again, with the same `webhook-id` and payload."""
    person = _require_administrator(request)
    delivery = lifecycle.resend(rest_api.get_or_404(WebhookDelivery, request, pk=id), by=person)
    return Status(202, WebhookDeliveryResponse.model_validate(delivery))


def _require_administrator(request: Request) -> Person:
    rest_api.require_scope(request, rest_api.ADMIN)
    lifecycle.may_manage(request.actor).raise_if_denied()
    return rest_api.require_person(request)


def _find_endpoint(request: Request, endpoint_id: str) -> WebhookEndpoint:
    lifecycle.may_manage(request.actor).raise_if_denied()
    return rest_api.get_or_404(WebhookEndpoint, request, pk=endpoint_id)


def _build_secret_response(issued: lifecycle.IssuedSecret) -> HttpResponse:
    fields = dict(WebhookEndpointResponse.from_model(issued.endpoint))
    return rest_api.created_with_secret(WebhookSecretResponse(**fields, secret=issued.secret), one_time_field="secret")
