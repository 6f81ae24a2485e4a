"""Pipelines with their variables, statuses of commits, deployments, freeze periods and protected branches."""

from typing import Any

from apps.providers.simulation import git
from apps.providers.simulation.messages import Request, Response, answer, empty
from apps.providers.simulation.routing import Routes
from apps.providers.simulation.world import World

from . import runs, serializers
from .access import Project, Refused, paged, project_of, stamp

ROUTES = Routes()
AT = "/api/v4/projects/{id_}"


@ROUTES.add("GET", f"{AT}/pipelines")
def index(world: World, request: Request, id_: str) -> Response:
    """Pipelines by ref, commit and source, newest first."""
    project = project_of(world, request, id_)
    found = [serializers.pipeline(world, project, run) for run in reversed(project["pipelines"])]
    wanted = ("ref", "sha", "source", "status")
    return paged(request, [one for one in found if all(request.first(key) in ("", one[key]) for key in wanted)])


@ROUTES.add("POST", f"{AT}/pipeline")
def create(world: World, request: Request, id_: str) -> Response:
    """Starts a pipeline, each time anew, with variables where the user may set them."""
    project, given = project_of(world, request, id_, "developer"), request.object()
    if not (sha := git.resolve(project, str(given.get("ref") or ""))):
        raise Refused(400, {"base": ["Reference not found"]})
    if given.get("variables") and world.settings("gitlab")["variables"] == "no_one_allowed":
        raise Refused(400, {"base": ["Insufficient permissions to set pipeline variables"]})
    run = runs.start(world, project, ref=given["ref"], sha=sha, source="api", variables=given.get("variables"))
    request.effect("pipeline", project=project["path"], id=run["id"])
    return answer(201, serializers.pipeline(world, project, run))


@ROUTES.add("GET", f"{AT}/pipelines/{{number}}")
def show(world: World, request: Request, id_: str, number: str) -> Response:
    """One pipeline."""
    project = project_of(world, request, id_)
    return answer(200, serializers.pipeline(world, project, _find(project["pipelines"], number)))


@ROUTES.add("GET", f"{AT}/pipelines/{{number}}/variables")
def variables(world: World, request: Request, id_: str, number: str) -> Response:
    """The variables that a pipeline was started with."""
    run = _find(project_of(world, request, id_)["pipelines"], number)
    return answer(200, [{"variable_type": "env_var", "raw": False, **one} for one in run["variables"]])


@ROUTES.add("GET", f"{AT}/repository/commits/{{sha}}/statuses")
def statuses(world: World, request: Request, id_: str, sha: str) -> Response:
    """The newest status of each job of a commit."""
    project = project_of(world, request, id_)
    told = [serializers.pipeline(world, project, run) for run in project["pipelines"] if run["sha"] == sha]
    about = {"description": None, "allow_failure": False, "author": serializers.USER}
    found = {
        name: {"id": one["id"], "sha": sha, "ref": one["ref"], "name": name, "status": one["status"], **about}
        for one in told
        for name in ("test", "deploy")
        if request.first("ref") in ("", one["ref"])
    }
    return paged(request, list(found.values()))


@ROUTES.add("POST", f"{AT}/jobs/{{number}}/retry")
def retry(world: World, request: Request, id_: str, number: str) -> Response:
    """Runs a job again; one that deploys makes a new deployment of the same commit."""
    project = project_of(world, request, id_, "developer")
    run = _find(project["pipelines"], str(int(number) - 50_000))
    again = runs.start(world, project, ref=run["ref"], sha=run["sha"], source="push")
    runs.deploy(world, project, again)
    request.effect("retry", project=project["path"], sha=run["sha"])
    return answer(201, serializers.job(world, project, again))


@ROUTES.add("GET", f"{AT}/deployments")
def deployments(world: World, request: Request, id_: str) -> Response:
    """Deployments by environment, in the order that is asked for."""
    project = project_of(world, request, id_)
    found = [one for one in project["deployments"] if request.first("environment") in ("", one["environment"])]
    found.sort(key=lambda one: one["id"], reverse=request.first("sort") == "desc")
    return paged(request, [serializers.deployment(world, project, one) for one in found])


@ROUTES.add("PUT", f"{AT}/deployments/{{number}}")
def report(world: World, request: Request, id_: str, number: str) -> Response:
    """Says how a deployment fares that was made over the API; of a job's own only the job can."""
    project = project_of(world, request, id_, "developer")
    one, wanted = _find(project["deployments"], number), request.object().get("status")
    if wanted not in ("running", "success", "failed", "canceled"):
        return answer(400, {"error": "status does not have a valid value"})
    if one["run"]:
        raise Refused(403)
    one["status"] = wanted
    request.effect("deployment_status", deployment=one["id"], status=wanted)
    return answer(200, serializers.deployment(world, project, one))


@ROUTES.add("GET", f"{AT}/freeze_periods")
def freezes(world: World, request: Request, id_: str) -> Response:
    """Every freeze period."""
    return paged(request, project_of(world, request, id_)["freezes"])


@ROUTES.add("POST", f"{AT}/freeze_periods")
def freeze(world: World, request: Request, id_: str) -> Response:
    """Adds a freeze period, each time a new one."""
    project, given = project_of(world, request, id_, "maintainer"), request.object()
    if missing := [name for name in ("freeze_start", "freeze_end") if not given.get(name)]:
        return answer(400, {"error": f"{missing[0]} is missing"})
    times = {"created_at": stamp(world.now()), "updated_at": stamp(world.now())}
    told = {name: given.get(name) or "UTC" for name in ("freeze_start", "freeze_end", "cron_timezone")}
    project["freezes"].append({"id": runs.number(world), **told, **times})
    request.effect("freeze", project=project["path"])
    return answer(201, project["freezes"][-1])


@ROUTES.add("DELETE", f"{AT}/freeze_periods/{{number}}")
def thaw(world: World, request: Request, id_: str, number: str) -> Response:
    """Takes a freeze period away."""
    project = project_of(world, request, id_, "maintainer")
    project["freezes"].remove(_find(project["freezes"], number))
    request.effect("lift_freeze", project=project["path"])
    return empty(204)


@ROUTES.add("GET", f"{AT}/protected_branches/{{name}}")
def protection(world: World, request: Request, id_: str, name: str) -> Response:
    """What protects a branch."""
    project = project_of(world, request, id_)
    if name not in project["protected"]:
        raise Refused(404)
    levels = [{"id": 1, "access_level": 40, "access_level_description": "Maintainers"}]
    about = {"id": 1, "name": name, "push_access_levels": levels, "merge_access_levels": levels}
    return answer(200, {**about, "allow_force_push": project["protected"][name]["force"]})


def _find(rows: list[dict[str, Any]], number: str) -> Project:
    for one in rows:
        if str(one["id"]) == number:
            return one
    raise Refused(404)
