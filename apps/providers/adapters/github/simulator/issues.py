"""Issues and their comments. Pull requests have numbers of the same row, and are listed among them."""

from typing import Any

from apps.providers.simulation.messages import Request, Response, answer
from apps.providers.simulation.routing import Routes
from apps.providers.simulation.world import World

from . import pushing
from .access import Refused, Repository, paged, repository_of, stamp
from .serializers import page_of, person, root_of

ROUTES = Routes()
AT = "/repos/{owner}/{repo}/issues"
STATES, REASONS = ("open", "closed"), ("completed", "not_planned", "duplicate", "reopened", None)
Issue = dict[str, Any]


@ROUTES.add("GET", AT)
def index(world: World, request: Request, owner: str, repo: str) -> Response:
    """Issues and pull requests by state, newest first unless told otherwise."""
    repository = repository_of(world, request, owner, repo)
    state = request.first("state", "open")
    every = [*issues_of(repository), *(_of_pull(one) for one in repository["pulls"])]
    found = [one for one in every if state in ("all", one["state"])]
    found.sort(key=lambda one: (one["created"], one["number"]), reverse=request.first("direction", "desc") == "desc")
    return paged(request, [shown(repository, one, request.address) for one in found])


@ROUTES.add("POST", AT)
def create(world: World, request: Request, owner: str, repo: str) -> Response:
    """Makes an issue, each time a new one. Labels that there are not yet are made."""
    repository = repository_of(world, request, owner, repo)
    _writing(world, repository)
    body = request.object()
    if not str(body.get("title") or "").strip():
        raise _invalid("title", "missing_field")
    people = list(body.get("assignees") or filter(None, [body.get("assignee")]))
    if wrong := [one for one in people if one not in assignable(repository)]:
        raise _invalid("assignees", "invalid", str(wrong[0]))
    labels = [one if isinstance(one, str) else str(one["name"]) for one in body.get("labels") or []]
    made = {"number": next_number(repository), "title": str(body["title"]), "body": body.get("body"), "labels": labels}
    made |= {"assignees": people, "state": "open", "reason": None, "closed": None}
    repository.setdefault("issues", []).append({**made, "comments": [], "created": world.now()})
    request.effect("issue", repository=repository["full_name"], number=made["number"])
    return answer(201, shown(repository, issues_of(repository)[-1], request.address))


@ROUTES.add("GET", f"{AT}/{{number}}")
def show(world: World, request: Request, owner: str, repo: str, number: str) -> Response:
    """One issue, or a pull request as one."""
    repository = repository_of(world, request, owner, repo)
    return answer(200, shown(repository, find(repository, number), request.address))


@ROUTES.add("PATCH", f"{AT}/{{number}}")
def change(world: World, request: Request, owner: str, repo: str, number: str) -> Response:
    """Changes an issue; the reason counts only where the state changes."""
    repository = repository_of(world, request, owner, repo)
    _writing(world, repository)
    one, body = find(repository, number), request.object()
    if body.get("state", "open") not in STATES or body.get("state_reason") not in REASONS:
        raise _invalid("state", "invalid")
    if body.get("state", one["state"]) != one["state"]:
        close(one, body.get("state_reason") or "completed", world.now()) if body["state"] == "closed" else reopen(one)
    one.update({name: body[name] for name in ("title", "body") if name in body})
    request.effect("change_issue", repository=repository["full_name"], number=one["number"], state=one["state"])
    return answer(200, shown(repository, one, request.address))


@ROUTES.add("GET", f"{AT}/{{number}}/comments")
def comments(world: World, request: Request, owner: str, repo: str, number: str) -> Response:
    """The comments on an issue, oldest first, changed since a moment where one is given."""
    repository = repository_of(world, request, owner, repo)
    one = find(repository, number)
    found = [_comment(repository, one, each, request.address) for each in one["comments"]]
    return paged(request, [each for each in found if each["updated_at"] >= request.first("since")])


@ROUTES.add("POST", f"{AT}/{{number}}/comments")
def comment(world: World, request: Request, owner: str, repo: str, number: str) -> Response:
    """Comments on an issue."""
    repository = repository_of(world, request, owner, repo)
    _writing(world, repository)
    one, body = find(repository, number), request.object()
    if not str(body.get("body") or "").strip():
        raise _invalid("body", "missing_field")
    made = {"id": pushing.number(world), "body": str(body["body"]), "at": world.now()}
    one["comments"].append(made)
    request.effect("comment", repository=repository["full_name"], number=one["number"])
    return answer(201, _comment(repository, one, made, request.address))


def issues_of(repository: Repository) -> list[Issue]:
    """The issues of a repository; a world that was kept from before there were any has none."""
    found: list[Issue] = repository.get("issues", [])
    return found


def next_number(repository: Repository) -> int:
    """The number of the next issue or pull request."""
    return max([one["number"] for one in (*repository["pulls"], *issues_of(repository))], default=0) + 1


def find(repository: Repository, number: str) -> Issue:
    """An issue or pull request by its number; raises `Refused` 404."""
    every = [*issues_of(repository), *(_of_pull(one) for one in repository["pulls"])]
    found = next((one for one in every if str(one["number"]) == number), None)
    if found is None:
        raise Refused(404, "Not Found")
    return found


def close(issue: Issue, reason: str, at: float) -> None:
    """Closes an issue for a reason."""
    issue.update({"state": "closed", "reason": reason, "closed": at})


def reopen(issue: Issue) -> None:
    """Opens an issue again."""
    issue.update({"state": "open", "reason": "reopened", "closed": None})


def assignable(repository: Repository) -> tuple[str, ...]:
    """Who issues can be given to."""
    return ("rollback-portal", f"{repository['organisation']}-lead")


def shown(repository: Repository, one: Issue, address: str) -> dict[str, Any]:
    """An issue as the API shows it."""
    root = root_of(address, repository)
    url, kind = f"{root}/issues/{one['number']}", "pull" if one.get("pull") else "issues"
    page, changed = page_of(f"{root}/{kind}/{one['number']}"), stamp(one["closed"] or one["created"])
    people = [person(address, login) for login in one["assignees"]]
    links = {f"{name}_url": f"{url}/{name}" for name in ("comments", "events", "timeline")}
    beside = dict.fromkeys(("url",), f"{root}/pulls/{one['number']}") | dict.fromkeys(
        ("html_url", "diff_url", "patch_url"), page
    )
    return {
        "id": repository["id"] * 1000 + one["number"],
        "node_id": f"I_{repository['id']}_{one['number']}",
        "number": one["number"],
        "title": one["title"],
        "body": one["body"],
        "state": one["state"],
        "state_reason": one["reason"],
        "url": url,
        "html_url": page,
        "repository_url": root,
        "labels_url": f"{url}/labels{{/name}}",
        **links,
        "user": person(address),
        "labels": [_label(root, name) for name in one["labels"]],
        "assignee": people[0] if people else None,
        "assignees": people,
        "milestone": None,
        "locked": False,
        "active_lock_reason": None,
        "author_association": "MEMBER",
        "comments": len(one["comments"]),
        "created_at": stamp(one["created"]),
        "updated_at": changed,
        "closed_at": stamp(one["closed"]),
        **({"pull_request": beside} if one.get("pull") else {}),
    }


def _of_pull(pull: dict[str, Any]) -> Issue:
    """A pull request as an issue; what is changed of it here is not kept."""
    about = {name: pull[name] for name in ("number", "title", "body", "state", "created")}
    return {**about, "labels": [], "assignees": [], "reason": None, "closed": pull["merged"], "comments": [], "pull": 1}


def _label(root: str, name: str) -> dict[str, Any]:
    about = {"id": 1, "node_id": f"LA_{name}", "url": f"{root}/labels/{name}", "name": name}
    return {**about, "description": None, "color": "ededed", "default": False}


def _comment(repository: Repository, one: Issue, each: dict[str, Any], address: str) -> dict[str, Any]:
    root, at = root_of(address, repository), stamp(each["at"])
    page = page_of(f"{root}/issues/{one['number']}#issuecomment-{each['id']}")
    return {
        "id": each["id"],
        "node_id": f"IC_{each['id']}",
        "url": f"{root}/issues/comments/{each['id']}",
        "html_url": page,
        "issue_url": f"{root}/issues/{one['number']}",
        "body": each["body"],
        "user": person(address),
        "created_at": at,
        "updated_at": at,
        "author_association": "MEMBER",
    }


def _writing(world: World, repository: Repository) -> None:
    if world.settings("github")["rights"] == "read":
        message = "Resource not accessible by personal access token"
        raise Refused(403, message, x_accepted_github_permissions="issues=write")
    if not world.settings("github").get("issues", True):
        raise Refused(410, "Issues has been disabled in this repository.")


def _invalid(field: str, code: str, value: str = "") -> Refused:
    reason = {"resource": "Issue", "field": field, "code": code, **({"value": value} if value else {})}
    return Refused(422, "Validation Failed", [reason])
