"""Parses Slack's interaction payloads: slash commands, button clicks, modal submissions and message shortcuts."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from rollback_portal.adapters.slack.blocks import MESSAGE_TS_RE, USER_ID_RE
from rollback_portal.adapters.slack.markup import list_unresolved_mentions, to_plain_text
from rollback_portal.adapters.slack.webhooks import SLASH_COMMAND
from rollback_portal.sdk.capabilities.chat import ChatInteraction, FormSubmission, SharedMessage
from rollback_portal.sdk.outcomes import dig
from rollback_portal.sdk.timestamps import parse_timestamp

ADD_TO_TIMELINE_SHORTCUT = "add_to_timeline"  # its callback_id in the manifest
MAX_VALUE_LENGTH = 2000  # of a button value
PERMALINK_PART_RE = re.compile(r"[A-Za-z0-9-]{1,80}")
MAX_EPOCH_SECONDS = 2**32
Paths = Sequence[tuple[str, ...]]


def parse_interaction(payload: Mapping[str, Any]) -> ChatInteraction | None:
    """Return the user interaction in a payload, or None for anything else."""
    payload_type = payload.get("type")
    if payload_type == SLASH_COMMAND:
        return _parse_command(payload)
    button = dig(payload, "actions", 0)
    if payload_type == "block_actions" and isinstance(button, dict):
        action = _clean_line(button.get("action_id"))
        value = _as_text(button.get("value"))[:MAX_VALUE_LENGTH]
        return replace(_parse_sender(payload), action=action, value=value)
    if payload_type == "view_submission" and _clean_line(dig(payload, "view", "id")):
        return replace(_parse_sender(payload), submission=_parse_submission(payload["view"]))
    if payload_type == "message_action" and payload.get("callback_id") == ADD_TO_TIMELINE_SHORTCUT:
        return _parse_shortcut(payload)
    return None


def _parse_command(payload: Mapping[str, object]) -> ChatInteraction:
    user_id = _clean_line(payload.get("user_id"))
    user_name = _clean_line(payload.get("user_name"))
    channel_id = _clean_line(payload.get("channel_id"))
    text = _as_text(payload.get("text"))
    tenant_id, workspace_ids = _resolve_tenant(
        payload, enterprise_paths=[("enterprise_id",)], workspace_paths=[("team_id",)]
    )
    return ChatInteraction(
        tenant_id,
        user_id,
        user_name,
        channel_id,
        command=_clean_line(payload.get("command")),
        arguments=to_plain_text(text),
        unresolved_mentions=list_unresolved_mentions(text),
        teams=workspace_ids,
        trigger=_clean_line(payload.get("trigger_id")),
    )


def _parse_sender(payload: Mapping[str, object]) -> ChatInteraction:
    """Return the fields that all interactive payloads share."""
    user_id = _clean_line(dig(payload, "user", "id"))
    user_name = _clean_line(dig(payload, "user", "username"))
    channel_id = _clean_line(dig(payload, "channel", "id"))
    trigger = _clean_line(dig(payload, "trigger_id"))
    tenant_id, workspace_ids = _resolve_tenant(
        payload,
        enterprise_paths=[("enterprise", "id"), ("team", "enterprise_id")],
        workspace_paths=[("user", "team_id"), ("team", "id")],
    )
    return ChatInteraction(tenant_id, user_id, user_name, channel_id, teams=workspace_ids, trigger=trigger)


def _parse_submission(view: Mapping[str, object]) -> FormSubmission:
    """Parse a submitted modal. Each input is keyed by its field name twice: as block ID and as action ID."""
    inputs = _as_dict(dig(view, "state", "values"))
    context_json = _clean_line(view.get("private_metadata"))
    try:
        context = _as_dict(json.loads(context_json))
    except ValueError, RecursionError:
        context = {}
    return FormSubmission(
        dialog_id=_clean_line(view["id"]),
        form=_clean_line(view.get("callback_id")),
        values={name: _get_input_value(dig(block, name)) for name, block in inputs.items()},
        context={key: _clean_line(value) for key, value in context.items()},
    )


def _get_input_value(state: object) -> str:
    """Return the value of a text input, select or single checkbox."""
    return _as_text(
        dig(state, "value") or dig(state, "selected_option", "value") or dig(state, "selected_options", 0, "value")
    )


def _parse_shortcut(payload: Mapping[str, object]) -> ChatInteraction:
    """Parse the message that a user ran a message shortcut on."""
    message = payload.get("message")
    ts = _clean_line(dig(message, "ts"))  # the message's ID, which is also its Unix time
    has_timestamp = bool(MESSAGE_TS_RE.fullmatch(ts)) and float(ts) < MAX_EPOCH_SECONDS
    author_names = _collect_values(message, [("user_profile", "real_name"), ("username",), ("bot_profile", "name")])
    # Alerting apps often leave `text` empty and put their content in an attachment.
    text = dig(message, "text") or dig(message, "attachments", 0, "fallback") or dig(message, "attachments", 0, "text")
    author_id = _clean_line(dig(message, "user"))
    # The names of mentioned users are looked up later, so an author without a name is formatted as a mention.
    needs_name_lookup = not author_names and USER_ID_RE.match(author_id)
    author_mention = f"<@{author_id}>" if needs_name_lookup else ""
    shared_message = SharedMessage(
        text=to_plain_text(_as_text(text)),
        author=author_id,
        author_name=author_names[0] if author_names else to_plain_text(author_mention),
        posted_at=parse_timestamp(ts, allow_epoch=True) if has_timestamp else None,
        url=_build_permalink(payload, ts) if has_timestamp else "",
    )
    mentions = list_unresolved_mentions(author_mention + _as_text(text))
    return replace(_parse_sender(payload), shared_message=shared_message, unresolved_mentions=mentions)


def _build_permalink(payload: Mapping[str, object], ts: str) -> str:
    """Return the URL of the message with this timestamp, or "" if the domain or channel is malformed."""
    domain = _clean_line(dig(payload, "team", "domain"))
    channel_id = _clean_line(dig(payload, "channel", "id"))
    if not PERMALINK_PART_RE.fullmatch(domain) or not PERMALINK_PART_RE.fullmatch(channel_id):
        return ""
    message_id = ts.replace(".", "")
    return f"https://{domain}.slack.com/archives/{channel_id}/p{message_id}"


def _resolve_tenant(
    payload: Mapping[str, object], enterprise_paths: Paths, workspace_paths: Paths
) -> tuple[str, tuple[str, ...]]:
    """Return the ID of the user's Slack organisation (tenant), and the IDs of its workspaces that the payload names.

    The tenant is an enterprise or else a standalone workspace, which has no workspaces of its own.
    The paths say where the payload may have each kind of ID, in order of preference.
    """
    enterprise_ids = _collect_values(payload, enterprise_paths)
    workspace_ids = _collect_values(payload, workspace_paths)
    if enterprise_ids:  # preferred, because the workspace reported for one user varies between commands and buttons
        unique_workspace_ids = tuple(dict.fromkeys(workspace_ids))
        return enterprise_ids[0], unique_workspace_ids
    home_workspace_id = workspace_ids[0] if workspace_ids else ""  # for a guest, this is another company's workspace
    return home_workspace_id, ()


def _collect_values(payload: object, paths: Paths) -> list[str]:
    """Return the non-empty strings at these key paths, in order."""
    values = [_clean_line(dig(payload, *path)) for path in paths]
    return [value for value in values if value]


def _clean_line(value: object) -> str:
    return value[:MAX_VALUE_LENGTH] if isinstance(value, str) and value.isprintable() else ""


def _as_text(value: object) -> str:
    """Return a string without NUL characters and lone surrogates, which Postgres cannot store."""
    return value.replace("\0", "").encode(errors="ignore").decode() if isinstance(value, str) else ""


def _as_dict(value: object) -> dict[str, object]:
    return value if isinstance(value, dict) else {}
