"""Simulated user, team and token endpoints, which the Vercel CLI calls before anything else."""

from rollback_portal.simulators.server.messages import Request, Response, json_response
from rollback_portal.simulators.server.routing import Routes
from rollback_portal.simulators.server.world import World
from rollback_portal.simulators.shared.vercel_records import Team

from .access import build_error_response, get_authenticated_team

ROUTES = Routes()
DAY_MS = 86_400_000
ROLE_BY_ACCESS_LEVEL = {"full": "MEMBER", "deploy": "CONTRIBUTOR", "read": "VIEWER"}


@ROUTES.add("GET", "/user", "/www/user")
def get_user(world: World, request: Request) -> Response:
    """Return the user who owns the token."""
    team = get_authenticated_team(world, request)
    return json_response(
        200,
        {
            "user": {
                "id": team["user"],
                "uid": team["user"],
                "email": f"deploys@{team['slug']}.example",
                "username": team["slug"],
                "name": f"{team['name']} deploys",
                "version": "northstar",
                "defaultTeamId": team["id"],
                "avatar": None,
                "billing": None,
                "softBlock": None,
                "createdAt": 0,
                "hasTrialAvailable": False,
                "resourceConfig": {},
                "stagingPrefix": team["slug"],
            }
        },
    )


@ROUTES.add("GET", "/teams")
def list_teams(world: World, request: Request) -> Response:
    """List the token's teams. There is always exactly one."""
    teams = [_serialize_team(world, get_authenticated_team(world, request))]
    return json_response(200, {"teams": teams, "pagination": {"count": 1, "next": None, "prev": None}})


@ROUTES.add("GET", "/teams/{name}")
def get_team(world: World, request: Request, name: str) -> Response:
    """Return a team by ID or slug."""
    own_team = get_authenticated_team(world, request)
    if name not in (own_team["id"], own_team["slug"]):
        return build_error_response(403, "forbidden", "Not authorized", teamId=name)
    return json_response(200, _serialize_team(world, own_team))


@ROUTES.add("GET", "/user/tokens/{name}")
def get_token(world: World, request: Request, name: str) -> Response:
    """Return the metadata of the `current` token, including its expiry in Unix milliseconds."""
    team = get_authenticated_team(world, request)
    valid_days = world.settings("vercel")["token_days"]  # 0 never expires; None hides the metadata
    if name != "current" or valid_days is None:
        return build_error_response(403, "forbidden", "Not authorized")
    payload = {
        "id": "tok_simulated",
        "name": "Rollback Portal",
        "type": "token",
        "origin": "manual",
        "scopes": [{"type": "team", "teamId": team["id"], "origin": "manual", "createdAt": 0}],
        "activeAt": world.now_ms(),
        "createdAt": 0,
    }
    if valid_days:
        payload["expiresAt"] = world.now_ms() + int(valid_days * DAY_MS)
    return json_response(200, {"token": payload})


@ROUTES.add("GET", "/teams/{name}/members")
def list_members(world: World, request: Request, name: str) -> Response:
    """List the team's only member: the token's user, with the role given by the `rights` setting."""
    own_team = get_authenticated_team(world, request)
    role = ROLE_BY_ACCESS_LEVEL[world.settings("vercel")["rights"]]
    return json_response(
        200, {"members": [{"uid": own_team["user"], "role": role}], "pagination": {"count": 1, "next": None}}
    )


def _serialize_team(world: World, team: Team) -> dict[str, object]:
    plan = world.settings("vercel")["plan"]
    role = ROLE_BY_ACCESS_LEVEL[world.settings("vercel")["rights"]]
    return {
        "id": team["id"],
        "slug": team["slug"],
        "name": team["name"],
        "avatar": None,
        "createdAt": 0,
        "updatedAt": 0,
        "creatorId": team["user"],
        "description": None,
        "stagingPrefix": "",
        "billing": {"plan": plan},
        "sensitiveEnvironmentVariablePolicy": world.settings("vercel")["sensitive_policy"],
        "membership": {
            "role": role,
            "teamRoles": [role],
            "teamPermissions": ["FullProductionDeployment"] if role == "CONTRIBUTOR" else [],
            "confirmed": True,
            "created": 0,
            "createdAt": 0,
            "uid": team["user"],
            "teamId": team["id"],
        },
    }
