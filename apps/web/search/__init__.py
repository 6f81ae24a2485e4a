"""Global search: the search page, the command palette and the API. Each app registers its own sources."""

from apps.web.search.api import SearchParameters, get_search_results
from apps.web.search.candidates import (
    MAX_INTERSECTED_TERMS,
    TRIGRAM_LENGTH,
    IndexLookup,
    build_candidate_filter,
    match_recent,
)
from apps.web.search.query import (
    MAX_QUERY_LENGTH,
    QUERY_TOO_LONG_MESSAGE,
    Reference,
    SearchQuery,
    parse_query,
    split_terms,
)
from apps.web.search.registry import ResultKind, SearchResult, search_source
