"""Datadog simulator: trace metrics behind a subset of the query language, and one monitor on them."""

import re
import time
from collections.abc import Callable
from typing import Any

from rollback_portal.simulators.server.messages import HttpError, Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World
from rollback_portal.simulators.shared.organisations import get_organisation
from rollback_portal.simulators.shared.site_metrics import MinuteStats, iter_minutes

from .events import get_organisation_slug

ROUTES = Routes()
MONITOR_ID = 8801
QUERY_RE = re.compile(
    r"(?P<aggr>\w+):(?P<metric>[\w.]+)\{(?P<scope>[^}]*)\}(?P<by>\s*by\s*\{[^}]*\})?(?:\.as_(?:count|rate)\(\))?"
    r"(?:\.rollup\((?:\w+\s*,\s*)?(?P<size>\d+)\))?"
)
QUERY_SEPARATOR_RE = re.compile(r",(?![^{(]*[})])")  # a comma outside braces and parentheses
METRICS: dict[str, Callable[[MinuteStats], float]] = {
    "trace.http.request.hits": lambda minute: minute.requests,
    "trace.http.request.errors": lambda minute: minute.failures,
    "trace.http.request": lambda minute: minute.p95_ms / 1000,
}
OUTGOING_CALL_METRICS: dict[str, Callable[[MinuteStats], float]] = {
    "trace.http.request.hits": lambda minute: 20,
    "trace.http.request": lambda minute: 0.05,
}


@ROUTES.add("GET", "/api/v1/validate")
def validate_api_key(world: World, request: Request) -> Response:
    """Always valid, because authentication has already checked the API key."""
    return json_response(200, {"valid": True})


@ROUTES.add("POST", "/api/v2/query/timeseries", mutates=False)
def query_timeseries(world: World, request: Request) -> Response:
    """Return the series of metric queries on a shared time axis. A formula can only be the name of one query."""
    payload = request.json_object().get("data") or {}
    if payload.get("type") != "timeseries_request":
        message = 'API input validation failed: Invalid type. Expected "timeseries_request".'
        raise HttpError(json_response(400, {"errors": [message]}))
    attributes = payload.get("attributes") or {}
    if error := world.settings("datadog")["error_with_200"]:  # simulates a query error reported with HTTP 200
        return json_response(200, {"errors": error})

    queries = {query_spec.get("name"): query_spec["query"] for query_spec in attributes.get("queries") or []}
    formulas = attributes.get("formulas")
    names = [formula["formula"] for formula in formulas] if formulas else list(queries)
    query_text = ",".join(queries[name] for name in names)
    # The request's times are in milliseconds.
    interval = int(attributes.get("interval") or 60_000) // 1000
    start = int(attributes.get("from") or 0) // 1000
    end = int(attributes.get("to") or 0) // 1000
    all_series = _run_queries(world, request, query_text, start, end, interval)
    result = _align_series(all_series)
    return json_response(200, {"data": {"id": "0", "type": "timeseries_response", "attributes": result}})


def _align_series(all_series: list[dict[str, Any]]) -> dict[str, object]:
    """Put the series on one time axis, with None where a series has no point."""
    times = sorted({timestamp for series in all_series for timestamp, _ in series["pointlist"]})
    values = []
    for series in all_series:
        value_by_time = dict(series["pointlist"])
        values.append([value_by_time.get(timestamp) for timestamp in times])
    return {
        "series": [{"group_tags": [], "query_index": series["query_index"], "unit": None} for series in all_series],
        "times": [int(timestamp) for timestamp in times],
        "values": values,
    }


@ROUTES.add("GET", "/api/v1/query")
def query_metrics(world: World, request: Request) -> Response:
    """Return the series of a metric query in a time range on the caller's clock."""
    query_text = request.query_param("query")
    since = request.int_query_param("from", 0)
    until = request.int_query_param("to", 0)
    envelope = {"res_type": "time_series", "resp_version": 1, "query": query_text, "group_by": [], "message": ""}
    envelope.update(from_date=since * 1000, to_date=until * 1000, values=[], times=[])
    if error := world.settings("datadog")["error_with_200"]:  # simulates a query error reported with HTTP 200
        return json_response(200, {**envelope, "status": "error", "error": error, "series": []})
    series = _run_queries(world, request, query_text, since, until, interval=60)
    return json_response(200, {**envelope, "status": "ok", "series": series})


@ROUTES.add("GET", "/api/v1/monitor")
def list_monitors(world: World, request: Request) -> Response:
    return json_response(200, [_serialize_monitor(world, request)])


@ROUTES.add("GET", "/api/v1/monitor/{number}")
def get_monitor(world: World, request: Request, number: str) -> Response:
    """Return the monitor: Alert if over 5% of requests failed in five minutes, No Data without traffic."""
    if number != str(MONITOR_ID):
        raise HttpError(json_response(404, {"errors": ["Monitor not found"]}))
    return json_response(200, _serialize_monitor(world, request))


def _run_queries(
    world: World, request: Request, query_text: str, since: int, until: int, interval: int
) -> list[dict[str, Any]]:
    """Return the non-empty series of the queries. `interval` applies to those without a rollup."""
    if until <= since:
        raise HttpError(json_response(400, {"errors": ["from must be before to"]}))
    matches = [QUERY_RE.fullmatch(query.strip()) for query in QUERY_SEPARATOR_RE.split(query_text)]
    if not all(matches):
        raise HttpError(
            json_response(400, {"errors": [f"Error parsing query: unable to parse {query_text}: Rule 'scope_expr'"]})
        )
    clock_offset = world.now() - time.time()  # converts the caller's times to simulated time
    slug = get_organisation_slug(world, request)
    traffic = list(iter_minutes(world, slug, since + clock_offset, until + clock_offset))
    all_series = [
        _build_series(world, request, match, traffic, clock_offset, index, interval)
        for index, match in enumerate(matches)
        if match
    ]
    return [series for series in all_series if series["pointlist"]]


def _serialize_monitor(world: World, request: Request) -> dict[str, object]:
    """Return the simulator's only monitor, which alerts if over 5% of requests failed in the last five minutes."""
    lookback_seconds = 6 * 60  # only complete minutes count, so this yields five
    slug = get_organisation_slug(world, request)
    traffic = list(iter_minutes(world, slug, world.now() - lookback_seconds, world.now()))
    request_count = sum(minute.requests for minute in traffic)
    failure_count = sum(minute.failures for minute in traffic)
    state = "No Data"
    if request_count:
        state = "Alert" if failure_count / request_count > 0.05 else "OK"
    query_text = "sum(last_5m):sum:trace.http.request.errors{*} / sum:trace.http.request.hits{*} > 0.05"
    definition = {
        "id": MONITOR_ID,
        "name": "High error rate",
        "type": "query alert",
        "query": query_text,
        "tags": [],
        "options": {},
    }
    return {**definition, "message": "@webhook-rollback-portal", "overall_state": state}


def _build_series(
    world: World,
    request: Request,
    match: re.Match[str],
    traffic: list[MinuteStats],
    clock_offset: float,
    query_index: int,
    default_interval: int,
) -> dict[str, object]:
    """Aggregate per-minute traffic into the series for one query, such as `sum:metric{scope}.rollup(sum, 60)`.

    `match` is the parsed query, and `clock_offset` is how far the simulator's clock is ahead of the caller's. The
    series is empty for an unknown metric or another service's tags.
    """
    interval = int(match["size"] or default_interval)  # the rollup's bucket size, in seconds
    operation = world.settings("datadog")["server_operation"]
    incoming_metrics = {name.replace("http.request", operation): getter for name, getter in METRICS.items()}
    get_metric_value = {**OUTGOING_CALL_METRICS, **incoming_metrics}.get(match["metric"])
    organisation = get_organisation(get_organisation_slug(world, request))
    service_tags = {f"service:{organisation.project_name}", "env:production", "*"}
    scope = {tag.strip() for tag in match["scope"].split(",")}
    buckets: dict[int, list[float]] = {}
    if get_metric_value and scope.issubset(service_tags):
        for minute in traffic:
            caller_time = round(minute.start - clock_offset)
            bucket_start = caller_time // interval * interval
            buckets.setdefault(bucket_start, []).append(get_metric_value(minute))

    is_count = match["metric"].endswith((".hits", ".errors"))
    points = []
    for timestamp, values in sorted(buckets.items()):
        value = sum(values) if is_count else max(values)
        points.append([timestamp * 1000.0, float(value)])
    start_ms = end_ms = 0
    if buckets:
        start_ms = min(buckets) * 1000
        end_ms = (max(buckets) + interval) * 1000 - 1  # inclusive
    return {
        "aggr": match["aggr"],
        "metric": match["metric"],
        "expression": match[0],
        "display_name": match["metric"],
        "scope": match["scope"],
        "tag_set": [],
        "query_index": query_index,
        "interval": interval,
        "length": len(points),
        "start": start_ms,
        "end": end_ms,
        "unit": [None, None],
        "pointlist": points,
        "attributes": {},
    }
