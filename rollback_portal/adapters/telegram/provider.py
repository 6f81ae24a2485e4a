"""Telegram adapter: posts to one chat as a bot. The bot's token is part of every request's path."""

from __future__ import annotations

import re

from rollback_portal.sdk.api_client import AccessDeniedError, ApiClient, require_credential
from rollback_portal.sdk.contract import AttemptContext, ConnectionConfig, ErrorCause, Field, Outcome, OutcomeKind
from rollback_portal.sdk.http_client import InvalidResponseError, MisconfiguredError, Response
from rollback_portal.sdk.outcomes import dig, sanitise_text
from rollback_portal.sdk.redaction import extract_secrets, redact
from rollback_portal.sdk.shared.escape_mentions import WORD_JOINER
from rollback_portal.sdk.shared.post_only_chat import Destination, PostOnlyChat, classify_failed_post

TOKEN_RE = re.compile(r"\d+:[\w-]+", re.ASCII)
# Telegram finds mentions and commands even in plain text. It drops some invisible characters first, so these patterns
# do not require a name to follow. Email addresses and paths of several segments are neither, and stay unchanged.
MENTION_RE = re.compile(r"(?<!\w)@", re.ASCII)
COMMAND_RE = re.compile(r"(?<![\w/])/(?!\w*/| )", re.ASCII)


class BotApiClient(ApiClient):
    def extract_error_text(self, access: ConnectionConfig, response: Response) -> str:
        payload = response.json_or_none()
        text = str(dig(payload, "description") or "")
        if new_id := dig(payload, "parameters", "migrate_to_chat_id"):
            text += f". Change the connection's chat ID to {new_id}"
        return sanitise_text(redact(text, extract_secrets(access.credentials)))


API = BotApiClient("Telegram", "https://api.telegram.org", lambda access: {})


def _validate_chat_id(value: str) -> None:
    if not re.fullmatch(r"-?\d+|@\w+", value, re.ASCII):
        raise ValueError("Enter a number such as -1001234567890, or a public channel's @name.")


def _validate_topic_id(value: str) -> None:
    if not re.fullmatch(r"[0-9]{1,10}", value):
        raise ValueError("Enter the number at the end of the topic's link.")


class Telegram(PostOnlyChat):
    slug = "telegram"
    name = "Telegram"
    default_base_url = API.default_base_url
    settings = (
        Field(
            "chat_id",
            "Chat ID",
            help="Open the chat at web.telegram.org/a, and copy the number after “#” in the address.",
            placeholder="-1001234567890",
            validator=_validate_chat_id,
        ),
        Field(
            "topic_id",
            "Topic ID",
            required=False,
            help="For a group with topics. Leave empty for General.",
            validator=_validate_topic_id,
        ),
    )
    credentials = (
        Field(
            "bot_token",
            "Bot token",
            placeholder="123456789:…",
            source="In Telegram, send /newbot to @BotFather.",
            scope="Add the bot to the group. In a channel, it must be an administrator that can post messages.",
        ),
    )
    discovery_settings = ("chat_id",)
    support = "https://telegram.org/support"
    max_message_length = 4096

    def escape_text(self, text: str) -> str:
        return MENTION_RE.sub(f"@{WORD_JOINER}", COMMAND_RE.sub(f"/{WORD_JOINER}", text))

    def escape_url(self, url: str) -> str:
        """Encode “@”, which would be a mention if Telegram did not recognise the URL's host."""
        return MENTION_RE.sub("%40", url)

    def send_text(self, access: ConnectionConfig, text: str, attempt: AttemptContext) -> Outcome:
        body: dict[str, object] = {
            "chat_id": access.settings.get("chat_id"),
            "text": text,
            "link_preview_options": {"is_disabled": True},
        }
        if topic_id := access.settings.get("topic_id"):
            body["message_thread_id"] = int(topic_id)
        path = f"/bot{_require_token(access)}/sendMessage"
        response = API.mutate(access, attempt, "POST", path, body=body, shown="/bot{token}/sendMessage")
        payload = response.json_or_none()
        if response.ok and dig(payload, "ok") is True:
            return Outcome(OutcomeKind.SUCCEEDED, "Posted the message in Telegram.", status=response.status)
        error_text = API.extract_error_text(access, response)
        return classify_failed_post(response, error_text, dig(payload, "parameters", "retry_after"))

    def identify_channel(self, access: ConnectionConfig, channel: str) -> str:
        """Return the chat's ID or @name. A topic counts as its group, whose members can read it."""
        return str(access.settings.get("chat_id", "")).lower()

    def fetch_destination(self, access: ConnectionConfig) -> Destination:
        chat = _read_chat(access, "getChat")
        name = sanitise_text(chat.get("title") or chat.get("first_name")) or "chat"
        bot_id, _, _ = _require_token(access).partition(":")
        if chat.get("type") != "private" and not _can_post(chat, _read_chat(access, "getChatMember", user_id=bot_id)):
            raise AccessDeniedError(f"The bot cannot post in “{name}”. Add it there, and allow it to send messages.")
        return Destination(name, str(chat.get("id") or ""))


def _require_token(access: ConnectionConfig) -> str:
    token = require_credential(access, "bot_token", API.name)
    if not TOKEN_RE.fullmatch(token):
        raise MisconfiguredError("The bot token must look like 123456789:ABC…. Copy it from @BotFather again.")
    return token


def _read_chat(access: ConnectionConfig, method: str, user_id: str = "") -> dict[str, object]:
    query = {"chat_id": access.settings.get("chat_id"), "user_id": user_id}
    response = API.read(access, f"/bot{_require_token(access)}/{method}", query, shown=f"/bot{{token}}/{method}")
    if response.status == 400:  # Telegram's status for a chat that the bot does not know
        error_text = API.extract_error_text(access, response)
        raise AccessDeniedError(
            f"Telegram returned “{error_text}”. Check the chat ID, and add the bot to the chat or send it /start.",
            cause=ErrorCause.from_status(response.status, error_text),
        )
    if not response.ok:
        raise API.build_read_error(access, response, "The chat")
    result = dig(response.json(), "result")
    if not isinstance(result, dict):
        raise InvalidResponseError("Unexpected response from Telegram: expected a result. Check the base URL.")
    return result


def _can_post(chat: dict[str, object], member: dict[str, object]) -> bool:
    if chat.get("type") == "channel":
        return bool(member.get("can_post_messages"))
    if member.get("status") == "restricted":
        return bool(member.get("is_member") and member.get("can_send_messages"))
    if member.get("status") == "member":
        return dig(chat, "permissions", "can_send_messages") is not False
    return member.get("status") == "administrator"
