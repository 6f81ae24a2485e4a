"""Anchors are delivered to every webhook in order and retried on failure; webhook URLs are never logged."""

from __future__ import annotations

import json
import logging
import socket
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from apps.accounts.models import Organisation
from apps.providers.connections.anchor_webhooks import deliver_anchors
from apps.timeline.anchors import webhooks, writer
from apps.timeline.anchors.writer import write_due_anchors
from tests.adapters.support.raw import RawRequest, RawServer
from tests.timeline import forging


class WebhookReceiver:
    """A server that records posted anchors and responds with `status`."""

    def __init__(self) -> None:
        self.status = 200
        self.server = RawServer(self._respond)
        self.url = f"{self.server.url}/hooks/very-secret-path"

    def _respond(self, request: RawRequest, connection: socket.socket) -> None:
        connection.sendall(f"HTTP/1.1 {self.status} Whatever\r\nContent-Length: 0\r\n\r\n".encode())

    @property
    def bodies(self) -> list[bytes]:
        """The posted bodies, in order of arrival."""
        return [request.body for request in self.server.requests]


@pytest.fixture
def webhook(settings: Any, monkeypatch: pytest.MonkeyPatch) -> Iterator[WebhookReceiver]:
    """One configured, allowlisted webhook, with no delay between anchors."""
    monkeypatch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")
    monkeypatch.setattr(writer, "ANCHOR_INTERVAL_SECONDS", 0)
    receiver = WebhookReceiver()
    settings.ANCHOR_WEBHOOKS = [receiver.url]
    yield receiver
    receiver.server.close()


def write_anchors(organisation: Organisation, count: int) -> None:
    for _ in range(count):
        forging.record_events(organisation, 1)
        write_due_anchors()


def test_every_anchor_is_posted_once_and_in_order(
    audited_org: Organisation, webhook: WebhookReceiver, settings: Any
) -> None:
    write_anchors(audited_org, 3)
    assert deliver_anchors() == 3
    write_anchors(audited_org, 1)
    assert deliver_anchors() == 1
    assert deliver_anchors() == 0
    assert webhook.bodies == settings.ANCHOR_FILE.read_bytes().splitlines()
    assert webhook.server.requests[0].headers["content-type"] == "application/json"


def test_failed_delivery_is_logged_stored_and_retried(
    audited_org: Organisation, webhook: WebhookReceiver, settings: Any, caplog: pytest.LogCaptureFixture
) -> None:
    write_anchors(audited_org, 1)
    deliver_anchors()
    webhook.status = 503
    write_anchors(audited_org, 2)
    with caplog.at_level(logging.WARNING, "apps.timeline"):
        assert deliver_anchors() == deliver_anchors() == 0
    status = webhooks.load_state(webhook.url)
    assert "returned HTTP 503" in status.error
    stored = json.loads(webhooks._get_state_path(webhook.url).read_text())
    assert set(stored) == {"host", "offset", "digest", "taken_at", "trouble", "since"}
    assert status.offset < settings.ANCHOR_FILE.stat().st_size
    # The repeated failure is logged once, and the secret part of the URL is never logged or stored.
    assert caplog.text.count("returned HTTP 503") == 1
    assert "very-secret-path" not in caplog.text + json.dumps(vars(status))
    webhook.status = 204
    assert deliver_anchors() == 2
    assert webhook.bodies[-2:] == settings.ANCHOR_FILE.read_bytes().splitlines()[-2:]
    assert webhooks.load_state(webhook.url).error == ""
    assert webhooks.load_state(webhook.url).offset == settings.ANCHOR_FILE.stat().st_size


def test_private_webhook_url_is_not_called(
    audited_org: Organisation, webhook: WebhookReceiver, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("OUTBOUND_ALLOW", "")
    write_anchors(audited_org, 1)
    assert deliver_anchors() == 0
    assert webhook.bodies == []
    assert "is not a public host" in webhooks.load_state(webhook.url).error


def test_unreachable_webhook_does_not_block_others(
    audited_org: Organisation, webhook: WebhookReceiver, settings: Any
) -> None:
    # Take a free port and close it again, so that connections are refused.
    with socket.create_server(("127.0.0.1", 0)) as listener:
        unreachable_url = f"http://127.0.0.1:{listener.getsockname()[1]}/"
    settings.ANCHOR_WEBHOOKS = [unreachable_url, webhook.url]
    write_anchors(audited_org, 2)
    assert deliver_anchors() == 2
    assert len(webhook.bodies) == 2
    assert "Could not connect to" in webhooks.load_state(unreachable_url).error


def test_rotated_anchor_file_is_delivered_from_the_start(
    audited_org: Organisation, webhook: WebhookReceiver, settings: Any
) -> None:
    write_anchors(audited_org, 2)
    deliver_anchors()
    anchor_file: Path = settings.ANCHOR_FILE
    anchor_file.rename(anchor_file.with_name("older.jsonl"))
    write_anchors(audited_org, 3)
    assert deliver_anchors() == 3
    # The first two bodies came from the rotated file.
    assert webhook.bodies[2:] == anchor_file.read_bytes().splitlines()
