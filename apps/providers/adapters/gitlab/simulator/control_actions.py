"""What happens at GitLab by other hands: a commit, a merge request, a deployment, a new customer."""

from collections.abc import Callable
from typing import Any

from apps.providers.simulation import git
from apps.providers.simulation.organisations import ordered
from apps.providers.simulation.world import World

from . import requests, runs, seed

Order = dict[str, Any]


def commit(world: World, order: Order) -> Order:
    """Somebody pushes a commit: {project, branch?, message}."""
    project = _project(world, order)
    branch = str(order.get("branch") or project["default_branch"])
    top, message = project["refs"][f"heads/{branch}"], str(order["message"])
    tree = git.tree(project, sorted({*git.changes_of(project, top), message}))
    sha = git.commit(project, tree_sha=tree, parents=[top], message=message, at=world.now())
    project["refs"][f"heads/{branch}"] = sha
    runs.pushed(world, project, branch)
    return {"sha": sha}


def branch(world: World, order: Order) -> Order:
    """Somebody makes a branch where production's is, or with a commit of its own: {project, branch, message?}."""
    project = _project(world, order)
    project["refs"][f"heads/{order['branch']}"] = project["refs"][f"heads/{project['default_branch']}"]
    return commit(world, order) if order.get("message") else {}


def propose(world: World, order: Order) -> Order:
    """Somebody opens a merge request from a branch whose pipeline has passed: {project, branch, message}."""
    branch(world, order)
    project = _project(world, order)
    if not order.get("runs"):
        project["pipelines"][-1].update(created=0, ends=1)
    target = project["default_branch"]
    made = requests.open_request(world, project, str(order["branch"]), target, str(order["message"]), None)
    return {"number": made["iid"]}


def deploy(world: World, order: Order) -> Order:
    """Somebody tells of a deployment over the API: {project, environment}."""
    project = _project(world, order)
    about = {"id": runs.number(world), "ref": "main", "sha": project["refs"]["heads/main"], "at": world.now()}
    project["deployments"].append({**about, "run": None, "environment": order["environment"], "status": "running"})
    return {"id": about["id"]}


def freeze(world: World, order: Order) -> Order:
    """Somebody adds a freeze period: {project, freeze_start, freeze_end, cron_timezone}."""
    names = ("freeze_start", "freeze_end", "cron_timezone")
    _project(world, order)["freezes"].append({"id": runs.number(world), **{name: order[name] for name in names}})
    return {}


def protect(world: World, order: Order) -> Order:
    """Somebody protects a branch: {project, branch, force?}."""
    _project(world, order)["protected"][str(order["branch"])] = {"force": bool(order.get("force"))}
    return {}


def rename(world: World, order: Order) -> Order:
    """Somebody gives a project another path: {project, path}."""
    project = _project(world, order)
    world.state("gitlab")["renamed"][project["path"].lower()] = project["id"]
    project["path"] = order["path"]
    return {"id": project["id"]}


def join(world: World, order: Order) -> Order:
    """A new customer with a project of its own."""
    organisation = ordered(order)
    seed.add(world.state("gitlab"), organisation, world.now())
    return seed.described(world.state("gitlab"), organisation)


def _project(world: World, order: Order) -> Order:
    found: Order = world.state("gitlab")["projects"][str(order["project"])]
    return found


DEEDS: dict[str, Callable[[World, Order], Any]] = {
    "commit": commit,
    "branch": branch,
    "propose": propose,
    "deploy": deploy,
    "freeze": freeze,
    "protect": protect,
    "rename": rename,
    "join": join,
}
