"""Simulated Jira endpoints for issues, comments, links, transitions and project metadata."""

from collections.abc import Sequence
from typing import Any

from rollback_portal.simulators.server.messages import Request, Response, empty_response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World
from rollback_portal.simulators.shared.pagination import Page

from . import serializers
from .access import JiraApiError, get_token_owner, is_cloud_request, require_issue, require_project
from .fields import find_errors, is_valid_rich_text, serialize_fields
from .seed import RESOLUTIONS, STATUSES

ROUTES = Routes()
API_PATH = "/rest/api/{version}"
FIRST_ID = 10_000  # of an issue's comments and of its links


@ROUTES.add("GET", f"{API_PATH}/myself")
def get_current_user(world: World, request: Request, version: str) -> Response:
    owner = get_token_owner(world, request) or {}
    email = owner["email"]
    return json_response(
        200, {"accountId": "557058:1", "displayName": "Rollback Portal", "emailAddress": email, "active": True}
    )


@ROUTES.add("GET", f"{API_PATH}/serverInfo")
def get_server_info(world: World, request: Request, version: str) -> Response:
    deployment_type = "Cloud" if is_cloud_request(request) else "Server"
    return json_response(
        200,
        {
            "baseUrl": request.base_url,
            "version": "10.3.0",
            "versionNumbers": [10, 3, 0],
            "deploymentType": deployment_type,
        },
    )


@ROUTES.add("GET", f"{API_PATH}/field")
def list_fields(world: World, request: Request, version: str) -> Response:
    fields = [
        {
            "id": field["fieldId"],
            "name": field["name"],
            "schema": field["schema"],
            "custom": field["fieldId"].startswith("customfield"),
            "clauseNames": [field["fieldId"]],
        }
        for field in serialize_fields(world)
    ]
    return json_response(200, fields)


@ROUTES.add("GET", f"{API_PATH}/mypermissions")
def get_permissions(world: World, request: Request, version: str) -> Response:
    """Return the user's project permissions. Cloud requires the `permissions` query parameter."""
    requested = request.query_param("permissions")
    if is_cloud_request(request) and not requested:
        raise JiraApiError(400, "The 'permissions' query parameter is required.")
    names = requested.split(",") if requested else ["CREATE_ISSUES", "ADD_COMMENTS", "LINK_ISSUES", "TRANSITION_ISSUES"]
    can_write = world.settings("jira")["rights"] == "write"
    permissions = {name: {"id": "1", "key": name, "havePermission": can_write} for name in names}
    return json_response(200, {"permissions": permissions})


@ROUTES.add("GET", f"{API_PATH}/project/{{key}}")
def get_project(world: World, request: Request, version: str, key: str) -> Response:
    project = require_project(world, request, key)
    body = {name: project[name] for name in ("id", "key", "name")}
    body["issueTypes"] = serializers.serialize_issue_types(request)
    return json_response(200, body)


@ROUTES.add("GET", f"{API_PATH}/project/{{key}}/statuses")
def list_statuses(world: World, request: Request, version: str, key: str) -> Response:
    """List the statuses of each issue type."""
    require_project(world, request, key)
    statuses = [serializers.serialize_status(world, id_) for id_, _, _ in STATUSES]
    return json_response(
        200, [{**issue_type, "statuses": statuses} for issue_type in serializers.serialize_issue_types(request)]
    )


@ROUTES.add("GET", f"{API_PATH}/issue/createmeta/{{key}}/issuetypes")
def list_issue_types(world: World, request: Request, version: str, key: str) -> Response:
    require_project(world, request, key)
    return _paginated_response(request, serializers.serialize_issue_types(request), "issueTypes")


@ROUTES.add("GET", f"{API_PATH}/issue/createmeta/{{key}}/issuetypes/{{kind}}")
def list_create_fields(world: World, request: Request, version: str, key: str, kind: str) -> Response:
    """List the fields that can be set on a new issue."""
    require_project(world, request, key)
    return _paginated_response(request, serialize_fields(world), "fields")


@ROUTES.add("GET", f"{API_PATH}/user/assignable/search")
def search_assignable_users(world: World, request: Request, version: str) -> Response:
    """Search for assignable users. Cloud matches on emails but omits them from the response."""
    search_param = "query" if is_cloud_request(request) else "username"
    search_term = request.query_param(search_param).lower()
    token_owner = get_token_owner(world, request) or {}
    _, _, domain = token_owner["email"].partition("@")
    email = f"technical-lead@{domain}"  # the only simulated assignee
    is_match = search_term in email or search_term in "technical lead"
    if not search_term or not is_match:
        return json_response(200, [])

    user = {"accountId": "557058:2", "name": "lead", "displayName": "Technical Lead", "active": True}
    if not is_cloud_request(request):
        user["emailAddress"] = email
    return json_response(200, [user])


@ROUTES.add("GET", f"{API_PATH}/search", f"{API_PATH}/search/jql")
def search_issues(world: World, request: Request, version: str) -> Response:
    """List the latest issues, subject to the indexing delay. Cloud serves only `/search/jql`."""
    is_cloud = is_cloud_request(request)
    is_cloud_path = request.path.endswith("/jql")
    if is_cloud != is_cloud_path:
        status = 410 if is_cloud else 404
        raise JiraApiError(status, "The requested API has been removed. Use /rest/api/3/search/jql.")

    project = require_project(world, request)
    indexed_until = world.now() - world.settings("jira")["search_delay_seconds"]
    # The JQL is not parsed. It only has to mention the project.
    quoted_key = f'"{project["key"]}"'
    if quoted_key not in request.query_param("jql"):
        raise JiraApiError(400, "The value does not exist for the field 'project'.")
    searchable_issues = [issue for issue in reversed(project["issues"].values()) if issue["at"] <= indexed_until]
    limit = request.int_query_param("maxResults", 50)
    results = [serializers.serialize_issue(world, request, project, issue) for issue in searchable_issues[:limit]]
    if is_cloud:
        return json_response(200, {"issues": results, "isLast": True})
    return json_response(200, {"issues": results, "total": len(searchable_issues)})


@ROUTES.add("POST", f"{API_PATH}/issue")
def create_issue(world: World, request: Request, version: str) -> Response:
    """Validate the fields and create an issue (not idempotent)."""
    fields = request.json_object().get("fields") or {}
    project_field = fields.get("project") or {}
    project = require_project(world, request, str(project_field.get("key") or ""))
    if errors := find_errors(world, request, fields):
        raise JiraApiError(400, **errors)

    number = max(map(int, project["issues"]), default=0) + 1
    issue_id = f"{project['id']}{number}"
    assignee = fields.get("assignee") or {}
    priority = fields.get("priority") or {}
    project["issues"][str(number)] = {
        "number": number,
        "id": issue_id,
        "status": "1",  # To Do
        "at": world.now(),  # creation time
        "ended": None,  # resolution time
        "summary": fields["summary"],
        "description": fields.get("description"),
        "labels": fields.get("labels") or [],
        "assignee": assignee.get("accountId") or assignee.get("name"),
        "priority": priority.get("id") or "3",  # Medium
        "fields": fields,
        "resolution": None,
        "comments": [],
        "links": [],
    }
    key = f"{project['key']}-{number}"
    request.record_effect("issue", key=key)
    return json_response(201, {"id": issue_id, "key": key, "self": f"{request.base_url}/rest/api/3/issue/{issue_id}"})


@ROUTES.add("GET", f"{API_PATH}/issue/{{name}}")
def get_issue(world: World, request: Request, version: str, name: str) -> Response:
    issue = require_issue(world, request, name)
    return json_response(200, serializers.serialize_issue(world, request, require_project(world, request), issue))


@ROUTES.add("GET", f"{API_PATH}/issue/{{name}}/comment")
def list_comments(world: World, request: Request, version: str, name: str) -> Response:
    issue = require_issue(world, request, name)
    comments = issue["comments"][::-1] if request.query_param("orderBy") == "-created" else issue["comments"]
    return _paginated_response(request, comments, "comments")


@ROUTES.add("POST", f"{API_PATH}/issue/{{name}}/comment")
def add_comment(world: World, request: Request, version: str, name: str) -> Response:
    issue = require_issue(world, request, name)
    body = request.json_object().get("body")
    if not body or not is_valid_rich_text(request, body):
        raise JiraApiError(400, comment="Comment body is not valid!")
    comment = {"id": str(FIRST_ID + len(issue["comments"])), "body": body}
    issue["comments"].append(comment)
    request.record_effect("comment", issue=name)
    return json_response(201, comment)


@ROUTES.add("GET", f"{API_PATH}/issue/{{name}}/remotelink")
def list_remote_links(world: World, request: Request, version: str, name: str) -> Response:
    return json_response(200, require_issue(world, request, name)["links"])


@ROUTES.add("POST", f"{API_PATH}/issue/{{name}}/remotelink")
def upsert_remote_link(world: World, request: Request, version: str, name: str) -> Response:
    """Create a remote link, or update the one with the same `globalId`."""
    issue = require_issue(world, request, name)
    payload = request.json_object()
    target = payload.get("object") or {}
    if "url" not in target or "title" not in target:
        raise JiraApiError(400, title="'title' is required.")

    global_id = payload.get("globalId")
    link = next((candidate for candidate in issue["links"] if candidate["globalId"] == global_id), None)
    status = 200
    if link is None:
        link = {"id": FIRST_ID + len(issue["links"]), "globalId": global_id}
        issue["links"].append(link)
        status = 201
    link["object"] = target
    request.record_effect("link", issue=name, url=target["url"])
    return json_response(status, {"id": link["id"], "self": f"{request.base_url}{request.path}/{link['id']}"})


@ROUTES.add("GET", f"{API_PATH}/issue/{{name}}/transitions")
def list_transitions(world: World, request: Request, version: str, name: str) -> Response:
    """List the available transitions: one to every other status."""
    issue = require_issue(world, request, name)
    return json_response(200, {"transitions": _build_transitions(world, issue)})


@ROUTES.add("POST", f"{API_PATH}/issue/{{name}}/transitions")
def transition_issue(world: World, request: Request, version: str, name: str) -> Response:
    issue = require_issue(world, request, name)
    payload = request.json_object()
    requested = payload.get("transition") or {}
    transitions_by_id = {candidate["id"]: candidate for candidate in _build_transitions(world, issue)}
    transition = transitions_by_id.get(str(requested.get("id")))
    if transition is None:
        raise JiraApiError(400, "It seems that you have tried to perform a workflow operation that is not valid.")

    fields = payload.get("fields") or {}
    resolution = fields.get("resolution") or {}
    resolution_id = resolution.get("id")
    if "resolution" in transition["fields"] and not resolution_id:
        raise JiraApiError(400, resolution="Resolution is required.")
    set_issue_status(world, issue, transition["to"]["id"], resolution_id)
    request.record_effect("move", issue=name, status=transition["to"]["name"])
    return empty_response(204)


def set_issue_status(world: World, issue: dict[str, Any], status_id: str, resolution_id: str | None = None) -> None:
    """Set an issue's status. A status in the done category also sets the resolution."""
    is_done = serializers.serialize_status(world, status_id)["statusCategory"]["key"] == "done"
    if is_done:
        issue.update(status=status_id, ended=world.now(), resolution=resolution_id or "2")  # "2" is Done
    else:
        issue.update(status=status_id, ended=None, resolution=None)


def _build_transitions(world: World, issue: dict[str, Any]) -> list[dict[str, Any]]:
    """Return a transition to every other status. A transition's ID is its target status ID followed by "1"."""
    requires_resolution = world.settings("jira")["asks_resolution"]
    resolutions = [{"id": str(number), "name": name} for number, name in enumerate(RESOLUTIONS, start=1)]
    screen_fields = {
        "resolution": {"required": True, "name": "Resolution", "hasDefaultValue": False, "allowedValues": resolutions}
    }
    return [
        {
            "id": f"{id_}1",
            "name": f"Go to {id_}",
            "to": serializers.serialize_status(world, id_),
            "fields": screen_fields if requires_resolution and category == "done" else {},
        }
        for id_, _, category in STATUSES
        if id_ != issue["status"]
    ]


def _paginated_response(request: Request, items: Sequence[object], list_key: str) -> Response:
    page = Page(items, request.int_query_param("startAt", 0), min(request.int_query_param("maxResults", 50), 100))
    if not is_cloud_request(request) and list_key != "comments":
        list_key = "values"  # Data Center uses this key for every list except comments
    return json_response(
        200, {"startAt": page.offset, "maxResults": page.size, "total": len(items), list_key: page.items}
    )
