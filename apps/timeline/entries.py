"""Selects events for timelines and the audit log, with keyset pagination by sequence number."""

from __future__ import annotations

import re
from collections.abc import Callable

from django.db.models import Exists, OuterRef
from django.http import HttpRequest

from apps.core.api.responses import ItemT, Page
from apps.core.exceptions import InvalidInputError
from apps.timeline.models import Event, EventQuerySet, Visibility

DEFAULT_PAGE_SIZE, MAX_PAGE_SIZE = 50, 200
MAX_SEQ = 2**63 - 1
REPLACING_KINDS = ("update.corrected",)  # these replace the event that they revise


def filter_external(events: EventQuerySet) -> EventQuerySet:
    """Exclude internal events and those replaced by a correction."""
    return exclude_replaced(events.exclude(visibility=Visibility.INTERNAL))


def exclude_replaced(events: EventQuerySet) -> EventQuerySet:
    """Exclude incident events that a later event replaces in full.

    A title correction changes only part of an event, so it replaces nothing.
    """
    replacements = Event.objects.filter(
        kind__in=REPLACING_KINDS,
        organisation=OuterRef("organisation"),
        incident=OuterRef("incident"),
        revises=OuterRef("pk"),
    )
    return events.exclude(Exists(replacements))


def paginate_events(request: HttpRequest, events: EventQuerySet, serialize: Callable[[Event], ItemT]) -> Page[ItemT]:
    """Return a page, oldest first, after sequence number `?after=`. Raises `InvalidInputError`."""
    after = parse_int_param(request, "after", default=0, maximum=MAX_SEQ)
    limit = parse_int_param(request, "limit", default=DEFAULT_PAGE_SIZE, maximum=MAX_PAGE_SIZE, minimum=1)
    fetched_events = list(events.after(after)[: limit + 1])  # an extra row shows that there is a next page
    page_events = fetched_events[:limit]
    next_cursor = str(page_events[-1].seq) if len(fetched_events) > limit else None
    return Page(items=[serialize(event) for event in page_events], next=next_cursor)


def parse_int_param(request: HttpRequest, name: str, default: int, maximum: int, minimum: int = 0) -> int:
    """Return an integer query parameter, or `default` if it is absent. Raises `InvalidInputError`."""
    raw_value = request.GET.get(name)
    if raw_value is None or raw_value == "":
        return default
    is_integer = re.fullmatch(r"[0-9]{1,19}", raw_value)  # a 64-bit integer has at most 19 digits
    if not is_integer or not minimum <= int(raw_value) <= maximum:
        raise InvalidInputError(f"Invalid {name}: expected an integer from {minimum} to {maximum}.", field=name)
    return int(raw_value)
