"""A customer's HTTP endpoint with no observable state and no idempotency: every request takes effect."""

from __future__ import annotations

import socket

from tests.acceptance.foreign.server import FakeProvider, FakeResponse, JournalEntry


class FakeHook(FakeProvider):
    """Accepts any write that has the right token header."""

    def __init__(self, bound_socket: socket.socket, *, token: str, prefix: str = "") -> None:
        self.token = token
        super().__init__(bound_socket, prefix)

    def respond(self, entry: JournalEntry) -> FakeResponse:
        if entry.headers.get("x-hook-token") != self.token:
            return FakeResponse(401, {"error": "who are you"})
        if entry.method != "GET":
            entry.effect = f"{entry.method} {entry.path} {entry.body}"
        return FakeResponse(200, {"ok": True})
