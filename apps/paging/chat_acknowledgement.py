"""Handles the Acknowledge button on a page in chat."""

from __future__ import annotations

from collections.abc import Mapping

from django.core.exceptions import ValidationError

from apps.accounts.authentication import may_proceed_under_mfa_policy
from apps.chat import accounts
from apps.chat.buttons import ACKNOWLEDGE_PAGE
from apps.core.exceptions import ApplicationError
from apps.notifications.formats import get_chat_provider
from apps.notifications.outbox import MAX_KEY_LENGTH, enqueue
from apps.paging import lifecycle, status
from apps.paging.models import Page
from apps.providers.models import Connection
from rollback_portal.sdk.capabilities.chat import ChatInteraction


def handle_webhook(
    sender: object, *, connection: Connection, delivery: str, payload: Mapping[str, object], **_: object
) -> None:
    """If the webhook is a click on Acknowledge, acknowledge the page and queue an ephemeral reply with the result."""
    provider = get_chat_provider(connection)
    interaction = provider.parse_interaction(payload) if provider else None
    if interaction is None or interaction.action != ACKNOWLEDGE_PAGE or not interaction.user:
        return
    reply = _acknowledge(connection, interaction)
    key = f"pressed:{delivery}"[:MAX_KEY_LENGTH]
    enqueue(
        connection, reply, deduplication_key=key, scopes=(), channel=interaction.channel, recipients=[interaction.user]
    )


def _acknowledge(connection: Connection, interaction: ChatInteraction) -> str:
    """Acknowledge the page as the linked user, and return the reply for them."""
    person = accounts.find_linked_person(connection, interaction)
    if person is None:
        url = accounts.build_link_url(connection, interaction)
        return f"The page was not acknowledged because this chat account is not linked. Link your account: {url}"
    try:
        page = Page.objects.get(pk=interaction.value, organisation_id=connection.organisation_id)
    except Page.DoesNotExist, ValidationError:
        return "This page does not exist. Nothing was changed."
    try:
        may_proceed_under_mfa_policy(person).raise_if_denied()
        page = lifecycle.acknowledge(page, by=person)
    except ApplicationError as error:
        return error.message
    return status.describe_outcome(page)
