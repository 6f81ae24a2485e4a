"""Finds the assessments whose approvers a run needs besides those of its own incident's current one."""

from __future__ import annotations

from uuid import UUID

from django.db.models import QuerySet

from apps.approvals.rules import Assessment, is_production
from apps.core.array_lookups import match_ids
from apps.core.compiled_queries import compiled_query
from apps.deployments.models import Environment
from apps.deployments.production import list_production_environment_ids
from apps.incidents.impact import build_assessment, list_account_ids
from apps.incidents.models import Incident, RetainedAssessment


def list_assessments(
    incident: Incident, environment: Environment, requester_id: UUID | None, *, reaches_production: bool
) -> tuple[Assessment, ...]:
    """Return the assessments of the other open incidents, and the earlier ones that no second user has replaced.

    Those of a resolved incident apply only to the user who changed it, or to anyone if `requester_id` is None. Two
    queries, unless the run reaches production from another kind of environment.
    """
    environment_ids = {environment.pk}
    if reaches_production and not is_production(environment.kind):
        environment_ids |= list_production_environment_ids(environment)

    def get_name(other: Incident) -> str:
        # Everyone who can see the run reads the label, and an incident's primary environment decides who can see it.
        return other.reference if other.environment_id == environment.pk else "an incident from another environment"

    assessments = [
        build_assessment(incident, other.approval_severity, other.impacts, f"{get_name(other)}, which is also open")
        for other in _fetch_open_incidents(list(environment_ids))
        if other.pk != incident.pk
    ]
    retained_assessments = _fetch_retained_assessments(list(environment_ids))
    if requester_id and any(retained.expires_at for retained in retained_assessments):
        author_ids = {None, *list_account_ids(environment.organisation_id, requester_id)}  # None is a service token
        retained_assessments = [
            retained
            for retained in retained_assessments
            if not retained.expires_at or retained.changed_by_id in author_ids
        ]
    for retained in retained_assessments:
        change = "resolution" if retained.expires_at else "change"
        label = f"the earlier assessment of {get_name(retained.incident)}, until another user confirms the {change}"
        assessments.append(build_assessment(incident, retained.severity, retained.impacts, label))

    distinct = {(assessment.severity, assessment.impacts): assessment for assessment in reversed(assessments)}
    distinct.pop((incident.approval_severity, incident.impacts), None)
    return tuple(distinct.values())


@compiled_query
def _fetch_open_incidents(environment_ids: list[UUID]) -> QuerySet[Incident]:
    return Incident.objects.active().affecting_ids(environment_ids).filter(drill__isnull=True).order_by("number")


@compiled_query
def _fetch_retained_assessments(environment_ids: list[UUID]) -> QuerySet[RetainedAssessment]:
    in_force = RetainedAssessment.objects.in_force().filter(match_ids("environment", environment_ids))
    return in_force.select_related("incident").order_by("pk")
