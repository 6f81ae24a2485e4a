"""The `conversations.*` methods: list, read, join, create and archive channels."""

import re
from collections.abc import Sequence
from typing import Any

from rollback_portal.simulators.server.messages import Request
from rollback_portal.simulators.server.world import World
from rollback_portal.simulators.shared.pagination import Page

from .messages import serialize_message
from .records import Channel, Workspace
from .workspace import (
    Fields,
    api_error,
    get_bool_argument,
    get_channel,
    get_int_argument,
    open_direct_channel,
    register_method,
    require_channel_scope,
    require_scopes,
)

CHANNEL_NAME_RE = re.compile(r"[a-z0-9_-]{1,80}")
MAX_HISTORY_PAGE_SIZE = 999
SCOPE_PREFIX_BY_TYPE = {"public_channel": "channels", "private_channel": "groups", "mpim": "mpim", "im": "im"}


@register_method("conversations.list")
def list_channels(world: World, request: Request, workspace: Workspace, fields: Fields) -> dict[str, object]:
    """Return a page of channels of the given `types`, each of which needs a scope. The cursor is an offset."""
    channel_types = str(fields.get("types") or "public_channel").split(",")
    if any(channel_type not in SCOPE_PREFIX_BY_TYPE for channel_type in channel_types):
        raise api_error("invalid_types")
    require_scopes(world, {f"{SCOPE_PREFIX_BY_TYPE[channel_type]}:read" for channel_type in channel_types})

    channels = []
    for channel in workspace["channels"].values():
        if get_bool_argument(fields, "exclude_archived") and channel["is_archived"]:
            continue
        if channel.get("is_im"):
            continue
        channel_type = "private_channel" if channel["is_private"] else "public_channel"
        if channel_type in channel_types:
            channels.append(channel)

    limit = get_int_argument(fields, "limit", 100)
    page = Page(channels, get_int_argument(fields, "cursor", 0), limit)
    next_cursor = str(page.next_offset) if page.has_next else ""
    return {
        "channels": [serialize_channel(channel) for channel in page.items],
        "response_metadata": {"next_cursor": next_cursor},
    }


@register_method("conversations.info")
def get_channel_info(world: World, request: Request, workspace: Workspace, fields: Fields) -> dict[str, object]:
    channel = get_channel(workspace, fields)
    require_channel_scope(world, channel, "read")
    return {"channel": serialize_channel(channel)}


@register_method("conversations.history")
def get_history(world: World, request: Request, workspace: Workspace, fields: Fields) -> dict[str, object]:
    """Return messages, newest first. Metadata is included only with `include_all_metadata`."""
    channel = get_channel(workspace, fields)
    require_channel_scope(world, channel, "history")
    if not channel["is_member"]:
        raise api_error("not_in_channel")
    top_level_messages = []
    for message in channel["messages"]:
        is_reply = "thread_ts" in message and message["thread_ts"] != message["ts"]
        if not is_reply or message.get("broadcast"):
            top_level_messages.append(message)
    return _paginate_history(channel, top_level_messages, fields)


@register_method("conversations.replies")
def get_replies(world: World, request: Request, workspace: Workspace, fields: Fields) -> dict[str, object]:
    """Return a thread's messages, oldest first."""
    channel = get_channel(workspace, fields)
    require_channel_scope(world, channel, "history")
    parent_ts = str(fields.get("ts", ""))  # a message's timestamp is its ID
    thread = [
        message
        for message in channel["messages"]
        if message["ts"] == parent_ts or message.get("thread_ts") == parent_ts
    ]
    if not thread:
        raise api_error("thread_not_found")

    limit = min(get_int_argument(fields, "limit", 1000), 1000)
    page = Page(thread, get_int_argument(fields, "cursor", 0), limit)
    payload: dict[str, object] = {"messages": _serialize_page(channel, page.items, fields), "has_more": page.has_next}
    if page.has_next:
        payload["response_metadata"] = {"next_cursor": str(page.next_offset)}
    return payload


@register_method("conversations.open", "im:write")
def open_conversation(world: World, request: Request, workspace: Workspace, fields: Fields) -> dict[str, object]:
    """Return the direct message channel for a user id. Idempotent."""
    channel = open_direct_channel(workspace, str(fields.get("users", "")), int(world.now()))
    if channel is None:
        raise api_error("user_not_found")
    return {"channel": {"id": channel["id"]}, "no_op": True}


@register_method("conversations.members", "channels:read")
def list_members(world: World, request: Request, workspace: Workspace, fields: Fields) -> dict[str, object]:
    return {"members": get_channel(workspace, fields)["members"], "response_metadata": {"next_cursor": ""}}


@register_method("conversations.join", "channels:join", writes=True)
def join_channel(world: World, request: Request, workspace: Workspace, fields: Fields) -> dict[str, object]:
    """Add the bot to a channel. If it is already a member, return a warning rather than an error."""
    channel = get_channel(workspace, fields)
    if channel["is_archived"]:
        raise api_error("is_archived")
    if channel["is_member"]:
        return {"channel": serialize_channel(channel), "warning": "already_in_channel"}
    channel["is_member"] = True
    request.record_effect("join", channel=channel["id"])
    return {"channel": serialize_channel(channel)}


@register_method("conversations.create", writes=True)
def create_channel(world: World, request: Request, workspace: Workspace, fields: Fields) -> dict[str, object]:
    """Create a channel. The name must be unique, including among archived channels."""
    name = str(fields.get("name", ""))
    is_private = get_bool_argument(fields, "is_private")
    require_scopes(world, {"groups:write" if is_private else "channels:manage"})
    if world.settings("slack").get("restrict_channel_creation"):
        raise api_error("restricted_action")
    if not CHANNEL_NAME_RE.fullmatch(name):
        raise api_error("invalid_name_specials" if name else "invalid_name_required")
    if any(existing["name"] == name for existing in workspace["channels"].values()):
        raise api_error("name_taken")

    team_suffix = workspace["team"]["id"][1:]  # without the leading "T"
    channel_number = len(workspace["channels"]) + 1
    channel_id = f"C{team_suffix}{channel_number}"
    workspace["channels"][channel_id] = {
        "id": channel_id,
        "name": name,
        "is_channel": True,
        "is_private": is_private,
        "is_archived": False,
        "is_general": False,
        "is_member": True,
        "created": int(world.now()),
        "creator": workspace["bot"]["user_id"],
        "topic": "",
        "members": [workspace["bot"]["user_id"]],
        "messages": [],
    }
    request.record_effect("create_channel", channel=channel_id, name=name)
    return {"channel": serialize_channel(workspace["channels"][channel_id])}


@register_method("conversations.invite", writes=True)
def invite_users(world: World, request: Request, workspace: Workspace, fields: Fields) -> dict[str, object]:
    """Add users to a channel. One unknown user rejects the whole request."""
    channel = get_channel(workspace, fields)
    require_scopes(world, {"groups:write" if channel["is_private"] else "channels:manage"})
    if channel["is_archived"]:
        raise api_error("is_archived")
    user_ids = [user_id for user_id in str(fields.get("users", "")).split(",") if user_id]
    if not user_ids or any(user_id not in workspace["users"] for user_id in user_ids):
        raise api_error("user_not_found")
    if all(user_id in channel["members"] for user_id in user_ids):
        raise api_error("already_in_channel")
    channel["members"] = sorted({*channel["members"], *user_ids})
    request.record_effect("invite", channel=channel["id"], users=user_ids)
    return {"channel": serialize_channel(channel)}


@register_method("conversations.setTopic", "channels:manage", writes=True)
def set_topic(world: World, request: Request, workspace: Workspace, fields: Fields) -> dict[str, object]:
    channel = get_channel(workspace, fields)
    channel["topic"] = str(fields.get("topic", ""))
    request.record_effect("topic", channel=channel["id"])
    return {"channel": serialize_channel(channel)}


@register_method("conversations.archive", "channels:manage", writes=True)
def archive_channel(world: World, request: Request, workspace: Workspace, fields: Fields) -> dict[str, object]:
    channel = get_channel(workspace, fields)
    if channel["is_archived"]:
        raise api_error("already_archived")
    if channel["is_general"]:
        raise api_error("cant_archive_general")
    channel["is_archived"] = True
    request.record_effect("archive", channel=channel["id"])
    return {}


def serialize_channel(channel: Channel) -> dict[str, object]:
    """Serialize a channel for the API, without its messages."""
    hidden_fields = ("messages", "members", "topic")
    public_fields = {name: value for name, value in channel.items() if name not in hidden_fields}
    return {
        **public_fields,
        "name_normalized": channel["name"],
        "topic": {"value": channel["topic"], "creator": "", "last_set": 0},
        "num_members": len(channel["members"]),
    }


def _serialize_page(channel: Channel, messages: Sequence[dict[str, Any]], fields: Fields) -> list[dict[str, object]]:
    include_metadata = get_bool_argument(fields, "include_all_metadata")
    return [
        _add_thread_summary(channel, message, serialize_message(message, include_metadata=include_metadata))
        for message in messages
    ]


def _add_thread_summary(channel: Channel, message: dict[str, Any], payload: dict[str, object]) -> dict[str, object]:
    """Add the reply count and participants to a serialized message that has replies."""
    ts = message["ts"]
    replies = [reply for reply in channel["messages"] if reply.get("thread_ts") == ts and reply["ts"] != ts]
    if not replies:
        return payload
    reply_users = list(dict.fromkeys(reply["user"] for reply in replies))
    thread_fields = {
        "thread_ts": ts,
        "reply_count": len(replies),
        "reply_users_count": len(reply_users),
        "reply_users": reply_users,
    }
    return {**payload, **thread_fields, "latest_reply": replies[-1]["ts"], "subscribed": False}


def _paginate_history(channel: Channel, messages: list[dict[str, Any]], fields: Fields) -> dict[str, object]:
    """Return messages between `oldest` and `latest`, newest first. The cursor is an exclusive upper `ts`."""
    inclusive = get_bool_argument(fields, "inclusive")
    oldest = str(fields.get("oldest") or "0")
    latest = str(fields.get("latest") or "9999999999")  # the default is far in the future
    cursor = str(fields.get("cursor") or "")

    def is_in_range(ts: str) -> bool:
        if cursor and float(ts) >= float(cursor):
            return False
        is_on_boundary = inclusive and ts in (oldest, latest)
        return is_on_boundary or float(oldest) < float(ts) < float(latest)

    matches = [message for message in reversed(messages) if is_in_range(message["ts"])]
    limit = min(get_int_argument(fields, "limit", 100), MAX_HISTORY_PAGE_SIZE)
    page = Page(matches, 0, limit)
    payload: dict[str, object] = {
        "messages": _serialize_page(channel, page.items, fields),
        "has_more": page.has_next,
        "pin_count": 0,
    }
    if page.has_next:
        payload["response_metadata"] = {"next_cursor": page.items[-1]["ts"]}
    return payload
