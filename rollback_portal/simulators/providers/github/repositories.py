"""GitHub simulator endpoints for repositories, file contents, environments and the current user."""

import base64

from rollback_portal.simulators.server.messages import Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World

from .access import (
    GitHubApiError,
    error_response,
    format_timestamp,
    get_app_id,
    get_token,
    list_merge_methods,
    paginated_response,
    require_repository,
)
from .history import resolve
from .serializers import MERGE_OPTION_FIELDS, get_repo_url, serialize_authenticated_user, serialize_repository

ROUTES = Routes()
REPO_PATH = "/repos/{owner}/{repo}"


@ROUTES.add("GET", "/meta")
def get_meta(world: World, request: Request) -> Response:
    """Return server metadata. Enterprise Server includes its version, which `gh` requires."""
    version = {"installed_version": "3.17.0"} if request.original_path.startswith("/api/") else {}
    return json_response(200, {"verifiable_password_authentication": False, **version})


@ROUTES.add("GET", "/user")
def get_user(world: World, request: Request) -> Response:
    """Return the token's user. A GitHub App token has none and gets 403."""
    token = get_token(request)
    if "app_id" in world.state("github")["tokens"][token]:
        raise GitHubApiError(403, "Resource not accessible by integration")
    return json_response(200, serialize_authenticated_user(request.base_url))


@ROUTES.add("GET", "/rate_limit")
def get_rate_limit(world: World, request: Request) -> Response:
    remaining = world.settings("github")["requests_left"]
    core = {"limit": 5000, "remaining": remaining, "used": 5000 - remaining, "reset": int(world.now()) + 3600}
    return json_response(200, {"resources": {"core": core, "graphql": core, "search": core}, "rate": core})


def redirect_if_renamed(world: World, request: Request) -> Response | None:
    """Redirect a request for a renamed repository to its stable ID."""
    _, resource, *segments = request.path.split("/")
    if resource != "repos" or len(segments) < 2:
        return None
    owner, name, *subpath = segments
    repository_id = world.state("github")["renamed"].get(f"{owner}/{name}".lower())
    if repository_id is None:
        return None
    location = "/".join([request.base_url, "repositories", str(repository_id), *subpath])
    return error_response(301 if request.method == "GET" else 307, "Moved Permanently", location=location)


@ROUTES.add("GET", "/repositories/{number}")
def get_repository_by_id(world: World, request: Request, number: str) -> Response:
    for repository in world.state("github")["repositories"].values():
        if str(repository["id"]) == number:
            owner, name = repository["full_name"].split("/")
            return get_repository(world, request, owner, name)
    raise GitHubApiError(404, "Not Found")


@ROUTES.add("GET", REPO_PATH)
def get_repository(world: World, request: Request, owner: str, repo: str) -> Response:
    """Return the repository with the token's permissions on it."""
    repository = require_repository(world, request, owner, repo)
    access_level = world.settings("github")["rights"]
    is_app = get_app_id(world, request) is not None  # GitHub reports no push access for any app
    permissions = {
        "admin": access_level == "admin" and not is_app,
        "push": access_level != "read" and not is_app,
        "pull": True,
    }
    payload = serialize_repository(repository, request.base_url, permissions=permissions)
    merge_options = {field: method in list_merge_methods(world) for field, method in MERGE_OPTION_FIELDS.items()}
    return json_response(200, {**payload, **merge_options})


@ROUTES.add("GET", f"{REPO_PATH}/contents/{{path:path}}")
def get_contents(world: World, request: Request, owner: str, repo: str, path: str) -> Response:
    """Return a workflow file, the only kind of file that is simulated."""
    repository = require_repository(world, request, owner, repo)
    resolve(repository, request.query_param("ref") or repository["default_branch"])  # raises for an unknown ref
    workflow = next((candidate for candidate in repository["workflows"] if candidate["path"] == path), None)
    if workflow is None:
        raise GitHubApiError(404, "Not Found")
    text = workflow["text"]
    _, _, name = path.rpartition("/")
    encoded = base64.encodebytes(text.encode()).decode()
    url = f"{get_repo_url(request.base_url, repository)}/contents/{path}"
    fields: dict[str, object] = {
        "type": "file",
        "encoding": "base64",
        "size": len(text),
        "name": name,
        "path": path,
        "sha": "0" * 40,
    }
    fields["_links"] = {"self": url, "git": url, "html": url}
    return json_response(
        200, {**fields, "content": encoded, "url": url, "html_url": url, "git_url": url, "download_url": url}
    )


@ROUTES.add("GET", f"{REPO_PATH}/environments")
def list_environments(world: World, request: Request, owner: str, repo: str) -> Response:
    """List the environments with their required reviewers."""
    repository = require_repository(world, request, owner, repo)
    rules = [{"id": 1, "node_id": "GA_1", "type": "required_reviewers", "prevent_self_review": False, "reviewers": []}]
    requires_review = world.settings("github")["run_waits"]
    url = f"{get_repo_url(request.base_url, repository)}/environments"
    environments = [
        {
            "id": environment_id,
            "node_id": f"EN_{environment_id}",
            "name": name,
            "url": f"{url}/{name}",
            "html_url": f"{url}/{name}",
            "created_at": format_timestamp(0),
            "updated_at": format_timestamp(0),
            "protection_rules": rules if requires_review and name == "production" else [],
            "deployment_branch_policy": None,
        }
        for environment_id, name in enumerate(("production", "staging"), start=1)
    ]
    return paginated_response(request, environments, "environments")
