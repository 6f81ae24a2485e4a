"""Simulated endpoints for reading, advancing and completing rolling releases."""

from typing import Any

from rollback_portal.simulators.server.messages import Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World
from rollback_portal.simulators.shared import traffic
from rollback_portal.simulators.shared.vercel_records import Deployment, Project

from . import production_switch
from .access import VercelApiError, require_deployment, require_project

ROUTES = Routes()
BASE_PATH = "/projects/{name}/rolling-release"
FINAL_PERCENT = 100


@ROUTES.add("GET", BASE_PATH)
def get_rolling_release(world: World, request: Request, name: str) -> Response:
    """Return the active release, unless the query asks for another state."""
    project = require_project(world, request, name)
    release = serialize_active_release(world, project) if _is_active_state_requested(request) else None
    return json_response(200, {"rollingRelease": release})


@ROUTES.add("GET", f"{BASE_PATH}/config")
def get_config(world: World, request: Request, name: str) -> Response:
    """Return the project's configured release stages."""
    require_project(world, request, name)
    stages = world.settings("vercel")["release_stages"]
    config = {"target": "production", "stages": _build_stages(stages)} if stages else None
    return json_response(200, {"rollingRelease": config})


@ROUTES.add("POST", f"{BASE_PATH}/approve-stage")
def approve_stage(world: World, request: Request, name: str) -> Response:
    """Advance the named release to its next stage."""
    project = require_project(world, request, name)
    body = request.json_object()
    rollout = _require_release(world, body, {"activeStageIndex", "nextStageIndex", "canaryDeploymentId"})
    next_stage = serialize_active_release(world, project)["nextStage"]
    if next_stage is None or body.get("nextStageIndex") != next_stage["index"]:
        raise VercelApiError(400, "bad_request", "The requested stage is not the next stage.")
    rollout["percent"] = next_stage["targetPercentage"]
    request.record_effect("approve_stage", project=project["id"], percent=rollout["percent"])
    return json_response(200, {"rollingRelease": serialize_active_release(world, project)})


@ROUTES.add("POST", f"{BASE_PATH}/complete")
def complete_release(world: World, request: Request, name: str) -> Response:
    """Send all traffic to the canary deployment."""
    project = require_project(world, request, name)
    rollout = _require_release(world, request.json_object(), {"canaryDeploymentId"})
    completed_release = {**serialize_active_release(world, project), "state": "COMPLETE"}
    world.settings("vercel")["rolling_release"] = False
    canary = require_deployment(world, request, rollout["deployment"])
    production_switch.start_alias_job(world, request, project, canary, "promote")
    return json_response(200, {"rollingRelease": completed_release})


def serialize_active_release(world: World, project: Project) -> Any:
    """Serialize the active rolling release (Vercel's canary rollout), or return None if there is none.

    The `rolling_release` setting is False for none, `{"deployment", "percent"}` for a canary, or True to simulate a
    response that omits the details.
    """
    rollout = world.settings("vercel")["rolling_release"]
    if not rollout:
        return None
    body = {
        "state": "ACTIVE",
        "substate": None,
        "queuedDeploymentId": None,
        "advancementType": "manual-approval",
        "startedAt": world.now_ms(),
        "updatedAt": world.now_ms(),
    }
    if not isinstance(rollout, dict):
        return body

    percent = rollout["percent"]
    percentages = world.settings("vercel")["release_stages"] or [percent]
    stages = _build_stages(percentages)
    final_stage = stages[-1]
    current_stage = next((stage for stage in stages if stage["targetPercentage"] >= percent), final_stage)
    next_stage = next((stage for stage in stages if stage["targetPercentage"] > percent), None)
    deployments = world.state("vercel")["deployments"]
    return {
        **body,
        "stages": stages,
        "activeStage": {**current_stage, "targetPercentage": percent},
        "nextStage": next_stage,
        "currentDeployment": _summarize_deployment(deployments, traffic.get_current_deployment_id(project)),
        "canaryDeployment": _summarize_deployment(deployments, rollout["deployment"]),
    }


def _build_stages(percentages: list[float]) -> list[dict[str, object]]:
    all_percentages = [*percentages, FINAL_PERCENT] if percentages[-1] != FINAL_PERCENT else percentages
    return [
        {
            "index": index,
            "isFinalStage": percent == FINAL_PERCENT,
            "targetPercentage": percent,
            "requireApproval": True,
            "duration": None,
        }
        for index, percent in enumerate(all_percentages)
    ]


def _summarize_deployment(deployments: dict[str, Deployment], deployment_id: str | None) -> dict[str, object] | None:
    if not deployment_id:
        return None
    deployment = deployments.get(deployment_id)
    return {
        "id": deployment_id,
        "name": deployment["name"] if deployment else "",
        "url": deployment["url"] if deployment else "",
        "target": "production",
        "createdAt": 0,
        "readyState": "READY",
    }


def _require_release(world: World, body: dict[str, object], allowed_fields: set[str]) -> dict[str, Any]:
    """Return the active rolling release. Raise an API error if `body` has unknown fields or names another canary."""
    rollout = world.settings("vercel")["rolling_release"]
    if unknown_fields := set(body) - allowed_fields:
        raise VercelApiError(
            400, "bad_request", f"Invalid request: should NOT have additional property `{min(unknown_fields)}`."
        )
    if not isinstance(rollout, dict) or body.get("canaryDeploymentId") != rollout["deployment"]:
        raise VercelApiError(404, "not_found", "No rolling release is in progress for this deployment.")
    return rollout


def _is_active_state_requested(request: Request) -> bool:
    state = request.query_param("state", "ACTIVE")
    if state not in ("ACTIVE", "COMPLETE", "ABORTED"):
        raise VercelApiError(
            400, "bad_request", "Invalid request: `state` should be equal to one of the allowed values."
        )
    return state == "ACTIVE"
