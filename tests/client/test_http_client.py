"""The CLI's HTTP client: retries, redirects, non-portal servers and streams."""

from __future__ import annotations

import json
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler

import pytest

from rollback_portal.client import api_client as wire
from rollback_portal.client.api_client import PortalClient, UnavailableError, UsageError
from tests.support.servers import LocalHTTPServer

STREAM = b': \nretry: 1500\n\nid: 7\ndata: {"seq":7}\n\nevent: hb\ndata: {}\n\n'


class FakePortalHandler(BaseHTTPRequestHandler):
    """Drops the first POST without a response, redirects `/old`, and serves HTML at `/blog`."""

    keys: list[str | None] = []
    requested_paths: list[str] = []

    def do_GET(self) -> None:
        self.requested_paths.append(self.path)
        self.send_response(302 if self.path.startswith("/old") else 200)
        self.send_header("Location", "/new/")
        self.end_headers()
        self.wfile.write(STREAM if self.path.endswith("/stream") else b"<h1>Welcome</h1>")

    def do_POST(self) -> None:
        self.keys.append(self.headers["Idempotency-Key"])
        if len(self.keys) > 1:
            self.send_response(201)
            self.end_headers()
            self.wfile.write(json.dumps({"id": "1"}).encode())

    def log_message(self, *_: object) -> None:
        """Suppress request logging."""


@pytest.fixture
def server_url(monkeypatch: pytest.MonkeyPatch) -> Iterator[str]:
    """The URL of a running FakePortalHandler server, with client retry delays disabled."""
    monkeypatch.setattr(wire, "RETRY_DELAYS_SECONDS", (0, 0))
    FakePortalHandler.keys, FakePortalHandler.requested_paths = [], []
    with LocalHTTPServer(("127.0.0.1", 0), FakePortalHandler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


def test_lost_response_is_retried_with_same_idempotency_key(server_url: str) -> None:
    assert PortalClient(server_url, "rb_x").post("/incidents", {"title": "Uploads fail"}) == {"id": "1"}
    # The server drops the first POST, so it saw two requests with one key.
    assert len(FakePortalHandler.keys) == 2
    assert len(set(FakePortalHandler.keys)) == 1


def test_redirect_is_not_followed(server_url: str) -> None:
    with pytest.raises(UsageError, match=r"redirects to /new/\. Set PORTAL_URL"):
        PortalClient(f"{server_url}/old", "rb_x").get("/incidents")
    assert FakePortalHandler.requested_paths == ["/old/api/v1/incidents"]


def test_non_portal_response_raises_error(server_url: str) -> None:
    with pytest.raises(UnavailableError, match="Unexpected response from"):
        PortalClient(f"{server_url}/blog", "rb_x").get("/incidents")


def test_closed_stream_is_distinguished_from_heartbeat(server_url: str) -> None:
    events = PortalClient(server_url, "rb_x").stream("/incidents/1/stream", after=6)
    # None stands for a heartbeat.
    assert [next(events), next(events)] == [{"seq": 7}, None]
    with pytest.raises(UnavailableError, match="closed the event stream"):
        next(events)


def test_connection_failure_reports_nothing_changed(unreachable_url: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(wire, "RETRY_DELAYS_SECONDS", (0, 0))
    with pytest.raises(UnavailableError, match=r"Could not reach .* Nothing was changed\.$"):
        PortalClient(unreachable_url, "rb_x").post("/incidents", {"title": "Uploads fail"})


def test_outcome_is_unknown_if_the_portal_stops_after_receiving_a_request(monkeypatch: pytest.MonkeyPatch) -> None:
    class StoppingHandler(FakePortalHandler):
        def do_POST(self) -> None:
            self.server.server_close()

    monkeypatch.setattr(wire, "RETRY_DELAYS_SECONDS", (0, 0))
    with LocalHTTPServer(("127.0.0.1", 0), StoppingHandler) as server:
        threading.Thread(target=server.handle_request).start()
        with pytest.raises(UnavailableError, match="may have succeeded"):
            PortalClient(f"http://127.0.0.1:{server.server_port}", "rb_x").post("/incidents", {"title": "Uploads fail"})
