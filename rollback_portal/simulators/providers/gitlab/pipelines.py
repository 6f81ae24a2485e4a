"""Simulated pipelines and their deployments, started by a push or API call and driven by the clock."""

from collections.abc import Sequence

from rollback_portal.simulators.server.world import World
from rollback_portal.simulators.shared.builds import trigger_production_build

from .access import Pipeline, Project


def next_id(world: World) -> int:
    state = world.state("gitlab")
    state["last_number"] += 1
    return state["last_number"]


def start_pipeline(
    world: World, project: Project, *, ref: str, sha: str, source: str, variables: Sequence[object] | None = None
) -> Pipeline:
    """Add a pipeline. Its final status is fixed now and becomes visible after `run_seconds`."""
    settings = world.settings("gitlab")
    now = world.now()
    pipeline: Pipeline = {
        "id": next_id(world),
        "iid": len(project["pipelines"]) + 1,
        "ref": ref,
        "sha": sha,
        "source": source,
        "created": now,
        "ends": now + settings["run_seconds"],
        "waits": settings["run_waits"],  # for a manual job
        "will": settings["run_status"],  # the final status
        "variables": variables or [],
    }
    project["pipelines"].append(pipeline)
    return pipeline


def on_push(world: World, project: Project, branch: str) -> None:
    """Start the pipeline for a push, and deploy if the push was to the default branch."""
    pipeline = start_pipeline(world, project, ref=branch, sha=project["refs"][f"heads/{branch}"], source="push")
    if branch == project["default_branch"]:
        create_deployment(world, project, pipeline)


def create_deployment(world: World, project: Project, pipeline: Pipeline) -> None:
    """Record a pipeline's deployment. Like GitLab, do so before its job starts, even if the job is manual."""
    deployment = {
        "id": next_id(world),
        "ref": pipeline["ref"],
        "sha": pipeline["sha"],
        "at": world.now(),
        "run": pipeline["id"],  # the pipeline that deploys it
        "environment": "production",
        "status": "",  # derived from the pipeline
    }
    project["deployments"].append(deployment)
    release_build(world, project, pipeline)  # updates the simulated site, unless the job is waiting or will fail


def release_build(world: World, project: Project, pipeline: Pipeline) -> None:
    """Make a pipeline's build go live when it is ready, if its job has started and will succeed."""
    if pipeline["will"] == "success" and not pipeline["waits"]:
        trigger_production_build(world, project, pipeline["sha"])
