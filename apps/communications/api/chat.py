"""REST API for linked chat accounts, channel mentions, chat groups and external incidents."""

from __future__ import annotations

from typing import Annotated

from ninja import Field, Query, Router, Status

from apps.accounts.permission_codes import ADMINISTER, SEE_INTERNAL
from apps.accounts.permissions import may
from apps.chat import accounts, role_mentions, threads
from apps.communications.api.schemas import (
    ChatAccountResponse,
    ChatGroupsResponse,
    ExternalIncidentResponse,
    MentionPolicyResponse,
)
from apps.incidents.duplicates import get_unmerged_or_404
from apps.incidents.models import Severity
from apps.notifications.models import ChatAccount
from apps.paging import pagerduty_incidents
from apps.providers.models import Connection
from apps.web import rest_api
from apps.web.edits import with_edit_lock
from apps.web.requests import Request

router = Router(tags=["communications"])


class NewChatAccount(rest_api.Body):
    """The link token: the last segment of the URL sent to the chat user who pressed a button."""

    ticket: str = Field(max_length=2000)


@router.get("/chat-accounts", response=rest_api.Page[ChatAccountResponse], summary="List your linked chat accounts")
def list_chat_accounts(request: Request, listing: Query[rest_api.Listing]) -> rest_api.Page[ChatAccountResponse]:
    """Oldest first, including unlinked and expired accounts."""
    own_accounts = ChatAccount.objects.filter(person=rest_api.require_person(request))
    return rest_api.paginate(request, own_accounts, order="linked_at", render=ChatAccountResponse.from_model)


@router.post("/chat-accounts", response={201: ChatAccountResponse}, summary="Link a chat account")
@rest_api.idempotent
def create_chat_account(request: Request, body: NewChatAccount) -> Status[ChatAccountResponse]:
    """The token is single-use and expires 15 minutes after the button press."""
    rest_api.require_scope(request, rest_api.APPROVE)
    person = rest_api.require_person(request)
    token = accounts.parse_link_token(body.ticket, person.organisation_id)
    account = accounts.link_account(token, by=person)
    return Status(201, ChatAccountResponse.from_model(account))


@router.delete("/chat-accounts/{id}", response={204: None}, summary="Unlink a chat account")
def delete_chat_account(request: Request, id: str) -> Status:
    """You can unlink your own accounts; administrators can unlink any. Idempotent."""
    rest_api.require_scope(request, rest_api.WRITE)
    account = rest_api.get_or_404(ChatAccount, request, pk=id)
    accounts.unlink_account(account, by=rest_api.require_person(request))
    return Status(204, None)


class MentionPolicySettings(rest_api.Body):
    """The severities, such as P0, at which a whole channel is mentioned."""

    channel_severities: list[Annotated[str, rest_api.OneOf(Severity, custom_names=True)]] = Field(
        [], max_length=10, description="Severities that trigger an @channel mention (all members)"
    )
    here_severities: list[Annotated[str, rest_api.OneOf(Severity, custom_names=True)]] = Field(
        [], max_length=10, description="Severities that trigger an @here mention (active members only)"
    )


@router.get("/mention-policy", response=MentionPolicyResponse, summary="Get @channel mention settings")
def get_mention_policy(request: Request) -> MentionPolicyResponse:
    """Channel mentions are off for all severities by default."""
    may(request.actor, ADMINISTER).raise_if_denied()
    return MentionPolicyResponse.from_model(threads.get_mention_policy(request.organisation.pk))


@router.put("/mention-policy", response=MentionPolicyResponse, summary="Update @channel mention settings")
@with_edit_lock
def set_mention_policy(request: Request, body: MentionPolicySettings) -> MentionPolicyResponse:
    """Applies to future incidents."""
    rest_api.require_scope(request, rest_api.ADMIN)
    policy = threads.set_mention_policy(
        request.organisation,
        by=request.actor,
        channel_severities=body.channel_severities,
        here_severities=body.here_severities,
    )
    return MentionPolicyResponse.from_model(policy)


class ChatGroupMapping(rest_api.Body):
    """The complete mapping. For an omitted role, its members are mentioned individually."""

    groups: dict[str, str] = Field({}, description="Map of role to chat user group ID, such as S0614TZR7")


@router.get("/connections/{id}/groups", response=ChatGroupsResponse, summary="Get the chat groups mapped to roles")
def get_groups(request: Request, id: str) -> ChatGroupsResponse:
    """When an internal update contains a role such as `@engineering-lead`, the mapped group is mentioned."""
    may(request.actor, ADMINISTER).raise_if_denied()
    return ChatGroupsResponse(groups=role_mentions.get_groups(rest_api.get_or_404(Connection, request, pk=id)))


@router.put("/connections/{id}/groups", response=ChatGroupsResponse, summary="Map roles to chat groups")
@with_edit_lock
def put_groups(request: Request, id: str, body: ChatGroupMapping) -> ChatGroupsResponse:
    """Replaces the mapping. Idempotent."""
    rest_api.require_scope(request, rest_api.ADMIN)
    connection = rest_api.get_or_404(Connection, request, pk=id)
    groups = role_mentions.set_groups(connection, by=request.actor, groups=body.groups)
    return ChatGroupsResponse(groups=groups)


class ExternalIncidentLink(rest_api.Body):
    """An incident in an external system."""

    connection: str = Field(description="ID of a paging connection")
    reference: str = Field(max_length=500, description="Number, ID or URL of the external incident")


@router.get(
    "/incidents/{id}/linked-incidents",
    response=rest_api.Page[ExternalIncidentResponse],
    summary="List linked incidents",
)
def list_linked_incidents(
    request: Request, id: str, listing: Query[rest_api.Listing]
) -> rest_api.Page[ExternalIncidentResponse]:
    """One entry per paging connection. `reference` is null if no incident has been linked."""
    incident = get_unmerged_or_404(request, id)
    may(request.actor, SEE_INTERNAL, incident).raise_if_denied()
    return rest_api.paginate_list(
        request,
        pagerduty_incidents.list_paging_connections(incident),
        render=lambda connection: ExternalIncidentResponse.from_model(incident, connection),
    )


@router.put("/incidents/{id}/linked-incidents", response=ExternalIncidentResponse, summary="Link an external incident")
@with_edit_lock
def set_linked_incident(request: Request, id: str, body: ExternalIncidentLink) -> ExternalIncidentResponse:
    """Updates that were waiting for this link are sent immediately."""
    rest_api.require_scope(request, rest_api.WRITE)
    incident = get_unmerged_or_404(request, id)
    connection = rest_api.resolve_reference(Connection, request, "connection", pk=body.connection)
    pagerduty_incidents.link_external_incident(incident, connection, body.reference, by=request.actor)
    return ExternalIncidentResponse.from_model(incident, connection)
