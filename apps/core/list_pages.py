"""Search and pagination for lists on HTML pages.

Use `search_queryset` for database rows and `search_list` for computed rows. A list that fits on one page shows neither
a search field nor pagination. The templates are `_search.html`, `_pagination.html` and `_no_matches.html` in
`templates/parts/`.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Any, TypeVar

from django.core.paginator import Page, Paginator
from django.db.models import Model, Q, QuerySet
from django.http import HttpRequest

from rollback_portal.text import format_count

RowT = TypeVar("RowT")
PAGE_SIZE = 20
SEARCH_PARAM, ANCHOR_PARAM = "find", "at"
MAX_QUERY_LENGTH, MAX_QUERY_WORDS = 100, 8
WORD_SEPARATOR_RE = re.compile(r"[\s/,;“”\"\x00]+")  # pages write environments as “portal / production”


@dataclass(frozen=True)
class ListPage:
    """One page of a list. `match_count` of `total` rows match `query`; both counts are None for a history."""

    rows: Sequence[Any]
    singular: str = ""
    plural: str = ""
    query: str = ""
    start_index: int = 1  # 1-based position of the first row
    match_count: int | None = None
    total: int | None = None
    previous_url: str = ""
    next_url: str = ""
    preserved_params: Sequence[tuple[str, str]] = ()  # query parameters that a new search keeps

    def __iter__(self) -> Iterator[Any]:
        return iter(self.rows)

    def __len__(self) -> int:
        return len(self.rows)

    def with_rows(self, rows: Sequence[object]) -> ListPage:
        return replace(self, rows=rows)

    @property
    def is_long(self) -> bool:
        """Whether the list exceeds one page and so needs a search field."""
        return (self.total or 0) > PAGE_SIZE

    @property
    def total_label(self) -> str:
        """The total, such as “312 services”."""
        return format_count(self.total or 0, self.singular, self.plural)

    @property
    def count_label(self) -> str:
        """“312 services”, or “27 of 312 services” for a search."""
        return f"{self.match_count} of {self.total_label}" if self.query else self.total_label

    @property
    def range_label(self) -> str:
        """The range of rows on this page, such as “21–40 of 312”."""
        if self.match_count is None:
            return f"{len(self.rows)} shown"
        end_index = self.start_index + len(self.rows) - 1
        return f"{self.start_index}–{end_index} of {self.match_count}"


def search_queryset(
    request: HttpRequest,
    queryset: QuerySet[Model],
    *,
    search_fields: Sequence[str],
    singular: str,
    plural: str,
    page_param: str = "page",
) -> ListPage:
    """Return the requested page of an ordered queryset. Each search word must occur in one of `search_fields`.

    If a page has several lists, give each a different `page_param` that ends in “page”.
    """
    query = get_search_query(request)
    matches = queryset
    for word in split_query(query):
        word_filter = Q()
        for field in search_fields:
            word_filter |= Q(**{f"{field}__icontains": word})
        matches = matches.filter(word_filter)
    page = Paginator(matches, PAGE_SIZE).get_page(request.GET.get(page_param))
    # Without a search, the paginator has already counted every row.
    unfiltered_count = queryset.order_by().count() if query else page.paginator.count
    base_page = ListPage(rows=(), singular=singular, plural=plural, query=query, total=unfiltered_count)
    return _build_list_page(request, page, base_page, page_param)


def search_list(
    request: HttpRequest,
    rows: Sequence[RowT],
    *,
    singular: str = "row",
    plural: str = "rows",
    get_text: Callable[[RowT], str] = str,
    page_param: str = "page",
    key: Callable[[RowT], str] | None = None,
) -> ListPage:
    """Like `search_queryset`, for in-memory rows. `get_text` returns the searchable text of a row.

    With a `key` function, `?at=KEY` opens the page that contains that row.
    """
    query = get_search_query(request)
    matches = _filter_rows(rows, query, get_text)
    page_number: str | int | None = request.GET.get(page_param)
    anchor_key = request.GET.get(ANCHOR_PARAM)
    if key and anchor_key:
        keys = [key(row) for row in matches]
        if anchor_key in keys:
            page_number = keys.index(anchor_key) // PAGE_SIZE + 1
    page = Paginator(matches, PAGE_SIZE).get_page(page_number)
    base_page = ListPage(rows=(), singular=singular, plural=plural, query=query, total=len(rows))
    return _build_list_page(request, page, base_page, page_param)


def search_batches(
    request: HttpRequest,
    batches: Sequence[Sequence[RowT]],
    *,
    plural: str,
    get_text: Callable[[Sequence[RowT]], str],
    max_rows: int,
) -> ListPage:
    """Like `search_list`, for batches of rows that stay together. A page ends early rather than exceed `max_rows`."""
    query = get_search_query(request)
    pages: list[list[Sequence[RowT]]] = [[]]
    for batch in _filter_rows(batches, query, get_text):
        if len(pages[-1]) == PAGE_SIZE or sum(map(len, pages[-1])) + len(batch) > max_rows:
            pages.append([])
        pages[-1].append(batch)
    page = Paginator(pages, 1).get_page(request.GET.get("page"))
    base_page = ListPage(rows=(), plural=plural, query=query, total=len(batches))
    rows = [row for batch in page[0] for row in batch]
    return replace(_build_list_page(request, page, base_page, "page"), rows=rows, match_count=None)


def update_query_string(request: HttpRequest, **changes: object) -> str:
    """Return the current query string with `changes` applied. An empty value removes the parameter."""
    params = request.GET.copy()
    for name, value in changes.items():
        params.pop(name, None)
        if value:
            params[name] = str(value)
    return f"?{params.urlencode()}"


def get_search_query(request: HttpRequest) -> str:
    """Return the search query, truncated and with whitespace collapsed."""
    query = request.GET.get(SEARCH_PARAM, "").replace("\x00", " ")
    return " ".join(query[:MAX_QUERY_LENGTH].split())


def split_query(query: str) -> list[str]:
    """Return the search words, all of which must match."""
    return [word for word in WORD_SEPARATOR_RE.split(query) if word][:MAX_QUERY_WORDS]


def _filter_rows(rows: Sequence[RowT], query: str, get_text: Callable[[RowT], str]) -> Sequence[RowT]:
    for term in split_query(query):
        rows = [row for row in rows if term.casefold() in get_text(row).casefold()]
    return rows


def _build_list_page(request: HttpRequest, page: Page[RowT], base_page: ListPage, page_param: str) -> ListPage:
    """Return `base_page` with the rows, counts and navigation links of the paginator's page."""
    # A new search keeps the other query parameters, but resets page numbers and the anchor (the row to jump to).
    preserved_params = [
        (name, str(value))
        for name, value in request.GET.items()
        if name not in (SEARCH_PARAM, ANCHOR_PARAM) and not name.endswith("page")
    ]
    previous_url = next_url = ""
    if page.has_previous():
        previous_number = "" if page.number == 2 else page.number - 1  # "" drops the parameter, for the first page
        previous_url = update_query_string(request, **{page_param: previous_number, ANCHOR_PARAM: ""})
    if page.has_next():
        next_url = update_query_string(request, **{page_param: page.number + 1, ANCHOR_PARAM: ""})
    return replace(
        base_page,
        preserved_params=preserved_params,
        rows=list(page),
        start_index=page.start_index(),
        match_count=page.paginator.count,
        previous_url=previous_url,
        next_url=next_url,
    )
