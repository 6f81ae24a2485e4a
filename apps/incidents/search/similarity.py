"""Finds the resolved incidents whose text resembles an incident's title or summary."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from math import ceil
from uuid import UUID

from django.db import connection
from django.db.models import Case, Q, When

from apps.accounts.permissions import Principal, filter_by_visibility, get_internal_visibility
from apps.incidents.models import Incident
from apps.incidents.search.matching import count_terms, match_most_words, match_terms
from apps.incidents.states import IncidentState
from apps.web.search import split_terms

MAX_SIMILAR_INCIDENTS = 3
MAX_CANDIDATES = 20  # for each condition, newest first
MAX_KEYWORDS = 16
MIN_SHARED_KEYWORDS = 2
# Words that unrelated incidents have in common.
GENERIC_WORDS = (
    "alert broken cannot customer error fail failure high incident issue outage problem production service time user"
)
KEYWORDS_SQL = """
SELECT min(term) FROM unnest(%s::text[]) WITH ORDINALITY terms(term, position),
       tsvector_to_array(build_search_vector(term)) stems
 WHERE length(term) > 2 AND stems <> '{}' AND NOT stems && tsvector_to_array(build_search_vector(%s))
 GROUP BY stems ORDER BY min(position) LIMIT %s
"""


def find_similar_incidents(incident: Incident, viewer: Principal) -> list[Incident]:
    """Return the best matches to which the viewer has internal access. The caller checks access to `incident`."""
    past_incidents = filter_by_visibility(Incident.objects.visible_to(viewer), get_internal_visibility(viewer))
    past_incidents = past_incidents.unmerged().filter(state=IncidentState.RESOLVED).exclude(pk=incident.pk)
    past_incidents = past_incidents.filter(drill=None)  # a drill's rollback fixed nothing
    title_keywords = _extract_keywords(incident.title, incident)
    # The summary of a detected incident is generated, so it resembles that of every other one.
    summary_keywords = [] if incident.detected else _extract_keywords(incident.summary, incident)

    candidate_ids: set[UUID] = set()
    for condition in _iter_conditions(incident, viewer, title_keywords, summary_keywords):
        candidate_ids.update(past_incidents.filter(condition).values_list("pk", flat=True)[:MAX_CANDIDATES])
    text_score = count_terms(viewer, title_keywords + summary_keywords)
    title_score = count_terms(viewer, title_keywords, titles_only=True)
    service_score = Case(When(service=incident.service_id, then=1), default=0)
    score = text_score + title_score + service_score
    candidates = past_incidents.filter(pk__in=candidate_ids).select_related("service", "environment")
    return list(candidates.order_by(score.desc(), "-declared_at")[:MAX_SIMILAR_INCIDENTS])


def _iter_conditions(
    incident: Incident, viewer: Principal, title_keywords: Sequence[str], summary_keywords: Sequence[str]
) -> Iterator[Q]:
    """Yield the conditions under which another incident counts as similar. One is enough."""
    in_same_service = Q(service=incident.service_id)
    half_of_title = ceil(len(title_keywords) / 2)
    # Its title contains every word of this title.
    yield match_terms(viewer, split_terms(incident.title), titles_only=True)
    # It is in the same service, and its title has half of this title's keywords.
    yield in_same_service & match_terms(viewer, title_keywords, min_count=half_of_title, titles_only=True)
    # In any service, its text has half of those keywords, and more than one.
    yield match_terms(viewer, title_keywords, min_count=max(MIN_SHARED_KEYWORDS, half_of_title))
    yield match_most_words(viewer, summary_keywords)


def _extract_keywords(text: str, incident: Incident) -> list[str]:
    """Return one word for each stem in the text, except stop words, generic words and the incident's location."""
    ignored_words = f"{GENERIC_WORDS} {incident.service.name} {incident.environment.name}"
    with connection.cursor() as cursor:
        cursor.execute(KEYWORDS_SQL, [list(split_terms(text)), ignored_words, MAX_KEYWORDS])
        return [keyword for (keyword,) in cursor.fetchall()]
