"""GitHub simulator endpoints for Actions: workflows, dispatches, runs and run controls."""

from typing import Any

from apps.providers.simulation.messages import Request, Response, empty_response, json_response
from apps.providers.simulation.routing import Routes
from apps.providers.simulation.world import World

from . import workflow_runs
from .access import GitHubApiError, Repository, format_timestamp, paginated_response, require_repository
from .history import peel_tag
from .serializers import get_repo_url

ROUTES = Routes()
ACTIONS_PATH = "/repos/{owner}/{repo}/actions"
WORKFLOWS_PATH = "/repos/{owner}/{repo}/actions/workflows"
MAX_WORKFLOW_INPUTS = 25
RUN_DETAILS_API_VERSION = "2026-03-10"  # a dispatch always returns its run


@ROUTES.add("GET", WORKFLOWS_PATH)
def list_workflows(world: World, request: Request, owner: str, repo: str) -> Response:
    repository = require_repository(world, request, owner, repo)
    base_url = get_repo_url(request.base_url, repository)
    return paginated_response(
        request, [_serialize_workflow(workflow, base_url) for workflow in repository["workflows"]], "workflows"
    )


@ROUTES.add("GET", f"{WORKFLOWS_PATH}/{{name}}")
def get_workflow(world: World, request: Request, owner: str, repo: str, name: str) -> Response:
    """Return a workflow by file name or ID."""
    repository = require_repository(world, request, owner, repo)
    return json_response(
        200, _serialize_workflow(_get_workflow_or_404(repository, name), get_repo_url(request.base_url, repository))
    )


@ROUTES.add("POST", f"{WORKFLOWS_PATH}/{{name}}/dispatches")
def dispatch_workflow(world: World, request: Request, owner: str, repo: str, name: str) -> Response:
    """Start a new run on every call. The response identifies the run only if requested and supported."""
    repository = require_repository(world, request, owner, repo, "write")
    workflow, body = _get_workflow_or_404(repository, name), request.json_object()
    settings = world.settings("github")
    is_new_api = request.headers.get("x-github-api-version") == RUN_DETAILS_API_VERSION
    if "return_run_details" in body and not settings["knows_return_run_details"]:
        raise GitHubApiError(400, 'Invalid request.\n\n"return_run_details" is not a permitted key.')
    ref, inputs = str(body.get("ref") or ""), body.get("inputs") or {}
    branch = ref.removeprefix("refs/heads/").removeprefix("refs/tags/")
    sha = repository["refs"].get(f"heads/{branch}") or repository["refs"].get(f"tags/{branch}")
    if sha is None:
        raise GitHubApiError(422, f"No ref found for: {ref}")
    _validate_inputs(workflow, inputs)
    resolved_inputs = {
        **{key: input_spec.get("default", "") for key, input_spec in workflow["inputs"].items()},
        **inputs,
    }
    title = workflow["name"]
    for key, value in resolved_inputs.items():
        title = (workflow["run_name"] or title) if title == workflow["name"] else title
        title = title.replace(f"${{{{ inputs.{key} }}}}", str(value))
    commit = peel_tag(repository, sha)
    run = workflow_runs.start_run(
        world,
        repository,
        workflow,
        branch=branch,
        sha=commit,
        event="workflow_dispatch",
        title=title,
        inputs=resolved_inputs,
    )
    request.record_effect("dispatch", repository=repository["full_name"], workflow=workflow["path"], run=run["id"])
    if not (body.get("return_run_details") or is_new_api) or not settings["tells_run"]:
        return empty_response(204)
    url = f"{get_repo_url(request.base_url, repository)}/actions/runs/{run['id']}"
    html_url = url.replace("/repos/", "/", 1)
    return json_response(200, {"workflow_run_id": run["id"], "run_url": url, "html_url": html_url})


@ROUTES.add("GET", f"{WORKFLOWS_PATH}/{{name}}/runs", f"{ACTIONS_PATH}/runs")
def list_runs(world: World, request: Request, owner: str, repo: str, name: str = "") -> Response:
    """List runs by event, branch, commit and status, newest first. A new run is listed after a delay."""
    repository = require_repository(world, request, owner, repo)
    workflow_id = _get_workflow_or_404(repository, name)["id"] if name else 0
    workflow_runs.apply_completed_runs(world, repository)
    base_url, matches = get_repo_url(request.base_url, repository), []
    for run in reversed(repository["runs"]):
        payload = workflow_runs.serialize_run(world, repository, run, base_url)
        is_match = all(request.query_param(key) in ("", payload[key]) for key in ("event", "head_sha"))
        is_match = is_match and request.query_param("branch") in ("", run["branch"])
        is_match = is_match and request.query_param("status") in ("", payload["status"], payload["conclusion"] or "")
        if is_match and workflow_id in (0, run["workflow_id"]) and run["listed"] <= world.now():
            matches.append(payload)
    return paginated_response(request, matches, "workflow_runs")


@ROUTES.add("GET", f"{ACTIONS_PATH}/runs/{{number}}")
def get_run(world: World, request: Request, owner: str, repo: str, number: str) -> Response:
    repository = require_repository(world, request, owner, repo)
    workflow_run = _get_run_or_404(repository, number)
    workflow_runs.apply_completed_runs(world, repository)
    return json_response(
        200, workflow_runs.serialize_run(world, repository, workflow_run, get_repo_url(request.base_url, repository))
    )


@ROUTES.add("GET", f"{ACTIONS_PATH}/runs/{{number}}/jobs")
def list_jobs(world: World, request: Request, owner: str, repo: str, number: str) -> Response:
    """Return the run's single job."""
    repository = require_repository(world, request, owner, repo)
    workflow_run = _get_run_or_404(repository, number)
    base_url = get_repo_url(request.base_url, repository)
    return paginated_response(
        request,
        [_serialize_job(workflow_runs.serialize_run(world, repository, workflow_run, base_url), base_url)],
        "jobs",
    )


@ROUTES.add("POST", f"{ACTIONS_PATH}/runs/{{number}}/cancel")
def cancel_run(world: World, request: Request, owner: str, repo: str, number: str) -> Response:
    """Cancel a run that has not completed."""
    repository = require_repository(world, request, owner, repo, "write")
    workflow_run = _get_run_or_404(repository, number)
    if workflow_runs.get_run_status(workflow_run, world.now()) == "completed":
        raise GitHubApiError(409, "Cannot cancel a workflow run that is completed.")
    workflow_run.update(ends=world.now(), will="cancelled", waits=False)
    request.record_effect("cancel", run=workflow_run["id"])
    return json_response(202, {})


@ROUTES.add("POST", f"{ACTIONS_PATH}/runs/{{number}}/rerun")
def rerun(world: World, request: Request, owner: str, repo: str, number: str) -> Response:
    """Start a new attempt of the run."""
    repository = require_repository(world, request, owner, repo, "write")
    workflow_run, settings = _get_run_or_404(repository, number), world.settings("github")
    ends_at = world.now() + settings["run_seconds"]
    workflow_run.update(
        created=world.now(), ends=ends_at, will=settings["run_conclusion"], attempt=workflow_run["attempt"] + 1
    )
    workflow_run["deployed"] = False
    request.record_effect("rerun", run=workflow_run["id"])
    return json_response(201, {})


@ROUTES.add("GET", f"{ACTIONS_PATH}/runs/{{number}}/pending_deployments")
def list_pending_deployments(world: World, request: Request, owner: str, repo: str, number: str) -> Response:
    """Return the environment approval that a run is waiting for."""
    repository = require_repository(world, request, owner, repo)
    workflow_run = _get_run_or_404(repository, number)
    environment = {"id": 1, "name": "production", "html_url": "", "url": "", "node_id": "EN_1"}
    pending_deployment = {
        "environment": environment,
        "wait_timer": 0,
        "wait_timer_started_at": format_timestamp(workflow_run["created"]),
    }
    return json_response(
        200,
        [{**pending_deployment, "current_user_can_approve": True, "reviewers": []}] if workflow_run["waits"] else [],
    )


@ROUTES.add("POST", f"{ACTIONS_PATH}/runs/{{number}}/pending_deployments")
def review_pending_deployments(world: World, request: Request, owner: str, repo: str, number: str) -> Response:
    """Approve or reject a waiting run."""
    repository = require_repository(world, request, owner, repo, "write")
    workflow_run, body = _get_run_or_404(repository, number), request.json_object()
    if not {"environment_ids", "state", "comment"} <= set(body) or not workflow_run["waits"]:
        raise GitHubApiError(422, "Validation Failed")
    workflow_run.update(waits=False, created=world.now(), ends=world.now() + world.settings("github")["run_seconds"])
    if body["state"] == "rejected":
        workflow_run.update(will="failure", ends=world.now())
    request.record_effect("review", run=workflow_run["id"], state=body["state"])
    return json_response(200, [])


def _serialize_job(run: dict[str, Any], base_url: str) -> dict[str, object]:
    """Derive the job payload from the serialized run."""
    shared_keys = (
        "id",
        "name",
        "head_sha",
        "head_branch",
        "status",
        "conclusion",
        "created_at",
        "run_attempt",
        "html_url",
    )
    runner = {"runner_id": 1, "runner_name": "Hosted", "runner_group_id": 1, "runner_group_name": "Default"}
    links = {
        "run_url": run["url"],
        "check_run_url": f"{base_url}/check-runs/{run['id']}",
        "url": f"{base_url}/jobs/{run['id']}",
    }
    timestamps = {"started_at": run["created_at"], "completed_at": run["updated_at"] if run["conclusion"] else None}
    job_fields = {
        "run_id": run["id"],
        "node_id": f"J_{run['id']}",
        "workflow_name": run["name"],
        "steps": [],
        "labels": [],
    }
    shared_fields = {name: run[name] for name in shared_keys}
    return {
        **shared_fields,
        **runner,
        **links,
        **timestamps,
        **job_fields,
        "status": "queued" if run["status"] == "waiting" else run["status"],
    }


def _validate_inputs(workflow: dict[str, Any], inputs: dict[str, object]) -> None:
    if "workflow_dispatch" not in workflow["on"]:
        raise GitHubApiError(422, "Workflow does not have 'workflow_dispatch' trigger")
    if len(inputs) > MAX_WORKFLOW_INPUTS:
        raise GitHubApiError(422, "inputs: exceeds the maximum number of properties")
    if unknown_keys := [key for key in inputs if key not in workflow["inputs"]]:
        key_list = ", ".join(f'"{key}"' for key in unknown_keys)
        raise GitHubApiError(422, f"Unexpected inputs provided: [{key_list}]")
    for key, input_spec in workflow["inputs"].items():
        if input_spec.get("required") and key not in inputs and "default" not in input_spec:
            raise GitHubApiError(422, f"Required input '{key}' not provided")


def _get_workflow_or_404(repository: Repository, name: str) -> dict[str, Any]:
    for candidate in repository["workflows"]:
        if name in (str(candidate["id"]), candidate["path"].rpartition("/")[2]):
            return candidate
    raise GitHubApiError(404, "Not Found")


def _get_run_or_404(repository: Repository, number: str) -> dict[str, Any]:
    for candidate in repository["runs"]:
        if str(candidate["id"]) == number:
            return candidate
    raise GitHubApiError(404, "Not Found")


def _serialize_workflow(workflow: dict[str, Any], base_url: str) -> dict[str, object]:
    url = f"{base_url}/actions/workflows/{workflow['id']}"
    fields = {
        "id": workflow["id"],
        "node_id": f"W_{workflow['id']}",
        "name": workflow["name"],
        "path": workflow["path"],
    }
    timestamps = {"created_at": format_timestamp(0), "updated_at": format_timestamp(0)}
    return {
        **fields,
        "state": workflow["state"],
        **timestamps,
        "url": url,
        "html_url": url,
        "badge_url": f"{url}/badge.svg",
    }
