"""A web server on loopback, and the configuration of a script target that it belongs to."""

from __future__ import annotations

import ssl
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from email.message import Message
from http.server import BaseHTTPRequestHandler
from pathlib import Path

from tests.support.servers import LocalThreadingHTTPServer


class PrivateSite(LocalThreadingHTTPServer):
    """Serves the release named in `current_path`. Requests wait while `is_responsive` is clear.

    `redirects` maps paths to locations. If `cookie` is set, a redirect sets it, and a request that has it is served.
    """

    request_queue_size = 64

    def __init__(self, directory: Path) -> None:
        super().__init__(("127.0.0.1", 0), SiteHandler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.paths: list[str] = []
        self.request_headers: list[Message] = []
        self.status = 200
        self.responses: dict[str, tuple[int, dict[str, str]]] = {}  # the status and headers of particular paths
        self.redirects = {"/shop/redirect": "/admin"}
        self.cookie = ""
        self.body = b"ok"
        self.is_responsive = threading.Event()
        self.is_responsive.set()
        self.current_path = directory / "current"
        self.list_path = directory / "releases"
        self.list_path.touch()
        self.switch_path = directory / "switch"
        self.switch_path.write_text(f'#!/bin/sh\necho "$1" > {self.current_path}\n')
        self.switch_path.chmod(0o700)
        self.deploy("v1")

    def render(self, headers: Message) -> bytes:
        return self.body

    def deploy(self, version: str) -> None:
        self.list_path.write_text(f"{version}\n{self.list_path.read_text()}")
        self.current_path.write_text(version)

    def build_config(self) -> str:
        return f"""
            [script.shop]
            url = "{self.url}"
            list = ["/bin/cat", "{self.list_path}"]
            current = ["/bin/cat", "{self.current_path}"]
            rollback = ["{self.switch_path}", "{{release}}"]
        """


class SiteHandler(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.server.paths.append(self.path)
        self.server.request_headers.append(self.headers)
        self.server.is_responsive.wait()
        body = b"x" * 3_000_000 if self.path.endswith("/large") else self.server.render(self.headers)
        has_cookie = self.server.cookie in self.headers.get("Cookie", "").split("; ") and self.server.cookie
        if self.path in self.server.redirects and not has_cookie:
            self.send_response(302)
            self.send_header("Location", self.server.redirects[self.path])
            if self.server.cookie:
                self.send_header("Set-Cookie", "theme=dark; Expires=Wed, 21 Oct 2099 07:28:00 GMT")
                self.send_header("Set-Cookie", f"{self.server.cookie}; Path=/; HttpOnly")
        else:
            status, headers = self.server.responses.get(self.path, (self.server.status, {}))
            self.send_response(status)
            for name, value in headers.items():
                self.send_header(name, value)
        self.send_header("X-Version", self.server.current_path.read_text().strip())
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_POST(self) -> None:
        self.do_GET()

    def log_message(self, *args: object) -> None:
        """Keep the test output quiet."""


@contextmanager
def serve_site(directory: Path, certificate: Path | None = None) -> Iterator[PrivateSite]:
    with PrivateSite(directory) as site:
        if certificate:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(certificate)
            site.socket = context.wrap_socket(site.socket, server_side=True)
            site.url = site.url.replace("http:", "https:")
        threading.Thread(target=site.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield site
        finally:
            site.is_responsive.set()
            site.shutdown()
