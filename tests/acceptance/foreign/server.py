"""The base HTTP server of the fake providers, with a request journal and fault injection."""

from __future__ import annotations

import json
import socket
import struct
import threading
import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler
from typing import Any
from urllib.parse import parse_qs, parse_qsl, unquote, urlsplit

from tests.support.servers import LocalThreadingHTTPServer, read_body

HANG_SECONDS = 60.0


@dataclass
class JournalEntry:
    """A received request with its response status and effect. `received_at` is in Unix seconds."""

    received_at: float
    method: str
    path: str
    query: dict[str, list[str]]
    headers: Mapping[str, str]
    body: Any
    raw: bytes
    effect: str = ""
    status: int | None = None
    fault: str = ""

    def __str__(self) -> str:
        summary = f"{self.method} {self.path} → {self.status or 'no response'}"
        return summary + (f" [{self.fault}]" if self.fault else "") + (f" = {self.effect}" if self.effect else "")


@dataclass
class FakeResponse:
    """A response. A `body` of bytes is sent unchanged, None as empty and anything else as JSON."""

    status: int = 200
    body: Any = None
    headers: dict[str, str] = field(default_factory=dict)

    def encode_body(self) -> bytes:
        if self.body is None:
            return b""
        return self.body if isinstance(self.body, bytes) else json.dumps(self.body).encode()


@dataclass
class Fault:
    """A fault injected into the next `times` requests that match `when`.

    `kind` is a status (`429`, `500` …), `reset`, `garbage` (200 with HTML), `half` (a truncated response) or `hang`.
    The request has no effect, unless `kind` ends in `_after`.
    """

    kind: str
    when: Callable[[JournalEntry], bool] = lambda entry: True
    times: int = 1
    retry_after: str | None = None


class HeldRequest:
    """Blocks a request on arrival until the `with` block ends."""

    def __init__(self) -> None:
        self.arrived, self.released = threading.Event(), threading.Event()

    def __enter__(self) -> HeldRequest:
        return self

    def __exit__(self, *_: object) -> None:
        self.released.set()

    def wait(self, timeout: float = 120.0) -> None:
        """Wait until the request arrives. Raises AssertionError on timeout."""
        assert self.arrived.wait(timeout), "No write request arrived."


class FakeProvider:
    """A server on one port. Subclasses implement `respond` and record any change in `entry.effect`."""

    def __init__(self, bound_socket: socket.socket, prefix: str = "") -> None:
        self.prefix, self.port = prefix, bound_socket.getsockname()[1]
        self.lock, self.faults = threading.RLock(), list[Fault]()
        self.journal = list[JournalEntry]()
        self.stopped, self.holds = threading.Event(), list[HeldRequest]()
        self._listen(bound_socket)

    def _listen(self, bound_socket: socket.socket) -> None:
        self.server = _build_server(bound_socket, self)
        threading.Thread(target=self.server.serve_forever, args=(0.05,), daemon=True).start()

    @property
    def url(self) -> str:
        """The base URL, including the path prefix."""
        return f"http://127.0.0.1:{self.port}{self.prefix}"

    @property
    def effects(self) -> list[str]:
        """The changes made by all requests, in order."""
        with self.lock:
            return [entry.effect for entry in self.journal if entry.effect]

    @property
    def writes(self) -> list[JournalEntry]:
        """All write requests, whether or not they succeeded."""
        with self.lock:
            return [entry for entry in self.journal if self.is_write(entry)]

    def is_write(self, entry: JournalEntry) -> bool:
        return entry.method not in {"GET", "HEAD", "OPTIONS"}

    def inject_fault(self, kind: str, when: Callable[[JournalEntry], bool] | None = None, **options: Any) -> None:
        """Inject a fault into the next request that matches `when`; by default, the next write."""
        with self.lock:
            self.faults.append(Fault(kind, when or self.is_write, **options))

    def hold_next_write(self) -> HeldRequest:
        """Return a context manager that blocks the next write request until it exits."""
        with self.lock:
            self.holds.append(HeldRequest())
            return self.holds[-1]

    def respond(self, entry: JournalEntry) -> FakeResponse:
        """Apply the request and return its response. Called with the lock held."""
        raise NotImplementedError

    def stop(self) -> None:
        """Close the port, so that connections are refused, and release hanging requests."""
        self.stopped.set()
        self.server.shutdown()
        self.server.server_close()

    def restart(self) -> None:
        """Listen again after `stop`, on the same port and with the same state."""
        self.stopped.clear()
        bound_socket = socket.socket()
        bound_socket.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        bound_socket.bind(("127.0.0.1", self.port))
        self._listen(bound_socket)

    def handle(self, handler: BaseHTTPRequestHandler) -> None:
        """Handle one request: add it to the journal, apply any matching fault and respond."""
        entry = _read_request(handler, self.prefix)
        self._wait_if_held(entry)
        if self.stopped.is_set():
            return _reset_connection(handler)
        with self.lock:
            fault = self._consume_fault(entry)
            self.journal.append(entry)
            entry.fault = fault.kind if fault else ""
            fails_before_effect = fault and not fault.kind.endswith("_after")
            response = self._route_request(entry) if not fails_before_effect else FakeResponse()
        if fault is None:
            return _send_response(handler, entry, response)
        return self._respond_with_fault(handler, entry, fault, response)

    def _wait_if_held(self, entry: JournalEntry) -> None:
        """If a hold is pending and this is a write, signal its arrival and block until the test releases it."""
        with self.lock:
            hold = self.holds.pop(0) if self.holds and self.is_write(entry) else None
        if hold:
            hold.arrived.set()
            hold.released.wait(HANG_SECONDS)

    def _route_request(self, entry: JournalEntry) -> FakeResponse:
        # `_read_request` marks paths outside the URL prefix with a leading "!".
        return (
            FakeResponse(404, {"error": "outside of the prefix"}) if entry.path.startswith("!") else self.respond(entry)
        )

    def _consume_fault(self, entry: JournalEntry) -> Fault | None:
        """Return the first matching fault that has uses left, and use it up once."""
        for fault in self.faults:
            if fault.times > 0 and fault.when(entry):
                fault.times -= 1
                return fault
        return None

    def _respond_with_fault(
        self, handler: BaseHTTPRequestHandler, entry: JournalEntry, fault: Fault, response: FakeResponse
    ) -> None:
        """Send the faulty response: a status code, an HTML page, a truncated body, or a reset (after a delay for
        "hang").
        """
        kind = fault.kind.removesuffix("_after")
        if kind.isdigit():
            headers = {"Retry-After": fault.retry_after} if fault.retry_after else {}
            _send_response(
                handler, entry, FakeResponse(int(kind), {"error": {"code": kind, "message": "scripted"}}, headers)
            )
        elif kind == "garbage":
            page = b"<html><body>It works!</body></html>"
            _send_response(handler, entry, FakeResponse(200, page, {"Content-Type": "text/html"}))
        elif kind == "half":
            _send_truncated(handler, response)
        else:
            if kind == "hang":
                self.stopped.wait(HANG_SECONDS)
            _reset_connection(handler)


def _build_server(bound_socket: socket.socket, provider: FakeProvider) -> LocalThreadingHTTPServer:
    """Return an HTTP server on the already bound socket that passes every request to the provider."""

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"
        timeout = 70

        def _dispatch(self) -> None:
            provider.handle(self)

        do_GET = do_HEAD = do_POST = do_PATCH = do_PUT = do_DELETE = _dispatch

        def log_message(self, *_: Any) -> None:
            """Suppress logging; the journal records every request."""

    class Server(LocalThreadingHTTPServer):
        daemon_threads = True
        block_on_close = False
        request_queue_size = 64

    server = Server(bound_socket.getsockname(), Handler, bind_and_activate=False)
    server.socket.close()
    server.socket = bound_socket
    server.server_name, server.server_port = "127.0.0.1", bound_socket.getsockname()[1]
    server.server_activate()
    return server


def _read_request(handler: BaseHTTPRequestHandler, prefix: str) -> JournalEntry:
    """Parse a request into a journal entry, stripping the URL prefix; a path without it is marked with "!"."""
    raw = read_body(handler)
    parts = urlsplit(handler.path)
    has_prefix = parts.path == prefix or parts.path.startswith(prefix + "/")
    path = (parts.path.removeprefix(prefix) or "/") if has_prefix else "!" + parts.path
    headers = {name.lower(): value for name, value in handler.headers.items()}
    return JournalEntry(
        time.time(), handler.command, unquote(path), parse_qs(parts.query), headers, _parse_body(raw, headers), raw
    )


def _parse_body(raw: bytes, headers: Mapping[str, str]) -> Any:
    content_type = headers.get("content-type", "")
    if content_type.startswith("application/x-www-form-urlencoded"):
        return dict(parse_qsl(raw.decode()))
    try:
        return json.loads(raw) if raw else None
    except ValueError:
        return None


def _send_response(handler: BaseHTTPRequestHandler, entry: JournalEntry, response: FakeResponse) -> None:
    payload = response.encode_body()
    entry.status = response.status
    handler.send_response(response.status)
    for name, value in {"Content-Type": "application/json", **response.headers}.items():
        handler.send_header(name, value)
    handler.send_header("Content-Length", str(len(payload)))
    handler.end_headers()
    if handler.command != "HEAD":
        handler.wfile.write(payload)


def _send_truncated(handler: BaseHTTPRequestHandler, response: FakeResponse) -> None:
    """Send half of the announced body, then reset the connection."""
    payload = response.encode_body() or b"{}"
    handler.send_response(response.status)
    handler.send_header("Content-Type", "application/json")
    handler.send_header("Content-Length", str(len(payload) + 20))
    handler.end_headers()
    handler.wfile.write(payload[: len(payload) // 2])
    handler.wfile.flush()
    _reset_connection(handler)


def _reset_connection(handler: BaseHTTPRequestHandler) -> None:
    """Close with a TCP reset instead of a normal shutdown."""
    handler.close_connection = True
    handler.connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    handler.connection.close()
