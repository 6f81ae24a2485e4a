"""GitLab API representations of commits, branches, merge requests, pipelines and deployments."""

from typing import Any

from apps.providers.simulation import git
from apps.providers.simulation.world import World

from .access import Pipeline, Project, format_timestamp

USER = {"id": 7, "username": "rollback-portal", "name": "Rollback Portal", "state": "active", "avatar_url": None}
STATUS_BY_PROGRESS = ((0.1, "pending"), (1.0, "running"))
DEPLOYMENT_STATUSES = {"pending": "created", "manual": "blocked"}  # by pipeline status


def serialize_commit(project: Project, sha: str) -> dict[str, object]:
    commit = project["commits"][sha]
    author, timestamp = commit["author"], format_timestamp(commit["at"])
    identity_fields = {
        f"{role}_{field}": author[field] for role in ("author", "committer") for field in ("name", "email")
    }
    return {
        "id": sha,
        "short_id": sha[:8],
        "title": commit["message"].splitlines()[0],
        "message": commit["message"],
        "parent_ids": commit["parents"],
        "created_at": timestamp,
        "authored_date": timestamp,
        "committed_date": timestamp,
        **identity_fields,
        "web_url": f"{project['web_url']}/-/commit/{sha}",
    }


def serialize_branch(world: World, project: Project, name: str) -> dict[str, object]:
    """Serialize a branch with its head commit and the permissions of the token's user."""
    protection = project["protected"].get(name)
    can_push = protection is None or world.settings("gitlab")["role"] == "maintainer"
    return {
        "name": name,
        "commit": serialize_commit(project, project["refs"][f"heads/{name}"]),
        "merged": False,
        "protected": protection is not None,
        "developers_can_push": False,
        "developers_can_merge": False,
        "can_push": can_push,
        "default": name == project["default_branch"],
        "web_url": f"{project['web_url']}/-/tree/{name}",
    }


def get_pipeline_status(pipeline: Pipeline, now: float) -> str:
    """Return the pipeline's status at `now`: manual, pending, running, or its final status."""
    if pipeline["waits"]:
        return "manual"
    progress = (now - pipeline["created"]) / max(pipeline["ends"] - pipeline["created"], 0.001)
    return next((status for threshold, status in STATUS_BY_PROGRESS if progress < threshold), pipeline["will"])


def serialize_pipeline(world: World, project: Project, pipeline: Pipeline) -> dict[str, object]:
    return {
        "id": pipeline["id"],
        "iid": pipeline["iid"],
        "project_id": project["id"],
        "sha": pipeline["sha"],
        "ref": pipeline["ref"],
        "status": get_pipeline_status(pipeline, world.now()),
        "source": pipeline["source"],
        "created_at": format_timestamp(pipeline["created"]),
        "updated_at": format_timestamp(min(world.now(), pipeline["ends"])),
        "web_url": f"{project['web_url']}/-/pipelines/{pipeline['id']}",
    }


def serialize_merge_request(
    world: World, project: Project, merge_request: dict[str, Any], *, detailed: bool = False
) -> dict[str, Any]:
    """Serialize a merge request. Only the detailed form includes its pipeline and merge error."""
    head_sha = (
        project["refs"].get(f"heads/{merge_request['source']}", merge_request["sha"])
        if merge_request["state"] == "opened"
        else merge_request["sha"]
    )
    number, pipeline_id = merge_request["iid"], merge_request.get("run")
    pipeline = next((candidate for candidate in project["pipelines"] if candidate["id"] == pipeline_id), None)
    payload = {
        "id": project["id"] * 1000 + number,
        "iid": number,
        "project_id": project["id"],
        "title": merge_request["title"],
        "description": merge_request["description"],
        "state": merge_request["state"],
        "created_at": format_timestamp(merge_request["created"]),
        "updated_at": format_timestamp(merge_request["merged"] or merge_request["created"]),
        "merged_at": format_timestamp(merge_request["merged"]),
        "source_branch": merge_request["source"],
        "target_branch": merge_request["target"],
        "author": {**USER, "name": merge_request.get("author", USER["name"])},
        "sha": head_sha,
        "merge_commit_sha": merge_request["merge_commit_sha"],
        "squash_commit_sha": None,
        "draft": merge_request["title"].startswith("Draft:"),
        "merge_when_pipeline_succeeds": merge_request["waits"],
        "detailed_merge_status": get_merge_status(
            world, merge_request, pipeline and get_pipeline_status(pipeline, world.now())
        ),
        "references": {"short": f"!{number}", "relative": f"!{number}", "full": f"{project['path']}!{number}"},
        "web_url": f"{project['web_url']}/-/merge_requests/{number}",
    }
    return (
        {**payload, "merge_error": None, "head_pipeline": pipeline and serialize_pipeline(world, project, pipeline)}
        if detailed
        else payload
    )


def get_merge_status(world: World, merge_request: dict[str, Any], pipeline_status: str | None) -> str:
    """Return the `detailed_merge_status` of a merge request."""
    if merge_request["state"] != "opened":
        return "not_open"
    if merge_request["title"].startswith("Draft:"):
        return "draft_status"
    if world.settings("gitlab")["approvals"]:
        return "not_approved"
    if pipeline_status in ("pending", "running"):
        return "ci_still_running"
    return "ci_must_pass" if pipeline_status in ("failed", "canceled") else "mergeable"


def serialize_deployment(world: World, project: Project, deployment: dict[str, Any]) -> dict[str, object]:
    """Serialize a deployment with its job. A deployment created through the API has no job."""
    pipeline = next((candidate for candidate in project["pipelines"] if candidate["id"] == deployment["run"]), None)
    if pipeline:
        pipeline_status = get_pipeline_status(pipeline, world.now())
        status = DEPLOYMENT_STATUSES.get(pipeline_status, pipeline_status)
    else:
        status = deployment["status"]
    payload = {
        "id": deployment["id"],
        "iid": deployment["id"],
        "ref": deployment["ref"],
        "sha": deployment["sha"],
        "created_at": format_timestamp(deployment["at"]),
        "updated_at": format_timestamp(deployment["at"]),
        "status": status,
        "user": USER,
        "environment": {
            "id": 1,
            "name": deployment["environment"],
            "slug": deployment["environment"],
            "external_url": None,
        },
    }
    return {**payload, "deployable": serialize_job(world, project, pipeline) if pipeline else None}


def serialize_job(world: World, project: Project, pipeline: Pipeline) -> dict[str, object]:
    """Serialize the deploy job of a pipeline. A retry is stored as a pipeline, but belongs to the original one."""
    pipeline_payload = serialize_pipeline(world, project, pipeline)
    shared_fields = {name: pipeline_payload[name] for name in ("status", "ref", "created_at")}
    job_fields = {
        "id": pipeline["id"] + 50_000,
        "name": "deploy",
        "stage": "deploy",
        "tag": False,
        "allow_failure": False,
    }
    url = f"{project['web_url']}/-/jobs/{pipeline['id'] + 50_000}"
    return {
        **job_fields,
        **shared_fields,
        "commit": serialize_commit(project, pipeline["sha"]),
        "pipeline": {**pipeline_payload, "id": pipeline.get("retry_of", pipeline["id"])},
        "web_url": url,
    }


def get_file_mode(path: str, files: set[str]) -> str:
    """Return the file's git mode, or "0" if it does not exist."""
    return "100644" if path in files else "0"


def serialize_diffs(project: Project, old_sha: str, new_sha: str) -> list[dict[str, object]]:
    """Return the diff between two commits. Simulated files have no content, so they are only added or deleted."""
    old_files, new_files = git.get_changes(project, old_sha), git.get_changes(project, new_sha)
    return [
        {
            "old_path": path,
            "new_path": path,
            "a_mode": get_file_mode(path, old_files),
            "b_mode": get_file_mode(path, new_files),
            "new_file": path not in old_files,
            "renamed_file": False,
            "deleted_file": path not in new_files,
            "diff": "",
        }
        for path in sorted(old_files ^ new_files)
    ]
