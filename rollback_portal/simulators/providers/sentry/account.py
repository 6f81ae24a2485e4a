"""Authentication, token scopes, and the organisation and project routes of the Sentry simulator."""

from typing import Any

from rollback_portal.simulators.server.messages import HttpError, Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World
from rollback_portal.simulators.shared.organisations import ORGANISATIONS

ROUTES = Routes()
READ_SCOPES = ("org:read", "org:write", "org:admin")
CREATED_AT = "2024-01-01T00:00:00Z"
INSIGHTS = ("Http", "Db", "Assets", "AppStart", "ScreenLoad", "Vitals", "Caches", "Queues", "AgentMonitoring", "MCP")
# Flags for the data types that a project has sent: errors, transactions and sessions.
PROJECT_DATA_FLAGS = {
    "firstTransactionEvent": True,
    "hasSessions": True,
    **{f"hasInsights{feature}": False for feature in INSIGHTS},
    **{f"has{feature}": False for feature in ("Feedbacks", "NewFeedbacks", "UserReports", "Flags", "Logs", "Monitors")},
    **{f"has{feature}": False for feature in ("MinifiedStackTrace", "Profiles", "Replays", "TraceMetrics")},
}
RELEASE_SCOPES = ("project:releases", "project:write", "project:admin", "org:ci")


def authorize_request(world: World, request: Request) -> Response | None:
    """Return 401 for a missing or unknown token. Envelope requests use the DSN public key instead."""
    if request.path.endswith("/envelope/"):
        return None
    if not request.headers.get("authorization"):
        return json_response(401, {"detail": "Authentication credentials were not provided."})
    if request.bearer_token() not in world.state("sentry")["tokens"]:
        return json_response(401, {"detail": "Invalid token"})
    return None


def require_organisation(world: World, request: Request, organization: str) -> None:
    """Raise a 404 unless the token belongs to this organisation."""
    if world.state("sentry")["tokens"].get(request.bearer_token()) != organization:
        raise HttpError(json_response(404, {"detail": "The requested resource does not exist"}))


def require_scope(world: World, *scopes: str) -> None:
    """Raise a 403 unless the token has at least one of the scopes."""
    if not any(scope in world.settings("sentry")["scopes"] for scope in scopes):
        raise HttpError(json_response(403, {"detail": "You do not have permission to perform this action."}))


def get_project_slug(organization: str) -> str:
    """Return the slug of the organisation's single project."""
    return next(candidate.project_name for candidate in ORGANISATIONS if candidate.slug == organization)


@ROUTES.add("GET", "/api/0/")
def get_auth_info(world: World, request: Request) -> Response:
    """Return the token's scopes, as requested by the CLI's `info` command."""
    scopes = world.settings("sentry")["scopes"]
    return json_response(200, {"version": "0", "auth": {"scopes": scopes}, "user": None})


@ROUTES.add("GET", "/api/0/organizations/")
def list_organisations(world: World, request: Request) -> Response:
    """List the token's single organisation."""
    slug = world.state("sentry")["tokens"][request.bearer_token()]
    return json_response(200, [{**_serialize_organisation(slug), "features": []}])


@ROUTES.add("GET", "/api/0/organizations/{organization}/")
def get_organisation(world: World, request: Request, organization: str) -> Response:
    """Return the organisation, including the token's scopes."""
    require_organisation(world, request, organization)
    require_scope(world, *READ_SCOPES)
    return json_response(200, {**_serialize_organisation(organization), "access": world.settings("sentry")["scopes"]})


@ROUTES.add("GET", "/api/0/organizations/{organization}/projects/")
def list_projects(world: World, request: Request, organization: str) -> Response:
    require_organisation(world, request, organization)
    require_scope(world, *READ_SCOPES)
    team = {"id": "1", "slug": "product", "name": "Product"}
    project = {
        **serialize_project(organization),
        "access": [],
        "hasAccess": True,
        "isMember": True,
        "isBookmarked": False,
        "team": team,
        "teams": [team],
        "dateCreated": CREATED_AT,
        "firstEvent": CREATED_AT,
        "environments": ["production"],
        "latestRelease": None,
        "features": ["releases"],
        **PROJECT_DATA_FLAGS,
    }
    return json_response(200, [project])


@ROUTES.add("GET", "/api/0/projects/{organization}/{name}/")
def get_project(world: World, request: Request, organization: str, name: str) -> Response:
    """Return a project. Requires a project scope; organisation scopes are not sufficient."""
    require_organisation(world, request, organization)
    require_scope(world, "project:read", "project:write", "project:admin")
    if name != get_project_slug(organization):
        raise HttpError(json_response(404, {"detail": "The requested resource does not exist"}))
    return json_response(
        200, {**serialize_project(organization), "organization": _serialize_organisation_summary(organization)}
    )


def serialize_project(organization: str) -> dict[str, Any]:
    """Return the project's summary fields."""
    project_id = [candidate.slug for candidate in ORGANISATIONS].index(organization) + 1
    slug = get_project_slug(organization)
    return {
        "id": str(project_id),
        "slug": slug,
        "name": slug,
        "platform": "javascript-nextjs",
        "platforms": ["javascript"],
    }


def matches_query_filters(world: World, request: Request, organization: str) -> bool:
    """Return whether the query selects the simulated data, all of which is in "production". Raises HttpError."""
    _validate_project_filter(request, organization)
    return all(environment in ("production", "") for environment in request.query.get("environment", []))


def _validate_project_filter(request: Request, organization: str) -> None:
    """Reject another organisation's project, and a slug instead of an ID, as Sentry did before summer 2026."""
    own_project = serialize_project(organization)
    for requested_id in request.query.get("project", []):
        if not requested_id.removeprefix("-").isdecimal():
            raise HttpError(json_response(400, {"detail": "Invalid project parameter. Values must be numbers."}))
        if requested_id not in (own_project["id"], "-1"):  # -1 means all projects
            raise HttpError(json_response(403, {"detail": "You do not have permission to perform this action."}))


def _serialize_organisation(organization: str) -> dict[str, object]:
    policy_flags = {f"allow{policy}": True for policy in ("MemberInvite", "MemberProjectCreation", "SuperuserAccess")}
    return {
        **_serialize_organisation_summary(organization),
        **policy_flags,
        "dateCreated": CREATED_AT,
        "isEarlyAdopter": False,
        "require2FA": False,
        "hasAuthProvider": False,
        "avatar": {"avatarType": "letter_avatar", "avatarUuid": None},
        "links": {"organizationUrl": f"https://{organization}.sentry.io", "regionUrl": "https://us.sentry.io"},
    }


def _serialize_organisation_summary(organization: str) -> dict[str, object]:
    organisation_id = [candidate.slug for candidate in ORGANISATIONS].index(organization) + 1
    name = next(candidate.name for candidate in ORGANISATIONS if candidate.slug == organization)
    return {
        "id": str(organisation_id),
        "slug": organization,
        "name": name,
        "status": {"id": "active", "name": "active"},
    }
