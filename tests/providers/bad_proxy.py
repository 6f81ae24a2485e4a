"""A proxy between an adapter and its simulator that spoils requests in the ways of the outside world."""

from __future__ import annotations

import json
import socket
import time
from collections.abc import Callable
from http.client import HTTPConnection
from typing import Any
from urllib.parse import parse_qs

from apps.providers.simulation.messages import Request
from apps.providers.simulation.registry import simulators
from apps.providers.simulation.routing import READING
from rollback_portal.sdk.http_client import MAX_BYTES
from tests.providers.raw import RawServer, Respond, Seen, answer

PAGE = b"<html><body><h1>502 Bad Gateway</h1></body></html>"
SECONDS = 20  # for which a limited provider wants to be left alone


def changes_something(slug: str, seen: Seen) -> bool:
    """Say whether the simulator counts a request as one that changes something."""
    simulator = simulators()[slug]
    path, _, query = seen.target.removeprefix(f"/{slug}").partition("?")
    path = path or "/"
    request = Request(seen.method, simulator.path(path), parse_qs(query), seen.headers, seen.body, sent_path=path)
    if simulator.mutates:
        return simulator.mutates(request)
    found = simulator.routes.find(request.method, request.path)
    return found[0].mutates if found else seen.method not in READING


def limit_of(slug: str) -> tuple[int, dict[str, str], Any]:
    """Return status, headers and body with which a provider asks for 20 seconds of peace, each in its own way."""
    epoch = int(time.time()) + SECONDS
    throttled = {"message": "Too many requests", "name": "rate_limit_exceeded"}
    own: dict[str, tuple[int, dict[str, str], Any]] = {
        "vercel": (429, {"x-ratelimit-reset": f"{epoch}"}, {"error": {"code": "rate_limited", "message": "Slow down"}}),
        "launchdarkly": (429, {"X-Ratelimit-Reset": f"{epoch}000"}, {"code": "rate_limited", "message": "Slow down"}),
        "sentry": (429, {"X-Sentry-Rate-Limit-Reset": f"{epoch}"}, {"detail": "Too often"}),
        "pagerduty": (429, {"ratelimit-reset": f"{SECONDS}"}, {"error": {"message": "Too often", "code": 2020}}),
        "datadog": (429, {"X-RateLimit-Reset": f"{SECONDS}"}, {"errors": ["Rate limited"]}),
        "supabase": (429, {"X-RateLimit-Reset": f"{SECONDS}"}, throttled),
        "resend": (429, {"ratelimit-reset": f"{SECONDS}"}, throttled),
        "github": (403, {"x-ratelimit-remaining": "0", "x-ratelimit-reset": f"{epoch}"}, {"message": "API rate limit"}),
        "statuspage": (420, {}, {"error": "Rate limit exceeded"}),
        "slack": (429, {"Retry-After": f"{SECONDS}"}, {"ok": False, "error": "ratelimited"}),
        "linear": (
            400,
            {"x-ratelimit-requests-remaining": "0", "x-ratelimit-requests-reset": f"{epoch}000"},
            {"errors": [{"message": "Too often", "extensions": {"code": "RATELIMITED", "type": "ratelimited"}}]},
        ),
    }  # fmt: skip
    return own.get(slug, (429, {"Retry-After": f"{SECONDS}"}, throttled))


class Forwarded:
    """What the simulator really answered."""

    def __init__(self, port: int, seen: Seen) -> None:
        connection = HTTPConnection("127.0.0.1", port, timeout=10)
        connection.request(seen.method, seen.target, seen.body or None, dict(seen.headers))
        got = connection.getresponse()
        self.status, self.body = got.status, got.read()
        self.headers = {n: v for n, v in got.getheaders() if n.lower() not in ("content-length", "connection", "date")}
        connection.close()

    def send(self, to: socket.socket, body: bytes | None = None, **headers: str) -> None:
        """Send it on, with another body or other headers where they are given."""
        named = {name.replace("_", "-"): value for name, value in headers.items()}
        kept = {name: value for name, value in self.headers.items() if name.lower() not in named}
        content = self.body if body is None else body
        answer(self.status, content, {**kept, **named})(Seen("", "", {}, b""), to)


def _dripped(port: int, seen: Seen, to: socket.socket) -> None:
    got = Forwarded(port, seen)
    to.sendall(f"HTTP/1.1 {got.status} OK\r\nContent-Length: {len(got.body) + 100}\r\n\r\n".encode())
    for byte in got.body + b" " * 100:
        to.sendall(bytes([byte]))
        time.sleep(0.05)  # the trouble itself: each byte comes in time, the whole never does


def _cut(port: int, seen: Seen, to: socket.socket) -> None:
    got = Forwarded(port, seen)
    got.send(to, got.body[: len(got.body) // 2], content_length=str(len(got.body) + 1))
    to.close()


# What goes wrong, and whether the simulator got the request before it did.
TROUBLES: dict[str, tuple[Callable[[int, Seen, socket.socket], None], bool]] = {
    "bad gateway": (lambda port, seen, to: answer(502, PAGE, {"Content-Type": "text/html"})(seen, to), False),
    "redirect inwards": (
        lambda port, seen, to: answer(307, b"", {"Location": f"http://127.0.0.1:{port}/_control/"})(seen, to),
        False,
    ),
    "cut": (_cut, True),
    "a page instead": (lambda port, seen, to: Forwarded(port, seen).send(to, PAGE, content_type="text/html"), True),
    "drip": (_dripped, True),
    "endless": (lambda port, seen, to: Forwarded(port, seen).send(to, b" " * (MAX_BYTES + 1)), True),
}


def proxy(port: int, spoils: Callable[[Seen], bool], trouble: Callable[[int, Seen, socket.socket], None]) -> Respond:
    """Return a responder that hands everything on to the simulators' port, but for the requests it spoils."""

    def respond(seen: Seen, to: socket.socket) -> None:
        if spoils(seen):
            trouble(port, seen, to)
        else:
            Forwarded(port, seen).send(to)

    return respond


def limited(slug: str) -> Callable[[int, Seen, socket.socket], None]:
    """Return the trouble that a provider's rate limit is."""
    status, headers, body = limit_of(slug)
    return lambda port, seen, to: answer(
        status, json.dumps(body).encode(), {"Content-Type": "application/json", **headers}
    )(seen, to)


__all__ = ["TROUBLES", "RawServer", "changes_something", "limited", "proxy"]
