"""Parses Slack's interaction payloads: slash commands, button clicks, modal submissions and message shortcuts."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from apps.providers.adapters.slack.blocks import MESSAGE_TS_RE, to_plain_text
from apps.providers.adapters.slack.webhooks import SLASH_COMMAND
from rollback_portal.sdk.capabilities.chat import ChatInteraction, FormSubmission, SharedMessage
from rollback_portal.sdk.outcomes import dig
from rollback_portal.sdk.timestamps import parse_timestamp

ADD_TO_TIMELINE_SHORTCUT = "add_to_timeline"  # its callback_id in the manifest
MAX_VALUE_LENGTH = 2000  # of a button value
PERMALINK_PART_RE = re.compile(r"[A-Za-z0-9-]{1,80}")
Paths = tuple[tuple[str, ...], ...]


def parse_interaction(payload: Mapping[str, Any]) -> ChatInteraction | None:
    """Return the user interaction in a payload, or None for anything else."""
    payload_type = payload.get("type")
    if payload_type == SLASH_COMMAND:
        return _parse_command(payload)
    if payload_type == "block_actions" and isinstance(button := dig(payload, "actions", 0), dict):
        action = _clean_line(button.get("action_id"))
        value = _as_text(button.get("value"))[:MAX_VALUE_LENGTH]
        return replace(_parse_sender(payload), action=action, value=value)
    if payload_type == "view_submission" and _clean_line(dig(payload, "view", "id")):
        return replace(_parse_sender(payload), submission=_parse_submission(payload["view"]))
    if payload_type == "message_action" and payload.get("callback_id") == ADD_TO_TIMELINE_SHORTCUT:
        return replace(_parse_sender(payload), shared_message=_parse_shared_message(payload))
    return None


def _parse_command(payload: Mapping[str, object]) -> ChatInteraction:
    user_id, user_name, channel_id = (_clean_line(payload.get(key)) for key in ("user_id", "user_name", "channel_id"))
    tenant_id, workspace_ids = _resolve_tenant(payload, (("enterprise_id",),), (("team_id",),))
    return ChatInteraction(
        tenant_id,
        user_id,
        user_name,
        channel_id,
        command=_clean_line(payload.get("command")),
        arguments=to_plain_text(_as_text(payload.get("text"))),
        teams=workspace_ids,
        trigger=_clean_line(payload.get("trigger_id")),
    )


def _parse_sender(payload: Mapping[str, object]) -> ChatInteraction:
    """Return the fields that all interactive payloads share."""
    paths = (("user", "id"), ("user", "username"), ("channel", "id"), ("trigger_id",))
    user_id, user_name, channel_id, trigger = (_clean_line(dig(payload, *path)) for path in paths)
    tenant_id, workspace_ids = _resolve_tenant(
        payload, (("enterprise", "id"), ("team", "enterprise_id")), (("user", "team_id"), ("team", "id"))
    )
    return ChatInteraction(tenant_id, user_id, user_name, channel_id, teams=workspace_ids, trigger=trigger)


def _parse_submission(view: Mapping[str, object]) -> FormSubmission:
    inputs = _as_dict(dig(view, "state", "values"))
    try:
        context = _as_dict(json.loads(_clean_line(view.get("private_metadata"))))
    except (ValueError, RecursionError):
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


def _parse_shared_message(payload: Mapping[str, object]) -> SharedMessage:
    message = payload.get("message")
    ts = _clean_line(dig(message, "ts"))
    has_timestamp = bool(MESSAGE_TS_RE.fullmatch(ts)) and float(ts) < 2**32
    domain = _clean_line(dig(payload, "team", "domain"))
    channel_id = _clean_line(dig(payload, "channel", "id"))
    has_permalink = has_timestamp and all(map(PERMALINK_PART_RE.fullmatch, (domain, channel_id)))
    name_paths = (("user_profile", "real_name"), ("username",), ("bot_profile", "name"))
    # Alerting apps often leave `text` empty and put their content in an attachment.
    text = dig(message, "text") or dig(message, "attachments", 0, "fallback") or dig(message, "attachments", 0, "text")
    return SharedMessage(
        text=to_plain_text(_as_text(text)),
        author=_clean_line(dig(message, "user")),
        author_name=next(filter(None, (_clean_line(dig(message, *path)) for path in name_paths)), ""),
        posted_at=parse_timestamp(ts, allow_epoch=True) if has_timestamp else None,
        url=f"https://{domain}.slack.com/archives/{channel_id}/p{ts.replace('.', '')}" if has_permalink else "",
    )


def _resolve_tenant(
    payload: Mapping[str, object], enterprise_paths: Paths, workspace_paths: Paths
) -> tuple[str, tuple[str, ...]]:
    """Return the id of the acting user's enterprise or workspace, and the related workspace ids.

    In a multi-workspace enterprise, a command reports the workspace where it was typed and a button a different one, so
    the enterprise id is used. Otherwise it is the workspace of the user, who may be a guest from another company.
    """
    enterprise_ids, candidate_ids = (
        [_clean_line(dig(payload, *path)) for path in paths] for paths in (enterprise_paths, workspace_paths)
    )
    workspace_ids = [workspace_id for workspace_id in candidate_ids if workspace_id]
    if enterprise_id := next(filter(None, enterprise_ids), ""):
        return enterprise_id, tuple(dict.fromkeys(workspace_ids))
    return (workspace_ids[0] if workspace_ids else ""), ()


def _clean_line(value: object) -> str:
    return value[:MAX_VALUE_LENGTH] if isinstance(value, str) and value.isprintable() else ""


def _as_text(value: object) -> str:
    """Return a string without NUL characters and lone surrogates, which Postgres cannot store."""
    return value.replace("\0", "").encode(errors="ignore").decode() if isinstance(value, str) else ""


def _as_dict(value: object) -> dict[str, object]:
    return value if isinstance(value, dict) else {}
