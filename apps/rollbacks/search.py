"""The search source for rollbacks."""

from __future__ import annotations

from django.db.models import Case, Q, When
from django.urls import reverse

from apps.accounts.actors import Principal
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may_in_any_scope
from apps.accounts.search.query import SearchQuery
from apps.accounts.search.registry import SearchResult
from apps.accounts.visibility import filter_by_visibility, get_internal_visibility
from apps.rollbacks.models import Rollback

RESULT_FIELDS = ("number", "state", "proposed_at", "approval_request__title", "incident__number", "incident__title")


def search_rollbacks(viewer: Principal, query: SearchQuery, limit: int) -> list[SearchResult]:
    """Find rollbacks by reference, title, incident or version, newest first."""
    if not may_in_any_scope(viewer, SEE_INTERNAL):
        return []
    rollbacks = filter_by_visibility(Rollback.objects.visible_to(viewer), get_internal_visibility(viewer))
    rollbacks = rollbacks.filter(_build_condition(query))
    if query.reference:
        rollbacks = rollbacks.order_by(Case(When(number=query.reference[1], then=0), default=1), "-proposed_at")
    return [
        SearchResult(
            id=str(rollback.pk),
            reference=rollback.reference,
            title=rollback.approval_request.title,
            url=reverse("rollbacks:detail", args=[rollback.pk]),
            detail=f"{rollback.incident.reference} {rollback.incident.title}",
            state=rollback.state,
            timestamp=rollback.proposed_at,
        )
        for rollback in rollbacks.select_related("approval_request", "incident").only(*RESULT_FIELDS)[:limit]
    ]


def _build_condition(query: SearchQuery) -> Q:
    prefix, number = query.reference or ("", 0)
    if prefix:
        return Q(number=number) if prefix == "rb" else Q(incident__number=number)
    versions = ("target__version", "previous__version") if query.has_version else ()  # two more joins
    condition = Q(query.matches_columns("approval_request__title", "incident__title", *versions))
    return condition | Q(number=number) if number else condition
