"""Serves a build and its API on loopback: `python server.py PORT DIRECTORY TRAIT`. It needs no packages."""

from __future__ import annotations

import mimetypes
import sys
from enum import StrEnum
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import urlsplit

PASSWORD, TOKEN = "test password", "test-token"


class Trait(StrEnum):
    """How a release differs from the baseline. Every release has new bundle names."""

    NEW_BUNDLES = "new-bundles"
    NEW_TITLE = "new-title"
    VENDOR_CHUNK = "vendor-chunk"
    REJECTS_HEAD = "rejects-head"
    MISSING_BUNDLE = "missing-bundle"
    HTML_FOR_SCRIPT = "html-for-script"
    MISSING_STYLESHEET = "missing-stylesheet"
    SCRIPT_THROWS = "script-throws"
    BROKEN_API = "broken-api"
    BROKEN_SIGN_IN = "broken-sign-in"


LOST_SUFFIXES = {Trait.MISSING_BUNDLE: ".js", Trait.HTML_FOR_SCRIPT: ".js", Trait.MISSING_STYLESHEET: ".css"}


class ShopServer(ThreadingHTTPServer):
    request_queue_size = 128

    def __init__(self, port: int, directory: Path, trait: Trait) -> None:
        super().__init__(("127.0.0.1", port), ShopHandler)
        self.trait = trait
        self.shell = (directory / "index.html").read_bytes()
        self.assets = {
            f"/assets/{path.name}": path.read_bytes()
            for path in (directory / "assets").iterdir()
            if path.suffix != LOST_SUFFIXES.get(trait)
        }


class ShopHandler(BaseHTTPRequestHandler):
    server: ShopServer
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self) -> None:
        path = urlsplit(self.path).path
        if path == "/api/orders":
            self._serve_api(b"[1, 2]", Trait.BROKEN_API, is_allowed=self.headers["Authorization"] == f"Bearer {TOKEN}")
        elif path in self.server.assets:
            self._respond(200, self.server.assets[path], mimetypes.guess_type(path)[0])
        elif path.startswith("/assets/") and self.server.trait is not Trait.HTML_FOR_SCRIPT:
            self._respond(404)
        else:
            self._respond(200, self.server.shell, "text/html")

    def do_HEAD(self) -> None:
        if self.server.trait is Trait.REJECTS_HEAD:
            self._respond(501)
        else:
            self.do_GET()

    def do_POST(self) -> None:
        password = self.rfile.read(int(self.headers["Content-Length"])).decode()
        self._serve_api(f'{{"token": "{TOKEN}"}}'.encode(), Trait.BROKEN_SIGN_IN, is_allowed=password == PASSWORD)

    def _serve_api(self, body: bytes, broken_by: Trait, *, is_allowed: bool) -> None:
        if not is_allowed:
            self._respond(401)
        elif self.server.trait is broken_by:
            self._respond(500)
        else:
            self._respond(200, body, "application/json")

    def _respond(self, status: int, body: bytes = b"", content_type: str = "text/plain") -> None:
        self.send_response_only(status)
        self.send_header("Content-Type", content_type)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)


if __name__ == "__main__":
    ShopServer(int(sys.argv[1]), Path(sys.argv[2]), Trait(sys.argv[3])).serve_forever()
