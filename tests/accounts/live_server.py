"""A web server in a thread, on the test's database, and a client that listens to its event streams."""

from __future__ import annotations

import asyncio
import contextlib
import socket
import threading
import time
from collections.abc import Iterator
from http.client import HTTPConnection, HTTPException

import uvicorn

from apps.portal.http.request_handling import ThreadPoolHandler
from apps.timeline.live import hub


class StreamListener:
    """Reads an event stream in a thread until the server closes it."""

    def __init__(self, port: int, path: str, headers: dict[str, str]) -> None:
        self.connection = HTTPConnection("127.0.0.1", port, timeout=30)
        self.connection.request("GET", path, headers={"Host": "testserver", **headers})
        self.response = self.connection.getresponse()
        assert self.response.status == 200, self.response.read()
        assert self.response.headers["Content-Type"].startswith("text/event-stream")
        self.started, self.closed = threading.Event(), threading.Event()
        self.thread = threading.Thread(target=self._read, daemon=True)
        self.thread.start()
        assert self.started.wait(10)

    def _read(self) -> None:
        with contextlib.suppress(HTTPException, OSError):
            while self.response.readline():
                self.started.set()
        self.closed.set()

    def wait_until_closed(self, timeout: float = 10) -> float:
        """Wait until the server closes the stream, and return the elapsed seconds."""
        started_at = time.monotonic()
        assert self.closed.wait(timeout), f"the stream was still open after {timeout} s"
        return time.monotonic() - started_at

    def close(self) -> None:
        """Disconnect and wait for the reader thread."""
        if self.connection.sock is not None:
            with contextlib.suppress(OSError):
                self.connection.sock.shutdown(socket.SHUT_RDWR)
        self.thread.join(10)
        self.connection.close()


@contextlib.contextmanager
def run_server(port: int = 0) -> Iterator[int]:
    """Serve the pages and the API, and yield the port."""
    server_socket = socket.create_server(("127.0.0.1", port))
    config = uvicorn.Config(ThreadPoolHandler(), log_level="error", lifespan="off", timeout_graceful_shutdown=1)
    server = uvicorn.Server(config)

    async def serve() -> None:
        await server.serve(sockets=[server_socket])
        for task in hub.get_hub().tasks:
            task.cancel()

    thread = threading.Thread(target=lambda: asyncio.run(serve()), daemon=True)
    thread.start()
    while not server.started:
        assert thread.is_alive()
        time.sleep(0.01)
    try:
        yield int(server_socket.getsockname()[1])
    finally:
        server.should_exit = True
        thread.join(15)
        server_socket.close()
