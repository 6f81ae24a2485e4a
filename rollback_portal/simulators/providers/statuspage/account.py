"""Authentication, rate limiting, body parsing and error responses for the Statuspage simulator."""

import re
from itertools import pairwise
from typing import Any
from urllib.parse import parse_qsl

from rollback_portal.simulators.server.messages import HttpError, Request, Response, json_response
from rollback_portal.simulators.server.world import ErrorDetails, World

RATE_LIMIT_WINDOW_SECONDS = 60
FIELD_PATH_RE = re.compile(r"[^\[\]]+|(?<=\[)(?=\])")


def error_response(error: ErrorDetails) -> Response:
    """Build an error response in Statuspage's format."""
    return error.to_response({"message": error.message})


def api_error(world: World, status: int, message: str) -> HttpError:
    """Build an error to raise. With the `error_lists` setting, the message is a list under `error`."""
    if world.settings("statuspage")["error_lists"]:
        return HttpError(json_response(status, {"error": [message]}))
    return HttpError(error_response(ErrorDetails(status, message)))


def check_request(world: World, request: Request) -> Response | None:
    """Return 401 for an unknown key, 420 or 429 over the rate limit, and None otherwise."""
    state = world.state("statuspage")
    api_key = _get_api_key(request)
    if api_key not in state["keys"]:
        return json_response(401, {"error": "Could not authenticate"})
    limit = state["simulation"]["requests_a_minute"]
    window_start = world.now() - RATE_LIMIT_WINDOW_SECONDS
    request_times = [timestamp for timestamp in state["requests"].get(api_key, []) if timestamp > window_start]
    state["requests"][api_key] = request_times
    if limit and len(request_times) >= limit:
        return error_response(ErrorDetails(state["simulation"]["limit_status"], "You have exceeded the rate limit."))
    request_times.append(world.now())
    return None


def get_authenticated_page(world: World, request: Request) -> dict[str, object]:
    """Return the page that the request's API key belongs to."""
    state = world.state("statuspage")
    organisation = state["keys"][_get_api_key(request)]
    return state["pages"][organisation]


def require_page(world: World, request: Request, page_id: str) -> dict[str, Any]:
    """Return the API key's page. Raises a 404 error if `page_id` names a different page."""
    status_page = get_authenticated_page(world, request)
    if status_page["id"] != page_id:
        raise api_error(world, 404, "Page not found")
    return status_page


def parse_body_object(request: Request, name: str) -> dict[str, object]:
    """Return the object under `name` in a JSON body or a form body such as `incident[name]=…`."""
    if "json" in request.headers.get("content-type", ""):
        payload = request.json_object().get(name)
        return payload if isinstance(payload, dict) else {}
    form: dict[str, object] = {}
    for field, value in parse_qsl(request.body.decode("utf-8", "replace"), keep_blank_values=True):
        keys = FIELD_PATH_RE.findall(field)  # "a[b][]" becomes ["a", "b", ""]
        _set_nested_field(form, keys, value)
    payload = form.get(name)
    return payload if isinstance(payload, dict) else {}


def _set_nested_field(form: dict[str, Any], parts: list[str], value: str) -> None:
    """Store the value at the key path `parts`. An empty key, as in `ids[]`, appends to a list."""
    container = form
    for key, next_key in pairwise(parts):
        if next_key == "":
            container.setdefault(key, []).append(value)
            return
        container = container.setdefault(key, {})
    booleans = {"true": True, "false": False}
    container[parts[-1]] = booleans.get(value, value)


def _get_api_key(request: Request) -> str:
    scheme, _, api_key = request.headers.get("authorization", "").partition(" ")
    return api_key.strip() if scheme == "OAuth" else request.query_param("api_key")
