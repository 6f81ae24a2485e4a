"""The environments, components and clients that an incident affects, and how badly."""

from datetime import datetime

from django.contrib.postgres.fields import ArrayField
from django.db import models
from django.db.models import Q
from django.db.models.functions import Now

from apps.incidents.models.clients import Client
from apps.timeline.isolation.foreign_keys import OrganisationRow, TenantForeignKey


class ImpactLevel(models.TextChoices):
    """How badly an environment or a component is affected. The values are also states on the status page."""

    DEGRADED = "degraded", "Degraded performance"
    PARTIAL_OUTAGE = "partial_outage", "Partial outage"
    MAJOR_OUTAGE = "major_outage", "Major outage"


IMPACT_BY_SEVERITY = {"P0": "major_outage", "P1": "partial_outage", "P2": "degraded", "P3": "degraded"}


class AffectedEnvironmentManager(models.Manager["AffectedEnvironment"]):
    def get_queryset(self) -> models.QuerySet["AffectedEnvironment"]:
        return super().get_queryset().select_related("environment__service", "environment__live")


class AffectedEnvironment(OrganisationRow):
    """An environment that an incident affects, with its impact. A blank impact follows the incident's severity.

    The primary environment is always affected, but has a row only once its impact or recovery was set. Read the rows
    through `scope.list_affected_environments`, which fills that gap.
    """

    incident = TenantForeignKey("incidents.Incident", related_name="affected_environments", on_delete=models.CASCADE)
    environment = TenantForeignKey("deployments.Environment", related_name="+")
    impact = models.CharField(max_length=20, choices=ImpactLevel, blank=True)
    # A merge set `impact` from the duplicate's severity, so no one stated it.
    is_impact_inherited = models.BooleanField(default=False, db_default=False)
    recovered_at = models.DateTimeField(null=True)  # set if it recovered before the incident was resolved
    # Write these three through `set_recovery`. They outlive the conditions, because RTO reports read them.
    affected_at = models.DateTimeField(null=True)  # its latest breach or report of impact, which voids earlier marks
    has_breach = models.BooleanField(default=False, db_default=False)  # seen since then, so its end is the recovery
    measured_recovery_at = models.DateTimeField(null=True)

    objects = AffectedEnvironmentManager()

    class Meta:
        constraints = [
            models.UniqueConstraint(fields=["incident", "environment"], name="one_impact_per_incident_and_environment"),
            models.CheckConstraint(
                condition=Q(impact__in=["", *ImpactLevel.values]), name="environment_impact_is_valid"
            ),
        ]

    @property
    def is_primary(self) -> bool:
        return self.environment_id == self.incident.environment_id

    @property
    def affected_since(self) -> datetime:
        return self.affected_at or self.incident.started_at

    @property
    def is_in_breach(self) -> bool:
        return self.has_breach and self.measured_recovery_at is None

    @property
    def recovery_time(self) -> datetime | None:
        """When it was first measured or marked as recovered since it was last affected."""
        times = (self.measured_recovery_at, self.recovered_at)
        return min((time for time in times if time and time >= self.affected_since), default=None)

    @property
    def has_stated_impact(self) -> bool:
        return bool(self.impact) and not self.is_impact_inherited

    @property
    def effective_impact(self) -> str:
        """The impact that was set, or else the one implied by the incident's severity."""
        return self.impact or IMPACT_BY_SEVERITY[self.incident.severity]

    def set_recovery(self, affected_at: datetime, recovered_at: datetime | None, *, has_breach: bool) -> None:
        """Save the row with these values. The incident must be locked."""
        self.affected_at, self.measured_recovery_at, self.has_breach = affected_at, recovered_at, has_breach
        self.save()


class RetainedAssessmentQuerySet(models.QuerySet["RetainedAssessment"]):
    def in_force(self) -> "RetainedAssessmentQuerySet":
        return self.filter(Q(expires_at=None) | Q(expires_at__gt=Now()))


class RetainedAssessment(OrganisationRow):
    """An incident's severity and impacts in one environment, before a change that no second user has confirmed."""

    incident = TenantForeignKey("incidents.Incident", related_name="retained_assessments", on_delete=models.CASCADE)
    environment = TenantForeignKey("deployments.Environment", related_name="+", on_delete=models.CASCADE)
    severity = models.CharField(max_length=2)
    impacts = ArrayField(models.CharField(max_length=20))
    changed_by = TenantForeignKey("accounts.Person", null=True, related_name="+")  # None for a service token
    expires_at = models.DateTimeField(null=True)  # set when the incident is resolved

    objects = RetainedAssessmentQuerySet.as_manager()


class IncidentImpactManager(models.Manager["IncidentImpact"]):
    def get_queryset(self) -> models.QuerySet["IncidentImpact"]:
        return super().get_queryset().select_related("component", "client")


class IncidentImpact(OrganisationRow):
    """Marks a service component or a client as affected by an incident."""

    incident = TenantForeignKey("incidents.Incident", related_name="affected", on_delete=models.CASCADE)
    component = TenantForeignKey("deployments.ServiceComponent", null=True, related_name="+", db_column="part_id")
    client = TenantForeignKey(Client, null=True, related_name="+")
    impact = models.CharField(max_length=20, choices=ImpactLevel, blank=True, default="", db_default="")

    objects = IncidentImpactManager()

    class Meta:
        db_table = "incidents_affected"
        constraints = [
            models.UniqueConstraint(fields=["incident", "component"], name="one_impact_per_incident_and_component"),
            models.UniqueConstraint(fields=["incident", "client"], name="one_impact_per_incident_and_client"),
            models.CheckConstraint(
                condition=Q(component=None) ^ Q(client=None), name="impact_is_for_component_or_client"
            ),
            models.CheckConstraint(condition=Q(impact__in=["", *ImpactLevel.values]), name="component_impact_is_valid"),
        ]
