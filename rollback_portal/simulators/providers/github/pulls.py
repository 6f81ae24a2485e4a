"""GitHub simulator endpoints for pull requests: list, open, update and merge."""

from typing import Any

from rollback_portal.simulators.server.messages import Request, Response, empty_response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World

from . import history, issues, rules, workflow_runs
from .access import (
    GitHubApiError,
    Repository,
    format_timestamp,
    get_record_or_404,
    list_merge_methods,
    paginated_response,
    require_repository,
)
from .serializers import get_repo_url, serialize_nested_repository, serialize_user, to_html_url

ROUTES = Routes()
REPO_PATH = "/repos/{owner}/{repo}"
Pull = dict[str, Any]


@ROUTES.add("GET", f"{REPO_PATH}/pulls")
def list_pulls(world: World, request: Request, owner: str, repo: str) -> Response:
    """List pull requests by state, head (`owner:branch`) and base, newest first by default."""
    repository = require_repository(world, request, owner, repo)
    for pull in repository["pulls"]:
        advance_merge_queue(world, repository, pull)
    state = request.query_param("state", "open")
    matches = [pull for pull in repository["pulls"] if state in ("all", pull["state"])]
    _, separator, head = request.query_param("head").rpartition(":")
    if separator:  # GitHub ignores a head filter without an owner
        matches = [pull for pull in matches if pull["head"] == head]
    if base := request.query_param("base"):
        matches = [pull for pull in matches if pull["base"] == base]
    is_descending = request.query_param("direction", "desc") == "desc"
    matches.sort(key=lambda pull: pull["number"], reverse=is_descending)
    return paginated_response(request, [serialize_pull(repository, pull, request.base_url) for pull in matches])


@ROUTES.add("POST", f"{REPO_PATH}/pulls")
def create_pull(world: World, request: Request, owner: str, repo: str) -> Response:
    """Open a pull request. It needs commits to merge and no open duplicate for the same branches."""
    repository = require_repository(world, request, owner, repo, "write")
    body = request.json_object()
    _, _, head = str(body.get("head") or "").rpartition(":")  # "branch" or "owner:branch"
    base = str(body.get("base") or "")
    for name, branch in (("head", head), ("base", base)):
        if f"heads/{branch}" not in repository["refs"]:
            error = {"resource": "PullRequest", "field": name, "code": "invalid"}
            raise GitHubApiError(422, "Validation Failed", [error])
    head_sha = repository["refs"][f"heads/{head}"]
    base_sha = repository["refs"][f"heads/{base}"]
    if head_sha in history.list_ancestors(repository, base_sha):
        raise _validation_error(f"No commits between {base} and {head}")
    open_pulls = [pull for pull in repository["pulls"] if pull["state"] == "open"]
    if any(pull["head"] == head and pull["base"] == base for pull in open_pulls):
        raise _validation_error(f"A pull request already exists for {owner}:{head}.")
    title = str(body.get("title") or "")
    issues.validate_title_length(title)

    new_pull = add_pull(world, request, repository, head, base, title, body.get("body"))
    new_pull["draft"] = bool(body.get("draft"))
    return json_response(201, serialize_pull(repository, new_pull, request.base_url, detailed=True))


def add_pull(
    world: World, request: Request, repository: Repository, head: str, base: str, title: str, body: object
) -> Pull:
    """Add an open pull request to the repository."""
    new_pull = {
        "number": issues.next_number(repository),
        "title": title,
        "body": body,
        "head": head,
        "base": base,
        "head_sha": repository["refs"][f"heads/{head}"],
        "state": "open",
        "draft": False,
        "created": world.now(),
        "merged": None,
        "merge_commit_sha": None,
    }
    repository["pulls"].append(new_pull)
    request.record_effect("open_pull_request", repository=repository["full_name"], number=new_pull["number"])
    return new_pull


@ROUTES.add("GET", f"{REPO_PATH}/pulls/{{number}}")
def get_pull(world: World, request: Request, owner: str, repo: str, number: str) -> Response:
    """Return a pull request, including whether it is mergeable."""
    repository = require_repository(world, request, owner, repo)
    pull = get_pull_or_404(repository, number)
    advance_merge_queue(world, repository, pull)
    return json_response(200, serialize_pull(repository, pull, request.base_url, detailed=True))


@ROUTES.add("GET", f"{REPO_PATH}/pulls/{{number}}/files")
def list_pull_files(world: World, request: Request, owner: str, repo: str, number: str) -> Response:
    repository = require_repository(world, request, owner, repo)
    paths = list_changed_paths(repository, get_pull_or_404(repository, number))
    return paginated_response(request, history.serialize_files(paths, get_repo_url(request.base_url, repository)))


def list_changed_paths(repository: Repository, pull: Pull) -> list[str]:
    if merge_sha := pull["merge_commit_sha"]:
        return history.list_changed_paths(repository, repository["commits"][merge_sha]["parents"][0], merge_sha)
    head = get_head_sha(repository, pull)
    base = history.merge_base(repository, _get_base_sha(repository, pull), head)
    return history.list_changed_paths(repository, base, head)


@ROUTES.add("PATCH", f"{REPO_PATH}/pulls/{{number}}")
def update_pull(world: World, request: Request, owner: str, repo: str, number: str) -> Response:
    """Update the title, body or state."""
    repository = require_repository(world, request, owner, repo, "write")
    pull = get_pull_or_404(repository, number)
    body = request.json_object()
    pull.update({name: body[name] for name in ("title", "body", "state") if name in body})
    request.record_effect("change_pull_request", repository=repository["full_name"], number=pull["number"])
    return json_response(200, serialize_pull(repository, pull, request.base_url, detailed=True))


@ROUTES.add("GET", f"{REPO_PATH}/pulls/{{number}}/merge")
def check_merged(world: World, request: Request, owner: str, repo: str, number: str) -> Response:
    """Return 204 if the pull request is merged, otherwise 404."""
    pull = get_pull_or_404(require_repository(world, request, owner, repo), number)
    if pull["merged"] is None:
        raise GitHubApiError(404, "Not Found")
    return empty_response(204)


@ROUTES.add("PUT", f"{REPO_PATH}/pulls/{{number}}/merge")
def merge_pull(world: World, request: Request, owner: str, repo: str, number: str) -> Response:
    """Merge the pull request. If `sha` is given, it must match the current head."""
    repository = require_repository(world, request, owner, repo, "write")
    pull = get_pull_or_404(repository, number)
    body = request.json_object()
    head = get_head_sha(repository, pull)
    if pull["state"] != "open" or pull["draft"]:
        raise GitHubApiError(405, "Pull Request is not mergeable")
    requires_review = world.settings("github")["reviews"]
    if requires_review and pull["base"] == repository["default_branch"]:
        raise GitHubApiError(405, "At least 1 approving review is required by reviewers with write access.")
    if body.get("sha") not in (None, head):
        raise GitHubApiError(409, "Head branch was modified. Review and try the merge again.")
    ref = f"heads/{pull['base']}"
    rules.enforce(world, request, repository, ref, rule_types=["update"], status=405)
    if world.settings("github")["merge_queue"] and pull["base"] == repository["default_branch"]:
        raise GitHubApiError(405, f"Repository rule violations found\n\n{rules.VIOLATION_MESSAGES['merge_queue']}\n\n")
    method = str(body.get("merge_method") or "merge")
    if method not in list_merge_methods(world):
        kind = "Merge commits" if method == "merge" else f"{method.title()} merges"
        raise GitHubApiError(405, f"{kind} are not allowed on this repository.")
    if method == "merge" and repository["protections"].get(pull["base"], {}).get("linear"):
        raise GitHubApiError(405, "This branch must not contain merge commits.")
    sha = perform_merge(world, request, repository, pull, body)
    return json_response(200, {"sha": sha, "merged": True, "message": "Pull Request successfully merged"})


def perform_merge(
    world: World, request: Request | None, repository: Repository, pull: Pull, body: dict[str, object]
) -> str:
    """Merge a pull request and return the new commit. `request` is None when the merge queue does it."""
    ref = f"heads/{pull['base']}"
    head = get_head_sha(repository, pull)
    base = repository["refs"][ref]
    owner, _, _ = repository["full_name"].partition("/")
    method = body.get("merge_method") or "merge"
    title = body.get("commit_title") or f"Merge pull request #{pull['number']} from {owner}/{pull['head']}"
    description = body.get("commit_message") or pull["title"]
    message = f"{title}\n\n{description}"
    tree = history.write_merge_tree(repository, base, head)
    parents = [base, head] if method == "merge" else [base]
    sha = history.write_commit(repository, tree_sha=tree, parents=parents, message=message, timestamp=world.now())

    repository["refs"][ref] = sha
    pull.update({"state": "closed", "merged": world.now(), "merge_commit_sha": sha, "head_sha": head})
    if request:
        request.record_effect("merge", repository=repository["full_name"], number=pull["number"], sha=sha)
    workflow_runs.handle_push(world, repository, ref)
    return sha


def advance_merge_queue(world: World, repository: Repository, pull: Pull) -> str:
    """Merge the pull request if it has been queued for long enough, and return its merge queue state.

    The state is "merged", "enqueued", "removed", or "" if it is neither merged nor queued.
    """
    if pull["merged"] is None and "queued" in pull:  # both keys hold timestamps
        settings = world.settings("github")
        seconds_in_queue = world.now() - pull["queued"]
        if seconds_in_queue < settings["queue_seconds"]:
            return "enqueued"
        if settings["queue_fails"]:
            return "removed"
        perform_merge(world, request=None, repository=repository, pull=pull, body={})
    return "merged" if pull["merged"] else ""


def get_pull_or_404(repository: Repository, number: str) -> Pull:
    return get_record_or_404(repository["pulls"], number, key="number")


def get_head_sha(repository: Repository, pull: Pull) -> str:
    """Return the current head of an open pull request, or the last stored head of a closed one."""
    stored_sha: str = pull["head_sha"]
    return repository["refs"].get(f"heads/{pull['head']}", stored_sha) if pull["state"] == "open" else stored_sha


def serialize_pull(repository: Repository, pull: Pull, base_url: str, *, detailed: bool = False) -> dict[str, Any]:
    """Serialize a pull request. Only the detailed form includes merge status."""
    repo_url = get_repo_url(base_url, repository)
    url = f"{repo_url}/pulls/{pull['number']}"
    owner, _, _ = repository["full_name"].partition("/")
    repo_payload = serialize_nested_repository(repository, base_url, include_merge_options=True)
    html_url = to_html_url(f"{repo_url}/pull/{pull['number']}")
    head_sha = get_head_sha(repository, pull)

    def serialize_branch(name: str, sha: str) -> dict[str, object]:
        return {
            "ref": name,
            "sha": sha,
            "label": f"{owner}:{name}",
            "repo": repo_payload,
            "user": repo_payload["owner"],
        }

    merged_at = format_timestamp(pull["merged"])
    stored_fields = {name: pull[name] for name in ("number", "state", "title", "body", "draft", "merge_commit_sha")}
    null_fields = dict.fromkeys(("milestone", "auto_merge", "assignee", "active_lock_reason"))
    body = {
        "id": repository["id"] * 1000 + pull["number"],
        "node_id": f"PR_{repository['id']}_{pull['number']}",
        **stored_fields,
        "user": serialize_user(base_url),
        "created_at": format_timestamp(pull["created"]),
        "updated_at": merged_at or format_timestamp(pull["created"]),
        "closed_at": merged_at,
        "merged_at": merged_at,
        "locked": False,
        "author_association": "MEMBER",
        **null_fields,
        **{name: [] for name in ("labels", "assignees", "requested_reviewers", "requested_teams")},
        **_build_links(repo_url, url, html_url, pull, head_sha),
        "head": serialize_branch(pull["head"], head_sha),
        "base": serialize_branch(pull["base"], _get_base_sha(repository, pull)),
    }
    return {**body, **_build_detail_fields(pull, base_url)} if detailed else body


def _build_links(repo_url: str, url: str, html_url: str, pull: Pull, head: str) -> dict[str, object]:
    issue_url = f"{repo_url}/issues/{pull['number']}"
    links = {
        "url": url,
        "html_url": html_url,
        "diff_url": f"{html_url}.diff",
        "patch_url": f"{html_url}.patch",
        "issue_url": issue_url,
        "commits_url": f"{url}/commits",
        "review_comments_url": f"{url}/comments",
        "review_comment_url": f"{repo_url}/pulls/comments{{/number}}",
        "comments_url": f"{issue_url}/comments",
        "statuses_url": f"{repo_url}/statuses/{head}",
    }
    names = ("comments", "commits", "statuses", "html", "issue", "review_comments", "review_comment")
    hypermedia_links = {name: {"href": links[f"{name}_url"]} for name in names}
    return {**links, "_links": {**hypermedia_links, "self": {"href": url}}}


def _build_detail_fields(pull: Pull, base_url: str) -> dict[str, object]:
    """Return the fields that lists omit: merge status and size."""
    return {
        "merged": pull["merged"] is not None,
        "mergeable": True if pull["state"] == "open" else None,
        "mergeable_state": "clean",
        "commits": 1,
        "additions": 1,
        "changed_files": 1,
        "comments": 0,
        "review_comments": 0,
        "deletions": 0,
        "merged_by": serialize_user(base_url) if pull["merged"] else None,
        "maintainer_can_modify": False,
        "rebaseable": None,
    }


def _get_base_sha(repository: Repository, pull: Pull) -> str:
    return repository["refs"].get(f"heads/{pull['base']}", pull["head_sha"])


def _validation_error(message: str) -> GitHubApiError:
    return GitHubApiError(422, "Validation Failed", [{"resource": "PullRequest", "code": "custom", "message": message}])
