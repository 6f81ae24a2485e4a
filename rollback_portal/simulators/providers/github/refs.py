"""GitHub simulator endpoints for branches and tags. Writes are checked against rules and protection."""

from rollback_portal.simulators.server.messages import Request, Response, empty_response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World

from . import history, rules, workflow_runs
from .access import GitHubApiError, Repository, format_timestamp, paginated_response, require_repository
from .serializers import get_repo_url

ROUTES = Routes()
REPO_PATH = "/repos/{owner}/{repo}"


@ROUTES.add("GET", f"{REPO_PATH}/git/ref/{{ref:path}}", f"{REPO_PATH}/git/refs/{{ref:path}}")
def get_ref(world: World, request: Request, owner: str, repo: str, ref: str) -> Response:
    """Return a ref by its exact name, without `refs/`."""
    repository = require_repository(world, request, owner, repo)
    if ref not in repository["refs"]:
        raise GitHubApiError(404, "Not Found")
    return json_response(200, serialize_ref(repository, ref, request.base_url))


@ROUTES.add("GET", f"{REPO_PATH}/git/matching-refs/{{ref:path}}")
def list_matching_refs(world: World, request: Request, owner: str, repo: str, ref: str) -> Response:
    """List the refs that start with the given prefix."""
    repository = require_repository(world, request, owner, repo)
    matches = [
        serialize_ref(repository, name, request.base_url) for name in sorted(repository["refs"]) if name.startswith(ref)
    ]
    return paginated_response(request, matches)


@ROUTES.add("GET", f"{REPO_PATH}/git/refs")
def list_refs(world: World, request: Request, owner: str, repo: str) -> Response:
    repository = require_repository(world, request, owner, repo)
    return paginated_response(
        request, [serialize_ref(repository, name, request.base_url) for name in sorted(repository["refs"])]
    )


@ROUTES.add("POST", f"{REPO_PATH}/git/refs")
def create_ref(world: World, request: Request, owner: str, repo: str) -> Response:
    """Create a branch or tag. An existing ref is never moved."""
    repository = require_repository(world, request, owner, repo, "write")
    body = request.json_object()
    name = str(body.get("ref") or "")
    sha = str(body.get("sha") or "")
    add_ref(world, request, repository, name, sha)
    return json_response(201, serialize_ref(repository, name.removeprefix("refs/"), request.base_url))


def add_ref(world: World, request: Request, repository: Repository, name: str, sha: str) -> None:
    """Validate and store a new ref. Raises GitHubApiError."""
    ref = name.removeprefix("refs/")
    if not name.startswith("refs/") or ref.count("/") < 1:
        raise GitHubApiError(422, "Reference name must start with 'refs/'.")
    if sha not in repository["commits"] and sha not in repository["tags"]:
        raise GitHubApiError(422, "Object does not exist")
    if ref in repository["refs"]:
        raise GitHubApiError(422, "Reference already exists")
    # Git stores refs as files, so one ref cannot be the parent directory of another.
    if any(other.startswith(f"{ref}/") or ref.startswith(f"{other}/") for other in repository["refs"]):
        raise GitHubApiError(422, "Reference update failed")
    rules.enforce(world, request, repository, ref, ["creation"])
    repository["refs"][ref] = sha
    request.record_effect("create_ref", repository=repository["full_name"], ref=ref, sha=sha)


@ROUTES.add("PATCH", f"{REPO_PATH}/git/refs/{{ref:path}}")
def update_ref(world: World, request: Request, owner: str, repo: str, ref: str) -> Response:
    """Move a ref. A non-fast-forward update requires `force`."""
    repository = require_repository(world, request, owner, repo, "write")
    body = request.json_object()
    sha = str(body.get("sha") or "")
    force = bool(body.get("force"))
    if ref not in repository["refs"]:
        raise GitHubApiError(422, "Reference does not exist")
    if sha not in repository["commits"]:
        raise GitHubApiError(422, "Object does not exist")
    old_sha = repository["refs"][ref]
    is_fast_forward = old_sha in history.list_ancestors(repository, sha)
    rule_types = ["update"] if is_fast_forward else ["update", "non_fast_forward"]
    if not is_fast_forward and not force:
        raise GitHubApiError(422, "Update is not a fast forward")
    rules.enforce(world, request, repository, ref, rule_types)
    if sha != old_sha:
        repository["refs"][ref] = sha
        request.record_effect(
            "update_ref", repository=repository["full_name"], ref=ref, sha=sha, was=old_sha, force=force
        )
        workflow_runs.handle_push(world, repository, ref)
    return json_response(200, serialize_ref(repository, ref, request.base_url))


@ROUTES.add("DELETE", f"{REPO_PATH}/git/refs/{{ref:path}}")
def delete_ref(world: World, request: Request, owner: str, repo: str, ref: str) -> Response:
    """Delete a ref. Its commits remain."""
    repository = require_repository(world, request, owner, repo, "write")
    if ref not in repository["refs"]:
        raise GitHubApiError(422, "Reference does not exist")
    rules.enforce(world, request, repository, ref, ["deletion"])
    old_sha = repository["refs"].pop(ref)
    request.record_effect("delete_ref", repository=repository["full_name"], ref=ref, was=old_sha)
    return empty_response(204)


@ROUTES.add("GET", f"{REPO_PATH}/git/tags/{{sha}}")
def get_tag(world: World, request: Request, owner: str, repo: str, sha: str) -> Response:
    """Return an annotated tag object."""
    repository = require_repository(world, request, owner, repo)
    if sha not in repository["tags"]:
        raise GitHubApiError(404, "Not Found")
    stored_tag = repository["tags"][sha]
    repo_url = get_repo_url(request.base_url, repository)
    target = {"sha": stored_tag["object"], "type": "commit", "url": f"{repo_url}/git/commits/{stored_tag['object']}"}
    tagger = {**history.BOT_AUTHOR, "date": format_timestamp(stored_tag["at"])}
    body = {"sha": sha, "node_id": f"TA_{sha[:12]}", "url": f"{repo_url}/git/tags/{sha}", "tag": stored_tag["tag"]}
    verification = {"verified": False, "reason": "unsigned", "signature": None, "payload": None, "verified_at": None}
    return json_response(
        200, {**body, "message": stored_tag["tag"], "tagger": tagger, "object": target, "verification": verification}
    )


@ROUTES.add("GET", f"{REPO_PATH}/tags")
def list_tags(world: World, request: Request, owner: str, repo: str) -> Response:
    """List all tags with their commits."""
    repository = require_repository(world, request, owner, repo)
    repo_url = get_repo_url(request.base_url, repository)
    payloads = []
    for ref, sha in sorted(repository["refs"].items(), reverse=True):
        if ref.startswith("tags/"):
            commit = history.peel_tag(repository, sha)
            target = {"sha": commit, "url": f"{repo_url}/commits/{commit}"}
            name = ref.removeprefix("tags/")
            payloads.append(
                {"name": name, "commit": target, "node_id": f"REF_{name}", "zipball_url": "", "tarball_url": ""}
            )
    return paginated_response(request, payloads)


def serialize_ref(repository: Repository, ref: str, base_url: str) -> dict[str, object]:
    repo_url = get_repo_url(base_url, repository)
    sha = repository["refs"][ref]
    object_type = "tag" if sha in repository["tags"] else "commit"
    target = {"type": object_type, "sha": sha, "url": f"{repo_url}/git/{object_type}s/{sha}"}
    return {"ref": f"refs/{ref}", "node_id": f"REF_{ref}", "url": f"{repo_url}/git/refs/{ref}", "object": target}
