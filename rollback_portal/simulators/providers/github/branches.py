"""GitHub simulator endpoints for branches and classic branch protection."""

from rollback_portal.simulators.server.messages import Request, Response, empty_response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World

from . import history, rules
from .access import GitHubApiError, Repository, paginated_response, require_repository
from .serializers import get_repo_url

ROUTES = Routes()
REPO_PATH = "/repos/{owner}/{repo}"
NO_STATUS_CHECKS: dict[str, object] = {"enforcement_level": "off", "contexts": [], "checks": []}
REQUIRED_PROTECTION_KEYS = ("required_status_checks", "enforce_admins", "required_pull_request_reviews", "restrictions")


@ROUTES.add("GET", f"{REPO_PATH}/branches")
def list_branches(world: World, request: Request, owner: str, repo: str) -> Response:
    repository = require_repository(world, request, owner, repo)
    names = [ref.removeprefix("heads/") for ref in sorted(repository["refs"]) if ref.startswith("heads/")]
    return paginated_response(request, [serialize_branch(world, repository, name, request.base_url) for name in names])


@ROUTES.add("GET", f"{REPO_PATH}/branches/{{branch:path}}/protection")
def get_protection(world: World, request: Request, owner: str, repo: str, branch: str) -> Response:
    """Return a branch's classic protection. Requires admin permission."""
    repository = rules.require_rules_plan(world, request, owner, repo, "admin")
    if branch not in repository["protections"]:
        raise GitHubApiError(404, "Branch not protected")
    return json_response(200, _serialize_protection(repository, branch, request.base_url))


@ROUTES.add("PUT", f"{REPO_PATH}/branches/{{branch:path}}/protection")
def update_protection(world: World, request: Request, owner: str, repo: str, branch: str) -> Response:
    """Replace the branch's protection. Four keys are required."""
    repository = rules.require_rules_plan(world, request, owner, repo, "admin")
    body = request.json_object()
    if missing_keys := [name for name in REQUIRED_PROTECTION_KEYS if name not in body]:
        raise GitHubApiError(422, f"Invalid request.\n\n{', '.join(missing_keys)} weren't supplied.")
    force = bool(body.get("allow_force_pushes"))
    locked = bool(body.get("lock_branch"))
    repository["protections"][branch] = {"force": force, "locked": locked}
    request.record_effect("protect", repository=repository["full_name"], branch=branch)
    return json_response(200, _serialize_protection(repository, branch, request.base_url))


@ROUTES.add("DELETE", f"{REPO_PATH}/branches/{{branch:path}}/protection")
def delete_protection(world: World, request: Request, owner: str, repo: str, branch: str) -> Response:
    repository = rules.require_rules_plan(world, request, owner, repo, "admin")
    if branch not in repository["protections"]:
        raise GitHubApiError(404, "Branch not protected")
    del repository["protections"][branch]
    request.record_effect("unprotect", repository=repository["full_name"], branch=branch)
    return empty_response(204)


@ROUTES.add("GET", f"{REPO_PATH}/branches/{{branch:path}}")
def get_branch(world: World, request: Request, owner: str, repo: str, branch: str) -> Response:
    repository = require_repository(world, request, owner, repo)
    if f"heads/{branch}" not in repository["refs"]:
        raise GitHubApiError(404, "Branch not found")
    return json_response(200, serialize_branch(world, repository, branch, request.base_url))


def serialize_branch(world: World, repository: Repository, name: str, base_url: str) -> dict[str, object]:
    """Serialize a branch with its head commit and whether any protection or ruleset applies."""
    repo_url = get_repo_url(base_url, repository)
    sha = repository["refs"][f"heads/{name}"]
    is_protected = name in repository["protections"] or bool(rules.list_active_rulesets(repository, f"heads/{name}"))
    protection_summary = {"enabled": is_protected, "required_status_checks": {**NO_STATUS_CHECKS}}
    return {
        "name": name,
        "commit": history.serialize_repo_commit(repository, sha, repo_url),
        "protected": is_protected,
        "protection": protection_summary,
        "protection_url": f"{repo_url}/branches/{name}/protection",
        "_links": {"self": f"{repo_url}/branches/{name}", "html": f"{repo_url}/tree/{name}"},
    }


def _serialize_protection(repository: Repository, branch: str, base_url: str) -> dict[str, object]:
    stored_protection = repository["protections"][branch]
    return {
        "url": f"{get_repo_url(base_url, repository)}/branches/{branch}/protection",
        "enforce_admins": {"enabled": True, "url": ""},
        "allow_force_pushes": {"enabled": stored_protection["force"]},
        "allow_deletions": {"enabled": False},
        "lock_branch": {"enabled": stored_protection["locked"]},
        "required_linear_history": {"enabled": stored_protection.get("linear", False)},
        "required_conversation_resolution": {"enabled": False},
        "block_creations": {"enabled": False},
        "allow_fork_syncing": {"enabled": False},
        "required_signatures": {"enabled": False, "url": ""},
    }
