"""Selects one page of a list. Each simulator renders it in its provider's format."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Generic, TypeVar

from rollback_portal.simulators.server.messages import Request
from rollback_portal.simulators.server.world import State

T = TypeVar("T")
MAX_PAGE_SIZE = 100


@dataclass(frozen=True)
class Page(Generic[T]):
    """Up to `size` of `all_items`, starting at `offset`."""

    all_items: Sequence[T]
    offset: int
    size: int

    @property
    def items(self) -> Sequence[T]:
        return self.all_items[self.offset : self.next_offset]

    @property
    def number(self) -> int:
        return self.offset // self.size + 1

    @property
    def has_next(self) -> bool:
        return self.next_offset < len(self.all_items)

    @property
    def next_offset(self) -> int:
        return self.offset + self.size

    @property
    def previous_offset(self) -> int:
        return max(0, self.offset - self.size)


def get_numbered_page(items: Sequence[T], number: int, size: int) -> Page[T]:
    """Return the page with this number, counting from 1."""
    return Page(items, (number - 1) * size, size)


def get_requested_page(
    request: Request, items: Sequence[T], default_size: int, size_param: str = "per_page"
) -> Page[T]:
    """Return the page that the `page` and size query parameters select, clamping values that are out of range."""
    size = max(1, min(request.int_query_param(size_param, default_size), MAX_PAGE_SIZE))
    return get_numbered_page(items, max(1, request.int_query_param("page", 1)), size)


def get_page_after(records: Sequence[State], after_id: object, size: int) -> Page[State]:
    """Return the page that follows the record with this ID, or the first page if there is no such record."""
    ids = [record["id"] for record in records]
    return Page(records, ids.index(after_id) + 1 if after_id in ids else 0, size)
