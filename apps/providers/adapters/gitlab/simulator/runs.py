"""Pipelines and the deployments that they make: they begin with a push or an order, and go on with the clock."""

from typing import Any

from apps.providers.simulation.builds import build_pushed
from apps.providers.simulation.world import World

from .access import Project


def number(world: World) -> int:
    """A number that was not given before."""
    state = world.state("gitlab")
    state["last_number"] += 1
    given: int = state["last_number"]
    return given


def start(
    world: World, project: Project, *, ref: str, sha: str, source: str, variables: list[Any] | None = None
) -> dict[str, Any]:
    """Adds a pipeline; how it ends is decided now, and seen when its time is over."""
    habits, now = world.settings("gitlab"), world.now()
    times = {"created": now, "ends": now + habits["run_seconds"], "waits": habits["run_waits"]}
    about = {"id": number(world), "iid": len(project["pipelines"]) + 1, "ref": ref, "sha": sha, "source": source}
    run = {**about, **times, "will": habits["run_status"], "variables": variables or []}
    project["pipelines"].append(run)
    return run


def pushed(world: World, project: Project, branch: str) -> None:
    """Starts the pipeline of a push; that of the default branch deploys."""
    run = start(world, project, ref=branch, sha=project["refs"][f"heads/{branch}"], source="push")
    if branch == project["default_branch"]:
        deploy(world, project, run)


def deploy(world: World, project: Project, run: dict[str, Any]) -> None:
    """Adds the deployment that a pipeline makes; what its job builds is served to visitors when it is ready."""
    about = {"id": number(world), "ref": run["ref"], "sha": run["sha"], "at": world.now(), "run": run["id"]}
    project["deployments"].append({**about, "environment": "production", "status": ""})
    if run["will"] == "success":
        build_pushed(world, project, run["sha"])
