"""Who asks: tokens, their scopes, organizations and projects."""

from typing import Any

from apps.providers.simulation.messages import Refused, Request, Response, answer
from apps.providers.simulation.organisations import ORGANISATIONS
from apps.providers.simulation.routing import Routes
from apps.providers.simulation.world import World

ROUTES = Routes()
READING = ("org:read", "org:write", "org:admin")
BEGAN = "2024-01-01T00:00:00Z"
INSIGHTS = ("Http", "Db", "Assets", "AppStart", "ScreenLoad", "Vitals", "Caches", "Queues", "AgentMonitoring", "MCP")
# What a project has ever sent: errors, requests and sessions.
SENDS = {
    "firstTransactionEvent": True,
    "hasSessions": True,
    **{f"hasInsights{what}": False for what in INSIGHTS},
    **{f"has{what}": False for what in ("Feedbacks", "NewFeedbacks", "UserReports", "Flags", "Logs", "Monitors")},
    **{f"has{what}": False for what in ("MinifiedStackTrace", "Profiles", "Replays", "TraceMetrics")},
}
RELEASING = ("project:releases", "project:write", "project:admin", "org:ci")


def guard(world: World, request: Request) -> Response | None:
    """401 for a missing or unknown token; applications show their public key instead."""
    if request.path.endswith("/envelope/"):
        return None
    if not request.headers.get("authorization"):
        return answer(401, {"detail": "Authentication credentials were not provided."})
    if request.bearer() not in world.state("sentry")["tokens"]:
        return answer(401, {"detail": "Invalid token"})
    return None


def belongs(world: World, request: Request, organization: str) -> None:
    """Refuse an organization that is not the token's own, as one that does not exist."""
    if world.state("sentry")["tokens"].get(request.bearer()) != organization:
        raise Refused(answer(404, {"detail": "The requested resource does not exist"}))


def may(world: World, *scopes: str) -> None:
    """Refuse a token that has none of these scopes."""
    if not set(scopes) & set(world.settings("sentry")["scopes"]):
        raise Refused(answer(403, {"detail": "You do not have permission to perform this action."}))


def project_of(organization: str) -> str:
    """The one project of an organization."""
    return next(o.project_name for o in ORGANISATIONS if o.slug == organization)


@ROUTES.add("GET", "/api/0/")
def index(world: World, request: Request) -> Response:
    """Who the token is, as the command line's `info` asks."""
    scopes = world.settings("sentry")["scopes"]
    return answer(200, {"version": "0", "auth": {"scopes": scopes}, "user": None})


@ROUTES.add("GET", "/api/0/organizations/")
def organizations(world: World, request: Request) -> Response:
    """The token's own organization."""
    return answer(200, [{**_described(world.state("sentry")["tokens"][request.bearer()]), "features": []}])


@ROUTES.add("GET", "/api/0/organizations/{organization}/")
def show(world: World, request: Request, organization: str) -> Response:
    """The organization, with the token's rights in it."""
    belongs(world, request, organization)
    may(world, *READING)
    return answer(200, {**_described(organization), "access": world.settings("sentry")["scopes"]})


@ROUTES.add("GET", "/api/0/organizations/{organization}/projects/")
def projects(world: World, request: Request, organization: str) -> Response:
    """Its projects."""
    belongs(world, request, organization)
    may(world, *READING)
    team = {"id": "1", "slug": "product", "name": "Product"}
    own = {"access": [], "hasAccess": True, "isMember": True, "isBookmarked": False, "team": team, "teams": [team]}
    seen = {"dateCreated": BEGAN, "firstEvent": BEGAN, "environments": ["production"], "latestRelease": None}
    return answer(200, [{**project(organization), **own, **seen, "features": ["releases"], **SENDS}])


@ROUTES.add("GET", "/api/0/projects/{organization}/{name}/")
def one_project(world: World, request: Request, organization: str, name: str) -> Response:
    """One project; rights in the organization are not enough to read it."""
    belongs(world, request, organization)
    may(world, "project:read", "project:write", "project:admin")
    if name != project_of(organization):
        raise Refused(answer(404, {"detail": "The requested resource does not exist"}))
    return answer(200, {**project(organization), "organization": _named(organization)})


def project(organization: str) -> dict[str, Any]:
    """A project in short."""
    number = [o.slug for o in ORGANISATIONS].index(organization) + 1
    name = project_of(organization)
    return {"id": str(number), "slug": name, "name": name, "platform": "javascript-nextjs", "platforms": ["javascript"]}


def chosen(world: World, request: Request, organization: str) -> bool:
    """Whether the query is about our one project or all of them; 403 for somebody else's.

    Names are refused, as servers from before the summer of 2026 do.
    """
    own = project(organization)
    for wanted in request.query.get("project", []):
        if not wanted.removeprefix("-").isdecimal():
            raise Refused(answer(400, {"detail": "Invalid project parameter. Values must be numbers."}))
        if wanted not in (own["id"], "-1"):
            raise Refused(answer(403, {"detail": "You do not have permission to perform this action."}))
    return all(name in ("production", "") for name in request.query.get("environment", []))


def _described(organization: str) -> dict[str, Any]:
    rules = {f"allow{what}": True for what in ("MemberInvite", "MemberProjectCreation", "SuperuserAccess")}
    return {
        **_named(organization),
        **rules,
        "dateCreated": BEGAN,
        "isEarlyAdopter": False,
        "require2FA": False,
        "hasAuthProvider": False,
        "avatar": {"avatarType": "letter_avatar", "avatarUuid": None},
        "links": {"organizationUrl": f"https://{organization}.sentry.io", "regionUrl": "https://us.sentry.io"},
    }


def _named(organization: str) -> dict[str, Any]:
    number = [o.slug for o in ORGANISATIONS].index(organization) + 1
    named = next(o.name for o in ORGANISATIONS if o.slug == organization)
    return {"id": str(number), "slug": organization, "name": named, "status": {"id": "active", "name": "active"}}
