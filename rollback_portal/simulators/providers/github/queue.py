"""Simulated merge queue: pull requests are merged in the background or removed."""

from typing import Any

from rollback_portal.simulators.server.messages import Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World

from . import pulls
from .access import GitHubApiError, require_repository

ROUTES = Routes()
MERGE_ASYNC_PATH = "/repos/{owner}/{repo}/pulls/{number}/merge-async"
ALLOWED_FIELDS = {"commit_title", "commit_message", "sha", "merge_method", "merge_action", "bypass_rules"}
Pull = dict[str, Any]


@ROUTES.add("PUT", MERGE_ASYNC_PATH)
def enqueue_pull(world: World, request: Request, owner: str, repo: str, number: str) -> Response:
    """Add a pull request to the merge queue. Only the pull request's state is checked, not the branch rules."""
    repository = require_repository(world, request, owner, repo, "write")
    pull = pulls.get_pull_or_404(repository, number)
    body = request.json_object()
    if unknown_fields := set(body) - ALLOWED_FIELDS:
        raise GitHubApiError(422, f"Invalid request. No subschema matched: {', '.join(sorted(unknown_fields))}")
    queue_state = pulls.advance_merge_queue(world, repository, pull)
    if queue_state in ("merged", "enqueued"):
        return json_response(200, _serialize_result(pull, queue_state))
    if pull["state"] != "open" or pull["draft"]:
        return json_response(400, {"status": "failed", "details": {"message": "Pull request is not open."}})
    if body.get("sha") not in (None, pulls.get_head_sha(repository, pull)):
        return json_response(400, {"status": "failed", "details": {"message": "Head branch was modified."}})
    pull["queued"] = world.now()
    request.record_effect("enqueue", repository=repository["full_name"], number=pull["number"])
    return json_response(202, _serialize_result(pull, "pending"))


@ROUTES.add("GET", f"{MERGE_ASYNC_PATH}/{{uuid}}")
def get_merge_result(world: World, request: Request, owner: str, repo: str, number: str, uuid: str) -> Response:
    """Return the status of an asynchronous merge request. It stays "enqueued" even after the queue has merged it."""
    repository = require_repository(world, request, owner, repo)
    pull = pulls.get_pull_or_404(repository, number)
    if "queued" not in pull or uuid != _get_merge_uuid(pull):
        raise GitHubApiError(404, "Not Found")
    return json_response(200, _serialize_result(pull, "enqueued"))


def _serialize_result(pull: Pull, status: str) -> dict[str, object]:
    if status == "merged":
        return {"status": status, "details": {"message": "Merged.", "sha": pull["merge_commit_sha"]}}
    if status == "enqueued":
        return {"status": status, "details": {"message": "Added to the merge queue."}}
    details = {
        "uuid": _get_merge_uuid(pull),
        "merge_method": "default",
        "merge_action": "default",
        "message": "The merge is in progress.",
        "expected_head_sha": pull["head_sha"],
        "bypass_rules": False,
    }
    return {"status": status, "details": details}


def _get_merge_uuid(pull: Pull) -> str:
    return f"00000000-0000-4000-8000-{pull['number']:012d}"
