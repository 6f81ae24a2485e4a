"""Answers what is asked of Linear: the queries, and the table of its mutations."""

from collections.abc import Callable
from functools import partial
from typing import Any

from apps.providers.simulation.graphql import Unreadable, answered, schema_of
from apps.providers.simulation.messages import Request, Response, answer
from apps.providers.simulation.routing import Routes
from apps.providers.simulation.world import World

from . import changing, serializers
from .access import Workspace, error, workspace_of, writing
from .serializers import Arguments, connection

ROUTES = Routes()
Change = Callable[[World, Request, Workspace, Arguments], Any]
CHANGES: dict[str, Change] = {
    "issueCreate": changing.create_issue,
    "issueUpdate": changing.update_issue,
    "issueArchive": changing.archive_issue,
    "commentCreate": changing.create_comment,
    "commentDelete": changing.delete_comment,
    "attachmentCreate": changing.create_attachment,
    "attachmentLinkURL": changing.link_url,
    "attachmentDelete": changing.delete_attachment,
}


@ROUTES.add("POST", "/graphql")
def serve(world: World, request: Request) -> Response:
    """Answers a document; errors of fields stand in it, with 200."""
    space = workspace_of(world, request)
    mutation = {name: partial(_changed, world, request, space, change) for name, change in CHANGES.items()}
    try:
        roots = {"query": _queries(world, space), "mutation": mutation}
        return answer(200, answered(request.object(), schema_of(__file__), roots))
    except Unreadable as unreadable:
        return answer(400, {"errors": [error("graphql error", str(unreadable))]})


def _changed(world: World, request: Request, space: Workspace, change: Change, given: Arguments) -> Any:
    writing(world)
    made = change(world, request, space, given)
    return {"success": True, "lastSyncId": float(len(space["issues"]) + len(space["comments"])), **made}


def _queries(world: World, space: Workspace) -> dict[str, Any]:
    every = {
        "issues": lambda: serializers.issues(world, space),
        "teams": lambda: [serializers.team(world, space)],
        "users": lambda: [serializers.user(world, space, one) for one in space["users"]],
        "workflowStates": lambda: [serializers.state(world, space, one) for one in space["states"].values()],
        "issueLabels": lambda: [serializers.label(world, space, one) for one in space["labels"]],
        "comments": lambda: [serializers.comment(world, space, one) for one in space["comments"].values()],
        "attachments": lambda: [serializers.attachment(world, space, one) for one in space["attachments"].values()],
    }
    lists = {name: partial(_list, nodes) for name, nodes in every.items()}
    links = lambda given: [one for one in every["attachments"]() if one["url"] == given["url"]]  # noqa: E731
    single = {
        "issue": lambda given: serializers.issue(world, space, serializers.find_issue(world, space, str(given["id"]))),
        "comment": lambda given: serializers.comment(world, space, _kept(space, "comments", given)),
        "attachment": lambda given: serializers.attachment(world, space, _kept(space, "attachments", given)),
        "workflowState": lambda given: serializers.state(world, space, _kept(space, "states", given)),
        "team": lambda given: _team(world, space, str(given["id"])),
        "user": lambda given: _user(world, space, str(given["id"])),
    }
    return {
        **lists,
        **single,
        "attachmentsForURL": lambda given: connection(links(given), given),
        "viewer": lambda _: serializers.user(world, space, space["users"][0]),
        "organization": lambda _: serializers.organization(world, space),
    }


def _list(nodes: Callable[[], list[Any]], given: Arguments) -> Any:
    fitting = [one for one in nodes() if serializers.fits(one, given.get("filter") or {})]
    return connection([one for one in fitting if given.get("includeArchived") or not one.get("archivedAt")], given)


def _kept(space: Workspace, kind: str, given: Arguments) -> Any:
    found = space[kind].get(str(given["id"]))
    if found is None:
        raise serializers.missing(kind.removesuffix("s").capitalize())
    return found


def _team(world: World, space: Workspace, name: str) -> Any:
    if name not in (space["team"]["id"], space["team"]["key"]):
        raise serializers.missing("Team")
    return serializers.team(world, space)


def _user(world: World, space: Workspace, name: str) -> Any:
    found = next((one for one in space["users"] if one["id"] == name), None)
    if found is None:
        raise serializers.missing("User")
    return serializers.user(world, space, found)
