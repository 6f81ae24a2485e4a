"""GitHub simulator GraphQL endpoint: viewer, commit and pull request lookup, revertPullRequest and createRef."""

from collections.abc import Callable
from typing import Any

from rollback_portal.simulators.server.messages import Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World
from rollback_portal.simulators.shared import git
from rollback_portal.simulators.shared.graphql import FieldError, InvalidQueryError, execute_request, load_schema

from . import history, pulls, refs
from .access import GitHubApiError, Repository, get_token, may_change_workflows, require_repository

ROUTES = Routes()
Arguments = dict[str, Any]


@ROUTES.add("POST", "/graphql")
def handle_graphql(world: World, request: Request) -> Response:
    """Execute a GraphQL document. Failures are returned in `errors` with status 200."""
    query = {
        "viewer": {"login": "rollback-portal", "id": "U_1", "databaseId": 1},
        "rateLimit": {"limit": 5000, "remaining": world.settings("github")["requests_left"], "cost": 1},
        "repository": lambda arguments: _resolve_repository(world, request, arguments),
        "nodes": lambda arguments: [_resolve_commit(world, request, node_id) for node_id in arguments["ids"]],
    }
    mutation = {
        "revertPullRequest": lambda arguments: _run_mutation(_revert_pull_request, world, request, arguments),
        "createRef": lambda arguments: _run_mutation(_create_ref, world, request, arguments),
    }
    try:
        return json_response(
            200, execute_request(request.json_object(), load_schema(__file__), {"query": query, "mutation": mutation})
        )
    except InvalidQueryError as error:
        return json_response(200, {"errors": [{"message": str(error), "locations": [{"line": 1, "column": 1}]}]})


def _run_mutation(
    resolver: Callable[[World, Request, Arguments], object], world: World, request: Request, arguments: Arguments
) -> object:
    """Call the resolver with the mutation's input, converting a REST error into a GraphQL error."""
    try:
        return resolver(world, request, arguments["input"])
    except GitHubApiError as error:
        body = error.response.body.decode()
        error_type = {403: "FORBIDDEN", 404: "NOT_FOUND"}.get(error.response.status, "UNPROCESSABLE")
        # Take the value of "message" from the JSON body.
        _, _, text_from_message = body.partition('"message": "')
        message, _, _ = text_from_message.partition('"')
        raise FieldError(message, type=error_type) from None


def _resolve_repository(world: World, request: Request, repository_args: Arguments) -> dict[str, object]:
    """Resolve the GraphQL `repository(owner, name)` field. Its `pullRequest` field is a nested resolver."""
    try:
        repository = require_repository(
            world, request, str(repository_args.get("owner")), str(repository_args.get("name"))
        )
    except GitHubApiError:
        full_name = f"{repository_args.get('owner')}/{repository_args.get('name')}"
        raise FieldError(f"Could not resolve to a Repository with the name '{full_name}'.", type="NOT_FOUND") from None

    def resolve_pull_request(arguments: Arguments) -> dict[str, object]:
        try:
            pull = pulls.get_pull_or_404(repository, str(arguments.get("number")))
            return {**_serialize_pull(repository, pull, request), **_serialize_queue_fields(world, repository, pull)}
        except GitHubApiError:
            message = f"Could not resolve to a PullRequest with the number of {arguments.get('number')}."
            raise FieldError(message, type="NOT_FOUND") from None

    default_branch = {"name": repository["default_branch"], "prefix": "refs/heads/"}
    fields = {"id": f"R_{repository['id']}", "nameWithOwner": repository["full_name"], "name": repository["name"]}
    return {**fields, "defaultBranchRef": default_branch, "pullRequest": resolve_pull_request}


def _resolve_commit(world: World, request: Request, node_id: str) -> dict[str, object] | None:
    """Resolve a GraphQL commit ID (`C_<sha>`) in the token's organisation, with the pull requests that merged it."""
    state = world.state("github")
    organisation = state["tokens"][get_token(request)]["organisation"]
    for repository in state["repositories"].values():
        if repository["organisation"] != organisation:
            continue
        if sha := git.resolve_ref(repository, node_id.removeprefix("C_")):
            nodes = [
                _serialize_pull(repository, pull, request)
                for pull in repository["pulls"]
                if sha in _list_merged_commits(repository, pull)
            ]
            return {"__typename": "Commit", "id": node_id, "associatedPullRequests": {"nodes": nodes}}
    return None


def _list_merged_commits(repository: Repository, pull: dict[str, Any]) -> list[str]:
    if not (merge_sha := pull["merge_commit_sha"]):
        return []
    return git.list_range(repository, repository["commits"][merge_sha]["parents"][0], merge_sha)


def _serialize_queue_fields(world: World, repository: Repository, pull: dict[str, Any]) -> dict[str, object]:
    """Return the pull request's merge queue entry and its latest queue event."""
    state = pulls.advance_merge_queue(world, repository, pull)
    event = {"__typename": "AddedToMergeQueueEvent"}
    if state == "removed":
        # The "queue_fails" setting holds the reason for the removal.
        event = {"__typename": "RemovedFromMergeQueueEvent", "reason": world.settings("github")["queue_fails"]}
    was_ever_queued = "queued" in pull
    nodes = [event] if was_ever_queued else []
    entry = {"position": 1, "state": "AWAITING_CHECKS"} if state == "enqueued" else None
    return {"mergeQueueEntry": entry, "timelineItems": {"nodes": nodes}}


def _revert_pull_request(world: World, request: Request, arguments: Arguments) -> dict[str, object]:
    """Open, but do not merge, a pull request that reverts a merged one."""
    repository, pull = _find_pull_by_node_id(world, str(arguments.get("pullRequestId")))
    owner, name = repository["full_name"].split("/")
    require_repository(world, request, owner, name, "write")
    if pull["merged"] is None:
        raise FieldError("Pull request is not merged", type="UNPROCESSABLE")
    if world.settings("github")["revert_conflicts"]:
        raise FieldError("Sorry, this pull request couldn't be reverted automatically.", type="UNPROCESSABLE")
    paths = pulls.list_changed_paths(repository, pull)
    if not may_change_workflows(world) and any(path.startswith(history.WORKFLOW_DIRECTORY) for path in paths):
        # GitHub documents the rule, but not this mutation's reply.
        raise FieldError("Refusing to create or update a workflow without permission.", type="FORBIDDEN")

    base = repository["refs"][f"heads/{pull['base']}"]
    tree = history.write_revert_tree(repository, base, pull["merge_commit_sha"])
    title = arguments.get("title") or f'Revert "{pull["title"]}"'
    branch = f"revert-{pull['number']}-{pull['head']}"
    sha = history.write_commit(repository, tree_sha=tree, parents=[base], message=title, timestamp=world.now())
    refs.add_ref(world, request, repository, f"refs/heads/{branch}", sha)
    request.effects.clear()  # drop the branch's effect, so that only the pull request is recorded

    description = arguments.get("body") or f"Reverts {repository['full_name']}#{pull['number']}"
    revert_pull = pulls.add_pull(world, request, repository, branch, pull["base"], title, description)
    return {
        "pullRequest": _serialize_pull(repository, pull, request),
        "revertPullRequest": _serialize_pull(repository, revert_pull, request),
    }


def _create_ref(world: World, request: Request, arguments: Arguments) -> dict[str, object]:
    repositories = world.state("github")["repositories"].values()
    repository = next(
        (candidate for candidate in repositories if f"R_{candidate['id']}" == arguments.get("repositoryId")), None
    )
    if repository is None:
        raise FieldError("Could not resolve to a node with the global id.", type="NOT_FOUND")
    owner, name = repository["full_name"].split("/")
    require_repository(world, request, owner, name, "write")
    refs.add_ref(world, request, repository, str(arguments.get("name")), str(arguments.get("oid")))
    branch = str(arguments["name"]).removeprefix("refs/heads/")
    return {"ref": {"name": branch, "prefix": "refs/heads/"}}


def _find_pull_by_node_id(world: World, node_id: str) -> tuple[Repository, dict[str, Any]]:
    for repository in world.state("github")["repositories"].values():
        for pull in repository["pulls"]:
            if node_id == f"PR_{repository['id']}_{pull['number']}":
                return repository, pull
    raise FieldError(f"Could not resolve to a node with the global id of '{node_id}'.", type="NOT_FOUND")


def _serialize_pull(repository: Repository, pull: dict[str, Any], request: Request) -> dict[str, object]:
    rest_payload = pulls.serialize_pull(repository, pull, request.base_url, detailed=True)
    state = "MERGED" if rest_payload["merged"] else rest_payload["state"].upper()
    author_name = repository["commits"][pull["head_sha"]]["author"]["name"]
    return {
        "id": rest_payload["node_id"],
        "number": pull["number"],
        "title": pull["title"],
        "body": pull["body"],
        "url": rest_payload["html_url"],
        "state": state,
        "author": {"__typename": "User", "login": author_name.lower().replace(" ", "-"), "name": author_name},
        "headRefName": pull["head"],
        "baseRefName": pull["base"],
        "mergeable": "MERGEABLE",
    }
