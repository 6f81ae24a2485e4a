"""REST API for providers and connections. Credentials are write-only."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import date, datetime
from typing import Any, Self
from uuid import UUID

from django.conf import settings
from django.urls import reverse
from ninja import Query, Router, Status
from pydantic import Field

from apps.providers import permissions, registry
from apps.providers.api import setting_names
from apps.providers.api.provider_schemas import ProviderResponse
from apps.providers.connections import (
    app_manifests,
    credential_release,
    credentials,
    lifecycle,
    webhooks,
)
from apps.providers.connections.availability import list_availability
from apps.providers.connections.changes import collect_remarks
from apps.providers.models import Connection
from apps.web import rest_api
from apps.web.edits import with_infrastructure_lock
from apps.web.requests import Request
from rollback_portal.sdk.availability import Availability
from rollback_portal.sdk.capabilities.app_manifest import AppManifest

router = Router(tags=["connections"])

EXPIRY_DESCRIPTION = "When the credentials expire, if the provider does not report that."


class NewConnection(rest_api.Body):
    """An account at a provider. GET /providers lists the valid setting and credential names."""

    name: str
    provider: str
    base_url: str = Field(
        "", description="Custom API URL. Overrides the scheme, host and port; any path prefix is kept."
    )
    settings: dict[str, Any] = Field(default_factory=dict)
    credentials: dict[str, Any] = Field(default_factory=dict)
    runner: str | None = Field(None, description="ID of the runner that executes this connection's requests.")
    credentials_expire_on: date | None = Field(None, description=EXPIRY_DESCRIPTION)


class ConnectionChange(rest_api.Body):
    """Omitted fields are unchanged. `settings` replaces all settings."""

    name: str | None = None
    base_url: str | None = None
    settings: dict[str, Any] | None = None
    runner: str | None = Field(None, description="ID of a runner. Null removes the connection's runner.")
    credentials: dict[str, Any] | None = Field(None, description="Replaces all credentials, for the new destination.")
    credentials_expire_on: date | None = Field(None, description=f"{EXPIRY_DESCRIPTION} Null removes the date.")


class NewCredentials(rest_api.Body):
    """The complete set of credentials, which replaces the existing ones."""

    credentials: dict[str, Any]


class ConnectionFinding(rest_api.ResponseSchema):
    """One finding of a connection check. `level` is ok, warning or error."""

    level: str
    message: str
    code: str
    category: str | None = Field(None, description="Why a request failed, such as `credentials` or `unreachable`.")
    expires_at: datetime | None = Field(None, description="When the credentials expire, as the provider reports it.")


class ConnectionAvailability(rest_api.ResponseSchema):
    """Whether the account's plan and credentials allow an action or a check."""

    name: str
    title: str
    kind: str = Field(description="`action` or `check`.")
    status: Availability
    reason: str = Field(description="The finding that shows it, or empty.")


class ConnectionCheckResponse(rest_api.ResponseSchema):
    """The result of checking authentication, permissions and setup. `ok` is null until the first check."""

    ok: bool | None
    findings: list[ConnectionFinding]
    availability: list[ConnectionAvailability]
    checked_at: datetime | None

    @classmethod
    def from_model(cls, connection: Connection) -> Self:
        return cls(
            ok=connection.check_ok,
            findings=connection.findings,
            availability=[ConnectionAvailability.model_validate(entry) for entry in list_availability(connection)],
            checked_at=connection.checked_at,
        )


class ConnectionResponse(rest_api.ResponseSchema):
    """A connection, without its credentials."""

    id: UUID
    name: str
    provider: str
    base_url: str
    settings: dict[str, object]
    runner: UUID | None = Field(description="ID of the connection's runner. Null if the portal connects directly.")
    check: ConnectionCheckResponse
    credentials_expire_on: date | None = Field(description=EXPIRY_DESCRIPTION)
    created_at: datetime
    html_url: str
    hook_url: str = Field(description="URL for the provider's signed webhooks. Empty if the provider sends none.")
    remarks: list[str] = Field(description="Notes about the target, such as resources shared with production.")
    withheld_reason: str = Field(description="Why the credentials are withheld and how to proceed. Empty otherwise.")
    waits_for: list[rest_api.PendingChangeSummary] = Field(
        description="Requests to release withheld credentials that await approval."
    )

    @classmethod
    def from_model(cls, connection: Connection, remarks: Mapping[UUID, list[str]] | None = None) -> Self:
        """Serialize a connection.

        `remarks` are warnings about sharing an account with production, by connection ID. Pass them when serializing a
        list, to avoid loading them per row.
        """
        remarks_by_id = collect_remarks(connection.organisation_id) if remarks is None else remarks
        withheld_reason = credentials.get_withheld_reason(connection)  # why its credentials are blocked, if they are
        return cls.from_row(
            connection,
            settings=setting_names.to_api_names(connection.provider, connection.settings),
            runner=connection.runner_id,
            check=ConnectionCheckResponse.from_model(connection),
            html_url=settings.BASE_URL + reverse("providers:connection", args=[connection.pk]),
            hook_url=webhooks.get_webhook_url(connection),
            remarks=remarks_by_id.get(connection.pk, []),
            withheld_reason=withheld_reason,
            waits_for=rest_api.PendingChangeSummary.list_for(connection) if withheld_reason else [],
        )


class AppManifestResponse(rest_api.ResponseSchema):
    """The manifest of the provider app that a connection uses. It contains no credentials."""

    content: str
    instructions: str
    create_url: str = Field(description="URL at the provider that creates a new app from the manifest.")


@router.get("/providers", response=rest_api.Page[ProviderResponse], by_alias=True, summary="List providers")
def list_providers(request: Request, listing: Query[rest_api.Listing]) -> rest_api.Page[ProviderResponse]:
    """Returns the settings, credentials and actions of every provider."""
    return rest_api.paginate_list(request, registry.list_providers(), render=ProviderResponse.from_provider, key="slug")


@router.get("/connections", response=rest_api.Page[ConnectionResponse], summary="List connections")
def list_connections(request: Request, listing: Query[rest_api.Listing]) -> rest_api.Page[ConnectionResponse]:
    """Ordered oldest first."""
    permissions.may_see(request.actor).raise_if_denied()
    connections = Connection.objects.active_in(request.organisation).select_related("runner")
    remarks = collect_remarks(request.organisation.pk)
    return rest_api.paginate(
        request, connections, render=lambda connection: ConnectionResponse.from_model(connection, remarks)
    )


@router.post("/connections", response={201: ConnectionResponse}, summary="Create a connection")
@rest_api.idempotent
def create_connection(request: Request, body: NewConnection) -> Status[ConnectionResponse]:
    """Requires the `admin` scope and permission to manage connections. Does not call the provider."""
    rest_api.require_scope(request, rest_api.ADMIN)
    actor = rest_api.get_actor(request)
    fields = body.model_dump()
    fields["settings"] = setting_names.to_stored_names(body.provider, body.settings)
    with setting_names.translate_error_fields(body.provider):
        connection = lifecycle.add_connection(request.organisation, by=actor, **fields)
    return Status(201, ConnectionResponse.from_model(connection))


@router.get("/connections/{id}", response=ConnectionResponse, summary="Get a connection")
def get_connection(request: Request, id: str) -> ConnectionResponse:
    """Includes the findings of the latest connection check."""
    permissions.may_see(request.actor).raise_if_denied()
    return ConnectionResponse.from_model(_get_active_connection(request, id))


@router.get("/connections/{id}/manifest", response=AppManifestResponse, summary="Get a connection's app manifest")
def get_app_manifest(request: Request, id: str) -> AppManifestResponse:
    """Includes this installation's URLs. All fields are empty if the provider has no app manifest."""
    permissions.may_see(request.actor).raise_if_denied()
    connection = _get_active_connection(request, id)
    manifest = app_manifests.build_manifest(connection) or AppManifest(content="", instructions="", create_url="")
    return AppManifestResponse.model_validate(manifest)


@router.patch("/connections/{id}", response=ConnectionResponse, summary="Update a connection")
@with_infrastructure_lock
def change_connection(request: Request, id: str, body: ConnectionChange) -> ConnectionResponse:
    """Updates the name, URL, settings, runner or credentials.

    If the connection now points to a different target, check it again; approved plans need a new approval.
    If its destination changes without `credentials`, the stored ones are withheld until they are entered again or a
    second user approves; see `withheld_reason` and `waits_for`.
    """
    rest_api.require_scope(request, rest_api.ADMIN)
    connection = _get_active_connection(request, id)
    changes = body.model_dump(exclude_none=True, exclude={"credentials_expire_on"})
    if "runner" in body.model_fields_set:
        changes["runner"] = body.runner or ""  # "" removes the runner, whereas None would leave it unchanged
    if body.settings is not None:
        changes["settings"] = setting_names.to_stored_names(connection.provider, body.settings)
    actor = rest_api.get_actor(request)
    with setting_names.translate_error_fields(connection.provider):
        connection = lifecycle.update(connection, by=actor, **changes)
    if "credentials_expire_on" in body.model_fields_set:
        connection = lifecycle.set_credentials_expiry(connection, by=actor, expires_on=body.credentials_expire_on)
    return ConnectionResponse.from_model(connection)


@router.delete("/connections/{id}", response={204: None}, summary="Remove a connection")
def delete_connection(request: Request, id: str) -> Status:
    """Erases the credentials. Returns 409 `in_use` while an environment uses the connection."""
    rest_api.require_scope(request, rest_api.ADMIN)
    connection = _get_active_connection(request, id)
    lifecycle.remove(connection, by=rest_api.get_actor(request))
    return Status(204, None)


@router.post("/connections/{id}/checks", response=ConnectionCheckResponse, summary="Test a connection")
def create_check(request: Request, id: str) -> ConnectionCheckResponse:
    """Authenticates and verifies every permission that the actions need. Changes nothing at the provider."""
    rest_api.require_scope(request, rest_api.WRITE, rest_api.ADMIN)
    connection = _get_active_connection(request, id)
    checked_connection = lifecycle.run_connection_check(connection, by=rest_api.get_actor(request))
    return ConnectionCheckResponse.from_model(checked_connection)


@router.post("/connections/{id}/credentials", response={201: ConnectionResponse}, summary="Replace credentials")
@rest_api.idempotent
def create_credentials(request: Request, id: str, body: NewCredentials) -> Status[ConnectionResponse]:
    """Requires the `admin` scope. Earlier findings no longer apply, so check the connection again."""
    rest_api.require_scope(request, rest_api.ADMIN)
    connection = _get_active_connection(request, id)
    actor = rest_api.get_actor(request)
    updated_connection = lifecycle.replace_credentials(connection, by=actor, credentials=body.credentials)
    return Status(201, ConnectionResponse.from_model(updated_connection))


@router.post(
    "/connections/{id}/credential-releases", response={201: ConnectionResponse}, summary="Release withheld credentials"
)
@rest_api.idempotent
def create_credential_release(request: Request, id: str) -> Status[ConnectionResponse]:
    """Requests a second user's approval (see `waits_for`), or releases the credentials if no one else can approve.

    Requires the `admin` scope. Returns 409 `not_withheld` if the credentials are not withheld.
    """
    rest_api.require_scope(request, rest_api.ADMIN)
    connection = _get_active_connection(request, id)
    credential_release.request_release(connection, by=rest_api.get_actor(request))
    connection.refresh_from_db()  # the credentials may have been released immediately
    return Status(201, ConnectionResponse.from_model(connection))


def _get_active_connection(request: Request, connection_id: str) -> Connection:
    return rest_api.get_or_404(Connection.objects.filter(removed_at=None), request, pk=connection_id)
