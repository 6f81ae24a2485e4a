"""A customer's fake public site, whose responses follow the deployment that the hosting provider serves."""

from __future__ import annotations

import socket
from collections.abc import Callable

from tests.acceptance.foreign.server import FakeProvider, FakeResponse, JournalEntry


class FakeSite(FakeProvider):
    """Returns errors for `bad_deployments`. Reports its version in a header and in the JSON of /api/health."""

    def __init__(
        self,
        bound_socket: socket.socket,
        get_live_deployment: Callable[[], str],
        versions: dict[str, str],
        bad_deployments: set[str],
        prefix: str = "",
    ) -> None:
        self.get_live_deployment, self.versions, self.bad_deployments = get_live_deployment, versions, bad_deployments
        super().__init__(bound_socket, prefix)

    def respond(self, entry: JournalEntry) -> FakeResponse:
        deployment_id = self.get_live_deployment()
        headers = {"X-App-Version": self.versions.get(deployment_id, deployment_id), "X-Deployment": deployment_id}
        if entry.method not in {"GET", "HEAD"}:
            return FakeResponse(405, {"error": "read only"}, headers)
        if entry.path == "/api/version":
            return FakeResponse(200, {"build": {"version": self.versions.get(deployment_id, deployment_id)}}, headers)
        if deployment_id in self.bad_deployments:
            return FakeResponse(500, {"status": "error", "version": self.versions[deployment_id]}, headers)
        if entry.path == "/api/health":
            return FakeResponse(
                200, {"status": "ok", "version": self.versions.get(deployment_id, deployment_id)}, headers
            )
        return FakeResponse(200, b"<h1>Portal</h1>", {"Content-Type": "text/html", **headers})
