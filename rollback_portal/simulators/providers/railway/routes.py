"""Simulates Railway's GraphQL API. Each rollout is a deployment, so a rollback creates a copy with a new ID.

Settings, with defaults:

- `plan` ("free"), `is_peak_time` (false) and `remaining_requests`
- `may_read_variables` (false): it is unconfirmed that a project token may read a deployment's variables
- `active_status` ("SUCCESS"), `has_exited` (false) and `overlap_seconds` (0)
- `instance` ({}): fields of the service instance to override, such as `cronSchedule`
- `config_file` ({}): deploy settings from railway.json, which only a deployment reports
- `rollback_error`: the message of an error that follows a rollback
- `marks_rollbacks` and `project_token_may_roll_back` (true): undocumented, but reported by users

Control actions: `change_variables` {version, variables} deploys the newest image again with other variables, and
`add_unbuilt_deployments` {status, count} adds skipped or failed builds.
"""

from __future__ import annotations

from typing import Any

from rollback_portal.simulators.server.messages import MalformedRequestError, Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import ErrorDetails, State, World
from rollback_portal.simulators.shared.graphql import (
    FieldError,
    InvalidQueryError,
    execute_request,
    get_operation_type,
    load_schema,
)
from rollback_portal.simulators.shared.hosted_app import APP_NAME, HostedApp, Record, RolloutStatus, add_release
from rollback_portal.simulators.shared.hosts import HostMode, HostSimulator, deploy_fix
from rollback_portal.simulators.shared.timestamps import format_iso_millis

SLUG = "railway"
PROJECT_TOKEN, ACCOUNT_TOKEN = "simulated-railway-project-token", "simulated-railway-account-token"
PROJECT_ID = "11111111-1111-4111-8111-111111111111"
ENVIRONMENT_ID = "22222222-2222-4222-8222-222222222222"
SERVICE_ID = "33333333-3333-4333-8333-333333333333"
NOT_AUTHORIZED = "Not Authorized"
REQUESTS_PER_HOUR = {"free": 100, "hobby": 1_000, "pro": 10_000}
STATUSES = {RolloutStatus.IN_PROGRESS: "DEPLOYING", RolloutStatus.FAILED: "FAILED"}
DOMAINS = {"customDomains": [], "serviceDomains": [{"domain": f"{APP_NAME}.up.railway.example"}]}
OVERLAP_SECONDS = 900

routes = Routes()


def _format_id(number: int) -> str:
    return f"{number:08d}-dddd-4ddd-8ddd-dddddddddddd"


def _get_reference(app: HostedApp, release: Record) -> str:
    """Return the ID of the release's first deployment that did not fail, or else of its first one."""
    rollouts = [rollout for rollout in app.rollouts if rollout["release"] == release["number"]]
    without_failures = [rollout for rollout in rollouts if rollout["result"] != RolloutStatus.FAILED]
    original = min(without_failures or rollouts, key=lambda rollout: rollout["number"])
    return _format_id(original["number"])


def _build_connection(*nodes: Record) -> Record:
    return {"edges": [{"node": node} for node in nodes]}


def _list_active_rollouts(app: HostedApp) -> list[Record]:
    """Return the serving rollout and, during the overlap, the one that it replaced."""
    succeeded = [rollout for rollout in app.rollouts if app.get_status(rollout) is RolloutStatus.SUCCEEDED]
    is_overlapping = app.now < succeeded[0]["ends"] + succeeded[0].get("overlap_seconds", 0)
    return succeeded[:2] if is_overlapping else succeeded[:1]


def _get_traffic(app: HostedApp) -> dict[int, float]:
    numbers = {rollout["release"] for rollout in _list_active_rollouts(app)}
    return dict.fromkeys(numbers, 100 / len(numbers))


class Resolvers:
    """The root fields for one request."""

    def __init__(self, app: HostedApp, request: Request) -> None:
        self.app, self.request = app, request

    def build_roots(self) -> dict[str, Record]:
        """Return the root resolvers for GraphQL queries and mutations.

        A project token may query `projectToken`, while other tokens may query `apiToken` and `projects` instead.
        """
        instance = {"serviceId": SERVICE_ID, "serviceName": APP_NAME, "domains": DOMAINS}
        environment = {"id": ENVIRONMENT_ID, "name": "production", "serviceInstances": _build_connection(instance)}
        project = {"id": PROJECT_ID, "name": "Storefront", "environments": _build_connection(environment)}
        is_project_token = "project-access-token" in self.request.headers
        query = {
            "projectToken": {"project": project, "environment": environment} if is_project_token else _deny,
            "apiToken": _deny if is_project_token else {"workspaces": [{"id": "workspace-1"}]},
            "projects": _deny if is_project_token else _build_connection(project),
            "deployments": self._list_deployments,
            "deploymentSnapshot": self._get_snapshot,
            "serviceInstance": self._get_instance,
        }
        return {"query": query, "mutation": {"deploymentRollback": self._roll_back}}

    def _list_deployments(self, arguments: Record) -> Record:
        filters = dict(arguments["input"])
        statuses = filters.pop("status", {})
        if filters != {"projectId": PROJECT_ID, "environmentId": ENVIRONMENT_ID, "serviceId": SERVICE_ID}:
            raise FieldError(NOT_AUTHORIZED)
        nodes = [*map(self._serialize, self.app.rollouts), *self.app.state.get("unbuilt_deployments", ())]
        nodes.sort(key=lambda node: node["createdAt"], reverse=True)
        nodes = [node for node in nodes if node["status"] not in statuses.get("notIn", ())]
        if "in" in statuses:
            nodes = [node for node in nodes if node["status"] in statuses["in"]]
        page = nodes[: arguments["first"]]
        return {**_build_connection(*page), "pageInfo": {"hasNextPage": len(page) < len(nodes)}}

    def _get_instance(self, arguments: Record) -> Record:
        if arguments != {"environmentId": ENVIRONMENT_ID, "serviceId": SERVICE_ID}:
            raise FieldError(NOT_AUTHORIZED)
        return {
            "activeDeployments": [self._serialize(rollout) for rollout in _list_active_rollouts(self.app)],
            "latestDeployment": self._serialize(self.app.rollouts[0]),
            "domains": DOMAINS,
            "overlapSeconds": self.app.settings["overlap_seconds"],
            **self.app.settings["instance"],
        }

    def _get_snapshot(self, arguments: Record) -> Record:
        if not self.app.settings["may_read_variables"]:
            raise FieldError(NOT_AUTHORIZED)
        release = self.app.get_release(self._find_rollout(arguments["deploymentId"])["release"])
        return {"variables": {**release["variables"], "RAILWAY_DEPLOYMENT_ID": arguments["deploymentId"]}}

    def _roll_back(self, arguments: Record) -> bool:
        if "project-access-token" in self.request.headers and not self.app.settings["project_token_may_roll_back"]:
            raise FieldError(NOT_AUTHORIZED)
        if self.app.settings["plan"] == "free" and self.app.settings["is_peak_time"]:
            raise FieldError("Free-tier deploys to us-west2 are not available during peak hours.")
        rollout = self._find_rollout(arguments["id"])
        if not self._serialize(rollout)["canRollback"]:
            raise FieldError("Cannot rollback this deployment")
        copy = self.app.start_rollout(shares={rollout["release"]: 100})  # 100% of traffic
        copy["overlap_seconds"] = self.app.settings["overlap_seconds"]
        self.request.record_effect("deployment_rolled_back", deployment=arguments["id"])
        # Simulate an error that is returned although the rollback took effect.
        if message := self.app.settings["rollback_error"]:
            raise FieldError(message)
        return True

    def _find_rollout(self, deployment_id: str) -> Record:
        for rollout in self.app.rollouts:
            if _format_id(rollout["number"]) == deployment_id:
                return rollout
        raise FieldError("Deployment not found")

    def _serialize(self, rollout: Record) -> Record:
        """Serialize one of the simulated app's rollouts as a Railway deployment."""
        app = self.app
        release = app.get_release(rollout["release"])
        status = app.get_status(rollout)
        is_active = rollout in _list_active_rollouts(app)
        newer_rollouts = [other for other in app.rollouts if other["number"] > rollout["number"]]
        replaced_at = min((newer["ends"] for newer in newer_rollouts), default=None)
        updated_at = rollout["started"] if replaced_at is None else replaced_at
        return {
            "id": _format_id(rollout["number"]),
            "status": app.settings["active_status"] if is_active else STATUSES.get(status, "REMOVED"),
            "createdAt": format_iso_millis(rollout["started"]),
            "statusUpdatedAt": format_iso_millis(updated_at),
            "canRollback": status is RolloutStatus.SUCCEEDED and release["available"],
            "deploymentStopped": not is_active or app.settings["has_exited"],
            "snapshotId": f"snapshot-{rollout['number']}",
            "service": {"project": {"subscriptionType": app.settings["plan"]}},
            "meta": {
                "reason": rollout["trigger"] if app.settings["marks_rollbacks"] else "deploy",
                "image": f"registry.example/{APP_NAME}:{release['version']}",
                "imageDigest": release["digest"],
                "commitHash": release["commit"],
                "branch": "main",
                "serviceManifest": {"deploy": app.settings["config_file"]},
            },
        }


def _deny(arguments: Record) -> None:
    raise FieldError(NOT_AUTHORIZED)


@routes.add("POST", "/graphql/v2")
def execute(world: World, request: Request) -> Response:
    """Execute a GraphQL request."""
    app = HostedApp(world, SLUG)
    try:
        result = execute_request(request.json_object(), load_schema(__file__), Resolvers(app, request).build_roots())
    except InvalidQueryError as error:
        return _build_error_response(ErrorDetails(400, str(error)))
    limit = REQUESTS_PER_HOUR[app.settings["plan"]]
    remaining = min(limit, app.settings["remaining_requests"])
    return json_response(200, result, x_ratelimit_limit=str(limit), x_ratelimit_remaining=str(remaining))


def _build_error_response(error: ErrorDetails) -> Response:
    if error.status in (401, 403):
        return json_response(200, {"data": None, "errors": [{"message": NOT_AUTHORIZED}]})
    return error.to_response({"errors": [{"message": error.message}]})


def _authorize(world: World, request: Request) -> Response | None:
    if request.headers.get("project-access-token") == PROJECT_TOKEN or request.bearer_token() == ACCOUNT_TOKEN:
        return None
    return _build_error_response(ErrorDetails(401, NOT_AUTHORIZED))


def _is_mutation(request: Request) -> bool:
    try:
        return get_operation_type(request.json_object()) == "mutation"
    except MalformedRequestError:
        return False


def _seed(state: State) -> None:
    state["simulation"].update(
        plan="free",
        is_peak_time=False,
        remaining_requests=9_000,
        active_status="SUCCESS",
        may_read_variables=False,
        rollback_error="",
        has_exited=False,
        overlap_seconds=0,
        instance={},
        config_file={},
        marks_rollbacks=True,
        project_token_may_roll_back=True,
    )


def _change_variables(world: World, params: dict[str, Any]) -> dict[str, object]:
    """Simulate a user changing environment variables, which redeploys the newest image as a new release."""
    app = HostedApp(world, SLUG)
    previous = app.releases[0]
    release = add_release(app.state, params["version"], app.now, **params["variables"])
    release.update(digest=previous["digest"], commit=previous["commit"])
    app.start_rollout(shares={release["number"]: 100}, trigger="redeploy")  # 100% of traffic
    return {"reference": _get_reference(app, release)}


def _add_unbuilt_deployments(world: World, params: dict[str, Any]) -> dict[str, object]:
    nodes = world.state(SLUG).setdefault("unbuilt_deployments", [])
    fields = {"status": params["status"], "canRollback": False, "deploymentStopped": True}
    for _ in range(params["count"]):
        nodes.append({"id": f"unbuilt-{len(nodes)}", "createdAt": format_iso_millis(world.now()), **fields})
    return {}


SIMULATOR = HostSimulator(
    slug=SLUG,
    routes=routes,
    settings={"project": PROJECT_ID, "environment": ENVIRONMENT_ID, "service": SERVICE_ID},
    credentials={"token": PROJECT_TOKEN},
    get_reference=_get_reference,
    authorize=_authorize,
    error_response=_build_error_response,
    seed=_seed,
    mutates=_is_mutation,
    control_actions={"change_variables": _change_variables, "add_unbuilt_deployments": _add_unbuilt_deployments},
    next_actions={
        "git_deploy": deploy_fix,
        "cli_deploy": deploy_fix,
        "scale_up": lambda app: None,  # new replicas join the active deployment
    },
    modes=(
        HostMode("overlap", lambda app: app.settings.update(overlap_seconds=OVERLAP_SECONDS), OVERLAP_SECONDS),
        HostMode("unmarked_rollbacks", lambda app: app.settings.update(marks_rollbacks=False, may_read_variables=True)),
    ),
    get_traffic=_get_traffic,
).build()
