"""Routes for the API key's identity and its projects."""

from rollback_portal.simulators.server.messages import Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World

from . import serializers
from .account import api_error, get_organisation_slug, get_project_or_404
from .timing import format_timestamp

ROUTES = Routes()


@ROUTES.add("GET", "/auth")
def get_auth_details(world: World, request: Request) -> Response:
    """Return the API key's type."""
    return json_response(
        200,
        {"account_id": f"org-{get_organisation_slug(world, request)}", "auth_method": "api_key_org", "auth_data": "1"},
    )


@ROUTES.add("GET", "/users/me")
def get_current_user(world: World, request: Request) -> Response:
    slug = get_organisation_slug(world, request)
    settings = world.settings("neon")
    account = {"email": f"ops@{slug}.example", "name": slug, "login": slug, "image": "", "provider": "github"}
    billing = {
        "state": "active",
        "payment_source": {"type": "unknown"},
        "subscription_type": settings["plan"],
        "payment_method": "none",
        "quota_reset_at_last": format_timestamp(world.now_ms()),
        "name": slug,
        "email": account["email"],
        "address_city": "",
        "address_country": "",
        "address_line1": "",
        "address_line2": "",
        "address_postal_code": "",
        "address_state": "",
    }
    return json_response(
        200,
        {
            "active_seconds_limit": 0,
            "billing_account": billing,
            "auth_accounts": [account],
            "id": f"user-{slug}",
            "email": account["email"],
            "image": "",
            "login": slug,
            "name": slug,
            "last_name": "",
            "projects_limit": 10,
            "branches_limit": settings["branches_limit"],
            "max_autoscaling_limit": 8,
            "plan": settings["plan"],
        },
    )


@ROUTES.add("GET", "/users/me/organizations")
def list_organisations(world: World, request: Request) -> Response:
    """List the API key's single organisation."""
    slug = get_organisation_slug(world, request)
    created_at = format_timestamp(int(world.started_at * 1000))
    organisation = {
        "id": f"org-{slug}",
        "name": slug,
        "handle": slug,
        "plan": world.settings("neon")["plan"],
        "created_at": created_at,
        "updated_at": created_at,
        "managed_by": "console",
    }
    return json_response(200, {"organizations": [organisation]})


@ROUTES.add("GET", "/projects")
def list_projects(world: World, request: Request) -> Response:
    """List the projects of the API key's organisation."""
    slug = get_organisation_slug(world, request)
    search = request.query_param("search")
    projects = [
        serializers.serialize_project_list_item(world, record)
        for record in world.state("neon")["projects"].values()
        if record["organisation"] == slug and search in f"{record['id']} {record['name']}"
    ]
    return json_response(200, {"projects": projects, "pagination": {"cursor": ""}, "unavailable_project_ids": []})


@ROUTES.add("GET", "/projects/shared")
def list_shared_projects(world: World, request: Request) -> Response:
    """Return an empty list: the simulator has no shared projects."""
    return json_response(200, {"projects": [], "pagination": {"cursor": ""}, "unavailable_project_ids": []})


@ROUTES.add("GET", "/projects/{project}")
def get_project(world: World, request: Request, project: str) -> Response:
    return json_response(
        200, {"project": serializers.serialize_project(world, get_project_or_404(world, request, project))}
    )


@ROUTES.add("PATCH", "/projects/{project}")
def update_project(world: World, request: Request, project: str) -> Response:
    """Update the project's name or history retention."""
    project_record = get_project_or_404(world, request, project)
    project_fields = request.json_object().get("project") or {}
    retention_seconds = project_fields.get("history_retention_seconds")
    if retention_seconds is not None:
        if not isinstance(retention_seconds, int) or not 0 <= retention_seconds <= 2_592_000:  # 30 days
            raise api_error(400, "history_retention_seconds must be between 0 and 2592000")
        world.settings("neon")["history_retention_seconds"] = retention_seconds
    project_record["name"] = project_fields.get("name") or project_record["name"]
    request.record_effect("update_project", project=project)
    return json_response(200, {"project": serializers.serialize_project(world, project_record), "operations": []})
