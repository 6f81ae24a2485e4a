"""An HTTP server that records request arrival times and responds after a delay."""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler

from tests.support.servers import LocalThreadingHTTPServer, read_body


class RecordingServer(LocalThreadingHTTPServer):
    """Responds to every POST after `seconds`; `arrivals` holds Unix timestamps."""

    daemon_threads = True
    request_queue_size = 128

    def __init__(self, seconds: float) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.seconds = seconds
        self.arrivals: list[float] = []

    @property
    def address(self) -> str:
        """The server's base URL."""
        return f"http://127.0.0.1:{self.server_port}"


class _Handler(BaseHTTPRequestHandler):
    server: RecordingServer
    protocol_version = "HTTP/1.1"

    def do_POST(self) -> None:
        self.server.arrivals.append(time.time())
        read_body(self)
        time.sleep(self.server.seconds)  # simulated processing time
        self.send_response(200)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, format: str, *args: object) -> None:
        """Suppress request logging."""


@contextmanager
def recording_server(seconds: float) -> Iterator[RecordingServer]:
    """Run a RecordingServer for the duration of the block."""
    with RecordingServer(seconds) as server:
        threading.Thread(target=server.serve_forever, args=[0.05], daemon=True).start()
        yield server
        server.shutdown()
