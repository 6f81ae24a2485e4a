"""API for severity definitions, clients, and what an incident affects."""

from __future__ import annotations

from collections.abc import Sequence
from uuid import UUID

from django.db import transaction
from ninja import Field, Query, Router

from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may_in_any_scope
from apps.incidents.api.environments import ComponentImpact, EnvironmentImpact, resolve_components, resolve_impacts
from apps.incidents.api.schemas import VisibleIncident, reload_and_serialize
from apps.incidents.duplicates import get_unmerged_or_404
from apps.incidents.impact import scope
from apps.incidents.impact.affected import list_component_marks, mark_affected
from apps.incidents.impact.scope_changes import set_impacts
from apps.incidents.lifecycle import terms
from apps.incidents.lifecycle.client_import import CLIENT_IMPORT
from apps.incidents.models import Client, Incident
from apps.web import rest_api
from apps.web.bulk_import import OPENAPI_REQUEST_BODY, ImportOptions, ImportResponse, handle_import
from apps.web.edits import with_edit_lock
from apps.web.requests import Request

router = Router(tags=["incidents"])


class SeverityDefinitionUpdate(rest_api.Body):
    """The organisation's definition of a severity."""

    name: str = Field("", description="Display name, such as Critical.")
    meaning: str = ""
    respond_minutes: rest_api.Minutes | None = Field(None, description="Target response time in minutes.")


class ClientNames(rest_api.Body):
    """The complete list of the organisation's clients."""

    names: list[str] = Field(max_length=terms.MAX_CLIENTS)


class IncidentScopeUpdate(rest_api.Body):
    """What an incident affects. An omitted list is unchanged; an empty list clears it."""

    environments: list[EnvironmentImpact] | None = Field(
        None, max_length=scope.MAX_ENVIRONMENTS, description="The primary one stays affected, and need not be listed."
    )
    components: list[ComponentImpact] | None = Field(None, max_length=200, description="Of any affected service.")
    component_names: list[str] | None = Field(
        None, max_length=50, description="Names of the primary service's components."
    )
    clients: list[str] | None = Field(None, max_length=terms.MAX_CLIENTS)


class SeverityDefinitionResponse(rest_api.ResponseSchema):
    """The organisation's definition of a severity, or the default."""

    severity: str = Field(description="`P0` to `P3`.")
    name: str
    meaning: str
    respond_minutes: int | None = Field(description="Target response time in minutes.")


class ClientResponse(rest_api.ResponseSchema):
    """A customer that can be marked as affected by an incident."""

    id: UUID
    name: str


@router.get("/severities", response=rest_api.Page[SeverityDefinitionResponse], summary="List severity definitions")
def list_severities(request: Request, listing: Query[rest_api.Listing]) -> rest_api.Page[SeverityDefinitionResponse]:
    """All four severities, most severe first."""
    may_in_any_scope(request.actor, SEE_INTERNAL).raise_if_denied()
    return rest_api.paginate_list(
        request,
        terms.list_severity_definitions(request.organisation.pk),
        render=SeverityDefinitionResponse.model_validate,
        key="severity",
    )


@router.put("/severities/{severity}", response=SeverityDefinitionResponse, summary="Update a severity definition")
@with_edit_lock
def define_severity(request: Request, severity: str, body: SeverityDefinitionUpdate) -> SeverityDefinitionResponse:
    """The definition is shown wherever a severity is selected."""
    rest_api.require_scope(request, rest_api.ADMIN)
    fields = body.model_dump()
    actor = rest_api.get_actor(request)
    definition = terms.define_severity(request.organisation, by=actor, severity=severity, **fields)
    return SeverityDefinitionResponse.model_validate(definition)


@router.get("/clients", response=rest_api.Page[ClientResponse], summary="List clients")
def list_clients(request: Request, listing: Query[rest_api.Listing]) -> rest_api.Page[ClientResponse]:
    """Ordered by name."""
    may_in_any_scope(request.actor, SEE_INTERNAL).raise_if_denied()
    return rest_api.paginate_list(
        request, terms.list_clients(request.organisation.pk), render=ClientResponse.model_validate
    )


@router.put("/clients", response=rest_api.Page[ClientResponse], summary="Replace the client list")
@with_edit_lock
def name_clients(request: Request, body: ClientNames) -> rest_api.Page[ClientResponse]:
    """Replaces the whole list. Removed clients remain on the incidents in which they were marked."""
    rest_api.require_scope(request, rest_api.ADMIN)
    clients = terms.set_clients(request.organisation, by=rest_api.get_actor(request), names=body.names)
    return rest_api.Page(items=[ClientResponse.model_validate(client) for client in clients], next=None)


@router.post(
    "/clients/import",
    response=ImportResponse,
    openapi_extra=OPENAPI_REQUEST_BODY,
    summary="Import clients",
)
def import_clients(request: Request, options: Query[ImportOptions]) -> ImportResponse:
    """Accepts a `name` column, or one name per line. Existing clients are kept."""
    return handle_import(request, CLIENT_IMPORT, options)


@router.put(
    "/incidents/{id}/affected", response=VisibleIncident, summary="Set affected environments, components and clients"
)
@with_edit_lock
def set_affected(request: Request, id: str, body: IncidentScopeUpdate) -> VisibleIncident:
    """Replaces each list in the request. Components are named on the status page; clients never are."""
    rest_api.require_scope(request, rest_api.WRITE)
    incident = get_unmerged_or_404(request, id, Incident.objects.with_related())
    clients = None if body.clients is None else resolve_clients(request, body.clients)
    components, impacts = resolve_components(
        request, incident.service, body.component_names or (), body.components or ()
    )
    # Components can be given in either of two fields. If both are omitted, the current ones are left unchanged.
    replaces_components = body.component_names is not None or body.components is not None
    with transaction.atomic():
        if body.environments is not None:
            impact_changes = resolve_impacts(request, body.environments)
            set_impacts(incident, impact_changes, by=request.actor, replace=True)
        if body.components is None:
            # `component_names` alone replaces only the primary service's components, so keep the other services'.
            reloaded_incident = get_unmerged_or_404(request, id)
            marks = list_component_marks(reloaded_incident)
            components += [mark.component for mark in marks if mark.service != incident.service]
        mark_affected(
            incident,
            by=request.actor,
            components=components if replaces_components else None,
            clients=clients,
            impacts=impacts,
        )
    return reload_and_serialize(request, incident)


def resolve_clients(request: Request, names: Sequence[str]) -> list[Client]:
    """Look up clients by name. Raises `InvalidInputError` (`unknown_reference`)."""
    clients_by_name = {
        client.name: client for client in Client.objects.filter(organisation=request.organisation, name__in=names)
    }
    unique_names = dict.fromkeys(names)
    # For a name that the bulk query missed, `resolve_reference` raises the standard error.
    return [
        clients_by_name.get(name) or rest_api.resolve_reference(Client, request, "clients", name=name)
        for name in unique_names
    ]
