"""GitHub simulator endpoints for Actions: workflows, dispatches, runs and run controls."""

from collections.abc import Mapping
from typing import Any

from rollback_portal.simulators.server.messages import Request, Response, empty_response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World

from . import workflow_runs
from .access import (
    GitHubApiError,
    Repository,
    format_timestamp,
    get_record_or_404,
    paginated_response,
    require_repository,
)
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
    workflow = _get_workflow_or_404(repository, name)
    body = request.json_object()
    settings = world.settings("github")
    if "return_run_details" in body and not settings["knows_return_run_details"]:  # simulates an older server
        raise GitHubApiError(400, 'Invalid request.\n\n"return_run_details" is not a permitted key.')
    ref = str(body.get("ref") or "")
    branch_or_tag = ref.removeprefix("refs/heads/").removeprefix("refs/tags/")
    sha = repository["refs"].get(f"heads/{branch_or_tag}") or repository["refs"].get(f"tags/{branch_or_tag}")
    if sha is None:
        raise GitHubApiError(422, f"No ref found for: {ref}")
    inputs = body.get("inputs") or {}
    _validate_inputs(workflow, inputs)

    default_inputs = {key: input_spec.get("default", "") for key, input_spec in workflow["inputs"].items()}
    resolved_inputs = {**default_inputs, **inputs}
    title = _render_run_title(workflow, resolved_inputs)
    commit = peel_tag(repository, sha)
    run = workflow_runs.start_run(
        world,
        repository,
        workflow,
        branch=branch_or_tag,
        sha=commit,
        event="workflow_dispatch",
        title=title,
        inputs=resolved_inputs,
    )
    request.record_effect("dispatch", repository=repository["full_name"], workflow=workflow["path"], run=run["id"])

    is_new_api = request.headers.get("x-github-api-version") == RUN_DETAILS_API_VERSION
    wants_run_details = body.get("return_run_details") or is_new_api
    supports_run_details = settings["tells_run"]  # False simulates a server that ignores the request for them
    if not wants_run_details or not supports_run_details:
        return empty_response(204)
    url = f"{get_repo_url(request.base_url, repository)}/actions/runs/{run['id']}"
    html_url = url.replace("/repos/", "/", 1)
    return json_response(200, {"workflow_run_id": run["id"], "run_url": url, "html_url": html_url})


def _render_run_title(workflow: Mapping[str, str], inputs: Mapping[str, object]) -> str:
    """Fill the inputs into the workflow's `run-name`. A run without inputs is named after the workflow."""
    if not inputs:
        return workflow["name"]
    title = workflow["run_name"] or workflow["name"]
    for key, value in inputs.items():
        title = title.replace("${{ inputs." + key + " }}", str(value))
    return title


@ROUTES.add("GET", f"{WORKFLOWS_PATH}/{{name}}/runs", f"{ACTIONS_PATH}/runs")
def list_runs(world: World, request: Request, owner: str, repo: str, name: str = "") -> Response:
    """List runs by event, branch, commit and status, newest first. A new run is listed after a delay."""
    repository = require_repository(world, request, owner, repo)
    workflow_id = _get_workflow_or_404(repository, name)["id"] if name else None
    workflow_runs.apply_completed_runs(world, repository)
    base_url = get_repo_url(request.base_url, repository)
    matches = []
    for run in reversed(repository["runs"]):
        is_other_workflow = workflow_id is not None and run["workflow_id"] != workflow_id
        visible_from = run["listed"]
        if is_other_workflow or visible_from > world.now():
            continue
        payload = workflow_runs.serialize_run(world, repository, run, base_url)
        if _matches_run_filters(request, payload, run["branch"]):
            matches.append(payload)
    return paginated_response(request, matches, key="workflow_runs")


def _matches_run_filters(request: Request, payload: Mapping[str, object], branch: str) -> bool:
    accepted_values: dict[str, list[object]] = {
        "event": [payload["event"]],
        "head_sha": [payload["head_sha"]],
        "branch": [branch],
        "status": [payload["status"], payload["conclusion"]],
    }
    for parameter, values in accepted_values.items():
        filter_value = request.query_param(parameter)
        if filter_value and filter_value not in values:
            return False
    return True


@ROUTES.add("GET", f"{ACTIONS_PATH}/runs/{{number}}")
def get_run(world: World, request: Request, owner: str, repo: str, number: str) -> Response:
    repository = require_repository(world, request, owner, repo)
    workflow_run = get_record_or_404(repository["runs"], number)
    workflow_runs.apply_completed_runs(world, repository)
    return json_response(
        200, workflow_runs.serialize_run(world, repository, workflow_run, get_repo_url(request.base_url, repository))
    )


@ROUTES.add("GET", f"{ACTIONS_PATH}/runs/{{number}}/jobs")
def list_jobs(world: World, request: Request, owner: str, repo: str, number: str) -> Response:
    """Return the run's single job."""
    repository = require_repository(world, request, owner, repo)
    workflow_run = get_record_or_404(repository["runs"], number)
    base_url = get_repo_url(request.base_url, repository)
    run_payload = workflow_runs.serialize_run(world, repository, workflow_run, base_url)
    return paginated_response(request, [_serialize_job(run_payload, base_url)], "jobs")


@ROUTES.add("POST", f"{ACTIONS_PATH}/runs/{{number}}/cancel")
def cancel_run(world: World, request: Request, owner: str, repo: str, number: str) -> Response:
    """Cancel a run that has not completed."""
    repository = require_repository(world, request, owner, repo, "write")
    workflow_run = get_record_or_404(repository["runs"], number)
    if workflow_runs.get_run_status(workflow_run, world.now()) == "completed":
        raise GitHubApiError(409, "Cannot cancel a workflow run that is completed.")
    workflow_run.update(ends=world.now(), will="cancelled", waits=False)  # "will" is the run's conclusion
    request.record_effect("cancel", run=workflow_run["id"])
    return json_response(202, {})


@ROUTES.add("POST", f"{ACTIONS_PATH}/runs/{{number}}/rerun")
def rerun(world: World, request: Request, owner: str, repo: str, number: str) -> Response:
    """Start a new attempt of the run."""
    repository = require_repository(world, request, owner, repo, "write")
    workflow_run = get_record_or_404(repository["runs"], number)
    settings = world.settings("github")
    workflow_run.update(
        created=world.now(),
        ends=world.now() + settings["run_seconds"],
        will=settings["run_conclusion"],  # the conclusion that it will report when it ends
        attempt=workflow_run["attempt"] + 1,
        deployed=False,  # so that its effects are applied again when it completes
    )
    request.record_effect("rerun", run=workflow_run["id"])
    return json_response(201, {})


@ROUTES.add("GET", f"{ACTIONS_PATH}/runs/{{number}}/pending_deployments")
def list_pending_deployments(world: World, request: Request, owner: str, repo: str, number: str) -> Response:
    """Return the environment approval that a run is waiting for."""
    repository = require_repository(world, request, owner, repo)
    workflow_run = get_record_or_404(repository["runs"], number)
    if not workflow_run["waits"]:
        return json_response(200, [])
    environment = {"id": 1, "name": "production", "html_url": "", "url": "", "node_id": "EN_1"}
    pending_deployment = {
        "environment": environment,
        "wait_timer": 0,
        "wait_timer_started_at": format_timestamp(workflow_run["created"]),
        "current_user_can_approve": True,
        "reviewers": [],
    }
    return json_response(200, [pending_deployment])


@ROUTES.add("POST", f"{ACTIONS_PATH}/runs/{{number}}/pending_deployments")
def review_pending_deployments(world: World, request: Request, owner: str, repo: str, number: str) -> Response:
    """Approve or reject a waiting run."""
    repository = require_repository(world, request, owner, repo, "write")
    workflow_run = get_record_or_404(repository["runs"], number)
    body = request.json_object()
    has_required_keys = all(key in body for key in ("environment_ids", "state", "comment"))
    awaits_review = workflow_run["waits"]
    if not has_required_keys or not awaits_review:
        raise GitHubApiError(422, "Validation Failed")
    # The run's simulated duration starts again once it is reviewed.
    workflow_run.update(waits=False, created=world.now(), ends=world.now() + world.settings("github")["run_seconds"])
    if body["state"] == "rejected":
        workflow_run.update(will="failure", ends=world.now())  # "will" is the run's conclusion
    request.record_effect("review", run=workflow_run["id"], state=body["state"])
    return json_response(200, [])


def _serialize_job(run: dict[str, Any], base_url: str) -> dict[str, object]:
    """Return a workflow run's only job, derived from the serialized run."""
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
    shared_fields = {name: run[name] for name in shared_keys}
    return {
        **shared_fields,
        "runner_id": 1,
        "runner_name": "Hosted",
        "runner_group_id": 1,
        "runner_group_name": "Default",
        "run_url": run["url"],
        "check_run_url": f"{base_url}/check-runs/{run['id']}",
        "url": f"{base_url}/jobs/{run['id']}",
        "started_at": run["created_at"],
        "completed_at": run["updated_at"] if run["conclusion"] else None,
        "run_id": run["id"],
        "node_id": f"J_{run['id']}",
        "workflow_name": run["name"],
        "steps": [],
        "labels": [],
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
        _, _, file_name = candidate["path"].rpartition("/")
        if name in (str(candidate["id"]), file_name):
            return candidate
    raise GitHubApiError(404, "Not Found")


def _serialize_workflow(workflow: dict[str, Any], base_url: str) -> dict[str, object]:
    url = f"{base_url}/actions/workflows/{workflow['id']}"
    return {
        "id": workflow["id"],
        "node_id": f"W_{workflow['id']}",
        "name": workflow["name"],
        "path": workflow["path"],
        "state": workflow["state"],
        "created_at": format_timestamp(0),
        "updated_at": format_timestamp(0),
        "url": url,
        "html_url": url,
        "badge_url": f"{url}/badge.svg",
    }
