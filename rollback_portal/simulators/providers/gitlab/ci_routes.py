"""Simulated GitLab endpoints for pipelines, commit statuses, deployments, freezes and protected branches."""

from collections.abc import Mapping
from typing import Any, TypeVar

from rollback_portal.simulators.server.messages import Request, Response, empty_response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World
from rollback_portal.simulators.shared import git

from . import pipelines, serializers
from .access import (
    ROLE_LEVELS,
    GitLabApiError,
    Pipeline,
    Project,
    format_timestamp,
    paginated_response,
    require_project,
)

ROUTES = Routes()
RowT = TypeVar("RowT", bound=Mapping[str, object])
PROJECT_PATH = "/api/v4/projects/{id_}"
MIN_VARIABLE_LEVELS = {**ROLE_LEVELS, "owner": 50, "no_one_allowed": 100}


@ROUTES.add("GET", f"{PROJECT_PATH}/pipelines")
def list_pipelines(world: World, request: Request, id_: str) -> Response:
    """List pipelines by ref, SHA, source and status, latest first."""
    project = require_project(world, request, id_)
    pipelines = [
        serializers.serialize_pipeline(world, project, pipeline) for pipeline in reversed(project["pipelines"])
    ]
    for field in ("ref", "sha", "source", "status"):
        if value := request.query_param(field):
            pipelines = [pipeline for pipeline in pipelines if pipeline[field] == value]
    return paginated_response(request, pipelines)


@ROUTES.add("POST", f"{PROJECT_PATH}/pipeline")
def create_pipeline(world: World, request: Request, id_: str) -> Response:
    """Start a pipeline (not idempotent). Variables are rejected if the user may not set them."""
    project = require_project(world, request, id_, "developer")
    payload = request.json_object()
    sha = git.resolve_ref(project, str(payload.get("ref") or ""))
    if not sha:
        raise GitLabApiError(400, {"base": ["Reference not found"]})
    settings = world.settings("gitlab")
    may_set_variables = ROLE_LEVELS[settings["role"]] >= MIN_VARIABLE_LEVELS[settings["variables"]]
    if payload.get("variables") and not may_set_variables:
        raise GitLabApiError(400, {"base": ["Insufficient permissions to set pipeline variables"]})
    pipeline = pipelines.start_pipeline(
        world, project, ref=payload["ref"], sha=sha, source="api", variables=payload.get("variables")
    )
    request.record_effect("pipeline", project=project["path"], id=pipeline["id"])
    return json_response(201, serializers.serialize_pipeline(world, project, pipeline))


@ROUTES.add("GET", f"{PROJECT_PATH}/pipelines/{{number}}")
def get_pipeline(world: World, request: Request, id_: str, number: str) -> Response:
    project = require_project(world, request, id_)
    return json_response(
        200, serializers.serialize_pipeline(world, project, _require_by_id(project["pipelines"], number))
    )


@ROUTES.add("GET", f"{PROJECT_PATH}/pipelines/{{number}}/variables")
def list_pipeline_variables(world: World, request: Request, id_: str, number: str) -> Response:
    pipeline = _require_by_id(require_project(world, request, id_)["pipelines"], number)
    return json_response(
        200, [{"variable_type": "env_var", "raw": False, **variable} for variable in pipeline["variables"]]
    )


@ROUTES.add("GET", f"{PROJECT_PATH}/repository/commits/{{sha}}/statuses")
def list_commit_statuses(world: World, request: Request, id_: str, sha: str) -> Response:
    """List a commit's job statuses. Both simulated jobs have the status of the commit's latest pipeline."""
    project = require_project(world, request, id_)
    matches = [pipeline for pipeline in project["pipelines"] if pipeline["sha"] == sha]
    if ref := request.query_param("ref"):
        matches = [pipeline for pipeline in matches if pipeline["ref"] == ref]
    if not matches:
        return paginated_response(request, [])

    latest = serializers.serialize_pipeline(world, project, matches[-1])
    statuses = [
        {
            "id": latest["id"],
            "sha": sha,
            "ref": latest["ref"],
            "name": job_name,
            "status": latest["status"],
            "description": None,
            "allow_failure": False,
            "author": serializers.USER,
        }
        for job_name in ("test", "deploy")
    ]
    return paginated_response(request, statuses)


@ROUTES.add("POST", f"{PROJECT_PATH}/jobs/{{number}}/retry")
def retry_job(world: World, request: Request, id_: str, number: str) -> Response:
    """Retry a finished deploy job once, which creates a new deployment of the same commit."""
    project = require_project(world, request, id_, "developer")
    settings = world.settings("gitlab")
    pipeline_id = int(number) - serializers.JOB_ID_OFFSET  # each pipeline has one job, with a derived ID
    pipeline = _require_by_id(project["pipelines"], str(pipeline_id))
    if not settings.get("rollback_allowed", True) and _is_outdated(world, project, pipeline):
        raise GitLabApiError(403)
    is_finished = serializers.get_pipeline_status(pipeline, world.now()) in ("success", "failed", "canceled")
    if pipeline.get("retried") or settings.get("jobs_archived") or not is_finished:
        raise GitLabApiError(403, "403 Forbidden - Job is not retryable")

    # The simulator models the retried job as a new pipeline that refers to the original one.
    pipeline["retried"] = True
    new_pipeline = pipelines.start_pipeline(world, project, ref=pipeline["ref"], sha=pipeline["sha"], source="push")
    new_pipeline["retry_of"] = pipeline.get("retry_of", pipeline["id"])
    new_pipeline["waits"] = bool(settings.get("deploy_approvals"))  # blocked until someone approves it
    pipelines.create_deployment(world, project, new_pipeline)
    request.record_effect("retry", project=project["path"], sha=pipeline["sha"])
    return json_response(201, serializers.serialize_job(world, project, new_pipeline))


@ROUTES.add("GET", f"{PROJECT_PATH}/deployments")
def list_deployments(world: World, request: Request, id_: str) -> Response:
    """List deployments by environment and status, in the requested order."""
    project = require_project(world, request, id_)
    status = request.query_param("status")
    by_finish_time = request.query_param("order_by") == "finished_at"
    has_finish_filter = bool(request.query_param("finished_after") or request.query_param("finished_before"))
    # GitLab accepts this sort order and this filter only together.
    if by_finish_time != has_finish_filter:
        raise GitLabApiError(400, "400 Bad request - `finished_at` filter and `finished_at` sorting must be paired")
    if by_finish_time and status != "success":
        raise GitLabApiError(400, "400 Bad request - `finished_at` filter must be combined with `success` status")

    deployments = _sort_by_finish_time(project) if by_finish_time else project["deployments"]
    if environment := request.query_param("environment"):
        deployments = [deployment for deployment in deployments if deployment["environment"] == environment]
    payloads = [serializers.serialize_deployment(world, project, deployment) for deployment in deployments]
    if status:
        payloads = [payload for payload in payloads if payload["status"] == status]
    if request.query_param("sort") == "desc":
        payloads.reverse()
    return paginated_response(request, payloads)


@ROUTES.add("PUT", f"{PROJECT_PATH}/deployments/{{number}}")
def update_deployment(world: World, request: Request, id_: str, number: str) -> Response:
    """Set the status of a deployment created through the API. Returns 403 for one that a job created."""
    project = require_project(world, request, id_, "developer")
    deployment = _require_by_id(project["deployments"], number)
    status = request.json_object().get("status")
    if status not in ("running", "success", "failed", "canceled"):
        return json_response(400, {"error": "status does not have a valid value"})
    if deployment["run"]:  # the ID of the pipeline that created it
        raise GitLabApiError(403)
    deployment["status"] = status
    request.record_effect("deployment_status", deployment=deployment["id"], status=status)
    return json_response(200, serializers.serialize_deployment(world, project, deployment))


@ROUTES.add("GET", f"{PROJECT_PATH}/freeze_periods")
def list_freeze_periods(world: World, request: Request, id_: str) -> Response:
    return paginated_response(request, require_project(world, request, id_)["freezes"])


@ROUTES.add("POST", f"{PROJECT_PATH}/freeze_periods")
def create_freeze_period(world: World, request: Request, id_: str) -> Response:
    """Add a freeze period (not idempotent)."""
    project = require_project(world, request, id_, "maintainer")
    payload = request.json_object()
    if missing := [name for name in ("freeze_start", "freeze_end") if not payload.get(name)]:
        return json_response(400, {"error": f"{missing[0]} is missing"})
    period = {
        "id": pipelines.next_id(world),
        "freeze_start": payload["freeze_start"],
        "freeze_end": payload["freeze_end"],
        "cron_timezone": payload.get("cron_timezone") or "UTC",
        "created_at": format_timestamp(world.now()),
        "updated_at": format_timestamp(world.now()),
    }
    project["freezes"].append(period)
    request.record_effect("freeze", project=project["path"])
    return json_response(201, period)


@ROUTES.add("DELETE", f"{PROJECT_PATH}/freeze_periods/{{number}}")
def delete_freeze_period(world: World, request: Request, id_: str, number: str) -> Response:
    project = require_project(world, request, id_, "maintainer")
    project["freezes"].remove(_require_by_id(project["freezes"], number))
    request.record_effect("lift_freeze", project=project["path"])
    return empty_response(204)


@ROUTES.add("GET", f"{PROJECT_PATH}/protected_branches/{{name}}")
def get_protected_branch(world: World, request: Request, id_: str, name: str) -> Response:
    project = require_project(world, request, id_)
    if name not in project["protected"]:
        raise GitLabApiError(404)
    access_levels = [{"id": 1, "access_level": 40, "access_level_description": "Maintainers"}]
    protection = {"id": 1, "name": name, "push_access_levels": access_levels, "merge_access_levels": access_levels}
    return json_response(200, {**protection, "allow_force_push": project["protected"][name]["force"]})


def _sort_by_finish_time(project: Project) -> list[dict[str, Any]]:
    end_times = {pipeline["id"]: pipeline["ends"] for pipeline in project["pipelines"]}
    return sorted(project["deployments"], key=lambda deployment: end_times.get(deployment["run"], deployment["at"]))


def _is_outdated(world: World, project: Project, pipeline: Pipeline) -> bool:
    """Return True if production has since moved on from the pipeline's commit to a newer deployment."""
    successful = [
        deployment
        for deployment in _sort_by_finish_time(project)
        if deployment["environment"] == "production"
        and serializers.serialize_deployment(world, project, deployment)["status"] == "success"
    ]
    current = successful[-1]
    # Pipelines and deployments share one ID sequence, so a higher ID means created later. Compare with the current
    # deployment's pipeline ("run"), or with the deployment itself if it was created through the API and has none.
    current_sequence_id = current["run"] or current["id"]
    return bool(current["sha"] != pipeline["sha"] and current_sequence_id > pipeline["id"])


def _require_by_id(rows: list[RowT], row_id: str) -> RowT:
    for row in rows:
        if str(row["id"]) == row_id:
            return row
    raise GitLabApiError(404)
