"""Query window parsing and bucketing for the Sentry simulator."""

import math
import re
from collections.abc import Callable, Iterator
from datetime import datetime
from typing import NamedTuple

from rollback_portal.simulators.server.messages import HttpError, Request, json_response
from rollback_portal.simulators.server.world import World
from rollback_portal.simulators.shared.site_metrics import MinuteStats, iter_minutes

from .envelopes import count_ingested_errors

SECONDS_PER_UNIT = {"s": 1, "m": 60, "h": 3600, "d": 86400, "w": 604800}


class Window(NamedTuple):
    """A time range in epoch seconds."""

    since: float
    until: float


def bad_request(detail: str) -> HttpError:
    """Return an exception carrying a 400 response, for raising inside a handler."""
    return HttpError(json_response(400, {"detail": detail}))


def parse_window(world: World, request: Request, default_period: str = "24h") -> Window:
    """Return the window from `statsPeriod` or `start` and `end`."""
    if request.query_param("start") and request.query_param("end"):
        try:
            since = datetime.fromisoformat(request.query_param("start")).timestamp()
            until = datetime.fromisoformat(request.query_param("end")).timestamp()
        except ValueError:
            raise bad_request("start and end must be ISO 8601") from None
        return Window(since, until)
    return Window(world.now() - parse_period(request.query_param("statsPeriod", default_period)), world.now())


def parse_period(text: str) -> int:
    """Convert a period such as `5m` to seconds."""
    match = re.fullmatch(r"(\d+)([smhdw])", text)
    if not match:
        raise bad_request("Invalid statsPeriod")
    amount, unit = match.groups()
    return int(amount) * SECONDS_PER_UNIT[unit]


def validate_search(request: Request) -> None:
    """Raise a 400 if the search has unbalanced quotes or brackets."""
    query = request.query_param("query")
    if query.count('"') % 2 or query.count("[") != query.count("]"):
        raise bad_request(
            f"Parse error at '{query[:20]}' (column {len(query)}). This is commonly caused by unmatched quotes."
        )


def iter_buckets(
    world: World,
    organization: str,
    since: float,
    until: float,
    bucket_seconds: int,
    counter: Callable[[MinuteStats], float],
) -> Iterator[tuple[int, float]]:
    """Yield (start in epoch seconds, count) for each bucket that overlaps the window. Empty buckets are 0."""
    first_start = int(since // bucket_seconds) * bucket_seconds
    count_by_start = dict.fromkeys(range(first_start, math.ceil(until), bucket_seconds), 0.0)
    for minute in iter_minutes(world, organization, first_start, until, include_partial=True):
        count_by_start[(minute.start // bucket_seconds) * bucket_seconds] += counter(minute)
    yield from count_by_start.items()


def count_accepted_errors(world: World, organization: str, minute: MinuteStats) -> int:
    """Return a minute's site errors plus ingested errors, less the dropped percentage."""
    errors = minute.failures + count_ingested_errors(world, organization, minute.start)
    return round(errors * (1 - world.settings("sentry")["dropped_percent"] / 100))
