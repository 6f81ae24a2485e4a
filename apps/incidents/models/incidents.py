"""The incident model and its queries."""

from collections.abc import Iterable
from datetime import timedelta
from typing import Any
from uuid import UUID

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
from apps.core.array_lookups import match_ids
from apps.deployments.models import Deployment, Environment, Service
from apps.incidents.models.impact import AffectedEnvironment
from apps.incidents.models.severities import Severity
from apps.timeline.isolation.foreign_keys import OrganisationRow, TenantForeignKey


class StartSource(models.TextChoices):
    """Where an incident's start time comes from."""

    MEASURED = "measured"  # by the portal or an alert source
    STATED = "stated"  # by a person
    DECLARED = "declared"  # only the time of the declaration is known
    UNKNOWN = "unknown"  # earlier versions did not store it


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
        # Not `affecting_any`, because `__in` on a foreign key rejects the argument of a compiled query.
        additional = AffectedEnvironment.objects.filter(environment=environment)
        return self.filter(Q(environment=environment) | Q(pk__in=additional.values("incident")))

    def affecting_ids(self, environment_ids: list[UUID]) -> "IncidentQuerySet":
        """Like `affecting_any`, for the argument of a compiled query."""
        is_affected = match_ids("environment", environment_ids)
        return self.filter(
            Q(is_affected) | Q(pk__in=AffectedEnvironment.objects.filter(is_affected).values("incident"))
        )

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
            "suspect__service",  # these two decide whether the viewer may see it
            "suspect__environment",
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
    start_source = models.CharField(max_length=10, default="unknown", db_default="unknown")  # a StartSource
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
    new_failures = models.JSONField(default=dict, db_default={})  # see the `new_failures` module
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
                condition=Q(start_source__in=StartSource.values), name="incident_start_source_is_valid"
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
    def has_known_start(self) -> bool:
        return self.start_source in (StartSource.MEASURED, StartSource.STATED)

    @property
    def start_label(self) -> str:
        """The word to put before `started_at`."""
        if self.has_known_start:
            return "Started"
        return "Declared" if self.start_source == StartSource.DECLARED else "Since"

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
    def additional_environments(self) -> list[AffectedEnvironment]:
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
        return [row.environment_id for row in self.affected_environments.all() if not row.is_primary]
