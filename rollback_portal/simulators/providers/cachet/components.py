"""Cachet simulator endpoints for components and instance metadata."""

from typing import Any

from rollback_portal.simulators.server.messages import Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World

from .account import COMPONENT_LABELS, get_page, not_found_error, paginated_response, require_ability, validation_error

ROUTES = Routes()


@ROUTES.add("GET", "/api/ping")
def ping(world: World, request: Request) -> Response:
    return json_response(200, {"data": "Pong!"})


@ROUTES.add("GET", "/api/version")
def get_version(world: World, request: Request) -> Response:
    return json_response(200, {"data": {"version": "3.x-dev"}})


@ROUTES.add("GET", "/api/status")
def get_status(world: World, request: Request) -> Response:
    """Return the overall status, which is operational only if every component is."""
    components = get_page(world, request)["components"].values()
    all_operational = all(component["status"] == 1 for component in components)  # 1 is "Operational"
    page_status = "operational" if all_operational else "some_systems_impacted"
    return json_response(200, {"data": {"status": page_status, "message": page_status.replace("_", " ").capitalize()}})


@ROUTES.add("GET", "/api/subscribers")
def list_subscribers(world: World, request: Request) -> Response:
    """Return an empty list, or 404 when simulating an older Cachet without this endpoint."""
    if not world.settings("cachet")["subscribers"]:
        raise not_found_error()
    require_ability(world, request, "subscribers.manage")
    return paginated_response(request, [])


@ROUTES.add("GET", "/api/components")
def list_components(world: World, request: Request) -> Response:
    return paginated_response(
        request, [serialize_component(component) for component in get_page(world, request)["components"].values()]
    )


@ROUTES.add("GET", "/api/components/{key}")
def get_component(world: World, request: Request, key: str) -> Response:
    components = get_page(world, request)["components"]
    if key not in components:
        raise not_found_error()
    return json_response(200, {"data": serialize_component(components[key])})


@ROUTES.add("PUT", "/api/components/{key}")
@ROUTES.add("PATCH", "/api/components/{key}")
def update_component(world: World, request: Request, key: str) -> Response:
    """Set a component's status. Idempotent."""
    components = require_ability(world, request, "components.manage")["components"]
    payload = request.json_object()
    if key not in components:
        raise not_found_error()
    state = validate_component_status(payload.get("status", components[key]["status"]))
    if state != components[key]["status"]:
        components[key]["status"] = state
        request.record_effect("component", component=key, status=state)
    return json_response(200, {"data": serialize_component(components[key])})


def validate_component_status(state: object) -> int:
    """Return the status number, or reject the request with 422."""
    if state not in COMPONENT_LABELS:
        raise validation_error("status", "The selected status is invalid.")
    return int(state)


def serialize_component(component: dict[str, Any]) -> dict[str, object]:
    state = {"human": COMPONENT_LABELS[component["status"]], "value": component["status"]}
    attributes = {**component, "status": state, "latest_status": state, "link": None}
    return {"id": str(component["id"]), "type": "components", "attributes": attributes}
