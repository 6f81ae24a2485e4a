"""The `auth.test`, `team.info` and `users.*` methods."""

from rollback_portal.simulators.server.messages import Request
from rollback_portal.simulators.server.world import World

from .records import Workspace
from .workspace import Fields, api_error, register_method


@register_method("auth.test")
def auth_test(world: World, request: Request, workspace: Workspace, fields: Fields) -> dict[str, object]:
    """Return the identity of the token's bot and workspace."""
    bot = workspace["bot"]
    team = workspace["team"]
    return {
        "url": f"https://{team['domain']}.slack.example/",
        "team": team["name"],
        "team_id": team["id"],
        "user": "rollback.portal",
        "user_id": bot["user_id"],
        "bot_id": bot["bot_id"],
        "is_enterprise_install": False,
    }


@register_method("team.info")
def get_team_info(world: World, request: Request, workspace: Workspace, fields: Fields) -> dict[str, object]:
    return {"team": workspace["team"]}


@register_method("users.info", "users:read")
def get_user_info(world: World, request: Request, workspace: Workspace, fields: Fields) -> dict[str, object]:
    user = workspace["users"].get(fields.get("user", ""))
    if user is None:
        raise api_error("user_not_found")
    return {"user": user}


@register_method("users.list", "users:read")
def list_users(world: World, request: Request, workspace: Workspace, fields: Fields) -> dict[str, object]:
    return {"members": list(workspace["users"].values()), "response_metadata": {"next_cursor": ""}}


@register_method("users.lookupByEmail", "users:read.email")
def lookup_user_by_email(world: World, request: Request, workspace: Workspace, fields: Fields) -> dict[str, object]:
    for user in workspace["users"].values():
        if user["profile"]["email"] == fields.get("email"):
            return {"user": user}
    raise api_error("users_not_found")
