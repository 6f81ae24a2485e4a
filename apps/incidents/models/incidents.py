"""Models for incidents, severities, affected components and clients, notes and attachments."""

from collections.abc import Iterable
from datetime import timedelta
from typing import Any
from uuid import UUID

from django.contrib.postgres.fields import ArrayField
from django.db import models
from django.db.models import Q
from django.db.models.functions import Now
from django.urls import reverse

from apps.accounts.permissions import (
    FULL_VISIBILITY,
    Principal,
    Scope,
    Visibility,
    filter_by_visibility,
    filter_visible_to,
    get_scope,
    parse_visibility_key,
)
from apps.approvals.rules import get_incident_impacts
from apps.deployments.models import Deployment, Environment, Service
from apps.timeline.isolation.foreign_keys import OrganisationRow, TenantForeignKey


class Severity(models.TextChoices):
    """Incident severity, from P0 (a total outage) to P3 (a flaw that can wait)."""

    P0 = "P0"
    P1 = "P1"
    P2 = "P2"
    P3 = "P3"


URGENT_SEVERITIES = (Severity.P0, Severity.P1)  # only these may wake people


class ImpactLevel(models.TextChoices):
    """How badly an environment or a component is affected. The values are also states on the status page."""

    DEGRADED = "degraded", "Degraded performance"
    PARTIAL_OUTAGE = "partial_outage", "Partial outage"
    MAJOR_OUTAGE = "major_outage", "Major outage"


IMPACT_BY_SEVERITY = {"P0": "major_outage", "P1": "partial_outage", "P2": "degraded", "P3": "degraded"}


class SeverityDefinition(OrganisationRow):
    """An organisation's own name, definition and response time for a severity."""

    severity = models.CharField(max_length=2, choices=Severity)
    name = models.CharField(max_length=40, blank=True)
    meaning = models.CharField(max_length=300, blank=True)
    respond_minutes = models.PositiveIntegerField(null=True)

    class Meta:
        db_table = "incidents_severitymeaning"
        constraints = [
            models.UniqueConstraint(fields=["organisation", "severity"], name="one_definition_per_severity"),
        ]
        ordering = ["severity"]


class Client(OrganisationRow):
    """A customer that is notified by name, such as an agency or a tenant. Retired clients stay on past incidents."""

    name = models.CharField(max_length=120)
    retired = models.BooleanField(default=False)

    class Meta:
        constraints = [models.UniqueConstraint(fields=["organisation", "name"], name="one_client_per_name")]
        ordering = ["name"]

    def __str__(self) -> str:
        return self.name


class IncidentQuerySet(models.QuerySet["Incident"]):
    def active(self) -> "IncidentQuerySet":
        """Incidents that are not resolved."""
        return self.exclude(state="resolved")

    def unmerged(self) -> "IncidentQuerySet":
        """Incidents that were not merged into another. Merging resolves an incident, so `active()` implies this."""
        return self.filter(merged_into=None)

    def visible_to(self, person: Principal) -> "IncidentQuerySet":
        """Incidents of the person's organisation that they may see."""
        return filter_visible_to(self, person)

    def affecting(self, environment: Environment | UUID) -> "IncidentQuerySet":
        """Incidents that affect the environment (an instance or an ID), as their primary or an additional one."""
        return self.affecting_any([environment])

    def affecting_any(self, environments: Iterable[Any]) -> "IncidentQuerySet":
        """Incidents that affect at least one of the environments (instances, IDs or a subquery), each once."""
        additional = AffectedEnvironment.objects.filter(environment__in=environments)
        return self.filter(Q(environment__in=environments) | Q(pk__in=additional.values("incident")))

    def affecting_service(self, visibility: Visibility, **lookup: object) -> "IncidentQuerySet":
        """Incidents with a primary or a visible additional service that matches the lookup, such as `slug="shop"`."""
        services = Service.objects.filter(**lookup)
        additional = filter_by_visibility(
            AffectedEnvironment.objects.filter(environment__service__in=services), visibility
        )
        return self.filter(Q(service__in=services) | Q(pk__in=additional.values("incident")))

    def with_related(self) -> "IncidentQuerySet":
        """Load the related objects needed to display an incident, in three queries."""
        return self.select_related(
            "service", "environment__service", "environment__live", "declared_by", "commander", "suspect"
        ).prefetch_related("affected", "affected_environments")

    def for_list(self) -> "IncidentQuerySet":
        """Like `with_related`, but load only the identifying fields of the related objects."""
        own_fields = [field.name for field in self.model._meta.concrete_fields]
        relations = ("service", "environment", "declared_by", "commander", "suspect")
        related_fields = (
            "service__slug",
            "service__name",
            "environment__name",
            "environment__kind",
            "declared_by__name",
            "commander__name",
            "suspect__reference",
            "suspect__version",
        )
        incidents = self.select_related(*relations).prefetch_related("affected", "affected_environments")
        return incidents.only(*own_fields, *related_fields)

    def matching(
        self,
        *,
        state: str | None = None,
        severity: str | None = None,
        service: str | None = None,
        visibility: Visibility = FULL_VISIBILITY,
    ) -> "IncidentQuerySet":
        """Apply the given filters. `state` may be `active`, and `service` is a slug."""
        incidents: IncidentQuerySet = self
        if state == "active":
            incidents = incidents.active()
        elif state:
            incidents = incidents.filter(state=state)
        if severity:
            incidents = incidents.filter(severity=severity)
        if service:
            incidents = incidents.affecting_service(visibility, slug__or_former=service)
        return incidents


class Incident(OrganisationRow):
    """A problem that affects customers. `number` is sequential per organisation and displayed as INC-7.

    `service` and `environment` are the primary ones, which decide who may see and lead it. `scope` has the others.
    """

    number = models.PositiveIntegerField()
    title = models.CharField(max_length=200)
    severity = models.CharField(max_length=2, choices=Severity)
    service = TenantForeignKey("deployments.Service", related_name="incidents")
    environment = TenantForeignKey("deployments.Environment", related_name="incidents")
    summary = models.TextField(blank=True)
    state = models.CharField(max_length=16, default="investigating")
    started_at = models.DateTimeField()
    declared_at = models.DateTimeField(db_default=Now(), editable=False)  # rules compare it with database time
    resolved_at = models.DateTimeField(null=True)  # when the impact ended; can be entered and corrected
    marked_resolved_at = models.DateTimeField(null=True)  # when someone last resolved it
    closed_at = models.DateTimeField(null=True)  # when all follow-ups were done, or waived with a reason
    declared_by = TenantForeignKey("accounts.Person", null=True, related_name="+")
    commander = TenantForeignKey("accounts.Person", null=True, related_name="+")
    externally_visible = models.BooleanField(default=False)
    via_assistant = models.BooleanField(default=False, db_default=False)  # declared through the MCP server
    # Set until a person confirms an assistant's declaration. See `approval_severity`.
    fallback_severity = models.CharField(max_length=2, blank=True, default="", db_default="")
    affected_users_percent = models.FloatField(null=True)
    privacy_at_risk = models.BooleanField(default=False, db_default=False)  # or compliance; needs more approvers
    suspect = TenantForeignKey("deployments.Deployment", null=True, related_name="+")
    next_update_at = models.DateTimeField(null=True)
    detected = models.BooleanField(default=False, db_default=False)  # declared by a signal, not a person
    # A merged duplicate is stored as resolved and closed, so that everything that acts on open incidents skips it.
    merged_into = TenantForeignKey("self", null=True, related_name="duplicates")
    merged_at = models.DateTimeField(null=True)
    # Read and write these two through the `impact_history` module.
    impact_history = models.JSONField(default=list, db_default=[])
    impact_changed_at = models.DateTimeField(null=True)
    recovery_observations = models.JSONField(default=dict, db_default={})  # see the `recovery` module
    rto_minutes = models.PositiveIntegerField(null=True)  # set on resolution, except by earlier versions

    objects = IncidentQuerySet.as_manager()

    visibility_key = ""  # not stored: `filter_by_visibility` sets it for a viewer with access to only some services

    class Meta:
        constraints = [
            models.UniqueConstraint(fields=["organisation", "number"], name="one_incident_per_number"),
            models.CheckConstraint(
                condition=Q(state__in=["investigating", "identified", "rolling_back", "monitoring", "resolved"]),
                name="incident_state_is_valid",
            ),
            models.CheckConstraint(
                condition=Q(state="resolved", resolved_at__isnull=False) | ~Q(state="resolved") & Q(resolved_at=None),
                name="resolved_incidents_have_a_time",
            ),
            models.CheckConstraint(
                condition=Q(closed_at=None) | Q(state="resolved"), name="only_resolved_incidents_are_closed"
            ),
            models.CheckConstraint(
                condition=Q(merged_into=None, merged_at=None)
                | Q(merged_into__isnull=False, merged_at__isnull=False, closed_at__isnull=False)
                & ~Q(merged_into=models.F("id")),
                name="merged_incident_is_closed_and_has_survivor",
            ),
        ]
        indexes = [models.Index(fields=["organisation", "-declared_at", "-id"], name="incidents_newest_first")]
        ordering = ["-declared_at"]

    def __str__(self) -> str:
        return self.title

    @property
    def rto(self) -> timedelta:
        """The service's recovery time objective. Changing that does not affect resolved incidents."""
        return timedelta(minutes=self.rto_minutes or self.service.rto_minutes)

    @property
    def needs_confirmation(self) -> bool:
        """Whether an assistant chose the title and severity, and no person has confirmed them."""
        return bool(self.fallback_severity)

    @property
    def approval_severity(self) -> str:
        """The severity for approval rules and step conditions. An assistant's choice counts only once confirmed."""
        return self.fallback_severity or self.severity

    @property
    def impacts(self) -> frozenset[str]:
        """The impacts that approval rules can match on, derived from the incident's fields."""
        return get_incident_impacts(
            externally_visible=self.externally_visible,
            affected_users_percent=self.affected_users_percent,
            privacy_at_risk=self.privacy_at_risk,
        )

    @property
    def viewer_visibility(self) -> Visibility:
        """The visibility of the viewer for whom this instance was loaded. It limits the environments and runs shown."""
        return parse_visibility_key(self.visibility_key)

    @property
    def visible_suspect(self) -> Deployment | None:
        """The suspect release, unless the viewer cannot see its environment."""
        suspect = self.suspect
        if suspect and self.viewer_visibility.includes(Scope(suspect.service_id, suspect.environment_id)):
            return suspect
        return None

    @property
    def additional_environments(self) -> list["AffectedEnvironment"]:
        """The affected environments besides the primary one that the viewer can see, ordered by name."""
        visibility = self.viewer_visibility
        rows = [
            row
            for row in self.affected_environments.all()
            if not row.is_primary and visibility.includes(get_scope(row.environment))
        ]
        return sorted(rows, key=lambda row: (row.environment.service.slug, row.environment.name))

    @property
    def reference(self) -> str:
        """The display id, such as INC-7."""
        return f"INC-{self.number}"

    @property
    def status_url(self) -> str:
        return reverse("status_pages:status", args=[self.pk])

    def get_absolute_url(self) -> str:
        return reverse("incidents:incident", args=[self.pk])

    def list_additional_environment_ids(self) -> list[UUID]:
        return [row.environment_id for row in self.affected_environments.all()]


class AffectedEnvironmentManager(models.Manager["AffectedEnvironment"]):
    def get_queryset(self) -> models.QuerySet["AffectedEnvironment"]:
        return super().get_queryset().select_related("environment__service", "environment__live")


class AffectedEnvironment(OrganisationRow):
    """An environment that an incident affects, with its impact. A blank impact follows the incident's severity.

    The primary environment is always affected, but has a row only once its impact or recovery was set. Read the rows
    through `scope.list_affected_environments`, which fills that gap.
    """

    incident = TenantForeignKey(Incident, related_name="affected_environments", on_delete=models.CASCADE)
    environment = TenantForeignKey("deployments.Environment", related_name="+")
    impact = models.CharField(max_length=20, choices=ImpactLevel, blank=True)
    recovered_at = models.DateTimeField(null=True)  # set if it recovered before the incident was resolved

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
    def effective_impact(self) -> str:
        """The impact that was set, or else the one implied by the incident's severity."""
        return self.impact or IMPACT_BY_SEVERITY[self.incident.severity]


class RetainedAssessmentQuerySet(models.QuerySet["RetainedAssessment"]):
    def in_force(self) -> "RetainedAssessmentQuerySet":
        return self.filter(Q(expires_at=None) | Q(expires_at__gt=Now()))


class RetainedAssessment(OrganisationRow):
    """An incident's severity and impacts in one environment, before a change that no second user has confirmed."""

    incident = TenantForeignKey(Incident, related_name="retained_assessments", on_delete=models.CASCADE)
    environment = TenantForeignKey("deployments.Environment", related_name="+", on_delete=models.CASCADE)
    severity = models.CharField(max_length=2)
    impacts = ArrayField(models.CharField(max_length=20))
    changed_by = TenantForeignKey("accounts.Person", null=True, related_name="+")  # None for a service token
    expires_at = models.DateTimeField(null=True)  # set when the incident is resolved

    objects = RetainedAssessmentQuerySet.as_manager()


class AffectedManager(models.Manager["IncidentImpact"]):
    def get_queryset(self) -> models.QuerySet["IncidentImpact"]:
        return super().get_queryset().select_related("component", "client")


class IncidentImpact(OrganisationRow):
    """Marks a service component or a client as affected by an incident."""

    incident = TenantForeignKey(Incident, related_name="affected", on_delete=models.CASCADE)
    component = TenantForeignKey("deployments.ServiceComponent", null=True, related_name="+", db_column="part_id")
    client = TenantForeignKey(Client, null=True, related_name="+")
    impact = models.CharField(max_length=20, choices=ImpactLevel, blank=True, default="", db_default="")

    objects = AffectedManager()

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


class Note(OrganisationRow):
    """The current text of a note. Earlier versions are in the audit log.

    `occurred_at` may be long before the note was written. The note is then `backdated`, and the timeline shows it at
    that time.
    """

    incident = TenantForeignKey(Incident, related_name="notes")
    author = TenantForeignKey("accounts.Person", related_name="+")
    text = models.TextField()
    occurred_at = models.DateTimeField()
    created_at = models.DateTimeField(auto_now_add=True)
    backdated = models.BooleanField(default=False, db_column="recalled")
    corrections = models.PositiveSmallIntegerField(default=0)

    class Meta:
        ordering = ["occurred_at"]
        indexes = [
            models.Index(fields=["incident", "occurred_at"], name="recalled_notes", condition=Q(backdated=True)),
        ]


class Attachment(OrganisationRow):
    """A file attached to a note as evidence. Immutable, and only served as a download."""

    note = TenantForeignKey(Note, related_name="attachments")
    name = models.CharField(max_length=150)
    media_type = models.CharField(max_length=100)
    size = models.PositiveIntegerField()
    digest = models.CharField(max_length=64)
    content = models.BinaryField()

    class Meta:
        ordering = ["name"]
