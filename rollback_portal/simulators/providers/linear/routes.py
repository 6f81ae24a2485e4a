"""The simulated Linear GraphQL endpoint, with its query resolvers and mutation table."""

from collections.abc import Callable
from functools import partial
from typing import Any

from rollback_portal.simulators.server.messages import Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World
from rollback_portal.simulators.shared.graphql import InvalidQueryError, execute_request, load_schema

from . import mutations, serializers
from .access import Workspace, build_error, get_workspace, require_write_permission
from .serializers import Arguments, paginate

ROUTES = Routes()
Mutation = Callable[[World, Request, Workspace, Arguments], Any]
MUTATIONS: dict[str, Mutation] = {
    "issueCreate": mutations.create_issue,
    "issueUpdate": mutations.update_issue,
    "issueArchive": mutations.archive_issue,
    "commentCreate": mutations.create_comment,
    "commentDelete": mutations.delete_comment,
    "attachmentCreate": mutations.create_attachment,
    "attachmentLinkURL": mutations.link_url,
    "attachmentDelete": mutations.delete_attachment,
}


@ROUTES.add("POST", "/graphql")
def execute_graphql(world: World, request: Request) -> Response:
    """Execute a GraphQL document. Field errors are returned in the body with status 200."""
    workspace = get_workspace(world, request)
    mutation_resolvers = {
        name: partial(_run_mutation, world, request, workspace, mutate) for name, mutate in MUTATIONS.items()
    }
    try:
        roots = {"query": _build_query_resolvers(world, workspace), "mutation": mutation_resolvers}
        return json_response(200, execute_request(request.json_object(), load_schema(__file__), roots))
    except InvalidQueryError as parse_error:
        return json_response(400, {"errors": [build_error("graphql error", str(parse_error))]})


def _run_mutation(world: World, request: Request, workspace: Workspace, mutate: Mutation, args: Arguments) -> Any:
    require_write_permission(world)
    payload = mutate(world, request, workspace, args)
    return {"success": True, "lastSyncId": float(len(workspace["issues"]) + len(workspace["comments"])), **payload}


def _build_query_resolvers(world: World, workspace: Workspace) -> dict[str, Any]:
    """Return a resolver for each top-level query field. A resolver takes the field's GraphQL arguments."""
    return {**_build_list_resolvers(world, workspace), **_build_object_resolvers(world, workspace)}


def _build_list_resolvers(world: World, workspace: Workspace) -> dict[str, object]:
    """Return the resolvers of the query fields that return paginated lists."""
    node_loaders = {
        "issues": lambda: serializers.serialize_issues(world, workspace),
        "teams": lambda: [serializers.serialize_team(world, workspace)],
        "users": lambda: [serializers.serialize_user(world, workspace, user) for user in workspace["users"]],
        "workflowStates": lambda: [
            serializers.serialize_state(world, workspace, state) for state in workspace["states"].values()
        ],
        "issueLabels": lambda: [serializers.serialize_label(world, workspace, label) for label in workspace["labels"]],
        "comments": lambda: [
            serializers.serialize_comment(world, workspace, comment) for comment in workspace["comments"].values()
        ],
        "attachments": lambda: [
            serializers.serialize_attachment(world, workspace, attachment)
            for attachment in workspace["attachments"].values()
        ],
    }
    list_resolvers = {name: partial(_resolve_list, load_nodes) for name, load_nodes in node_loaders.items()}

    def resolve_attachments_for_url(args: Arguments) -> object:
        attachments = node_loaders["attachments"]()
        matches = [attachment for attachment in attachments if attachment["url"] == args["url"]]
        return paginate(matches, args)

    return {**list_resolvers, "attachmentsForURL": resolve_attachments_for_url}


def _build_object_resolvers(world: World, workspace: Workspace) -> dict[str, object]:
    """Return the resolvers of the query fields that return a single object."""
    return {
        "issue": lambda args: serializers.serialize_issue(
            world, workspace, serializers.require_issue(world, workspace, str(args["id"]))
        ),
        "comment": lambda args: serializers.serialize_comment(
            world, workspace, _require_record(workspace, "comments", args)
        ),
        "attachment": lambda args: serializers.serialize_attachment(
            world, workspace, _require_record(workspace, "attachments", args)
        ),
        "workflowState": lambda args: serializers.serialize_state(
            world, workspace, _require_record(workspace, "states", args)
        ),
        "team": lambda args: _resolve_team(world, workspace, str(args["id"])),
        "user": lambda args: _resolve_user(world, workspace, str(args["id"])),
        "viewer": lambda _: serializers.serialize_user(world, workspace, workspace["users"][0]),
        "organization": lambda _: serializers.serialize_organization(world, workspace),
    }


def _resolve_list(load_nodes: Callable[[], list[Any]], args: Arguments) -> dict[str, object]:
    matches = [node for node in load_nodes() if serializers.matches_filter(node, args.get("filter") or {})]
    if not args.get("includeArchived"):
        matches = [node for node in matches if not node.get("archivedAt")]
    return paginate(matches, args)


def _require_record(workspace: Workspace, collection: str, args: Arguments) -> Any:
    record = workspace[collection].get(str(args["id"]))
    if record is None:
        raise serializers.build_not_found_error(collection.removesuffix("s").capitalize())
    return record


def _resolve_team(world: World, workspace: Workspace, key_or_id: str) -> dict[str, object]:
    if key_or_id not in (workspace["team"]["id"], workspace["team"]["key"]):
        raise serializers.build_not_found_error("Team")
    return serializers.serialize_team(world, workspace)


def _resolve_user(world: World, workspace: Workspace, user_id: str) -> dict[str, object]:
    user = next((candidate for candidate in workspace["users"] if candidate["id"] == user_id), None)
    if user is None:
        raise serializers.build_not_found_error("User")
    return serializers.serialize_user(world, workspace, user)
