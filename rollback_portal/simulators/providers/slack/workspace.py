"""Helpers shared by the Slack Web API methods: arguments, authentication, channel lookup and errors."""

import json
from collections.abc import Callable
from typing import Any

from rollback_portal.simulators.server.messages import HttpError, Request, json_response
from rollback_portal.simulators.server.world import World

from .records import Channel, Workspace

Fields = dict[str, Any]
MethodHandler = Callable[[World, Request, Workspace, Fields], dict[str, object]]
METHODS: dict[str, tuple[frozenset[str], MethodHandler]] = {}
WRITE_METHODS: set[str] = set()


def register_method(name: str, *scopes: str, writes: bool = False) -> Callable[[MethodHandler], MethodHandler]:
    """Register a Web API method. The caller needs any one of `scopes`."""

    def register(handler: MethodHandler) -> MethodHandler:
        METHODS[name] = (frozenset(scopes), handler)
        if writes:
            WRITE_METHODS.add(name)
        return handler

    return register


def require_scopes(world: World, scopes: set[str]) -> None:
    """Reject the call with `missing_scope` unless the bot has all of `scopes`."""
    granted_scopes = set(world.settings("slack")["scopes"])
    if not scopes.issubset(granted_scopes):
        raise api_error("missing_scope", needed=",".join(sorted(scopes)), provided=",".join(sorted(granted_scopes)))


def require_channel_scope(world: World, channel: Channel, permission: str) -> None:
    """Require the scope that matches the channel type, e.g. `groups:read` for a private channel."""
    if channel.get("is_im"):
        channel_type = "im"
    else:
        channel_type = "groups" if channel["is_private"] else "channels"
    require_scopes(world, {f"{channel_type}:{permission}"})


def api_error(error: str, **extra: object) -> HttpError:
    """Build a Web API error (HTTP 200 with `ok: false`) for the caller to raise."""
    return HttpError(json_response(200, {"ok": False, "error": error, **extra}))


def parse_arguments(request: Request) -> Fields:
    """Merge the query string with the form or JSON body, and decode JSON-encoded structured fields."""
    fields: Fields = {name: values[-1] for name, values in request.query.items()}
    content_type = request.headers.get("content-type", "")
    if content_type.startswith("application/json"):
        fields.update(request.json_object())
    elif request.body:
        fields.update(request.form())
    for name in ("blocks", "attachments", "metadata", "view"):
        if isinstance(fields.get(name), str) and fields[name]:
            fields[name] = _decode_json_field(name, fields[name])
    return fields


def _decode_json_field(name: str, text: str) -> object:
    try:
        return json.loads(text)
    except ValueError:
        error = "invalid_metadata_format" if name == "metadata" else f"invalid_{name}"
        raise api_error(error) from None


def get_token(request: Request, fields: Fields) -> str:
    """Return the bot token from the Authorization header or the `token` field."""
    return request.bearer_token() or str(fields.get("token", ""))


def get_channel(workspace: Workspace, fields: Fields, *, by_name: bool = False) -> Channel:
    """Look up the channel by ID, or also by name if `by_name` is set. Raises `channel_not_found`."""
    channel_ref = str(fields.get("channel", ""))
    for channel in workspace["channels"].values():
        matches_name = by_name and channel_ref.lstrip("#") == channel["name"]
        if channel_ref == channel["id"] or matches_name:
            return channel
    raise api_error("channel_not_found")


def open_direct_channel(workspace: Workspace, user: str, now: int) -> Channel | None:
    """Get or create the bot's direct message channel with a user. Return None if the user is unknown."""
    if user not in workspace["users"]:
        return None
    channel_id = f"D{user[1:]}"  # the user ID with its "U" prefix replaced
    return workspace["channels"].setdefault(
        channel_id,
        {
            "id": channel_id,
            "name": f"direct-{workspace['users'][user]['name']}",
            "is_im": True,
            "is_channel": False,
            "is_private": True,
            "is_archived": False,
            "is_general": False,
            "is_member": True,
            "created": now,
            "creator": user,
            "topic": "",
            "members": [user, workspace["bot"]["user_id"]],
            "messages": [],
        },
    )


def get_int_argument(fields: Fields, name: str, default: int) -> int:
    """Return an integer argument. Raises `invalid_arguments` if it is not an integer."""
    try:
        return int(fields.get(name) or default)
    except TypeError, ValueError:
        raise api_error("invalid_arguments") from None


def get_bool_argument(fields: Fields, name: str) -> bool:
    """Return a boolean argument, which forms send as `1` or `true`."""
    return str(fields.get(name, "")).lower() in ("1", "true")
