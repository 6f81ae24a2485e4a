"""Simulates Fly.io's Machines and GraphQL APIs for an app with one running and one stopped machine.

Waiting for a machine ends its start-up at once. The setting `failing_checks` lists the versions whose checks fail.
With `multi_platform`, machines report another digest than their release. Control actions: `add_machine` {metadata?},
`scale_up` {group}, and `override_machine` {id, fields?, config?}, which changes what the API reports or the config.
"""

from __future__ import annotations

from typing import Any

from rollback_portal.simulators.server.messages import HttpError, Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import ErrorDetails, State, World
from rollback_portal.simulators.shared.graphql import FieldError, InvalidQueryError, execute_request, load_schema
from rollback_portal.simulators.shared.hosted_app import APP_NAME, HostedApp, Record
from rollback_portal.simulators.shared.hosts import ExpectedRequests, HostMode, HostSimulator, deploy_fix
from rollback_portal.simulators.shared.timestamps import format_iso_millis

from .fleet import Fleet, add_machine, format_image, format_release_id

SLUG = "fly"
AUTHORIZATION = "FlyV1 fm2_simulated"
MACHINES_PATH = "/v1/apps/{app_name}/machines"
SWITCH_REQUESTS = ExpectedRequests(count=2, rollout_path="machines/e2865000000001")

routes = Routes()


def _build_error_response(error: ErrorDetails) -> Response:
    return error.to_response({"error": error.message})


def _build_error(status: int, message: str) -> HttpError:
    return HttpError(_build_error_response(ErrorDetails(status, message)))


def _load_fleet(world: World, app_name: str = APP_NAME) -> Fleet:
    if app_name != APP_NAME:
        raise _build_error(404, "app not found")
    return Fleet(HostedApp(world, SLUG))


def _find_machine(fleet: Fleet, machine_id: str) -> Record:
    for machine in fleet.machines:
        if machine["id"] == machine_id:
            return machine
    raise _build_error(404, "machine not found")


@routes.add("GET", MACHINES_PATH)
def list_machines(world: World, request: Request, app_name: str) -> Response:
    """List the app's machines."""
    fleet = _load_fleet(world, app_name)
    return json_response(200, [fleet.serialize(machine) for machine in fleet.machines])


@routes.add("GET", MACHINES_PATH + "/{machine_id}")
def get_machine(world: World, request: Request, app_name: str, machine_id: str) -> Response:
    """Return one machine."""
    fleet = _load_fleet(world, app_name)
    return json_response(200, fleet.serialize(_find_machine(fleet, machine_id)))


@routes.add("GET", MACHINES_PATH + "/{machine_id}/wait")
def wait_for_machine(world: World, request: Request, app_name: str, machine_id: str) -> Response:
    """Skip the rest of the machine's start-up instead of blocking."""
    fleet = _load_fleet(world, app_name)
    machine = _find_machine(fleet, machine_id)
    machine["ready_at"] = min(machine["ready_at"], fleet.app.now)
    if fleet.get_state(machine) != request.query_param("state", "started"):
        raise _build_error(408, "deadline_exceeded: machine failed to reach desired state")
    return json_response(200, {"ok": True})


@routes.add("POST", MACHINES_PATH + "/{machine_id}")
def update_machine(world: World, request: Request, app_name: str, machine_id: str) -> Response:
    """Replace the machine's config, and log how many others were down, so that tests can verify a rolling update."""
    fleet = _load_fleet(world, app_name)
    body = request.json_object()
    machine = _find_machine(fleet, machine_id)
    if body.get("current_version") not in (None, fleet.serialize(machine)["instance_id"]):
        raise _build_error(409, "aborted: machine version does not match current_version")
    release = fleet.find_release(body.get("config", {}).get("image", ""))
    if release is None:
        raise _build_error(400, "failed to get manifest: manifest unknown")
    other_states = [fleet.get_state(other) for other in fleet.machines if other is not machine]
    others_down = other_states.count("replacing") + other_states.count("failed")
    fleet.update(machine, body["config"], release, is_running=not body.get("skip_launch"))
    request.record_effect("machine_updated", machine=machine_id, others_down=others_down)
    return json_response(200, fleet.serialize(machine))


@routes.add("POST", "/graphql", mutates=False)
def execute_query(world: World, request: Request) -> Response:
    """Execute a GraphQL query."""
    app = _serialize_app(_load_fleet(world))

    def get_app(arguments: Record) -> Record:
        if arguments["name"] != APP_NAME:
            raise FieldError("Could not find App", extensions={"code": "NOT_FOUND"})
        return app

    roots: dict[str, Record] = {"query": {"app": get_app, "apps": {"nodes": [app]}}}
    try:
        return json_response(200, execute_request(request.json_object(), load_schema(__file__), roots))
    except InvalidQueryError as error:
        return json_response(200, {"errors": [{"message": str(error)}]})


def _serialize_app(fleet: Fleet) -> Record:
    """Return the GraphQL `App` object. A field that takes arguments is a function of them."""
    releases = [
        {
            "id": format_release_id(release),
            "version": release["number"],
            "status": "complete",
            "description": "Release",
            "createdAt": format_iso_millis(release["created"]),
            "imageRef": format_image(release),
            "image": {"digest": release["digest"]},
        }
        for release in fleet.app.releases
    ]
    return {
        "name": APP_NAME,
        "hostname": f"{APP_NAME}.fly.example",
        "organization": {"slug": "personal"},
        "image": lambda arguments: _find_image(fleet, arguments["ref"]),
        "releasesUnprocessed": lambda arguments: {
            "nodes": releases[: arguments["first"]],
            "pageInfo": {"hasNextPage": len(releases) > arguments["first"]},
        },
    }


def _find_image(fleet: Fleet, image: str) -> Record | None:
    """Look up an image. The setting `digest_lookup_error` is the error code for any name with a digest."""
    if "@" in image and (code := fleet.app.settings["digest_lookup_error"]):
        raise FieldError("Could not find image", extensions={"code": code})
    return fleet.find_release(image)


def _authorize(world: World, request: Request) -> Response | None:
    is_valid = request.headers.get("authorization") == AUTHORIZATION
    return None if is_valid else _build_error_response(ErrorDetails(401, "unauthorized"))


def _seed(state: State) -> None:
    state["machines"] = []
    state["simulation"].update(failing_checks=[], multi_platform=False, digest_lookup_error="")
    add_machine(state, is_running=True)
    add_machine(state, is_running=False)


def _add_machine(world: World, params: dict[str, Any]) -> dict[str, object]:
    add_machine(world.state(SLUG), is_running=True, metadata=params.get("metadata"))
    return {"id": _load_fleet(world).machines[-1]["id"]}


def _override_machine(world: World, params: dict[str, Any]) -> dict[str, object]:
    machine = _find_machine(_load_fleet(world), params["id"])
    machine["overrides"] = params.get("fields", {})
    machine["config"].update(params.get("config", {}))
    return {}


def _scale_up(world: World, params: dict[str, Any]) -> dict[str, object]:
    _load_fleet(world).scale_up(params["group"])
    return {}


SIMULATOR = HostSimulator(
    slug=SLUG,
    routes=routes,
    settings={"app": APP_NAME},
    credentials={"token": AUTHORIZATION},
    get_reference=lambda app, release: format_release_id(release),
    authorize=_authorize,
    error_response=_build_error_response,
    seed=_seed,
    control_actions={"add_machine": _add_machine, "override_machine": _override_machine, "scale_up": _scale_up},
    next_actions={
        "git_deploy": deploy_fix,
        "cli_deploy": deploy_fix,
        "secret_change": lambda app: Fleet(app).restart(),
        "scale_up": lambda app: Fleet(app).scale_up(),
    },
    modes=(HostMode("multi_platform", lambda app: app.settings.update(multi_platform=True)),),
    get_traffic=lambda app: Fleet(app).get_traffic(),
    expected_requests={"rollback": SWITCH_REQUESTS, "promote": SWITCH_REQUESTS},
).build()
