"""Matches search terms against the texts of incidents that a viewer may read."""

from __future__ import annotations

from collections.abc import Sequence
from math import ceil

from django.apps import apps
from django.contrib.postgres.expressions import ArraySubquery
from django.db.models import Func, IntegerField, Model, OuterRef, Q, QuerySet, TextField, UUIDField, Value
from django.db.models.functions import Coalesce
from django.db.models.lookups import GreaterThanOrEqual

from apps.accounts.permissions import (
    Principal,
    Visibility,
    filter_by_visibility,
    filter_visible_to,
    get_internal_visibility,
)
from apps.deployments.models import Service
from apps.incidents.models import AffectedEnvironment, DocumentKind, Incident, IncidentQuerySet, SearchDocument
from apps.web.search import MAX_INTERSECTED_TERMS, IndexLookup, SearchQuery, build_candidate_filter, match_recent

EXTERNAL_KINDS = (DocumentKind.TITLE, DocumentKind.EXTERNAL_UPDATE)
MIN_PASTED_TERMS = 6
MIN_PASTED_WORDS = 3
MIN_PARTIAL_MATCH_SHARE = 2 / 3


class TermCount(Func):
    """How many terms occur in the texts, or by stem in the vectors. Takes arrays of terms, texts and vectors."""

    function = "count_search_terms"
    output_field = IntegerField()


class CandidateIntersection(Func):
    """A subquery for the IDs of the incidents that the indexes list for a minimum number of the terms."""

    template = "(SELECT intersect_incident_candidates(%(expressions)s))"
    output_field = UUIDField()


def filter_by_query(incidents: IncidentQuerySet, viewer: Principal, query: SearchQuery) -> IncidentQuerySet:
    """Keep the incidents that match the query or, if it is pasted text that none matches, most of its words."""
    if not query.text:
        return incidents
    matches = incidents.filter(match_query(viewer, query))
    if is_pasted_text(query) and not matches.exists():
        return incidents.filter(match_most_words(viewer, query.words))
    return matches


def match_query(viewer: Principal, query: SearchQuery, *, titles_only: bool = False) -> Q:
    """Return a filter for the incidents that match a search: a reference such as "INC-7", words, or both."""
    reference = query.reference
    if reference and reference.prefix == "inc":
        return match_number(viewer, reference.number)
    condition = match_terms(viewer, query.terms, titles_only=titles_only)
    if reference and not reference.prefix:  # a bare number may be an incident's number, or part of its text
        return condition | match_number(viewer, reference.number)
    qualified = query.split_reference()  # a reference with other words, such as "INC-7 timeout"
    if qualified and qualified.reference.prefix in ("inc", ""):
        has_number = match_number(viewer, qualified.reference.number)
        has_other_terms = match_terms(viewer, qualified.remainder.terms, titles_only=titles_only)
        # Also match texts that cite the reference, as one term: "INC" and "7" separately would match too much.
        cites_reference = match_terms(viewer, qualified.terms, titles_only=titles_only)
        return (has_number & has_other_terms) | cites_reference
    return condition


def match_number(viewer: Principal, number: int) -> Q:
    """Match the incident with this number, or the one that it was merged into."""
    incidents = Incident.objects.visible_to(viewer).filter(number=number)
    survivor_ids = incidents.values_list(Coalesce("merged_into", "pk"), flat=True)
    return Q(pk__in=list(survivor_ids))


def is_pasted_text(query: SearchQuery) -> bool:
    """Return whether the query is long enough to be an error message, whose IDs and times differ between incidents."""
    return len(query.terms) >= MIN_PASTED_TERMS and len(query.words) >= MIN_PASTED_WORDS


def match_most_words(viewer: Principal, words: Sequence[str]) -> Q:
    """Match the incidents that have two thirds of the words, and at least `MIN_PASTED_WORDS`."""
    min_count = max(MIN_PASTED_WORDS, ceil(len(words) * MIN_PARTIAL_MATCH_SHARE))
    return match_terms(viewer, words, min_count=min_count)


def match_terms(
    viewer: Principal, terms: Sequence[str], *, min_count: int | None = None, titles_only: bool = False
) -> Q:
    """Return a filter for the incidents that contain at least `min_count` of the terms, by default all.

    Counting terms is done per incident, so this first queries the search indexes to narrow down the candidates.
    """
    min_count = min_count or len(terms)
    if not terms or min_count > len(terms):
        return Q(pk__in=[])
    max_missing = len(terms) - min_count
    lookup = IndexLookup.INCIDENT_TITLES if titles_only else IndexLookup.INCIDENT_TEXTS
    candidate_filter = build_candidate_filter(lookup, viewer.organisation_id, terms, max_missing=max_missing)
    if not candidate_filter:  # an empty filter: too few terms are rare enough to narrow the search
        candidate_filter = _narrow_by_common_terms(viewer, terms, max_missing=max_missing, titles_only=titles_only)
    term_count = count_terms(viewer, terms, titles_only=titles_only)
    return candidate_filter & Q(GreaterThanOrEqual(term_count, min_count))


def _narrow_by_common_terms(viewer: Principal, terms: Sequence[str], *, max_missing: int, titles_only: bool) -> Q:
    """Return a filter for search candidates: recent incidents, and older ones that contain the longest terms.

    `max_missing` is the number of terms that a match may lack.
    """
    # Long words tend to be the rarest. A match lacks at most `max_missing` terms overall, so also among these.
    longest_terms = sorted(terms, key=len, reverse=True)[: max_missing + MAX_INTERSECTED_TERMS]
    min_count = len(longest_terms) - max_missing
    candidate_ids = CandidateIntersection(
        Value(viewer.organisation_id), Value(longest_terms), Value(min_count), Value(titles_only)
    )
    return match_recent(Incident, viewer.organisation_id, "declared_at") | Q(pk__in=candidate_ids)


def count_terms(viewer: Principal, terms: Sequence[str], *, titles_only: bool = False) -> TermCount:
    """Return an expression for how many of the terms occur in an incident's readable texts and service names."""
    documents = get_readable_documents(viewer).filter(survivor=OuterRef("pk"))
    if titles_only:
        documents = documents.filter(kind=DocumentKind.TITLE)
    primary_service = Service.objects.filter(pk=OuterRef("service")).order_by()
    affected_environments = filter_visible_to(AffectedEnvironment.objects.filter(incident=OuterRef("pk")), viewer)
    texts = Func(
        ArraySubquery(documents.values("normalised_text")),
        ArraySubquery(primary_service.values_list(_normalise("name"))),
        ArraySubquery(affected_environments.values_list(_normalise("environment__service__name"))),
        template="%(expressions)s",
        arg_joiner=" || ",  # concatenates the three arrays
    )
    search_vectors = ArraySubquery(documents.values("vector"))  # so that a term also matches by its stem
    return TermCount(Value(list(terms)), texts, search_vectors)


def get_readable_documents(viewer: Principal) -> QuerySet[SearchDocument]:
    """Return the searchable incident texts that the viewer may read."""
    documents = filter_visible_to(SearchDocument.objects.all(), viewer)
    visibility = get_internal_visibility(viewer)
    if visibility.unrestricted:
        return documents
    internal_ids = filter_by_visibility(Incident.objects.visible_to(viewer), visibility).values("pk")
    # If an incident was merged into another (`survivor`), its internal texts require access to both.
    has_internal_access = Q(incident__in=internal_ids, survivor__in=internal_ids)
    # A post-mortem requires access to every environment and rollback of its incident.
    is_hidden_postmortem = Q(kind=DocumentKind.POSTMORTEM) & _match_partly_hidden(visibility)
    return documents.filter(Q(kind__in=EXTERNAL_KINDS) | (has_internal_access & ~is_hidden_postmortem))


def _match_partly_hidden(visibility: Visibility) -> Q:
    """Match the documents of incidents with a merged duplicate, an environment or a rollback outside `visibility`.

    A merged incident counts as part of the one that it was merged into, which is its documents' `survivor`.
    """
    duplicates = Incident.objects.exclude(merged_into=None)
    hidden_duplicates = duplicates.exclude(pk__in=filter_by_visibility(duplicates, visibility).values("pk"))
    condition = Q(survivor__in=hidden_duplicates.values("merged_into"))
    for model in (AffectedEnvironment, apps.get_model("rollbacks", "Rollback")):
        rows: QuerySet[Model] = model._default_manager.all()
        hidden_rows = rows.exclude(pk__in=filter_by_visibility(rows, visibility).values("pk"))
        survivor_ids = hidden_rows.values_list(Coalesce("incident__merged_into", "incident"))
        condition |= Q(survivor__in=survivor_ids)
    return condition


def _normalise(column: str) -> Func:
    return Func(column, function="normalise_search_text", output_field=TextField())
