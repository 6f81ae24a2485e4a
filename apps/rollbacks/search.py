"""The search source for rollbacks."""

from __future__ import annotations

from django.db.models import Case, Func, Q, UUIDField, Value, When

from apps.accounts.permission_codes import SEE_INTERNAL
from apps.accounts.permissions import (
    Principal,
    Visibility,
    filter_by_visibility,
    get_internal_visibility,
    get_visibility,
    may_in_any_scope,
)
from apps.incidents.models import Incident
from apps.incidents.page import get_label, restrict_title_match
from apps.rollbacks.models import Rollback, RollbackGroup
from apps.web.search import (
    MAX_INTERSECTED_TERMS,
    TRIGRAM_LENGTH,
    IndexLookup,
    Reference,
    ResultKind,
    SearchQuery,
    SearchResult,
    build_candidate_filter,
    match_recent,
    search_source,
)

RESULT_FIELDS = (
    *("number", "state", "proposed_at", "approval_request__title"),
    *("incident__number", "incident__title", "incident__service", "incident__environment"),
    *("group__number", "group__state", "group__joint_approval__title"),
)
NUMBER_FIELDS = {"rb": "number", "cr": "group__number"}  # by reference prefix


class RollbackCandidates(Func):
    """A subquery for the IDs of all rollbacks that the indexes list for an organisation and a term."""

    template = "(SELECT find_rollback_candidates(%(expressions)s, max_hits => NULL))"
    output_field = UUIDField()


@search_source(ResultKind.ROLLBACK)
def search_rollbacks(viewer: Principal, query: SearchQuery, limit: int) -> list[SearchResult]:
    """Find rollbacks by reference, title, incident or version, newest first.

    A coordinated rollback is one result, unless the query is the reference of a member.
    """
    if not may_in_any_scope(viewer, SEE_INTERNAL):
        return []
    prefix, number = query.reference or ("", 0)  # "RB-7" gives ("rb", 7), and "7" gives ("", 7)
    rollbacks = filter_by_visibility(Rollback.objects.visible_to(viewer), get_internal_visibility(viewer))
    incident_title_visibility = get_visibility(viewer)
    rollbacks = rollbacks.filter(_build_condition(viewer, query)).first_per_group()
    if query.reference:
        exact_number_first = Case(When(number=number, then=0), default=1)
        rollbacks = rollbacks.order_by(exact_number_first, "-proposed_at")
    rollbacks = rollbacks.select_related("approval_request", "incident", "group__joint_approval").only(*RESULT_FIELDS)

    is_run_reference = prefix == "rb"
    results = []
    for rollback in rollbacks[:limit]:
        match = rollback if is_run_reference else rollback.group_or_self
        results.append(_build_result(match, rollback, incident_title_visibility))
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


def _build_condition(viewer: Principal, query: SearchQuery) -> Q:
    """Match a reference such as "RB-7" exactly, or else titles, versions and bare numbers."""
    prefix, number = query.reference or ("", 0)  # "RB-7" gives ("rb", 7), and "7" gives ("", 7)
    if prefix:
        return _match_reference(viewer, Reference(prefix, number))

    is_candidate = _match_candidates(viewer, query)  # a fast index filter, which `_match_text` then confirms
    query_parts = query.split_reference()
    if query_parts and query_parts.reference.prefix:
        # "INC-7 checkout" matches runs that contain "checkout", and either belong to INC-7 or mention it in a title.
        is_referenced = _match_reference(viewer, query_parts.reference)
        has_other_terms = _match_text(viewer, query_parts.remainder)
        reference_as_text = SearchQuery(query.text, (query_parts.spelling,))
        mentions_reference = is_candidate & _match_text(viewer, reference_as_text)
        return (is_referenced | mentions_reference) & has_other_terms

    # Postgres underestimates the matches of LIKE ALL and would read every row. Wrapped in CASE, it reads newest first.
    has_terms = Case(When(_match_text(viewer, query), then=True), default=False)
    condition = is_candidate & Q(has_terms)
    if number:
        groups = RollbackGroup.objects.filter(organisation_id=viewer.organisation_id, number=number)
        group_ids = list(groups.values_list("pk", flat=True))  # a join inside the OR would prevent an index scan
        condition |= Q(number=number) | Q(group__in=group_ids)
    return condition


def _match_candidates(viewer: Principal, query: SearchQuery) -> Q:
    """Narrow the search through the indexes: by the rare terms, or else by the longest common ones."""
    terms = sorted(query.terms, key=len, reverse=True)
    if query.has_version:  # versions have only a trigram index
        terms = [term for term in terms if len(term) >= TRIGRAM_LENGTH]
    rare_term_filter = build_candidate_filter(IndexLookup.ROLLBACKS, viewer.organisation_id, terms)
    if rare_term_filter:  # an empty Q if no term is rare
        return rare_term_filter
    common_term_filter = Q()
    for term in terms[:MAX_INTERSECTED_TERMS]:
        common_term_filter &= Q(pk__in=RollbackCandidates(Value(viewer.organisation_id), Value(term)))
    # Recent rows are always candidates. If they fill the page, Postgres never runs the expensive index lookup.
    return match_recent(Rollback, viewer.organisation_id, "proposed_at") | common_term_filter


def _match_reference(viewer: Principal, reference: Reference) -> Q:
    """Match a run ("RB-7"), the members of a coordinated rollback ("CR-7"), or the runs of an incident ("INC-7")."""
    if reference.prefix in NUMBER_FIELDS:
        return Q(**{NUMBER_FIELDS[reference.prefix]: reference.number})
    incidents = Incident.objects.filter(organisation_id=viewer.organisation_id, number=reference.number).order_by()
    # Include the duplicates that were merged into the incident, but only if the viewer may see that incident.
    visible_incidents = incidents.visible_to(viewer)
    duplicates = Incident.objects.filter(merged_into__in=visible_incidents.values("pk")).order_by()
    incident_ids = incidents.union(duplicates).values_list("pk", flat=True)
    return Q(incident__in=list(incident_ids))


def _match_text(viewer: Principal, query: SearchQuery) -> Q:
    """Match titles and versions. The SQL function `find_rollback_candidates` must cover the same columns."""
    visibility = get_visibility(viewer)
    # Versions cost two more joins, so search them only if the query may contain one.
    versions = ("target__version", "previous__version") if query.has_version else ()
    run_columns = ("approval_request__title", "group__joint_approval__title", *versions)
    # Search an incident's title only if the viewer may see it, so that a hidden title cannot be guessed.
    condition = restrict_title_match(Q(query.matches_columns(*run_columns, "incident__title")), visibility)
    if not visibility.unrestricted:  # the runs of hidden incidents can still match by their own columns
        condition |= Q(query.matches_columns(*run_columns))
    return condition
