"""GitHub simulator endpoints for issues and comments. Pull requests share their numbering and lists."""

from typing import Any

from rollback_portal.simulators.server.messages import Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World

from . import workflow_runs
from .access import GitHubApiError, Repository, format_timestamp, paginated_response, require_repository
from .serializers import get_repo_url, serialize_user, to_html_url

ROUTES = Routes()
ISSUES_PATH = "/repos/{owner}/{repo}/issues"
STATES, STATE_REASONS = ("open", "closed"), ("completed", "not_planned", "duplicate", "reopened", None)
MAX_TITLE_LENGTH = 256
Issue = dict[str, Any]


@ROUTES.add("GET", ISSUES_PATH)
def list_issues(world: World, request: Request, owner: str, repo: str) -> Response:
    """List issues and pull requests by state, newest first by default."""
    repository = require_repository(world, request, owner, repo)
    state = request.query_param("state", "open")
    all_issues = [*get_issues(repository), *(_pull_as_issue(pull) for pull in repository["pulls"])]
    matches = [issue for issue in all_issues if state in ("all", issue["state"])]
    matches.sort(
        key=lambda issue: (issue["created"], issue["number"]),
        reverse=request.query_param("direction", "desc") == "desc",
    )
    return paginated_response(request, [serialize_issue(repository, issue, request.base_url) for issue in matches])


@ROUTES.add("POST", ISSUES_PATH)
def create_issue(world: World, request: Request, owner: str, repo: str) -> Response:
    """Create an issue. Duplicates are not detected, and unknown labels are created."""
    repository = require_repository(world, request, owner, repo)
    _require_issue_write_access(world, repository)
    body = request.json_object()
    if not str(body.get("title") or "").strip():
        raise _validation_error("title", "missing_field")
    validate_title_length(str(body["title"]))
    assignees = list(body.get("assignees") or [])
    if not assignees and body.get("assignee"):
        assignees = [body["assignee"]]
    for login in assignees:
        if login not in list_assignable_logins(repository):
            raise _validation_error("assignees", "invalid", str(login))

    labels = body.get("labels") or []
    issue = {
        "number": next_number(repository),
        "title": str(body["title"]),
        "body": body.get("body"),
        "labels": [label if isinstance(label, str) else str(label["name"]) for label in labels],
        "assignees": assignees,
        "state": "open",
        "reason": None,
        "closed": None,
        "comments": [],
        "created": world.now(),
    }
    repository.setdefault("issues", []).append(issue)
    request.record_effect("issue", repository=repository["full_name"], number=issue["number"])
    return json_response(201, serialize_issue(repository, issue, request.base_url))


@ROUTES.add("GET", f"{ISSUES_PATH}/{{number}}")
def get_issue(world: World, request: Request, owner: str, repo: str, number: str) -> Response:
    """Return an issue, or a pull request in issue form."""
    repository = require_repository(world, request, owner, repo)
    return json_response(200, serialize_issue(repository, get_issue_or_404(repository, number), request.base_url))


@ROUTES.add("PATCH", f"{ISSUES_PATH}/{{number}}")
def update_issue(world: World, request: Request, owner: str, repo: str, number: str) -> Response:
    """Update an issue. `state_reason` applies only when the state changes."""
    repository = require_repository(world, request, owner, repo)
    _require_issue_write_access(world, repository)
    issue = get_issue_or_404(repository, number)
    body = request.json_object()
    if body.get("state", "open") not in STATES or body.get("state_reason") not in STATE_REASONS:
        raise _validation_error("state", "invalid")
    new_state = body.get("state", issue["state"])
    if new_state != issue["state"]:
        if new_state == "closed":
            close(issue, body.get("state_reason") or "completed", world.now())
        else:
            reopen(issue)
    issue.update({name: body[name] for name in ("title", "body") if name in body})
    request.record_effect(
        "change_issue", repository=repository["full_name"], number=issue["number"], state=issue["state"]
    )
    return json_response(200, serialize_issue(repository, issue, request.base_url))


@ROUTES.add("GET", f"{ISSUES_PATH}/{{number}}/comments")
def list_comments(world: World, request: Request, owner: str, repo: str, number: str) -> Response:
    """List an issue's comments, oldest first, optionally only those updated since a given time."""
    repository = require_repository(world, request, owner, repo)
    issue = get_issue_or_404(repository, number)
    payloads = [
        _serialize_comment(repository, issue, issue_comment, request.base_url) for issue_comment in issue["comments"]
    ]
    since = request.query_param("since")  # ISO 8601 timestamps compare correctly as strings
    return paginated_response(request, [payload for payload in payloads if payload["updated_at"] >= since])


@ROUTES.add("POST", f"{ISSUES_PATH}/{{number}}/comments")
def create_comment(world: World, request: Request, owner: str, repo: str, number: str) -> Response:
    repository = require_repository(world, request, owner, repo)
    _require_issue_write_access(world, repository)
    issue = get_issue_or_404(repository, number)
    body = request.json_object()
    if not str(body.get("body") or "").strip():
        raise _validation_error("body", "missing_field")
    new_comment = {"id": workflow_runs.next_id(world), "body": str(body["body"]), "at": world.now()}
    issue["comments"].append(new_comment)
    request.record_effect("comment", repository=repository["full_name"], number=issue["number"])
    return json_response(201, _serialize_comment(repository, issue, new_comment, request.base_url))


def validate_title_length(title: str) -> None:
    """Reject the title of an issue or pull request if it is too long."""
    if len(title) > MAX_TITLE_LENGTH:
        message = f"title is too long (maximum is {MAX_TITLE_LENGTH} characters)"
        error = {"resource": "Issue", "code": "custom", "field": "title", "message": message}
        raise GitHubApiError(422, "Validation Failed", [error])


def get_issues(repository: Repository) -> list[Issue]:
    """Return a repository's issues. Saved worlds that predate issue support have none."""
    return repository.get("issues", [])


def next_number(repository: Repository) -> int:
    """Return the number of the next issue or pull request."""
    return max([issue["number"] for issue in (*repository["pulls"], *get_issues(repository))], default=0) + 1


def get_issue_or_404(repository: Repository, number: str) -> Issue:
    """Return an issue or pull request by number."""
    all_issues = [*get_issues(repository), *(_pull_as_issue(pull) for pull in repository["pulls"])]
    issue = next((candidate for candidate in all_issues if str(candidate["number"]) == number), None)
    if issue is None:
        raise GitHubApiError(404, "Not Found")
    return issue


def close(issue: Issue, reason: str, closed_at: float) -> None:
    issue.update({"state": "closed", "reason": reason, "closed": closed_at})


def reopen(issue: Issue) -> None:
    issue.update({"state": "open", "reason": "reopened", "closed": None})


def list_assignable_logins(repository: Repository) -> tuple[str, ...]:
    return ("rollback-portal", f"{repository['organisation']}-lead")


def serialize_issue(repository: Repository, issue: Issue, base_url: str) -> dict[str, object]:
    repo_url = get_repo_url(base_url, repository)
    url = f"{repo_url}/issues/{issue['number']}"
    path_segment = "pull" if issue.get("pull") else "issues"
    html_url = to_html_url(f"{repo_url}/{path_segment}/{issue['number']}")
    updated_at = format_timestamp(issue["closed"] or issue["created"])
    assignees = [serialize_user(base_url, login) for login in issue["assignees"]]
    links = {f"{name}_url": f"{url}/{name}" for name in ("comments", "events", "timeline")}
    payload: dict[str, object] = {
        "id": repository["id"] * 1000 + issue["number"],
        "node_id": f"I_{repository['id']}_{issue['number']}",
        "number": issue["number"],
        "title": issue["title"],
        "body": issue["body"],
        "state": issue["state"],
        "state_reason": issue["reason"],
        "url": url,
        "html_url": html_url,
        "repository_url": repo_url,
        "labels_url": f"{url}/labels{{/name}}",
        **links,
        "user": serialize_user(base_url),
        "labels": [_serialize_label(repo_url, name) for name in issue["labels"]],
        "assignee": assignees[0] if assignees else None,
        "assignees": assignees,
        "milestone": None,
        "locked": False,
        "active_lock_reason": None,
        "author_association": "MEMBER",
        "comments": len(issue["comments"]),
        "created_at": format_timestamp(issue["created"]),
        "updated_at": updated_at,
        "closed_at": format_timestamp(issue["closed"]),
    }
    if issue.get("pull"):
        pull_url = f"{repo_url}/pulls/{issue['number']}"
        payload["pull_request"] = {"url": pull_url, "html_url": html_url, "diff_url": html_url, "patch_url": html_url}
    return payload


def _pull_as_issue(pull: dict[str, Any]) -> Issue:
    """Return an issue view of a pull request. Changes to it are not stored."""
    fields = {name: pull[name] for name in ("number", "title", "body", "state", "created")}
    return {
        **fields,
        "labels": [],
        "assignees": [],
        "reason": None,
        "closed": pull["merged"],  # the merge time, or None
        "comments": [],
        "pull": 1,  # flags the issue as a pull request
    }


def _serialize_label(repo_url: str, name: str) -> dict[str, object]:
    fields = {"id": 1, "node_id": f"LA_{name}", "url": f"{repo_url}/labels/{name}", "name": name}
    return {**fields, "description": None, "color": "ededed", "default": False}


def _serialize_comment(
    repository: Repository, issue: Issue, issue_comment: dict[str, Any], base_url: str
) -> dict[str, Any]:
    repo_url = get_repo_url(base_url, repository)
    timestamp = format_timestamp(issue_comment["at"])
    html_url = to_html_url(f"{repo_url}/issues/{issue['number']}#issuecomment-{issue_comment['id']}")
    return {
        "id": issue_comment["id"],
        "node_id": f"IC_{issue_comment['id']}",
        "url": f"{repo_url}/issues/comments/{issue_comment['id']}",
        "html_url": html_url,
        "issue_url": f"{repo_url}/issues/{issue['number']}",
        "body": issue_comment["body"],
        "user": serialize_user(base_url),
        "created_at": timestamp,
        "updated_at": timestamp,
        "author_association": "MEMBER",
    }


def _require_issue_write_access(world: World, repository: Repository) -> None:
    if world.settings("github")["rights"] == "read":
        message = "Resource not accessible by personal access token"
        raise GitHubApiError(403, message, x_accepted_github_permissions="issues=write")
    if not world.settings("github").get("issues", True):
        raise GitHubApiError(410, "Issues has been disabled in this repository.")


def _validation_error(field: str, code: str, value: str = "") -> GitHubApiError:
    error = {"resource": "Issue", "field": field, "code": code}
    if value:
        error["value"] = value
    return GitHubApiError(422, "Validation Failed", [error])
