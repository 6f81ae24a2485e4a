"""The rules all Slack methods share: where arguments stand, who calls, which channel is meant, how errors
look.
"""

import json
from collections.abc import Callable
from typing import Any

from apps.providers.simulation.messages import Refused, Request, answer
from apps.providers.simulation.world import World

Workspace = dict[str, Any]
Fields = dict[str, Any]
Method = Callable[[World, Request, Workspace, Fields], dict[str, Any]]
METHODS: dict[str, tuple[frozenset[str], Method]] = {}
WRITING: set[str] = set()


def method(name: str, *scopes: str, writes: bool = False) -> Callable[[Method], Method]:
    """Registers a method of the Web API; any one of `scopes` is enough."""

    def register(handler: Method) -> Method:
        METHODS[name] = (frozenset(scopes), handler)
        if writes:
            WRITING.add(name)
        return handler

    return register


def need(world: World, scopes: set[str]) -> None:
    """Refuses the whole call unless the bot has every one of `scopes`."""
    allowed = set(world.settings("slack")["scopes"])
    if scopes - allowed:
        raise problem("missing_scope", needed=",".join(sorted(scopes)), provided=",".join(sorted(allowed)))


def need_for(world: World, channel: dict[str, Any], right: str) -> None:
    """Refuses what needs another scope for this kind of channel: `groups:read` for a private one."""
    kind = "im" if channel.get("is_im") else "groups" if channel["is_private"] else "channels"
    need(world, {f"{kind}:{right}"})


def problem(error: str, **extra: Any) -> Refused:
    """An error of the Web API, to be raised: HTTP 200, `ok: false`."""
    return Refused(answer(200, {"ok": False, "error": error, **extra}))


def arguments(request: Request) -> Fields:
    """Query, form and JSON together; structures inside a form are JSON texts and are opened here."""
    fields: Fields = {name: values[-1] for name, values in request.query.items()}
    kind = request.headers.get("content-type", "")
    if kind.startswith("application/json"):
        fields.update(request.object())
    elif request.body:
        fields.update(request.form())
    for name in ("blocks", "attachments", "metadata"):
        if isinstance(fields.get(name), str) and fields[name]:
            fields[name] = _opened(name, fields[name])
    return fields


def _opened(name: str, text: str) -> Any:
    try:
        return json.loads(text)
    except ValueError:
        error = "invalid_metadata_format" if name == "metadata" else f"invalid_{name}"
        raise problem(error) from None


def token_of(request: Request, fields: Fields) -> str:
    """The bot token, from the header or the field."""
    return request.bearer() or str(fields.get("token", ""))


def channel_of(workspace: Workspace, fields: Fields, *, by_name: bool = False) -> dict[str, Any]:
    """The channel named by id (or by name where Slack allows it); raises channel_not_found."""
    wanted = str(fields.get("channel", ""))
    for channel in workspace["channels"].values():
        if wanted == channel["id"] or (by_name and wanted.lstrip("#") == channel["name"]):
            found: dict[str, Any] = channel
            return found
    raise problem("channel_not_found")


def direct(workspace: Workspace, user: str, now: int) -> dict[str, Any] | None:
    """The direct messages of the bot with a person, made when they are first asked for; None for nobody."""
    if user not in workspace["users"]:
        return None
    key = f"D{user[1:]}"
    opened: dict[str, Any] = workspace["channels"].setdefault(
        key,
        {
            "id": key, "name": f"direct-{workspace['users'][user]['name']}", "is_im": True, "is_channel": False,
            "is_private": True, "is_archived": False, "is_general": False, "is_member": True, "created": now,
            "creator": user, "topic": "", "members": [user, workspace["bot"]["user_id"]], "messages": [],
        },
    )  # fmt: skip
    return opened


def number(fields: Fields, name: str, default: int) -> int:
    """A whole number; raises invalid_arguments for anything else."""
    try:
        return int(fields.get(name) or default)
    except (TypeError, ValueError):
        raise problem("invalid_arguments") from None


def flag(fields: Fields, name: str) -> bool:
    """A yes-or-no argument, which a form sends as `1` or `true`."""
    return str(fields.get(name, "")).lower() in ("1", "true")
