"""Client for Slack's Web API, which returns HTTP 200 for failures and reports them in `ok` and `error`.

Sources: the method pages of docs.slack.dev and slackapi/python-slack-sdk.
"""

from __future__ import annotations

from typing import Any

from rollback_portal.sdk.api_client import AccessDeniedError, ApiClient, Query, require_credential
from rollback_portal.sdk.contract import ConnectionConfig
from rollback_portal.sdk.http_client import Response
from rollback_portal.sdk.outcomes import sanitise_text

API = ApiClient(
    "Slack",
    "https://slack.com",
    lambda access: {"Authorization": f"Bearer {require_credential(access, 'bot_token', 'Slack')}"},
)
RATE_LIMIT_ERRORS = frozenset({"ratelimited", "rate_limited"})
# Slack documents that these errors may occur after the request was partly applied.
AMBIGUOUS_ERRORS = frozenset({"fatal_error", "internal_error", "service_unavailable", "request_timeout"})
ADVICE_BY_ERROR = {
    "channel_not_found": "Slack does not show the app this channel. Invite the app to it.",
    "not_in_channel": "The app is not in the channel. Invite it there.",
    "is_archived": "The channel is archived. Choose another one.",
    "missing_scope": "The app lacks a permission (scope). Add it and install the app again.",
    "restricted_action": "The workspace does not let this app post there.",
    "invalid_auth": "Slack does not accept the bot token. Enter a valid one.",
    "not_authed": "Slack does not accept the bot token. Enter a valid one.",
    "token_revoked": "The bot token was revoked. Enter a valid one.",
    "token_expired": "The bot token has expired. Enter a valid one.",
    "account_inactive": "The bot's account is switched off in Slack.",
    "msg_too_long": "The text is too long for Slack. Shorten it.",
    "no_text": "The text is empty.",
    "message_not_found": "The channel has no such message. Look whether channel and time stamp belong together.",
    "cant_update_message": "The app may change only messages that it posted itself.",
    "edit_window_closed": "The workspace allows changes only for a while after posting. Post a new message.",
    "thread_not_found": "The channel has no such thread. Look whether channel and time stamp belong together.",
    "cannot_reply_to_message": "Nobody can answer this message. Post to the channel instead.",
    "invalid_blocks": "Slack cannot show these blocks.",
    "ekm_access_denied": "The workspace's administrator has suspended posting.",
}


class MissingScopeError(AccessDeniedError):
    """The app lacks an OAuth scope that the request requires."""


def call_read_method(access: ConnectionConfig, method: str, query: Query | None = None) -> dict[str, Any]:
    """Call a read-only API method and return its body.

    Raises AccessDeniedError (or MissingScopeError) if `ok` is false, and ProviderError for other failures.
    """
    response = API.read(access, f"/api/{method}", query)
    body = parse_body(response) if response.ok else None
    if body is None:
        raise API.build_read_error(access, response, f"Slack's {method}")
    if not body.get("ok"):
        raise (MissingScopeError if body.get("error") == "missing_scope" else AccessDeniedError)(
            format_error(method, body)
        )
    return body


def parse_body(response: Response) -> dict[str, Any] | None:
    """Return the body if it is a Slack envelope with `ok`, otherwise None. Raises if it is not JSON."""
    body = response.json()
    return body if isinstance(body, dict) and isinstance(body.get("ok"), bool) else None


def format_error(operation: str, body: dict[str, Any]) -> str:
    """Format Slack's error as a user-facing message with advice."""
    code = sanitise_text(body.get("error") or "no reason")
    scope_hint = f" It needs {sanitise_text(body['needed'])}." if body.get("needed") else ""
    return f"Slack refused {operation}: {code}.{scope_hint} {ADVICE_BY_ERROR.get(code, '')}".strip()
