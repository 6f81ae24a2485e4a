"""Webhook endpoints and their deliveries."""

from django.contrib.postgres.fields import ArrayField
from django.db import models
from django.db.models import Q
from django.db.models.functions import Now
from django.urls import reverse

from apps.providers.models import EncryptedRow
from apps.timeline.isolation.foreign_keys import OrganisationRow, TenantForeignKey

MAX_NAME_LENGTH = 80


class DisabledReason(models.TextChoices):
    """Why an endpoint is disabled."""

    MANUAL = "manual", "It was turned off manually."
    GONE = "gone", "It responded with 410 Gone."
    FAILING = "failing", "Every delivery failed for three days."
    OWNER_LOST_ACCESS = "owner_lost_access", "Its owner lost administrator access."


class WebhookEndpoint(EncryptedRow):
    """A URL that receives events on behalf of its owner. The full URL and the secrets are encrypted."""

    name = models.CharField(max_length=MAX_NAME_LENGTH)
    masked_url = models.TextField()
    events = ArrayField(models.CharField(max_length=80))
    owner = TenantForeignKey("accounts.Person", related_name="+")
    start_seq = models.BigIntegerField(db_default=0)  # it receives the audit events after this one
    disabled_reason = models.CharField(max_length=20, choices=DisabledReason, blank=True)
    failing_since = models.DateTimeField(null=True)
    leased_until = models.DateTimeField(null=True)  # set while a request is in flight; also its fencing token
    throttled_until = models.DateTimeField(null=True)
    created_at = models.DateTimeField(db_default=Now())

    def __str__(self) -> str:
        return self.name

    @property
    def state(self) -> str:
        """One of enabled, failing and disabled."""
        if self.disabled_reason:
            return "disabled"
        return "failing" if self.failing_since else "enabled"

    @property
    def pending_deliveries(self) -> "models.QuerySet[WebhookDelivery]":
        return self.deliveries.filter(next_attempt_at__isnull=False)

    def get_absolute_url(self) -> str:
        return reverse("webhooks:endpoint", args=[self.pk])


class WebhookDelivery(OrganisationRow):
    """One event for one endpoint, with the result of the latest attempt."""

    endpoint = TenantForeignKey(WebhookEndpoint, on_delete=models.CASCADE, related_name="deliveries", db_index=False)
    event_id = models.UUIDField()  # the audit event's ID, sent as `webhook-id`
    event_type = models.CharField(max_length=80)
    payload = models.JSONField()
    attempts = models.PositiveIntegerField(default=0)
    next_attempt_at = models.DateTimeField(null=True, db_default=Now())
    delivered_at = models.DateTimeField(null=True)
    response_status = models.PositiveSmallIntegerField(null=True)
    error = models.TextField(blank=True)
    created_at = models.DateTimeField(db_default=Now())

    class Meta:
        constraints = [models.UniqueConstraint(fields=["endpoint", "event_id"], name="one_webhook_delivery_per_event")]
        indexes = [
            models.Index(
                fields=["endpoint", "next_attempt_at"],
                condition=Q(next_attempt_at__isnull=False),
                name="pending_webhook_deliveries",
            )
        ]

    @property
    def state(self) -> str:
        """One of pending, delivered and failed."""
        if self.next_attempt_at:
            return "pending"
        return "delivered" if self.delivered_at else "failed"
