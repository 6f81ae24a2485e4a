"""Keyset pagination over the rows that are visible to the viewer. `apps.core.pagination` documents `order`."""

from __future__ import annotations

from collections.abc import Callable

from django.db.models import Q, QuerySet
from django.http import HttpRequest

from apps.accounts.permissions import filter_by_visibility, get_visibility
from apps.core.api.responses import ItemT, Page
from apps.core.list_pages import ListPage, update_query_string
from apps.core.pagination import DEFAULT_LIMIT, KeysetPage, ModelT, read_keyset_page
from apps.web.rest_api.references import get_viewer

MAX_PINNED_ROWS = 50


def get_keyset_page(
    request: HttpRequest, queryset: QuerySet[ModelT], *, order: str = "id", default_limit: int = DEFAULT_LIMIT
) -> KeysetPage[ModelT]:
    """Return the visible rows for the request's `?after=` and `?limit=`. Raises InvalidInputError."""
    visible_rows = filter_by_visibility(queryset, get_visibility(get_viewer(request)))
    return read_keyset_page(request, visible_rows, order=order, default_limit=default_limit)


def paginate(
    request: HttpRequest,
    queryset: QuerySet[ModelT],
    *,
    render: Callable[[ModelT], ItemT],
    order: str = "id",
    default_limit: int = DEFAULT_LIMIT,
) -> Page[ItemT]:
    """Return one page of rendered rows for an API response."""
    page = get_keyset_page(request, queryset, order=order, default_limit=default_limit)
    return Page(items=[render(row) for row in page.rows], next=page.next_cursor)


def paginate_history(
    request: HttpRequest, queryset: QuerySet[ModelT], *, order: str, default_limit: int = 25
) -> ListPage:
    """Return one page of a history that is too large to count, for an HTML page."""
    page = get_keyset_page(request, queryset, order=order, default_limit=default_limit)
    first_page_url = update_query_string(request, after="") if request.GET.get("after") else ""
    next_page_url = update_query_string(request, after=page.next_cursor) if page.next_cursor else ""
    # Keyset cursors only lead forward, so the link back goes to the first page.
    return ListPage(page.rows, previous_url=first_page_url, next_url=next_page_url)


def paginate_pinned_first(request: HttpRequest, queryset: QuerySet[ModelT], *, pinned: Q, order: str) -> ListPage:
    """Return a page of a history whose first page starts with the rows that match `pinned`.

    Matching rows beyond MAX_PINNED_ROWS keep their place in the history.
    """
    visible_rows = filter_by_visibility(queryset, get_visibility(get_viewer(request)))
    pinned_rows = list(visible_rows.filter(pinned).order_by(order, "id")[:MAX_PINNED_ROWS])
    other_rows = queryset.exclude(pk__in=[row.pk for row in pinned_rows])
    page = paginate_history(request, other_rows, order=order)
    is_first_page = not page.previous_url
    return page.with_rows([*pinned_rows, *page]) if is_first_page else page
