"""The record of who was notified of an incident or of maintenance."""

from django.db import models
from django.db.models import Q

from apps.timeline.isolation.foreign_keys import OrganisationRow, TenantForeignKey


class NotifiedStatus(models.TextChoices):
    """What a recipient's latest message said."""

    AFFECTED = "affected"
    WITHDRAWN = "withdrawn"  # it no longer applies to them
    ENDED = "ended"  # resolved, cancelled or past its end time


class NotifiedRecipient(OrganisationRow):
    """The latest message about an incident or maintenance that was queued for a subscriber or a notification rule."""

    incident = TenantForeignKey("incidents.Incident", null=True, related_name="+")
    maintenance = TenantForeignKey("communications.Maintenance", null=True, related_name="+")
    subscription = TenantForeignKey(
        "communications.Subscription", null=True, on_delete=models.CASCADE, related_name="+"
    )
    route = TenantForeignKey("communications.Route", null=True, on_delete=models.CASCADE, related_name="+")
    status = models.CharField(max_length=12)
    title = models.CharField(max_length=200)  # as sent, because the recipient may not be allowed to see a later one
    notified_at = models.DateTimeField()

    class Meta:
        constraints = [
            models.UniqueConstraint(
                fields=["incident", "maintenance", "subscription", "route"],
                nulls_distinct=False,
                name="unique_notified_recipient",
            ),
            models.CheckConstraint(
                condition=Q(incident=None) ^ Q(maintenance=None), name="notified_recipient_has_one_topic"
            ),
            models.CheckConstraint(
                condition=Q(subscription=None) ^ Q(route=None), name="notified_recipient_has_one_destination"
            ),
            models.CheckConstraint(
                condition=Q(status__in=NotifiedStatus.values), name="notified_recipient_status_is_valid"
            ),
        ]
