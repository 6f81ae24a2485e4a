"""Deployments: list, look at one, cancel one, build one again."""

from typing import Any

from apps.providers.simulation import builds as code
from apps.providers.simulation.messages import Request, Response, answer
from apps.providers.simulation.organisations import Release
from apps.providers.simulation.routing import Routes
from apps.providers.simulation.world import World

from . import serializers, variables
from .access import Refused, deployment_of, project_of, team_of
from .seed import new_deployment

ROUTES = Routes()


@ROUTES.add("GET", "/deployments", "/now/deployments")
def index(world: World, request: Request) -> Response:
    """The team's deployments, newest first, narrowed and paged by the query."""
    state = world.state("vercel")
    team = team_of(world, request)
    fitting = [
        serializers.listed(state, d)
        for d in sorted(state["deployments"].values(), key=lambda d: -d["created"])
        if d["team"] == team["id"] and not d["removed"] and _fits(state, request, d)
    ]
    limit = min(request.number("limit", 20), int(world.settings("vercel")["deployments_page"]))
    shown = fitting[:limit]
    more = len(fitting) > limit
    pagination = {
        "count": len(shown),
        "next": shown[-1]["created"] if more else None,
        "prev": shown[0]["created"] if shown else None,
    }
    return answer(200, {"deployments": shown, "pagination": pagination})


@ROUTES.add("GET", "/deployments/{name}", "/now/deployments/{name}", "/deployments/get")
def show(world: World, request: Request, name: str = "") -> Response:
    """One deployment by id or url."""
    deployment = deployment_of(world, request, name or request.first("url"))
    return answer(200, serializers.single(world.state("vercel"), deployment))


@ROUTES.add("GET", "/deployments/{name}/builds", "/now/deployments/{name}/builds")
def builds(world: World, request: Request, name: str) -> Response:
    """What was built; the command line shows it under `inspect`."""
    deployment_of(world, request, name)
    return answer(200, {"builds": []})


@ROUTES.add("GET", "/deployments/{name}/events")
def events(world: World, request: Request, name: str) -> Response:
    """The build log."""
    deployment = deployment_of(world, request, name)
    text = "Build failed" if deployment["state"] == "ERROR" else "Build completed"
    line = {
        "id": f"{deployment['created']}000",
        "created": deployment["created"],
        "date": deployment["created"],
        "deploymentId": deployment["id"],
        "serial": f"{deployment['created']}000",
        "type": "stdout",
        "text": text,
        "info": {"type": "build", "name": f"bld_{deployment['id'].removeprefix('dpl_')}", "entrypoint": "."},
    }
    return answer(200, [line])


@ROUTES.add("PATCH", "/deployments/{name}/cancel")
def cancel(world: World, request: Request, name: str) -> Response:
    """Stops a build; one that has ended is refused with 400."""
    deployment = deployment_of(world, request, name)
    if deployment["state"] in ("READY", "ERROR", "CANCELED"):
        raise Refused(400, "bad_request", f"The deployment has already ended: {deployment['state']}.")
    deployment["state"] = "CANCELED"
    request.effect("cancel_deployment", deployment=deployment["id"])
    return answer(200, serializers.single(world.state("vercel"), deployment))


@ROUTES.add("DELETE", "/deployments/{name}", "/now/deployments/{name}")
def delete(world: World, request: Request, name: str) -> Response:
    """Removes a deployment; it is 410 from then on."""
    deployment = deployment_of(world, request, name)
    deployment["removed"] = True
    request.effect("delete_deployment", deployment=deployment["id"])
    return answer(200, {"uid": deployment["id"], "state": "DELETED"})


@ROUTES.add("POST", "/deployments")
def create(world: World, request: Request) -> Response:
    """Builds an earlier deployment again, as `redeploy` and the promotion of a preview do, or the top of a branch."""
    body = request.object()
    state = world.state("vercel")
    if body.get("gitSource"):
        project, source = _of_branch(world, request, body)
    else:
        source = deployment_of(world, request, str(body.get("deploymentId", "")))
        project = project_of(world, request, source["project"])
    number = len(state["deployments"])
    again = Release(
        source["version"], f"dpl_Again{number:03d}", source["commit"], source["author"], 0, source["message"],
        source["broken"], "STAGED",
    )  # fmt: skip
    created = new_deployment(project, again, world.now_ms(), ready="QUEUED")
    wait = int(float(world.settings("vercel")["build_seconds"]) * 1000)
    created.update(target=body.get("target"), substate=None, ready_at=world.now_ms() + wait)
    created["meta"] = {str(key): str(value) for key, value in (body.get("meta") or {}).items()}
    created["stays_staged"] = body.get("autoAssignCustomDomains") is False
    original = world.settings("vercel")["redeploy_env"] == "original" and "env" in source
    created["env"] = dict(source["env"]) if original else variables.now(project, created["target"])
    state["deployments"][created["id"]] = created
    request.effect("create_deployment", deployment=created["id"], source=source.get("id", source["commit"]))
    return answer(200, serializers.single(state, created))


def _of_branch(world: World, request: Request, body: dict[str, Any]) -> tuple[dict[str, Any], dict[str, Any]]:
    project, git = project_of(world, request, str(body.get("project") or body.get("name"))), body["gitSource"]
    found = code.commit_of(world, project, str(git.get("ref")))
    if git.get("type") != "github" or not git.get("repoId") or found is None:
        raise Refused(400, "incorrect_git_source_info", "The provided GitHub repository or its ref can't be found.")
    return project, code.built(world, project, *found)


def _fits(state: dict[str, Any], request: Request, deployment: dict[str, Any]) -> bool:
    project = state["projects"][deployment["project"]]
    named = request.first("projectId") or request.first("app")
    wanted_ids = [part for part in request.first("projectIds").split(",") if part]
    target = request.first("target")
    states = [part for part in request.first("state").split(",") if part]
    candidate = request.first("rollbackCandidate")
    until, since = request.number("until", 0), request.number("since", 0)
    return (
        named in ("", project["id"], project["name"])
        and (not wanted_ids or project["id"] in wanted_ids)
        and (not target or (deployment["target"] or "preview") == target)
        and (not states or deployment["state"] in states)
        and (not candidate or serializers.is_candidate(project, deployment) == (candidate == "true"))
        and request.first("sha") in ("", deployment["commit"])
        and all(deployment["meta"].get(key) == value for key, value in _wanted_meta(request))
        and (not until or deployment["created"] < until)
        and deployment["created"] >= since
    )


def _wanted_meta(request: Request) -> list[tuple[str, str]]:
    """What the query wants of the meta data: `meta-<key>=<value>`."""
    return [(name[5:], values[0]) for name, values in request.query.items() if name.startswith("meta-")]
