"""Post, reply to and update messages as a Teams app's bot, using the Bot Connector service.

Sources: Microsoft's botframework-connector (paths, statuses) and “Send proactive messages” in msteams-docs. A bot can
update its messages by ID but cannot read them.
"""

from __future__ import annotations

import hashlib
import time
from typing import Any
from urllib.parse import quote

from apps.providers.adapters.teams import cards
from rollback_portal.sdk.api_client import AccessDeniedError, ApiClient, require_credential
from rollback_portal.sdk.contract import (
    AttemptContext,
    ConnectionConfig,
    ErrorCategory,
    ErrorCause,
    Finding,
    Outcome,
    OutcomeKind,
    ProviderError,
)
from rollback_portal.sdk.http_client import NotSentError, Response
from rollback_portal.sdk.outcomes import (
    UNKNOWN_EFFECT_MESSAGE,
    ambiguous_outcome,
    classify_error_response,
    dig,
    sanitise_text,
)
from rollback_portal.sdk.redaction import extract_secrets, redact
from rollback_portal.sdk.shared.status_pages import read_status_page_prerequisite

DISPLAY_NAME = "Microsoft Teams"
SERVICE_URL = "https://smba.trafficmanager.net/teams"
OAUTH_SCOPE = "https://api.botframework.com/.default"
DEFAULT_TENANT = "botframework.com"  # used by multi-tenant apps
TOKEN_REFRESH_MARGIN_SECONDS = 300
API = ApiClient(
    DISPLAY_NAME,
    SERVICE_URL,
    lambda access: {"Authorization": f"Bearer {require_credential(access, 'token', DISPLAY_NAME)}"},
)
LOGIN_API = ApiClient("Microsoft Entra ID", "https://login.microsoftonline.com", lambda access: {})
_token_cache: dict[str, tuple[str, float]] = {}  # credential hash -> (token, expiry as Unix time)


def is_configured(access: ConnectionConfig) -> bool:
    """Return True if the connection has app credentials."""
    return bool(access.credentials.get("app_secret"))


def post_card(
    access: ConnectionConfig, channel: str, card: dict[str, Any], attempt: AttemptContext, thread: str = ""
) -> Outcome:
    """Post a card to a channel, or as a reply to `thread`. The evidence holds the message ID as `id`."""
    activity = cards.wrap_in_activity(card)
    if thread:
        path, body = f"{_build_conversation_path(channel, thread)}/activities", activity
    else:
        path = "/v3/conversations"
        body = {"isGroup": True, "channelData": {"channel": {"id": channel}}, "activity": activity}
    bot_access = read_status_page_prerequisite(lambda: _with_access_token(access))
    response = API.mutate(bot_access, attempt, "POST", path, body=body)
    if not response.ok:
        return _classify_error(bot_access, response, f"post the message in {sanitise_text(channel)}")
    payload = response.json()
    activity_id = dig(payload, "id") if thread else dig(payload, "activityId")
    if not isinstance(activity_id, str) or not activity_id:
        return ambiguous_outcome(
            f"{DISPLAY_NAME} returned {response.status}, but no message ID. {UNKNOWN_EFFECT_MESSAGE}", response
        )
    evidence = {
        "channel": sanitise_text(channel),
        "id": f"{thread.partition('/')[0]}/{activity_id}" if thread else activity_id,
    }
    return Outcome(
        OutcomeKind.SUCCEEDED, f"Message posted in {DISPLAY_NAME}.", status=response.status, evidence=evidence
    )


def update_card(
    access: ConnectionConfig, channel: str, message_id: str, card: dict[str, Any], attempt: AttemptContext
) -> Outcome:
    """Replace the card of an existing message. Idempotent."""
    bot_access = read_status_page_prerequisite(lambda: _with_access_token(access))
    path = f"{_build_conversation_path(channel, message_id)}/activities/{quote(message_id.rpartition('/')[2], safe='')}"
    response = API.mutate(bot_access, attempt, "PUT", path, body=cards.wrap_in_activity(card))
    if not response.ok:
        return _classify_error(bot_access, response, "update the message")
    evidence = {"channel": sanitise_text(channel), "id": message_id}
    return Outcome(
        OutcomeKind.SUCCEEDED, f"Message updated in {DISPLAY_NAME}.", status=response.status, evidence=evidence
    )


def run_checks(access: ConnectionConfig) -> list[Finding]:
    """Authenticate and check that the app is in the channel. Posts nothing and never raises."""
    channel = access.settings.get("channel", "").strip()
    try:
        bot_access = _with_access_token(access)
        results = [Finding("ok", "The app authenticated successfully.", "sign-in")]
    except ProviderError as error:
        return [Finding("error", str(error), "sign-in")]
    if not channel:
        text = "No channel is set. Enter the channel ID (19:…@thread.tacv2), which you can find in the channel's link."
        return [*results, Finding("error", text, "channel")]
    try:
        response = API.read(bot_access, f"{_build_conversation_path(channel)}/pagedmembers", {"pageSize": 1})
        if not response.ok:
            raise API.build_read_error(bot_access, response, f"Channel {sanitise_text(channel)}")
    except ProviderError as error:
        return [*results, Finding("error", f"{error} Add the app to the channel's team.", "channel")]
    return [
        *results,
        Finding("ok", "The app is a member of the channel and can post, reply and edit its messages.", "channel"),
    ]


def _build_conversation_path(channel: str, message_id: str = "") -> str:
    """Return the path of a channel, or of a message's thread (the first segment of `message_id`)."""
    thread = f";messageid={message_id.partition('/')[0]}" if message_id else ""
    return f"/v3/conversations/{quote(channel + thread, safe='')}"


def _classify_error(bot_access: ConnectionConfig, response: Response, operation: str) -> Outcome:
    if response.status == 401:
        _token_cache.clear()  # the app's permissions may have changed
    return classify_error_response(response, operation, API.extract_error_text(bot_access, response))


def _with_access_token(access: ConnectionConfig) -> ConnectionConfig:
    """Return the config with the app's token, which is cached in-process until shortly before it expires.

    The token is added to the credentials so that it is redacted like them. Raises ProviderError.
    """
    app_id = str(access.credentials.get("app_id") or "").strip()
    secret = require_credential(access, "app_secret", DISPLAY_NAME)
    tenant = str(access.credentials.get("tenant") or "").strip() or DEFAULT_TENANT
    if not app_id:
        raise NotSentError(
            f"The {DISPLAY_NAME} connection is missing “app_id”. Nothing was sent. Add the app ID to the connection."
        )
    cache_key = hashlib.sha256("\n".join((access.base_url, tenant, app_id, secret)).encode()).hexdigest()
    token, expires_at = _token_cache.get(cache_key, ("", 0.0))
    if expires_at - time.time() < TOKEN_REFRESH_MARGIN_SECONDS:
        token, expires_at = _token_cache[cache_key] = _fetch_token(access, tenant, app_id, secret)
    return ConnectionConfig(access.base_url, access.settings, {**access.credentials, "token": token}, access.name)


def _fetch_token(access: ConnectionConfig, tenant: str, app_id: str, secret: str) -> tuple[str, float]:
    """Exchange the app secret for a token and its expiry. Raises ProviderError before anything is posted."""
    form = {"grant_type": "client_credentials", "client_id": app_id, "client_secret": secret, "scope": OAUTH_SCOPE}
    # Microsoft uses a separate login host; a gateway or simulator serves both APIs.
    login_access = ConnectionConfig(
        "" if _is_microsoft_url(access.base_url) else access.base_url, {}, access.credentials
    )
    response = LOGIN_API.read(login_access, f"/{quote(tenant, safe='')}/oauth2/v2.0/token", method="POST", form=form)
    if response.status in (400, 401):
        error_text = redact(
            sanitise_text(dig(response.json(), "error_description")), extract_secrets(access.credentials)
        )
        reason = f"Microsoft rejected the app's credentials ({response.status}): “{error_text}”."
        raise AccessDeniedError(
            f"{reason} Check the app ID, app secret and tenant.",
            cause=ErrorCause(ErrorCategory.CREDENTIALS, response.status, error_text),
        )
    if not response.ok:
        raise LOGIN_API.build_read_error(login_access, response, "The app's access token")
    token, expires_in = dig(response.json(), "access_token"), dig(response.json(), "expires_in")
    if not isinstance(token, str) or not token:
        raise ProviderError("Microsoft Entra ID did not return an access token.")
    return token, time.time() + (float(expires_in) if isinstance(expires_in, int | float) else 0.0)


def _is_microsoft_url(base_url: str) -> bool:
    host = base_url.partition("://")[2].partition("/")[0].partition(":")[0]
    return not host or host.endswith((".trafficmanager.net", ".teams.microsoft.com", ".teams.microsoft.us"))
