"""The registry of search sources, and the search across them. An app's `pages.py` imports its sources."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import TypeVar

from django.db.models import TextChoices

from apps.accounts.permissions import Principal
from apps.core.discovery import Registry
from apps.core.pickers.normalisation import normalise_name
from apps.web.search.query import SearchQuery

DEFAULT_LIMIT, MAX_LIMIT = 5, 50  # results of each kind


class ResultKind(TextChoices):
    """The kinds of result, in display order."""

    ACTION = "action", "Actions"
    INCIDENT = "incident", "Incidents"
    ROLLBACK = "rollback", "Rollbacks"
    SERVICE = "service", "Services"
    RELEASE = "release", "Releases"
    PLAYBOOK = "playbook", "Playbooks"
    USER = "user", "Users"
    PAGE = "page", "Pages"


@dataclass(frozen=True)
class SearchResult:
    """A link to an object or a page. `reference` is a short identifier, such as INC-7."""

    title: str
    url: str
    id: str = ""
    reference: str = ""
    detail: str = ""
    excerpt: str = ""
    severity: str = ""
    state: str = ""
    timestamp: datetime | None = None


@dataclass(frozen=True)
class ResultGroup:
    """The first results of one kind."""

    kind: ResultKind
    results: Sequence[SearchResult]
    has_more: bool


SearchSource = Callable[[Principal, SearchQuery, int], Sequence[SearchResult]]
Source = TypeVar("Source", bound=SearchSource)
_sources: Registry[ResultKind, tuple[SearchSource, bool]] = Registry("pages")


def search_source(kind: ResultKind, *, has_suggestions: bool = False) -> Callable[[Source], Source]:
    """Declare `source(viewer, query, limit)`, which must match and return only what the viewer may read.

    With `has_suggestions`, the source is also called for an empty query.
    """

    def register(source: Source) -> Source:
        _sources.register(kind, (source, has_suggestions))
        return source

    return register


def search(viewer: Principal, query: SearchQuery, *, kind: str = "", limit: int = DEFAULT_LIMIT) -> list[ResultGroup]:
    """Return up to `limit` results of each kind, or of `kind` alone. Groups with an exact match come first."""
    groups = []
    for result_kind in ResultKind:
        if kind and kind != result_kind:
            continue
        find_results, has_suggestions = _sources[result_kind]
        # Some kinds offer default results while the search box is empty.
        shows_suggestions = has_suggestions and not query.text
        if not query.terms and not shows_suggestions:
            continue
        results = find_results(viewer, query, limit + 1)  # one extra, to detect that there are more
        if results:
            groups.append(ResultGroup(result_kind, results[:limit], has_more=len(results) > limit))
    return sorted(groups, key=lambda group: _is_exact_match(group.results[0], query), reverse=True)


def _is_exact_match(result: SearchResult, query: SearchQuery) -> bool:
    names = {normalise_name(name) for name in (result.title, result.reference) if name}
    normalised_query = normalise_name(query.text)
    return normalised_query in names or f"v{normalised_query}" in names  # a version may be typed without its “v”
