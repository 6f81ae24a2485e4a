"""Models for status updates, the status page, subscriptions and the notification outbox."""

from django.contrib.postgres.fields import ArrayField
from django.db import models
from django.db.models import Q
from django.db.models.functions import Now
from django.utils import timezone

from apps.communications.chat_models import (
    ChatAccount,
    ChatGroup,
    ChatSubmission,
    IncidentChannel,
    LinkedIncident,
    LiveMessage,
    LiveMessageKind,
    MentionPolicy,
)
from apps.communications.device_models import Device
from apps.communications.maintenance_models import Maintenance, MaintenanceComponent, PendingMaintenance
from apps.communications.page_models import Page, PageLevel, PageState
from apps.communications.recipient_models import NotifiedRecipient, NotifiedStatus
from apps.communications.status_page_models import Component, DailyCheckSummary, StatusPage, StatusPageLogo
from apps.incidents.states import IncidentState
from apps.providers.models import Connection
from apps.timeline.isolation.foreign_keys import OrganisationRow, TenantForeignKey, TenantOneToOneField

__all__ = [
    "ChatAccount",
    "ChatGroup",
    "ChatSubmission",
    "Component",
    "DailyCheckSummary",
    "Device",
    "IncidentChannel",
    "Link",
    "LinkedIncident",
    "LiveMessage",
    "LiveMessageKind",
    "Maintenance",
    "MaintenanceComponent",
    "MentionPolicy",
    "Notification",
    "NotifiedRecipient",
    "NotifiedStatus",
    "Page",
    "PageLevel",
    "PageState",
    "PendingMaintenance",
    "PendingUpdate",
    "PersonalChannel",
    "PublicUpdateWaiver",
    "Route",
    "RouteTiming",
    "StatusPage",
    "StatusPageLogo",
    "Update",
]


class Update(OrganisationRow):
    """A status update on an incident for one audience, with the time by which the next one is due."""

    incident = TenantForeignKey("incidents.Incident", related_name="updates")
    audience = models.CharField(max_length=12)
    phase = models.CharField(max_length=16)
    subject = models.CharField(max_length=200, blank=True, default="", db_default="")
    text = models.TextField()
    author = TenantForeignKey("accounts.Person", null=True, related_name="+")
    created_at = models.DateTimeField(db_default=Now(), editable=False)
    next_update_at = models.DateTimeField(null=True)
    approval_request = TenantOneToOneField(
        "approvals.ApprovalRequest", null=True, related_name="+", db_column="question_id"
    )  # prior approval, if any
    routed_at = models.DateTimeField(null=True)  # when it was queued for all matching routes
    mailed_at = models.DateTimeField(null=True)  # when queued for subscribers
    corrected_at = models.DateTimeField(null=True)  # the original text is in the audit log
    channel = models.CharField(max_length=120, blank=True, db_default="")  # chat channel, for internal updates

    class Meta:
        ordering = ["-created_at"]
        indexes = [
            models.Index(fields=["created_at"], name="updates_to_route", condition=Q(routed_at=None)),
            models.Index(fields=["created_at"], name="updates_to_mail", condition=Q(mailed_at=None)),
        ]
        constraints = [
            models.CheckConstraint(
                condition=Q(audience__in=["internal", "stakeholder", "public"]), name="update_audience_is_valid"
            )
        ]

    @property
    def phase_label(self) -> str:
        """The display name of the phase."""
        return str(IncidentState(self.phase).label)

    @property
    def headline(self) -> str:
        """The subject of its emails and the first line of its chat messages."""
        return self.subject or f"{self.phase_label}: {self.incident.title}"


class PendingUpdate(OrganisationRow):
    """An external update whose exact text is pending approval. Immutable; once posted it becomes an Update."""

    incident = TenantForeignKey("incidents.Incident", related_name="+")
    approval_request = TenantOneToOneField("approvals.ApprovalRequest", related_name="+", db_column="question_id")
    author = TenantForeignKey("accounts.Person", related_name="+")
    audience = models.CharField(max_length=12)
    phase = models.CharField(max_length=16)
    subject = models.CharField(max_length=200, blank=True, default="", db_default="")
    text = models.TextField()
    next_update_minutes = models.PositiveIntegerField(null=True)
    corrects = TenantForeignKey(Update, null=True, related_name="+")  # the update that this one corrects
    created_at = models.DateTimeField(db_default=Now(), editable=False)

    class Meta:
        db_table = "communications_waitingupdate"
        ordering = ["created_at"]
        constraints = [
            models.CheckConstraint(
                condition=Q(audience__in=["stakeholder", "public"]), name="pending_update_audience_is_external"
            )
        ]

    @property
    def content(self) -> bytes:
        """The bytes that are hashed for the approval request, one field per line.

        The trigger `pending_update_has_approval_request` recomputes the hash, so change both formats together.
        """
        minutes = "" if self.next_update_minutes is None else str(self.next_update_minutes)
        lines = [str(self.incident_id), self.audience, self.phase, minutes, self.text]
        if self.subject:  # no line if empty, so that the hash matches that of versions without this field
            lines.insert(0, self.subject)
        return "\n".join(lines).encode()

    @property
    def phase_label(self) -> str:
        """The display name of the phase."""
        return str(IncidentState(self.phase).label)


class PublicUpdateWaiver(OrganisationRow):
    """A decision not to publish an incident, which stops the reminders to post a public update."""

    incident = TenantOneToOneField("incidents.Incident", related_name="public_update_waiver")
    person = TenantForeignKey("accounts.Person", null=True, related_name="+")
    reason = models.CharField(max_length=300)
    created_at = models.DateTimeField(auto_now_add=True)

    class Meta:
        db_table = "communications_publicsilence"


class Link(OrganisationRow):
    """A share link to an incident's status timeline that needs no account. Its signature is never stored."""

    incident = TenantForeignKey("incidents.Incident", related_name="links")
    audience = models.CharField(max_length=12)
    author = TenantForeignKey("accounts.Person", null=True, related_name="+")
    created_at = models.DateTimeField(auto_now_add=True)
    expires_at = models.DateTimeField(null=True)
    revoked_at = models.DateTimeField(null=True)

    class Meta:
        ordering = ["created_at"]
        constraints = [
            models.CheckConstraint(
                condition=Q(audience__in=["stakeholder", "public"]), name="link_audience_is_external"
            )
        ]

    @property
    def over(self) -> str:
        """Why the link is no longer valid ("revoked" or "expired"), or an empty string while it is valid."""
        if self.revoked_at:
            return "revoked"
        return "expired" if self.expires_at and self.expires_at <= timezone.now() else ""


class RouteTiming(models.TextChoices):
    """When a route's recipients are notified of an incident."""

    AT_ONCE = "at_once", "Immediately"
    ASSESSED = "assessed", "Once the cause is identified"
    BY_HAND = "by_hand", "Only when selected manually"


class Route(OrganisationRow):
    """A recipient group and its connection, such as agencies by email, a partner's channel or a status page."""

    name = models.CharField(max_length=120)
    audience = models.CharField(max_length=12)
    connection = TenantForeignKey("providers.Connection", related_name="+")
    recipients = ArrayField(models.CharField(max_length=254), default=list)  # for email
    timing = models.CharField(max_length=12, choices=RouteTiming, default=RouteTiming.AT_ONCE, db_column="moment")
    only_visible = models.BooleanField(default=False)  # customer-visible incidents only
    service = TenantForeignKey("deployments.Service", null=True, related_name="+")
    client = TenantForeignKey("incidents.Client", null=True, related_name="+")  # only incidents affecting it
    retired_at = models.DateTimeField(null=True)

    class Meta:
        ordering = ["name"]
        constraints = [
            models.UniqueConstraint(
                fields=["organisation", "name"], condition=Q(retired_at=None), name="one_route_per_name"
            ),
            models.CheckConstraint(
                condition=Q(audience__in=["internal", "stakeholder", "public"]), name="route_audience_is_valid"
            ),
        ]

    def __str__(self) -> str:
        return self.name


class PersonalChannel(models.TextChoices):
    """A channel for notifying an individual, which they can disable."""

    MAIL = "mail", "email"
    PHONE = "phone", "push notification"
    CHAT = "chat", "chat"
    TEXT = "text", "SMS"
    CALL = "call", "phone call"


TELEPHONY_CHANNELS = (PersonalChannel.TEXT, PersonalChannel.CALL)  # only for alerts that may wake a person


class Notification(OrganisationRow):
    """An outbox message. Delivery is at least once, with a marker for detecting duplicates.

    A message to one `person` is sent through a connection or, without one, by the portal's email backend or to their
    `device`.
    """

    connection = TenantForeignKey("providers.Connection", null=True, related_name="+")
    person = TenantForeignKey("accounts.Person", null=True, related_name="+")
    delivery_channel = models.CharField(
        max_length=8, choices=PersonalChannel, blank=True, db_default="", db_column="way"
    )
    device = TenantForeignKey(Device, null=True, related_name="+")
    urgent = models.BooleanField(default=False, db_default=False, db_column="rings")  # ignores quiet hours
    link_url = models.CharField(max_length=300, blank=True, db_default="", db_column="leads_to")  # link target
    shown_at = models.DateTimeField(null=True)  # on the device
    opened_at = models.DateTimeField(null=True)  # when the recipient clicked it
    incident = TenantForeignKey("incidents.Incident", null=True, related_name="notifications")
    approval_request = TenantForeignKey(
        "approvals.ApprovalRequest", null=True, related_name="notifications", db_column="question_id"
    )
    route = TenantForeignKey(Route, null=True, related_name="notifications")
    update = TenantForeignKey(Update, null=True, related_name="notifications")
    alert = TenantForeignKey("detection.Alert", null=True, related_name="+")  # announced in chat, without a page
    page = TenantForeignKey(Page, null=True, related_name="notifications")
    page_level = models.CharField(max_length=16, choices=PageLevel, blank=True, default="", db_default="")
    # For an external pager: the state to set there and, unless this notification opens the incident, the one that did.
    pager_state = models.CharField(max_length=12, choices=PageState, blank=True, default="", db_default="")
    trigger = TenantForeignKey("self", null=True, related_name="+")
    recipients = ArrayField(models.CharField(max_length=254), default=list)  # in chat: sole viewers
    # Number of subscriber recipients, whose email addresses are deleted once delivery is final. `leaving` holds each
    # one's unsubscribe URL.
    subscribers = models.PositiveSmallIntegerField(default=0)
    unsubscribe_urls = ArrayField(models.CharField(max_length=300), default=list, db_column="leaving")
    subject = models.CharField(max_length=200, blank=True)
    reason = models.CharField(max_length=120)
    channel = models.CharField(max_length=120, blank=True)
    text = models.TextField()
    # The environments or services that the text is about, besides the incident. Only a viewer of all of them may read
    # it. Null if an earlier version queued it with an unknown scope.
    scope_ids = ArrayField(models.UUIDField(), null=True)
    mentions = models.JSONField(default=list, db_default=models.Value([], models.JSONField()))  # chat mentions
    state = models.CharField(max_length=12, default="waiting")
    attempts = models.PositiveSmallIntegerField(default=0)
    unsent = models.BooleanField(default=False, db_default=False)  # no attempt so far can have been delivered
    next_attempt_at = models.DateTimeField(null=True)
    last_error = models.CharField(max_length=500, blank=True)
    created_at = models.DateTimeField(auto_now_add=True)
    delivered_at = models.DateTimeField(null=True)
    external_reference = models.CharField(max_length=200, blank=True)
    external_url = models.URLField(max_length=500, blank=True, db_default="")  # permalink at the provider

    class Meta:
        db_table = "communications_notice"
        constraints = [
            models.UniqueConstraint(
                fields=["organisation", "reason", "connection"], name="one_notification_per_reason_and_connection"
            ),
            models.CheckConstraint(
                condition=Q(state__in=["waiting", "sending", "delivered", "given_up"]),
                name="notification_state_is_valid",
            ),
            models.UniqueConstraint(
                fields=["organisation", "reason", "person", "delivery_channel", "device"],
                condition=Q(connection=None),
                nulls_distinct=False,
                name="one_notification_per_reason_person_and_channel",
            ),
            models.CheckConstraint(
                condition=Q(connection__isnull=False)
                | Q(person__isnull=False, delivery_channel=PersonalChannel.MAIL, device=None)
                | Q(person__isnull=False, delivery_channel=PersonalChannel.PHONE, device__isnull=False),
                name="notification_has_a_destination",
            ),
        ]
        indexes = [
            models.Index(
                fields=["next_attempt_at"], name="notifications_due", condition=Q(state__in=["waiting", "sending"])
            ),
            models.Index(
                fields=["person", "created_at"], name="notifications_by_person", condition=Q(person__isnull=False)
            ),
            models.Index(
                fields=["incident"],
                name="open_pager_triggers",
                condition=Q(trigger=None, pager_state__in=["triggered", "acknowledged"]),
            ),
        ]

    @property
    def required_connection(self) -> Connection:
        """The connection, asserted to be set. Only personal notices can lack one."""
        assert self.connection is not None
        return self.connection


class Subscription(OrganisationRow):
    """A double opt-in email subscription to all public updates, or to one incident's updates."""

    email = models.CharField(max_length=254, db_column="address")
    incident = TenantForeignKey("incidents.Incident", null=True, related_name="subscriptions")  # single incident
    # Stakeholder updates go only to subscribers who used a stakeholder link or have an account.
    link = TenantForeignKey(Link, null=True, related_name="+")
    person = TenantForeignKey("accounts.Person", null=True, related_name="+")
    requested_at = models.DateTimeField(db_column="asked_at")
    confirmed_at = models.DateTimeField(null=True)
    paused_at = models.DateTimeField(null=True)
    pause_reason = models.CharField(max_length=200, blank=True, db_column="paused_because")
    # Follows only the selected components, even if all of them have since been removed from the page.
    has_selection = models.BooleanField(default=False, db_default=False, db_column="component_removed")

    class Meta:
        ordering = ["email"]
        constraints = [
            models.UniqueConstraint(
                fields=["organisation", "email", "incident"],
                nulls_distinct=False,
                name="one_subscription_per_address",
            ),
            models.CheckConstraint(
                condition=Q(link=None, person=None) | Q(incident__isnull=False),
                name="non_public_subscription_has_incident",
            ),
        ]

    @property
    def state(self) -> str:
        """The state: `waiting` (unconfirmed), `heard` (active) or `paused`."""
        if self.confirmed_at is None:
            return "waiting"
        return "paused" if self.paused_at else "heard"


class SubscribedComponent(OrganisationRow):
    subscription = TenantForeignKey(Subscription, on_delete=models.CASCADE, related_name="components")
    component = TenantForeignKey(Component, on_delete=models.CASCADE, related_name="+")

    class Meta:
        db_table = "communications_chosenpart"
        constraints = [
            models.UniqueConstraint(fields=["subscription", "component"], name="unique_subscribed_component")
        ]


class NotifiedIncident(OrganisationRow):
    """Superseded by `NotifiedRecipient`. The previous version still writes to this table during an upgrade."""

    subscription = TenantForeignKey(Subscription, on_delete=models.CASCADE, related_name="+")
    incident = TenantForeignKey("incidents.Incident", related_name="+")

    class Meta:
        db_table = "communications_heard"
        constraints = [models.UniqueConstraint(fields=["subscription", "incident"], name="unique_notified_incident")]
