"""Votes from chat buttons, which get the same checks as on the web."""

from __future__ import annotations

from uuid import UUID

from apps.accounts.authentication import may_proceed_under_mfa_policy
from apps.approvals.models import ApprovalRequest, ApprovalState
from apps.approvals.requests import Ballot, cast_vote
from apps.chat import accounts
from apps.chat.buttons import APPROVE, REJECT, get_request_url, may_vote_in_chat
from apps.chat.group_progress import list_decided_together
from apps.chat.live_messages import build_request_card
from apps.core.exceptions import ApplicationError, deny
from apps.notifications.outbox import MAX_KEY_LENGTH, enqueue
from apps.providers.models import Connection
from rollback_portal.sdk.capabilities.chat import ChatInteraction

VOTE_CONFIRMATIONS = {APPROVE: "You approved: {title}", REJECT: "You rejected: {title}"}
NOT_LINKED_MESSAGE = (
    "Your decision was not recorded because this chat account is not linked to the portal. Link your account: {url}"
)
REQUEST_MISSING_MESSAGE = "This approval request no longer exists. Your decision was not recorded."


def handle_vote(connection: Connection, interaction: ChatInteraction, delivery: str) -> None:
    """Cast the vote of a pressed button, and queue an ephemeral reply with the result."""
    reply = _cast_vote(connection, interaction)
    key = f"pressed:{delivery}"[:MAX_KEY_LENGTH]
    enqueue(
        connection, reply, deduplication_key=key, scopes=(), channel=interaction.channel, recipients=[interaction.user]
    )


def _cast_vote(connection: Connection, interaction: ChatInteraction) -> str:
    """Cast the vote through the same function as the web view, and return the reply for the user."""
    person = accounts.find_linked_person(connection, interaction)
    if person is None:
        return NOT_LINKED_MESSAGE.format(url=accounts.build_link_url(connection, interaction))
    request_id, content_hash = interaction.value.partition(":")[0], interaction.value.rpartition(":")[2]
    approval_request = _find_approval_request(connection, request_id)
    if approval_request is None:
        return REQUEST_MISSING_MESSAGE

    # For a closed request, skip this check so that the reply comes from `cast_vote` below.
    if approval_request.state == ApprovalState.OPEN:
        chat_permission = may_vote_in_chat(list_decided_together(approval_request))
        current_buttons = build_request_card(approval_request, connection).message.buttons
        if chat_permission and all(button.value != interaction.value for button in current_buttons):
            chat_permission = deny("This message does not show the current request in full. Review it in the portal.")
        if not chat_permission:
            return f"{chat_permission.reason} Your decision was not recorded: {get_request_url(approval_request)}"

    try:
        may_proceed_under_mfa_policy(person).raise_if_denied()
        note = f"via {connection.name}"
        cast_vote(approval_request, Ballot(interaction.action, content_hash, note=note), by=person)
    except ApplicationError as error:
        return f"{error.message} {get_request_url(approval_request)}"
    return VOTE_CONFIRMATIONS[interaction.action].format(title=approval_request.decision_title)


def _find_approval_request(connection: Connection, request_id: str) -> ApprovalRequest | None:
    try:
        pk = UUID(request_id)
    except ValueError:
        return None
    approval_requests = ApprovalRequest.objects.select_related("environment")
    return approval_requests.filter(pk=pk, organisation_id=connection.organisation_id).first()
