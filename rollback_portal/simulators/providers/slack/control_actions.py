"""Control actions that simulate third-party activity in Slack."""

from typing import Any

from rollback_portal.simulators.server.world import ControlAction, World, build_join_action

from . import interactions, socket_mode
from .messages import next_ts
from .records import Channel
from .seed import add_organisation


def archive_channel(world: World, params: dict[str, object]) -> dict[str, object]:
    """Simulate a user archiving a channel."""
    _get_channel(world, params)["is_archived"] = True
    return {"archived": params["channel"]}


def remove_bot(world: World, params: dict[str, object]) -> dict[str, object]:
    """Simulate a user removing the bot from a channel."""
    _get_channel(world, params)["is_member"] = False
    return {"left": params["channel"]}


def post_as_user(world: World, params: dict[str, object]) -> dict[str, object]:
    """Simulate a user posting a message, in a thread if `thread` is given."""
    channel = _get_channel(world, params)
    user_id = params.get("user") or channel["members"][0]
    message: dict[str, object] = {
        "type": "message",
        "user": user_id,
        "text": str(params["text"]),
        "blocks": [],
        "ts": next_ts(world),
    }
    if params.get("thread"):
        message["thread_ts"] = params["thread"]
    channel["messages"].append(message)
    return message


def _get_channel(world: World, params: dict[str, object]) -> Channel:
    workspace = world.state("slack")["workspaces"][params["organisation"]]
    for channel in workspace["channels"].values():
        if params["channel"] in (channel["id"], channel["name"]):
            return channel
    raise LookupError(f"Channel {params['channel']!r} not found.")


def expire_messages(world: World, params: dict[str, Any]) -> dict[str, object]:
    """Simulate the plan's retention limit: keep each channel's latest `keep` messages. `keep` must be positive."""
    removed_count = 0
    workspace = world.state("slack")["workspaces"][params["organisation"]]
    for channel in workspace["channels"].values():
        keep_count = int(params["keep"])
        removed_count += max(0, len(channel["messages"]) - keep_count)
        del channel["messages"][:-keep_count]
    return {"removed": removed_count}


CONTROL_ACTIONS: dict[str, ControlAction] = {
    "archive": archive_channel,
    "leave": remove_bot,
    "say": post_as_user,
    "join": build_join_action("slack", add_organisation),
    "tidy": expire_messages,
    "deliver": socket_mode.deliver_envelope,
    "refresh": socket_mode.request_reconnect,
    "lines": socket_mode.inspect_connections,
    "press": interactions.click_button,
    "command": interactions.run_slash_command,
    "shortcut": interactions.run_message_shortcut,
    "submit": interactions.submit_modal,
    "respond": interactions.respond_to_submission,
}
