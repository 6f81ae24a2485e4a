"""Inventory of notification channels and what is sent to each, derived from connections, playbooks and routes."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from functools import cache
from typing import NamedTuple

from apps.accounts.permissions import Principal, filter_visible_to
from apps.deployments.models import EnvironmentConnection
from apps.notifications.audiences import EXTERNAL_AUDIENCES, REMEDY, explain_withholding
from apps.playbooks.definition import ActionStep, Definition
from apps.playbooks.library import list_published
from apps.providers.models import Connection
from apps.status_pages.models import Route

PURPOSE_BY_ROLE = {  # what the portal itself sends, by connection role
    "chat": "approval requests, reminders and escalations for {place}",
    "mail": "approval and task emails for {place}",
}
PURPOSE_BY_AUDIENCE = {
    "internal": "all updates",
    "stakeholder": "stakeholder updates",
    "public": "public updates",
}
MAX_LISTED_RECIPIENTS = 3


@dataclass
class Channel:
    """A notification destination, such as #incidents, a mailing list or a status page."""

    name: str
    connection_name: str
    contents: list[str] = field(default_factory=list)
    warning: str = ""  # why the internal messages that are meant for it are withheld

    @property
    def pk(self) -> str:
        """The key used as the cursor in API pagination."""
        return f"{self.connection_name}:{self.name}"


class ChannelUse(NamedTuple):
    """One source of messages for a channel."""

    channel_name: str
    connection_name: str
    purpose: str
    withheld_reason: str = ""


def get_channel_inventory(person: Principal) -> list[Channel]:
    """Return the channels that `person` can see, sorted by name. Each lists its distinct purposes."""
    channels_by_key: dict[tuple[str, str], Channel] = {}
    seen_purposes = set()
    for name, connection_name, purpose, withheld_reason in _iter_channel_uses(person):
        key = (name.casefold(), connection_name)
        channel = channels_by_key.setdefault(key, Channel(name, connection_name))
        if withheld_reason:
            channel.warning = f"{withheld_reason} {REMEDY}"
        elif (key, purpose) not in seen_purposes:
            seen_purposes.add((key, purpose))
            channel.contents.append(purpose)
    return sorted(channels_by_key.values(), key=_get_sort_key)


def _get_sort_key(channel: Channel) -> tuple[str, str]:
    """Order by name, ignoring case and a leading #, then by connection name."""
    return channel.name.lstrip("#").casefold(), channel.connection_name


def _iter_channel_uses(person: Principal) -> Iterator[ChannelUse]:
    """Yield a channel and its purpose for each environment connection, playbook message and notification route."""
    environment_links = filter_visible_to(EnvironmentConnection.objects.filter(role__in=PURPOSE_BY_ROLE), person)
    ordered_links = environment_links.order_by("environment__service__name", "pk")
    link_rows = list(ordered_links.values_list("connection", "role", "environment__service__name", "environment__name"))
    connections_by_id = Connection.objects.in_bulk({connection_id for connection_id, *_ in link_rows})

    explain = cache(explain_withholding)
    chat_connections = set()
    for connection_id, role, service_name, environment_name in link_rows:
        connection = connections_by_id.get(connection_id)
        if connection is None:  # deleted concurrently
            continue
        purpose = PURPOSE_BY_ROLE[role].format(place=f"{service_name} {environment_name}")
        yield ChannelUse(_get_default_channel_name(connection), connection.name, purpose, explain(connection))
        if role == "chat":
            chat_connections.add(connection)

    # A playbook does not say which chat connection it posts to, so list its channels only if there is just one.
    if len(chat_connections) == 1:
        (chat,) = chat_connections
        yield from _iter_playbook_uses(person, chat)

    for route in filter_visible_to(Route.objects.filter(retired_at=None), person).select_related("connection"):
        yield _describe_route(route)


def _iter_playbook_uses(person: Principal, chat: Connection) -> Iterator[ChannelUse]:
    """Yield the channels of `chat` to which the organisation's published playbooks post."""
    default_name = _get_default_channel_name(chat)
    explain = cache(explain_withholding)
    for playbook in list_published(person.organisation_id):
        for name, purpose in _iter_playbook_channels(playbook.definition):
            yield ChannelUse(name or default_name, chat.name, purpose, explain(chat, name))


def _describe_route(route: Route) -> ChannelUse:
    recipients = ", ".join(route.recipients[:MAX_LISTED_RECIPIENTS])
    if len(route.recipients) > MAX_LISTED_RECIPIENTS:
        recipients += " …"
    channel_name = recipients or _get_default_channel_name(route.connection)
    purpose = f"{PURPOSE_BY_AUDIENCE[route.audience]} for {route.name}"
    withheld_reason = "" if route.audience in EXTERNAL_AUDIENCES else explain_withholding(route.connection)
    return ChannelUse(channel_name, route.connection.name, purpose, withheld_reason)


def _get_default_channel_name(connection: Connection) -> str:
    return format_channel_name(connection.settings.get("channel")) or connection.name


def _iter_playbook_channels(definition: Definition) -> Iterator[tuple[str, str]]:
    """Yield (channel name, purpose) for a playbook's messages. An empty name means the default channel."""
    for step in definition.steps:
        if isinstance(step, ActionStep) and step.role == "chat":
            yield format_channel_name(step.parameters.get("channel")), f"“{step.name}” ({definition.name})"
    for message in definition.messages:
        if message.channel:
            yield format_channel_name(message.channel), f"“{message.name}” ({definition.name})"


def format_channel_name(raw_name: object) -> str:
    """Return a channel name in its display form, such as `#incidents`."""
    name = str(raw_name or "").strip()
    is_placeholder_or_address = "{" in name or "@" in name
    if not name or is_placeholder_or_address:
        return name
    return "#" + name.lstrip("#")
