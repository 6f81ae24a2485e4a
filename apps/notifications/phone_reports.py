"""Handles delivery reports for SMS and calls. An unanswered call counts as undelivered."""

from __future__ import annotations

from typing import Any

from apps.core.clock import database_now
from apps.notifications import delivery
from apps.notifications.models import Notification, PersonalChannel
from apps.providers import registry
from apps.providers.models import Connection
from rollback_portal.sdk.capabilities.inbound_events import SupportsMessageReceipts


def handle_webhook(sender: object, *, connection: Connection, payload: dict[str, Any], **kwargs: object) -> None:
    """Record that an SMS was delivered or a call was answered, or the reason that it failed."""
    provider = registry.get_provider(connection.provider)
    if not isinstance(provider, SupportsMessageReceipts):
        return
    receipt = provider.arrival(payload)
    if receipt is None or not receipt.name:
        return
    notifications = Notification.objects.filter(connection=connection, external_reference=receipt.name)
    if receipt.arrived:
        notifications.filter(shown_at=None).update(shown_at=database_now())
        return
    for notification in notifications:
        is_channel_fault = notification.delivery_channel != PersonalChannel.CALL or receipt.is_call_not_placed
        delivery.mark_lost(notification, receipt.reason, is_channel_fault=is_channel_fault)
