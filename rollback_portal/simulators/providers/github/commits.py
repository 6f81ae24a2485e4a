"""GitHub simulator endpoints for commits: git data, history, comparison, statuses and pull requests."""

from rollback_portal.simulators.server.messages import Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World
from rollback_portal.simulators.shared import git
from rollback_portal.simulators.shared.pagination import get_numbered_page

from . import history, pulls, workflow_runs
from .access import GitHubApiError, format_timestamp, get_app_id, paginated_response, require_repository
from .serializers import get_repo_url, serialize_nested_repository, serialize_user, to_html_url

ROUTES = Routes()
REPO_PATH = "/repos/{owner}/{repo}"
DEFAULT_COMPARE_PAGE_SIZE = 250


@ROUTES.add("GET", f"{REPO_PATH}/git/commits/{{sha}}")
def get_git_commit(world: World, request: Request, owner: str, repo: str, sha: str) -> Response:
    """Return a commit by its full SHA."""
    repository = require_repository(world, request, owner, repo)
    if sha not in repository["commits"]:
        raise GitHubApiError(404, "Not Found")
    return json_response(200, history.serialize_git_commit(repository, sha, get_repo_url(request.base_url, repository)))


@ROUTES.add("GET", f"{REPO_PATH}/git/trees/{{sha}}")
def get_tree(world: World, request: Request, owner: str, repo: str, sha: str) -> Response:
    """Return a tree, with one file per simulated change."""
    repository = require_repository(world, request, owner, repo)
    if sha not in repository["trees"]:
        raise GitHubApiError(404, "Not Found")
    url = f"{get_repo_url(request.base_url, repository)}/git/trees/{sha}"
    entry = {"mode": "100644", "type": "blob", "size": 1}
    files = [
        {"path": history.get_path(name), "sha": history.compute_sha(name), **entry} for name in repository["trees"][sha]
    ]
    return json_response(200, {"sha": sha, "url": url, "tree": files, "truncated": False})


@ROUTES.add("POST", f"{REPO_PATH}/git/commits")
def create_commit(world: World, request: Request, owner: str, repo: str) -> Response:
    """Create an unreferenced commit from a tree. Without parents it is a root commit."""
    repository = require_repository(world, request, owner, repo, "write")
    body = request.json_object()
    parents = [str(sha) for sha in body.get("parents") or []]
    if not body.get("message"):
        raise GitHubApiError(422, 'Invalid request.\n\n"message" wasn\'t supplied.')
    if body.get("tree") not in repository["trees"]:
        raise GitHubApiError(422, "Tree SHA does not exist")
    if any(sha not in repository["commits"] for sha in parents):
        raise GitHubApiError(422, "Parent SHA")

    author_input = body.get("author") or {}
    author = (
        {"name": str(author_input["name"]), "email": str(author_input["email"])} if author_input.get("name") else None
    )
    message = str(body["message"])
    sha = history.write_commit(
        repository, tree_sha=body["tree"], parents=parents, message=message, timestamp=world.now(), author=author
    )
    request.record_effect("commit", repository=repository["full_name"], sha=sha)
    return json_response(201, history.serialize_git_commit(repository, sha, get_repo_url(request.base_url, repository)))


@ROUTES.add("GET", f"{REPO_PATH}/commits")
def list_commits(world: World, request: Request, owner: str, repo: str) -> Response:
    """Return the history of a branch or commit, newest first."""
    repository = require_repository(world, request, owner, repo)
    head_sha = history.resolve(repository, request.query_param("sha") or repository["default_branch"])
    repo_url = get_repo_url(request.base_url, repository)
    return paginated_response(
        request,
        [
            history.serialize_repo_commit(repository, sha, repo_url)
            for sha in history.list_ancestors(repository, head_sha)
        ],
    )


@ROUTES.add("GET", f"{REPO_PATH}/commits/{{ref:path}}/status")
def get_combined_status(world: World, request: Request, owner: str, repo: str, ref: str) -> Response:
    """Return the latest status of each context. The combined state is “pending” if there are none."""
    repository = require_repository(world, request, owner, repo)
    sha = history.resolve(repository, ref)
    repo_url = get_repo_url(request.base_url, repository)
    latest_by_context = {status["context"]: status for status in repository["statuses"].get(sha, [])}
    states = {commit_status["state"] for commit_status in latest_by_context.values()}
    if "failure" in states or "error" in states:
        state = "failure"
    elif states == {"success"}:
        state = "success"
    else:
        state = "pending"
    body = {
        "state": state,
        "statuses": list(latest_by_context.values()),
        "sha": sha,
        "total_count": len(latest_by_context),
        "repository": serialize_nested_repository(repository, request.base_url),
        "commit_url": f"{repo_url}/commits/{sha}",
        "url": f"{repo_url}/commits/{sha}/status",
    }
    return json_response(200, body)


@ROUTES.add("GET", f"{REPO_PATH}/commits/{{ref:path}}/statuses")
def list_statuses(world: World, request: Request, owner: str, repo: str, ref: str) -> Response:
    """List a commit's statuses, newest first."""
    repository = require_repository(world, request, owner, repo)
    return paginated_response(request, repository["statuses"].get(history.resolve(repository, ref), [])[::-1])


@ROUTES.add("POST", f"{REPO_PATH}/statuses/{{sha}}")
def create_status(world: World, request: Request, owner: str, repo: str, sha: str) -> Response:
    """Add a commit status for one context."""
    repository = require_repository(world, request, owner, repo, "write")
    body = request.json_object()
    commit = history.resolve(repository, sha)
    if body.get("state") not in ("error", "failure", "pending", "success"):
        raise GitHubApiError(422, "Validation Failed", [{"resource": "Status", "field": "state", "code": "custom"}])
    commit_status = {
        "id": workflow_runs.next_id(world),
        "url": f"{get_repo_url(request.base_url, repository)}/statuses/{commit}",
        "state": body["state"],
        "context": body.get("context") or "default",
        "description": body.get("description"),
        "target_url": body.get("target_url"),
        "created_at": format_timestamp(world.now()),
        "updated_at": format_timestamp(world.now()),
        "creator": serialize_user(request.base_url),
        "avatar_url": None,
        "node_id": f"SC_{commit[:12]}",
    }
    repository["statuses"].setdefault(commit, []).append(commit_status)
    request.record_effect("status", repository=repository["full_name"], sha=commit, state=body["state"])
    return json_response(201, commit_status)


@ROUTES.add("GET", f"{REPO_PATH}/commits/{{ref:path}}/check-runs")
def list_check_runs(world: World, request: Request, owner: str, repo: str, ref: str) -> Response:
    """List the commit's Actions jobs as check runs, newest first."""
    repository = require_repository(world, request, owner, repo)
    is_fine_grained = world.settings("github")["signs_in_with"] == "fine-grained" and not get_app_id(world, request)
    if is_fine_grained and repository["private"]:
        raise GitHubApiError(
            403, "Resource not accessible by personal access token", x_accepted_github_permissions="checks=read"
        )
    sha = history.resolve(repository, ref)
    repo_url = get_repo_url(request.base_url, repository)
    workflow_runs.apply_completed_runs(world, repository)
    check_runs = [
        workflow_runs.serialize_check_run(repository, run, world, repo_url)
        for run in repository["runs"]
        if run["head_sha"] == sha
    ]
    return paginated_response(request, check_runs[::-1], "check_runs")


@ROUTES.add("GET", f"{REPO_PATH}/commits/{{ref:path}}/pulls")
def list_commit_pulls(world: World, request: Request, owner: str, repo: str, ref: str) -> Response:
    """List the pull requests that introduced a commit."""
    repository = require_repository(world, request, owner, repo)
    sha = history.resolve(repository, ref)
    matches = [
        pull for pull in repository["pulls"] if sha in (pull["merge_commit_sha"], pulls.get_head_sha(repository, pull))
    ]
    return paginated_response(request, [pulls.serialize_pull(repository, pull, request.base_url) for pull in matches])


@ROUTES.add("GET", f"{REPO_PATH}/commits/{{ref:path}}")
def get_commit(world: World, request: Request, owner: str, repo: str, ref: str) -> Response:
    """Return a commit by SHA, branch or tag."""
    repository = require_repository(world, request, owner, repo)
    sha = history.resolve(repository, ref)
    payload = history.serialize_repo_commit(repository, sha, get_repo_url(request.base_url, repository))
    return json_response(200, {**payload, "stats": {"additions": 1, "deletions": 0, "total": 1}, "files": []})


@ROUTES.add("GET", f"{REPO_PATH}/compare/{{basehead:path}}")
def compare_commits(world: World, request: Request, owner: str, repo: str, basehead: str) -> Response:
    """Compare head with base and list the commits between them, oldest first."""
    repository = require_repository(world, request, owner, repo)
    base_name, separator, head_name = basehead.partition("...")
    base = git.resolve_ref(repository, base_name)
    head = git.resolve_ref(repository, head_name)
    if not (separator and base and head):
        raise GitHubApiError(404, "Not Found")
    ahead = git.list_range(repository, base, head)
    behind = git.list_range(repository, head, base)
    if ahead and behind:
        status = "diverged"
    elif ahead:
        status = "ahead"
    elif behind:
        status = "behind"
    else:
        status = "identical"

    # Without paging parameters, GitHub lists the newest commits instead of the first page.
    page_size = request.int_query_param("per_page", DEFAULT_COMPARE_PAGE_SIZE)
    page = get_numbered_page(ahead, request.int_query_param("page", 1), page_size)
    is_paged = "page" in request.query or "per_page" in request.query
    page_shas = page.items if is_paged else ahead[-page_size:]

    repo_url = get_repo_url(request.base_url, repository)
    html_url = f"{to_html_url(repo_url)}/compare/{basehead}"
    merge_base = history.merge_base(repository, base, head)
    body = {
        "url": f"{repo_url}/compare/{basehead}",
        "html_url": html_url,
        "permalink_url": html_url,
        "diff_url": html_url,
        "patch_url": html_url,
        "status": status,
        "ahead_by": len(ahead),
        "behind_by": len(behind),
        "total_commits": len(ahead),
        "base_commit": history.serialize_repo_commit(repository, base, repo_url),
        "merge_base_commit": history.serialize_repo_commit(repository, merge_base, repo_url),
        "commits": [history.serialize_repo_commit(repository, sha, repo_url) for sha in page_shas],
        "files": history.serialize_files(history.list_changed_paths(repository, merge_base, head), repo_url),
    }
    return json_response(200, body)
