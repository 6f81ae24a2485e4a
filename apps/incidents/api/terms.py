"""API for severity definitions, clients, and what an incident affects."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from ninja import Field, Query, Router

from apps.accounts import rest_api
from apps.accounts.bulk_import import api as import_api
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may_in_any_scope
from apps.accounts.requests import Request
from apps.deployments.models import Service, ServiceComponent
from apps.incidents import terms
from apps.incidents.affected import mark_affected
from apps.incidents.api.serializers import as_json
from apps.incidents.client_import import CLIENT_IMPORT
from apps.incidents.models import Client, Incident, SeverityDefinition
from apps.incidents.permissions import can_see_internal

router = Router(tags=["incidents"])


class Meaning(rest_api.Body):
    """The organisation's definition of a severity."""

    name: str = Field("", description="Display name, such as Critical.")
    meaning: str = ""
    respond_minutes: rest_api.Minutes | None = Field(None, description="Target response time in minutes.")


class Clients(rest_api.Body):
    """The complete list of the organisation's clients."""

    names: list[str] = Field(max_length=terms.MAX_CLIENTS)


class Marks(rest_api.Body):
    """The affected components and clients, by name. An omitted list is unchanged; an empty list clears it."""

    parts: list[str] | None = Field(None, max_length=50)
    clients: list[str] | None = Field(None, max_length=terms.MAX_CLIENTS)


@router.get("/severities", response=dict, summary="List severity definitions")
def list_severities(request: Request, listing: Query[rest_api.Listing]) -> dict[str, Any]:
    """All four severities, most severe first."""
    may_in_any_scope(request.actor, SEE_INTERNAL).raise_if_denied()
    return rest_api.paginate_list(
        request, terms.list_severity_definitions(request.organisation.pk), render=_serialize_severity, key="severity"
    )


@router.put("/severities/{severity}", response=dict, summary="Update a severity definition")
def define_severity(request: Request, severity: str, body: Meaning) -> dict[str, Any]:
    """The definition is shown wherever a severity is selected."""
    rest_api.require_scope(request, rest_api.ADMIN)
    fields = body.model_dump()
    return _serialize_severity(
        terms.define_severity(request.organisation, by=rest_api.get_actor(request), severity=severity, **fields)
    )


@router.get("/clients", response=dict, summary="List clients")
def list_clients(request: Request, listing: Query[rest_api.Listing]) -> dict[str, Any]:
    """Ordered by name."""
    may_in_any_scope(request.actor, SEE_INTERNAL).raise_if_denied()
    return rest_api.paginate_list(request, terms.list_clients(request.organisation.pk), render=_serialize_client)


@router.put("/clients", response=dict, summary="Replace the client list")
def name_clients(request: Request, body: Clients) -> dict[str, Any]:
    """Replaces the whole list. Removed clients remain on the incidents in which they were marked."""
    rest_api.require_scope(request, rest_api.ADMIN)
    clients = terms.set_clients(request.organisation, by=rest_api.get_actor(request), names=body.names)
    return {"items": [_serialize_client(client) for client in clients], "next": None}


@router.post("/clients/import", response=dict, openapi_extra=import_api.OPENAPI_REQUEST_BODY, summary="Import clients")
def import_clients(request: Request, options: Query[import_api.Bringing]) -> dict[str, Any]:
    """Accepts a `name` column, or one name per line. Existing clients are kept."""
    return import_api.handle_import(request, CLIENT_IMPORT, options)


@router.put("/incidents/{id}/affected", response=dict, summary="Set affected components and clients")
def set_affected(request: Request, id: str, body: Marks) -> dict[str, Any]:
    """Components are named on the status page; clients never are."""
    rest_api.require_scope(request, rest_api.WRITE)
    incident = rest_api.get_or_404(Incident.objects.with_related(), request, pk=id)
    components = None if body.parts is None else resolve_components(request, incident.service, body.parts)
    clients = None if body.clients is None else resolve_clients(request, body.clients)
    mark_affected(incident, by=request.actor, components=components, clients=clients)
    return as_json(
        Incident.objects.with_related().get(pk=incident.pk),
        can_see_internal(request.actor, incident),
        include_suspects=True,
    )


def resolve_components(request: Request, service: Service, names: Sequence[str]) -> list[ServiceComponent]:
    """Look up a service's components by name. Raises `InvalidInputError` (`unknown_reference`)."""
    components = ServiceComponent.objects.filter(service=service)
    return [rest_api.resolve_reference(components, request, "parts", name=name) for name in dict.fromkeys(names)]


def resolve_clients(request: Request, names: Sequence[str]) -> list[Client]:
    """Look up clients by name. Raises `InvalidInputError` (`unknown_reference`)."""
    clients_by_name = {
        client.name: client for client in Client.objects.filter(organisation=request.organisation, name__in=names)
    }
    return [
        clients_by_name.get(name) or rest_api.resolve_reference(Client, request, "clients", name=name)
        for name in dict.fromkeys(names)
    ]


def _serialize_severity(definition: SeverityDefinition) -> dict[str, Any]:
    field_names = ("severity", "name", "meaning", "respond_minutes")
    return {name: getattr(definition, name) for name in field_names}


def _serialize_client(client: Client) -> dict[str, str]:
    return {"id": str(client.pk), "name": client.name}
