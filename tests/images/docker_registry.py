"""The reference registry (Debian's `docker-registry`) on loopback, with each kind of authentication."""

from __future__ import annotations

import base64
import hashlib
import json
import socket
import subprocess
import time
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import parse_qs, urlsplit

import httpx
import jwt
from cryptography import x509
from cryptography.hazmat.primitives import serialization

from tests.adapters.support.raw import RawServer, respond_with
from tests.free_ports import find_free_port

USERNAME = "portal"
PASSWORD = "pull-password-0123"
PASSWORD_HASH = "$2b$04$eRStZzyZWh52aT4TmzZgTuUxD3PSvtQfaUlmQFTnoMvOoXmOsq3xW"
BASIC_AUTHORISATION = "Basic " + base64.b64encode(f"{USERNAME}:{PASSWORD}".encode()).decode()
OCI_MANIFEST = "application/vnd.oci.image.manifest.v1+json"
OCI_INDEX = "application/vnd.oci.image.index.v1+json"
DOCKER_MANIFEST = "application/vnd.docker.distribution.manifest.v2+json"
DOCKER_LIST = "application/vnd.docker.distribution.manifest.list.v2+json"
CONFIG_TYPES = {
    OCI_MANIFEST: "application/vnd.oci.image.config.v1+json",
    DOCKER_MANIFEST: "application/vnd.docker.container.image.v1+json",
}
START_SECONDS = 30


@dataclass(frozen=True)
class Descriptor:
    media_type: str
    digest: str
    size: int

    def as_json(self):
        return {"mediaType": self.media_type, "digest": self.digest, "size": self.size}


@dataclass(frozen=True)
class Registry:
    """A running registry. Its methods send no credentials, so use them on one without authentication."""

    host: str

    @property
    def url(self):
        return f"http://{self.host}"

    def push(self, repository, tag="", media_type=OCI_MANIFEST, build=""):
        """Push an image. The same `build`, which defaults to the tag, gives the same digest."""
        config = self._push_blob(repository, json.dumps({"build": build or tag}).encode(), CONFIG_TYPES[media_type])
        return self._push_manifest(repository, tag, media_type, config=config.as_json(), layers=[])

    def push_index(self, repository, tag, children_by_platform, media_type=OCI_INDEX):
        entries = []
        for platform, child in children_by_platform.items():
            os_name, architecture = platform.split("/")
            entries.append({**child.as_json(), "platform": {"os": os_name, "architecture": architecture}})
        return self._push_manifest(repository, tag, media_type, manifests=entries)

    def delete(self, repository, manifest):
        self._send("DELETE", f"{self.url}/v2/{repository}/manifests/{manifest.digest}")

    def _push_blob(self, repository, content, media_type):
        blob = describe(content, media_type)
        location = self._send("POST", f"{self.url}/v2/{repository}/blobs/uploads/").headers["location"]
        self._send("PUT", f"{location}&digest={blob.digest}", content=content)
        return blob

    def _push_manifest(self, repository, tag, media_type, **fields):
        content = json.dumps({"schemaVersion": 2, "mediaType": media_type, **fields}).encode()
        manifest = describe(content, media_type)
        url = f"{self.url}/v2/{repository}/manifests/{tag or manifest.digest}"
        self._send("PUT", url, content=content, headers={"Content-Type": media_type})
        return manifest

    def _send(self, method, url, **kwargs):
        response = httpx.request(method, url, trust_env=False, verify=False, timeout=30, **kwargs)  # skips loading CAs
        assert response.is_success, response.text
        return response


class TokenService(RawServer):
    """Issues pull tokens. Without the password, they cover only repositories under `public/`."""

    def __init__(self, certificate_path: Path):
        pem = certificate_path.read_bytes()
        self.key = serialization.load_pem_private_key(pem, None)
        self.certificate = x509.load_pem_x509_certificate(pem)
        super().__init__(self.issue_token)

    def issue_token(self, request, connection):
        authorisation = request.headers.get("authorization")
        if authorisation not in (None, BASIC_AUTHORISATION):
            respond_with(401, {"details": "incorrect password"})(request, connection)
            return
        query = parse_qs(urlsplit(request.target).query)
        repositories = [scope.split(":")[1] for scope in query.get("scope", [])]
        allowed = [name for name in repositories if authorisation or name.startswith("public/")]
        now = int(time.time())
        claims = {
            "iss": "tests",
            "aud": query["service"][0],
            "nbf": now - 60,
            "exp": now + 300,
            "jti": uuid.uuid4().hex,
            "access": [{"type": "repository", "name": name, "actions": ["pull"]} for name in allowed],
        }
        chain = [base64.b64encode(self.certificate.public_bytes(serialization.Encoding.DER)).decode()]
        token = jwt.encode(claims, self.key, algorithm="ES256", headers={"x5c": chain})
        respond_with(200, {"token": token})(request, connection)


def describe(content, media_type):
    return Descriptor(media_type, f"sha256:{hashlib.sha256(content).hexdigest()}", len(content))


@contextmanager
def run_registry(storage: Path, auth=None, tls=None) -> Iterator[Registry]:
    """Serve the storage directory, which several registries may share."""
    port = find_free_port()
    config = {
        "version": "0.1",
        "log": {"level": "error", "accesslog": {"disabled": True}},
        "storage": {"filesystem": {"rootdirectory": str(storage)}, "delete": {"enabled": True}},
        "http": {"addr": f"127.0.0.1:{port}", "secret": "tests", **({"tls": tls} if tls else {})},
        **({"auth": auth} if auth else {}),
    }
    config_path = storage.parent / f"registry-{port}.yml"
    config_path.write_text(json.dumps(config))
    log_path = config_path.with_suffix(".log")
    with log_path.open("w") as log:
        process = subprocess.Popen(["docker-registry", "serve", str(config_path)], stdout=log, stderr=log)
    try:
        deadline = time.monotonic() + START_SECONDS
        while not is_listening(port):
            assert process.poll() is None, log_path.read_text()
            assert time.monotonic() < deadline, "The registry did not start."
            time.sleep(0.02)
        yield Registry(f"127.0.0.1:{port}")
    finally:
        process.kill()
        process.wait()


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0
