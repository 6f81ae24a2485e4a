"""Slack webhooks: raw-body signatures, a five-minute replay window, JSON or form bodies, deduplication."""

from __future__ import annotations

import json
import time
from collections.abc import Iterator
from typing import Any
from urllib.parse import quote_plus, urlencode
from uuid import uuid4

import pytest
from django.dispatch import receiver
from django.http import HttpResponse
from django.test import Client
from slack_sdk.signature import SignatureVerifier

from apps.providers import registry
from apps.providers.connections import webhooks
from apps.providers.models import Connection, Delivery, Receipt
from apps.timeline.models import Event
from rollback_portal.sdk.webhook_signatures import MAX_CLOCK_SKEW_SECONDS, WebhookScheme
from tests.db_snapshots import shared_rows
from tests.providers.factories import ConnectionFactory

SECRET = "8f742231b10e8888abcd99yyyzzz85a5"
FORM, JSON = "application/x-www-form-urlencoded", "application/json"
BUTTON_PAYLOAD = {
    "type": "block_actions",
    "token": "old-verification-token",
    "trigger_id": "13345224609.738474920.8088930838d88f008e0",
    "user": {"id": "U1", "team_id": "T1"},
    "team": {"id": "T1"},
    "container": {"type": "message", "message_ts": "1712.000100", "channel_id": "C1"},
    "response_url": "https://hooks.slack.com/actions/T1/1/x",
    "actions": [{"action_id": "approve", "block_id": "b", "value": "v", "type": "button", "action_ts": "1712.5"}],
}
SLASH_COMMAND = {
    "token": "t",
    "team_id": "T1",
    "user_id": "U1",
    "command": "/rollback",
    "text": "portal",
    "trigger_id": "9.9.9",
}
EVENT = {"type": "event_callback", "event_id": "Ev1", "team_id": "T1", "event": {"type": "app_mention", "text": "hi"}}


@pytest.fixture
@shared_rows()
def connection(db: None) -> Connection:
    """A workspace whose signing secret we know."""
    credentials = {"bot_token": "xoxb-1", "signing_secret": SECRET}
    return ConnectionFactory(provider="slack", settings={"channel": "C1"}, credentials=credentials)


@pytest.fixture
def received_webhooks() -> Iterator[list[dict[str, Any]]]:
    """Collect the `hook_received` signals, one per delivery."""
    received: list[dict[str, Any]] = []

    @receiver(webhooks.hook_received, weak=False)
    def on_webhook(sender: Any, **kwargs: Any) -> None:
        received.append(kwargs)

    yield received
    assert webhooks.hook_received.disconnect(on_webhook)


def encode_form(content: Any) -> bytes:
    """Return a form body with `content` as JSON in its `payload` field."""
    return urlencode({"payload": json.dumps(content)}).encode()


def post_webhook(
    connection: Any, body: bytes, kind: str = FORM, *, secret: str = SECRET, age: float = 0, **headers: str
) -> HttpResponse:
    """Send a body as Slack does, signed with the official library."""
    timestamp = str(int(time.time() - age))
    signature = SignatureVerifier(secret).generate_signature(timestamp=timestamp, body=body) or ""
    request_headers = {"X-Slack-Request-Timestamp": timestamp, "X-Slack-Signature": signature, **headers}
    path = f"/hooks/slack/{getattr(connection, 'pk', connection)}"
    return Client(enforce_csrf_checks=True).post(path, body, content_type=kind, headers=request_headers)


def get_slack_hook() -> WebhookScheme:
    hook = registry.get_provider("slack").hook
    assert hook
    return hook


def test_signature_matches_slack_specification() -> None:
    body = b"payload=%7B%22type%22%3A%22block_actions%22%7D"
    headers = {
        "X-Slack-Request-Timestamp": "1531420618",
        "X-Slack-Signature": "v0=9dffc25b49a4a7fc2e15c9c9450bf8af09eb501fcef9039eaea3deb58af0c82c",
    }
    assert get_slack_hook().accepts(headers, body, SECRET, 1531420618.0)
    assert get_slack_hook().accepts(headers, body, SECRET, 1531420618.0 + MAX_CLOCK_SKEW_SECONDS)
    assert not get_slack_hook().accepts(headers, body, SECRET, 1531420618.0 + MAX_CLOCK_SKEW_SECONDS + 1)
    assert not get_slack_hook().accepts(headers, body, SECRET, 1531420618.0 - MAX_CLOCK_SKEW_SECONDS - 1)
    assert not get_slack_hook().accepts(headers, body + b" ", SECRET, 1531420618.0)
    assert not get_slack_hook().accepts(headers, body, "", 1531420618.0)
    assert get_slack_hook().read(headers, body) == {"type": "block_actions"}


def test_button_click_is_acknowledged_and_dispatched_once(
    connection: Connection, received_webhooks: list[dict[str, Any]]
) -> None:
    body = encode_form(BUTTON_PAYLOAD)
    # The same click is delivered twice, with different timestamps.
    responses = [post_webhook(connection, body), post_webhook(connection, body, age=5)]
    assert [(response.status_code, response.content) for response in responses] == [(200, b"")] * 2
    assert bytes(Receipt.objects.get().body) == body
    (webhook,) = received_webhooks
    assert (webhook["connection"], webhook["event"], webhook["delivery"]) == (
        connection,
        "block_actions",
        BUTTON_PAYLOAD["trigger_id"],
    )
    assert webhook["payload"]["actions"][0]["value"] == "v"
    assert webhook["payload"]["response_url"] == BUTTON_PAYLOAD["response_url"]
    # Slack's legacy verification token is a secret, so it must be neither dispatched nor logged.
    assert "token" not in webhook["payload"]
    event = Event.objects.get(kind="hook.received")
    assert "old-verification-token" not in json.dumps([event.text, event.details])


def test_slash_command_is_dispatched_with_its_text(
    connection: Connection, received_webhooks: list[dict[str, Any]]
) -> None:
    response = post_webhook(connection, urlencode(SLASH_COMMAND).encode())
    assert (response.status_code, response.json()["response_type"]) == (200, "ephemeral")
    assert "Link your account" in response.json()["text"]
    assert received_webhooks[0]["event"] == "/rollback"
    assert (received_webhooks[0]["payload"]["type"], received_webhooks[0]["payload"]["text"]) == (
        "slash_command",
        "portal",
    )


def test_url_verification_returns_challenge(connection: Connection) -> None:
    handshake = {
        "type": "url_verification",
        "token": "t",
        "challenge": "3eZbrw1aBm2rZgRNFdxV2595E9CY3gmdALWMmHkvFXO7tYXAYM8P",
    }
    response = post_webhook(connection, json.dumps(handshake).encode(), JSON)
    assert (response.status_code, response.json()) == (200, {"challenge": handshake["challenge"]})
    assert post_webhook(connection, json.dumps(handshake).encode(), JSON, secret="another").status_code == 401


def test_retried_event_is_deduplicated(connection: Connection, received_webhooks: list[dict[str, Any]]) -> None:
    # The bodies differ, but their event ID is the same.
    bodies = [json.dumps(EVENT).encode(), json.dumps({**EVENT, "event_time": 1}).encode()]
    retry_headers = {"X-Slack-Retry-Num": "1", "X-Slack-Retry-Reason": "http_timeout"}
    assert [post_webhook(connection, body, JSON, **retry_headers).status_code for body in bodies] == [200, 200]
    assert [(webhook["event"], webhook["delivery"]) for webhook in received_webhooks] == [("app_mention", "Ev1")]


@pytest.mark.parametrize("body", [b"ssl_check=1&token=abc", b"token=abc&ssl_check=1"])
def test_unsigned_ssl_check_returns_200_without_side_effects(connection: Connection, body: bytes) -> None:
    responses = [
        Client(enforce_csrf_checks=True).post(f"/hooks/slack/{source}", body, content_type=FORM)
        for source in (connection.pk, uuid4(), "nobody")
    ]
    assert {(response.status_code, response.content) for response in responses} == {(200, b"")}
    assert not Receipt.objects.exists()
    assert not Delivery.objects.exists()


@pytest.mark.parametrize("body", [b"ssl_check=1&command=%2Frollback", b"ssl_check=1&payload=%7B%7D", b"ssl_check=10"])
def test_ssl_check_cannot_bypass_signature_verification(connection: Connection, body: bytes) -> None:
    response = Client(enforce_csrf_checks=True).post(f"/hooks/slack/{connection.pk}", body, content_type=FORM)
    assert response.status_code == 401
    assert not Receipt.objects.exists()


def test_invalid_or_stale_signature_is_rejected_and_not_stored(connection: Connection) -> None:
    body = encode_form(BUTTON_PAYLOAD)
    no_time = {"X-Slack-Request-Timestamp": ""}
    responses = [
        post_webhook(connection, body, secret="another secret"),
        post_webhook(connection, body, age=MAX_CLOCK_SKEW_SECONDS + 2),
        post_webhook(connection, body, age=-MAX_CLOCK_SKEW_SECONDS - 2),
        post_webhook(connection, body, **no_time),
        post_webhook(connection, body, **{"X-Slack-Request-Timestamp": "soon"}),
        post_webhook(
            connection, body, **{"X-Slack-Request-Timestamp": str(int(time.time()) + 1)}
        ),  # not the signed timestamp
        post_webhook(connection, body, **{"X-Slack-Signature": ""}),
        post_webhook(connection, body, **{"X-Slack-Signature": "v0=é"}),
        post_webhook(uuid4(), body),
        post_webhook("nobody", body),
    ]
    assert {response.status_code for response in responses} == {401}
    assert len({response.content for response in responses}) == 1
    assert not Receipt.objects.exists()


def test_reserialized_body_fails_signature_check(connection: Connection) -> None:
    timestamp = str(int(time.time()))
    signature = (
        SignatureVerifier(SECRET).generate_signature(timestamp=timestamp, body=encode_form(BUTTON_PAYLOAD)) or ""
    )
    reserialized = b"payload=" + quote_plus(json.dumps(BUTTON_PAYLOAD, separators=(",", ":"))).encode()
    headers = {"X-Slack-Request-Timestamp": timestamp, "X-Slack-Signature": signature}
    response = Client().post(f"/hooks/slack/{connection.pk}", reserialized, content_type=FORM, headers=headers)
    assert response.status_code == 401


def test_unsigned_content_type_is_ignored(connection: Connection, received_webhooks: list[dict[str, Any]]) -> None:
    """The format is detected from the signed body, so the header changes nothing; the second click is a duplicate."""
    assert post_webhook(connection, encode_form(BUTTON_PAYLOAD), JSON).status_code == 200
    assert post_webhook(connection, encode_form(BUTTON_PAYLOAD), FORM).status_code == 200
    assert post_webhook(connection, json.dumps(EVENT).encode(), FORM).status_code == 200
    assert [webhook["event"] for webhook in received_webhooks] == ["block_actions", "app_mention"]


MALFORMED_BODIES = {
    "duplicate payload": encode_form(BUTTON_PAYLOAD) + b"&" + encode_form(BUTTON_PAYLOAD),
    "duplicate field": urlencode(SLASH_COMMAND).encode() + b"&text=other",
    "no command": b"text=hello",
    "nothing": b"",
    "invalid JSON": b"payload=%7B",
    "a list": b"payload=%5B%5D",
    "no type": b"payload=%7B%7D",
    "numeric type": b'{"type": 7}',
    "not ASCII": "command=/ä&text=".encode(),
    "field without value": b"command",
    "many fields": urlencode({f"f{n}": "1" for n in range(200)} | {"command": "/x"}).encode(),
    "NaN": b'{"type": "event_callback", "a": NaN}',
    "depth": b'{"type":"x","a":' + b"[" * 50_000 + b"]" * 50_000 + b"}",
}


@pytest.mark.parametrize("body", MALFORMED_BODIES.values(), ids=MALFORMED_BODIES.keys())
def test_malformed_body_is_stored_and_rejected(
    connection: Connection, received_webhooks: list[dict[str, Any]], body: bytes
) -> None:
    assert post_webhook(connection, body).status_code == 422
    assert bytes(Receipt.objects.get().body) == body
    assert received_webhooks == []


@pytest.mark.parametrize(
    "url", ["https://evil.example/x", "http://hooks.slack.com/", "https://hooks.slack.com.evil.io/"]
)
def test_non_slack_response_url_is_dropped(
    connection: Connection, received_webhooks: list[dict[str, Any]], url: str
) -> None:
    assert post_webhook(connection, encode_form({**BUTTON_PAYLOAD, "response_url": url})).status_code == 200
    assert "response_url" not in received_webhooks[0]["payload"]


def test_click_without_trigger_id_is_keyed_by_message_user_and_time(
    connection: Connection, received_webhooks: list[dict[str, Any]]
) -> None:
    bare_click = {name: value for name, value in BUTTON_PAYLOAD.items() if name not in ("trigger_id", "response_url")}
    other_user_click = {**bare_click, "user": {"id": "U2"}}
    assert [
        post_webhook(connection, encode_form(click)).status_code
        for click in (bare_click, {**bare_click, "state": {}}, other_user_click)
    ] == [200] * 3
    # The second click duplicates the first. The key is type, message, user and action time.
    assert [webhook["delivery"] for webhook in received_webhooks] == [
        "block_actions:1712.000100:U1:1712.5",
        "block_actions:1712.000100:U2:1712.5",
    ]


def test_connection_without_signing_secret_rejects_webhooks(db: None) -> None:
    connection = ConnectionFactory(provider="slack", settings={"channel": "C1"}, credentials={"bot_token": "xoxb-1"})
    assert post_webhook(connection, encode_form(BUTTON_PAYLOAD)).status_code == 401
