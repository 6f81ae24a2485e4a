"""Finds out in one query which of the incident page's optional sections can have content."""

from __future__ import annotations

from dataclasses import dataclass
from uuid import UUID

from django.contrib.postgres.expressions import ArraySubquery
from django.db.models import Exists, JSONField, OuterRef, Q
from django.db.models.functions import JSONObject

from apps.approvals.models import PendingAcknowledgement
from apps.core.database_functions import database_function
from apps.deployments.models import Dependency, Environment
from apps.incidents.duplicates import build_incident_filter
from apps.incidents.impact import get_environment_ids
from apps.incidents.models import Incident, Note, RetainedAssessment
from apps.paging.models import Page
from apps.releases.still_running import annotate_rollback_origin
from apps.releases.targets import TargetStatus, select_fault
from apps.rollbacks.models import Rollback


@dataclass(frozen=True)
class RelatedRows:
    """Which kinds of rows exist. The flags ignore the viewer's visibility, so use them only to skip queries."""

    has_runs: bool
    has_approved_runs: bool
    has_environment_runs: bool  # in the primary environment, for any incident
    has_notes: bool
    has_pages: bool
    has_open_pages: bool
    has_pending_acknowledgements: bool
    has_retained_assessments: bool
    has_internal_dependencies: bool
    has_overlapping_incidents: bool  # in the primary environment
    has_still_running_releases: bool  # of the primary service
    live_faults: dict[UUID, TargetStatus]  # by affected environment, if there are several


def find_related_rows(incident: Incident) -> RelatedRows:
    incidents = Incident.objects.filter(pk=incident.pk)
    if not incident.additional_environments:
        return RelatedRows(**incidents.values_list(_build_flags(), flat=True).get(), live_faults={})
    environments = Environment.objects.filter(pk__in=get_environment_ids(incident)).order_by()
    faults = ArraySubquery(environments.values_list(JSONObject(id="pk", fault=select_fault("live"))))
    flags, rows = incidents.values_list(_build_flags(), faults).get()
    live_faults = {UUID(row["id"]): TargetStatus(row["fault"]) for row in rows if row["fault"]}
    return RelatedRows(**flags, live_faults=live_faults)


@database_function(Incident, JSONField())
def _build_flags() -> JSONObject:
    """Return an expression for an incident query, with one EXISTS subquery for each flag of `RelatedRows`."""
    incident_filter = build_incident_filter(OuterRef("pk"))
    open_pages = Page.objects.filter(incident=OuterRef("pk"), acknowledged_at=None, resolved_at=None)
    pending_acknowledgements = PendingAcknowledgement.objects.filter(incident_filter, acknowledged_at=None)
    internal_dependencies = Dependency.objects.filter(service=OuterRef("service"), internal_service__isnull=False)
    other_incidents = Incident.objects.active().filter(organisation=OuterRef("organisation")).exclude(pk=OuterRef("pk"))
    environment = OuterRef("environment")
    is_overlapping = Q(environment=environment) | Q(affected_environments__environment=environment)
    service_environments = annotate_rollback_origin(Environment.objects.filter(service=OuterRef("service")))
    live_release_was_rolled_back_elsewhere = Q(rollback_origin__isnull=False)
    return JSONObject(
        has_runs=Exists(Rollback.objects.filter(incident_filter)),
        has_approved_runs=Exists(Rollback.objects.filter(incident_filter, approved_at__isnull=False)),
        has_environment_runs=Exists(Rollback.objects.filter(environment=environment)),
        has_notes=Exists(Note.objects.filter(incident_filter)),
        has_pages=Exists(Page.objects.filter(incident=OuterRef("pk"))),
        has_open_pages=Exists(open_pages),
        has_pending_acknowledgements=Exists(pending_acknowledgements),
        has_retained_assessments=Exists(RetainedAssessment.objects.in_force().filter(incident=OuterRef("pk"))),
        has_internal_dependencies=Exists(internal_dependencies),
        has_overlapping_incidents=Exists(other_incidents.filter(is_overlapping)),
        has_still_running_releases=Exists(service_environments.filter(live_release_was_rolled_back_elsewhere)),
    )
