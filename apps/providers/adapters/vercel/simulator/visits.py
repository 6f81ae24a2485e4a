"""Simulated Web Analytics: a project's visit counts at hourly resolution."""

from datetime import UTC, datetime

from apps.providers.simulation import site_metrics
from apps.providers.simulation.messages import Request, Response, json_response
from apps.providers.simulation.organisations import ORGANISATIONS
from apps.providers.simulation.routing import Routes
from apps.providers.simulation.world import World

from .access import VercelApiError, require_project

ROUTES = Routes()


@ROUTES.add("GET", "/query/web-analytics/visits/count")
def count_visits(world: World, request: Request) -> Response:
    """Return visitors and page views. The window is widened to whole hours and echoed in the response."""
    project = require_project(world, request, request.query_param("projectId"))
    try:
        since, until = (datetime.fromisoformat(request.query_param(name)).timestamp() for name in ("since", "until"))
    except ValueError:
        raise VercelApiError(400, "bad_request", "Invalid request: `since` and `until` should be dates.") from None
    since, until = since - since % site_metrics.HOUR, until + -until % site_metrics.HOUR
    slug = next(organisation.slug for organisation in ORGANISATIONS if organisation.project == project["id"])
    minutes = list(site_metrics.iter_minutes(world, slug, since, until, include_partial=True))
    totals = {
        "visitors": sum(minute.unique_users for minute in minutes),
        "pageviews": sum(minute.requests for minute in minutes),
    }
    window = {
        name: datetime.fromtimestamp(timestamp, UTC).isoformat()
        for name, timestamp in (("since", since), ("until", until))
    }
    return json_response(200, {"version": 1, "data": totals, "query": window})
