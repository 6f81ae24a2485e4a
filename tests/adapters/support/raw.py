"""A server that sends exact bytes, for transport-level faults that the simulators cannot produce."""

from __future__ import annotations

import contextlib
import json
import socket
import struct
import threading
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

Responder = Callable[["RawRequest", socket.socket], None]


@dataclass(frozen=True)
class RawRequest:
    """A received request. Header names are lower case."""

    method: str
    target: str
    headers: dict[str, str]
    body: bytes

    def json(self) -> Any:
        """Return the parsed body."""
        return json.loads(self.body)


class RawServer:
    """Listens on a free port of 127.0.0.1; `respond` gets every request and the socket to write to."""

    def __init__(self, respond: Responder) -> None:
        self.respond = respond
        self.wrap: Callable[[socket.socket], socket.socket] = lambda connection: connection
        self.requests: list[RawRequest] = []
        self.released = threading.Event()
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        threading.Thread(target=self._accept, daemon=True).start()

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self.port}"

    def close(self) -> None:
        """Stop listening and release hanging responses."""
        self.released.set()
        self.listener.close()

    def _accept(self) -> None:
        while True:
            try:
                connection, _ = self.listener.accept()
            except OSError:
                return
            threading.Thread(target=self._serve, args=(connection,), daemon=True).start()

    def _serve(self, connection: socket.socket) -> None:
        with contextlib.suppress(OSError), self.wrap(connection) as connection:
            while request := self._read_request(connection):
                self.requests.append(request)
                self.respond(request, connection)

    def _read_request(self, connection: socket.socket) -> RawRequest | None:
        """Read one HTTP request; return None if the client closes the connection or starts a TLS handshake."""
        buffer = b""
        while b"\r\n\r\n" not in buffer:
            if not (chunk := connection.recv(65536)):
                return None
            buffer += chunk
            if buffer.startswith(b"\x16"):
                return None  # TLS handshake; this server is plain text
        head, _, body = buffer.partition(b"\r\n\r\n")
        request_line, *lines = head.decode().split("\r\n")
        headers = {name.lower(): value.strip() for name, _, value in (line.partition(":") for line in lines)}
        while len(body) < int(headers.get("content-length", 0)):
            if not (chunk := connection.recv(65536)):
                return None
            body += chunk
        method, target, _ = request_line.split(" ")
        return RawRequest(method, target, headers, body)


def respond_with(status: int = 200, body: Any = b"", headers: dict[str, str] | None = None) -> Responder:
    """Return a responder that sends a complete response. A non-bytes `body` is sent as JSON."""
    content = body if isinstance(body, bytes) else json.dumps(body).encode()
    content_type = {} if isinstance(body, bytes) else {"Content-Type": "application/json"}
    all_headers = {"Content-Length": str(len(content)), **content_type, **(headers or {})}
    head = "".join(f"{name}: {value}\r\n" for name, value in all_headers.items())

    def respond(request: RawRequest, connection: socket.socket) -> None:
        connection.sendall(f"HTTP/1.1 {status} Whatever\r\n{head}\r\n".encode() + content)

    return respond


def respond_in_sequence(*responders: Responder) -> Responder:
    """Return a responder that uses each of `responders` once and the last one from then on."""
    remaining = list(responders)

    def respond(request: RawRequest, connection: socket.socket) -> None:
        (remaining.pop(0) if len(remaining) > 1 else remaining[0])(request, connection)

    return respond


def respond_by_route(routes: dict[str, Responder]) -> Responder:
    """Return a responder that routes by "METHOD /path", ignoring the query. Other requests get a JSON 404."""

    def respond(request: RawRequest, connection: socket.socket) -> None:
        key = f"{request.method} {request.target.partition('?')[0]}"
        routes.get(key, respond_with(404, {"error": {"code": "not_found"}}))(request, connection)

    return respond


def respond_with_bytes(data: bytes) -> Responder:
    """Return a responder that sends `data` and closes the connection."""

    def respond(request: RawRequest, connection: socket.socket) -> None:
        connection.sendall(data)
        connection.close()

    return respond


def reset_connection(request: RawRequest, connection: socket.socket) -> None:
    """Close the connection with a TCP reset."""
    # SO_LINGER on with a zero timeout makes close() send RST.
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    connection.close()


def respond_then_hang(server_released: threading.Event, initial_bytes: bytes = b"") -> Responder:
    """Return a responder that sends `initial_bytes` and then hangs until the server is closed."""

    def respond(request: RawRequest, connection: socket.socket) -> None:
        connection.sendall(initial_bytes)
        server_released.wait(30)

    return respond
