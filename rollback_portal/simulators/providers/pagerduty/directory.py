"""Read-only routes for an account's services, users, on-calls, abilities and priorities."""

from rollback_portal.simulators.server.messages import Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World
from rollback_portal.simulators.shared.timestamps import format_iso_seconds

from .account import PagerDutyApiError, get_account

ROUTES = Routes()
PAGINATION_FIELDS = {"limit": 25, "offset": 0, "more": False, "total": None}


@ROUTES.add("GET", "/services")
def list_services(world: World, request: Request) -> Response:
    """List the account's single service."""
    return json_response(200, {"services": [get_account(world, request)["service"]], **PAGINATION_FIELDS})


@ROUTES.add("GET", "/services/{name}")
def get_service(world: World, request: Request, name: str) -> Response:
    service = get_account(world, request)["service"]
    if service["id"] != name:
        raise PagerDutyApiError(404, 2100, "Not Found")
    return json_response(200, {"service": service})


@ROUTES.add("GET", "/abilities")
def list_abilities(world: World, request: Request) -> Response:
    """List the abilities that the plan includes."""
    return json_response(200, {"abilities": world.settings("pagerduty")["abilities"]})


@ROUTES.add("GET", "/abilities/{name}")
def check_ability(world: World, request: Request, name: str) -> Response:
    """Return 204 if the plan includes the ability, otherwise 402."""
    if name in world.settings("pagerduty")["abilities"]:
        return Response(204)
    raise PagerDutyApiError(402, 2014, "Account is missing the ability", name)


@ROUTES.add("GET", "/users")
def list_users(world: World, request: Request) -> Response:
    """List users, optionally filtered by a `query` substring of the name or email."""
    search = request.query_param("query").lower()
    all_users = get_account(world, request)["users"].values()
    matches = [user for user in all_users if search in user["email"] or search in user["name"].lower()]
    return json_response(200, {"users": matches, **PAGINATION_FIELDS})


@ROUTES.add("GET", "/users/me")
def get_current_user(world: World, request: Request) -> Response:
    """Always raise a 400: an account-level API key has no user."""
    raise PagerDutyApiError(400, 2001, "Bad Request", "The API key is not a user token.")


@ROUTES.add("GET", "/users/{name}")
def get_user(world: World, request: Request, name: str) -> Response:
    user = get_account(world, request)["users"].get(name)
    if user is None:
        raise PagerDutyApiError(404, 2100, "Not Found")
    return json_response(200, {"user": user})


@ROUTES.add("GET", "/oncalls")
def list_on_calls(world: World, request: Request) -> Response:
    """List two on-call users: the first on a schedule, the second permanently."""
    account = get_account(world, request)
    if request.query_param("escalation_policy_ids[]") not in ("", account["policy"]["id"]):
        return json_response(200, {"oncalls": [], **PAGINATION_FIELDS})

    _portal_user, primary, secondary, *_ = account["users"].values()
    scheduled_entry = {
        **_build_permanent_on_call(account["policy"], primary, level=1),
        "schedule": {"type": "schedule_reference", "summary": "Weekly"},
        "start": format_iso_seconds(world.now() - 3600),
        "end": format_iso_seconds(world.now() + 8 * 3600),
    }
    permanent_entry = _build_permanent_on_call(account["policy"], secondary, level=2)
    return json_response(200, {"oncalls": [scheduled_entry, permanent_entry], **PAGINATION_FIELDS})


def _build_permanent_on_call(policy: object, user: dict[str, str], *, level: int) -> dict[str, object]:
    return {
        "escalation_level": level,
        "escalation_policy": policy,
        "user": {"id": user["id"], "type": "user_reference", "summary": user["summary"]},
        "schedule": None,
        "start": None,
        "end": None,
    }


@ROUTES.add("GET", "/priorities")
def list_priorities(world: World, request: Request) -> Response:
    """List the priorities P1 to P4."""
    priorities = [
        {"id": f"PRIO{level}", "type": "priority", "name": f"P{level}", "summary": f"P{level}"} for level in range(1, 5)
    ]
    return json_response(200, {"priorities": priorities, **PAGINATION_FIELDS})


@ROUTES.add("GET", "/escalation_policies")
def list_escalation_policies(world: World, request: Request) -> Response:
    """List the account's single escalation policy."""
    return json_response(200, {"escalation_policies": [get_account(world, request)["policy"]], **PAGINATION_FIELDS})
