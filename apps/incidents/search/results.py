"""The search source for incidents: ranks the matches and quotes the text that matched."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from uuid import UUID

from django.db.models import F, Func, Q, Value
from django.utils.text import Truncator

from apps.accounts.permissions import Principal
from apps.core.pickers.normalisation import normalise_name
from apps.incidents.models import DocumentKind, Incident
from apps.incidents.permissions import can_see_internal
from apps.incidents.search import matching
from apps.web.search import ResultKind, SearchQuery, SearchResult, search_source

RESULT_FIELDS = (
    *("organisation", "number", "title", "severity", "state", "declared_at"),
    *("service__name", "environment__name", "environment__service"),
)
MAX_EXCERPT_LENGTH = 160
LEADING_WORDS = 3  # quoted before the match
STEM_LENGTH = 4  # approximates a stem, only to position an excerpt
ARRAY_TEMPLATE = "ARRAY[%(expressions)s]"


@search_source(ResultKind.INCIDENT, has_suggestions=True)
def search_incidents(viewer: Principal, query: SearchQuery, limit: int) -> list[SearchResult]:
    """Find incidents by number, then by title, then by any text, each newest first. Without a query, active ones."""
    incidents = Incident.objects.visible_to(viewer).unmerged()
    incidents = incidents.select_related("service", "environment").only(*RESULT_FIELDS)
    if not query.text:
        return [_build_result(viewer, incident) for incident in incidents.active()[:limit]]

    matches: list[Incident] = []
    for condition in _iter_conditions(viewer, query):
        remaining = incidents.exclude(pk__in=[incident.pk for incident in matches])
        matches += remaining.filter(condition)[: limit - len(matches)]
        if len(matches) == limit:
            break
    is_partial = not matches and matching.is_pasted_text(query)
    if is_partial:
        matches += incidents.filter(matching.match_most_words(viewer, query.words))[:limit]
    excerpts = _load_excerpts(viewer, query, matches)
    return [
        _build_result(viewer, incident, excerpt=excerpts.get(incident.pk, ""), is_partial=is_partial)
        for incident in matches
    ]


def _iter_conditions(viewer: Principal, query: SearchQuery) -> Iterator[Q]:
    """Yield the conditions for a match, best first. Lazy, because building one queries the indexes."""
    reference = query.reference
    if reference and reference.prefix in ("inc", ""):
        yield matching.match_number(viewer, reference.number)
        if reference.prefix:  # "INC-7" is only a reference, whereas a bare 7 may also occur in a text
            return
    yield matching.match_query(viewer, query, titles_only=True)
    yield matching.match_query(viewer, query)


def _build_result(
    viewer: Principal, incident: Incident, *, excerpt: str = "", is_partial: bool = False
) -> SearchResult:
    location = f"{incident.service.name} / {incident.environment.name}"
    return SearchResult(
        id=str(incident.pk),
        reference=incident.reference,
        title=incident.title,
        url=incident.get_absolute_url() if can_see_internal(viewer, incident) else incident.status_url,
        detail=f"{location} · Partial match" if is_partial else location,
        excerpt=excerpt,
        severity=incident.severity,
        state=incident.state,
        timestamp=incident.declared_at,
    )


def _load_excerpts(viewer: Principal, query: SearchQuery, incidents: Sequence[Incident]) -> dict[UUID, str]:
    """Return a quotation of the best-matching text by incident ID, unless the incident's heading already matches."""
    incident_ids = [
        incident.pk
        for incident in incidents
        if not query.matches_text(f"{incident.reference} {incident.title} {incident.service.name}")
    ]
    split_query = query.split_reference()  # separates a reference, such as "INC-7", from the search terms
    terms = split_query.terms if split_query else query.terms
    term_count = matching.TermCount(
        Value(list(terms)), Func("normalised_text", template=ARRAY_TEMPLATE), Func("vector", template=ARRAY_TEMPLATE)
    )
    documents = (
        matching.get_readable_documents(viewer)
        .alias(term_count=term_count)
        .filter(survivor__in=incident_ids, term_count__gt=0)
        .exclude(kind=DocumentKind.TITLE, incident=F("survivor"))  # the result already shows this title
        .select_related("incident")
        .only("survivor", "kind", "text", "incident__number")
        .order_by("survivor_id", "-term_count", "source_id")
        .distinct("survivor_id")
    )
    excerpts = {}
    for document in documents:
        label = DocumentKind(document.kind).label
        if document.incident_id != document.survivor_id:
            label = f"{label} of {document.incident.reference}"
        excerpts[document.survivor_id] = f"{label}: {_quote(document.text, terms)}"
    return excerpts


def _quote(text: str, terms: Sequence[str]) -> str:
    words = text.split()
    start = max(0, _locate_match(words, terms) - LEADING_WORDS)
    excerpt = Truncator(" ".join(words[start:])).chars(MAX_EXCERPT_LENGTH)
    return f"…{excerpt}" if start else excerpt


def _locate_match(words: Sequence[str], terms: Sequence[str]) -> int:
    """Return the index of the first word that contains a term, trying longer terms first and then stems, or 0."""
    normalised_words = [normalise_name(word) for word in words]
    longest_first = sorted(map(normalise_name, terms), key=len, reverse=True)
    stems = [term[:STEM_LENGTH] for term in longest_first]
    for fragment in (*longest_first, *stems):
        for index, word in enumerate(normalised_words):
            if fragment in word:
                return index
    return 0
