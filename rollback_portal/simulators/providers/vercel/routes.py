"""Simulated project routing rules. Every change goes into a draft, which is live once published."""

from typing import Any

from rollback_portal.simulators.server.messages import Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World
from rollback_portal.simulators.shared.vercel_records import Project

from .access import VercelApiError, require_project

ROUTES = Routes()
MAX_RULES = 1000
JsonObject = dict[str, Any]


@ROUTES.add("GET", "/projects/{project}/routes")
def list_rules(world: World, request: Request, project: str) -> Response:
    """List the rules of the requested version, falling back to the draft and then the live version."""
    project_state = require_project(world, request, project)
    version_id = request.query_param("versionId")
    version = _require_version(project_state, version_id) if version_id else _get_working_version(project_state)
    rules = version["rules"] if version else []
    limit = {"maxRoutes": MAX_RULES, "currentRoutes": len(rules)}
    serialized_version = _serialize_version(version) if version else None
    return json_response(200, {"routes": rules, "version": serialized_version, "limit": limit})


@ROUTES.add("GET", "/projects/{project}/routes/versions")
def list_versions(world: World, request: Request, project: str) -> Response:
    """List all versions, newest first."""
    project_state = require_project(world, request, project)
    return json_response(
        200, {"versions": [_serialize_version(version) for version in reversed(project_state["routes"])]}
    )


@ROUTES.add("POST", "/projects/{project}/routes/versions")
def update_version(world: World, request: Request, project: str) -> Response:
    """Publish the draft, discard it, or restore an earlier version."""
    project_state = require_project(world, request, project)
    body = request.json_object()
    version = _require_version(project_state, str(body.get("id", "")))
    action = body.get("action")
    if action not in ("promote", "restore", "discard"):
        raise VercelApiError(400, "bad_request", "Invalid request: `action` should be promote, restore or discard.")
    requires_draft = action in ("promote", "discard")  # "restore" requires the opposite: a published version
    if version["isStaging"] != requires_draft:
        raise VercelApiError(
            400, "bad_request", f"The version cannot be {action}d: it is {_describe_version_state(version)}."
        )
    if action == "discard":
        project_state["routes"].remove(version)
    else:
        publish_version(world, project_state, version)
    request.record_effect(f"{action}_routes", project=project_state["id"], version=version["id"])
    return json_response(200, {"version": _serialize_version(version)})


@ROUTES.add("POST", "/projects/{project}/routes")
def add_rule(world: World, request: Request, project: str) -> Response:
    """Add a rule at the start or end of the draft."""
    project_state = require_project(world, request, project)
    body = request.json_object()
    rule = build_rule(world, project_state, body.get("route") or {})
    position = body.get("position") or {}
    rules = get_working_rules(project_state)
    if position.get("placement") == "start":
        rules.insert(0, rule)
    else:
        rules.append(rule)
    version = stage_rules(world, project_state, rules)
    request.record_effect("stage_route", project=project_state["id"], rule=rule["name"])
    return json_response(200, {"route": rule, "version": _serialize_version(version)})


@ROUTES.add("PATCH", "/projects/{project}/routes/{name}")
def replace_rule(world: World, request: Request, project: str, name: str) -> Response:
    """Replace the draft's rule whose ID is `name`."""
    project_state = require_project(world, request, project)
    body = request.json_object()
    _require_rules(project_state, [name])
    rule = build_rule(world, project_state, body.get("route") or {})
    rule["id"] = name
    rules = [rule if existing["id"] == name else existing for existing in get_working_rules(project_state)]
    version = stage_rules(world, project_state, rules)
    request.record_effect("stage_route", project=project_state["id"], rule=rule["name"])
    return json_response(200, {"route": rule, "version": _serialize_version(version)})


@ROUTES.add("DELETE", "/projects/{project}/routes")
def delete_rules(world: World, request: Request, project: str) -> Response:
    """Remove rules from the draft."""
    project_state = require_project(world, request, project)
    rule_ids = [str(rule_id) for rule_id in request.json_object().get("routeIds") or []]
    _require_rules(project_state, rule_ids)
    remaining_rules = [rule for rule in get_working_rules(project_state) if rule["id"] not in rule_ids]
    version = stage_rules(world, project_state, remaining_rules)
    request.record_effect("stage_route", project=project_state["id"], removed=rule_ids)
    return json_response(200, {"deletedCount": len(rule_ids), "version": _serialize_version(version)})


def get_working_rules(project: Project) -> list[JsonObject]:
    """Return the draft's rules, or the live rules if there is no draft."""
    version = _get_working_version(project)
    return list(version["rules"]) if version else []


def build_rule(world: World, project: Project, payload: JsonObject) -> JsonObject:
    """Build a rule from a request payload. Raises a 400 error if it has no name or source."""
    route = payload.get("route") or {}
    if not payload.get("name") or not route.get("src"):
        raise VercelApiError(400, "bad_request", "Invalid request: `route` needs a `name` and a `src`.")
    status = route.get("status")
    route_type = "rewrite"
    if status:
        route_type = "redirect" if 300 <= status < 400 else "set_status"
    rule_count = sum(len(version["rules"]) for version in project["routes"])  # varies IDs within one millisecond
    return {
        "id": f"route_{world.now_ms()}{rule_count}",
        "name": payload["name"],
        "description": payload.get("description", ""),
        "enabled": payload.get("enabled", True),
        "staged": True,
        "route": route,
        "rawSrc": route["src"],
        "rawDest": route.get("dest"),
        "srcSyntax": payload.get("srcSyntax", "regex"),
        "routeType": route_type,
    }


def stage_rules(world: World, project: Project, rules: list[JsonObject]) -> JsonObject:
    """Store routing rules in the project's unpublished draft version, creating it if needed, and return the draft."""
    draft = _find_version(project, "isStaging")
    if draft is None:
        number = len(project["routes"]) + 1
        draft = {"id": f"rv_{project['id']}{number}", "isStaging": True, "isLive": False}
        project["routes"].append(draft)
    draft.update(rules=rules, lastModified=world.now_ms())
    return draft


def publish_version(world: World, project: Project, version: JsonObject) -> None:
    """Make a version live."""
    for other_version in project["routes"]:
        other_version["isLive"] = False
    rules = [{**rule, "staged": False} for rule in version["rules"]]
    version.update(isStaging=False, isLive=True, rules=rules, lastModified=world.now_ms())


def _get_working_version(project: Project) -> JsonObject | None:
    return _find_version(project, "isStaging") or _find_version(project, "isLive")


def _find_version(project: Project, flag: str) -> JsonObject | None:
    return next((version for version in project["routes"] if version[flag]), None)


def _require_version(project: Project, version_id: str) -> JsonObject:
    for version in project["routes"]:
        if version["id"] == version_id:
            return version
    raise VercelApiError(404, "not_found", "The version was not found.")


def _require_rules(project: Project, rule_ids: list[str]) -> None:
    existing_ids = {rule["id"] for rule in get_working_rules(project)}
    if missing_ids := [rule_id for rule_id in rule_ids if rule_id not in existing_ids]:
        raise VercelApiError(404, "not_found", f"The route {missing_ids[0]} was not found.")


def _describe_version_state(version: JsonObject) -> str:
    return "a draft" if version["isStaging"] else "published"


def _serialize_version(version: JsonObject) -> JsonObject:
    return {
        "id": version["id"],
        "s3Key": f"routes/{version['id']}.json",
        "lastModified": version["lastModified"],
        "createdBy": "user_simulated",
        "isStaging": version["isStaging"],
        "isLive": version["isLive"],
        "ruleCount": len(version["rules"]),
    }
