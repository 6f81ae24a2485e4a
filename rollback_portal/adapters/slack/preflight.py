"""Read-only connection check: can the Slack bot post to the channel and read its history?"""

from __future__ import annotations

from rollback_portal.adapters.slack.channels import CREATE_SCOPE_BY_VISIBILITY, INCIDENT_CHANNELS
from rollback_portal.adapters.slack.client import (
    API,
    ChannelNotFoundError,
    call_read_method,
    format_error,
    get_error_cause,
    parse_body,
)
from rollback_portal.adapters.slack.search import resolve_channel_id
from rollback_portal.sdk.api_client import AccessDeniedError
from rollback_portal.sdk.contract import Availability, ConnectionConfig, ErrorCategory, Finding, ProviderError
from rollback_portal.sdk.outcomes import dig, sanitise_text

WRITE_ACTIONS = ("post", "reply", "update")
NO_HISTORY_ACCESS_MESSAGE = (
    "Without history access, you will need to confirm manually whether a message was posted if Slack's "
    "response is lost."
)


def run_checks(access: ConnectionConfig) -> list[Finding]:
    """Return one finding per check. Provider errors are reported as findings, not raised."""
    try:
        response = API.read(access, "/api/auth.test", method="POST")
        body = parse_body(response) if response.ok else None
        if body is None:
            raise API.build_read_error(access, response, "The bot's identity")
        if not body["ok"]:
            raise AccessDeniedError(format_error("the authentication request", body), cause=get_error_cause(body))
    except ProviderError as error:
        return [Finding.from_error(error, "sign-in")]

    workspace_name = sanitise_text(body.get("team") or "Slack")
    bot_name = sanitise_text(body.get("user") or "the bot")
    return [
        Finding("ok", f"Authenticated with {workspace_name} as {bot_name}.", code="sign-in"),
        *_check_token_type(access),
        *_check_scopes(access, response.headers.get("x-oauth-scopes", "")),
        *_check_channel(access, access.settings.get("channel", "")),
        *_check_inbound_credentials(access),
    ]


def _check_scopes(access: ConnectionConfig, scopes_header: str) -> list[Finding]:
    """Check that the app's OAuth scopes allow posting and, if enabled, creating incident channels."""
    scopes = {scope.strip() for scope in scopes_header.split(",") if scope.strip()}
    if not scopes:
        message = "Slack did not return the app's scopes. Posting requires chat:write."
        return [Finding("ok", message, code="rights")]
    if "chat:write" not in scopes:
        message = "The bot cannot post because the app is missing the chat:write scope. Add it and reinstall."
        availability = dict.fromkeys(WRITE_ACTIONS, Availability.UNAVAILABLE)
        return [Finding("error", message, code="rights", may_write=False, availability=availability)]

    message = "The bot can post, reply and edit its messages (chat:write)."
    availability = dict.fromkeys(WRITE_ACTIONS, Availability.AVAILABLE)
    findings = [Finding("ok", message, code="rights", may_write=True, availability=availability)]
    visibility = access.settings.get(INCIDENT_CHANNELS.name, "")  # whether incident channels are public or private
    create_scope = CREATE_SCOPE_BY_VISIBILITY.get(visibility)
    if create_scope and create_scope not in scopes:
        message = f"A channel per incident requires the {create_scope} scope. Until it is added, incidents use threads."
        findings.append(Finding("warning", message, code="incident-channels"))
    return findings


def _check_token_type(access: ConnectionConfig) -> list[Finding]:
    """Warn about rotating tokens and user tokens, which are recognised by their prefix."""
    token = str(access.credentials.get("bot_token", "")).strip()
    if token.startswith("xoxe."):
        message = "This is a rotating token, which expires after 12 hours. Disable token rotation for the app."
        return [Finding("warning", message, code="expiry", category=ErrorCategory.CREDENTIALS)]
    if token.startswith("xoxp-"):
        message = "This is a user token, so messages are posted as that user. Use the app's bot token (xoxb-…)."
        return [Finding("warning", message, code="token")]
    return []


def _check_inbound_credentials(access: ConnectionConfig) -> list[Finding]:
    """Warn if the portal cannot accept interactions. Socket Mode needs no signing secret, because it is not signed."""
    if access.credentials.get("signing_secret") or access.credentials.get("app_token"):
        return []
    message = (
        "Slack buttons and slash commands require an app-level token (Socket Mode) or a signing secret (HTTP). "
        "Messages can be posted without either."
    )
    return [Finding("warning", message, code="signing-secret")]


def _check_channel(access: ConnectionConfig, channel: str) -> list[Finding]:
    """Check that the channel exists and is active, and that the app is a member and can read its history."""
    try:
        resolved_id = resolve_channel_id(access, channel)
    except ProviderError as error:
        return [Finding("warning", str(error), code="channel")]
    try:
        channel_info = dig(call_read_method(access, "conversations.info", {"channel": resolved_id}), "channel")
    except ChannelNotFoundError as error:
        return [Finding.from_error(error, "channel")]
    except AccessDeniedError:
        channel_info = {}  # other denials, such as a missing scope, only hide the details
    except ProviderError as error:
        return [Finding("warning", str(error), code="channel")]

    if dig(channel_info, "is_archived"):
        message = f"Channel {sanitise_text(channel)} is archived. Choose a different channel."
        return [Finding("error", message, code="channel")]
    if dig(channel_info, "is_member") is False:
        message = f"The app is not a member of {sanitise_text(channel)}. Invite the app to the channel."
        return [Finding("error", message, code="channel")]
    name = sanitise_text(dig(channel_info, "name") or channel)
    names = {"id": resolved_id, "name": name}
    return [
        Finding("ok", f"Found channel {name}.", code="channel", names=names),
        _check_history_access(access, resolved_id),
    ]


def _check_history_access(access: ConnectionConfig, channel: str) -> Finding:
    try:
        call_read_method(access, "conversations.history", {"channel": channel, "limit": 1})
    except ProviderError as error:
        return Finding("warning", f"{error} {NO_HISTORY_ACCESS_MESSAGE}", "history")
    return Finding("ok", "The app can read the channel history, which prevents duplicate posts.", "history")
