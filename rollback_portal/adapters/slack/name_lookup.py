"""Looks up the names of mentioned users and channels in the short time before a modal must open."""

from __future__ import annotations

import logging
import time
from dataclasses import replace

from rollback_portal.adapters.slack.blocks import USER_ID_RE
from rollback_portal.adapters.slack.client import API, format_error, parse_body
from rollback_portal.sdk import http_client
from rollback_portal.sdk.api_client import Query
from rollback_portal.sdk.capabilities.chat_forms import Form
from rollback_portal.sdk.contract import ConnectionConfig
from rollback_portal.sdk.outcomes import dig, sanitise_text
from rollback_portal.sdk.results import ProviderError

logger = logging.getLogger(__name__)

MAX_LOOKUPS = 10
MAX_NAME_LENGTH = 80
CHANNEL_ID_PREFIXES = ("C", "G")


def resolve_names(access: ConnectionConfig, form: Form, timeout_seconds: float) -> Form:
    """Return the form with the names that Slack supplies in time. The other mentions keep their placeholders."""
    deadline = time.monotonic() + timeout_seconds
    for mention in form.unresolved_mentions[:MAX_LOOKUPS]:
        seconds_left = deadline - time.monotonic()
        if seconds_left <= 0:
            break
        try:
            name = _fetch_name(access, mention.id, seconds_left)
        except ProviderError as error:
            logger.info("Could not look up Slack ID %s: %s", mention.id, error)
            continue
        if name:
            form = form.with_name(mention, name[:MAX_NAME_LENGTH])
    return form


def _fetch_name(access: ConnectionConfig, slack_id: str, timeout_seconds: float) -> str:
    """Return the name of a user or channel, or "" for a user group, which the app has no scope to read."""
    if USER_ID_RE.match(slack_id):
        body = _read_once(access, "users.info", {"user": slack_id}, timeout_seconds)
        return sanitise_text(dig(body, "user", "real_name") or dig(body, "user", "name") or "")
    if not slack_id.startswith(CHANNEL_ID_PREFIXES):
        return ""
    body = _read_once(access, "conversations.info", {"channel": slack_id}, timeout_seconds)
    if dig(body, "channel", "is_private"):  # the app may see a channel that the user cannot
        return "a private channel"
    name = dig(body, "channel", "name")
    return f"#{sanitise_text(name)}" if name else ""


def _read_once(access: ConnectionConfig, method: str, query: Query, timeout_seconds: float) -> dict[str, object]:
    """Call a read-only method without retries. Raises ProviderError."""
    request = replace(API.build_request(access, "GET", f"/api/{method}", query), read_only=True)
    limits = http_client.Limits(total_seconds=timeout_seconds)
    response = http_client.send(request, limits, fresh=False)  # may reuse a keep-alive connection
    body = parse_body(response) or {}
    if not body.get("ok"):
        raise ProviderError(format_error(method, body))
    return body
