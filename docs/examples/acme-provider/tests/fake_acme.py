"""A fake Acme Cloud API on the loopback interface, with one app called "shop"."""

import json
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer

SCOPES_BY_TOKEN = {"deploy-token": ["read", "deploy"], "read-token": ["read"]}
RELEASES = [
    {"id": "rel-2", "version": "2.0.0", "created_at": "2026-03-02T09:00:00+00:00"},
    {"id": "rel-1", "version": "1.0.0", "created_at": "2026-03-01T09:00:00+00:00"},
]


class FakeAcme(HTTPServer):
    live = "rel-2"
    write_count = 0
    drop_write_responses = False

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self.server_port}"


class Handler(BaseHTTPRequestHandler):
    server: FakeAcme

    def do_GET(self) -> None:
        if self.path == "/version":  # the app's own public endpoint
            self.respond(200, {"release": self.server.live})
        elif not self.get_scopes():
            self.respond(401, {"error": "Invalid token"})
        elif self.path != "/v1/apps/shop":
            self.respond(404, {"error": "App not found"})
        else:
            self.respond(200, {"live": self.server.live, "releases": RELEASES, "token_scopes": self.get_scopes()})

    def do_PUT(self) -> None:
        self.server.write_count += 1
        release_id = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["release"]
        if "deploy" not in self.get_scopes():
            self.respond(403, {"error": "Missing scope: deploy"})
        elif self.path != "/v1/apps/shop/live" or release_id not in [release["id"] for release in RELEASES]:
            self.respond(404, {"error": "Release not found"})
        else:
            self.server.live = release_id
            if not self.server.drop_write_responses:
                self.respond(200, {"live": release_id})

    def get_scopes(self) -> list[str]:
        return SCOPES_BY_TOKEN.get(self.headers.get("Authorization", "").removeprefix("Bearer "), [])

    def respond(self, status: int, payload: object) -> None:
        body = json.dumps(payload).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


@contextmanager
def run_server() -> Iterator[FakeAcme]:
    with FakeAcme(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.01}, daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()
