"""Simulated GitLab merge request endpoints: list, create, merge, auto-merge and merge trains."""

from datetime import datetime
from typing import Any

from rollback_portal.simulators.server.messages import Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World
from rollback_portal.simulators.shared import git

from . import pipelines, serializers
from .access import GitLabApiError, Project, paginated_response, require_project

ROUTES = Routes()
MERGE_REQUESTS_PATH = "/api/v4/projects/{id_}/merge_requests"
MERGE_TRAIN_PATH = "/api/v4/projects/{id_}/merge_trains/merge_requests/{number}"
MAX_TITLE_LENGTH = 255
AUTO_MERGE_VERSION = [17, 11]  # older versions ignore `auto_merge`


@ROUTES.add("GET", MERGE_REQUESTS_PATH)
def list_merge_requests(world: World, request: Request, id_: str) -> Response:
    """List merge requests by state, source branch and update time, latest first by default."""
    project = require_project(world, request, id_)
    process_auto_merges(world, project)
    state = request.query_param("state", "all")
    matches = [merge_request for merge_request in project["requests"] if state in ("all", merge_request["state"])]
    if source_branch := request.query_param("source_branch"):
        matches = [merge_request for merge_request in matches if merge_request["source"] == source_branch]
    is_descending = request.query_param("sort", "desc") == "desc"
    matches.sort(key=lambda merge_request: merge_request["iid"], reverse=is_descending)
    payloads = [serializers.serialize_merge_request(world, project, merge_request) for merge_request in matches]
    if updated_after := request.query_param("updated_after"):
        cutoff = datetime.fromisoformat(updated_after)
        payloads = [payload for payload in payloads if datetime.fromisoformat(payload["updated_at"]) >= cutoff]
    return paginated_response(request, payloads)


@ROUTES.add("POST", MERGE_REQUESTS_PATH)
def create_merge_request(world: World, request: Request, id_: str) -> Response:
    """Open a merge request. Returns 409 if one is already open for the source branch."""
    project = require_project(world, request, id_, "developer")
    payload = request.json_object()
    if missing := [name for name in ("source_branch", "target_branch", "title") if not payload.get(name)]:
        return json_response(400, {"error": f"{missing[0]} is missing"})
    if len(str(payload["title"])) > MAX_TITLE_LENGTH:
        raise GitLabApiError(400, {"title": [f"is too long (maximum is {MAX_TITLE_LENGTH} characters)"]})
    source = str(payload["source_branch"])
    target = str(payload["target_branch"])
    if f"heads/{source}" not in project["refs"]:
        raise GitLabApiError(422, {"source_branch": ["does not exist"]})
    for existing in project["requests"]:
        if existing["source"] == source and existing["state"] == "opened":
            message = f"Another open merge request already exists for this source branch: !{existing['iid']}"
            raise GitLabApiError(409, [message])

    merge_request = add_merge_request(world, project, source, target, str(payload["title"]), payload.get("description"))
    request.record_effect("open_merge_request", project=project["path"], number=merge_request["iid"])
    return json_response(201, serializers.serialize_merge_request(world, project, merge_request, detailed=True))


def add_merge_request(
    world: World, project: Project, source: str, target: str, title: str, description: object
) -> dict[str, object]:
    """Store an open merge request, linked to the latest pipeline of its branch if there is one."""
    sha = project["refs"][f"heads/{source}"]
    pipeline_ids = [pipeline["id"] for pipeline in project["pipelines"] if pipeline["ref"] == source]
    last_iid = max((existing["iid"] for existing in project["requests"]), default=0)
    merge_request: dict[str, object] = {
        "iid": last_iid + 1,
        "title": title,
        "description": description,
        "source": source,
        "target": target,
        "sha": sha,
        "run": pipeline_ids[-1] if pipeline_ids else None,  # the head pipeline
        "state": "opened",
        "created": world.now(),
        "merged": None,
        "merge_commit_sha": None,
        "waits": False,  # whether auto-merge is enabled
    }
    project["requests"].append(merge_request)
    return merge_request


@ROUTES.add("GET", f"{MERGE_REQUESTS_PATH}/{{number}}")
def get_merge_request(world: World, request: Request, id_: str, number: str) -> Response:
    """Return a merge request, including its pipeline."""
    project = require_project(world, request, id_)
    process_auto_merges(world, project)
    return json_response(
        200, serializers.serialize_merge_request(world, project, _require_merge_request(project, number), detailed=True)
    )


@ROUTES.add("GET", f"{MERGE_REQUESTS_PATH}/{{number}}/commits")
def list_commits(world: World, request: Request, id_: str, number: str) -> Response:
    """List a merge request's commits. The simulator returns at most one: the newest."""
    project = require_project(world, request, id_)
    merge_request = _require_merge_request(project, number)
    shas = git.list_ancestors(project, merge_request["sha"])
    if merge_request["state"] == "opened":
        target_sha = project["refs"][f"heads/{merge_request['target']}"]
        target_ancestors = set(git.list_ancestors(project, target_sha))
        shas = [sha for sha in shas if sha not in target_ancestors]
    newest_only = shas[:1]
    return paginated_response(request, [serializers.serialize_commit(project, sha) for sha in newest_only])


@ROUTES.add("PUT", f"{MERGE_REQUESTS_PATH}/{{number}}/merge")
def merge(world: World, request: Request, id_: str, number: str) -> Response:
    """Merge if `sha` matches the head of the source branch, or enable auto-merge while the pipeline runs."""
    project = require_project(world, request, id_)
    payload = request.json_object()
    merge_request = _require_mergeable(world, project, number, payload)
    merge_status = _get_merge_status(world, project, merge_request)
    if merge_status == "ci_still_running" and _wants_auto_merge(world, payload, "merge_when_pipeline_succeeds"):
        merge_request["waits"] = True  # enables auto-merge
    elif merge_status != "mergeable":
        raise GitLabApiError(405)
    else:
        _perform_merge(world, project, merge_request)
    request.record_effect("merge", project=project["path"], number=merge_request["iid"], waits=merge_request["waits"])
    return json_response(200, serializers.serialize_merge_request(world, project, merge_request, detailed=True))


@ROUTES.add("POST", MERGE_TRAIN_PATH)
def add_to_merge_train(world: World, request: Request, id_: str, number: str) -> Response:
    """Add a merge request to the merge train, which merges it when its pipeline passes."""
    project = require_project(world, request, id_)
    payload = request.json_object()
    if not world.settings("gitlab")["merge_trains"]:
        raise GitLabApiError(404)
    merge_request = _require_mergeable(world, project, number, payload)
    is_running = _get_merge_status(world, project, merge_request) == "ci_still_running"
    if is_running and not _wants_auto_merge(world, payload, "when_pipeline_succeeds"):
        raise GitLabApiError(400, "Failed to merge")

    pipeline = pipelines.start_pipeline(
        world, project, ref=merge_request["source"], sha=merge_request["sha"], source="merge_request_event"
    )
    merge_request["waits"] = True  # auto-merge once the train's pipeline passes
    merge_request["run"] = pipeline["id"]
    request.record_effect("merge_train", project=project["path"], number=merge_request["iid"])
    train_entry = {"id": 1, "status": "fresh", "merge_request": {"iid": merge_request["iid"]}, "pipeline": None}
    return json_response(202 if is_running else 201, [train_entry])  # 202: it joins once its own pipeline passes


def process_auto_merges(world: World, project: Project) -> None:
    """Complete pending auto-merges whose pipeline passed, and cancel those whose pipeline failed."""
    pipelines_by_id = {pipeline["id"]: pipeline for pipeline in project["pipelines"]}
    for merge_request in project["requests"]:
        pipeline = pipelines_by_id.get(merge_request.get("run"))
        has_auto_merge = merge_request["waits"]
        if not has_auto_merge or pipeline is None:
            continue
        status = serializers.get_pipeline_status(pipeline, world.now())
        if status in ("success", "failed"):
            merge_request["waits"] = False
        if status == "success":
            _perform_merge(world, project, merge_request)


def _get_merge_status(world: World, project: Project, merge_request: dict[str, Any]) -> str:
    return str(serializers.serialize_merge_request(world, project, merge_request)["detailed_merge_status"])


def _wants_auto_merge(world: World, payload: dict[str, object], deprecated_parameter: str) -> bool:
    supports_auto_merge = world.settings("gitlab").get("version", AUTO_MERGE_VERSION) >= AUTO_MERGE_VERSION
    return bool(payload.get(deprecated_parameter) or (supports_auto_merge and payload.get("auto_merge")))


def _require_mergeable(world: World, project: Project, number: str, payload: dict[str, object]) -> dict[str, Any]:
    """Return the merge request, if the user may merge and the payload's `sha`, if any, is still its head."""
    merge_request = _require_merge_request(project, number)
    if world.settings("gitlab")["role"] == "reporter":
        raise GitLabApiError(401)
    head_sha = project["refs"].get(f"heads/{merge_request['source']}", merge_request["sha"])
    if payload.get("sha") not in (None, head_sha):
        raise GitLabApiError(409, f"SHA does not match HEAD of source branch: {head_sha}")
    if world.settings("gitlab").get("squash_option") == "always" and not payload.get("squash"):
        raise GitLabApiError(422, "Branch cannot be merged")
    return merge_request


def _perform_merge(world: World, project: Project, merge_request: dict[str, Any]) -> None:
    ref = f"heads/{merge_request['target']}"
    head_sha = project["refs"].get(f"heads/{merge_request['source']}", merge_request["sha"])
    base_sha = project["refs"][ref]
    message = f"Merge branch '{merge_request['source']}' into '{merge_request['target']}'\n\n{merge_request['title']}"
    tree = git.write_merge_tree(project, base_sha, head_sha)
    sha = git.write_commit(project, tree_sha=tree, parents=[base_sha, head_sha], message=message, timestamp=world.now())
    project["refs"][ref] = sha
    merge_request.update({"state": "merged", "merged": world.now(), "merge_commit_sha": sha, "sha": head_sha})
    pipelines.on_push(world, project, merge_request["target"])


def _require_merge_request(project: Project, number: str) -> dict[str, Any]:
    for candidate in project["requests"]:
        if str(candidate["iid"]) == number:
            return candidate
    raise GitLabApiError(404)
