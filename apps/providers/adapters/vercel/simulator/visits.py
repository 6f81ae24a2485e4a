"""Web Analytics: how many came to a project, in whole hours."""

from datetime import UTC, datetime

from apps.providers.simulation import measuring
from apps.providers.simulation.messages import Request, Response, answer
from apps.providers.simulation.organisations import ORGANISATIONS
from apps.providers.simulation.routing import Routes
from apps.providers.simulation.world import World

from .access import Refused, project_of

ROUTES = Routes()


@ROUTES.add("GET", "/query/web-analytics/visits/count")
def count(world: World, request: Request) -> Response:
    """Visitors and page views; the times are widened to whole hours, and told."""
    record = project_of(world, request, request.first("projectId"))
    try:
        since, until = (datetime.fromisoformat(request.first(name)).timestamp() for name in ("since", "until"))
    except ValueError:
        raise Refused(400, "bad_request", "Invalid request: `since` and `until` should be dates.") from None
    since, until = since - since % measuring.HOUR, until + -until % measuring.HOUR
    slug = next(one.slug for one in ORGANISATIONS if one.project == record["id"])
    counted = list(measuring.minutes(world, slug, since, until, running=True))
    data = {"visitors": sum(one.people for one in counted), "pageviews": sum(one.requests for one in counted)}
    told = {name: datetime.fromtimestamp(at, UTC).isoformat() for name, at in (("since", since), ("until", until))}
    return answer(200, {"version": 1, "data": data, "query": told})
