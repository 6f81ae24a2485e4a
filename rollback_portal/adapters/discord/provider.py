"""Discord adapter: posts to one channel through a webhook, whose URL contains its token."""

from __future__ import annotations

import re
from dataclasses import replace
from typing import NamedTuple

from rollback_portal.distribution import VERSION
from rollback_portal.sdk.api_client import AccessDeniedError, ApiClient, require_credential
from rollback_portal.sdk.contract import (
    AttemptContext,
    ConnectionConfig,
    ErrorCategory,
    ErrorCause,
    Field,
    Outcome,
    OutcomeKind,
)
from rollback_portal.sdk.http_client import InvalidResponseError, MisconfiguredError
from rollback_portal.sdk.outcomes import dig, rejected_outcome, sanitise_text
from rollback_portal.sdk.shared.post_only_chat import Destination, PostOnlyChat, classify_failed_post

# Discord requires this form and may block others. The project has no website, so the URL is a package URL.
USER_AGENT = f"DiscordBot (pkg:generic/rollback-portal, {VERSION})"
API = ApiClient("Discord", "https://discord.com/api/v10", lambda access: {"User-Agent": USER_AGENT})
LOGGED_PATH = "/webhooks/{id}/{token}"
WEBHOOK_URL_RE = re.compile(
    r"https://(?:(?:ptb|canary)\.)?discord(?:app)?\.com/api(?:/v\d+)?(?P<path>/webhooks/\d+/(?P<token>[\w-]+))/?"
    r"(?:\?thread_id=(?P<thread_id>\d+))?",
    re.ASCII,
)
# Inline markup and mentions, or the colon of an emoji or of a link that `escape_url` did not receive.
INLINE_MARKUP_RE = re.compile(r"[\\*_~`|\[\]<>@]|:(?=/|[\w+-]+:)")
# Matches up to the character that would start a heading, subtext or list.
BLOCK_MARKUP_RE = re.compile(r"^[^\S\n]*(?:(?=[#-])|\d+(?=\.\s))", re.MULTILINE)
SUPPRESS_EMBEDS = 1 << 2
UNKNOWN_WEBHOOK_CODE = 10015
DELETED_MESSAGE = "Discord does not know this webhook. Create one in the channel's settings and enter its URL."


class Webhook(NamedTuple):
    access: ConnectionConfig
    path: str
    thread_id: str | None


class Discord(PostOnlyChat):
    slug = "discord"
    name = "Discord"
    default_base_url = API.default_base_url
    credentials = (
        Field(
            "webhook_url",
            "Webhook URL",
            help="For a thread or a forum post, append “?thread_id=” and its ID.",
            placeholder="https://discord.com/api/webhooks/…",
            source="In Discord, select Edit Channel → Integrations → Webhooks → New Webhook.",
            scope="The URL has no scopes. Anyone who has it can post in that channel.",
        ),
    )
    support = "https://support.discord.com"
    max_message_length = 2000

    def escape_text(self, text: str) -> str:
        return BLOCK_MARKUP_RE.sub(r"\g<0>\\", INLINE_MARKUP_RE.sub(r"\\\g<0>", text))

    def escape_url(self, url: str) -> str:
        return f"<{url}>"

    def send_text(self, access: ConnectionConfig, text: str, attempt: AttemptContext) -> Outcome:
        webhook = _parse_webhook(access)
        # Without `wait`, Discord reports no error for a message that it fails to save.
        query = {"wait": "true", "thread_id": webhook.thread_id}
        body = {"content": text, "allowed_mentions": {"parse": []}, "flags": SUPPRESS_EMBEDS}
        response = API.mutate(webhook.access, attempt, "POST", webhook.path, query, body=body, shown=LOGGED_PATH)
        payload = response.json_or_none()
        if response.ok and dig(payload, "id"):
            return Outcome(OutcomeKind.SUCCEEDED, "Posted the message in Discord.", status=response.status)
        if dig(payload, "code") == UNKNOWN_WEBHOOK_CODE:
            message = f"{DELETED_MESSAGE} Nothing was posted."
            return rejected_outcome(message, response=response, category=ErrorCategory.CREDENTIALS)
        error_text = API.extract_error_text(webhook.access, response)
        return classify_failed_post(response, error_text, dig(payload, "retry_after"))

    def identify_channel(self, access: ConnectionConfig, channel: str) -> str:
        """Return the webhook's path. A thread counts as its channel, whose members can read it."""
        url = str(access.credentials.get("webhook_url", "")).strip()
        match = WEBHOOK_URL_RE.fullmatch(url)
        return match["path"] if match else url

    def fetch_destination(self, access: ConnectionConfig) -> Destination:
        webhook = _parse_webhook(access)
        response = API.read(webhook.access, webhook.path, shown=LOGGED_PATH)
        payload = response.json_or_none()
        if dig(payload, "code") == UNKNOWN_WEBHOOK_CODE:
            raise AccessDeniedError(DELETED_MESSAGE, cause=ErrorCause(ErrorCategory.CREDENTIALS, response.status))
        if not response.ok:
            raise API.build_read_error(webhook.access, response, "The webhook")
        if not dig(payload, "id"):
            raise InvalidResponseError("Unexpected response from Discord: expected a webhook. Check the base URL.")
        return Destination(sanitise_text(dig(payload, "name")) or "webhook", sanitise_text(dig(payload, "channel_id")))


def _parse_webhook(access: ConnectionConfig) -> Webhook:
    """Split the webhook URL. Requests go to the connection's base URL, whichever of Discord's hosts it names."""
    match = WEBHOOK_URL_RE.fullmatch(require_credential(access, "webhook_url", API.name))
    if match is None:
        raise MisconfiguredError(
            "The webhook URL must look like https://discord.com/api/webhooks/ID/TOKEN. Copy it from Discord again."
        )
    # As a credential of its own, the token is redacted even without the rest of the URL.
    credentials = {**access.credentials, "token": match["token"]}
    return Webhook(replace(access, credentials=credentials), match["path"], match["thread_id"])
