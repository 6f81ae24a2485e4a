"""Datadog API client: API and application key auth, time series queries, and event lookup by tag.

Source: DataDog/datadog-api-client-python (v2 metrics, v1 events, authentication, retry by X-Ratelimit-Reset).
"""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from rollback_portal.sdk.api_client import ApiClient, Query, require_credential
from rollback_portal.sdk.check_support import parse_finite
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError
from rollback_portal.sdk.outcomes import dig
from rollback_portal.sdk.pagination import Page, iter_items

ROLLUP_INTERVALS = (60, 300, 600, 1800, 3600, 14400, 86400)  # seconds per point
MAX_POINTS = 1440
INGESTION_DELAY_SECONDS = 60  # the last minute is incomplete
LOOK_BACK_SECONDS, LOOK_AHEAD_SECONDS = 86_400, 300  # search range for the portal's events
MAX_PAGES = 20

API = ApiClient(
    "Datadog",
    "https://api.datadoghq.com",  # other sites: api.datadoghq.eu, api.us5.datadoghq.com …
    lambda access: {
        "DD-API-KEY": require_credential(access, "api_key", "Datadog"),
        "DD-APPLICATION-KEY": require_credential(access, "app_key", "Datadog"),
    },
)


@dataclass(frozen=True)
class QueryWindow:
    """A query's time range in epoch seconds, and the seconds per point."""

    since: int
    until: int
    interval: int


def build_window(minutes: float, now: float | None = None) -> QueryWindow:
    """Return a query window of `minutes`, with the finest rollup interval that stays within MAX_POINTS.

    It ends before Datadog's ingestion delay, rounded down to a multiple of the interval.
    """
    seconds = minutes * 60
    fitting_intervals = [size for size in ROLLUP_INTERVALS if seconds / size <= MAX_POINTS]
    interval = min(fitting_intervals, default=max(ROLLUP_INTERVALS))
    latest_complete = (now or time.time()) - INGESTION_DELAY_SECONDS
    until = int(latest_complete // interval * interval)
    since = int(until - max(seconds, interval))
    return QueryWindow(since, until, interval)


def query_points(
    access: ConnectionConfig, time_window: QueryWindow, query: str, subject: str
) -> list[tuple[float, float]]:
    """Return the query's single series as (epoch seconds, value) pairs; empty if there is no data.

    Raises ProviderError, also for an error that Datadog returns with status 200.
    """
    points = _parse_points(_query_timeseries(access, time_window, [query], subject), subject)
    if not points:
        return []
    last_timestamp, _ = points[-1]
    # A point has the start time of its rollup interval, so a very long interval puts all points before the window.
    if last_timestamp < time_window.since:
        raise ProviderError(f"{subject} has a rollup interval longer than the window. Use a longer window.")
    return [(timestamp, value) for timestamp, value in points if time_window.since <= timestamp < time_window.until]


def find_query_with_data(access: ConnectionConfig, time_window: QueryWindow, queries: Sequence[str]) -> int | None:
    """Return the index of the first query that has a value above zero, from one request. Raises ProviderError."""
    attributes = _query_timeseries(access, time_window, queries, "Recent requests")
    series = zip(dig(attributes, "series") or [], dig(attributes, "values") or [], strict=False)
    indexes = [parse_finite(dig(entry, "query_index")) for entry, values in series if any(map(parse_finite, values))]
    return min((int(index) for index in indexes if index is not None), default=None)


def _query_timeseries(
    access: ConnectionConfig, time_window: QueryWindow, queries: Sequence[str], subject: str
) -> object:
    """Return the `attributes` of the response, which has at most one series for each ungrouped query."""
    named_queries = {f"q{index}": query for index, query in enumerate(queries)}
    request_attributes = {
        "from": time_window.since * 1000,
        "to": time_window.until * 1000,
        "interval": time_window.interval * 1000,  # a “rollup” in the query takes precedence
        "formulas": [{"formula": name} for name in named_queries],
        "queries": [{"data_source": "metrics", "name": name, "query": query} for name, query in named_queries.items()],
    }
    body = {"data": {"type": "timeseries_request", "attributes": request_attributes}}
    response = get_json(access, "/api/v2/query/timeseries", None, subject, method="POST", body=body)
    return dig(response, "data", "attributes")


def _parse_points(attributes: object, subject: str) -> list[tuple[float, float]]:
    """Return the (epoch seconds, value) pairs of a response with at most one series. Raises ProviderError."""
    series = dig(attributes, "series")
    times = dig(attributes, "times")
    values = dig(attributes, "values")
    if not isinstance(series, list) or not isinstance(times, list) or not isinstance(values, list):
        raise ProviderError(f"{subject} could not be read: expected a time series in Datadog's response.")
    if len(series) > 1:
        raise ProviderError(
            f"{subject} returned {len(series)} series, but must return exactly one. Remove “by {{…}}” from the query."
        )
    points = []
    series_values = dig(values, 0) or []
    for time_ms, value in zip(times, series_values, strict=False):
        timestamp = parse_finite(time_ms)
        point_value = parse_finite(value)
        if timestamp is not None and point_value is not None:
            points.append((timestamp / 1000, point_value))
    return points


def get_json(access: ConnectionConfig, path: str, query: Query | None, subject: str, **kwargs: object) -> object:
    """Return the parsed response body. Raises ProviderError (AccessDeniedError for a definitive rejection)."""
    response = API.read(access, path, query, **kwargs)
    if not response.ok:
        raise API.build_read_error(access, response, subject)
    body = response.json()
    if dig(body, "status") == "error" or dig(body, "error") or dig(body, "errors"):
        error_text = API.extract_error_text(access, response) or "unknown error"
        raise ProviderError(f"{subject} could not be read. Datadog error: “{error_text}”.")
    return body


def iter_events(access: ConnectionConfig, tag: str) -> Iterator[object]:
    """Yield the last day's events with this tag, until a page has no new ones. Raises ProviderError."""
    seen_ids: set[str] = set()
    now = int(time.time())
    time_range = {"start": now - LOOK_BACK_SECONDS, "end": now + LOOK_AHEAD_SECONDS}

    def fetch_page(number: int) -> Page[object, int]:
        query: Query = {**time_range, "tags": tag, "unaggregated": "true", "page": number}
        page_events = dig(get_json(access, "/api/v1/events", query, "Events"), "events")
        if not isinstance(page_events, list):
            raise ProviderError("Events could not be read: expected a list in Datadog's response.")
        new_events = [event for event in page_events if _get_event_id(event) not in seen_ids]
        seen_ids.update(_get_event_id(event) for event in new_events)
        return Page(new_events, number + 1 if new_events else None)

    limit_error = f"Too many events: only the first {MAX_PAGES} pages were read."
    return iter_items(fetch_page, start=0, max_pages=MAX_PAGES, limit_error=limit_error)


def _get_event_id(event: object) -> str:
    """Return the event's ID, or its content if it has none."""
    return str(dig(event, "id") or event)
