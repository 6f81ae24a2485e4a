"""Session health, aggregated by the hour as in Sentry."""

from rollback_portal.simulators.server.messages import Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World
from rollback_portal.simulators.shared.site_metrics import iter_minutes
from rollback_portal.simulators.shared.timestamps import format_iso_millis

from .account import READ_SCOPES, matches_query_filters, require_organisation, require_scope
from .windows import bad_request, parse_period, parse_window

ROUTES = Routes()
SECONDS_PER_HOUR = 3600
SUPPORTED_FIELDS = ("sum(session)", "count_unique(user)", "crash_rate(session)", "crash_free_rate(session)")


@ROUTES.add("GET", "/api/0/organizations/{organization}/sessions/")
def get_session_stats(world: World, request: Request, organization: str) -> Response:
    """Return totals over whole hours. Raises a 400 for intervals shorter than an hour."""
    require_organisation(world, request, organization)
    require_scope(world, *READ_SCOPES)
    fields = request.query.get("field", [])
    unsupported_fields = sorted(set(fields) - set(SUPPORTED_FIELDS))
    if not fields or unsupported_fields:
        names = ", ".join(unsupported_fields)
        raise bad_request(f'Invalid field: "{names}"')
    if parse_period(request.query_param("interval", "1h")) < SECONDS_PER_HOUR:
        raise bad_request("The interval has to be a multiple of the minimum interval of one hour.")
    period_hours = parse_period(request.query_param("statsPeriod", "24h")) // SECONDS_PER_HOUR
    if period_hours < 1:
        raise bad_request("Your interval and date range would create too few results.")

    now = parse_window(world, request).until
    until = (now // SECONDS_PER_HOUR + 1) * SECONDS_PER_HOUR  # the end of the current hour
    since = until - period_hours * SECONDS_PER_HOUR
    totals = _compute_totals(world, organization, fields, since, until, request)
    group = {"by": {}, "totals": totals}
    if request.query_param("includeSeries") != "0":
        group["series"] = {name: [total] for name, total in totals.items()}
    intervals = [format_iso_millis(start) for start in range(int(since), int(until), SECONDS_PER_HOUR)]
    return json_response(
        200,
        {
            "groups": [group],
            "start": format_iso_millis(since),
            "end": format_iso_millis(until),
            "intervals": intervals,
            "query": "",
        },
    )


def _compute_totals(
    world: World, organization: str, fields: list[str], since: float, until: float, request: Request
) -> dict[str, object]:
    """Return the requested session totals. The simulation has one session per user and minute."""
    has_matching_data = matches_query_filters(world, request, organization)
    minute_stats = list(iter_minutes(world, organization, since, until)) if has_matching_data else []
    total = sum(minute.unique_users for minute in minute_stats)
    crash_count = sum(minute.failed_sessions for minute in minute_stats)
    crash_rate = crash_count / total if total else None
    values = {
        "sum(session)": total,
        "count_unique(user)": total,
        "crash_rate(session)": crash_rate,
        "crash_free_rate(session)": None if crash_rate is None else 1 - crash_rate,
    }
    return {name: values[name] for name in fields}
