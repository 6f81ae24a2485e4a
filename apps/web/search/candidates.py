"""Narrows a search to candidate rows through the GIN indexes.

Row-level security keeps the application's role from using those indexes, because LIKE and @@ are not leakproof. The
lookups are therefore SECURITY DEFINER functions that return only IDs. The caller still has to check that a candidate
is visible and that it matches, so that hidden text affects neither the results nor their order.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from enum import Enum
from uuid import UUID

from django.db import connection
from django.db.models import Model, Q, Subquery

TRIGRAM_LENGTH = 3
MAX_HITS_PER_TERM = 200  # a more common term is found sooner by reading the newest rows first
MAX_LOOKUPS = 16
FEW_CANDIDATES = 10  # checking these costs less than another lookup
RECENT_ROWS = 50
MAX_INTERSECTED_TERMS = 3


class IndexLookup(Enum):
    """The query for one term. Its parameters are the organisation, the term and a limit."""

    INCIDENT_TITLES = "SELECT find_incident_candidates(%s, %s, %s, titles_only => true)"
    INCIDENT_TEXTS = "SELECT find_incident_candidates(%s, %s, %s, titles_only => false)"
    ROLLBACKS = "SELECT find_rollback_candidates(%s, %s, %s)"


def build_candidate_filter(
    lookup: IndexLookup, organisation_id: UUID, terms: Sequence[str], *, max_missing: int = 0
) -> Q:
    """Return a pre-filter that keeps every row that lacks at most `max_missing` of the search terms.

    Looks up one term at a time in the index, and stops once few candidates remain. Callers still check each row.
    """
    # Identifiers and long words tend to be the rarest. Terms that are too short for the trigram index come last.
    rarest_first = sorted(terms, key=lambda term: (len(term) < TRIGRAM_LENGTH, term.isalpha(), -len(term)))
    condition = Q()
    matched_terms_by_row: Counter[UUID] = Counter()
    complete_lookup_count = 0
    for term in rarest_first[:MAX_LOOKUPS]:
        hits = _fetch_hits(lookup, organisation_id, term)
        if len(hits) > MAX_HITS_PER_TERM:
            continue  # the list is incomplete, so it cannot rule out any row
        matched_terms_by_row.update(set(hits))
        complete_lookup_count += 1
        min_matched_terms = complete_lookup_count - max_missing
        if min_matched_terms < 1:
            continue  # even a row with none of the terms so far could still qualify
        candidate_ids = [pk for pk, count in matched_terms_by_row.items() if count >= min_matched_terms]
        condition = Q(pk__in=candidate_ids)
        if len(candidate_ids) <= FEW_CANDIDATES:
            break
    return condition


def match_recent(model: type[Model], organisation_id: UUID, time_field: str) -> Q:
    """Match the organisation's `RECENT_ROWS` newest rows, as a cheap first operand in `match_recent(...) | lookup`.

    Results are read newest first, so Postgres never runs the index lookup if these rows fill the page.
    """
    newest_first = model._default_manager.filter(organisation_id=organisation_id).order_by(f"-{time_field}")
    # Without an older row, the cutoff is NULL and nothing matches, which leaves every row to the lookup.
    cutoff = Subquery(newest_first.values(time_field)[RECENT_ROWS : RECENT_ROWS + 1])
    return Q(**{f"{time_field}__gt": cutoff})


def _fetch_hits(lookup: IndexLookup, organisation_id: UUID, term: str) -> list[UUID]:
    with connection.cursor() as cursor:
        cursor.execute(lookup.value, [organisation_id, term, MAX_HITS_PER_TERM + 1])
        return [pk for (pk,) in cursor.fetchall()]
