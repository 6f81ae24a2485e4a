"""Simulates the team's GitHub workflow that checks out a commit and deploys it to Convex."""

from rollback_portal.simulators.server.messages import HttpError, Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World

from .account import apply_due_changes, get_deployment
from .seed import Deployment

ROUTES = Routes()
WORKFLOW_PATH = "/repos/{owner}/{repository}/actions/workflows/{workflow}"
FIRST_RUN_ID = 30_433_642


@ROUTES.add("GET", WORKFLOW_PATH)
def get_workflow(world: World, request: Request, owner: str, repository: str, workflow: str) -> Response:
    _get_deployment_or_404(world, request, owner, repository, workflow)
    return json_response(
        200, {"id": 161335, "name": "Deploy Convex", "path": f".github/workflows/{workflow}", "state": "active"}
    )


@ROUTES.add("POST", f"{WORKFLOW_PATH}/dispatches")
def dispatch_workflow(world: World, request: Request, owner: str, repository: str, workflow: str) -> Response:
    """Start the workflow. If the commit is known, it is deployed after a delay."""
    deployment = _get_deployment_or_404(world, request, owner, repository, workflow)
    body = request.json_object()
    inputs = body.get("inputs") or {}
    commit = inputs.get("commit")
    if body.get("ref") != "main" or not isinstance(commit, str):
        raise HttpError(json_response(422, {"message": f"No ref found for: {body.get('ref')}", "status": "422"}))

    settings = world.settings("convex")
    deployable_commits = deployment["known"]
    # Either hash may be abbreviated.
    matches = [sha for sha in deployable_commits if sha.startswith(commit) or commit.startswith(sha)]
    if matches and not settings["deploy_fails"]:
        deployment["deploys"].append({"commit": matches[0], "due": world.now() + settings["deploy_seconds"]})
    request.record_effect("dispatch", organisation=deployment["organisation"], commit=commit)

    run_id = FIRST_RUN_ID + len(deployment["deploys"])
    run_url = f"https://github.com/{owner}/{repository}/actions/runs/{run_id}"
    return json_response(
        200,
        {
            "workflow_run_id": run_id,
            "run_url": run_url.replace("github.com", "api.github.com/repos"),
            "html_url": run_url,
        },
    )


def _get_deployment_or_404(world: World, request: Request, owner: str, repository: str, workflow: str) -> Deployment:
    organisation = world.state("convex")["pipeline_tokens"][request.bearer_token()]
    deployment = get_deployment(world, organisation)
    if deployment["repository"] != f"{owner}/{repository}" or workflow != "deploy-convex.yml":
        raise HttpError(json_response(404, {"message": "Not Found", "status": "404"}))
    apply_due_changes(world, deployment)
    return deployment
