"""Status updates, share links and notification rules."""

from django.contrib.postgres.fields import ArrayField
from django.db import models
from django.db.models import Q
from django.db.models.functions import Now
from django.utils import timezone

from apps.incidents.states import IncidentState
from apps.timeline.isolation.foreign_keys import OrganisationRow, TenantForeignKey, TenantOneToOneField


class Update(OrganisationRow):
    """A status update on an incident for one audience, with the time by which the next one is due."""

    incident = TenantForeignKey("incidents.Incident", related_name="updates")
    audience = models.CharField(max_length=12)
    phase = models.CharField(max_length=16)
    subject = models.CharField(max_length=200, blank=True, default="", db_default="")
    text = models.TextField()
    instructions = models.TextField(blank=True, default="", db_default="")  # what readers need to do
    instructions_withdrawn_at = models.DateTimeField(null=True)
    # NULL if a version without this field wrote the update. Its instructions may then describe a data loss.
    data_loss_notice = models.TextField(null=True, blank=True, default="")
    data_loss_notice_withdrawn_at = models.DateTimeField(null=True)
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
    is_automatic = models.BooleanField(default=False, db_default=False)  # an author only requested its approval
    has_team_copy = models.BooleanField(default=False, db_default=False)  # also posted as an internal update

    class Meta:
        db_table = "communications_update"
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
        return str(IncidentState(self.phase).label)

    @property
    def author_name(self) -> str | None:
        """The name of the person who wrote it, if a person did."""
        return self.author.name if self.author and not self.is_automatic else None

    @property
    def is_written(self) -> bool:
        """Whether the text is an author's own, and not the portal's standard text."""
        return not self.is_automatic or self.corrected_at is not None

    @property
    def active_instructions(self) -> str:
        return "" if self.instructions_withdrawn_at else self.instructions

    @property
    def active_data_loss_notice(self) -> str:
        return "" if self.data_loss_notice_withdrawn_at else self.data_loss_notice or ""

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
    instructions = models.TextField(blank=True, default="", db_default="")
    data_loss_notice = models.TextField(null=True, blank=True, default="")  # NULL as in `Update`
    next_update_minutes = models.PositiveIntegerField(null=True)
    corrects = TenantForeignKey(Update, null=True, related_name="+")  # the update that this one corrects
    is_automatic = models.BooleanField(default=False, db_default=False)
    has_team_copy = models.BooleanField(default=False, db_default=False)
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
        if self.instructions:
            lines.insert(0, f"{self.instructions}\n")
        if self.data_loss_notice:
            lines.insert(0, f"{self.data_loss_notice}\n\n")
        return "\n".join(lines).encode()

    @property
    def phase_label(self) -> str:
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
        db_table = "communications_link"
        ordering = ["created_at"]
        constraints = [
            models.CheckConstraint(
                condition=Q(audience__in=["stakeholder", "public"]), name="link_audience_is_external"
            )
        ]

    @property
    def inactive_reason(self) -> str:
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
    connection = TenantForeignKey("providers.Connection", related_name="routes")
    recipients = ArrayField(models.CharField(max_length=254), default=list)  # for email
    timing = models.CharField(max_length=12, choices=RouteTiming, default=RouteTiming.AT_ONCE, db_column="moment")
    customer_visible_only = models.BooleanField(default=False, db_column="only_visible")
    service = TenantForeignKey("deployments.Service", null=True, related_name="+")
    client = TenantForeignKey("incidents.Client", null=True, related_name="+")  # only incidents affecting it
    retired_at = models.DateTimeField(null=True)

    class Meta:
        db_table = "communications_route"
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
