"""Simulated user interactions: button clicks and slash commands."""

import uuid
from typing import Any

from apps.providers.simulation.world import World

from . import socket_mode
from .messages import next_ts


def click_button(world: World, params: dict[str, Any]) -> dict[str, Any]:
    """Control action: `user` clicks the button `action` on the message `ts`. Returns the interaction payload.

    With `over_line`, the payload is sent over the workspace's latest Socket Mode connection. Otherwise the caller
    delivers it.
    """
    workspace = world.state("slack")["workspaces"][params["organisation"]]
    for channel in workspace["channels"].values():
        for message in channel["messages"]:
            if message["ts"] == params["ts"]:
                button = _require_button(message, str(params["action"]))
                payload = _build_click_payload(world, workspace, channel, message, button, str(params["user"]))
                return _deliver_if_requested(world, params, "interactive", payload)
    raise LookupError(f"Message {params['ts']!r} not found.")


def run_slash_command(world: World, params: dict[str, Any]) -> dict[str, Any]:
    """Control action: `user` runs `command` with `text` in `channel`. Returns the command payload."""
    workspace = world.state("slack")["workspaces"][params["organisation"]]
    matches = (
        candidate
        for candidate in workspace["channels"].values()
        if params["channel"] in (candidate["id"], candidate["name"])
    )
    channel, user = next(matches), workspace["users"][params["user"]]
    payload = {
        "team_id": workspace["team"]["id"],
        "team_domain": workspace["team"]["domain"],
        "channel_id": channel["id"],
        "channel_name": channel["name"],
        "user_id": user["id"],
        "user_name": user["name"],
        "command": params["command"],
        "text": str(params.get("text", "")),
        "api_app_id": workspace["bot"]["app_id"],
        "trigger_id": _generate_trigger_id(world),
    }
    return _deliver_if_requested(world, params, "slash_commands", payload)


def _require_button(message: dict[str, Any], action_id: str) -> dict[str, Any]:
    for block in message["blocks"]:
        for element in block.get("elements") or [] if block.get("type") == "actions" else []:
            if element.get("action_id") == action_id:
                button: dict[str, Any] = element
                return button
    raise LookupError(f"Button {action_id!r} is no longer on the message.")


def _build_click_payload(
    world: World,
    workspace: dict[str, Any],
    channel: dict[str, Any],
    message: dict[str, Any],
    button: dict[str, Any],
    user_id: str,
) -> dict[str, Any]:
    user_record = workspace["users"][user_id]
    button_fields = {name: button[name] for name in ("action_id", "value", "text", "type") if name in button}
    return {
        "type": "block_actions",
        "user": {
            "id": user_id,
            "username": user_record["name"],
            "name": user_record["name"],
            "team_id": workspace["team"]["id"],
        },
        "team": {"id": workspace["team"]["id"], "domain": workspace["team"]["domain"]},
        "api_app_id": workspace["bot"]["app_id"],
        "trigger_id": _generate_trigger_id(world),
        "container": {"type": "message", "message_ts": message["ts"], "channel_id": channel["id"]},
        "channel": {"id": channel["id"], "name": channel["name"]},
        "message": {name: message[name] for name in ("ts", "text", "blocks")},
        "actions": [{**button_fields, "block_id": "b", "action_ts": next_ts(world)}],
    }


def _generate_trigger_id(world: World) -> str:
    return f"{next_ts(world)}.{uuid.uuid4().hex}"


def _deliver_if_requested(
    world: World, params: dict[str, Any], envelope_type: str, payload: dict[str, Any]
) -> dict[str, Any]:
    if params.get("over_line"):
        envelope = {
            "type": envelope_type,
            "payload": payload,
            "accepts_response_payload": envelope_type == "slash_commands",
        }
        socket_mode.deliver_envelope(world, {"organisation": params["organisation"], "envelope": envelope})
    return payload


def list_command_responses(world: World, slug: str) -> list[dict[str, Any]]:
    """Return the app's Socket Mode responses to slash commands, oldest first."""
    acknowledgements = [
        entry["said"] for entry in world.websocket_messages if entry["slug"] == "slack" and entry["name"] == slug
    ]
    return [
        {"blocks": [], **acknowledgement["payload"]}
        for acknowledgement in acknowledgements
        if acknowledgement.get("payload")
    ]
