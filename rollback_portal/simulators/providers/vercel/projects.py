"""Simulated endpoints for projects and their domains, auto-assignment and pausing."""

from rollback_portal.simulators.server.messages import Request, Response, empty_response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World
from rollback_portal.simulators.shared.vercel_records import Project, Team

from . import serializers
from .access import VercelApiError, get_authenticated_team, require_project

ROUTES = Routes()
SKEW_PROTECTION_FIELDS = ("skewProtectionBoundaryAt", "skewProtectionMaxAge")


@ROUTES.add("GET", "/projects")
def list_projects(world: World, request: Request) -> Response:
    team = get_authenticated_team(world, request)
    state = world.state("vercel")
    projects = []
    for team_project in _list_team_projects(world, team):
        project = require_project(world, request, team_project["id"])  # also advances its alias job
        projects.append(serializers.serialize_project(state, project, world.now_ms(), rollback_info=False))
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
    project = require_project(world, request, name)
    payload = request.json_object()
    allowed_fields = {"autoAssignCustomDomains", *SKEW_PROTECTION_FIELDS}
    unknown_fields = sorted(key for key in payload if key not in allowed_fields)
    if unknown_fields:
        raise VercelApiError(
            400, "bad_request", f"Invalid request: should NOT have additional property `{unknown_fields[0]}`."
        )

    skew_settings = {key: payload[key] for key in SKEW_PROTECTION_FIELDS if key in payload}
    if skew_settings:
        world.state("vercel")["projects"][project["id"]].update(skew_settings)
        request.record_effect("skew_protection", project=project["id"], **skew_settings)
    auto_assign = payload.get("autoAssignCustomDomains")
    if isinstance(auto_assign, bool):
        project["autoAssignCustomDomains"] = auto_assign
        project["pinned"] = not auto_assign  # while pinned, new deployments do not go live automatically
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
    team_projects = _list_team_projects(world, team)
    apex_domains = set()
    for project in team_projects:
        for alias in project["aliases"]:
            labels = alias.split(".")
            apex_domains.add(".".join(labels[-2:]))
    # Every domain reports the creation time of the team's first project.
    domains = [_serialize_domain(team, team_projects[0]["createdAt"], name) for name in sorted(apex_domains)]
    return json_response(200, {"domains": domains, "pagination": {"count": len(domains), "next": None, "prev": None}})


@ROUTES.add("GET", "/domains/{name}")
def get_domain(world: World, request: Request, name: str) -> Response:
    """Return a team domain. The Vercel CLI requests it before setting an alias."""
    team = get_authenticated_team(world, request)
    for project in _list_team_projects(world, team):
        if any(alias == name or alias.endswith(f".{name}") for alias in project["aliases"]):
            domain = {"id": name, "name": name, "verified": True, "serviceType": "external"}
            return json_response(200, {"domain": domain})
    raise VercelApiError(404, "not_found", "The domain was not found.")


@ROUTES.add("GET", "/projects/{name}/custom-environments")
def list_custom_environments(world: World, request: Request, name: str) -> Response:
    """Return an empty list: only production and preview exist."""
    require_project(world, request, name)
    return json_response(200, {"environments": []})


def _list_team_projects(world: World, team: Team) -> list[Project]:
    return [project for project in world.state("vercel")["projects"].values() if project["accountId"] == team["id"]]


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
