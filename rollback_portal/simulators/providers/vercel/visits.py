"""Simulated Web Analytics: a project's visit counts at hourly resolution."""

import math
from datetime import UTC, datetime

from rollback_portal.simulators.server.messages import Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World
from rollback_portal.simulators.shared import site_metrics
from rollback_portal.simulators.shared.organisations import ORGANISATIONS

from .access import VercelApiError, require_project

ROUTES = Routes()


@ROUTES.add("GET", "/query/web-analytics/visits/count")
def count_visits(world: World, request: Request) -> Response:
    """Return visitors and page views. The window is widened to whole hours and echoed in the response."""
    project = require_project(world, request, request.query_param("projectId"))
    try:
        since = datetime.fromisoformat(request.query_param("since")).timestamp()
        until = datetime.fromisoformat(request.query_param("until")).timestamp()
    except ValueError:
        raise VercelApiError(400, "bad_request", "Invalid request: `since` and `until` should be dates.") from None
    window_start = math.floor(since / site_metrics.HOUR) * site_metrics.HOUR
    window_end = math.ceil(until / site_metrics.HOUR) * site_metrics.HOUR

    slug = next(organisation.slug for organisation in ORGANISATIONS if organisation.project == project["id"])
    minutes = list(site_metrics.iter_minutes(world, slug, window_start, window_end, include_partial=True))
    totals = {
        "visitors": sum(minute.unique_users for minute in minutes),
        "pageviews": sum(minute.requests for minute in minutes),
    }
    window = {
        "since": datetime.fromtimestamp(window_start, UTC).isoformat(),
        "until": datetime.fromtimestamp(window_end, UTC).isoformat(),
    }
    return json_response(200, {"version": 1, "data": totals, "query": window})
