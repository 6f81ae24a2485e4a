"""The search source for rollbacks."""

from __future__ import annotations

from django.db.models import Case, Q, When

from apps.accounts.actors import Principal
from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import may_in_any_scope
from apps.accounts.search.query import SearchQuery
from apps.accounts.search.registry import SearchResult
from apps.accounts.visibility import Visibility, filter_by_visibility, get_internal_visibility, get_visibility
from apps.incidents.labels import get_label, restrict_title_match
from apps.rollbacks.groups.models import RollbackGroup
from apps.rollbacks.models import Rollback

RESULT_FIELDS = (
    *("number", "state", "proposed_at", "approval_request__title"),
    *("incident__number", "incident__title", "incident__service", "incident__environment"),
    *("group__number", "group__state", "group__joint_approval__title"),
)
NUMBER_FIELDS = {"rb": "number", "cr": "group__number", "inc": "incident__number"}  # by reference prefix


def search_rollbacks(viewer: Principal, query: SearchQuery, limit: int) -> list[SearchResult]:
    """Find rollbacks by reference, title, incident or version, newest first.

    A coordinated rollback is one result, unless the query is the reference of a member.
    """
    if not may_in_any_scope(viewer, SEE_INTERNAL):
        return []
    prefix, number = query.reference or ("", 0)
    rollbacks = filter_by_visibility(Rollback.objects.visible_to(viewer), get_internal_visibility(viewer))
    visibility = get_visibility(viewer)
    rollbacks = rollbacks.filter(_build_condition(query, visibility)).first_per_group()
    if query.reference:
        exact_number_first = Case(When(number=number, then=0), default=1)
        rollbacks = rollbacks.order_by(exact_number_first, "-proposed_at")
    rollbacks = rollbacks.select_related("approval_request", "incident", "group__joint_approval").only(*RESULT_FIELDS)

    is_run_reference = prefix == "rb"  # such as "RB-7"
    results = []
    for rollback in rollbacks[:limit]:
        match = rollback if is_run_reference else rollback.group_or_self
        results.append(_build_result(match, rollback, visibility))
    return results


def _build_result(match: RollbackGroup | Rollback, rollback: Rollback, visibility: Visibility) -> SearchResult:
    """Build the search result for `match`, which is either `rollback` itself or the group that it belongs to."""
    incident = get_label(rollback.incident, visibility)
    return SearchResult(
        id=str(match.pk),
        reference=match.reference,
        title=match.title,
        url=match.get_absolute_url(),
        detail=f"{incident.reference} {incident.title}",
        state=match.state,
        timestamp=rollback.proposed_at,
    )


def _build_condition(query: SearchQuery, visibility: Visibility) -> Q:
    """Match a reference such as "RB-7" exactly, or else titles, versions and bare numbers."""
    prefix, number = query.reference or ("", 0)  # "RB-7" gives ("rb", 7), and "7" gives ("", 7)
    if prefix:
        return Q(**{NUMBER_FIELDS[prefix]: number})

    # Versions cost two more joins, so search them only if the query may contain one.
    versions = ("target__version", "previous__version") if query.has_version else ()
    run_columns = ("approval_request__title", "group__joint_approval__title", *versions)
    condition = restrict_title_match(Q(query.matches_columns(*run_columns, "incident__title")), visibility)
    if not visibility.unrestricted:  # a run whose incident's title is hidden can still match by its own columns
        condition |= Q(query.matches_columns(*run_columns))
    if number:
        condition |= Q(number=number) | Q(group__number=number)
    return condition
