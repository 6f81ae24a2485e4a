"""Post, reply to and update messages as a Teams app's bot, using the Bot Connector service.

Sources: Microsoft's botframework-connector (paths, statuses) and “Send proactive messages” in msteams-docs. A bot can
update its messages by ID but cannot read them.
"""

from __future__ import annotations

from dataclasses import replace
from typing import NamedTuple
from urllib.parse import quote, urlsplit

from rollback_portal.adapters.teams import cards
from rollback_portal.sdk.api_client import ApiClient, require_credential
from rollback_portal.sdk.contract import (
    AttemptContext,
    ConnectionConfig,
    Finding,
    Outcome,
    OutcomeKind,
    ProviderError,
)
from rollback_portal.sdk.http_client import MisconfiguredError, Response
from rollback_portal.sdk.outcomes import (
    UNKNOWN_EFFECT_MESSAGE,
    ambiguous_outcome,
    classify_error_response,
    dig,
    sanitise_text,
)
from rollback_portal.sdk.shared.oauth_tokens import TokenRequest, discard_access_token, get_access_token


class Cloud(NamedTuple):
    """Where a bot authenticates. `default_tenant` is used by multi-tenant apps."""

    host_suffixes: tuple[str, ...]
    login_url: str
    scope: str
    default_tenant: str


DISPLAY_NAME = "Microsoft Teams"
SERVICE_URL = "https://smba.trafficmanager.net/teams"
PUBLIC_CLOUD = Cloud(  # includes GCC
    (".trafficmanager.net", ".teams.microsoft.com"),
    "https://login.microsoftonline.com",
    "https://api.botframework.com/.default",
    "botframework.com",
)
US_GOVERNMENT_CLOUD = Cloud(  # GCC High and DoD
    (".teams.microsoft.us",),
    "https://login.microsoftonline.us",
    "https://api.botframework.us/.default",
    "MicrosoftServices.onmicrosoft.us",
)
CLOUDS = (PUBLIC_CLOUD, US_GOVERNMENT_CLOUD)
API = ApiClient(
    DISPLAY_NAME,
    SERVICE_URL,
    lambda access: {"Authorization": f"Bearer {require_credential(access, 'token', DISPLAY_NAME)}"},
)


def is_configured(access: ConnectionConfig) -> bool:
    """Return True if the connection has app credentials."""
    return bool(access.credentials.get("app_secret"))


def post_card(
    access: ConnectionConfig, channel: str, card: dict[str, object], attempt: AttemptContext, thread: str = ""
) -> Outcome:
    """Post a card to a channel, or as a reply to `thread`. The evidence holds the message ID as `id`."""
    activity = cards.wrap_in_activity(card)
    if thread:
        path = f"{_build_conversation_path(channel, thread)}/activities"
        body = activity
    else:
        path = "/v3/conversations"
        body = {"isGroup": True, "channelData": {"channel": {"id": channel}}, "activity": activity}
    bot_access = _with_access_token(access)
    response = API.mutate(bot_access, attempt, "POST", path, body=body)
    if not response.ok:
        return _classify_error(bot_access, response, f"post the message in {sanitise_text(channel)}")

    payload = response.json()
    activity_id = dig(payload, "id") if thread else dig(payload, "activityId")
    if not isinstance(activity_id, str) or not activity_id:
        return ambiguous_outcome(
            f"{DISPLAY_NAME} returned {response.status}, but no message ID. {UNKNOWN_EFFECT_MESSAGE}", response
        )

    # The ID of a reply has the form "<thread's first message>/<activity>".
    root_id, _, _ = thread.partition("/")
    message_id = f"{root_id}/{activity_id}" if thread else activity_id
    evidence = {"channel": sanitise_text(channel), "id": message_id}
    return Outcome(
        OutcomeKind.SUCCEEDED, f"Message posted in {DISPLAY_NAME}.", status=response.status, evidence=evidence
    )


def update_card(
    access: ConnectionConfig, channel: str, message_id: str, card: dict[str, object], attempt: AttemptContext
) -> Outcome:
    """Replace the card of an existing message. Idempotent."""
    bot_access = _with_access_token(access)
    _, _, activity_id = message_id.rpartition("/")  # a reply's ID starts with its thread's ID
    path = f"{_build_conversation_path(channel, message_id)}/activities/{quote(activity_id, safe='')}"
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
    except ProviderError as error:
        return [Finding.from_error(error, "sign-in")]
    return [Finding("ok", "The app authenticated successfully.", "sign-in"), _check_channel(bot_access, channel)]


def _check_channel(bot_access: ConnectionConfig, channel: str) -> Finding:
    """Check that the app is in the channel by listing the channel's members."""
    if not channel:
        text = "No channel is set. Enter the channel ID (19:…@thread.tacv2), which you can find in the channel's link."
        return Finding("error", text, "channel")
    try:
        response = API.read(bot_access, f"{_build_conversation_path(channel)}/pagedmembers", {"pageSize": 1})
        if not response.ok:
            raise API.build_read_error(bot_access, response, f"Channel {sanitise_text(channel)}")
    except ProviderError as error:
        return Finding.from_error(error, "channel", "Add the app to the channel's team.")
    return Finding("ok", "The app is a member of the channel and can post, reply and edit its messages.", "channel")


def _build_conversation_path(channel: str, message_id: str = "") -> str:
    """Return the API path of a channel, or of a message's thread. A reply's `message_id` is "<thread ID>/<own ID>"."""
    root_id, _, _ = message_id.partition("/")
    conversation_id = f"{channel};messageid={root_id}" if message_id else channel
    return f"/v3/conversations/{quote(conversation_id, safe='')}"


def _classify_error(bot_access: ConnectionConfig, response: Response, operation: str) -> Outcome:
    if response.status == 401:
        discard_access_token(_build_token_request(bot_access))  # the app's permissions may have changed
    return classify_error_response(response, operation, API.extract_error_text(bot_access, response))


def _with_access_token(access: ConnectionConfig) -> ConnectionConfig:
    """Return the config with the app's token among its credentials, so that it is redacted like them.

    Raises AccessDeniedError or NotSentError.
    """
    token = get_access_token(_build_token_request(access))
    return replace(access, credentials={**access.credentials, "token": token})


def _get_cloud(access: ConnectionConfig) -> Cloud:
    """Return the Microsoft cloud that the connection's URL belongs to."""
    host = urlsplit(access.base_url or SERVICE_URL).hostname or ""
    for cloud in CLOUDS:
        if host.endswith(cloud.host_suffixes):
            return cloud
    # Any other host is a gateway or a simulator, and is expected to serve the login API as well.
    return PUBLIC_CLOUD._replace(login_url=access.base_url.rstrip("/"))


def _build_token_request(access: ConnectionConfig) -> TokenRequest:
    """Build the token request for the cloud that the connection's URL belongs to. Raises NotSentError."""
    app_id = str(access.credentials.get("app_id") or "").strip()
    secret = require_credential(access, "app_secret", DISPLAY_NAME)
    if not app_id:
        raise MisconfiguredError(
            f"The {DISPLAY_NAME} connection is missing “app_id”. Nothing was sent. Add the app ID to the connection."
        )
    cloud = _get_cloud(access)
    configured_tenant = str(access.credentials.get("tenant") or "").strip()
    tenant = configured_tenant or cloud.default_tenant
    return TokenRequest(
        "Microsoft Entra ID",
        f"{cloud.login_url}/{quote(tenant, safe='')}/oauth2/v2.0/token",
        {"grant_type": "client_credentials", "client_id": app_id, "client_secret": secret, "scope": cloud.scope},
        "Check the app ID, app secret and tenant.",
        other_credentials=access.credentials,
        runner=access.runner,
    )
