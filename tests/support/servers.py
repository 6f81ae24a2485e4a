"""Base classes for the servers that tests start, whose clients may time out or be killed at any moment."""

from __future__ import annotations

import socketserver
import ssl
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer, ThreadingHTTPServer
from typing import Any

# Not ConnectionError, which includes a refusal of a connection that the handler itself opens.
DISCONNECT_ERRORS = (
    BrokenPipeError,
    ConnectionAbortedError,
    ConnectionResetError,
    ssl.SSLEOFError,
    ssl.SSLZeroReturnError,
)


class IgnoreDisconnectsMixin(socketserver.BaseServer):
    """Prints a traceback for every error in a handler, except a disconnect."""

    def handle_error(self, request: Any, client_address: Any) -> None:
        if not isinstance(sys.exception(), DISCONNECT_ERRORS):
            super().handle_error(request, client_address)


class LocalHTTPServer(IgnoreDisconnectsMixin, HTTPServer):
    """Handles one request at a time."""


class LocalThreadingHTTPServer(IgnoreDisconnectsMixin, ThreadingHTTPServer):
    """Handles each connection in its own thread."""


def read_body(handler: BaseHTTPRequestHandler) -> bytes:
    """Return the request body. Raises ConnectionAbortedError if the client disconnects before sending all of it."""
    length = int(handler.headers.get("Content-Length") or 0)
    body = handler.rfile.read(length)
    if len(body) < length:
        raise ConnectionAbortedError(f"The client sent {len(body)} of {length} bytes.")
    return body
