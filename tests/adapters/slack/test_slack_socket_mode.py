"""Slack Socket Mode: sockets pass the SSRF guard; envelopes are handled, acknowledged and deduplicated."""

from __future__ import annotations

import json
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from typing import Any
from unittest.mock import Mock

import pytest
from django.db import OperationalError
from django.db import connection as db_connection
from slack_sdk import WebClient
from slack_sdk.errors import SlackApiError
from slack_sdk.socket_mode import SocketModeClient
from slack_sdk.socket_mode.request import SocketModeRequest
from slack_sdk.socket_mode.response import SocketModeResponse

from apps.providers.connections import listeners, webhooks
from apps.providers.models import Connection, Delivery
from rollback_portal.adapters.slack import socket_mode
from rollback_portal.adapters.slack.provider import Slack
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError
from rollback_portal.simulators import Simulators
from tests.adapters.conftest import Connect, Serve
from tests.adapters.support.raw import respond_by_route, respond_with
from tests.adapters.support.slack_socket_mode import TEAM, get_socket_state
from tests.providers.factories import ConnectionFactory
from tests.support.waiting import wait_until

BUTTON_PAYLOAD = {
    "type": "block_actions",
    "trigger_id": "1.2.3",
    "user": {"id": "U1"},
    "actions": [{"action_id": "open"}],
}
INTERACTIVE = {"type": "interactive", "payload": BUTTON_PAYLOAD}
SLASH = {"type": "slash_commands", "payload": {"command": "/rollback", "text": "portal", "trigger_id": "4.5.6"}}


@pytest.fixture
def access(connect: Connect) -> ConnectionConfig:
    """Connection config for the simulator, with Socket Mode enabled."""
    return connect("slack", credentials={"app_token": f"xapp-simulated-{TEAM}"})


def deliver(simulators: Simulators, envelope: dict[str, Any]) -> str:
    """Send an envelope from the simulator and return its id."""
    envelope_id: str = simulators.run_action("slack", "deliver", organisation=TEAM, envelope=envelope)["envelope_id"]
    return envelope_id


def is_acknowledged(simulators: Simulators, envelope: str) -> bool:
    """Return whether the simulator has received ("heard") an acknowledgement for this envelope ID."""
    return {"envelope_id": envelope} in get_socket_state(simulators)["heard"]


@contextmanager
def listening(
    simulators: Simulators, access: ConnectionConfig, handler: Callable[[bytes], None]
) -> Iterator[tuple[threading.Event, list[Exception]]]:
    """Keep a socket open for the block; yield the stop event and the listener's errors."""
    stop, errors = threading.Event(), []

    def listen() -> None:
        try:
            Slack().listen(access, handler, lambda: not stop.is_set())
        except ProviderError as error:
            errors.append(error)

    thread = threading.Thread(target=listen)
    thread.start()
    try:
        wait_until(lambda: get_socket_state(simulators)["open"] == 1, timeout=10)
        yield stop, errors
    finally:
        stop.set()
        thread.join(10)
        assert not thread.is_alive()


def test_envelope_is_handled_before_it_is_acknowledged(access: ConnectionConfig, simulators: Simulators) -> None:
    payloads: list[Any] = []

    def handle_payload(body: bytes) -> None:
        # "heard" lists the acknowledgements that the simulator has received.
        assert get_socket_state(simulators)["heard"] == [], "the envelope was acknowledged before it was handled"
        payloads.append(json.loads(body))

    with listening(simulators, access, handle_payload) as (_, errors):
        envelope = deliver(simulators, INTERACTIVE)
        wait_until(lambda: is_acknowledged(simulators, envelope), timeout=10)
    assert (payloads, errors) == ([BUTTON_PAYLOAD], [])
    assert get_socket_state(simulators)["open"] == 0


def test_slash_command_has_type_and_large_payload_arrives_intact(
    access: ConnectionConfig, simulators: Simulators
) -> None:
    payloads: list[Any] = []
    large = {**SLASH, "payload": {**SLASH["payload"], "text": "é" * 40_000}}
    with listening(simulators, access, lambda body: payloads.append(json.loads(body))):
        for command in (SLASH, large):
            envelope = deliver(simulators, command)
            wait_until(lambda envelope=envelope: is_acknowledged(simulators, envelope), timeout=10)
    assert [payload["type"] for payload in payloads] == ["slash_command"] * 2
    # The texts are "portal" and the 40,000-character one.
    assert [len(payload["text"]) for payload in payloads] == [6, 40_000]


def test_handler_error_closes_socket_without_acknowledging(access: ConnectionConfig, simulators: Simulators) -> None:
    def failing_handler(body: bytes) -> None:
        raise ZeroDivisionError

    with listening(simulators, access, failing_handler) as (_, errors):
        envelope = deliver(simulators, INTERACTIVE)
        wait_until(lambda: errors, timeout=10)
    assert "ZeroDivisionError" in str(errors[0])
    assert not is_acknowledged(simulators, envelope)


def test_refresh_request_closes_socket_cleanly(access: ConnectionConfig, simulators: Simulators) -> None:
    with listening(simulators, access, lambda body: None) as (_, errors):
        simulators.run_action("slack", "refresh", organisation=TEAM)
        wait_until(lambda: get_socket_state(simulators)["open"] == 0, timeout=10)
    assert errors == []


def test_socket_url_must_pass_ssrf_guard(
    access: ConnectionConfig, serve: Serve, monkeypatch: pytest.MonkeyPatch
) -> None:
    def serve_socket_url(url: str) -> ConnectionConfig:
        server = serve(
            respond_by_route({"POST /api/apps.connections.open": respond_with(200, {"ok": True, "url": url})})
        )
        return replace(access, base_url=server.url)

    configs = [
        serve_socket_url(url)
        for url in ("ws://169.254.169.254/x", "wss://10.0.0.1/x", "file:///etc/passwd", "", "ws://a b/")
    ]
    for config in configs:
        port = config.base_url.rpartition(":")[2]
        # Allow only the stub API server, so that it is the WebSocket URL that gets rejected.
        monkeypatch.setenv("OUTBOUND_ALLOW", f"127.0.0.1:{port}")
        with pytest.raises(ProviderError, match=r"not allowed|invalid WebSocket URL"):
            Slack().listen(config, lambda body: None, lambda: True)
    monkeypatch.setenv("OUTBOUND_ALLOW", "")
    with pytest.raises(ProviderError, match="not allowed"):
        Slack().listen(access, lambda body: None, lambda: True)


@pytest.mark.parametrize(
    ("credentials", "expected_error"),
    [({"app_token": ""}, "app_token"), ({"app_token": "xoxb-simulated-motion-mavericks"}, "not_allowed_token_type")],
)
def test_socket_requires_app_level_token(credentials: dict[str, str], expected_error: str, connect: Connect) -> None:
    with pytest.raises(ProviderError, match=expected_error):
        Slack().listen(connect("slack", credentials=credentials), lambda body: None, lambda: True)


def test_non_websocket_response_raises(access: ConnectionConfig, serve: Serve) -> None:
    routes = {"GET /link": respond_with(200, b"hello")}
    server = serve(respond_by_route(routes))
    url = server.url.replace("http", "ws") + "/link?a=b"
    routes["POST /api/apps.connections.open"] = respond_with(200, {"ok": True, "url": url})
    with pytest.raises(ProviderError, match="Slack returned 200"):
        Slack().listen(replace(access, base_url=server.url), lambda body: None, lambda: True)


@contextmanager
def running_listeners(simulators):
    """Run the listeners until the block ends, and yield a connection whose socket is open."""
    account = simulators.account("slack")
    credentials = {**account["credentials"], "app_token": account["objects"]["app_token"]}
    connection = ConnectionFactory(provider="slack", simulators=simulators, credentials=credentials)
    stop = threading.Event()
    supervisor = threading.Thread(target=listeners.run_listeners, args=(stop,))
    supervisor.start()
    try:
        wait_until(lambda: get_socket_state(simulators)["open"] == 1, timeout=10)
        yield connection
    finally:
        stop.set()
        supervisor.join(15)
    assert not supervisor.is_alive()


def test_sockets_open_for_configured_connections_and_deduplicate(
    transactional_db: None, allow_loopback: None, simulators: Simulators
) -> None:
    ConnectionFactory(provider="slack", simulators=simulators)  # no app token
    with running_listeners(simulators) as connection:
        envelopes = [deliver(simulators, INTERACTIVE) for _ in range(2)]
        wait_until(lambda: all(is_acknowledged(simulators, envelope) for envelope in envelopes), timeout=10)
    (delivery,) = Delivery.objects.all()
    assert (delivery.connection_id, delivery.delivery_id, delivery.event) == (connection.pk, "1.2.3", "block_actions")


def count_borrowed_connections():
    stats = db_connection.pool.get_stats()
    return stats["pool_size"] - stats["pool_available"]


@pytest.fixture
def frequent_checks(monkeypatch):
    monkeypatch.setattr(listeners, "POLL_INTERVAL_SECONDS", 0.2)
    monkeypatch.setattr(socket_mode, "PING_SECONDS", 1.0)


@pytest.mark.usefixtures("transactional_db", "allow_loopback", "frequent_checks")
def test_socket_holds_no_database_connection_and_leaks_none_when_it_reconnects(simulators, monkeypatch):
    db_connection.ensure_connection()
    borrowed_before = count_borrowed_connections()
    fetch_version = Mock(wraps=listeners._fetch_version)
    monkeypatch.setattr(listeners, "_fetch_version", fetch_version)
    listen_once = Mock(wraps=listeners._listen_once)
    monkeypatch.setattr(listeners, "_listen_once", listen_once)

    with running_listeners(simulators):
        for _ in range(2):
            envelope = deliver(simulators, INTERACTIVE)
            wait_until(partial(is_acknowledged, simulators, envelope), timeout=10)
            fetch_version.reset_mock()
            wait_until(lambda: fetch_version.call_count > 1, timeout=10)
            wait_until(lambda: count_borrowed_connections() <= borrowed_before, timeout=10)

            listen_once.reset_mock()
            simulators.run_action("slack", "refresh", organisation=TEAM)
            wait_until(lambda: listen_once.called and get_socket_state(simulators)["open"] == 1, timeout=10)


@pytest.mark.usefixtures("transactional_db", "allow_loopback", "frequent_checks")
def test_socket_closes_for_changed_credentials_after_a_database_outage(simulators, monkeypatch):
    fetch_version = Mock(
        wraps=listeners._fetch_version, side_effect=OperationalError("the server closed the connection")
    )
    monkeypatch.setattr(listeners, "_fetch_version", fetch_version)

    with running_listeners(simulators) as connection:
        wait_until(lambda: fetch_version.call_count > 1, timeout=10)
        assert get_socket_state(simulators)["open"] == 1

        fetch_version.side_effect = None
        monkeypatch.setattr(Slack, "has_line", lambda self, access: False)
        Connection.objects.filter(pk=connection.pk).update(version=connection.version + 1)

        wait_until(lambda: get_socket_state(simulators)["open"] == 0, timeout=10)


def test_socket_delivery_is_deduplicated_and_validated(db: None) -> None:
    connection = ConnectionFactory(
        provider="slack", settings={"channel": "C1"}, credentials={"bot_token": "xoxb-1", "signing_secret": "s" * 20}
    )
    body = json.dumps(BUTTON_PAYLOAD).encode()
    assert [webhooks.receive_from_socket(connection, body).is_new for _ in range(2)] == [True, False]
    with pytest.raises(webhooks.InvalidPayloadError):
        webhooks.receive_from_socket(connection, b"[]")
    assert Connection.objects.count() == Delivery.objects.count() == 1


def test_official_client_works_against_simulator(simulators: Simulators) -> None:
    web = WebClient(base_url=f"{simulators.get_url('slack')}/api/")
    token = simulators.account("slack")["objects"]["app_token"]
    client = SocketModeClient(app_token=token, web_client=web, auto_reconnect_enabled=False)
    requests: list[SocketModeRequest] = []

    def on_request(client: Any, request: SocketModeRequest) -> None:
        requests.append(request)
        client.send_socket_mode_response(SocketModeResponse(request.envelope_id))

    client.socket_mode_request_listeners.append(on_request)
    client.connect()
    try:
        wait_until(lambda: get_socket_state(simulators)["open"] == 1, timeout=10)
        envelope = deliver(simulators, INTERACTIVE)
        wait_until(lambda: is_acknowledged(simulators, envelope), timeout=10)
    finally:
        client.close()
    assert (requests[0].type, requests[0].payload) == ("interactive", BUTTON_PAYLOAD)


def test_official_client_needs_app_level_token(simulators: Simulators) -> None:
    web = WebClient(base_url=f"{simulators.get_url('slack')}/api/")
    with pytest.raises(SlackApiError, match="not_allowed_token_type"):
        web.apps_connections_open(app_token=simulators.account("slack")["credentials"]["bot_token"])
