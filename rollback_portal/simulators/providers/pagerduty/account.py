"""Authentication, resource lookup and error responses of the PagerDuty simulator."""

import re
from typing import Any

from rollback_portal.simulators.server import messages
from rollback_portal.simulators.server.messages import Request, Response, json_response
from rollback_portal.simulators.server.world import World

from .event_processing import process_due_events

Account = dict[str, Any]
ERROR_CODE_BY_STATUS = {400: 2001, 401: 2006, 402: 2014, 403: 2010, 404: 2100, 405: 2001, 413: 2001}
RATE_LIMIT_HEADERS = {"ratelimit-limit": "960", "ratelimit-remaining": "959", "ratelimit-reset": "30"}
AUTHORIZATION_RE = re.compile(r"(?:Token token=|Bearer )(\S+)", re.IGNORECASE)


class PagerDutyApiError(messages.HttpError):
    """An error response in PagerDuty's format, raised from a handler."""

    def __init__(self, status: int, code: int, message: str, *errors: str) -> None:
        super().__init__(build_error_response(status, code, message, *errors))


def build_error_response(status: int, code: int, message: str, *errors: str) -> Response:
    """Return a response with the body `{"error": {"message", "code", "errors"}}`."""
    return json_response(status, {"error": {"message": message, "code": code, "errors": list(errors)}})


def authorize_request(world: World, request: Request) -> Response | None:
    """Process due events, then return 401 for an unknown API key. Event and view routes need no key."""
    process_due_events(world)
    if request.path.startswith(("/v2/", "/view/")):
        return None
    if _get_token(request) not in world.state("pagerduty")["tokens"]:
        return build_error_response(401, 2006, "Unauthorized", "The API key is not valid.")
    return None


def get_account(world: World, request: Request) -> Account:
    """Return the account that owns the request's API key."""
    state = world.state("pagerduty")
    return state["accounts"][state["tokens"][_get_token(request)]]


def get_acting_user(world: World, request: Request) -> dict[str, object]:
    """Return the user in the `From` header. Raises a 400 with code 1008 if there is no such user."""
    from_email = request.headers.get("from", "")
    for user in get_account(world, request)["users"].values():
        if user["email"] == from_email:
            return user
    raise PagerDutyApiError(
        400, 1008, "Requester User Not Found", "The From header must be a valid user's email address."
    )


def get_incident_or_404(world: World, request: Request, id_or_number: str) -> dict[str, Any]:
    for incident in get_account(world, request)["incidents"].values():
        if id_or_number in (incident["id"], str(incident["incident_number"])):
            return incident
    raise PagerDutyApiError(404, 2100, "Not Found")


def _get_token(request: Request) -> str:
    match = AUTHORIZATION_RE.fullmatch(request.headers.get("authorization", "").strip())
    return match[1].strip('"') if match else ""
