"""Simulates the customers' public sites for visitors and probes, following hosting, flags and the cache.

`/<organisation>/` is an HTML page. For Motion Mavericks' portal, path prefixes represent three domains that move one
after another: `portal` (everything else), `share` (`/share/…`) and `api` (`/api/…`, `/notifications/…`). Every response
has `x-deployment-id` and `x-version` headers. `/<deployment ID>/` serves one deployment, whether or not it is live.

While the broken release serves a domain, `/api/health` returns 500 and about 1 in 3 share links fails (about 1 in 4
with its flags off). After the rollback, share pages that the broken release cached keep failing until they are cleared.
`/share/probe` opens a different link on each request. A live redirect in the hosting project's routing rules takes
precedence.

Settings: `latency_ms` (15), `slow_ms` (320: added to share links while a broken release is live).

Control actions that change the site's metrics (see `simulation.site_metrics`): `rise` {organisation, percent, p95_ms?,
since_minutes?}, `fall` {organisation}, `silence` {organisation, since_minutes?}, `speak` {organisation}.
"""

from collections.abc import Callable

from rollback_portal.simulators.server.messages import Request, Response, html_response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import (
    ConnectionDetails,
    ErrorDetails,
    Simulator,
    State,
    World,
    default_settings,
)
from rollback_portal.simulators.shared import site_metrics, traffic
from rollback_portal.simulators.shared.organisations import MOTION_MAVERICKS, Organisation

from . import pages
from .visitor_state import Visit, can_open_link, resolve_visit

ROUTES = Routes()
SiteHandler = Callable[..., Response]  # (world, request, visit, **path_params)
SMOKE_PATHS = ("/projects/demo", "/milestones/demo", "/assets/demo/playback", "/share/demo", "/notifications/test")
ERROR_SAMPLE_SIZE = 100  # links checked by `/share/errors`; gives an exact rate
SHARE_LINK_COUNT = 1284


def build_initial_state(epoch: float) -> State:
    """Seed only the settings and probe counter. Content is derived from hosting, flags and the cache."""
    return {"simulation": default_settings(latency_ms=15, slow_ms=320), "probes": 0}


def describe_connection(state: State, organisation: Organisation) -> ConnectionDetails:
    """Return the paths of the organisation's simulated site. It needs no settings or credentials."""
    smoke_paths = SMOKE_PATHS if organisation is MOTION_MAVERICKS else ("/",)  # other demo teams test only the root
    # The simulator has a single host, so each of the organisation's domains (portal, share, API) maps to a path.
    domain_paths = ("/", "/share/demo", "/api/health")
    return {
        "settings": {},
        "credentials": {},
        "objects": {
            "path": f"/{organisation.slug}",
            "serving": {"path": "/api/health", "header": "x-deployment-id", "json": "deployment"},  # version endpoint
            "health": "/api/health",
            "smoke": list(smoke_paths),
            "addresses": dict(zip(organisation.domains, domain_paths, strict=False)),
        },
    }


def error_response(error: ErrorDetails) -> Response:
    """Build a plain JSON error response."""
    return error.to_response({"error": error.message})


def site_route(*paths: str, alias_index: int) -> Callable[[SiteHandler], SiteHandler]:
    """Return a decorator that serves the paths of the simulated site under `/{organisation}`.

    The handler sees the deployment that the hosting project's domain (alias) number `alias_index` points to.
    """

    def register(handler: SiteHandler) -> SiteHandler:
        def serve(world: World, request: Request, organisation: str, **path_params: str) -> Response:
            current_visit = resolve_visit(world, organisation, alias_index)
            if current_visit is None:
                return json_response(404, {"error": "Site not found"})
            if redirect := get_redirect_response(world, request, current_visit):
                return redirect
            if current_visit.paused:
                response = html_response("<h1>This deployment is temporarily paused</h1>", 503)
            else:
                response = handler(world, request, current_visit, **path_params)
            response.headers.update({"x-deployment-id": current_visit.deployment, "x-version": current_visit.version})
            return response

        site_paths = ["/{organisation}" + path for path in paths]
        for method in ("GET", "POST", "PUT"):
            add_route = ROUTES.add(method, *site_paths, mutates=False)
            add_route(serve)
        return handler

    return register


def get_redirect_response(world: World, request: Request, current_visit: Visit) -> Response | None:
    """Return the redirect from a matching routing rule of the hosting project, or None."""
    site_path = "/" + request.path[1:].partition("/")[2]  # after the organisation or the deployment ID
    project = world.state("vercel")["projects"][current_visit.organisation.project]
    redirect = traffic.find_redirect(project, site_path)
    if redirect is None:
        return None
    location = redirect.destination
    if location.startswith("/"):  # relative to the site, which is served under a path prefix
        site_prefix = request.original_path.removesuffix(site_path).rstrip("/")
        location = site_prefix + location
    return html_response("", redirect.status, location=location)


@site_route("", "/", alias_index=0)
def home(world: World, request: Request, site_visit: Visit) -> Response:
    """Render the home page: the served version and the state of the share links."""
    return html_response(pages.render_home(world, site_visit))


@site_route("/api/health", "/health", alias_index=2)
def health(world: World, request: Request, site_visit: Visit) -> Response:
    """Return 200 while the API domain (the third alias) serves a good release, and 500 for a broken one."""
    release_fields = {"version": site_visit.version, "deployment": site_visit.deployment, "commit": site_visit.commit}
    if site_visit.broken:
        return json_response(500, {"status": "failing", "failing": ["share"], **release_fields})
    return json_response(200, {"status": "ok", **release_fields})


@site_route("/maintenance.html", alias_index=0)
def maintenance_page(world: World, request: Request, site_visit: Visit) -> Response:
    return html_response("<h1>Back soon</h1><p>We are working on it.</p>")


@site_route("/projects/{name}", alias_index=0)
def get_project(world: World, request: Request, site_visit: Visit, name: str) -> Response:
    return json_response(200, {"project": name, "milestones": 4, "version": site_visit.version})


@site_route("/milestones/{name}", alias_index=0)
def update_milestone(world: World, request: Request, site_visit: Visit, name: str) -> Response:
    return json_response(200, {"milestone": name, "updated": True, "version": site_visit.version})


@site_route("/assets/{name}/playback", alias_index=0)
def get_asset_playback(world: World, request: Request, site_visit: Visit, name: str) -> Response:
    return json_response(200, {"asset": name, "playback": "ready", "version": site_visit.version})


@site_route("/notifications/test", alias_index=2)
def send_test_notification(world: World, request: Request, site_visit: Visit) -> Response:
    return json_response(200, {"notification": "queued", "duplicates": 0, "version": site_visit.version})


@site_route("/share/errors", alias_index=1)
def get_share_error_rate(world: World, request: Request, site_visit: Visit) -> Response:
    """Return the error rate over a fixed sample of share links, as served on the share domain (the second alias)."""
    links = [f"{number:05d}" for number in range(ERROR_SAMPLE_SIZE)]
    failure_count = len([link for link in links if not can_open_link(world, site_visit, link)])
    return json_response(
        200,
        {
            "opened": ERROR_SAMPLE_SIZE,
            "failed": failure_count,
            "error_rate": failure_count / ERROR_SAMPLE_SIZE,
            "version": site_visit.version,
        },
    )


@site_route("/share/probe", alias_index=1)
def probe_next_share_link(world: World, request: Request, site_visit: Visit) -> Response:
    """Open the next link in rotation, so that a periodic probe samples the overall error rate."""
    state = world.state("site")
    state["probes"] += 1
    link_number = state["probes"] % SHARE_LINK_COUNT
    return _build_share_response(world, request, site_visit, f"{link_number:05d}")


@site_route("/share/{link}", alias_index=1)
def open_share_link(world: World, request: Request, site_visit: Visit, link: str) -> Response:
    """Serve a page that an agency has shared with its client."""
    return _build_share_response(world, request, site_visit, link)


def _build_share_response(world: World, request: Request, current_visit: Visit, link: str) -> Response:
    """Respond to a visit to one of the demo site's share links, which a broken release makes slow or fail."""
    opens = can_open_link(world, current_visit, link)
    status = 200 if opens else 500
    if "text/html" in request.headers.get("accept", ""):
        response = html_response(pages.render_share(current_visit, link, opens), status)
    elif opens:
        response = json_response(200, {"share": link, "opens": True, "version": current_visit.version})
    else:
        error = "Invalid link signature."
        response = json_response(500, {"share": link, "error": error, "version": current_visit.version})
    response.delay_ms = world.settings("site")["slow_ms"] if current_visit.broken else 0
    return response


def add_site(world: World, params: dict[str, object]) -> dict[str, object]:
    """Control action: add a site for an organisation that was added to the hosting simulator."""
    added_organisations = world.state("site").setdefault("joined", {})
    added_organisations[params["organisation"]] = params
    serving = {"path": "/health", "header": "x-deployment-id"}
    return {"objects": {"path": f"/{params['organisation']}", "serving": serving}}


SIMULATOR = Simulator(
    "site",
    ROUTES,
    build_initial_state,
    describe_connection,
    error_response,
    control_actions={"join": add_site, **site_metrics.CONTROL_ACTIONS},
)
