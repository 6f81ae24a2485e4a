"""Subscriptions, and the record of who was notified of an incident or of maintenance."""

from django.contrib.postgres.fields import ArrayField
from django.db import models
from django.db.models import Q

from apps.status_pages.models.status_page import Component
from apps.status_pages.models.updates import Link
from apps.timeline.isolation.foreign_keys import OrganisationRow, TenantForeignKey


class Subscription(OrganisationRow):
    """An email subscription to all public updates, to one incident, or to every incident that `person` can see."""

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
    # The address unsubscribed from these incidents with the link of another subscription.
    muted_incident_ids = ArrayField(models.UUIDField(), default=list, db_default=[])

    class Meta:
        db_table = "communications_subscription"
        ordering = ["email"]
        constraints = [
            models.UniqueConstraint(
                fields=["organisation", "email", "incident"],
                nulls_distinct=False,
                condition=Q(person=None) | Q(incident__isnull=False),
                name="one_subscription_per_address",
            ),
            models.UniqueConstraint(
                fields=["organisation", "person"],
                condition=Q(incident=None),
                name="one_standing_subscription_per_person",
            ),
            models.CheckConstraint(
                condition=Q(link=None) | Q(incident__isnull=False), name="link_subscription_has_incident"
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


class StartNotice(OrganisationRow):
    """Records that an incident was listed under a component of the status page, and when its followers are told."""

    incident = TenantForeignKey("incidents.Incident", related_name="+")
    environment = TenantForeignKey("deployments.Environment", on_delete=models.CASCADE, related_name="+")
    listed_at = models.DateTimeField()
    due_at = models.DateTimeField(null=True)  # None once it was sent, or if it is not needed
    sent_at = models.DateTimeField(null=True)

    class Meta:
        constraints = [
            models.UniqueConstraint(fields=["incident", "environment"], name="one_start_notice_per_component")
        ]
        indexes = [models.Index(fields=["due_at"], condition=Q(due_at__isnull=False), name="pending_start_notices")]


class NotifiedStatus(models.TextChoices):
    """What a recipient's latest message said."""

    AFFECTED = "affected"
    WITHDRAWN = "withdrawn"  # it no longer applies to them
    ENDED = "ended"  # resolved, cancelled or past its end time


class NotifiedRecipient(OrganisationRow):
    """The latest message about an incident or maintenance that was queued for a subscriber or a notification rule."""

    incident = TenantForeignKey("incidents.Incident", null=True, related_name="+")
    maintenance = TenantForeignKey("status_pages.Maintenance", null=True, related_name="+")
    subscription = TenantForeignKey("status_pages.Subscription", null=True, on_delete=models.CASCADE, related_name="+")
    route = TenantForeignKey("status_pages.Route", null=True, on_delete=models.CASCADE, related_name="+")
    status = models.CharField(max_length=12)
    title = models.CharField(max_length=200)  # as sent, because the recipient may not be allowed to see a later one
    notified_at = models.DateTimeField()

    class Meta:
        db_table = "communications_notifiedrecipient"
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
