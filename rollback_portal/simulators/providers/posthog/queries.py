"""The HogQL subset that monitoring needs: counts, distinct counts and a quantile, per minute or per window."""

import re
from collections.abc import Callable
from typing import Any
from uuid import uuid4

from rollback_portal.simulators.server.messages import HttpError, Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World
from rollback_portal.simulators.shared.site_metrics import MinuteStats, iter_minutes

from .account import build_error_body, require_project_access
from .seed import format_timestamp

ROUTES = Routes()
SECONDS_PER_UNIT = {"second": 1, "minute": 60, "hour": 3600, "day": 86400}
SELECT_RE = re.compile(
    r"select\s+(?P<columns>.+?)\s+from\s+events(?:\s+where\s+(?P<where>.+?))?"
    r"(?:\s+group\s+by\s+(?P<group_by>\w+))?(?:\s+order\s+by\s+.+?)?(?:\s+limit\s+\d+)?",
    re.IGNORECASE | re.DOTALL,
)
LCP_TO_P95_RATIO = 5  # simulated LCP as a multiple of the p95 response time


@ROUTES.add("POST", "/api/projects/{project}/query/", mutates=False)
def run_query(world: World, request: Request, project: str) -> Response:
    """Return the query's result or, if `async_queries` is set, a status to poll."""
    project_record = require_project_access(world, request, project, "query:read")
    query = request.json_object().get("query")
    if not isinstance(query, dict) or query.get("kind") != "HogQLQuery":
        raise _validation_error("Query must be a HogQLQuery.", "query")

    settings = world.settings("posthog")
    result = _execute_query(world, project_record["slug"], _bind_placeholders(query))
    payload = {**result, **_build_cache_fields(world, settings["cached"])}
    if not settings["async_queries"]:
        return json_response(200, payload)

    pending_queries = world.state("posthog").setdefault("waiting", {})
    query_id = uuid4().hex
    pending_queries[query_id] = {"polls": 0, "told": payload}  # "told" is the result that polling returns
    return json_response(
        202, {"query_status": {"id": query_id, "team_id": int(project), "complete": False, "query_async": True}}
    )


@ROUTES.add("GET", "/api/projects/{project}/query/{name}/")
def get_query_status(world: World, request: Request, project: str, name: str) -> Response:
    """Report the query as complete from the second poll onwards."""
    require_project_access(world, request, project, "query:read")
    pending_query = world.state("posthog").get("waiting", {}).get(name)
    if not pending_query:
        raise HttpError(json_response(404, build_error_body("invalid_request", "not_found", "Query not found.")))
    pending_query["polls"] += 1
    complete = pending_query["polls"] > 1
    results = pending_query["told"] if complete else None  # computed and stored when the query was submitted
    query_status = {"id": name, "team_id": int(project), "complete": complete, "error": False, "results": results}
    return json_response(200 if complete else 202, {"query_status": query_status})


def _build_cache_fields(world: World, cached: bool) -> dict[str, object]:
    refreshed_at = format_timestamp(world.now() - (900 if cached else 0))
    return {"is_cached": cached, "cache_key": "cache_simulated", "last_refresh": refreshed_at, "timings": []}


def _bind_placeholders(query: dict[str, Any]) -> str:
    """Return the query text with its placeholders replaced by quoted values."""
    values = query.get("values") or {}

    def quote_value(match: re.Match[str]) -> str:
        name = match[1]
        if name not in values:
            raise _validation_error(f"Placeholder {{{name}}} is not available in this context.", "query")
        escaped = str(values[name]).replace("\\", "\\\\").replace("'", "\\'")
        return f"'{escaped}'"

    return re.sub(r"\{(\w+)\}", quote_value, str(query.get("query") or "")).strip()


def _execute_query(world: World, slug: str, hogql: str) -> dict[str, object]:
    """Evaluate a HogQL query against the organisation's simulated traffic."""
    if hogql.lower() == "select 1":
        return {"results": [[1]], "columns": ["1"], "types": [["1", "UInt8"]]}
    match = SELECT_RE.fullmatch(hogql)
    if not match:
        raise _validation_error(f"Syntax error near: {hogql[:40]}", "query")

    minute_stats = _select_minutes(world, slug, where=match["where"] or "")
    columns = _parse_columns(match["columns"])
    # Any GROUP BY is taken to mean one row per minute.
    groups = [[minute] for minute in minute_stats] if match["group_by"] else [minute_stats]
    rows = [[_evaluate_column(expression, group) for expression in columns] for group in groups]
    return {"results": rows, "columns": columns, "types": [[name, "Nullable"] for name in columns]}


def _select_minutes(world: World, slug: str, where: str) -> list[MinuteStats]:
    """Return the complete minutes in the WHERE clause's interval, by default the last day."""
    if "$host = 'nobody" in where:  # a simulated host without traffic
        return []
    window_seconds = SECONDS_PER_UNIT["day"]
    if interval_match := re.search(r"interval\s+(\d+)\s+(second|minute|hour|day)", where, re.IGNORECASE):
        amount, unit = interval_match.groups()
        window_seconds = int(amount) * SECONDS_PER_UNIT[unit.lower()]
    minute_start = world.now() // 60 * 60
    return list(iter_minutes(world, slug, minute_start - window_seconds, minute_start))


def _parse_columns(select_list: str) -> list[str]:
    """Split the select list at top-level commas and strip aliases."""
    columns = [""]
    depth = 0
    for character in select_list:
        if character == "(":
            depth += 1
        elif character == ")":
            depth -= 1
        if character == "," and depth == 0:
            columns.append("")
        else:
            columns[-1] += character
    alias_pattern = r"\)\s+(?:as\s+)?\w+$"  # ") as total" or ") total"
    return [re.sub(alias_pattern, ")", column.strip()) for column in columns]


def _evaluate_column(expression: str, minute_stats: list[MinuteStats]) -> object:
    """Evaluate a HogQL aggregate over the minutes. Supported expressions are recognised by their prefix."""
    normalised = re.sub(r"\s+", " ", expression)
    if normalised == "now()" or normalised.startswith(("max(timestamp", "toStartOfMinute(timestamp")):
        return format_timestamp(minute_stats[-1].start) if minute_stats else None

    event_match = re.search(r"event = '([^']*)'", normalised)
    event = event_match[1] if event_match else ""
    counters: list[tuple[str, Callable[[MinuteStats], float]]] = [
        ("count()", lambda minute: _count_events(minute, event="")),  # all events
        ("countIf(", lambda minute: _count_events(minute, event)),
        ("uniq(person_id)", lambda minute: minute.unique_users),
        ("uniq(distinct_id)", lambda minute: minute.unique_users),
        ("uniq($session_id)", lambda minute: minute.unique_users),
        ("uniqIf($session_id, event = '$exception')", lambda minute: minute.failed_sessions),
    ]
    for prefix, counter in counters:
        if normalised.startswith(prefix):
            return int(sum(map(counter, minute_stats)))

    if normalised.startswith("quantileIf(0.95)(toFloat(properties.$web_vitals_"):
        if not minute_stats:
            return None
        # Page load time (Largest Contentful Paint) is simulated as a multiple of the server's p95 latency.
        return max(minute.p95_ms for minute in minute_stats) * LCP_TO_P95_RATIO
    raise _validation_error(f"Unsupported function call or unknown field: {expression}", "query")


def _count_events(minute: MinuteStats, event: str) -> float:
    """Return how often `event` occurred in a simulated minute, or the total of all events if it is empty."""
    count_by_event = {
        "$pageview": minute.requests // 3,  # every third simulated request counts as a page view
        "$exception": minute.failures,
        "$web_vitals": minute.unique_users,
    }
    return sum(count_by_event.values()) if not event else count_by_event.get(event, 0)


def _validation_error(detail: str, attr: str) -> HttpError:
    return HttpError(json_response(400, build_error_body("validation_error", "invalid_input", detail, attr)))
