"""Severities, clients, and what an incident touches, for programs."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from ninja import Field, Query, Router

from apps.accounts import rest_api
from apps.accounts.bulk_import import api as lists
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may_somewhere
from apps.accounts.requests import Request
from apps.deployments.models import Part, Service
from apps.incidents import terms
from apps.incidents.affected import mark_affected
from apps.incidents.api.as_json import as_json
from apps.incidents.client_list import CLIENTS
from apps.incidents.models import Client, Incident, SeverityMeaning
from apps.incidents.permissions import sees_inside

router = Router(tags=["incidents"])


class Meaning(rest_api.Body):
    """What a severity means here."""

    name: str = Field("", description="What you call it: Critical.")
    meaning: str = ""
    respond_minutes: rest_api.Minutes | None = Field(None, description="How soon somebody has to answer.")


class Clients(rest_api.Body):
    """Whom the organisation serves: the whole list."""

    names: list[str] = Field(max_length=terms.MOST_CLIENTS)


class Marks(rest_api.Body):
    """What an incident touches, by name. What is left out stays; an empty list takes every mark away."""

    parts: list[str] | None = Field(None, max_length=50)
    clients: list[str] | None = Field(None, max_length=terms.MOST_CLIENTS)


@router.get("/severities", response=dict, summary="What each severity means here")
def list_severities(request: Request, listing: Query[rest_api.Listing]) -> dict[str, Any]:
    """All four, the worst first."""
    may_somewhere(request.actor, SEE_INTERNAL).or_refuse()
    return rest_api.page_of_list(request, terms.meanings(request.organisation.pk), render=_meaning, key="severity")


@router.put("/severities/{severity}", response=dict, summary="Say what a severity means here")
def define_severity(request: Request, severity: str, body: Meaning) -> dict[str, Any]:
    """It is shown wherever somebody judges an incident."""
    rest_api.require_scope(request, rest_api.ADMIN)
    given = body.model_dump()
    return _meaning(
        terms.define_severity(request.organisation, by=rest_api.actor_of(request), severity=severity, **given)
    )


@router.get("/clients", response=dict, summary="Whom the organisation serves")
def list_clients(request: Request, listing: Query[rest_api.Listing]) -> dict[str, Any]:
    """By their names."""
    may_somewhere(request.actor, SEE_INTERNAL).or_refuse()
    return rest_api.page_of_list(request, terms.clients(request.organisation.pk), render=_client)


@router.put("/clients", response=dict, summary="Name whom the organisation serves")
def name_clients(request: Request, body: Clients) -> dict[str, Any]:
    """The whole list. Who is named no more stays with the incidents that they were marked in."""
    rest_api.require_scope(request, rest_api.ADMIN)
    named = terms.name_clients(request.organisation, by=rest_api.actor_of(request), names=body.names)
    return {"items": [_client(one) for one in named], "next": None}


@router.post("/clients/list", response=dict, openapi_extra=lists.ACCEPTED, summary="Bring a list of clients")
def bring_clients(request: Request, asked: Query[lists.Bringing]) -> dict[str, Any]:
    """The column name, or one on each line. Who is named already stays."""
    return lists.answer(request, CLIENTS, asked)


@router.put("/incidents/{id}/affected", response=dict, summary="Mark what an incident touches")
def set_affected(request: Request, id: str, body: Marks) -> dict[str, Any]:
    """Parts are named on the status page, clients never are."""
    rest_api.require_scope(request, rest_api.WRITE)
    incident = rest_api.find(Incident.objects.told(), request, pk=id)
    parts = None if body.parts is None else parts_named(request, incident.service, body.parts)
    clients = None if body.clients is None else clients_named(request, body.clients)
    mark_affected(incident, by=request.actor, parts=parts, clients=clients)
    return as_json(Incident.objects.told().get(pk=incident.pk), sees_inside(request.actor, incident), alone=True)


def parts_named(request: Request, service: Service, names: Sequence[str]) -> list[Part]:
    """Return the parts of a service that a body names. Raises Unacceptable (unknown_reference)."""
    rows = Part.objects.filter(service=service)
    return [rest_api.refer(rows, request, "parts", name=name) for name in dict.fromkeys(names)]


def clients_named(request: Request, names: Sequence[str]) -> list[Client]:
    """Return the clients that a body names. Raises Unacceptable (unknown_reference)."""
    known = {one.name: one for one in Client.objects.filter(organisation=request.organisation, name__in=names)}
    return [known.get(name) or rest_api.refer(Client, request, "clients", name=name) for name in dict.fromkeys(names)]


def _meaning(one: SeverityMeaning) -> dict[str, Any]:
    names = ("severity", "name", "meaning", "respond_minutes")
    return {name: getattr(one, name) for name in names}


def _client(client: Client) -> dict[str, str]:
    return {"id": str(client.pk), "name": client.name}
