"""How Datadog's API is spoken: two keys, metric queries over explicit times, events found by their tag.

Sources: DataDog/datadog-api-client-python (v2 metrics, v1 events, authentication; retry by X-Ratelimit-Reset).
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from rollback_portal.sdk.api_client import Api, Query, credential
from rollback_portal.sdk.check_support import finite
from rollback_portal.sdk.contract import Access, ProviderError
from rollback_portal.sdk.outcomes import dig

INTERVALS = (60, 300, 600, 1800, 3600, 14400, 86400)  # seconds of one point
MOST_POINTS = 1440
LATE_SECONDS = 60  # the last minute is not whole yet
LOOK_BACK_SECONDS, LOOK_AHEAD_SECONDS = 86_400, 300  # where an event of ours can be
MOST_PAGES = 20

API = Api(
    "Datadog",
    "https://api.datadoghq.com",  # api.datadoghq.eu, api.us5.datadoghq.com … are the other sites
    lambda access: {
        "DD-API-KEY": credential(access, "api_key", "Datadog"),
        "DD-APPLICATION-KEY": credential(access, "app_key", "Datadog"),
    },
)


@dataclass(frozen=True)
class Window:
    """The times that a query is about (epoch seconds), and of how many seconds each point is."""

    since: int
    until: int
    interval: int


def window(minutes: float, now: float | None = None) -> Window:
    """Return the window of so many minutes that ended a minute ago, at a point's edge."""
    seconds = minutes * 60
    interval = next((size for size in INTERVALS if seconds / size <= MOST_POINTS), INTERVALS[-1])
    until = int(((now or time.time()) - LATE_SECONDS) // interval * interval)
    return Window(int(until - max(seconds, interval)), until, interval)


def points(access: Access, over: Window, query: str, what: str) -> list[tuple[float, float]]:
    """Return the points of the one series of a query: (epoch seconds, value); empty where nothing was reported.

    Raises ProviderError, also for an error that Datadog tells with 200.
    """
    asked = {
        "from": over.since * 1000,
        "to": over.until * 1000,
        "interval": over.interval * 1000,  # a “rollup” of the query's own counts before it
        "formulas": [{"formula": "a"}],
        "queries": [{"data_source": "metrics", "name": "a", "query": query}],
    }
    body = {"data": {"type": "timeseries_request", "attributes": asked}}
    told = dig(ask(access, "/api/v2/query/timeseries", None, what, method="POST", body=body), "data", "attributes")
    series, times, values = (dig(told, name) for name in ("series", "times", "values"))
    if not isinstance(series, list) or not isinstance(times, list) or not isinstance(values, list):
        raise ProviderError(f"{what} could not be read: Datadog answered with something that is no time series.")
    if len(series) > 1:
        raise ProviderError(f"{what} has {len(series)} series. Leave out “by {{…}}”, so that it has one.")
    found = []
    for time_ms, value in zip(times, dig(values, 0) or [], strict=False):
        at, number = finite(time_ms), finite(value)
        if at is not None and number is not None:
            found.append((at / 1000, number))
    if found and found[-1][0] < over.since:  # Datadog tells of a point where it begins
        raise ProviderError(f"{what}: Datadog answers in points that are longer than the window. Choose a longer one.")
    return [(at, number) for at, number in found if over.since <= at < over.until]


def ask(access: Access, path: str, query: Query | None, what: str, **more: Any) -> Any:
    """Return the body of a page. Raises ProviderError (Denied for a definitive no)."""
    answer = API.read(access, path, query, **more)
    if not answer.ok:
        raise API.unreadable(access, answer, what)
    body = answer.json()
    if dig(body, "status") == "error" or dig(body, "error") or dig(body, "errors"):
        raise ProviderError(f"{what} could not be read. Datadog says: “{API.said(access, answer) or 'an error'}”.")
    return body


def events(access: Access, tag: str) -> Iterator[Any]:
    """Yield the events of the last day that carry a tag, until a page holds none that is new. Raises ProviderError."""
    seen: set[str] = set()
    now = int(time.time())
    times = {"start": now - LOOK_BACK_SECONDS, "end": now + LOOK_AHEAD_SECONDS}
    for page in range(MOST_PAGES):
        query: Query = {**times, "tags": tag, "unaggregated": "true", "page": page}
        found = dig(ask(access, "/api/v1/events", query, "The events"), "events")
        if not isinstance(found, list):
            raise ProviderError("The events could not be read: Datadog answered with something that is not a list.")
        fresh = [one for one in found if str(dig(one, "id") or one) not in seen]
        if not fresh:
            return
        seen.update(str(dig(one, "id") or one) for one in fresh)
        yield from fresh
    raise ProviderError(f"There are more than {MOST_PAGES} pages of events; the rest was not read.")
