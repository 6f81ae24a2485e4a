"""Simulated endpoints for reading pages and components and for setting a component's status."""

from rollback_portal.simulators.server.messages import Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World
from rollback_portal.simulators.shared.pagination import get_numbered_page

from .account import api_error, get_authenticated_page, parse_body_object, require_page

ROUTES = Routes()
COMPONENT_STATUSES = ("operational", "under_maintenance", "degraded_performance", "partial_outage", "major_outage", "")


@ROUTES.add("GET", "/pages")
def list_pages(world: World, request: Request) -> Response:
    """List the API key's pages. There is always exactly one."""
    status_page = get_authenticated_page(world, request)
    summary = {name: status_page[name] for name in ("id", "name", "domain")}
    return json_response(200, [summary])


@ROUTES.add("GET", "/pages/{page}/component-groups")
def list_component_groups(world: World, request: Request, page: str) -> Response:
    """Return an empty list: simulated pages have no component groups."""
    require_page(world, request, page)
    return json_response(200, [])


@ROUTES.add("GET", "/pages/{page}")
def get_page(world: World, request: Request, page: str) -> Response:
    status_page = require_page(world, request, page)
    return json_response(200, {name: status_page[name] for name in ("id", "name", "domain")})


@ROUTES.add("GET", "/pages/{page}/components")
def list_components(world: World, request: Request, page: str) -> Response:
    page_components = list(require_page(world, request, page)["components"].values())
    page_size = min(request.int_query_param("per_page", 100), 100)
    page_number = max(request.int_query_param("page", 1), 1)
    return json_response(200, get_numbered_page(page_components, page_number, page_size).items)


@ROUTES.add("GET", "/pages/{page}/components/{key}")
def get_component(world: World, request: Request, page: str, key: str) -> Response:
    page_components = require_page(world, request, page)["components"]
    if key not in page_components:
        raise api_error(world, 404, "Component not found")
    return json_response(200, page_components[key])


@ROUTES.add("PATCH", "/pages/{page}/components/{key}")
@ROUTES.add("PUT", "/pages/{page}/components/{key}")
def update_component(world: World, request: Request, page: str, key: str) -> Response:
    """Set a component's status. Setting the current status is a no-op."""
    page_components = require_page(world, request, page)["components"]
    if key not in page_components:
        raise api_error(world, 404, "Component not found")
    status = parse_body_object(request, "component").get("status")
    if status is not None and status not in COMPONENT_STATUSES:
        raise api_error(world, 422, f"Status {status} is not valid")
    if status is not None and status != page_components[key]["status"]:
        page_components[key]["status"] = status
        request.record_effect("component", component=key, status=status)
    return json_response(200, page_components[key])
