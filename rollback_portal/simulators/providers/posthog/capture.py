"""Event ingestion. Events are counted but not stored."""

import gzip
import json
import zlib

from rollback_portal.simulators.server.messages import MalformedRequestError, Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World

from .account import build_error_body

ROUTES = Routes()


@ROUTES.add("POST", "/batch/", "/batch", "/capture/", "/capture", "/i/v0/e/", "/i/v0/e", "/e/")
def capture_events(world: World, request: Request) -> Response:
    """Accept one event or a batch for the project whose token is in the body."""
    body = json.loads(decompress_body(request))
    project_id = world.state("posthog")["tokens"].get(body.get("api_key") or body.get("token"))
    if not project_id:
        return json_response(
            401, build_error_body("authentication_error", "invalid_api_key", "Project API key invalid.")
        )
    event_count = len(body.get("batch") or [body])
    world.state("posthog")["projects"][project_id]["captured"] += event_count
    request.record_effect("captured", events=event_count)
    return json_response(200, {"status": 1})


def decompress_body(request: Request) -> bytes:
    """Return the request body, decompressed if it is gzipped. Raises a malformed-request error on bad gzip."""
    is_gzipped = request.headers.get("content-encoding") == "gzip" or request.query_param("compression") == "gzip"
    if not is_gzipped:
        return request.body
    try:
        return gzip.decompress(request.body)
    except (OSError, EOFError, zlib.error) as error:
        raise MalformedRequestError(str(error)) from error
