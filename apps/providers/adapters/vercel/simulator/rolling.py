"""Rolling releases: how far one is, its next stage, its end."""

from typing import Any

from apps.providers.simulation import traffic
from apps.providers.simulation.messages import Request, Response, answer
from apps.providers.simulation.routing import Routes
from apps.providers.simulation.world import World

from . import moves
from .access import Refused, deployment_of, project_of

ROUTES = Routes()
AT = "/projects/{name}/rolling-release"
LAST = 100


@ROUTES.add("GET", AT)
def show(world: World, request: Request, name: str) -> Response:
    """The one that is under way, if the query does not ask for others."""
    record = project_of(world, request, name)
    return answer(200, {"rollingRelease": under_way(world, record) if _asks_for_it(request) else None})


@ROUTES.add("GET", f"{AT}/config")
def config(world: World, request: Request, name: str) -> Response:
    """The stages of the project's releases."""
    project_of(world, request, name)
    stages = world.settings("vercel")["release_stages"]
    return answer(200, {"rollingRelease": {"target": "production", "stages": _stages(stages)} if stages else None})


@ROUTES.add("POST", f"{AT}/approve-stage")
def approve(world: World, request: Request, name: str) -> Response:
    """Begins the next stage of the release that is named."""
    record, active, body = _named(world, request, name, {"activeStageIndex", "nextStageIndex", "canaryDeploymentId"})
    following = under_way(world, record)["nextStage"]
    if following is None or body.get("nextStageIndex") != following["index"]:
        raise Refused(400, "bad_request", "The next stage is another one.")
    active["percent"] = following["targetPercentage"]
    request.effect("approve_stage", project=record["id"], percent=active["percent"])
    return answer(200, {"rollingRelease": under_way(world, record)})


@ROUTES.add("POST", f"{AT}/complete")
def complete(world: World, request: Request, name: str) -> Response:
    """Gives everybody the new deployment."""
    record, active, _ = _named(world, request, name, {"canaryDeploymentId"})
    told = {**under_way(world, record), "state": "COMPLETE"}
    world.settings("vercel")["rolling_release"] = False
    moves.begin(world, request, record, deployment_of(world, request, active["deployment"]), "promote")
    return answer(200, {"rollingRelease": told})


def under_way(world: World, record: dict[str, Any]) -> Any:
    """The release that is under way, or None. One that was only switched on has no deployments to name."""
    active = world.settings("vercel")["rolling_release"]
    if not active:
        return None
    body: dict[str, Any] = {"state": "ACTIVE", "substate": None, "queuedDeploymentId": None}
    body["advancementType"] = "manual-approval"
    body |= {"startedAt": world.now_ms(), "updatedAt": world.now_ms()}
    if not isinstance(active, dict):
        return body
    stages = _stages(world.settings("vercel")["release_stages"] or [active["percent"]])
    now = next((one for one in stages if one["targetPercentage"] >= active["percent"]), stages[-1])
    after = next((one for one in stages if one["targetPercentage"] > active["percent"]), None)
    deployments = world.state("vercel")["deployments"]
    return {
        **body, "stages": stages, "activeStage": {**now, "targetPercentage": active["percent"]}, "nextStage": after,
        "currentDeployment": _short(deployments, traffic.current(record)),
        "canaryDeployment": _short(deployments, active["deployment"]),
    }  # fmt: skip


def _stages(shares: list[float]) -> list[dict[str, Any]]:
    whole = [*shares, LAST] if shares[-1] != LAST else shares
    return [
        {"index": at, "isFinalStage": share == LAST, "targetPercentage": share, "requireApproval": True,
         "duration": None}
        for at, share in enumerate(whole)
    ]  # fmt: skip


def _short(deployments: dict[str, Any], key: str | None) -> dict[str, Any] | None:
    found = deployments.get(key or "")
    names = {"id": key, "name": "", "url": "", "target": "production", "createdAt": 0, "readyState": "READY"}
    return {**names, **{name: found[name] for name in ("name", "url")}} if found else names if key else None


def _named(world: World, request: Request, name: str, fields: set[str]) -> tuple[dict[str, Any], Any, dict[str, Any]]:
    """The project, its release and the body, which has to name the release by its deployment."""
    record, body, active = (
        project_of(world, request, name),
        request.object(),
        world.settings("vercel")["rolling_release"],
    )
    if odd := set(body) - fields:
        raise Refused(400, "bad_request", f"Invalid request: should NOT have additional property `{min(odd)}`.")
    if not isinstance(active, dict) or body.get("canaryDeploymentId") != active["deployment"]:
        raise Refused(404, "not_found", "No rolling release of this deployment is under way.")
    return record, active, body


def _asks_for_it(request: Request) -> bool:
    if (state := request.first("state", "ACTIVE")) not in ("ACTIVE", "COMPLETE", "ABORTED"):
        raise Refused(400, "bad_request", "Invalid request: `state` should be equal to one of the allowed values.")
    return state == "ACTIVE"
