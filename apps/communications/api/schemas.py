"""Response schemas of the communications API."""

from __future__ import annotations

from typing import Self
from uuid import UUID

from pydantic import Field

from apps.chat.models import MentionPolicy
from apps.incidents.models import Incident
from apps.notifications.models import ChatAccount, Notification
from apps.paging.pagerduty_incidents import get_reference
from apps.providers.models import Connection
from apps.status_pages.models import Route
from apps.status_pages.removed_references import get_route_warning
from apps.timeline.models import Visibility
from apps.web.rest_api import PreciseTimestamp, ResponseSchema


class NotificationRuleResponse(ResponseSchema):
    """A recipient group and the connection used to notify it."""

    id: UUID
    name: str
    audience: Visibility
    connection: UUID
    recipients: list[str]
    timing: str = Field(description="When to notify: `at_once`, `assessed` or `by_hand`")
    only_visible: bool = Field(description="Whether the rule applies only to incidents that customers can see")
    service: str | None = Field(description="Service slug")
    client: str | None = Field(description="Client name")
    warning: str = Field(description="Set if its connection or client was removed, or its service is archived")

    @classmethod
    def from_model(cls, route: Route) -> Self:
        return cls.from_row(
            route,
            audience=Visibility(route.audience),
            connection=route.connection_id,
            only_visible=route.customer_visible_only,
            service=route.service.slug if route.service else None,
            client=route.client.name if route.client else None,
            warning=get_route_warning(route),
        )


class NotificationChannelResponse(ResponseSchema):
    """A notification destination, such as a chat channel or a mailing list."""

    name: str
    connection_name: str = Field(description="Name of the connection")
    contents: list[str] = Field(description="What is sent to the channel")
    warning: str = Field(description="Why internal messages for the channel are withheld and what to do, or empty")


class NotificationResponse(ResponseSchema):
    """A queued message and its delivery status."""

    id: UUID
    connection: str = Field(description="Name of the connection or device, or `Email` for the portal's own email")
    person: str | None = Field(description="The recipient's email address, for a message to one user")
    notification_rule: str | None = Field(description="Name of the notification rule")
    update: UUID | None
    text: str = Field(description="Empty after the `notification-text` retention period")
    state: str = Field(description="`waiting`, `sending`, `delivered` or `given_up`")
    attempts: int
    last_error: str
    created_at: PreciseTimestamp
    delivered_at: PreciseTimestamp | None
    opened_at: PreciseTimestamp | None

    @classmethod
    def from_model(cls, notification: Notification) -> Self:
        return cls.from_row(
            notification,
            connection=notification.transport_label,
            person=notification.person.email if notification.person else None,
            notification_rule=notification.route.name if notification.route else None,
            update=notification.update_id,
        )


class ChatAccountResponse(ResponseSchema):
    """A chat account that is linked to a user."""

    id: UUID
    name: str = Field(description="Display name in the chat")
    connection_name: str = Field(description="Name of the connection when the account was linked")
    linked_at: PreciseTimestamp
    expires_at: PreciseTimestamp
    ended_at: PreciseTimestamp | None = Field(description="When the account was unlinked")

    @classmethod
    def from_model(cls, account: ChatAccount) -> Self:
        return cls.from_row(account)


class MentionPolicyResponse(ResponseSchema):
    """The severities at which a whole channel is mentioned."""

    channel_severities: list[str] = Field(description="Severities that trigger an @channel mention (all members)")
    here_severities: list[str] = Field(description="Severities that trigger an @here mention (active members only)")

    @classmethod
    def from_model(cls, policy: MentionPolicy) -> Self:
        return cls(channel_severities=policy.channel_severities, here_severities=policy.here_severities)


class ChatGroupsResponse(ResponseSchema):
    """The chat user groups that are mentioned for roles."""

    groups: dict[str, str] = Field(description="Map of role to chat user group ID")


class ExternalIncidentResponse(ResponseSchema):
    """An incident's counterpart in a paging system."""

    connection: UUID
    name: str = Field(description="Name of the connection")
    reference: str | None = Field(description="Null if no incident has been linked")

    @classmethod
    def from_model(cls, incident: Incident, connection: Connection) -> Self:
        reference = get_reference(incident, connection)
        return cls(connection=connection.pk, name=connection.name, reference=reference or None)
