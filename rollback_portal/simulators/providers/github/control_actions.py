"""Control actions that simulate changes made on GitHub by other people."""

from typing import Any

from rollback_portal.simulators.server.messages import Request
from rollback_portal.simulators.server.world import ControlAction, World, build_join_action

from . import history, issues, pulls, seed, workflow_runs


def push_commit(world: World, params: dict[str, object]) -> dict[str, object]:
    """Push a commit: {repository, branch?, message}."""
    repository = world.state("github")["repositories"][str(params["repository"]).lower()]
    branch = params.get("branch") or repository["default_branch"]
    ref = f"heads/{branch}"
    parent_sha = repository["refs"][ref]
    message = str(params["message"])
    changes = {*history.get_changes(repository, parent_sha), message}  # a simulated tree is a set of named changes
    tree = history.write_tree(repository, sorted(changes))
    sha = history.write_commit(repository, tree_sha=tree, parents=[parent_sha], message=message, timestamp=world.now())
    repository["refs"][ref] = sha
    workflow_runs.handle_push(world, repository, ref)
    return {"sha": sha}


def create_branch(world: World, params: dict[str, object]) -> dict[str, object]:
    """Branch off the default branch, optionally with one commit: {repository, branch, message?}."""
    repository = world.state("github")["repositories"][str(params["repository"]).lower()]
    repository["refs"][f"heads/{params['branch']}"] = repository["refs"][f"heads/{repository['default_branch']}"]
    return push_commit(world, params) if params.get("message") else {}


def open_pull_request(world: World, params: dict[str, Any]) -> dict[str, object]:
    """Open a pull request from a new branch with one commit: {repository, branch, message, body?}."""
    create_branch(world, params)
    repository = world.state("github")["repositories"][str(params["repository"]).lower()]
    dummy_request = Request("POST", "", {}, {}, b"")  # `add_pull` expects a request, but a control action has none
    base = repository["default_branch"]
    pull = pulls.add_pull(
        world, dummy_request, repository, str(params["branch"]), base, params["message"], params.get("body")
    )
    return {"number": pull["number"]}


def freeze_default_branch(world: World, params: dict[str, object]) -> dict[str, object]:
    """Create a ruleset that blocks all updates of the default branch: {repository, name}."""
    repository = world.state("github")["repositories"][str(params["repository"]).lower()]
    ruleset = {
        "id": workflow_runs.next_id(world),
        "name": params["name"],
        "target": "branch",
        "enforcement": "active",
        "conditions": {"ref_name": {"include": ["~DEFAULT_BRANCH"], "exclude": []}},
        "bypass_actors": [],
        "rules": [{"type": "update"}],
        "at": world.now(),
    }
    repository["rulesets"].append(ruleset)
    return {"id": ruleset["id"]}


def close_issue(world: World, params: dict[str, object]) -> dict[str, object]:
    """Close an issue: {repository, number, reason?}."""
    repository = world.state("github")["repositories"][str(params["repository"]).lower()]
    issue = issues.get_issue_or_404(repository, str(params["number"]))
    issues.close(issue, str(params.get("reason") or "completed"), world.now())
    return {"state": issue["state"]}


def protect_branch(world: World, params: dict[str, object]) -> dict[str, bool]:
    """Add classic branch protection: {repository, branch, force?, locked?, linear?}."""
    repository = world.state("github")["repositories"][str(params["repository"]).lower()]
    protection = {name: bool(params.get(name)) for name in ("force", "locked", "linear")}
    repository["protections"][str(params["branch"])] = protection
    return protection


def rename_repository(world: World, params: dict[str, Any]) -> dict[str, object]:
    """Rename a repository: {repository, name}, both as owner/name."""
    state = world.state("github")
    old_name = str(params["repository"]).lower()
    repository = state["repositories"].pop(old_name)
    _, _, short_name = params["name"].rpartition("/")
    repository.update(full_name=params["name"], name=short_name)
    state["repositories"][params["name"].lower()] = repository
    state["renamed"][old_name] = repository["id"]
    return {"id": repository["id"]}


def upgrade_plan(world: World, params: dict[str, Any]) -> dict[str, Any]:
    """Move to the Team plan, which has rulesets in private repositories."""
    settings = {"plan": "team"}
    world.settings("github").update(settings)
    return settings


CONTROL_ACTIONS: dict[str, ControlAction] = {
    "upgrade": upgrade_plan,
    "commit": push_commit,
    "branch": create_branch,
    "propose": open_pull_request,
    "freeze": freeze_default_branch,
    "close": close_issue,
    "protect": protect_branch,
    "rename": rename_repository,
    "join": build_join_action("github", seed.add_organisation),
}
