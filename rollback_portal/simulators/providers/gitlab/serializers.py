"""GitLab API representations of commits, branches, merge requests, pipelines and deployments."""

from typing import Any

from rollback_portal.simulators.server.world import World
from rollback_portal.simulators.shared import git

from .access import Pipeline, Project, format_timestamp

USER = {"id": 7, "username": "rollback-portal", "name": "Rollback Portal", "state": "active", "avatar_url": None}
STATUS_BY_PROGRESS = ((0.1, "pending"), (1.0, "running"))
DEPLOYMENT_STATUSES = {"pending": "created", "manual": "blocked"}  # by pipeline status
JOB_ID_OFFSET = 50_000  # a job's ID is its pipeline's ID plus this offset


def serialize_commit(project: Project, sha: str) -> dict[str, object]:
    commit = project["commits"][sha]
    author = commit["author"]
    timestamp = format_timestamp(commit["at"])
    return {
        "id": sha,
        "short_id": sha[:8],
        "title": commit["message"].splitlines()[0],
        "message": commit["message"],
        "parent_ids": commit["parents"],
        "created_at": timestamp,
        "authored_date": timestamp,
        "committed_date": timestamp,
        "author_name": author["name"],
        "author_email": author["email"],
        "committer_name": author["name"],
        "committer_email": author["email"],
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
    if pipeline["waits"]:  # for a user to start a job
        return "manual"
    duration = max(pipeline["ends"] - pipeline["created"], 0.001)  # avoids division by zero
    progress = (now - pipeline["created"]) / duration
    for threshold, status in STATUS_BY_PROGRESS:
        if progress < threshold:
            return status
    return pipeline["will"]  # the predetermined final status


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
    head_sha = merge_request["sha"]
    if merge_request["state"] == "opened":  # an open merge request follows its source branch
        head_sha = project["refs"].get(f"heads/{merge_request['source']}", head_sha)
    number = merge_request["iid"]
    pipeline = _find_pipeline(project, pipeline_id=merge_request.get("run"))
    pipeline_status = get_pipeline_status(pipeline, world.now()) if pipeline else None

    payload = {
        "id": project["id"] * 1000 + number,  # unique across projects
        "iid": number,
        "project_id": project["id"],
        "title": merge_request["title"],
        "description": merge_request["description"],
        "state": merge_request["state"],
        "created_at": format_timestamp(merge_request["created"]),
        "updated_at": format_timestamp(merge_request["merged"] or merge_request["created"]),
        "merged_at": format_timestamp(merge_request["merged"]),
        "source_project_id": project["id"],
        "target_project_id": project["id"],
        "source_branch": merge_request["source"],
        "target_branch": merge_request["target"],
        "author": {**USER, "name": merge_request.get("author", USER["name"])},
        "sha": head_sha,
        "merge_commit_sha": merge_request["merge_commit_sha"],
        "squash_commit_sha": None,
        "draft": merge_request["title"].startswith("Draft:"),
        "merge_when_pipeline_succeeds": merge_request["waits"],
        "detailed_merge_status": get_merge_status(world, merge_request, pipeline_status),
        "references": {"short": f"!{number}", "relative": f"!{number}", "full": f"{project['path']}!{number}"},
        "web_url": f"{project['web_url']}/-/merge_requests/{number}",
    }
    if detailed:
        payload["merge_error"] = None
        payload["head_pipeline"] = serialize_pipeline(world, project, pipeline) if pipeline else None
    return payload


def _find_pipeline(project: Project, pipeline_id: int | None) -> Pipeline | None:
    return next((pipeline for pipeline in project["pipelines"] if pipeline["id"] == pipeline_id), None)


def get_merge_status(world: World, merge_request: dict[str, Any], pipeline_status: str | None) -> str:
    """Return the `detailed_merge_status` of a merge request."""
    if merge_request["state"] != "opened":
        return "not_open"
    if merge_request["title"].startswith("Draft:"):
        return "draft_status"
    if world.settings("gitlab")["approvals"]:  # approvals are required, and the simulator never grants them
        return "not_approved"
    if pipeline_status in ("pending", "running"):
        return "ci_still_running"
    return "ci_must_pass" if pipeline_status in ("failed", "canceled") else "mergeable"


def serialize_deployment(world: World, project: Project, deployment: dict[str, Any]) -> dict[str, object]:
    """Serialize a deployment with its job. A deployment created through the API has no job."""
    pipeline = _find_pipeline(project, pipeline_id=deployment["run"])
    if pipeline:
        pipeline_status = get_pipeline_status(pipeline, world.now())
        status = DEPLOYMENT_STATUSES.get(pipeline_status, pipeline_status)
    else:
        status = deployment["status"]
    return {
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
        "deployable": serialize_job(world, project, pipeline) if pipeline else None,
    }


def serialize_job(world: World, project: Project, pipeline: Pipeline) -> dict[str, object]:
    """Serialize a pipeline's only job, whose ID is derived from the pipeline's.

    The simulator stores a retried job as a new pipeline, but reports it under the original one, as GitLab does.
    """
    pipeline_payload = serialize_pipeline(world, project, pipeline)
    job_id = pipeline["id"] + JOB_ID_OFFSET
    original_pipeline_id = pipeline.get("retry_of", pipeline["id"])
    return {
        "id": job_id,
        "name": "deploy",
        "stage": "deploy",
        "tag": False,
        "allow_failure": False,
        "status": pipeline_payload["status"],
        "ref": pipeline_payload["ref"],
        "created_at": pipeline_payload["created_at"],
        "commit": serialize_commit(project, pipeline["sha"]),
        "pipeline": {**pipeline_payload, "id": original_pipeline_id},
        "web_url": f"{project['web_url']}/-/jobs/{job_id}",
    }


def get_file_mode(path: str, files: set[str]) -> str:
    """Return the file's git mode, or "0" if it does not exist."""
    return "100644" if path in files else "0"


def serialize_diffs(project: Project, old_sha: str, new_sha: str) -> list[dict[str, object]]:
    """Return the diff between two commits. Simulated files have no content, so they are only added or deleted."""
    old_files = git.get_changes(project, old_sha)  # every file path in the commit's tree
    new_files = git.get_changes(project, new_sha)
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
        for path in sorted(old_files.symmetric_difference(new_files))
    ]
