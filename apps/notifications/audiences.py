"""Keeps internal text out of the chat channels that stakeholders or customers read.

A channel is external while a notification rule sends stakeholder or public updates to it, through any connection. It
then receives only what such rules send.
"""

from __future__ import annotations

from typing import NamedTuple
from uuid import UUID

from django.db.models import F

from apps.notifications.formats import HTTP_PROVIDER, get_chat_provider, get_message_role
from apps.notifications.models import Notification
from apps.notifications.scoped_channels import CHAT_ROLE
from apps.providers.connections import (
    DecryptionError,
    EncryptionKeysError,
    build_config,
    list_names,
    load_offline_config,
)
from apps.providers.models import Connection
from apps.timeline.models import Visibility
from rollback_portal.sdk.capabilities.chat import SupportsChannelIdentity
from rollback_portal.sdk.shared.post_only_chat import OutboundChat

EXTERNAL_AUDIENCES = (Visibility.STAKEHOLDER, Visibility.PUBLIC)
REMEDY = "Select a chat connection whose channel only the team reads, or delete the notification rule."


class ExternalRule(NamedTuple):
    """A notification rule for stakeholder or public updates, and the connection through which it posts."""

    route_id: UUID
    connection: Connection


def is_withheld(notification: Notification) -> bool:
    """Return whether the message, which need not be saved, would put internal text in an external channel."""
    is_personal = notification.person_id or notification.recipients
    if notification.connection is None or is_personal or has_external_route(notification):
        return False
    return not is_internal_channel(notification.connection, notification.channel)


def has_external_route(notification: Notification) -> bool:
    """Return whether a notification rule for stakeholders or the public sends the message."""
    return notification.route is not None and notification.route.audience in EXTERNAL_AUDIENCES


def is_internal_channel(connection: Connection, channel: str = "") -> bool:
    """Return whether internal text may be posted in `channel`, or else in the connection's own channel."""
    return find_external_rule(connection, channel) is None


def explain_withholding(connection: Connection, channel: str = "") -> str:
    """Return why the channel gets no internal messages, or "" if it does."""
    rule = find_external_rule(connection, channel)
    if rule is None:
        return ""
    # The rule's name is omitted, because it can name a client or a service that the reader may not see.
    through = "" if rule.connection == connection else f" through {rule.connection.name}"
    is_own_channel = channel.lstrip("#") in ("", str(connection.settings.get("channel") or "").lstrip("#"))
    label = connection.name if is_own_channel else f"{channel} in {connection.name}"
    return (
        f"{label} gets no internal messages, because a notification rule sends stakeholder or public updates "
        f"to that channel{through}."
    )


def find_external_rule(connection: Connection, channel: str = "") -> ExternalRule | None:
    """Return a rule that makes the channel external. A connection that is not a chat has none."""
    is_http = connection.provider == HTTP_PROVIDER  # it has many roles, so it is a chat only if it is used as one
    if not is_http and get_message_role(connection.provider) != CHAT_ROLE:
        return None
    senders = Connection.objects.filter(
        organisation_id=connection.organisation_id,
        provider=connection.provider,
        removed_at=None,
        routes__audience__in=EXTERNAL_AUDIENCES,
        routes__retired_at=None,
    )
    rules = [ExternalRule(row.route_id, row) for row in senders.annotate(route_id=F("routes__pk")).order_by("name")]
    if not rules or (is_http and not connection.uses.filter(role=CHAT_ROLE).exists()):
        return None
    keys = _list_channel_keys(connection, channel)
    return next((rule for rule in rules if keys & _list_channel_keys(rule.connection, "")), None)


def _list_channel_keys(connection: Connection, channel: str) -> set[str]:
    """Return the keys of the channel in which a message for `channel` appears. They can contain credentials.

    Two channels of one provider are the same if they share a key.
    """
    provider = get_chat_provider(connection)
    try:
        access = load_offline_config(connection)
    except DecryptionError, EncryptionKeysError:  # its settings may still identify the channel
        access = build_config(connection, {})

    if not isinstance(provider, SupportsChannelIdentity):
        ignores_channel = provider is None or (
            isinstance(provider, OutboundChat) and not provider.can_post_in(access, channel)
        )
        name = str(("" if ignores_channel else channel) or connection.settings.get("channel") or "").lstrip("#")
        settings = {**connection.settings, "channel": name}
        return {repr((connection.base_url, sorted(settings.items()), sorted(access.credentials.items())))}

    keys = {provider.identify_channel(access, channel)}
    own_keys = {provider.identify_channel(access, "")}
    for names in list_names(connection.findings):  # what the latest connection check learned about its own channel
        if channel_id := names.get("id"):
            own_keys |= {channel_id, provider.identify_channel(access, names.get("name", ""))}
    return own_keys if keys <= own_keys else keys
