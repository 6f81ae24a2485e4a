"""The Workers routes: scripts, custom domains, versions and deployments."""

from __future__ import annotations

from uuid import UUID

from rollback_portal.simulators.server.messages import MalformedRequestError, Request, Response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import ErrorDetails, World
from rollback_portal.simulators.shared.hosted_app import APP_NAME, HostedApp, Record, add_release
from rollback_portal.simulators.shared.hosts import NextActionFailedError
from rollback_portal.simulators.shared.timestamps import format_iso_millis

from .api import ACCOUNT_PATH, error_response, get_app, get_reference, get_release, result_response

ROUTES = Routes()
SCRIPT_PATH = f"{ACCOUNT_PATH}/workers/scripts/{{name}}"
DEFERRED_UPDATE_SECONDS = 300


@ROUTES.add("GET", f"{ACCOUNT_PATH}/workers/scripts")
def list_scripts(world: World, request: Request) -> Response:
    get_app(world, "workers")
    return result_response([{"id": APP_NAME}])


@ROUTES.add("GET", f"{ACCOUNT_PATH}/workers/domains")
def list_domains(world: World, request: Request) -> Response:
    fields = {
        "id": "1",
        "cert_id": "1",
        "zone_id": "1",
        "environment": "production",
        "service": APP_NAME,
        "enabled": True,
        "previews_enabled": False,
    }
    domains = get_app(world, "workers").settings["domains"]
    return result_response([{**fields, "hostname": domain, "zone_name": domain} for domain in domains])


@ROUTES.add("GET", f"{SCRIPT_PATH}/versions")
def list_versions(world: World, request: Request, name: str) -> Response:
    app = get_app(world, "workers", name)
    return result_response({"items": [_render_version(app, item) for item in app.releases if item["available"]][:100]})


@ROUTES.add("GET", f"{SCRIPT_PATH}/versions/{{version_id}}")
def get_version(world: World, request: Request, name: str, version_id: str) -> Response:
    app = get_app(world, "workers", name)
    release = get_release(app, version_id)
    bindings = [{"type": "plain_text", "name": key, "text": text} for key, text in release["variables"].items()]
    bindings += [{"type": "secret_text", "name": key} for key in _get_secrets(app, release)]
    if app.settings["durable_objects"]:
        bindings.append({"type": "durable_object_namespace", "name": "ROOMS", "class_name": "Room"})
    migration_tag = _get_migration_tag(app, release)
    runtime = {"migration_tag": migration_tag} if migration_tag else {}
    resources = {"bindings": bindings, "script": {"handlers": ["fetch"]}, "script_runtime": runtime}
    return result_response({**_render_version(app, release), "resources": resources})


@ROUTES.add("GET", f"{SCRIPT_PATH}/deployments")
def list_deployments(world: World, request: Request, name: str) -> Response:
    app = get_app(world, "workers", name)
    rollouts = [rollout for rollout in app.rollouts if rollout["result"] == "succeeded"]
    page = rollouts[: request.int_query_param("per_page", 10)]
    return result_response({"deployments": [_render_deployment(app, rollout) for rollout in page]})


@ROUTES.add("POST", f"{SCRIPT_PATH}/deployments")
def create_deployment(world: World, request: Request, name: str) -> Response:
    """Split the traffic between Worker versions.

    A version is rejected if it differs from the live one in its Durable Object migration or, unless `force` is set,
    in its secrets.
    """
    app = get_app(world, "workers", name)
    body = request.json_object()
    shares = {get_release(app, share["version_id"])["number"]: share["percentage"] for share in body["versions"]}
    if body.get("strategy") != "percentage" or sum(shares.values()) != 100:
        raise MalformedRequestError("The percentages must add up to 100.")

    is_forced = request.query_param("force") == "true"
    live = app.get_release(app.serving_rollout["release"])
    live_secrets = _get_secrets(app, live)
    for release in map(app.get_release, shares):
        if _get_migration_tag(app, release) != _get_migration_tag(app, live):
            return error_response(ErrorDetails(400, "A Durable Object migration was applied after this version."))
        secrets = _get_secrets(app, release)
        secret_names = secrets.keys() | live_secrets.keys()
        changed_names = [key for key in secret_names if secrets.get(key) != live_secrets.get(key)]
        if changed_names and not is_forced:
            message = f"The following secrets have changed: {', '.join(sorted(changed_names))}"
            return error_response(ErrorDetails(400, message), code=10220)

    rollout = app.start_rollout(shares)
    rollout["annotations"] = body.get("annotations", {})
    rollout["is_immediate"] = body.get("code_update_strategy") == {"mode": "immediate"}
    request.record_effect("deployment", versions=body["versions"], force=is_forced)
    return result_response(_render_deployment(app, rollout))


def change_secret(app: HostedApp) -> None:
    """Simulate `wrangler secret put`: deploy a copy of the newest version, which must be live, with a new secret."""
    newest = app.releases[0]
    if newest["number"] not in app.serving:
        raise NextActionFailedError("Error 10215: the latest version is not deployed.")
    release = add_release(app.state, newest["version"], app.now, broken=newest["broken"])
    release.update({"secret": "API_TOKEN", "triggered_by": "secret"})
    app.start_rollout({release["number"]: 100}, trigger="deploy")


def get_traffic(app: HostedApp) -> dict[int, float]:
    """Return the percentage of traffic by release number.

    Durable Objects keep running the previous version for a while after a deployment, unless it asked for an immediate
    update. This is simulated as an even split between the two versions.
    """
    latest = app.serving_rollout
    is_deferred = not latest.get("is_immediate") and app.now < latest["ends"] + DEFERRED_UPDATE_SECONDS
    if not (app.settings["durable_objects"] and is_deferred):
        return app.serving
    previous = app.rollouts[app.rollouts.index(latest) + 1]  # rollouts are newest first
    release_numbers = {latest["release"], previous["release"]}  # only one if the same release was redeployed
    return dict.fromkeys(release_numbers, 100 / len(release_numbers))


def _get_secrets(app: HostedApp, release: Record) -> dict[str, int]:
    """Return, for each secret of a version, the number of the version that last set it."""
    history = app.state["releases"][: release["number"]]
    return {earlier["secret"]: earlier["number"] for earlier in history if "secret" in earlier}


def _get_migration_tag(app: HostedApp, release: Record) -> object:
    history = reversed(app.state["releases"][: release["number"]])
    return next((earlier["migration_tag"] for earlier in history if "migration_tag" in earlier), None)


def _render_version(app: HostedApp, release: Record) -> Record:
    return {
        "id": get_reference(app, release),
        "number": release["number"],
        "metadata": {"created_on": format_iso_millis(release["created"]), "source": "wrangler"},
        "annotations": {
            "workers/tag": release["version"],
            "workers/message": f"Deploy {release['commit']}",
            "workers/triggered_by": release.get("triggered_by", "upload"),
        },
    }


def _render_deployment(app: HostedApp, rollout: Record) -> Record:
    return {
        "id": str(UUID(int=rollout["number"], version=4)),
        "created_on": format_iso_millis(rollout["started"]),
        "source": "api",
        "annotations": rollout.get("annotations", {}),
        "strategy": "percentage",
        "versions": [
            {"version_id": get_reference(app, app.get_release(number)), "percentage": percent}
            for number, percent in rollout["shares"]
        ],
    }
