"""The AWS Lambda simulator: one function with one alias. A version's number is its release's number.

A switch is instant. A slow or failed rollout appears as provisioned concurrency that is being allocated or has failed.
Settings: `page_size` (50). Control action: `set_version_state` {version, state, reason_code}.
"""

from __future__ import annotations

from rollback_portal.simulators.server.messages import HttpError, Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import ErrorDetails, State, World
from rollback_portal.simulators.shared import aws
from rollback_portal.simulators.shared.hosted_app import APP_NAME, HostedApp, Record, RolloutStatus
from rollback_portal.simulators.shared.hosts import HostSimulator, deploy_fix
from rollback_portal.simulators.shared.pagination import Page
from rollback_portal.simulators.shared.timestamps import format_iso_millis

SLUG, ALIAS = "aws_lambda", "live"
FUNCTION_ARN = f"arn:aws:lambda:{aws.REGION}:{aws.ACCOUNT_ID}:function:{APP_NAME}"
FUNCTION_PATH = "/2015-03-31/functions/{function}"
ERRORS_BY_STATUS = {
    400: (400, "InvalidParameterValueException"),
    401: (403, "ExpiredTokenException"),
    403: (403, "AccessDeniedException"),
    404: (404, "ResourceNotFoundException"),
    409: (409, "ResourceConflictException"),
    412: (412, "PreconditionFailedException"),
    429: (429, "TooManyRequestsException"),
}
ALLOCATION_BY_STATUS = {RolloutStatus.IN_PROGRESS: "IN_PROGRESS", RolloutStatus.FAILED: "FAILED"}
ROUTES = Routes()
ROUTES.add("POST", "/", mutates=False)(aws.serve_sts)


def render_error(details: ErrorDetails) -> Response:
    """Render an error in the REST-JSON protocol."""
    status, code = ERRORS_BY_STATUS.get(details.status, (details.status, "ServiceException"))
    response = aws.json_error(status, code, details.message)
    if details.retry_after:
        response.headers["retry-after"] = details.retry_after
    return response


@ROUTES.add("GET", "/2015-03-31/functions", "/2015-03-31/functions/")
def list_functions(world: World, request: Request) -> Response:
    """ListFunctions."""
    latest = _render_version(HostedApp(world, SLUG).releases[0], "$LATEST")
    return json_response(200, {"Functions": [latest] if aws.get_signed_region(request) == aws.REGION else []})


@ROUTES.add("GET", f"{FUNCTION_PATH}/versions")
def list_versions(world: World, request: Request, function: str) -> Response:
    """ListVersionsByFunction: list `$LATEST`, then the published versions, oldest first. Like AWS, omit `State`."""
    app = _get_app(world, request, function)
    published = [_render_version(release) for release in reversed(app.releases) if release["available"]]
    versions = [_render_version(app.releases[0], "$LATEST"), *published]
    start = request.int_query_param("Marker", 0)
    page = Page(versions, start, min(request.int_query_param("MaxItems", 50), app.settings["page_size"]))
    next_page = {"NextMarker": str(page.next_offset)} if page.has_next else {}
    return json_response(200, {"Versions": page.items, **next_page})


@ROUTES.add("GET", f"{FUNCTION_PATH}/configuration")
def get_configuration(world: World, request: Request, function: str) -> Response:
    """GetFunctionConfiguration."""
    app = _get_app(world, request, function)
    qualifier = request.query_param("Qualifier", "$LATEST")
    release = app.releases[0] if qualifier == "$LATEST" else _get_release(app, qualifier)
    status = release.get("status", {"State": "Active"})
    return json_response(200, _render_version(release, qualifier) | status)


@ROUTES.add("GET", f"{FUNCTION_PATH}/aliases")
def list_aliases(world: World, request: Request, function: str) -> Response:
    """ListAliases."""
    return json_response(200, {"Aliases": [_render_alias(_get_app(world, request, function))]})


@ROUTES.add("GET", f"{FUNCTION_PATH}/aliases/{{alias}}")
def get_alias(world: World, request: Request, function: str, alias: str) -> Response:
    """GetAlias."""
    return json_response(200, _render_alias(_get_app(world, request, function, alias)))


@ROUTES.add("PUT", f"{FUNCTION_PATH}/aliases/{{alias}}")
def update_alias(world: World, request: Request, function: str, alias: str) -> Response:
    """UpdateAlias. Fields that the request omits keep their values, including the weights."""
    app = _get_app(world, request, function, alias)
    current = _render_alias(app)
    updated = {**current, **request.json_object()}
    if updated["RevisionId"] != current["RevisionId"]:
        return render_error(ErrorDetails(412, "The Revision Id provided does not match the latest Revision Id."))
    primary = updated["FunctionVersion"]
    additional_weights = updated.get("RoutingConfig", {}).get("AdditionalVersionWeights", {})
    if primary in additional_weights:
        return render_error(ErrorDetails(400, "The primary version cannot be in the routing configuration."))

    primary_weight = 1 - sum(additional_weights.values())
    weights = {primary: primary_weight, **additional_weights}
    percentages = {_get_release(app, version)["number"]: 100 * weight for version, weight in weights.items()}
    rollout = app.start_rollout(percentages)
    rollout["primary"] = int(primary)
    request.record_effect("alias_updated", version=primary)
    return json_response(200, _render_alias(app))


@ROUTES.add("GET", "/2019-09-30/functions/{function}/provisioned-concurrency")
def get_provisioned_concurrency(world: World, request: Request, function: str) -> Response:
    """GetProvisionedConcurrencyConfig: the allocation status shows whether the latest rollout is slow or has failed."""
    app = _get_app(world, request, function, request.query_param("Qualifier"))
    status = ALLOCATION_BY_STATUS.get(app.get_status(app.rollouts[0]), "READY")
    # A function whose rollouts succeed instantly is simulated as having no provisioned concurrency.
    if status == "READY" and not app.settings["rollout_seconds"]:
        return aws.json_error(404, "ProvisionedConcurrencyConfigNotFoundException", "No configuration was found.")
    reason = {"StatusReason": "FUNCTION_ERROR_INIT_FAILURE"} if status == "FAILED" else {}
    return json_response(200, {"RequestedProvisionedConcurrentExecutions": 5, "Status": status, **reason})


def set_version_state(world: World, params: dict[str, object]) -> object:
    """Control action: set the state of a version, such as Inactive with the reason code Idle."""
    release = next(release for release in HostedApp(world, SLUG).releases if release["version"] == params["version"])
    release["status"] = {"State": params["state"], "StateReasonCode": params["reason_code"]}
    return release["status"]


def _seed(state: State) -> None:
    state["simulation"]["page_size"] = 50


def _get_app(world: World, request: Request, function: str, alias: str = ALIAS) -> HostedApp:
    is_known_function = function in (APP_NAME, f"{aws.ACCOUNT_ID}:function:{APP_NAME}", FUNCTION_ARN)
    is_known_alias = is_known_function and alias == ALIAS
    if not is_known_alias or aws.get_signed_region(request) != aws.REGION:
        raise HttpError(render_error(ErrorDetails(404, f"Function not found: {function}:{alias}")))
    return HostedApp(world, SLUG)


def _get_release(app: HostedApp, version: str) -> Record:
    for release in app.releases:
        if str(release["number"]) == version and release["available"]:
            return release
    raise HttpError(render_error(ErrorDetails(404, f"Function not found: {FUNCTION_ARN}:{version}")))


def _render_version(release: Record, qualifier: str = "") -> Record:
    version = qualifier or str(release["number"])
    return {
        "FunctionName": APP_NAME,
        "FunctionArn": f"{FUNCTION_ARN}:{version}",
        "Version": version,
        "Description": f"{release['version']} ({release['commit']})",
        "LastModified": format_iso_millis(release["created"]).replace("Z", "+0000"),
        "Runtime": "python3.13",
        "Role": f"arn:aws:iam::{aws.ACCOUNT_ID}:role/{APP_NAME}",
        "Environment": {"Variables": release["variables"]},
    }


def _render_alias(app: HostedApp) -> Record:
    """Render the alias for the latest rollout, with routing weights for other versions that still get traffic."""
    rollout = app.rollouts[0]
    primary = rollout.get("primary", rollout["release"])
    weights = {str(number): percent / 100 for number, percent in app.serving.items() if number != primary}
    alias: Record = {
        "AliasArn": f"{FUNCTION_ARN}:{ALIAS}",
        "Name": ALIAS,
        "FunctionVersion": str(primary),
        "RevisionId": f"00000000-0000-4000-8000-{rollout['number']:012d}",
    }
    if weights:
        alias["RoutingConfig"] = {"AdditionalVersionWeights": weights}
    return alias


SIMULATOR = HostSimulator(
    slug=SLUG,
    routes=ROUTES,
    settings={"region": aws.REGION, "function": APP_NAME, "alias": ALIAS},
    credentials=aws.CREDENTIALS,
    get_reference=lambda app, release: str(release["number"]),
    authorize=lambda world, request: aws.authorize(request, "lambda", 403),
    error_response=render_error,
    rollout_seconds=0,
    supports_splits=True,
    seed=_seed,
    get_team_settings=lambda app: {"primary_version": _render_alias(app)["FunctionVersion"]},
    next_actions={
        "git_deploy": deploy_fix,
        "cli_deploy": deploy_fix,
        "secret_change": lambda app: None,  # published versions are immutable
        "scale_up": lambda app: None,  # concurrency settings do not move the alias
    },
    control_actions={"set_version_state": set_version_state},
).build()
