"""People in the channel: they press the buttons of a message and type commands, and the app is told."""

import uuid
from typing import Any

from apps.providers.simulation.world import World

from . import socket_mode
from .messages import next_ts


def press(world: World, order: dict[str, Any]) -> dict[str, Any]:
    """Deed: a `user` presses the button `action` under the message `ts`; returns what Slack tells the app of it.

    With `over_line` it is told over the workspace's newest line; else whoever asks delivers it.
    """
    workspace = world.state("slack")["workspaces"][order["organisation"]]
    for channel in workspace["channels"].values():
        for message in channel["messages"]:
            if message["ts"] == order["ts"]:
                button = _button(message, str(order["action"]))
                told = _pressed(world, workspace, channel, message, button, str(order["user"]))
                return _told(world, order, "interactive", told)
    raise LookupError(f"No message {order['ts']!r}.")


def command(world: World, order: dict[str, Any]) -> dict[str, Any]:
    """Deed: a `user` types the `command` with its `text` into a `channel`; returns what Slack tells the app of it."""
    workspace = world.state("slack")["workspaces"][order["organisation"]]
    found = (one for one in workspace["channels"].values() if order["channel"] in (one["id"], one["name"]))
    channel, user = next(found), workspace["users"][order["user"]]
    told = {
        "team_id": workspace["team"]["id"], "team_domain": workspace["team"]["domain"],
        "channel_id": channel["id"], "channel_name": channel["name"], "user_id": user["id"],
        "user_name": user["name"], "command": order["command"], "text": str(order.get("text", "")),
        "api_app_id": workspace["bot"]["app_id"], "trigger_id": _trigger(world),
    }  # fmt: skip
    return _told(world, order, "slash_commands", told)


def _button(message: dict[str, Any], action: str) -> dict[str, Any]:
    for block in message["blocks"]:
        for element in block.get("elements") or [] if block.get("type") == "actions" else []:
            if element.get("action_id") == action:
                found: dict[str, Any] = element
                return found
    raise LookupError(f"The message has no button {action!r} any more.")


def _pressed(
    world: World, workspace: dict[str, Any], channel: dict[str, Any], message: dict[str, Any],
    button: dict[str, Any], user: str,
) -> dict[str, Any]:  # fmt: skip
    person = workspace["users"][user]
    shown = {name: button[name] for name in ("action_id", "value", "text", "type") if name in button}
    return {
        "type": "block_actions",
        "user": {"id": user, "username": person["name"], "name": person["name"], "team_id": workspace["team"]["id"]},
        "team": {"id": workspace["team"]["id"], "domain": workspace["team"]["domain"]},
        "api_app_id": workspace["bot"]["app_id"],
        "trigger_id": _trigger(world),
        "container": {"type": "message", "message_ts": message["ts"], "channel_id": channel["id"]},
        "channel": {"id": channel["id"], "name": channel["name"]},
        "message": {name: message[name] for name in ("ts", "text", "blocks")},
        "actions": [{**shown, "block_id": "b", "action_ts": next_ts(world)}],
    }


def _trigger(world: World) -> str:
    return f"{next_ts(world)}.{uuid.uuid4().hex}"


def _told(world: World, order: dict[str, Any], kind: str, told: dict[str, Any]) -> dict[str, Any]:
    if order.get("over_line"):
        envelope = {"type": kind, "payload": told, "accepts_response_payload": kind == "slash_commands"}
        socket_mode.deliver(world, {"organisation": order["organisation"], "envelope": envelope})
    return told


def answers(world: World, organisation: str) -> list[dict[str, Any]]:
    """What the app answered to commands over the workspace's lines, the newest last."""
    said = [each["said"] for each in world.heard if each["slug"] == "slack" and each["name"] == organisation]
    return [{"blocks": [], **one["payload"]} for one in said if one.get("payload")]
