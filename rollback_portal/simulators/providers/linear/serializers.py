"""Stored records as GraphQL objects. Fields with arguments or relations are callables, resolved lazily."""

from collections.abc import Callable, Mapping
from typing import Any

from rollback_portal.simulators.server.world import World
from rollback_portal.simulators.shared.pagination import get_page_after
from rollback_portal.simulators.shared.timestamps import format_iso_millis

from .access import Workspace, build_field_error

Arguments = dict[str, Any]
JsonObject = dict[str, Any]
DEFAULT_PAGE_SIZE = 50
COMPARATORS: dict[str, Callable[[object, Any], bool]] = {
    "eq": lambda actual, operand: actual == operand,
    "neq": lambda actual, operand: actual != operand,
    "in": lambda actual, operand: actual in operand,
    "contains": lambda actual, operand: str(operand) in str(actual),
    "containsIgnoreCase": lambda actual, operand: str(operand).lower() in str(actual).lower(),
    "eqIgnoreCase": lambda actual, operand: str(operand).lower() == str(actual).lower(),
}
SHARED_ACCESS_DEFAULTS = {"viewerHasOnlySharedAccess": False, "disallowedIssueFields": []}


def serialize_issue(world: World, workspace: Workspace, issue: JsonObject) -> JsonObject:
    """Return an issue as a GraphQL object. Relations are resolvers that take the field's arguments."""
    identifier = f"{workspace['team']['key']}-{issue['number']}"
    timestamps = {"createdAt": format_iso_millis(issue["at"]), "updatedAt": format_iso_millis(issue["changed"])}
    state = workspace["states"][issue["state"]]
    priority_labels = ("No priority", "Urgent", "High", "Medium", "Low")
    return {
        "id": issue["id"],
        "identifier": identifier,
        "title": issue["title"],
        "description": issue["description"],
        "url": f"{workspace['url']}/issue/{identifier}",
        "branchName": f"portal/{identifier.lower()}",
        "priorityLabel": priority_labels[issue["priority"]],
        "prioritySortOrder": 0,
        "customerTicketCount": 0,
        "inheritsSharedAccess": False,
        "sharedAccess": {"isShared": False, "sharedWithCount": 0, "sharedWithUsers": [], **SHARED_ACCESS_DEFAULTS},
        "archivedAt": format_iso_millis(issue["archived"]) if issue["archived"] else None,
        "completedAt": timestamps["updatedAt"] if state["type"] == "completed" else None,
        "canceledAt": timestamps["updatedAt"] if state["type"] == "canceled" else None,
        **timestamps,
        "labelIds": issue["labels"],
        "previousIdentifiers": [],
        "reactions": [],
        "reactionData": [],
        "number": issue["number"],
        "priority": issue["priority"],
        "boardOrder": 0,
        "sortOrder": 0,
        "state": serialize_state(world, workspace, state),
        "team": lambda _: serialize_team(world, workspace),
        "creator": lambda _: serialize_user(world, workspace, workspace["users"][0]),
        "assignee": lambda _: _serialize_assignee(world, workspace, issue),
        "labels": lambda args: paginate(_serialize_labels(world, workspace, issue), args),
        "comments": lambda args: paginate(_serialize_comments(world, workspace, issue), args),
        "attachments": lambda args: paginate(_serialize_attachments(world, workspace, issue), args),
    }


def _serialize_labels(world: World, workspace: Workspace, issue: JsonObject) -> list[JsonObject]:
    return [serialize_label(world, workspace, label) for label in workspace["labels"] if label["id"] in issue["labels"]]


def _serialize_comments(world: World, workspace: Workspace, issue: JsonObject) -> list[JsonObject]:
    return [serialize_comment(world, workspace, comment) for comment in _list_for_issue(workspace, "comments", issue)]


def _serialize_attachments(world: World, workspace: Workspace, issue: JsonObject) -> list[JsonObject]:
    attachments = _list_for_issue(workspace, "attachments", issue)
    return [serialize_attachment(world, workspace, attachment) for attachment in attachments]


def serialize_comment(world: World, workspace: Workspace, comment: JsonObject) -> JsonObject:
    timestamps = {"createdAt": format_iso_millis(comment["at"]), "updatedAt": format_iso_millis(comment["at"])}
    url = f"{workspace['url']}/issue/{workspace['team']['key']}#comment-{comment['id'][:8]}"
    core_fields = {"id": comment["id"], "body": comment["body"], "url": url, "issueId": comment["issue"]}
    issue = workspace["issues"][comment["issue"]]
    extra_fields: JsonObject = {"reactions": [], "reactionData": [], "quotedText": None, "archivedAt": None}
    return {**core_fields, **timestamps, **extra_fields, "issue": lambda _: serialize_issue(world, workspace, issue)}


def serialize_attachment(world: World, workspace: Workspace, attachment: JsonObject) -> JsonObject:
    timestamps = {"createdAt": format_iso_millis(attachment["at"]), "updatedAt": format_iso_millis(attachment["at"])}
    return {
        "id": attachment["id"],
        "title": attachment["title"],
        "url": attachment["url"],
        **timestamps,
        "subtitle": attachment["subtitle"],
        "metadata": attachment["metadata"],
        "groupBySource": False,
        "archivedAt": None,
        "issue": lambda _: serialize_issue(world, workspace, workspace["issues"][attachment["issue"]]),
    }


def serialize_state(world: World, workspace: Workspace, state: JsonObject) -> JsonObject:
    timestamps = {"createdAt": format_iso_millis(workspace["at"]), "updatedAt": format_iso_millis(workspace["at"])}
    default_fields = {"color": "#95a2b3", "archivedAt": None, "description": None}
    return {**state, **default_fields, **timestamps, "team": lambda _: serialize_team(world, workspace)}


def serialize_team(world: World, workspace: Workspace) -> JsonObject:
    """Serialize the workspace's single team. Relations are GraphQL resolvers that take the field's arguments."""
    team = workspace["team"]
    timestamps = {"createdAt": format_iso_millis(workspace["at"]), "updatedAt": format_iso_millis(workspace["at"])}
    states = [serialize_state(world, workspace, state) for state in workspace["states"].values()]
    return {
        **team,
        **timestamps,
        "displayName": team["name"],
        "archivedAt": None,
        "timezone": "UTC",
        "states": lambda args: paginate(_filter_nodes(states, args), args),
        "issues": lambda args: paginate(_filter_nodes(serialize_issues(world, workspace), args), args),
        "organization": lambda _: serialize_organization(world, workspace),
    }


def serialize_user(world: World, workspace: Workspace, user: JsonObject) -> JsonObject:
    timestamps = {"createdAt": format_iso_millis(workspace["at"]), "updatedAt": format_iso_millis(workspace["at"])}
    token_owner = workspace["users"][0]
    flags = {"active": True, "guest": False, "isMe": user is token_owner, "app": False, "owner": False}
    profile_fields = {"displayName": user["name"], "url": workspace["url"], "archivedAt": None}
    return {
        **user,
        **profile_fields,
        **timestamps,
        **flags,
        "organization": lambda _: serialize_organization(world, workspace),  # a GraphQL resolver, called if selected
    }


def serialize_label(world: World, workspace: Workspace, label: JsonObject) -> JsonObject:
    timestamps = {
        "createdAt": format_iso_millis(workspace["at"]),
        "updatedAt": format_iso_millis(workspace["at"]),
        "archivedAt": None,
    }
    return {**label, **timestamps, "organization": lambda _: serialize_organization(world, workspace)}


def serialize_organization(world: World, workspace: Workspace) -> JsonObject:
    """Serialize the workspace, which Linear's schema calls an organization."""
    is_free_plan = world.settings("linear")["issue_limit"] is not None
    timestamps = {"createdAt": format_iso_millis(workspace["at"]), "updatedAt": format_iso_millis(workspace["at"])}
    subscription = {"id": workspace["id"], "type": "standard", "seats": 12, **timestamps}
    return {
        "id": workspace["id"],
        "name": workspace["name"],
        "urlKey": workspace["slug"],
        **timestamps,
        "createdIssueCount": len(workspace["issues"]),
        "subscription": None if is_free_plan else subscription,
        "projectStatuses": [],
        "allowedAuthServices": [],
        "previousUrlKeys": [],
        "customersConfiguration": {},
        "userCount": 2,
        "roadmapEnabled": False,
        "samlEnabled": False,
        "scimEnabled": False,
        "archivedAt": None,
    }


def serialize_issues(world: World, workspace: Workspace) -> list[JsonObject]:
    """Serialize all issues, latest first."""
    return [serialize_issue(world, workspace, issue) for issue in reversed(workspace["issues"].values())]


def require_issue(world: World, workspace: Workspace, reference: str) -> JsonObject:
    """Return the stored issue by ID or identifier. Raises a not-found field error otherwise."""
    for candidate in workspace["issues"].values():
        identifier = f"{workspace['team']['key']}-{candidate['number']}"
        if reference.lower() in (candidate["id"], identifier.lower()):
            return candidate
    raise build_not_found_error("Issue")


def build_not_found_error(entity_type: str) -> Exception:
    return build_field_error(
        "invalid input", f"Entity not found: {entity_type}", f"Could not find referenced {entity_type}."
    )


def paginate(nodes: list[JsonObject], args: Arguments) -> JsonObject:
    """Return one page as a Relay connection, using `first` and `after`."""
    page = get_page_after(nodes, args.get("after"), int(args.get("first") or DEFAULT_PAGE_SIZE))
    edges = [{"node": node, "cursor": node["id"]} for node in page.items]
    cursors = {
        "startCursor": edges[0]["cursor"] if edges else None,
        "endCursor": edges[-1]["cursor"] if edges else None,
    }
    page_info = {"hasNextPage": page.has_next, "hasPreviousPage": page.offset > 0, **cursors}
    return {"nodes": page.items, "edges": edges, "pageInfo": page_info}


def matches_filter(value: object, filter_spec: Mapping[str, Any]) -> bool:
    """Return True if `value` matches a Linear filter."""
    for name, condition in filter_spec.items():
        if name in ("and", "or"):
            results = [matches_filter(value, clause) for clause in condition]
            is_match = all(results) if name == "and" else any(results)
        elif name in COMPARATORS:
            is_match = COMPARATORS[name](value, condition)
        else:  # a field with a nested filter
            is_match = matches_filter(_resolve_field(value, name), condition)
        if not is_match:
            return False
    return True


def _resolve_field(node: object, name: str) -> object:
    """Return a node's field, or None. A relation is a resolver, which is called with no GraphQL arguments."""
    value = node.get(name) if isinstance(node, Mapping) else None
    return value({}) if callable(value) else value


def _filter_nodes(nodes: list[JsonObject], args: Arguments) -> list[JsonObject]:
    return [node for node in nodes if matches_filter(node, args.get("filter") or {})]


def _list_for_issue(workspace: Workspace, collection: str, issue: JsonObject) -> list[JsonObject]:
    return [record for record in workspace[collection].values() if record["issue"] == issue["id"]]


def _serialize_assignee(world: World, workspace: Workspace, issue: JsonObject) -> JsonObject | None:
    assignee = next((user for user in workspace["users"] if user["id"] == issue["assignee"]), None)
    return serialize_user(world, workspace, assignee) if assignee else None
