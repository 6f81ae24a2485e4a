"""A load balancer between one runner and the web processes, which can hold a job at any point of the protocol."""

from __future__ import annotations

import contextlib
import itertools
import json
import socket
import threading
import time
from collections.abc import Iterable
from enum import StrEnum
from http.client import HTTPConnection, HTTPException
from http.server import BaseHTTPRequestHandler
from typing import Any

from tests.support.servers import LocalThreadingHTTPServer, read_body

UPSTREAM_TIMEOUT_SECONDS = 40.0
Response = tuple[int, str, bytes]  # status, content type and body


class Point(StrEnum):
    """Where a job is held while a fault is injected."""

    QUEUED = "queued"  # the poll response with the job is in transit
    CLAIMED = "claimed"  # the runner has journalled its claim, and the start request is in transit
    GRANTED = "granted"  # the grant is in transit
    RUNNING = "running"  # the script is running
    FINISHED = "finished"  # the result is in transit
    RESULT_SENT = "result sent"  # the portal has stored the result, and its acknowledgement is in transit


class RunnerProxy(LocalThreadingHTTPServer):
    """Holds the first message at `point` until `released` is set. Requests alternate between the upstream ports."""

    def __init__(self, upstream_ports: Iterable[int], point: Point) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.point, self.reached, self.released = point, threading.Event(), threading.Event()
        self.jobs: dict[str, dict[str, str]] = {}  # the signed mutating jobs, by ID
        self.grant_request_times: list[float] = []  # when each start request that was granted was forwarded
        self.forges_grants = False
        self._ports = itertools.cycle(upstream_ports)
        self._paths_by_client: dict[socket.socket, str] = {}
        self._injected_jobs: list[dict[str, str]] = []
        self._offline_until = 0.0
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def close(self) -> None:
        """Drop all connections and stop listening."""
        self.cut()
        self.released.set()
        self.shutdown()
        self.server_close()

    def cut(self, seconds: float = 0.0, path_suffix: str = "") -> None:
        """Drop the open connections with any held message, and refuse new ones for `seconds`."""
        self._offline_until = time.monotonic() + seconds
        for client, path in list(self._paths_by_client.items()):
            if path.endswith(path_suffix):
                self._paths_by_client.pop(client, None)
                with contextlib.suppress(OSError):  # already closed
                    client.shutdown(socket.SHUT_RDWR)

    def inject_jobs(self, jobs: list[dict[str, str]]) -> None:
        """Interrupt the runner's long poll, and respond to its next one with these jobs."""
        self._injected_jobs = jobs
        self.cut(path_suffix="/poll")

    def relay(self, client: socket.socket, path: str, headers: dict[str, str], body: bytes) -> Response | None:
        """Return the response to a request, or None to drop the connection."""
        if time.monotonic() < self._offline_until:
            return None
        self._paths_by_client[client] = path
        *_, job_id, endpoint = path.split("/")
        if endpoint == "poll" and self._injected_jobs:
            jobs, self._injected_jobs = self._injected_jobs, []
            return 200, "application/json", json.dumps({"jobs": jobs}).encode()
        if endpoint == "start" and self.forges_grants:
            return 200, "application/json", b'{"granted": true}'
        if job_id in self.jobs:
            self._hold({"start": Point.CLAIMED, "result": Point.FINISHED}.get(endpoint))
        if client not in self._paths_by_client:
            return None
        forwarded_at, response = time.time(), self._forward(path, headers, body)
        if response and response[0] == 200 and response[2].strip():
            self._inspect_response(endpoint, job_id, json.loads(response[2]), forwarded_at)
        return response

    def shutdown_request(self, request: Any) -> None:
        self._paths_by_client.pop(request, None)
        super().shutdown_request(request)

    def _inspect_response(self, endpoint: str, job_id: str, document: dict[str, Any], forwarded_at: float) -> None:
        for message in document.get("jobs", ()):
            envelope = json.loads(message["payload"])
            if not envelope["job"]["read_only"]:
                self.jobs[envelope["id"]] = message
                self._hold(Point.QUEUED)
        if document.get("granted"):
            self.grant_request_times.append(forwarded_at)
            self._hold(Point.GRANTED)
        if endpoint == "result" and job_id in self.jobs:
            self._hold(Point.RESULT_SENT)

    def _hold(self, point: Point | None) -> None:
        if point is self.point and not self.reached.is_set():
            self.reached.set()
            self.released.wait()

    def _forward(self, path: str, headers: dict[str, str], body: bytes) -> Response | None:
        upstream = HTTPConnection("127.0.0.1", next(self._ports), timeout=UPSTREAM_TIMEOUT_SECONDS)
        with contextlib.closing(upstream):
            try:
                upstream.request("POST", path, body, headers)
                response = upstream.getresponse()
                return response.status, response.getheader("Content-Type", ""), response.read()
            except OSError, HTTPException:
                return None


class _Handler(BaseHTTPRequestHandler):
    server: RunnerProxy

    def do_POST(self) -> None:
        body = read_body(self)
        if response := self.server.relay(self.connection, self.path, dict(self.headers), body):
            status, content_type, content = response
            self.send_response(status)
            self.send_header("Content-Type", content_type)
            self.send_header("Content-Length", str(len(content)))
            self.end_headers()
            self.wfile.write(content)

    def log_message(self, *_: Any) -> None:
        """Log nothing."""
