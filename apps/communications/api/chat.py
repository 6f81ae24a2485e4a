"""Accounts in chats, calls to whole channels, and incidents at paging systems, for programs."""

from __future__ import annotations

from typing import Annotated, Any

from ninja import Field, Query, Router, Status

from apps.accounts import rest_api
from apps.accounts.permission_codes import ADMINISTER, SEE_INTERNAL
from apps.accounts.permissions import may
from apps.accounts.requests import Request
from apps.communications.chat import accounts, pagerduty_incidents, role_mentions
from apps.communications.models import ChatAccount, Loudness
from apps.communications.outbox import outbox
from apps.incidents.models import Incident, Severity
from apps.providers.models import Connection
from apps.timeline.entries import moment

router = Router(tags=["communications"])


class NewChatAccount(rest_api.Body):
    """The last part of the address that the chat gave to whoever pressed a button there."""

    ticket: str = Field(max_length=2000)


@router.get("/chat-accounts", response=dict, summary="Accounts in chats that answer for me")
def list_chat_accounts(request: Request, listing: Query[rest_api.Listing]) -> dict[str, Any]:
    """Oldest first, also those that are over."""
    mine = ChatAccount.objects.filter(person=rest_api.person_of(request))
    return rest_api.page(request, mine, order="linked_at", render=as_json)


@router.post("/chat-accounts", response={201: dict}, summary="Let an account in a chat answer for me")
@rest_api.idempotent
def create_chat_account(request: Request, body: NewChatAccount) -> Status:
    """Works once, within 15 minutes of the press."""
    rest_api.require_scope(request, rest_api.APPROVE)
    person = rest_api.person_of(request)
    return Status(201, as_json(accounts.link(accounts.read(body.ticket, person.organisation_id), by=person)))


@router.delete("/chat-accounts/{id}", response={204: None}, summary="Let an account in a chat answer for nobody")
def delete_chat_account(request: Request, id: str) -> Status:
    """One's own; an administrator ends anybody's. A second call changes nothing."""
    rest_api.require_scope(request, rest_api.WRITE)
    accounts.end(rest_api.find(ChatAccount, request, pk=id), by=rest_api.person_of(request))
    return Status(204, None)


class NewLoudness(rest_api.Body):
    """Severities, such as P0."""

    everybody: list[Annotated[str, rest_api.OneOf(Severity, named=True)]] = Field(
        [], max_length=10, description="At these everybody in the channel is called"
    )
    present: list[Annotated[str, rest_api.OneOf(Severity, named=True)]] = Field(
        [], max_length=10, description="At these only who is there just now"
    )


@router.get("/loudness", response=dict, summary="At which severities whole channels are called")
def get_loudness(request: Request) -> dict[str, Any]:
    """Without a word of an administrator at none."""
    may(request.actor, ADMINISTER).or_refuse()
    return loudness_as_json(outbox.loudness_of(request.organisation.pk))


@router.put("/loudness", response=dict, summary="Say at which severities whole channels are called")
def put_loudness(request: Request, body: NewLoudness) -> dict[str, Any]:
    """From the next incident on."""
    rest_api.require_scope(request, rest_api.ADMIN)
    given = body.model_dump()
    return loudness_as_json(outbox.change_loudness(request.organisation, by=request.actor, **given))


class NewGroups(rest_api.Body):
    """The whole list: a role that is left out is called by its people."""

    groups: dict[str, str] = Field({}, description="The id of a group in the chat, such as S0614TZR7, by role")


@router.get("/connections/{id}/groups", response=dict, summary="Which groups of a chat are called for roles")
def get_groups(request: Request, id: str) -> dict[str, Any]:
    """Where an update to the team says `@engineering-lead`, this group is called."""
    may(request.actor, ADMINISTER).or_refuse()
    return {"groups": role_mentions.groups_of(rest_api.find(Connection, request, pk=id))}


@router.put("/connections/{id}/groups", response=dict, summary="Name the groups of a chat that are called for roles")
def put_groups(request: Request, id: str, body: NewGroups) -> dict[str, Any]:
    """Sending the same again changes nothing."""
    rest_api.require_scope(request, rest_api.ADMIN)
    chat = rest_api.find(Connection, request, pk=id)
    return {"groups": role_mentions.name_groups(chat, by=request.actor, groups=body.groups)}


class NewCounterpart(rest_api.Body):
    """An incident at another system."""

    connection: str = Field(description="The id of a connection that pages people")
    reference: str = Field(max_length=500, description="Its number, id or address there")


@router.get("/incidents/{id}/counterparts", response=dict, summary="Which incidents elsewhere go with this one")
def list_counterparts(request: Request, id: str, listing: Query[rest_api.Listing]) -> dict[str, Any]:
    """One for each system that pages people; `reference` is null where nobody has said."""
    incident = rest_api.find(Incident, request, pk=id)
    may(request.actor, SEE_INTERNAL, incident).or_refuse()
    return rest_api.page_of_list(
        request, pagerduty_incidents.systems_of(incident), render=lambda there: counterpart_as_json(incident, there)
    )


@router.put("/incidents/{id}/counterparts", response=dict, summary="Say which incident elsewhere goes with this one")
def put_counterpart(request: Request, id: str, body: NewCounterpart) -> dict[str, Any]:
    """What was told and waits for that is sent now."""
    rest_api.require_scope(request, rest_api.WRITE)
    incident = rest_api.find(Incident, request, pk=id)
    there = rest_api.refer(Connection, request, "connection", pk=body.connection)
    pagerduty_incidents.name_counterpart(incident, there, body.reference, by=request.actor)
    return counterpart_as_json(incident, there)


def counterpart_as_json(incident: Incident, there: Connection) -> dict[str, Any]:
    """Return what an incident is called at one system."""
    reference = pagerduty_incidents.reference_of(incident, there)
    return {"connection": str(there.pk), "name": there.name, "reference": reference or None}


def loudness_as_json(said: Loudness) -> dict[str, Any]:
    """Return at which severities whole channels are called."""
    return {"everybody": said.everybody, "present": said.present}


def as_json(account: ChatAccount) -> dict[str, Any]:
    """Return an account for programs."""
    return {
        "id": str(account.pk),
        "name": account.name,
        "place": account.place,
        "linked_at": moment(account.linked_at),
        "expires_at": moment(account.expires_at),
        "ended_at": moment(account.ended_at),
    }
