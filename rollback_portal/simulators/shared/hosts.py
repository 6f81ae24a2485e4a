"""The base of hosting simulators: seed data, a public site and the control actions that shared tests rely on.

Control actions name releases by version: `push` {version, commit?, broken?, variables?}, `switch` {version},
`split` {version, percent}, `delete_release` {version}, `fail_next_rollout`, `hold` {held}, `enable_mode` {mode},
`perform_next_action` {next_action}, and `report`, which returns the true state.
Settings: `rollout_seconds`, `may_write` (true) and `credentials_expired` (false). `/_site` is the public URL.
`/_site/<reference>` serves one release, whether or not it is live.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

from rollback_portal.simulators.server.messages import MalformedRequestError, Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import (
    ConnectionDetails,
    ControlAction,
    ErrorDetails,
    Simulator,
    State,
    World,
    default_settings,
)

from .hosted_app import HostedApp, Record, RolloutStatus, add_release, add_rollout
from .organisations import DAY, MINUTE, Organisation

SITE_PATH = "/_site"
GOOD_VERSION, BAD_VERSION = "v1.1.0", "v1.2.0"
FIXED_VERSION = "v1.3.0"

AppChange = Callable[[HostedApp], object]


class NextActionFailedError(Exception):
    """The simulated host or its CLI rejects a next action."""


@dataclass(frozen=True)
class HostMode:
    """A configuration that changes how a host behaves. `enable` applies it to the seeded state.

    `delay_seconds` is how long a replaced release keeps getting traffic, as with preboot or a linear deployment.
    """

    name: str
    enable: AppChange
    delay_seconds: float = 0.0

    def __str__(self) -> str:
        return self.name


def deploy_fix(app: HostedApp) -> None:
    """Add the fixed release and roll it out, even if new releases are held."""
    release = add_release(app.state, FIXED_VERSION, app.now)
    app.start_rollout({release["number"]: 100}, "deploy")


def deploy_fix_unless_held(app: HostedApp) -> None:
    """Add the fixed release, and roll it out unless new releases are held."""
    if app.state["held"]:
        add_release(app.state, FIXED_VERSION, app.now)
    else:
        deploy_fix(app)


def redeploy_serving_release(app: HostedApp) -> None:
    """Start new instances of whatever serves."""
    app.start_rollout(app.serving, "deploy")


def redeploy_newest_release(app: HostedApp) -> None:
    """Roll out the release that was built last, whatever serves."""
    app.start_rollout({app.releases[0]["number"]: 100}, "deploy")


@dataclass(frozen=True)
class ExpectedRequests:
    """The mutating requests that an action sends from the seeded state.

    `rollout_path` is a regex for the path of the request that completes the change, if it is not the first.
    """

    count: int = 1
    rollout_path: str = ""


@dataclass(frozen=True, kw_only=True)
class BuiltHostSimulator(Simulator):
    """A simulator that keeps its declaration, from which the shared tests derive their cases."""

    host: HostSimulator


@dataclass(frozen=True)
class HostSimulator:
    """One host's API over a `HostedApp`. `build()` returns the simulator to export.

    `get_reference` returns the reference under which the adapter lists a release. `authorize` checks a request's
    credentials; those that pass are still denied while `credentials_expired` is set, and for changes unless `may_write`
    is. `seed` adds the host's own keys to the initial state. `expected_requests` lists the actions that send more than
    one mutating request. `get_reference` must not depend on the time, and `next_actions` must model the real host
    without reading the adapter's declarations.

    `next_actions` perform each action as the real host does, without consulting the adapter's declarations.
    `get_traffic` returns the true percentages by release number, and `get_team_settings` what an undo must restore.
    """

    slug: str
    routes: Routes
    settings: Mapping[str, str]
    credentials: Mapping[str, object]
    get_reference: Callable[[HostedApp, Record], str]
    authorize: Callable[[World, Request], Response | None]
    error_response: Callable[[ErrorDetails], Response]
    rollout_seconds: float = 3.0  # 0 if a switch is instant
    supports_splits: bool = False
    supports_holds: bool = False
    builds_while_held: bool = True  # if not, a held release is only listed after the control action `deploy_manually`
    reveals_deleted_releases: bool = True  # if not, only the rejected switch shows that a release is gone
    has_empty_responses: bool = False  # a switch is acknowledged without a body
    max_releases: int | None = None  # 2 if a host has only the live release and the one that it replaced
    seed: Callable[[State], None] = lambda state: None
    mutates: Callable[[Request], bool] | None = None
    control_actions: Mapping[str, ControlAction] = field(default_factory=dict)
    expected_requests: Mapping[str, ExpectedRequests] = field(default_factory=dict)
    next_actions: Mapping[str, AppChange] = field(default_factory=dict)  # keyed by the values of the SDK's NextAction
    modes: tuple[HostMode, ...] = ()
    get_traffic: Callable[[HostedApp], Mapping[int, float]] = lambda app: app.serving
    get_team_settings: Callable[[HostedApp], Mapping[str, object]] = lambda app: {}

    def build(self, **hooks: Any) -> BuiltHostSimulator:
        """Return the simulator, with a hosted site and actions for tests to call. `hooks` are passed on to it."""
        site = Routes()
        register_site_handler = site.add("GET", SITE_PATH, f"{SITE_PATH}/")
        register_site_handler(self._serve_site)
        site.add("GET", SITE_PATH + "/{reference}", SITE_PATH + "/{reference}/")(self._serve_deployment)
        shared_actions: dict[str, ControlAction] = {
            "push": self._push,
            "switch": self._switch,
            "delete_release": self._delete_release,
            "fail_next_rollout": self._fail_next_rollout,
            "enable_mode": self._enable_mode,
            "perform_next_action": self._perform_next_action,
            "report": self._report,
        }
        if self.supports_splits:
            shared_actions["split"] = self._split
        if self.supports_holds:  # the host can pin the live release, so that new ones get no traffic
            shared_actions["hold"] = self._hold
        return BuiltHostSimulator(
            host=self,
            slug=self.slug,
            routes=site.merge(self.routes),
            build_initial_state=self._build_initial_state,
            describe_connection=self._describe_connection,
            error_response=self.error_response,
            control_actions={**shared_actions, **self.control_actions},
            authorize=self._authorize,
            mutates=self._is_mutating,
            **hooks,
        )

    def _build_initial_state(self, epoch: float) -> State:
        """Seed three releases. The last is live and broken, and rotated a secret."""
        settings = default_settings(rollout_seconds=self.rollout_seconds, may_write=True, credentials_expired=False)
        state: State = {"simulation": settings, "releases": [], "rollouts": [], "held": False}
        add_release(state, "v1.0.0", epoch - DAY / 2, API_KEY="simulated-key-1")
        add_release(state, GOOD_VERSION, epoch - DAY / 4)
        add_release(state, BAD_VERSION, epoch - 10 * MINUTE, broken=True, API_KEY="simulated-key-2", NEW_CHECKOUT="on")
        for release in state["releases"]:
            add_rollout(state, shares={release["number"]: 100}, started=release["created"], seconds=0, trigger="deploy")
        self.seed(state)
        return state

    def _describe_connection(self, state: State, organisation: Organisation) -> ConnectionDetails:
        return {
            "settings": dict(self.settings),
            "credentials": self.credentials,
            "objects": {"site": SITE_PATH, "serving": {"path": "/", "header": "x-version"}},
        }

    def _is_mutating(self, request: Request) -> bool:
        """Return whether the request changes state."""
        is_api_request = not request.path.startswith(SITE_PATH)
        if self.mutates and is_api_request:  # an optional callback, which overrides what the routes declare
            return self.mutates(request)
        match = self.routes.find(request.method, request.path)
        if match:
            return match.route.mutates
        return request.method not in ("GET", "HEAD", "OPTIONS")

    def _authorize(self, world: World, request: Request) -> Response | None:
        """Return an error response if the request is not authorised, or else None. The hosted site is public."""
        if request.path.startswith(SITE_PATH):
            return None
        if denial := self.authorize(world, request):
            return denial
        settings = world.settings(self.slug)
        if settings["credentials_expired"]:
            return self.error_response(ErrorDetails(401, "The credentials have expired."))
        if not settings["may_write"] and self._is_mutating(request):
            return self.error_response(ErrorDetails(403, "The credentials do not allow this change."))
        return None

    def _serve_site(self, world: World, request: Request) -> Response:
        """Respond as the hosted application: with its live version, and status 500 if that release is broken."""
        app = HostedApp(world, self.slug)
        traffic = self.get_traffic(app)
        return self._serve_release(app, app.get_release(max(traffic, key=lambda number: traffic[number])))

    def _serve_deployment(self, world: World, request: Request, reference: str) -> Response:
        app = HostedApp(world, self.slug)
        for release in app.releases:
            if release["available"] and self.get_reference(app, release) == reference:
                return self._serve_release(app, release)
        return json_response(404, {"error": "Deployment not found"})

    def _serve_release(self, app: HostedApp, release: Record) -> Response:
        headers = {"x_version": release["version"], "x_deployment_id": self.get_reference(app, release)}
        return json_response(500 if release["broken"] else 200, {"version": release["version"]}, **headers)

    def _push(self, world: World, params: dict[str, Any]) -> dict[str, object]:
        """Add a release, and send it all traffic unless the live release is pinned."""
        app = HostedApp(world, self.slug)
        variables = params.get("variables", {})
        release = add_release(app.state, params["version"], app.now, broken=bool(params.get("broken")), **variables)
        release["commit"] = params.get("commit", release["commit"])
        is_pinned = app.state["held"]
        if not is_pinned:
            app.start_rollout({release["number"]: 100}, "deploy")
        return self._report(world, params)

    def _switch(self, world: World, params: dict[str, object]) -> dict[str, object]:
        app = HostedApp(world, self.slug)
        release = _find_release(app, params)
        app.start_rollout({release["number"]: 100})
        return self._report(world, params)

    def _split(self, world: World, params: dict[str, Any]) -> dict[str, object]:
        """Send `percent` of the traffic to the given release, and the rest to the one that is serving."""
        app = HostedApp(world, self.slug)
        shares = {app.serving_rollout["release"]: 100 - params["percent"]}
        number = _find_release(app, params)["number"]
        shares[number] = shares.get(number, 0) + params["percent"]  # both may be the same release
        app.start_rollout(shares, "deploy")
        return self._report(world, params)

    def _delete_release(self, world: World, params: dict[str, object]) -> dict[str, object]:
        release = _find_release(HostedApp(world, self.slug), params)
        release["available"] = False
        return self._report(world, params)

    def _fail_next_rollout(self, world: World, params: dict[str, object]) -> dict[str, object]:
        world.state(self.slug)["fails_next_rollout"] = True
        return self._report(world, params)

    def _hold(self, world: World, params: dict[str, object]) -> dict[str, object]:
        world.state(self.slug)["held"] = bool(params["held"])
        return self._report(world, params)

    def _enable_mode(self, world: World, params: dict[str, Any]) -> dict[str, object]:
        modes = {mode.name: mode for mode in self.modes}
        modes[params["mode"]].enable(HostedApp(world, self.slug))
        return self._report(world, params)

    def _perform_next_action(self, world: World, params: dict[str, Any]) -> dict[str, object]:
        perform = self.next_actions[params["next_action"]]
        try:
            perform(HostedApp(world, self.slug))
        except NextActionFailedError as error:
            return {"error": str(error)}
        return {"error": ""}

    def _report(self, world: World, params: dict[str, object]) -> dict[str, object]:
        """Return the simulator's actual state, for tests to assert on."""
        app = HostedApp(world, self.slug)
        latest_rollout = app.rollouts[0]
        percent_by_version: dict[str, float] = {}
        for number, percent in self.get_traffic(app).items():
            version = app.get_release(number)["version"]  # several releases can have the same version
            percent_by_version[version] = percent_by_version.get(version, 0) + percent
        return {
            "serving": percent_by_version,
            "team_settings": dict(self.get_team_settings(app)),  # the settings that an undo must restore
            # The host's own ID for each release.
            "references": {release["version"]: self.get_reference(app, release) for release in app.releases},
            "held": app.state["held"],  # whether the live release is pinned
            "is_rolling_out": app.get_status(latest_rollout) is RolloutStatus.IN_PROGRESS,
            "rollout_count": len(app.rollouts),
        }


def _find_release(app: HostedApp, params: dict[str, object]) -> Record:
    for release in app.releases:
        if release["version"] == params["version"]:
            return release
    raise MalformedRequestError(f"There is no release {params['version']}.")
