"""Convex's WebSocket sync protocol, which official clients use to wait for exports and imports."""

import base64
import json
import socket
import struct
from collections.abc import Iterator
from typing import Any
from urllib.parse import urlsplit

import pytest

from rollback_portal.simulators import Simulators

LATEST = "_system/cli/exports:getLatest"


class SyncClient:
    """A minimal WebSocket client that speaks the protocol of the `convex` npm package."""

    def __init__(self, url: str) -> None:
        url_parts = urlsplit(url)
        self.socket = socket.create_connection((url_parts.hostname or "", url_parts.port or 0), timeout=10)
        head = [f"GET {url_parts.path}/api/1.42.3/sync HTTP/1.1", f"Host: {url_parts.netloc}", "Upgrade: websocket"]
        head += [
            "Connection: Upgrade",
            "Sec-WebSocket-Version: 13",
            "Sec-WebSocket-Key: " + base64.b64encode(b"k" * 16).decode(),
        ]
        self.socket.sendall("\r\n".join([*head, "", ""]).encode())
        self.file = self.socket.makefile("rb")
        assert b"101" in self.file.readline()
        while self.file.readline().strip():
            pass
        self.state = {"querySet": 0, "ts": base64.b64encode(bytes(8)).decode(), "identity": 0}
        self.send(type="Connect", sessionId="s", connectionCount=0, lastCloseReason=None, clientTs=0)

    def send(self, **message: Any) -> None:
        """Send a JSON message as one WebSocket text frame (0x81), masked, with a 16-bit length (marker 126)."""
        text = json.dumps(message).encode()
        self.socket.sendall(struct.pack("!BBH4x", 0x81, 0x80 | 126, len(text)) + text)  # masked with zeros

    def receive(self) -> dict[str, Any]:
        """Return the next message. As the real client requires, each transition must start where the last ended."""
        length = self.file.read(2)[1]
        # A frame's second byte is its length; 126 means that a 16-bit length follows.
        if length == 126:
            (length,) = struct.unpack("!H", self.file.read(2))
        message: dict[str, Any] = json.loads(self.file.read(length))
        if message["type"] == "Transition":
            assert message["startVersion"] == self.state
            self.state = message["endVersion"]
        return message

    def authenticate(self, key: str) -> dict[str, Any]:
        self.send(type="Authenticate", tokenType="Admin", value=key, baseVersion=0)
        return self.receive()

    def subscribe(self, path: str, args: dict[str, Any] | None = None) -> Any:
        """Subscribe to a query and return the modifications in the first response, which hold its initial result."""
        version = int(self.state["querySet"])
        query = {"type": "Add", "queryId": version, "udfPath": path, "args": [args or {}]}
        self.send(type="ModifyQuerySet", baseVersion=version, newVersion=version + 1, modifications=[query])
        return self.receive()["modifications"]


@pytest.fixture
def deploy_key(simulators: Simulators) -> str:
    credential: str = simulators.describe()["convex"]["credentials"]["deploy_key"]
    return credential


@pytest.fixture
def sync_client(simulators: Simulators) -> Iterator[SyncClient]:
    client = SyncClient(simulators.get_root_url("convex"))
    yield client
    client.socket.close()


def test_deploy_key_reads_snapshots_and_mutation_is_journalled(
    simulators: Simulators, sync_client: SyncClient, deploy_key: str
) -> None:
    # The identity version goes from 0 to 1 once authentication succeeds.
    assert sync_client.authenticate(deploy_key)["endVersion"]["identity"] == 1
    (before,) = sync_client.subscribe(LATEST)
    assert before["value"]["state"] == "completed"
    sync_client.send(type="Mutation", requestId=1, udfPath="users:add", args=[{"name": "ada"}])
    response = sync_client.receive()
    assert (response["type"], response["success"]) == ("MutationResponse", True)
    assert sync_client.receive()["modifications"] == [], "no subscribed query has a new result"
    assert [effect["kind"] for effect in simulators.effects("convex")] == ["mutation"]


def test_query_result_changes_are_pushed(simulators: Simulators, sync_client: SyncClient) -> None:
    (initial,) = sync_client.subscribe("users:count")
    # The seed has five users.
    assert initial["value"] == 5
    simulators.run_action("convex", "write", organisation="derrimut", table="users", count=2)
    (update,) = sync_client.receive()["modifications"]
    assert (update["type"], update["value"]) == ("QueryUpdated", 7)
    simulators.run_action("convex", "break", organisation="derrimut", function="users:count")
    (failure,) = sync_client.receive()["modifications"]
    assert (failure["type"], failure["errorData"]) == ("QueryFailed", {"kind": "broken"})


def test_system_query_fails_without_key(sync_client: SyncClient) -> None:
    (failure,) = sync_client.subscribe(LATEST)
    assert failure["type"] == "QueryFailed"


def test_wrong_key_is_fatal_error(sync_client: SyncClient) -> None:
    assert sync_client.authenticate("prod:x|wrong")["type"] == "FatalError"
