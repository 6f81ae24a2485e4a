"""Inbound Slack requests: signature scheme, body parsing and deduplication.

The signature covers the raw body, so only the body determines how it is parsed. Sources: slackapi/python-slack-sdk
`slack_sdk.signature`, and docs.slack.dev on interactivity, slash commands and events.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass
from urllib.parse import parse_qsl

from rollback_portal.sdk.webhook_signatures import TimestampHeaderScheme, get_at_path, parse_strict_json

SLASH_COMMAND, URL_VERIFICATION, EVENT_CALLBACK = "slash_command", "url_verification", "event_callback"
RESPONSE_URL_PREFIX = "https://hooks.slack.com/"  # the only allowed response_url target
MAX_SSL_CHECK_BYTES = 1_000
MAX_FORM_FIELDS = 100
MAX_CHALLENGE_LENGTH = 500


@dataclass(frozen=True)
class SlackHook(TimestampHeaderScheme):
    """Requests signed with `v0=` over `v0:<time>:<body>`. The body is JSON, or a form that may contain JSON.

    Content-Type is not covered by the signature, so the format is detected from the body's first byte.
    """

    header: str = "X-Slack-Signature"
    algorithm: str = "sha256"
    identity: tuple[str, ...] = ()
    event: tuple[str, ...] = ()
    prefix: str = "v0="
    secret: str = "signing_secret"  # noqa: S105 - the name of the credential
    stamp_header: str = "X-Slack-Request-Timestamp"
    before: str = "v0:{stamp}:"

    def is_courtesy(self, body: bytes) -> bool:
        """Return True for an unsigned probe that needs only an empty response: Slack's TLS check (`ssl_check=1`)."""
        if len(body) > MAX_SSL_CHECK_BYTES:
            return False
        fields = body.split(b"&")
        field_names = {field.partition(b"=")[0] for field in fields}
        is_interaction = b"payload" in field_names or b"command" in field_names
        return b"ssl_check=1" in fields and not is_interaction

    def read(self, headers: Mapping[str, str], body: bytes) -> dict[str, object]:
        """Parse the body into a payload that has a `type` and no legacy verification token.

        Raises ValueError if the body is ambiguous or unrecognised.
        """
        is_json = body.lstrip().startswith(b"{")
        payload = parse_strict_json(body) if is_json else _parse_form(body)
        return sanitize_payload(payload)

    def identity_of(self, headers: Mapping[str, str], payload: Mapping[str, object]) -> object:
        """Return the deduplication key: Slack's event id, or an identifier of the user's interaction."""
        if payload.get("type") == EVENT_CALLBACK:
            return payload.get("event_id")
        if payload.get("trigger_id"):
            return payload["trigger_id"]
        action_ts = get_at_path(_get_first_action(payload), ("action_ts",))
        key_parts = [
            payload.get("type"),
            get_at_path(payload, ("container", "message_ts")),
            get_at_path(payload, ("user", "id")),
            action_ts,
        ]
        if not all(isinstance(key_part, str) for key_part in key_parts):
            return None
        return ":".join(map(str, key_parts))

    def event_of(self, headers: Mapping[str, str], payload: Mapping[str, object]) -> object:
        """Return the slash command, the event type or the interaction type."""
        if payload.get("type") == SLASH_COMMAND:
            return payload.get("command")
        if payload.get("type") == EVENT_CALLBACK:
            return get_at_path(payload, ("event", "type"))
        return payload.get("type")

    def reply(self, payload: Mapping[str, object]) -> str | None:
        """Echo the challenge of a URL verification. Everything else gets an empty response."""
        if payload.get("type") != URL_VERIFICATION:
            return ""
        challenge = payload.get("challenge")
        if not isinstance(challenge, str) or len(challenge) > MAX_CHALLENGE_LENGTH:
            return ""
        return json.dumps({"challenge": challenge})


def sanitize_payload(payload: object) -> dict[str, object]:
    """Remove the legacy verification token, and any `response_url` outside hooks.slack.com.

    Raises ValueError unless the payload is an object with a `type`.
    """
    if not isinstance(payload, dict) or not isinstance(payload.get("type"), str):
        raise ValueError("A Slack payload must be an object with a type.")
    sanitized = {name: value for name, value in payload.items() if name != "token"}
    if "response_url" in sanitized and not str(sanitized["response_url"]).startswith(RESPONSE_URL_PREFIX):
        del sanitized["response_url"]
    return sanitized


def _parse_form(body: bytes) -> object:
    """Return a form's JSON `payload` field, or the fields of a slash command. Raises ValueError."""
    pairs = parse_qsl(
        body.decode("ascii"),
        keep_blank_values=True,
        strict_parsing=True,
        errors="strict",
        max_num_fields=MAX_FORM_FIELDS,
    )
    fields = dict(pairs)
    if len(fields) != len(pairs):
        raise ValueError("Duplicate form field.")
    if "payload" in fields:
        return parse_strict_json(fields["payload"])
    if "command" not in fields:
        raise ValueError("The form is not a slash command.")
    return {**fields, "type": SLASH_COMMAND}


def _get_first_action(payload: Mapping[str, object]) -> object:
    actions = payload.get("actions")
    return actions[0] if isinstance(actions, list) and actions else None
