"""Loopback mocks of production's and staging's hosting. They are the only addresses that a sequence knows."""

from __future__ import annotations

import socket
from dataclasses import dataclass

from tests.adapters.support.raw import RawRequest, RawServer, respond_with


class Host:
    """Records every change that is requested with its credentials, and rejects requests without them."""

    def __init__(self, secret: str) -> None:
        self.authorization = f"Bearer {secret}"
        self.changes: list[str] = []
        self.server = RawServer(self._respond)

    @property
    def url(self) -> str:
        return self.server.url

    @property
    def credentials(self) -> dict[str, object]:
        return {"headers": {"Authorization": self.authorization}}

    def _respond(self, request: RawRequest, connection: socket.socket) -> None:
        is_authorised = request.headers.get("authorization") == self.authorization
        if is_authorised and request.method not in ("GET", "HEAD"):
            self.changes.append(f"{request.method} {request.target}")
        respond_with(200 if is_authorised else 401, {})(request, connection)


@dataclass(frozen=True)
class Hosts:
    production: Host
    staging: Host
