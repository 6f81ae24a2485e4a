"""Simulated user interactions: button clicks, slash commands, message shortcuts and modal submissions.

Each control action returns Slack's payload. With `over_line`, it is also sent over the workspace's latest Socket Mode
connection. Otherwise the caller delivers it.
"""

from typing import Any

from rollback_portal.simulators.server.websocket import WebSocketConnection
from rollback_portal.simulators.server.world import World

from . import modals, socket_mode
from .messages import next_ts
from .records import Channel, Modal, Workspace


def click_button(world: World, params: dict[str, Any]) -> dict[str, object]:
    """Simulate a user clicking a button, and return the interaction payload.

    `params` has the "user", the button's "action" ID, and either a stored message's "ts" or, because command responses
    are not stored in a channel, a whole "message" with its "channel".
    """
    workspace = _get_workspace(world, params)
    if "message" in params:
        channel = _get_channel(workspace, params["channel"])
        message: dict[str, Any] = dict(params["message"], ts=next_ts(world))
    else:
        channel, message = _get_message(workspace, params["ts"])
    button = _require_button(message, str(params["action"]))
    button_fields = {name: button[name] for name in ("action_id", "value", "text", "type") if name in button}
    payload: dict[str, object] = {
        **_build_payload(world, workspace, "block_actions", params["user"]),
        "container": {"type": "message", "message_ts": message["ts"], "channel_id": channel["id"]},
        "channel": {"id": channel["id"], "name": channel["name"]},
        "message": {name: message[name] for name in ("ts", "text", "blocks")},
        "actions": [{**button_fields, "block_id": "b", "action_ts": next_ts(world)}],
    }
    _deliver_if_requested(world, params, "interactive", payload)
    return payload


def run_slash_command(world: World, params: dict[str, Any]) -> dict[str, object]:
    """Simulate a slash command, and return the payload. `params` has the "user", "channel", "command" and "text"."""
    workspace = _get_workspace(world, params)
    channel = _get_channel(workspace, params["channel"])
    user = workspace["users"][params["user"]]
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
        "trigger_id": modals.issue_trigger(world, workspace, user["id"]),
    }
    _deliver_if_requested(world, params, "slash_commands", payload)
    return payload


def run_message_shortcut(world: World, params: dict[str, Any]) -> dict[str, object]:
    """Simulate a user running a message shortcut, and return the payload. `params` has "user", "callback_id", "ts"."""
    workspace = _get_workspace(world, params)
    channel, message = _get_message(workspace, params["ts"])
    payload = {
        **_build_payload(world, workspace, "message_action", params["user"]),
        "callback_id": params["callback_id"],
        "channel": {"id": channel["id"], "name": channel["name"]},
        "message_ts": message["ts"],
        "message": {name: message[name] for name in ("type", "ts", "user", "username", "text") if name in message},
    }
    _deliver_if_requested(world, params, "interactive", payload)
    return payload


def submit_modal(world: World, params: dict[str, Any]) -> dict[str, object]:
    """Simulate a user submitting a modal, and return the interaction payload.

    `params` has the modal's ID in "view", and the entered "values" by block ID.
    """
    workspace = _get_workspace(world, params)
    modal = _get_open_modal(workspace, params["view"])
    modal["values"].update(params.get("values", {}))
    state = {}
    for block in modals.list_inputs(modal):
        action_id = block["element"]["action_id"]
        value = modals.get_value(modal, block)
        state[block["block_id"]] = {action_id: _build_input_state(block, value)}

    payload = {
        **_build_payload(world, workspace, "view_submission", modal["user"]),
        "view": {**modal["view"], "id": modal["id"], "state": {"values": state}},
    }
    # If it is sent over Socket Mode, the envelope ID matches the app's acknowledgement to this modal.
    modal["envelope_id"] = _deliver_if_requested(world, params, "interactive", payload)
    return payload


def respond_to_submission(world: World, params: dict[str, Any]) -> Modal:
    """Apply the app's response to a modal submission, and return the modal.

    `params` has the modal's ID in "view", and the app's HTTP "response". Without a response, the modal closes.
    """
    workspace = _get_workspace(world, params)
    modal = _get_open_modal(workspace, params["view"])
    modals.apply_response(workspace, modal, params.get("response") or {})
    return modal


def receive_acknowledgement(world: World, connection: WebSocketConnection, acknowledgement: dict[str, Any]) -> None:
    """Log the app's Socket Mode acknowledgement. If it answers a modal submission, apply its response to the modal."""
    organisation_slug = connection.name
    world.websocket_messages.append({"slug": "slack", "name": organisation_slug, "said": acknowledgement})
    workspace = world.state("slack")["workspaces"][organisation_slug]
    for modal in list(workspace.get("modals", {}).values()):
        if modal.get("envelope_id") and modal["envelope_id"] == acknowledgement.get("envelope_id"):
            modals.apply_response(workspace, modal, acknowledgement.get("payload") or {})
            world.save("slack")


def list_command_responses(world: World, slug: str) -> list[dict[str, object]]:
    """Return the app's Socket Mode responses to slash commands, oldest first."""
    messages = socket_mode.list_received_messages(world, slug)
    payloads = [message.get("payload") or {} for message in messages]
    # Of the app's acknowledgements, only responses to commands have text. Their blocks are optional.
    return [{"blocks": [], **payload} for payload in payloads if "text" in payload]


def _get_workspace(world: World, params: dict[str, object]) -> Workspace:
    return world.state("slack")["workspaces"][params["organisation"]]


def _get_channel(workspace: Workspace, id_or_name: str) -> Channel:
    for channel in workspace["channels"].values():
        if id_or_name in (channel["id"], channel["name"]):
            return channel
    raise LookupError(f"Channel {id_or_name!r} not found.")


def _get_message(workspace: Workspace, ts: str) -> tuple[Channel, dict[str, object]]:
    for channel in workspace["channels"].values():
        for message in channel["messages"]:
            if message["ts"] == ts:
                return channel, message
    raise LookupError(f"Message {ts!r} not found.")


def _get_open_modal(workspace: Workspace, view_id: str) -> Modal:
    modal = workspace.get("modals", {}).get(view_id)
    if modal is None or not modal["is_open"]:
        raise LookupError(f"Modal {view_id!r} is not open.")
    return modal


def _require_button(message: dict[str, Any], action_id: str) -> dict[str, Any]:
    for block in message["blocks"]:
        if block.get("type") != "actions":
            continue
        for element in block.get("elements") or []:
            if element.get("action_id") == action_id:
                return element
    raise LookupError(f"Button {action_id!r} is no longer on the message.")


def _build_input_state(block: dict[str, Any], value: str) -> dict[str, object]:
    """Return the state that Slack submits for an input block in which the user entered `value`."""
    element = block["element"]
    if element["type"] == "plain_text_input":
        return {"type": element["type"], "value": value or None}
    selected = [option for option in element["options"] if option["value"] == value]
    if value and not selected:
        raise LookupError(f"{value!r} is not an option of {block['block_id']!r}.")
    if element["type"] == "checkboxes":
        return {"type": element["type"], "selected_options": selected}
    return {"type": element["type"], "selected_option": selected[0] if selected else None}


def _build_payload(world: World, workspace: Workspace, payload_type: str, user_id: str) -> dict[str, object]:
    """Return the fields that all interactive payloads share."""
    name = workspace["users"][user_id]["name"]
    team = workspace["team"]
    return {
        "type": payload_type,
        "user": {"id": user_id, "username": name, "name": name, "team_id": team["id"]},
        "team": {"id": team["id"], "domain": team["domain"]},
        "api_app_id": workspace["bot"]["app_id"],
        "trigger_id": modals.issue_trigger(world, workspace, user_id),
    }


def _deliver_if_requested(
    world: World, params: dict[str, object], envelope_type: str, payload: dict[str, object]
) -> str:
    """Send the payload to the app over Socket Mode if the caller asked for that. Return the envelope's ID, or ""."""
    uses_socket_mode = params.get("over_line")
    if not uses_socket_mode:
        return ""
    accepts_response = envelope_type == "slash_commands" or payload["type"] == "view_submission"
    envelope = {"type": envelope_type, "payload": payload, "accepts_response_payload": accepts_response}
    receipt = socket_mode.deliver_envelope(world, {"organisation": params["organisation"], "envelope": envelope})
    return str(receipt["envelope_id"])
