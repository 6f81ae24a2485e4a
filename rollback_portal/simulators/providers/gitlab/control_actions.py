"""Control actions that simulate external changes in GitLab, such as a commit or a deployment."""

from typing import Any

from rollback_portal.simulators.server.world import ControlAction, World, build_join_action
from rollback_portal.simulators.shared import git

from . import merge_requests, pipelines, seed
from .access import Project


def push_commit(world: World, params: dict[str, Any]) -> dict[str, object]:
    """Push a commit: {project, branch?, message, add?, remove?}. `add` and `remove` are lists of file paths."""
    project = _get_project(world, params)
    branch = str(params.get("branch") or project["default_branch"])
    head_sha = project["refs"][f"heads/{branch}"]
    message = str(params["message"])
    files = set(git.get_changes(project, head_sha))
    files.add(message)  # each simulated commit adds a file that is named after its message
    files.update(params.get("add", ()))
    files.difference_update(params.get("remove", ()))
    tree = git.write_tree(project, sorted(files))
    sha = git.write_commit(project, tree_sha=tree, parents=[head_sha], message=message, timestamp=world.now())
    project["refs"][f"heads/{branch}"] = sha
    pipelines.on_push(world, project, branch)
    return {"sha": sha}


def create_branch(world: World, params: dict[str, object]) -> dict[str, object]:
    """Branch from the default branch, with a new commit if `message` is set: {project, branch, message?}."""
    project = _get_project(world, params)
    project["refs"][f"heads/{params['branch']}"] = project["refs"][f"heads/{project['default_branch']}"]
    return push_commit(world, params) if params.get("message") else {}


def open_merge_request(world: World, params: dict[str, object]) -> dict[str, object]:
    """Open a merge request: {project, branch, message, runs?}. With `runs`, its pipeline is still running."""
    create_branch(world, params)
    project = _get_project(world, params)
    if not params.get("runs"):
        branch_pipeline = project["pipelines"][-1]
        branch_pipeline.update(created=0, ends=1)  # backdated, so that it has already finished
    target_branch = project["default_branch"]
    merge_request = merge_requests.add_merge_request(
        world, project, str(params["branch"]), target_branch, title=str(params["message"]), description=None
    )
    return {"number": merge_request["iid"]}


def create_deployment(world: World, params: dict[str, object]) -> dict[str, object]:
    """Create a running deployment, as if through the API: {project, environment}."""
    project = _get_project(world, params)
    deployment = {
        "id": pipelines.next_id(world),
        "ref": "main",
        "sha": project["refs"]["heads/main"],
        "at": world.now(),
        "run": None,  # no pipeline
        "environment": params["environment"],
        "status": "running",
    }
    project["deployments"].append(deployment)
    return {"id": deployment["id"]}


def play_manual_job(world: World, params: dict[str, object]) -> dict[str, object]:
    """Start the manual deploy job of a commit's latest waiting pipeline: {project, sha}."""
    project = _get_project(world, params)
    waiting_pipelines = (entry for entry in project["pipelines"] if entry["waits"] and entry["sha"] == params["sha"])
    *_, pipeline = waiting_pipelines  # the latest
    pipeline.update(
        {"waits": False, "created": world.now(), "ends": world.now() + world.settings("gitlab")["run_seconds"]}
    )
    pipelines.release_build(world, project, pipeline)
    return {}


def add_freeze_period(world: World, params: dict[str, object]) -> dict[str, object]:
    """Add a freeze period: {project, freeze_start, freeze_end, cron_timezone}."""
    field_names = ("freeze_start", "freeze_end", "cron_timezone")
    project = _get_project(world, params)
    freeze_id = pipelines.next_id(world)
    fields = {name: params[name] for name in field_names}
    project["freezes"].append({"id": freeze_id, **fields})
    return {}


def protect_branch(world: World, params: dict[str, object]) -> dict[str, object]:
    """Protect a branch: {project, branch, force?}."""
    _get_project(world, params)["protected"][str(params["branch"])] = {"force": bool(params.get("force"))}
    return {}


def rename_project(world: World, params: dict[str, object]) -> dict[str, object]:
    """Change a project's path: {project, path}."""
    project = _get_project(world, params)
    world.state("gitlab")["renamed"][project["path"].lower()] = project["id"]
    project["path"] = params["path"]
    return {"id": project["id"]}


def _get_project(world: World, params: dict[str, object]) -> Project:
    return world.state("gitlab")["projects"][str(params["project"])]


CONTROL_ACTIONS: dict[str, ControlAction] = {
    "commit": push_commit,
    "branch": create_branch,
    "propose": open_merge_request,
    "deploy": create_deployment,
    "play": play_manual_job,
    "freeze": add_freeze_period,
    "protect": protect_branch,
    "rename": rename_project,
    "join": build_join_action("gitlab", seed.add_organisation),
}
