"""Feature flag routes: list, toggle by id and evaluate for clients."""

import json
from typing import Any

from rollback_portal.simulators.server.messages import HttpError, Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World

from .account import build_error_body, paginated_response, require_project_access
from .capture import decompress_body

ROUTES = Routes()
FLAGS_PATH = "/api/projects/{project}/feature_flags/"


@ROUTES.add("GET", FLAGS_PATH)
def list_flags(world: World, request: Request, project: str) -> Response:
    project_record = require_project_access(world, request, project, "feature_flag:read")
    matches = [
        _serialize_flag(flag_key, flag)
        for flag_key, flag in project_record["flags"].items()
        if request.query_param("search") in flag_key
    ]
    return paginated_response(request, matches, max_page_size=world.settings("posthog")["page"])


@ROUTES.add("GET", FLAGS_PATH + "{number}/")
def get_flag(world: World, request: Request, project: str, number: str) -> Response:
    project_record = require_project_access(world, request, project, "feature_flag:read")
    flag_key, flag = _get_flag_or_404(project_record, number)
    return json_response(200, _serialize_flag(flag_key, flag))


@ROUTES.add("PATCH", FLAGS_PATH + "{number}/")
def update_flag(world: World, request: Request, project: str, number: str) -> Response:
    """Turn a flag on or off."""
    project_record = require_project_access(world, request, project, "feature_flag:write")
    flag_key, flag = _get_flag_or_404(project_record, number)
    active = request.json_object().get("active", flag["active"])
    if active is not flag["active"]:
        for other in project_record["flags"].values():
            dependant, dependency = (flag, other) if active else (other, flag)
            if other["active"] is not active and dependency["id"] in dependant.get("dependencies", ()):
                detail = "An active flag cannot depend on a disabled flag."
                return json_response(400, build_error_body("validation_error", "invalid_input", detail))
        flag["active"] = active
        request.record_effect("flag", key=flag_key, active=active)
    return json_response(200, _serialize_flag(flag_key, flag))


@ROUTES.add("GET", "/flags/definitions", "/api/feature_flag/local_evaluation/", "/api/feature_flag/local_evaluation")
def get_flag_definitions(world: World, request: Request) -> Response:
    """Return the flag definitions that clients use for local evaluation."""
    project_id = world.state("posthog")["tokens"].get(request.query_param("token"))
    if not project_id:
        return json_response(
            401, build_error_body("authentication_error", "authentication_failed", "Invalid project token.")
        )
    flags = world.state("posthog")["projects"][project_id]["flags"]
    definitions = [_serialize_flag(flag_key, flag) for flag_key, flag in flags.items()]
    return json_response(200, {"flags": definitions, "group_type_mapping": {}, "cohorts": {}})


@ROUTES.add("POST", "/flags/", "/flags", "/decide/", "/decide", mutates=False)
def evaluate_flags(world: World, request: Request) -> Response:
    """Evaluate the flags for one user, in the project whose token is in the body."""
    body = json.loads(decompress_body(request) or b"{}")
    project_id = world.state("posthog")["tokens"].get(body.get("token") or body.get("api_key"))
    if not project_id:
        return json_response(401, build_error_body("authentication_error", "authentication_failed", "Invalid API key."))
    flags = world.state("posthog")["projects"][project_id]["flags"]
    evaluations = {flag_key: _evaluate_flag(flag_key, flag) for flag_key, flag in flags.items()}
    return json_response(
        200, {"flags": evaluations, "errorsWhileComputingFlags": False, "requestId": "simulated", "quotaLimited": []}
    )


def add_dependency(world: World, params: dict[str, Any]) -> dict[str, object]:
    flags = world.state("posthog")["projects"][params["project"]]["flags"]
    flags[params["flag"]].setdefault("dependencies", []).append(flags[params["depends_on"]]["id"])
    return {}


def _evaluate_flag(flag_key: str, flag: dict[str, Any]) -> dict[str, object]:
    code = "condition_match" if flag["active"] else "no_condition_match"
    reason = {"code": code, "description": code, "condition_index": 0}
    metadata = {"id": flag["id"], "version": 1, "payload": None, "description": None}
    return {"key": flag_key, "enabled": flag["active"], "variant": None, "reason": reason, "metadata": metadata}


def _serialize_flag(flag_key: str, flag: dict[str, Any]) -> dict[str, object]:
    conditions = [
        {"type": "flag", "key": str(flag_id), "operator": "flag_evaluates_to", "value": True}
        for flag_id in flag.get("dependencies", ())
    ]
    return {
        "id": flag["id"],
        "key": flag_key,
        "name": flag_key,
        "active": flag["active"],
        "filters": {"groups": [{"properties": conditions, "rollout_percentage": 100}]},
        "tags": [],
        "deleted": False,
        "ensure_experience_continuity": False,
        "rollout_percentage": 100,
    }


def _get_flag_or_404(project: dict[str, Any], flag_id: str) -> tuple[str, dict[str, Any]]:
    for flag_key, flag in project["flags"].items():
        if str(flag["id"]) == flag_id:
            return flag_key, flag
    raise HttpError(json_response(404, build_error_body("invalid_request", "not_found", "Not found.")))
