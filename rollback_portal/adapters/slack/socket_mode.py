"""Socket Mode: an outbound WebSocket to Slack, for installations that Slack cannot reach.

slack_sdk handles the protocol over a socket opened through our SSRF guard; the library never connects by itself. An
envelope is acknowledged only after it has been handled, so Slack redelivers it after a crash.

Sources: slackapi/python-slack-sdk `slack_sdk/socket_mode`, docs.slack.dev/apis/events-api/using-socket-mode.
"""

from __future__ import annotations

import base64
import hashlib
import json
import logging
import secrets
import socket
import threading
from http.client import HTTPException, parse_headers
from urllib.parse import urlsplit

from slack_sdk.socket_mode.builtin.connection import Connection, ConnectionState
from slack_sdk.socket_mode.request import SocketModeRequest
from slack_sdk.socket_mode.response import SocketModeResponse

from rollback_portal.adapters.slack.client import format_error, parse_body
from rollback_portal.adapters.slack.webhooks import SLASH_COMMAND
from rollback_portal.sdk.api_client import AccessDeniedError, ApiClient, require_credential
from rollback_portal.sdk.capabilities.inbound_events import DeliveryHandler, ShouldContinue
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError
from rollback_portal.sdk.network.sockets import open_websocket_socket

API = ApiClient(
    "Slack",
    "https://slack.com",
    lambda access: {"Authorization": f"Bearer {require_credential(access, 'app_token', 'Slack')}"},
)
PING_SECONDS = 5.0
BUFFER_BYTES = 65_536
WEBSOCKET_GUID = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"  # RFC 6455, section 1.3
ENVELOPE_TYPES = ("interactive", "slash_commands", "events_api")
logger = logging.getLogger(__name__)


def listen(access: ConnectionConfig, handle_delivery: DeliveryHandler, should_continue: ShouldContinue) -> None:
    """Run one connection until it closes, Slack requests a reconnect or `should_continue` returns False.

    Raises ProviderError if the connection fails.
    """
    connection = _GuardedConnection(_request_socket_url(access), handle_delivery)
    connection.connect()
    watchdog = threading.Thread(
        target=_run_watchdog, args=(connection, should_continue), daemon=True, name="slack-line"
    )
    watchdog.start()
    try:
        connection.run_until_completion(connection.read_state)
    finally:
        connection.stop()
        watchdog.join()
        connection.disconnect()
    if connection.failure_reason:
        raise ProviderError(f"The Socket Mode connection to Slack was lost: {connection.failure_reason}")


class _GuardedConnection(Connection):
    """A slack_sdk connection whose socket is opened through the SSRF guard."""

    def __init__(self, url: str, handle_delivery: DeliveryHandler) -> None:
        super().__init__(
            url,
            logger,
            ping_interval=PING_SECONDS,
            receive_buffer_size=BUFFER_BYTES,
            on_message_listener=self._on_message,
            on_error_listener=self._on_error,
        )
        self.read_state = ConnectionState()
        self.stopped = threading.Event()
        self.failure_reason = ""
        self._handle_delivery = handle_delivery

    def connect(self) -> None:
        """Open the socket and perform the WebSocket handshake. Raises ProviderError."""
        parts = urlsplit(self.url)
        key = base64.b64encode(secrets.token_bytes(16)).decode()
        sock = open_websocket_socket(self.url, "Slack")
        sock.settimeout(PING_SECONDS)
        request_lines = (
            f"GET {parts.path}?{parts.query} HTTP/1.1",
            f"Host: {parts.netloc}",
            "Upgrade: websocket",
            "Connection: Upgrade",
            f"Sec-WebSocket-Key: {key}",
            "Sec-WebSocket-Version: 13",
        )
        request = "\r\n".join(request_lines) + "\r\n\r\n"
        try:
            sock.sendall(request.encode("ascii"))
            status, accept_header = _read_handshake(sock)
        except (OSError, ValueError, HTTPException) as error:
            sock.close()
            raise ProviderError(f"Could not open a Socket Mode connection to Slack ({error}).") from None
        if status != 101 or accept_header != _compute_accept_header(key):
            sock.close()
            raise ProviderError(f"The Socket Mode handshake failed: Slack returned {status}.")
        self.sock = _RaiseOnEofSocket(sock)  # type: ignore[assignment]

    def stop(self) -> None:
        """Stop the read loop and unblock any pending read."""
        self.read_state.terminated = True
        self.stopped.set()
        if (sock := self.sock) is not None:
            sock.wake()  # type: ignore[attr-defined]

    def _on_message(self, text: str) -> None:
        """Handle an envelope, then acknowledge it. If handling raises, it is not acknowledged."""
        message = json.loads(text)
        if message.get("type") == "disconnect":
            self.read_state.terminated = True
            return
        envelope = SocketModeRequest.from_dict(message)
        if envelope is None or envelope.type not in ENVELOPE_TYPES:
            return
        body = json.dumps(_to_webhook_payload(envelope), ensure_ascii=False, separators=(",", ":"))
        reply = self._handle_delivery(body.encode())
        response_payload = json.loads(reply) if reply and envelope.accepts_response_payload else None
        acknowledgement = SocketModeResponse(envelope.envelope_id, response_payload)
        self.send(json.dumps(acknowledgement.to_dict()))

    def _on_error(self, error: Exception) -> None:
        if not self.stopped.is_set():
            self.failure_reason = self.failure_reason or f"{type(error).__name__}: {error}"
        self.read_state.terminated = True


class _RaiseOnEofSocket:
    """A socket wrapper that raises on EOF, because slack_sdk would otherwise keep reading."""

    def __init__(self, sock: socket.socket) -> None:
        self._sock = sock
        self.send = sock.sendall
        self.close = sock.close

    def recv(self, size: int) -> bytes:
        """Return the next bytes. Raises ConnectionResetError on EOF."""
        chunk = self._sock.recv(size)
        if not chunk:
            raise ConnectionResetError("connection closed by peer")
        return chunk

    def wake(self) -> None:
        """Unblock a pending `recv` by shutting the socket down. Does nothing if it is already closed."""
        try:
            self._sock.shutdown(socket.SHUT_RDWR)
        except OSError:
            return


def _read_handshake(sock: socket.socket) -> tuple[int, str]:
    """Return the status code and the Sec-WebSocket-Accept header of the handshake response."""
    # Unbuffered: Slack sends its first frame right after the headers, and those bytes must stay in the socket.
    with sock.makefile("rb", buffering=0) as stream:
        _http_version, status, *_reason = stream.readline(BUFFER_BYTES).split()
        status_code = int(status)
        headers = parse_headers(stream)
    return status_code, headers.get("Sec-WebSocket-Accept", "").strip()


def _compute_accept_header(key: str) -> str:
    digest = hashlib.sha1((key + WEBSOCKET_GUID).encode(), usedforsecurity=False).digest()
    return base64.b64encode(digest).decode()


def _run_watchdog(connection: _GuardedConnection, should_continue: ShouldContinue) -> None:
    """Ping the connection, and stop it when `should_continue` returns False or it stops responding."""
    check_interval = PING_SECONDS / 5  # check several times per ping, to notice a stop request promptly
    while not connection.stopped.wait(check_interval):
        if not should_continue():
            connection.stop()
            return
        connection.check_state()
        if not connection.is_active():
            connection.failure_reason = connection.failure_reason or "the connection stopped responding"
            connection.read_state.terminated = True  # ends the read loop
            return


def _to_webhook_payload(envelope: SocketModeRequest) -> dict[str, object]:
    """Return the envelope's payload in the form that it would have over HTTP."""
    return {**envelope.payload, "type": SLASH_COMMAND} if envelope.type == "slash_commands" else envelope.payload


def _request_socket_url(access: ConnectionConfig) -> str:
    """Ask Slack for a WebSocket URL. It must be encrypted unless the API's base URL is plain HTTP."""
    response = API.read(access, "/api/apps.connections.open", method="POST")
    body = parse_body(response) if response.ok else None
    if body is None:
        raise API.build_read_error(access, response, "The Socket Mode URL")
    if not body["ok"]:
        raise AccessDeniedError(format_error("the Socket Mode request (apps.connections.open)", body))
    url = str(body.get("url") or "")
    requires_tls = not access.base_url.startswith("http://")
    if requires_tls and not url.startswith("wss://"):
        raise ProviderError("Slack returned an unencrypted Socket Mode URL. The connection was not opened.")
    return url
