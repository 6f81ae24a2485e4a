"""The merge queue: pull requests that are merged in the background, or thrown out."""

from typing import Any

from apps.providers.simulation.messages import Request, Response, answer
from apps.providers.simulation.routing import Routes
from apps.providers.simulation.world import World

from . import pulls
from .access import Refused, repository_of

ROUTES = Routes()
AT = "/repos/{owner}/{repo}/pulls/{number}/merge-async"
FIELDS = {"commit_title", "commit_message", "sha", "merge_method", "merge_action", "bypass_rules"}
Pull = dict[str, Any]


@ROUTES.add("PUT", AT)
def ask(world: World, request: Request, owner: str, repo: str, number: str) -> Response:
    """Takes a pull request into the background. Only its own state is looked at here, no rule."""
    repository = repository_of(world, request, owner, repo, "write")
    pull, body = pulls.find(repository, number), request.object()
    if odd := set(body) - FIELDS:
        raise Refused(422, f"Invalid request. No subschema matched: {', '.join(sorted(odd))}")
    standing = pulls.queued(world, repository, pull)
    if standing in ("merged", "enqueued"):
        return answer(200, _told(pull, standing))
    if pull["state"] != "open" or pull["draft"]:
        return answer(400, {"status": "failed", "details": {"message": "Pull request is not open."}})
    if body.get("sha") not in (None, pulls.head_sha(repository, pull)):
        return answer(400, {"status": "failed", "details": {"message": "Head branch was modified."}})
    pull["queued"] = world.now()
    request.effect("enqueue", repository=repository["full_name"], number=pull["number"])
    return answer(202, _told(pull, "pending"))


@ROUTES.add("GET", f"{AT}/{{uuid}}")
def result(world: World, request: Request, owner: str, repo: str, number: str, uuid: str) -> Response:
    """What became of it: `enqueued` is the last word for what the queue has taken."""
    repository = repository_of(world, request, owner, repo)
    pull = pulls.find(repository, number)
    if "queued" not in pull or uuid != _uuid(pull):
        raise Refused(404, "Not Found")
    return answer(200, _told(pull, "enqueued"))


def _told(pull: Pull, status: str) -> dict[str, Any]:
    if status == "merged":
        return {"status": status, "details": {"message": "Merged.", "sha": pull["merge_commit_sha"]}}
    if status == "enqueued":
        return {"status": status, "details": {"message": "Added to the merge queue."}}
    details = {"uuid": _uuid(pull), "merge_method": "default", "merge_action": "default"}
    more = {"message": "The merge is under way.", "expected_head_sha": pull["head_sha"], "bypass_rules": False}
    return {"status": status, "details": {**details, **more}}


def _uuid(pull: Pull) -> str:
    return f"00000000-0000-4000-8000-{pull['number']:012d}"
