"""The record of the outages that synthetic checks measured on status page components."""

from django.contrib.postgres.fields import ArrayField
from django.db import models
from django.db.models import F, Q

from apps.incidents.models import ImpactLevel
from apps.timeline.isolation.foreign_keys import OrganisationRow, TenantForeignKey


class OutageDisclosure(models.TextChoices):
    """Why the status page showed an outage while it lasted."""

    NONE = "none"
    AUTOMATIC = "automatic"
    INCIDENT = "incident"  # the checks raised the state of a published incident


class OutageDecision(models.TextChoices):
    CONFIRMED = "confirmed", "an outage"
    FALSE_POSITIVE = "false_positive", "a false positive"
    NOT_PUBLIC = "not_public", "not public"


class Outage(OrganisationRow):
    """A period in which a component's checks failed. A change of `disclosure` ends it and starts another.

    While it is ongoing, `until` is its latest failure and `checked_at` its latest check. A row with `dates` instead
    stands for days that exceeded the error threshold without any other record, so that a responder can review them.
    """

    environment = TenantForeignKey("deployments.Environment", on_delete=models.CASCADE, related_name="+")
    since = models.DateTimeField()
    until = models.DateTimeField()
    checked_at = models.DateTimeField()
    is_ongoing = models.BooleanField(default=False)
    dates = ArrayField(models.DateField(), default=list)
    impact = models.CharField(max_length=20, default=ImpactLevel.PARTIAL_OUTAGE.value)
    worst_impact = models.CharField(max_length=20, default=ImpactLevel.PARTIAL_OUTAGE.value)
    disclosure = models.CharField(max_length=12, default=OutageDisclosure.NONE.value)
    decision = models.CharField(max_length=20, blank=True)  # an OutageDecision

    class Meta:
        constraints = [
            models.CheckConstraint(condition=Q(until__gte=F("since")), name="outage_ends_after_start"),
            models.UniqueConstraint(
                fields=["organisation", "environment"],
                condition=Q(is_ongoing=True),
                name="one_ongoing_outage_per_environment",
            ),
        ]
