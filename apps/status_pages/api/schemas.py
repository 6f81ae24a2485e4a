"""Response schemas for status updates, the status page, maintenance and subscriptions."""

from __future__ import annotations

from typing import Self
from uuid import UUID

from django.conf import settings
from django.urls import reverse
from django.utils import timezone
from pydantic import Field

from apps.accounts.models import Organisation
from apps.accounts.permissions import Principal
from apps.status_pages.models import Link, Maintenance, PendingUpdate, Subscription, Update
from apps.status_pages.public_urls import get_page_url, get_public_origin
from apps.status_pages.removed_references import get_maintenance_warning
from apps.status_pages.status_page import public_page, shared_links
from apps.status_pages.status_page.logo import get_logo_path
from apps.status_pages.updates.posting import join_notices
from apps.timeline.models import Visibility
from apps.web.rest_api import PreciseTimestamp, ResponseSchema


class StatusUpdateResponse(ResponseSchema):
    """A status update on an incident."""

    id: UUID
    incident: UUID
    audience: Visibility
    phase: str = Field(description="The incident state that the update announces")
    subject: str | None = Field(description="Email subject, if the author set one")
    text: str
    instructions: str | None = Field(
        description="What readers need to do, followed by `data_loss_notice`. Each is left out once it is withdrawn"
    )
    data_loss_notice: str | None = Field(description="Which data was lost. Null once it is withdrawn")
    channel: str | None = Field(description="Chat channel of a team update")
    author: str | None = Field(description="The author's name")
    created_at: PreciseTimestamp
    next_update_at: PreciseTimestamp | None
    corrected_at: PreciseTimestamp | None
    html_url: str

    @classmethod
    def from_model(cls, update: Update) -> Self:
        return cls.from_row(
            update,
            incident=update.incident_id,
            audience=Visibility(update.audience),
            subject=update.subject or None,
            instructions=join_notices(update.active_instructions, update.active_data_loss_notice) or None,
            data_loss_notice=update.active_data_loss_notice or None,
            channel=update.channel or None,
            author=update.author_name,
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
    instructions: str | None = Field(description="What readers need to do, followed by `data_loss_notice`")
    data_loss_notice: str | None = Field(description="Which data was lost")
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
        return cls.from_row(
            update,
            incident=update.incident_id,
            audience=Visibility(update.audience),
            subject=update.subject or None,
            instructions=join_notices(update.instructions, update.data_loss_notice) or None,
            data_loss_notice=update.data_loss_notice or None,
            author=update.author.name,
            corrects=update.corrects_id,
            approval=update.approval_request_id,
            state=update.approval_request.state,
            expires_at=update.approval_request.expires_at,
            html_url=settings.BASE_URL + reverse("status_pages:pending_updates", args=[update.incident_id]),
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
    """An email subscription to the status page, to one incident, or to all incidents that a user can see."""

    id: UUID
    address: str
    incident: UUID | None
    components: list[str] = Field(description="Names of the components that the subscriber selected")
    state: str = Field(description="`waiting` (unconfirmed), `heard` (active) or `paused`")
    requested_at: PreciseTimestamp = Field(description="When the subscription was requested")
    confirmed_at: PreciseTimestamp | None
    pause_reason: str

    @classmethod
    def from_model(cls, subscription: Subscription) -> Self:
        return cls.from_row(
            subscription,
            address=subscription.email,
            incident=subscription.incident_id,
            components=[selection.component.name for selection in subscription.components.all()],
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
        return cls.from_row(
            link,
            incident=link.incident_id,
            audience=Visibility(link.audience),
            url=None if link.inactive_reason else shared_links.get_url(link),
        )


class StatusPageResponse(ResponseSchema):
    """The status page configuration."""

    open: bool = Field(description="Whether the page is publicly accessible")
    introduction: str = Field(description="Introduction shown at the top of the page")
    components: dict[str, str] = Field(description="Map of environment ID to public component name, in display order")
    email_connection: UUID | None = Field(description="ID of the email connection for subscriber notifications")
    show_outages: bool | None = Field(description="Whether measured outages are shown. Null until someone decides")
    logo_url: str | None
    url: str

    @classmethod
    def from_model(cls, organisation: Organisation, viewer: Principal) -> Self:
        page, component_names = public_page.get_configuration(organisation, viewer)
        logo_path = get_logo_path(organisation)
        return cls(
            open=page.open,
            introduction=page.intro,
            components={str(environment_id): name for environment_id, name in component_names.items()},
            email_connection=page.email_connection_id,
            show_outages=page.shows_outages,
            logo_url=get_public_origin() + logo_path if logo_path else None,
            url=get_page_url(organisation.slug),
        )


class MaintenanceResponse(ResponseSchema):
    """Scheduled maintenance, as announced on the status page."""

    id: UUID
    title: str
    text: str
    state: str = Field(description="`ahead`, `under_way`, `over` or `cancelled`")
    starts_at: PreciseTimestamp
    ends_at: PreciseTimestamp
    components: list[str] = Field(description="Names of the affected status page components")
    window: UUID | None = Field(description="ID of the release window that it was created from")
    warning: str = Field(description="Set if it has not ended, but is withdrawn because no component is left")
    cancelled_at: PreciseTimestamp | None
    html_url: str

    @classmethod
    def from_model(cls, maintenance: Maintenance) -> Self:
        page_url = get_page_url(maintenance.organisation.slug)
        return cls.from_row(
            maintenance,
            state=maintenance.get_state(timezone.now()),
            components=[affected.component.name for affected in maintenance.components.all()],
            window=maintenance.window_id,
            warning=get_maintenance_warning(maintenance),
            html_url=f"{page_url}#maintenance-{maintenance.pk}",
        )


class PendingMaintenanceResponse(ResponseSchema):
    """A maintenance announcement that needs approval before it is published."""

    approval: UUID = Field(description="ID of the approval request")
    html_url: str
