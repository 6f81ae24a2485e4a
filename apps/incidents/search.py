"""Text search for incidents, used by the incident lists and by global search."""

from __future__ import annotations

from django.db.models import Case, Q, When

from apps.accounts.actors import Principal
from apps.accounts.search.query import SearchQuery
from apps.accounts.search.registry import SearchResult
from apps.accounts.visibility import filter_by_visibility, filter_visible_to, get_internal_visibility
from apps.incidents.models import AffectedEnvironment, Incident, IncidentQuerySet
from apps.incidents.permissions import can_see_internal

RESULT_FIELDS = (
    *("organisation", "number", "title", "severity", "state", "declared_at"),
    *("service__name", "environment__name", "environment__service"),
)


def filter_by_query(incidents: IncidentQuerySet, viewer: Principal, query: SearchQuery) -> IncidentQuerySet:
    """Match the reference, title, service names and, where the viewer has internal access, the summary."""
    if not query.text:
        return incidents
    prefix, number = query.reference or ("", 0)  # "INC-7" is ("inc", 7), and "7" is ("", 7)
    # The number of a merged duplicate finds the incident that it was merged into.
    duplicates = Incident.objects.visible_to(viewer).filter(number=number)
    has_number = Q(number=number) | Q(pk__in=duplicates.values("merged_into"))
    if prefix == "inc":
        return incidents.filter(has_number)
    condition = _build_text_condition(incidents, viewer, query)
    is_bare_number = number and not prefix
    if is_bare_number:  # it may be an incident's number, or part of its text
        condition |= has_number
    return incidents.filter(condition)


def _build_text_condition(incidents: IncidentQuerySet, viewer: Principal, query: SearchQuery) -> Q:
    """Match the title, the names of affected services and, only where the viewer may read it, the summary."""
    visibility = get_internal_visibility(viewer)
    summary_column: str | Case = "summary"
    if not visibility.unrestricted:
        internal_ids = filter_by_visibility(incidents, visibility).values("pk")
        summary_column = Case(When(pk__in=internal_ids, then="summary"))  # NULL for the other incidents

    affected_environments = filter_visible_to(AffectedEnvironment.objects.all(), viewer)
    matching_environments = affected_environments.filter(query.matches_columns("environment__service__name"))
    matches_own_text = Q(query.matches_columns("title", "service__name", summary_column))
    return matches_own_text | Q(pk__in=matching_environments.values("incident"))


def search_incidents(viewer: Principal, query: SearchQuery, limit: int) -> list[SearchResult]:
    """Find incidents, newest first. An empty query returns the active ones."""
    incidents = Incident.objects.visible_to(viewer).unmerged()
    incidents = filter_by_query(incidents, viewer, query) if query.text else incidents.active()
    if query.reference:
        _, number = query.reference
        exact_number_first = Case(When(number=number, then=0), default=1)
        incidents = incidents.order_by(exact_number_first, "-declared_at")
    return [
        SearchResult(
            id=str(incident.pk),
            reference=incident.reference,
            title=incident.title,
            url=incident.get_absolute_url() if can_see_internal(viewer, incident) else incident.status_url,
            detail=f"{incident.service.name} / {incident.environment.name}",
            severity=incident.severity,
            state=incident.state,
            timestamp=incident.declared_at,
        )
        for incident in incidents.select_related("service", "environment").only(*RESULT_FIELDS)[:limit]
    ]
