"""Simulated Lighthouse CI upload endpoints: create a build, add its runs and seal it."""

import json
from typing import Any

from rollback_portal.simulators.server.messages import (
    MalformedRequestError,
    Request,
    Response,
    empty_response,
    json_response,
)
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World

from .seed import HEALTHY_SCORES, Build, Project, create_runs, derive_child_id, format_build_id
from .server import (
    build_not_found_error,
    build_validation_error,
    require_build,
    require_project,
    serialize_build,
    serialize_project,
)

ROUTES = Routes()


@ROUTES.add("POST", "/v1/projects/lookup", mutates=False)
def find_project_by_token(world: World, request: Request) -> Response:
    token = request.json_object().get("token")
    for project in world.state("lighthouse")["projects"].values():
        if project["token"] == token:
            return json_response(200, serialize_project(project, include_token=True))
    raise build_not_found_error()


@ROUTES.add("POST", "/v1/projects/{project}/builds")
def create_build(world: World, request: Request, project: str) -> Response:
    """Create a build that is unsealed, meaning that it still accepts runs. A branch can have only one per commit."""
    project_record = require_project(world, project)
    payload = request.json_object()
    if payload.get("lifecycle") != "unsealed":
        raise build_validation_error("Invalid lifecycle value")
    for existing in project_record["builds"]:
        if existing["branch"] == payload.get("branch") and existing["hash"] == payload.get("hash"):
            raise build_validation_error(f'Build already exists for hash "{payload.get("hash")}"')

    build = _add_build(world, project_record, str(payload.get("hash", "")), str(payload.get("branch", "")), "unsealed")
    build |= {"message": payload.get("commitMessage", ""), "ancestor": payload.get("ancestorHash", "")}
    request.record_effect("build", build=build["id"])
    return json_response(200, serialize_build(project_record, build))


@ROUTES.add("POST", "/v1/projects/{project}/builds/{build}/runs")
def create_run(world: World, request: Request, project: str, build: str) -> Response:
    """Add a run's report to an unsealed build."""
    build_record = require_build(require_project(world, project), build)
    payload = request.json_object()
    if build_record["lifecycle"] != "unsealed":
        raise build_validation_error("Invalid build")
    try:
        report = json.loads(payload.get("lhr", ""))  # "lhr" is the Lighthouse result
    except ValueError as error:
        raise MalformedRequestError(str(error)) from error

    scores = {category: result["score"] for category, result in report.get("categories", {}).items()}
    build_record["runs"].append({"url": payload.get("url", ""), "scores": scores})
    request.record_effect("run", build=build)
    run_id = derive_child_id(build, len(build_record["runs"]))
    return json_response(200, {"id": run_id, **payload})


@ROUTES.add("PUT", "/v1/projects/{project}/builds/{build}/lifecycle")
def seal_build(world: World, request: Request, project: str, build: str) -> Response:
    """Seal a build, which makes its statistics available."""
    build_record = require_build(require_project(world, project), build)
    if request.json() != "sealed" or not build_record["runs"]:
        raise build_validation_error("Invalid build")
    build_record["lifecycle"] = "sealed"
    request.record_effect("seal", build=build)
    return empty_response(204)


def add_sealed_build(world: World, params: dict[str, Any]) -> dict[str, object]:
    """Control action: add a sealed build for a commit, as if CI had uploaded it."""
    project = world.state("lighthouse")["projects"][params["organisation"]]
    build = _add_build(world, project, str(params["hash"]), str(params.get("branch", "main")), "sealed")
    build["runs"] = create_runs(project["address"], {**HEALTHY_SCORES, **params.get("scores", {})})
    return serialize_build(project, build)


def _add_build(world: World, project: Project, commit: str, branch: str, lifecycle: str) -> Build:
    build: Build = {
        "id": format_build_id(project["number"], len(project["builds"]) + 1),
        "hash": commit,
        "branch": branch,
        "lifecycle": lifecycle,
        "message": "",
        "author": "CI",
        "at": world.now(),
        "ancestor": "",
        "runs": [],
    }
    project["builds"].append(build)
    return build
