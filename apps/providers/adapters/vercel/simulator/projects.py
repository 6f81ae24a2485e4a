"""Simulated endpoints for projects and their domains, auto-assignment and pausing."""

from apps.providers.simulation.messages import Request, Response, empty_response, json_response
from apps.providers.simulation.routing import Routes
from apps.providers.simulation.vercel_records import Team
from apps.providers.simulation.world import World

from . import serializers
from .access import VercelApiError, get_authenticated_team, require_project

ROUTES = Routes()
SKEW_PROTECTION_FIELDS = ("skewProtectionBoundaryAt", "skewProtectionMaxAge")


@ROUTES.add("GET", "/projects")
def list_projects(world: World, request: Request) -> Response:
    team = get_authenticated_team(world, request)
    state = world.state("vercel")
    projects = [
        serializers.serialize_project(
            state, require_project(world, request, project["id"]), world.now_ms(), rollback_info=False
        )
        for project in state["projects"].values()
        if project["accountId"] == team["id"]
    ]
    return json_response(
        200, {"projects": projects, "pagination": {"count": len(projects), "next": None, "prev": None}}
    )


@ROUTES.add("GET", "/projects/{name}")
def get_project(world: World, request: Request, name: str) -> Response:
    """Return a project. `rollbackInfo=true` adds its latest alias job."""
    project = require_project(world, request, name)
    include_job = request.query_param("rollbackInfo") == "true"
    return json_response(
        200, serializers.serialize_project(world.state("vercel"), project, world.now_ms(), rollback_info=include_job)
    )


@ROUTES.add("PATCH", "/projects/{name}")
def update_project(world: World, request: Request, name: str) -> Response:
    """Update the auto-assignment of production domains and the skew protection settings."""
    project, payload = require_project(world, request, name), request.json_object()
    if unknown_fields := payload.keys() - {"autoAssignCustomDomains", *SKEW_PROTECTION_FIELDS}:
        raise VercelApiError(
            400, "bad_request", f"Invalid request: should NOT have additional property `{min(unknown_fields)}`."
        )
    if skew_settings := {key: payload[key] for key in SKEW_PROTECTION_FIELDS if key in payload}:
        world.state("vercel")["projects"][project["id"]].update(skew_settings)
        request.record_effect("skew_protection", project=project["id"], **skew_settings)
    auto_assign = payload.get("autoAssignCustomDomains")
    if isinstance(auto_assign, bool):
        project["autoAssignCustomDomains"] = auto_assign
        project["pinned"] = not auto_assign
        request.record_effect("auto_assign", project=project["id"], on=auto_assign)
    return json_response(
        200, serializers.serialize_project(world.state("vercel"), project, world.now_ms(), rollback_info=False)
    )


@ROUTES.add("POST", "/projects/{name}/pause", "/projects/{name}/unpause")
def set_paused(world: World, request: Request, name: str) -> Response:
    """Pause or unpause a project. Pausing disables domain auto-assignment; unpausing enables it."""
    project = require_project(world, request, name)
    project["paused"] = request.path.endswith("/pause")
    project["autoAssignCustomDomains"] = not project["paused"]
    request.record_effect("pause" if project["paused"] else "unpause", project=project["id"])
    return empty_response(200)


@ROUTES.add("GET", "/projects/{name}/domains")
def list_project_domains(world: World, request: Request, name: str) -> Response:
    """List the project's production domains."""
    project = require_project(world, request, name)
    domains = [
        {
            "name": alias,
            "apexName": alias.split(".", 1)[-1],
            "projectId": project["id"],
            "redirect": None,
            "redirectStatusCode": None,
            "gitBranch": None,
            "verified": True,
        }
        for alias in project["aliases"]
    ]
    return json_response(200, {"domains": domains, "pagination": {"count": len(domains), "next": None, "prev": None}})


@ROUTES.add("GET", "/domains")
def list_team_domains(world: World, request: Request) -> Response:
    """List the apex domains of the team's aliases."""
    team = get_authenticated_team(world, request)
    team_projects = [
        project for project in world.state("vercel")["projects"].values() if project["accountId"] == team["id"]
    ]
    apex_domains = sorted(
        {".".join(alias.split(".")[-2:]) for project in team_projects for alias in project["aliases"]}
    )
    domains = [
        _serialize_domain(team, project["createdAt"], name) for project in team_projects[:1] for name in apex_domains
    ]
    return json_response(200, {"domains": domains, "pagination": {"count": len(domains), "next": None, "prev": None}})


@ROUTES.add("GET", "/domains/{name}")
def get_domain(world: World, request: Request, name: str) -> Response:
    """Return a team domain. The Vercel CLI requests it before setting an alias."""
    team = get_authenticated_team(world, request)
    for project in world.state("vercel")["projects"].values():
        if project["accountId"] == team["id"] and any(
            alias == name or alias.endswith(f".{name}") for alias in project["aliases"]
        ):
            return json_response(
                200, {"domain": {"id": name, "name": name, "verified": True, "serviceType": "external"}}
            )
    raise VercelApiError(404, "not_found", "The domain was not found.")


@ROUTES.add("GET", "/projects/{name}/custom-environments")
def list_custom_environments(world: World, request: Request, name: str) -> Response:
    """Return an empty list: only production and preview exist."""
    require_project(world, request, name)
    return json_response(200, {"environments": []})


def _serialize_domain(team: Team, created_ms: int, name: str) -> dict[str, object]:
    return {
        "id": name,
        "name": name,
        "verified": True,
        "serviceType": "external",
        "nameservers": [],
        "intendedNameservers": [],
        "creator": {"id": team["user"], "username": team["slug"], "email": f"deploys@{team['slug']}.example"},
        "createdAt": created_ms,
        "boughtAt": None,
        "expiresAt": None,
        "renew": False,
        "teamId": team["id"],
    }
