"""GitHub simulator endpoints for deployments and their statuses."""

from typing import Any

from rollback_portal.simulators.server.messages import Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World

from . import history, workflow_runs
from .access import (
    GitHubApiError,
    Repository,
    format_timestamp,
    get_record_or_404,
    paginated_response,
    require_repository,
)
from .serializers import get_repo_url, serialize_user

ROUTES = Routes()
DEPLOYMENTS_PATH = "/repos/{owner}/{repo}/deployments"
STATES = ("error", "failure", "inactive", "in_progress", "queued", "pending", "success")
MAX_DESCRIPTION_LENGTH = 140


@ROUTES.add("GET", DEPLOYMENTS_PATH)
def list_deployments(world: World, request: Request, owner: str, repo: str) -> Response:
    """List deployments by environment and commit, newest first."""
    repository = require_repository(world, request, owner, repo)
    workflow_runs.apply_completed_runs(world, repository)
    deployments = repository["deployments"]
    for field in ("environment", "sha"):
        if value := request.query_param(field):
            deployments = [deployment for deployment in deployments if deployment[field] == value]
    matches = [serialize_deployment(repository, deployment, request.base_url) for deployment in reversed(deployments)]
    return paginated_response(request, matches)


@ROUTES.add("POST", DEPLOYMENTS_PATH)
def create_deployment(world: World, request: Request, owner: str, repo: str) -> Response:
    """Create a deployment. With `auto_merge` (the default), an outdated ref gets a 202 and no deployment."""
    repository = require_repository(world, request, owner, repo, "write")
    body = request.json_object()
    sha = history.resolve(repository, str(body.get("ref") or ""))
    default_head = repository["refs"][f"heads/{repository['default_branch']}"]
    if body.get("auto_merge", True) and default_head not in history.list_ancestors(repository, sha):
        request.record_effect("auto_merge", repository=repository["full_name"])
        return json_response(
            202, {"message": f"Auto-merged {repository['default_branch']} into {body['ref']} on deployment."}
        )
    environment = str(body.get("environment") or "production")
    deployment = workflow_runs.add_deployment(world, repository, sha, timestamp=world.now(), environment=environment)
    deployment.update(ref=str(body["ref"]), description=body.get("description"))
    request.record_effect("deployment", repository=repository["full_name"], id=deployment["id"])
    return json_response(201, serialize_deployment(repository, deployment, request.base_url))


@ROUTES.add("GET", f"{DEPLOYMENTS_PATH}/{{number}}")
def get_deployment(world: World, request: Request, owner: str, repo: str, number: str) -> Response:
    repository = require_repository(world, request, owner, repo)
    return json_response(
        200, serialize_deployment(repository, get_record_or_404(repository["deployments"], number), request.base_url)
    )


@ROUTES.add("GET", f"{DEPLOYMENTS_PATH}/{{number}}/statuses")
def list_statuses(world: World, request: Request, owner: str, repo: str, number: str) -> Response:
    """List a deployment's statuses, newest first."""
    repository = require_repository(world, request, owner, repo)
    deployment = get_record_or_404(repository["deployments"], number)
    return paginated_response(
        request,
        [
            _serialize_status(repository, deployment, status, request.base_url)
            for status in reversed(deployment["statuses"])
        ],
    )


@ROUTES.add("POST", f"{DEPLOYMENTS_PATH}/{{number}}/statuses")
def create_status(world: World, request: Request, owner: str, repo: str, number: str) -> Response:
    repository = require_repository(world, request, owner, repo, "write")
    deployment = get_record_or_404(repository["deployments"], number)
    body = request.json_object()
    description = body.get("description") or ""
    has_valid_state = body.get("state") in STATES
    if not has_valid_state or len(str(description)) > MAX_DESCRIPTION_LENGTH:
        field = "description" if has_valid_state else "state"
        error = {"resource": "DeploymentStatus", "field": field, "code": "custom"}
        raise GitHubApiError(422, "Validation Failed", [error])
    status = {"id": workflow_runs.next_id(world), "state": body["state"], "at": world.now()}
    status["description"] = description
    deployment["statuses"].append(status)
    request.record_effect("deployment_status", deployment=deployment["id"], state=body["state"])
    return json_response(201, _serialize_status(repository, deployment, status, request.base_url))


def serialize_deployment(repository: Repository, deployment: dict[str, Any], base_url: str) -> dict[str, object]:
    repo_url = get_repo_url(base_url, repository)
    return {
        "id": deployment["id"],
        "node_id": f"DE_{deployment['id']}",
        "sha": deployment["sha"],
        "ref": deployment.get("ref") or repository["default_branch"],
        "task": "deploy",
        "payload": {},
        "environment": deployment["environment"],
        "original_environment": deployment["environment"],
        "description": deployment.get("description"),
        "creator": serialize_user(base_url),
        "created_at": format_timestamp(deployment["at"]),
        "updated_at": format_timestamp(deployment["at"]),
        "url": f"{repo_url}/deployments/{deployment['id']}",
        "statuses_url": f"{repo_url}/deployments/{deployment['id']}/statuses",
        "repository_url": repo_url,
        "transient_environment": False,
        "production_environment": deployment["environment"] == "production",
    }


def _serialize_status(
    repository: Repository, deployment: dict[str, Any], status: dict[str, Any], base_url: str
) -> dict[str, object]:
    url = f"{get_repo_url(base_url, repository)}/deployments/{deployment['id']}"
    return {
        "id": status["id"],
        "node_id": f"DES_{status['id']}",
        "state": status["state"],
        "description": status["description"],
        "environment": deployment["environment"],
        "creator": serialize_user(base_url),
        "created_at": format_timestamp(status["at"]),
        "updated_at": format_timestamp(status["at"]),
        "url": f"{url}/statuses/{status['id']}",
        "deployment_url": url,
        "repository_url": get_repo_url(base_url, repository),
        "target_url": "",
        "log_url": "",
        "environment_url": "",
    }
