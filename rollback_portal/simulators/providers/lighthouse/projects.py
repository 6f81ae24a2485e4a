"""Simulated Lighthouse CI read endpoints: projects, builds, ancestors, runs and statistics."""

import json

from rollback_portal.simulators.server.messages import Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World

from .seed import Build, Project, Run, derive_child_id
from .server import (
    PLAIN_TEXT_HEADERS,
    build_not_found_error,
    require_build,
    require_project,
    serialize_build,
    serialize_project,
)

ROUTES = Routes()


@ROUTES.add("GET", "/version")
def get_version(world: World, request: Request) -> Response:
    """Return the server version as plain text."""
    return Response(200, b"0.15.1", PLAIN_TEXT_HEADERS)


@ROUTES.add("GET", "/healthz")
def get_health(world: World, request: Request) -> Response:
    return Response(200, b"healthy", PLAIN_TEXT_HEADERS)


@ROUTES.add("GET", "/v1/projects")
def list_projects(world: World, request: Request) -> Response:
    """List all projects, without their tokens."""
    return json_response(
        200, [serialize_project(project) for project in world.state("lighthouse")["projects"].values()]
    )


@ROUTES.add("GET", "/v1/projects/{project}")
def get_project(world: World, request: Request, project: str) -> Response:
    """Return a project by ID or `slug:…`."""
    return json_response(200, serialize_project(require_project(world, project)))


@ROUTES.add("GET", "/v1/projects/{project}/builds")
def list_builds(world: World, request: Request, project: str) -> Response:
    """List builds by branch, hash and lifecycle, latest first (ten by default). Empty for an unknown project."""
    projects = world.state("lighthouse")["projects"].values()
    project_record = next((candidate for candidate in projects if candidate["id"] == project), None)
    if project_record is None:
        return json_response(200, [])
    matches = project_record["builds"]
    for name in ("branch", "hash", "lifecycle"):
        if filter_value := request.query_param(name):
            matches = [build for build in matches if build.get(name) == filter_value]
    latest_first = sorted(matches, key=lambda build: build["at"], reverse=True)
    limit = request.int_query_param("limit", 10)
    return json_response(200, [serialize_build(project_record, build) for build in latest_first[:limit]])


@ROUTES.add("GET", "/v1/projects/{project}/branches")
def list_branches(world: World, request: Request, project: str) -> Response:
    """List the branches that have builds."""
    names = sorted({build["branch"] for build in require_project(world, project)["builds"]}, reverse=True)
    return json_response(200, [{"branch": name} for name in names])


@ROUTES.add("GET", "/v1/projects/{project}/builds/{build}")
def get_build(world: World, request: Request, project: str, build: str) -> Response:
    project_record = require_project(world, project)
    return json_response(200, serialize_build(project_record, require_build(project_record, build)))


@ROUTES.add("GET", "/v1/projects/{project}/builds/{build}/ancestor")
def get_ancestor(world: World, request: Request, project: str, build: str) -> Response:
    """Return the base branch build to compare with: the one with the ancestor hash, or else the previous one."""
    project_record = require_project(world, project)
    build_record = require_build(project_record, build)
    base_builds = [
        candidate
        for candidate in project_record["builds"]
        if candidate["branch"] == project_record["baseBranch"] and candidate is not build_record
    ]
    ancestor_hash = build_record["ancestor"]
    for candidate in base_builds:
        if ancestor_hash and candidate["hash"] == ancestor_hash:
            return json_response(200, serialize_build(project_record, candidate))

    earlier = [candidate for candidate in base_builds if candidate["at"] <= build_record["at"]]
    if not earlier:
        raise build_not_found_error()
    previous = max(earlier, key=lambda candidate: candidate["at"])
    return json_response(200, serialize_build(project_record, previous))


@ROUTES.add("GET", "/v1/projects/{project}/builds/{build}/runs")
def list_runs(world: World, request: Request, project: str, build: str) -> Response:
    project_record = require_project(world, project)
    build_record = require_build(project_record, build)
    return json_response(
        200,
        [_serialize_run(project_record, build_record, number, run) for number, run in enumerate(build_record["runs"])],
    )


@ROUTES.add("GET", "/v1/projects/{project}/builds/{build}/statistics")
def list_statistics(world: World, request: Request, project: str, build: str) -> Response:
    """List a build's scores by page. An unsealed build has none."""
    project_record = require_project(world, project)
    build_record = require_build(project_record, build)
    if build_record["lifecycle"] != "sealed":
        return json_response(200, [])
    use_averages = world.settings("lighthouse")["averages"]
    statistics: list[dict[str, object]] = []
    for run in build_record["runs"]:
        statistics += _build_statistics(project_record, build_record, run, use_averages)
    return json_response(200, statistics)


def _build_statistics(project: Project, build: Build, run: Run, use_averages: bool) -> list[dict[str, object]]:
    """Return a run's statistics for each category. Older servers report averages instead of medians."""
    aggregates = ("average", "min", "max") if use_averages else ("median", "min", "max")
    common_fields = {
        "projectId": project["id"],
        "buildId": build["id"],
        "url": run["url"],
        "version": 1 if use_averages else 2,
    }
    statistics: list[dict[str, object]] = []
    for category in ("performance", "accessibility", "best-practices", "seo", "pwa"):
        score = run["scores"].get(category, -1)  # -1 means “not measured”
        for aggregate in aggregates:
            statistic_id = derive_child_id(build["id"], len(statistics))
            name = f"category_{category}_{aggregate}"
            statistics.append({"id": statistic_id, **common_fields, "name": name, "value": score})
    return statistics


def _serialize_run(project: Project, build: Build, number: int, run: Run) -> dict[str, object]:
    report = {"finalUrl": run["url"], "categories": {key: {"score": value} for key, value in run["scores"].items()}}
    return {
        "id": derive_child_id(build["id"], number),
        "projectId": project["id"],
        "buildId": build["id"],
        "representative": True,
        "url": run["url"],
        "lhr": json.dumps(report),  # the Lighthouse result
    }
