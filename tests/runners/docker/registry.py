"""A pull-only image registry on the loopback interface of the test engine."""

from __future__ import annotations

import gzip
import hashlib
import json
import platform
import socket
from datetime import UTC, datetime
from http.server import BaseHTTPRequestHandler

from tests.runners.docker.host import ENTRYPOINT, build_layer
from tests.support.servers import LocalThreadingHTTPServer

MANIFEST_TYPE = "application/vnd.docker.distribution.manifest.v2+json"
INDEX_TYPE = "application/vnd.docker.distribution.manifest.list.v2+json"
ARCHITECTURE = {"x86_64": "amd64", "aarch64": "arm64"}.get(platform.machine())
TLS_HANDSHAKE = b"\x16"
TLS_HEADER_BYTES = 5  # a record's type, version and length


class Registry(LocalThreadingHTTPServer):
    """Serves one repository. `objects` holds its manifests and blobs by digest or tag."""

    def __init__(self, listener: socket.socket) -> None:
        super().__init__(listener.getsockname(), RegistryHandler, bind_and_activate=False)
        self.socket.close()
        self.socket = listener
        self.repository = f"127.0.0.1:{listener.getsockname()[1]}/shop"
        self.objects: dict[str, bytes] = {"v2": b"{}"}

    def push(self, tag: str, version: str) -> None:
        """Publish an image whose OCI label has the version."""
        layer = build_layer(version)
        config = {
            "architecture": ARCHITECTURE,
            "os": "linux",
            "created": datetime.now(UTC).isoformat(),
            "config": {"Entrypoint": ENTRYPOINT, "Labels": {"org.opencontainers.image.version": version}},
            "rootfs": {"type": "layers", "diff_ids": [compute_digest(layer)]},
        }
        manifest = {
            "schemaVersion": 2,
            "mediaType": MANIFEST_TYPE,
            "config": self._store("application/vnd.docker.container.image.v1+json", json.dumps(config).encode()),
            "layers": [self._store("application/vnd.docker.image.rootfs.diff.tar.gzip", gzip.compress(layer, 1))],
        }
        self.objects[tag] = json.dumps(manifest).encode()
        self._store(MANIFEST_TYPE, self.objects[tag])

    def push_index(self, tag: str, version: str) -> tuple[str, str]:
        """Publish a multi-platform image. Return the digests of its index and of this machine's platform."""
        manifests = []
        for architecture in (ARCHITECTURE, "s390x"):
            self.push(tag, version)
            descriptor = self._store(MANIFEST_TYPE, self.objects[tag])
            manifests.append(descriptor | {"platform": {"architecture": architecture, "os": "linux"}})
        self.objects[tag] = json.dumps({"schemaVersion": 2, "mediaType": INDEX_TYPE, "manifests": manifests}).encode()
        return self._store(INDEX_TYPE, self.objects[tag])["digest"], manifests[0]["digest"]

    def _store(self, media_type: str, content: bytes) -> dict[str, object]:
        self.objects[compute_digest(content)] = content
        return {"mediaType": media_type, "size": len(content), "digest": compute_digest(content)}


class RegistryHandler(BaseHTTPRequestHandler):
    """Responds with the object that the last path segment names."""

    def handle(self) -> None:
        # The engine tries TLS first. With the containerd store, it falls back to HTTP only after a status line.
        if self.request.recv(1, socket.MSG_PEEK) == TLS_HANDSHAKE:
            header = self.rfile.read(TLS_HEADER_BYTES)
            self.rfile.read(int.from_bytes(header[-2:]))  # closing with unread data would reset the connection
            self.wfile.write(b"HTTP/1.0 400 Bad Request\r\n\r\n")
        else:
            super().handle()

    def do_GET(self) -> None:
        content = self.server.objects.get(self.path.rstrip("/").rpartition("/")[2], b"")
        self.send_response(200 if content else 404)
        self.send_header("Content-Type", INDEX_TYPE if INDEX_TYPE.encode() in content else MANIFEST_TYPE)
        self.send_header("Content-Length", str(len(content)))
        self.send_header("Docker-Content-Digest", compute_digest(content))
        self.end_headers()
        if self.command == "GET":
            self.wfile.write(content)

    def do_HEAD(self) -> None:
        self.do_GET()


def compute_digest(content: bytes) -> str:
    return f"sha256:{hashlib.sha256(content).hexdigest()}"
