"""The Acknowledge button on a page in chat."""

from __future__ import annotations

from django.core.exceptions import ValidationError

from apps.accounts import mfa_policy
from apps.communications.chat import accounts
from apps.communications.chat.buttons import MAX_REASON_LENGTH
from apps.communications.models import Notification, Page
from apps.communications.outbox.outbox import enqueue
from apps.communications.paging import lifecycle, status
from apps.core.exceptions import ApplicationError
from apps.providers.models import Connection
from rollback_portal.sdk.capabilities.chat import Button, ChatInteraction

ACKNOWLEDGE_PAGE = "acknowledge_page"


def build_buttons(notification: Notification) -> tuple[Button, ...]:
    """Return the Acknowledge button if the notification is about a page."""
    if notification.page_id is None:
        return ()
    return (Button("Acknowledge", ACKNOWLEDGE_PAGE, str(notification.page_id), tone="primary"),)


def handle_click(connection: Connection, interaction: ChatInteraction, delivery_id: str) -> None:
    """Acknowledge the page, and queue an ephemeral reply with the result."""
    reply = _acknowledge(connection, interaction)
    deduplication_key = f"pressed:{delivery_id}"[:MAX_REASON_LENGTH]
    enqueue(connection, reply, reason=deduplication_key, channel=interaction.channel, recipients=[interaction.user])


def _acknowledge(connection: Connection, interaction: ChatInteraction) -> str:
    """Acknowledge the page as the linked user, and return the reply for them."""
    person = accounts.find_linked_person(connection, interaction)
    if person is None:
        url = accounts.build_link_url(connection, interaction)
        return f"The page was not acknowledged because this chat account is not linked. Link your account: {url}"
    try:
        page = Page.objects.get(pk=interaction.value, organisation_id=connection.organisation_id)
    except (Page.DoesNotExist, ValidationError):
        return "This page does not exist. Nothing was changed."
    try:
        mfa_policy.may_proceed(person).raise_if_denied()
        page = lifecycle.acknowledge(page, by=person)
    except ApplicationError as error:
        return error.message
    return status.describe_outcome(page)
