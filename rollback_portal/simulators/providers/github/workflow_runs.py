"""Effects of a simulated push: a Vercel build, and workflow runs that progress with the clock."""

from typing import Any

from rollback_portal.simulators.server.world import World
from rollback_portal.simulators.shared.builds import revert_migration, trigger_production_build

from .access import Repository, format_timestamp
from .serializers import serialize_nested_repository, serialize_user

RUN_PHASES = ((0.1, "queued"), (1.0, "in_progress"))
Run = dict[str, Any]


def next_id(world: World) -> int:
    state = world.state("github")
    state["last_number"] += 1
    return state["last_number"]


def handle_push(world: World, repository: Repository, ref: str) -> None:
    """On a push to the default branch, trigger a build and start every workflow that listens for pushes."""
    if ref != f"heads/{repository['default_branch']}":
        return
    sha = repository["refs"][ref]
    trigger_production_build(world, repository, sha)
    for workflow in repository["workflows"]:
        if "push" in workflow["on"]:
            title = repository["commits"][sha]["message"].splitlines()[0]
            start_run(
                world, repository, workflow, branch=repository["default_branch"], sha=sha, event="push", title=title
            )


def start_run(
    world: World,
    repository: Repository,
    workflow: dict[str, Any],
    *,
    branch: str,
    sha: str,
    event: str,
    title: str,
    inputs: dict[str, object] | None = None,
) -> Run:
    """Add a run. Its conclusion is fixed now and becomes visible when it completes."""
    settings = world.settings("github")
    now = world.now()
    run = {
        "id": next_id(world),
        "workflow_id": workflow["id"],
        "run_number": len(repository["runs"]) + 1,
        "branch": branch,
        "head_sha": sha,
        "event": event,
        "title": title,
        "created": now,
        "listed": now + settings["list_delay_seconds"],  # when it appears in run lists
        "ends": now + settings["run_seconds"],
        "will": settings["run_conclusion"],  # the eventual conclusion
        "waits": settings["run_waits"],  # for a reviewer's approval
        "attempt": 1,
        "deployed": False,  # whether its effects have been applied
        "inputs": inputs or {},
    }
    repository["runs"].append(run)
    return run


def get_run_status(run: Run, now: float) -> str:
    """Return queued, waiting, in_progress or completed."""
    if run["waits"]:  # for a reviewer's approval
        return "waiting"
    duration = max(run["ends"] - run["created"], 0.001)  # avoids division by zero
    progress = (now - run["created"]) / duration
    return next((phase for phase_end, phase in RUN_PHASES if progress < phase_end), "completed")


def apply_completed_runs(world: World, repository: Repository) -> None:
    """Apply each completed run's effects once: record its deployment, or roll back a migration."""
    for run in repository["runs"]:
        workflow = next(candidate for candidate in repository["workflows"] if candidate["id"] == run["workflow_id"])
        are_effects_applied = run["deployed"]
        if are_effects_applied or get_run_status(run, world.now()) != "completed":
            continue
        run["deployed"] = True
        has_succeeded = run["will"] == "success"  # "will" is the run's predetermined conclusion
        inputs = run.get("inputs", {})
        if inputs.get("task") == "rollback" and has_succeeded:
            revert_migration(world, repository, str(inputs.get("migration")))
        if not workflow["deploys"]:  # not a deployment workflow
            continue
        new_deployment = add_deployment(world, repository, run["head_sha"], timestamp=run["ends"])
        state = "success" if has_succeeded else "failure"
        new_deployment["statuses"].append(_build_deployment_status(world, state, run["ends"]))


def add_deployment(
    world: World, repository: Repository, sha: str, *, timestamp: float, **overrides: object
) -> dict[str, Any]:
    """Add a deployment without a status."""
    deployment = {
        "id": next_id(world),
        "sha": sha,
        "at": timestamp,
        "environment": "production",
        "statuses": [],
        **overrides,
    }
    repository["deployments"].append(deployment)
    return deployment


def _build_deployment_status(world: World, state: str, timestamp: float) -> dict[str, object]:
    return {"id": next_id(world), "state": state, "description": "", "at": timestamp}


def serialize_run(world: World, repository: Repository, run: Run, repo_url: str) -> dict[str, object]:
    workflow = next(candidate for candidate in repository["workflows"] if candidate["id"] == run["workflow_id"])
    state = get_run_status(run, world.now())
    url = f"{repo_url}/actions/runs/{run['id']}"
    base_url, _, _ = repo_url.partition("/repos/")
    ends_at = max(run["ends"], run["created"])  # keeps `updated_at` from preceding `created_at`
    return {
        "id": run["id"],
        "name": workflow["name"],
        "node_id": f"WFR_{run['id']}",
        "display_title": run["title"],
        "status": state,
        "conclusion": run["will"] if state == "completed" else None,  # "will" is the predetermined conclusion
        "event": run["event"],
        "head_branch": run["branch"],
        "head_sha": run["head_sha"],
        "path": f"{workflow['path']}@{run['branch']}",
        "run_number": run["run_number"],
        "run_attempt": run["attempt"],
        "workflow_id": workflow["id"],
        "check_suite_id": run["id"],
        "created_at": format_timestamp(run["created"]),
        "run_started_at": format_timestamp(run["created"]),
        "updated_at": format_timestamp(min(world.now(), ends_at)),
        "check_suite_url": f"{repo_url}/check-suites/{run['id']}",
        "check_suite_node_id": f"CS_{run['id']}",
        "actor": serialize_user(base_url),
        "triggering_actor": serialize_user(base_url),
        "repository": serialize_nested_repository(repository, base_url),
        "head_repository": serialize_nested_repository(repository, base_url),
        "head_commit": _serialize_head_commit(repository, run),
        "previous_attempt_url": None,
        "html_url": url.replace("/repos/", "/", 1),
        "url": url,
        "jobs_url": f"{url}/jobs",
        "logs_url": f"{url}/logs",
        "cancel_url": f"{url}/cancel",
        "rerun_url": f"{url}/rerun",
        "artifacts_url": f"{url}/artifacts",
        "workflow_url": f"{repo_url}/actions/workflows/{workflow['id']}",
        "pull_requests": [],
    }


def _serialize_head_commit(repository: Repository, run: Run) -> dict[str, object]:
    head_commit = repository["commits"][run["head_sha"]]
    fields = {
        "id": run["head_sha"],
        "tree_id": head_commit["tree"],
        "message": head_commit["message"],
        "timestamp": format_timestamp(head_commit["at"]),
    }
    return {**fields, "author": head_commit["author"], "committer": head_commit["author"]}


def serialize_check_run(repository: Repository, run: Run, world: World, repo_url: str) -> dict[str, object]:
    """Serialize a run's single job as a check run."""
    run_payload = serialize_run(world, repository, run, repo_url)
    check_status = "queued" if run_payload["status"] == "waiting" else run_payload["status"]
    return {
        "id": run["id"],
        "name": run_payload["name"],
        "head_sha": run["head_sha"],
        "status": check_status,
        "conclusion": run_payload["conclusion"],
        "started_at": run_payload["created_at"],
        "completed_at": run_payload["updated_at"] if run_payload["conclusion"] else None,
        "url": f"{repo_url}/check-runs/{run['id']}",
        "html_url": run_payload["html_url"],
        "details_url": run_payload["html_url"],
        "pull_requests": [],
        "node_id": f"CR_{run['id']}",
        "external_id": "",
        "app": None,
        "check_suite": {"id": run["id"]},
        "output": {"title": None, "summary": None, "text": None, "annotations_count": 0, "annotations_url": ""},
    }
