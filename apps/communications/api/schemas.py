"""Response schemas of the communications API."""

from __future__ import annotations

from typing import Annotated, Self
from uuid import UUID

from django.conf import settings
from django.urls import reverse
from django.utils import timezone
from pydantic import Field

from apps.accounts.models import Organisation
from apps.accounts.rest_api import Formerly, PreciseTimestamp, ResponseSchema
from apps.communications.chat.accounts import get_transport_label
from apps.communications.chat.pagerduty_incidents import get_reference
from apps.communications.models import (
    ChatAccount,
    Link,
    Maintenance,
    MentionPolicy,
    Notification,
    PendingUpdate,
    Route,
    Subscription,
    Update,
)
from apps.communications.removed_references import get_maintenance_warning, get_route_warning
from apps.communications.status_page import public_page, shared_links
from apps.communications.status_page.logo import get_logo_path
from apps.incidents.models import Incident
from apps.providers.models import Connection
from apps.timeline.models import Visibility


class StatusUpdateResponse(ResponseSchema):
    """A status update on an incident."""

    id: UUID
    incident: UUID
    audience: Visibility
    phase: str = Field(description="The incident state that the update announces")
    subject: str | None = Field(description="Email subject, if the author set one")
    text: str
    channel: str | None = Field(description="Chat channel of an internal update")
    author: str | None = Field(description="The author's name")
    created_at: PreciseTimestamp
    next_update_at: PreciseTimestamp | None
    corrected_at: PreciseTimestamp | None
    html_url: str

    @classmethod
    def from_model(cls, update: Update) -> Self:
        return cls(
            id=update.pk,
            incident=update.incident_id,
            audience=Visibility(update.audience),
            phase=update.phase,
            subject=update.subject or None,
            text=update.text,
            channel=update.channel or None,
            author=update.author.name if update.author else None,
            created_at=update.created_at,
            next_update_at=update.next_update_at,
            corrected_at=update.corrected_at,
            html_url=settings.BASE_URL + update.incident.status_url,
        )


class PendingUpdateResponse(ResponseSchema):
    """A status update that needs approval before it is published."""

    id: UUID
    incident: UUID
    audience: Visibility
    phase: str = Field(description="The incident state that the update announces")
    subject: str | None = Field(description="Email subject, if the author set one")
    text: str
    author: str = Field(description="The author's name")
    next_update_minutes: int | None
    corrects: UUID | None = Field(description="ID of the update that this one corrects")
    created_at: PreciseTimestamp
    approval: UUID = Field(description="ID of the approval request")
    state: str = Field(description="State of the approval request")
    expires_at: PreciseTimestamp
    html_url: str

    @classmethod
    def from_model(cls, update: PendingUpdate) -> Self:
        return cls(
            id=update.pk,
            incident=update.incident_id,
            audience=Visibility(update.audience),
            phase=update.phase,
            subject=update.subject or None,
            text=update.text,
            author=update.author.name,
            next_update_minutes=update.next_update_minutes,
            corrects=update.corrects_id,
            created_at=update.created_at,
            approval=update.approval_request_id,
            state=update.approval_request.state,
            expires_at=update.approval_request.expires_at,
            html_url=settings.BASE_URL + reverse("communications:pending_updates", args=[update.incident_id]),
        )


class StatusPageExclusionResponse(ResponseSchema):
    """A decision not to publish an incident."""

    incident: UUID
    reason: str
    at: PreciseTimestamp


class IncidentSubscriptionResponse(ResponseSchema):
    """Your email subscription to one incident."""

    id: UUID
    address: str
    url: str = Field(description="The unsubscribe page")


class SubscriberResponse(ResponseSchema):
    """An email subscription to the status page, or to one incident."""

    id: UUID
    address: str
    incident: UUID | None
    components: Annotated[list[str], Formerly("parts")] = Field(
        description="Names of the components that the subscriber selected"
    )
    state: str = Field(description="`waiting` (unconfirmed), `heard` (active) or `paused`")
    requested_at: Annotated[PreciseTimestamp, Formerly("asked_at")] = Field(
        description="When the subscription was requested"
    )
    confirmed_at: PreciseTimestamp | None
    pause_reason: Annotated[str, Formerly("paused_because")]

    @classmethod
    def from_model(cls, subscription: Subscription) -> Self:
        return cls(
            id=subscription.pk,
            address=subscription.email,
            incident=subscription.incident_id,
            components=[selection.component.name for selection in subscription.components.all()],
            state=subscription.state,
            requested_at=subscription.requested_at,
            confirmed_at=subscription.confirmed_at,
            pause_reason=subscription.pause_reason,
        )


class ShareLinkResponse(ResponseSchema):
    """A link to an incident's status timeline that needs no account."""

    id: UUID
    incident: UUID
    audience: Visibility
    url: str | None = Field(description="Null once the link has expired or been revoked")
    created_at: PreciseTimestamp
    expires_at: PreciseTimestamp | None
    revoked_at: PreciseTimestamp | None

    @classmethod
    def from_model(cls, link: Link) -> Self:
        is_expired_or_revoked = link.over
        return cls(
            id=link.pk,
            incident=link.incident_id,
            audience=Visibility(link.audience),
            url=None if is_expired_or_revoked else shared_links.get_url(link),
            created_at=link.created_at,
            expires_at=link.expires_at,
            revoked_at=link.revoked_at,
        )


class StatusPageResponse(ResponseSchema):
    """The status page configuration."""

    open: bool = Field(description="Whether the page is publicly accessible")
    introduction: Annotated[str, Formerly("words")] = Field(description="Introduction shown at the top of the page")
    components: Annotated[dict[str, str], Formerly("parts")] = Field(
        description="Map of environment ID to public component name, in display order"
    )
    email_connection: Annotated[UUID | None, Formerly("mail")] = Field(
        description="ID of the email connection for subscriber notifications"
    )
    logo_url: str | None
    url: str

    @classmethod
    def from_model(cls, organisation: Organisation) -> Self:
        page, component_names = public_page.get_configuration(organisation)
        logo_path = get_logo_path(organisation)
        return cls(
            open=page.open,
            introduction=page.intro,
            components={str(environment_id): name for environment_id, name in component_names.items()},
            email_connection=page.mail_id,
            logo_url=settings.BASE_URL + logo_path if logo_path else None,
            url=settings.BASE_URL + reverse("communications:public", args=[organisation.slug]),
        )


class MaintenanceResponse(ResponseSchema):
    """Scheduled maintenance, as announced on the status page."""

    id: UUID
    title: str
    text: str
    state: str = Field(description="`ahead`, `under_way`, `over` or `cancelled`")
    starts_at: PreciseTimestamp
    ends_at: PreciseTimestamp
    components: Annotated[list[str], Formerly("parts")] = Field(
        description="Names of the affected status page components"
    )
    window: UUID | None = Field(description="ID of the release window that it was created from")
    warning: str = Field(description="Set if it has not ended, and a component is archived or none is left")
    cancelled_at: PreciseTimestamp | None
    html_url: str

    @classmethod
    def from_model(cls, maintenance: Maintenance) -> Self:
        page_url = settings.BASE_URL + reverse("communications:public", args=[maintenance.organisation.slug])
        return cls(
            id=maintenance.pk,
            title=maintenance.title,
            text=maintenance.text,
            state=maintenance.stage(timezone.now()),
            starts_at=maintenance.starts_at,
            ends_at=maintenance.ends_at,
            components=[affected.component.name for affected in maintenance.components.all()],
            window=maintenance.window_id,
            warning=get_maintenance_warning(maintenance),
            cancelled_at=maintenance.cancelled_at,
            html_url=f"{page_url}#maintenance-{maintenance.pk}",
        )


class PendingMaintenanceResponse(ResponseSchema):
    """A maintenance announcement that needs approval before it is published."""

    approval: UUID = Field(description="ID of the approval request")
    html_url: str


class NotificationRuleResponse(ResponseSchema):
    """A recipient group and the connection used to notify it."""

    id: UUID
    name: str
    audience: Visibility
    connection: UUID
    recipients: list[str]
    timing: Annotated[str, Formerly("moment")] = Field(description="When to notify: `at_once`, `assessed` or `by_hand`")
    only_visible: bool = Field(description="Whether the rule applies only to incidents that customers can see")
    service: str | None = Field(description="Service slug")
    client: str | None = Field(description="Client name")
    warning: str = Field(description="Set if its connection or client was removed, or its service is archived")

    @classmethod
    def from_model(cls, route: Route) -> Self:
        return cls(
            id=route.pk,
            name=route.name,
            audience=Visibility(route.audience),
            connection=route.connection_id,
            recipients=route.recipients,
            timing=route.timing,
            only_visible=route.only_visible,
            service=route.service.slug if route.service else None,
            client=route.client.name if route.client else None,
            warning=get_route_warning(route),
        )


class NotificationChannelResponse(ResponseSchema):
    """A notification destination, such as a chat channel or a mailing list."""

    name: str
    connection_name: Annotated[str, Formerly("by")] = Field(description="Name of the connection")
    contents: Annotated[list[str], Formerly("carries")] = Field(description="What is sent to the channel")


class NotificationResponse(ResponseSchema):
    """A queued message and its delivery status."""

    id: UUID
    connection: str = Field(description="Name of the connection or device, or `Email` for the portal's own email")
    person: str | None = Field(description="The recipient's email address, for a message to one user")
    notification_rule: Annotated[str | None, Formerly("route")] = Field(description="Name of the notification rule")
    update: UUID | None
    text: str
    state: str = Field(description="`waiting`, `sending`, `delivered` or `given_up`")
    attempts: int
    last_error: str
    created_at: PreciseTimestamp
    delivered_at: PreciseTimestamp | None
    opened_at: PreciseTimestamp | None

    @classmethod
    def from_model(cls, notification: Notification) -> Self:
        return cls(
            id=notification.pk,
            connection=get_transport_label(notification),
            person=notification.person.email if notification.person else None,
            notification_rule=notification.route.name if notification.route else None,
            update=notification.update_id,
            text=notification.text,
            state=notification.state,
            attempts=notification.attempts,
            last_error=notification.last_error,
            created_at=notification.created_at,
            delivered_at=notification.delivered_at,
            opened_at=notification.opened_at,
        )


class ChatAccountResponse(ResponseSchema):
    """A chat account that is linked to a user."""

    id: UUID
    name: str = Field(description="Display name in the chat")
    connection_name: Annotated[str, Formerly("place")] = Field(
        description="Name of the connection when the account was linked"
    )
    linked_at: PreciseTimestamp
    expires_at: PreciseTimestamp
    ended_at: PreciseTimestamp | None = Field(description="When the account was unlinked")

    @classmethod
    def from_model(cls, account: ChatAccount) -> Self:
        return cls(
            id=account.pk,
            name=account.name,
            connection_name=account.connection_name,
            linked_at=account.linked_at,
            expires_at=account.expires_at,
            ended_at=account.ended_at,
        )


class MentionPolicyResponse(ResponseSchema):
    """The severities at which a whole channel is mentioned."""

    channel_severities: Annotated[list[str], Formerly("everybody")] = Field(
        description="Severities that trigger an @channel mention (all members)"
    )
    here_severities: Annotated[list[str], Formerly("present")] = Field(
        description="Severities that trigger an @here mention (active members only)"
    )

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
