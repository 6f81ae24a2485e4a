"""Keyset pagination: `?after=` identifies the last row read, so every page costs the same."""

from __future__ import annotations

import base64
import binascii
import json
import re
from collections.abc import Callable, Iterable
from typing import Any, Generic, NamedTuple, TypeVar

from django.core.exceptions import ValidationError
from django.db.models import Model, Q, QuerySet
from django.http import HttpRequest

from apps.accounts.permissions import filter_by_visibility, get_visibility
from apps.core.api.responses import ItemT, Page
from apps.core.exceptions import InvalidInputError
from apps.core.list_pages import ListPage, update_query_string
from apps.web.rest_api.references import get_viewer

MAX_LIMIT = 200
DEFAULT_LIMIT = 50
MAX_PINNED_ROWS = 50
RowT = TypeVar("RowT")
ModelT = TypeVar("ModelT", bound=Model)


class KeysetPage(NamedTuple, Generic[RowT]):
    rows: list[RowT]
    next_cursor: str | None  # None on the last page


def get_keyset_page(
    request: HttpRequest, queryset: QuerySet[ModelT], *, order: str = "id", default_limit: int = DEFAULT_LIMIT
) -> KeysetPage[ModelT]:
    """Return the rows that the viewer may see, for the request's `?after=` and `?limit=`.

    `order` is a single non-null field, prefixed with "-" for descending order; the ID breaks ties. IDs are UUIDv7, so
    order="id" is creation order. Raises InvalidInputError for an invalid limit or cursor.
    """
    queryset = filter_by_visibility(queryset, get_visibility(get_viewer(request)))
    field = order.lstrip("-")
    descending = order.startswith("-")
    limit = _parse_limit(request.GET.get("limit"), default_limit)
    if after := request.GET.get("after"):
        queryset = queryset.filter(_build_after_filter(queryset.model, field, descending, after))
    tie_breaker = "-id" if descending else "id"
    ordering = [order] if order == tie_breaker else [order, tie_breaker]
    rows = list(queryset.order_by(*ordering)[: limit + 1])  # the extra row reveals whether there is a next page
    next_cursor = _encode_cursor(rows[limit - 1], field) if len(rows) > limit else None
    return KeysetPage(rows[:limit], next_cursor)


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


def paginate_list(
    request: HttpRequest, rows: Iterable[RowT], *, render: Callable[[RowT], ItemT], key: str = "pk"
) -> Page[ItemT]:
    """Return a page of ordered in-memory rows. The cursor is the `key` attribute of the last row."""
    limit = _parse_limit(request.GET.get("limit"), DEFAULT_LIMIT)
    after = request.GET.get("after")
    rows = list(rows)
    index_by_key = {str(getattr(row, key)): index for index, row in enumerate(rows)}
    if after is not None and after not in index_by_key:
        raise InvalidInputError("after: invalid pagination cursor.", field="after")
    start = 0 if after is None else index_by_key[after] + 1
    page_rows = rows[start : start + limit]
    has_more = len(rows) > start + limit
    cursor = str(getattr(page_rows[-1], key)) if has_more else None
    return Page(items=[render(row) for row in page_rows], next=cursor)


def _parse_limit(text: str | None, default_limit: int) -> int:
    if text is None:
        return default_limit
    is_short_number = re.fullmatch(r"[0-9]{1,4}", text) is not None
    if not is_short_number or not 1 <= int(text) <= MAX_LIMIT:
        raise InvalidInputError(f"limit: must be an integer from 1 to {MAX_LIMIT}.", field="limit")
    return int(text)


def _get_model_field(model: type[Model], name: str) -> Any:
    return model._meta.get_field(name)


def _encode_cursor(row: Model, field: str) -> str:
    position = [_get_model_field(type(row), field).value_to_string(row), str(row.pk)]
    return base64.urlsafe_b64encode(json.dumps(position).encode()).decode().rstrip("=")


def _build_after_filter(model: type[Model], field: str, descending: bool, cursor: str) -> Q:
    """Return the filter for the rows after the cursor. Raises InvalidInputError.

    The cursor is unpadded base64 of a JSON pair: the sort value and the ID of the previous page's last row.
    """
    try:
        padding = b"=" * (-len(cursor) % 4)
        decoded = base64.urlsafe_b64decode(cursor.encode("ascii") + padding)
        raw_value, raw_id = json.loads(decoded)
        if "\x00" in raw_value or raw_id is None:  # Postgres rejects NUL characters
            raise ValueError("invalid cursor position")
        last_value = _get_model_field(model, field).to_python(raw_value)
        last_id = model._meta.pk.to_python(raw_id)
    except (ValueError, TypeError, binascii.Error, ValidationError, RecursionError) as error:
        raise InvalidInputError("after: invalid pagination cursor.", field="after") from error
    comparison = "lt" if descending else "gt"
    has_later_id = Q(**{f"id__{comparison}": last_id})
    if field in {"id", "pk"}:
        return has_later_id
    has_later_value = Q(**{f"{field}__{comparison}": last_value})
    has_same_value = Q(**{field: last_value})
    return has_later_value | (has_same_value & has_later_id)
