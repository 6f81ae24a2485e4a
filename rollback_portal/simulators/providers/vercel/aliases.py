"""Simulated endpoints for assigning, listing, reading and deleting aliases."""

from datetime import UTC, datetime
from typing import NamedTuple

from rollback_portal.simulators.server.messages import Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World
from rollback_portal.simulators.shared import traffic
from rollback_portal.simulators.shared.vercel_records import Alias, Project

from . import serializers
from .access import VercelApiError, get_authenticated_team, require_deployment, require_project

ROUTES = Routes()


class ProjectAlias(NamedTuple):
    """An alias and the project that owns it."""

    project: Project
    name: str
    entry: Alias


@ROUTES.add("GET", "/aliases", "/now/aliases")
def list_aliases(world: World, request: Request) -> Response:
    """List the team's aliases, or those that a rollback to `rollbackDeploymentId` would move."""
    aliases = []
    rollback_target = request.query_param("rollbackDeploymentId")
    domain_filter = request.query_param("domain")
    for project in _list_team_projects(world, request):
        for name, entry in _list_alias_entries(project, production_only=bool(rollback_target)):
            if domain_filter and name != domain_filter:
                continue
            # An alias that already points to the rollback target would not move.
            if entry["deployment"] != rollback_target:
                aliases.append(serializers.serialize_alias(world.state("vercel"), project, name, entry))
    return json_response(200, {"aliases": aliases, "pagination": {"count": len(aliases), "next": None, "prev": None}})


@ROUTES.add("GET", "/aliases/{name}", "/now/aliases/{name}")
def get_alias(world: World, request: Request, name: str) -> Response:
    """Return an alias by name or ID."""
    project, alias, entry = _require_alias(world, request, name)
    return json_response(200, serializers.serialize_alias(world.state("vercel"), project, alias, entry))


@ROUTES.add("GET", "/deployments/{name}/aliases", "/now/deployments/{name}/aliases")
def list_deployment_aliases(world: World, request: Request, name: str) -> Response:
    deployment = require_deployment(world, request, name)
    project = require_project(world, request, deployment["project"])
    aliases = [
        {"uid": entry["uid"], "alias": alias, "created": entry["moved_at"], "redirect": None}
        for alias, entry in _list_alias_entries(project)
        if entry["deployment"] == deployment["id"]
    ]
    return json_response(200, {"aliases": aliases})


@ROUTES.add("POST", "/deployments/{name}/aliases", "/now/deployments/{name}/aliases")
def assign_alias(world: World, request: Request, name: str) -> Response:
    """Point an alias at a deployment, removing it from its previous one."""
    deployment = require_deployment(world, request, name)
    alias = str(request.json_object().get("alias") or "")
    if "." not in alias:
        raise VercelApiError(400, "invalid_alias", f"The alias {alias!r} is not a domain name.")
    if deployment["state"] != "READY":
        raise VercelApiError(400, "deployment_not_ready", "The deployment is not ready.")
    project = require_project(world, request, deployment["project"])
    if _is_used_by_other_project(world, project, alias):
        raise VercelApiError(403, "alias_in_use", f"The alias {alias} is used by another project.")

    # "aliases" holds the project's production aliases, and "others" holds the rest.
    if alias not in project["aliases"]:
        project["others"].setdefault(alias, _build_alias_entry(alias))
    entry = project["aliases"].get(alias) or project["others"][alias]
    if entry["deployment"] == deployment["id"]:
        body = {
            "error": {"code": "not_modified", "message": "The alias is already set."},
            "uid": entry["uid"],
            "alias": alias,
        }
        return json_response(409, body)

    previous_id = entry["deployment"]
    entry["deployment"] = deployment["id"]
    entry["before"] = previous_id or deployment["id"]  # what the CDN serves until the move has propagated
    entry["moved_at"] = world.now_ms()
    deployment["substate"] = "PROMOTED"
    deployment["promoted_at"] = deployment["promoted_at"] or world.now_ms()
    request.record_effect("alias", alias=alias, to=deployment["id"], was=previous_id)
    created_at = datetime.fromtimestamp(world.now(), UTC).isoformat()
    return json_response(
        200, {"uid": entry["uid"], "alias": alias, "created": created_at, "oldDeploymentId": previous_id}
    )


@ROUTES.add("DELETE", "/aliases/{name}", "/now/aliases/{name}")
def delete_alias(world: World, request: Request, name: str) -> Response:
    project, alias, _ = _require_alias(world, request, name)
    project["aliases"].pop(alias, None)
    project["others"].pop(alias, None)
    request.record_effect("delete_alias", alias=alias)
    return json_response(200, {"status": "SUCCESS"})


def _list_team_projects(world: World, request: Request) -> list[Project]:
    """Apply any due alias moves, then return the team's projects that match the optional `projectId` filter."""
    team = get_authenticated_team(world, request)
    project_id = request.query_param("projectId")
    team_projects = [
        candidate for candidate in world.state("vercel")["projects"].values() if candidate["accountId"] == team["id"]
    ]
    for project in team_projects:
        traffic.apply_due_moves(project, world.now_ms())
    return [candidate for candidate in team_projects if project_id in ("", candidate["id"])]


def _list_alias_entries(project: Project, *, production_only: bool = False) -> list[tuple[str, Alias]]:
    """Return the project's production aliases by name and, unless `production_only`, its other aliases."""
    entries = list(project["aliases"].items())
    if not production_only:
        entries.extend(project["others"].items())
    return entries


def _require_alias(world: World, request: Request, name: str) -> ProjectAlias:
    for project in _list_team_projects(world, request):
        for alias, entry in _list_alias_entries(project):
            if name in (alias, entry["uid"]):
                return ProjectAlias(project, alias, entry)
    raise VercelApiError(404, "not_found", "The alias was not found.")


def _is_used_by_other_project(world: World, project: Project, alias: str) -> bool:
    """Return True if another project has the alias among its production aliases or its other ones ("others")."""
    other_projects = (
        candidate for candidate in world.state("vercel")["projects"].values() if candidate["id"] != project["id"]
    )
    return any(
        alias in other_project["aliases"] or alias in other_project["others"] for other_project in other_projects
    )


def _build_alias_entry(alias: str) -> Alias:
    return {"uid": f"als_{alias.replace('.', '')}", "deployment": None, "before": None, "moved_at": 0}
