"""A fault-injecting proxy between an adapter and its simulator."""

from __future__ import annotations

import json
import socket
import time
from collections.abc import Callable
from http.client import HTTPConnection
from typing import Any
from urllib.parse import parse_qs

from rollback_portal.sdk.http_client import MAX_RESPONSE_BYTES
from rollback_portal.simulators.server.messages import Request
from rollback_portal.simulators.server.registry import load_simulators
from rollback_portal.simulators.server.routing import SAFE_METHODS
from tests.adapters.support.raw import RawRequest, RawServer, Responder, respond_with

BAD_GATEWAY_PAGE = b"<html><body><h1>502 Bad Gateway</h1></body></html>"
RETRY_AFTER_SECONDS = 20  # wait that a rate-limited provider asks for


def is_mutating_request(slug: str, raw_request: RawRequest) -> bool:
    """Return True if the simulator treats the request as a mutation."""
    simulator = load_simulators()[slug]
    path, _, query = raw_request.target.removeprefix(f"/{slug}").partition("?")
    path = path or "/"
    request = Request(
        raw_request.method,
        simulator.normalise_path(path),
        parse_qs(query),
        raw_request.headers,
        raw_request.body,
        original_path=path,
    )
    if simulator.mutates:
        return simulator.mutates(request)
    route_match = simulator.routes.find(request.method, request.path)
    return route_match.route.mutates if route_match else raw_request.method not in SAFE_METHODS


def build_rate_limit_response(slug: str) -> tuple[int, dict[str, str], Any]:
    """Return the status, headers and body of the provider's own rate limit response (retry in 20 seconds)."""
    reset_epoch = int(time.time()) + RETRY_AFTER_SECONDS
    throttled = {"message": "Too many requests", "name": "rate_limit_exceeded"}
    responses: dict[str, tuple[int, dict[str, str], Any]] = {
        "vercel": (
            429,
            {"x-ratelimit-reset": f"{reset_epoch}"},
            {"error": {"code": "rate_limited", "message": "Slow down"}},
        ),
        "launchdarkly": (
            429,
            {"X-Ratelimit-Reset": f"{reset_epoch}000"},
            {"code": "rate_limited", "message": "Slow down"},
        ),
        "sentry": (429, {"X-Sentry-Rate-Limit-Reset": f"{reset_epoch}"}, {"detail": "Too often"}),
        "pagerduty": (
            429,
            {"ratelimit-reset": f"{RETRY_AFTER_SECONDS}"},
            {"error": {"message": "Too often", "code": 2020}},
        ),
        "datadog": (429, {"X-RateLimit-Reset": f"{RETRY_AFTER_SECONDS}"}, {"errors": ["Rate limited"]}),
        "supabase": (429, {"X-RateLimit-Reset": f"{RETRY_AFTER_SECONDS}"}, throttled),
        "resend": (429, {"ratelimit-reset": f"{RETRY_AFTER_SECONDS}"}, throttled),
        "github": (
            403,
            {"x-ratelimit-remaining": "0", "x-ratelimit-reset": f"{reset_epoch}"},
            {"message": "API rate limit"},
        ),
        "statuspage": (420, {}, {"error": "Rate limit exceeded"}),
        "slack": (429, {"Retry-After": f"{RETRY_AFTER_SECONDS}"}, {"ok": False, "error": "ratelimited"}),
        "linear": (
            400,
            {"x-ratelimit-requests-remaining": "0", "x-ratelimit-requests-reset": f"{reset_epoch}000"},
            {"errors": [{"message": "Too often", "extensions": {"code": "RATELIMITED", "type": "ratelimited"}}]},
        ),
    }
    return responses.get(slug, (429, {"Retry-After": f"{RETRY_AFTER_SECONDS}"}, throttled))


class UpstreamResponse:
    """Forwards a request to the simulator and holds its response."""

    def __init__(self, port: int, request: RawRequest) -> None:
        connection = HTTPConnection("127.0.0.1", port, timeout=10)
        connection.request(request.method, request.target, request.body or None, dict(request.headers))
        response = connection.getresponse()
        self.status, self.body = response.status, response.read()
        self.headers = {
            n: v for n, v in response.getheaders() if n.lower() not in ("content-length", "connection", "date")
        }
        connection.close()

    def send(self, client_socket: socket.socket, body: bytes | None = None, **headers: str) -> None:
        """Send the response to the client, optionally overriding the body or headers."""
        overrides = {name.replace("_", "-"): value for name, value in headers.items()}
        original_headers = {name: value for name, value in self.headers.items() if name.lower() not in overrides}
        content = self.body if body is None else body
        respond_with(self.status, content, {**original_headers, **overrides})(
            RawRequest("", "", {}, b""), client_socket
        )


def _drip_response(port: int, request: RawRequest, client_socket: socket.socket) -> None:
    """Forward the request, then send the response one byte at a time, too slowly for it to finish."""
    response = UpstreamResponse(port, request)
    client_socket.sendall(
        f"HTTP/1.1 {response.status} OK\r\nContent-Length: {len(response.body) + 100}\r\n\r\n".encode()
    )
    for byte in response.body + b" " * 100:
        client_socket.sendall(bytes([byte]))
        time.sleep(0.05)  # the fault: each byte arrives in time, the full body never does


def _truncate_response(port: int, request: RawRequest, client_socket: socket.socket) -> None:
    """Forward the request, then send half of the response body and close the connection."""
    response = UpstreamResponse(port, request)
    response.send(client_socket, response.body[: len(response.body) // 2], content_length=str(len(response.body) + 1))
    client_socket.close()


# Fault name -> (injector, whether the request still reaches the simulator).
FAULTS: dict[str, tuple[Callable[[int, RawRequest, socket.socket], None], bool]] = {
    "bad gateway": (
        lambda port, request, client_socket: respond_with(502, BAD_GATEWAY_PAGE, {"Content-Type": "text/html"})(
            request, client_socket
        ),
        False,
    ),
    "internal redirect": (
        lambda port, request, client_socket: respond_with(307, b"", {"Location": f"http://127.0.0.1:{port}/_control/"})(
            request, client_socket
        ),
        False,
    ),
    "cut": (_truncate_response, True),
    "HTML body": (
        lambda port, request, client_socket: UpstreamResponse(port, request).send(
            client_socket, BAD_GATEWAY_PAGE, content_type="text/html"
        ),
        True,
    ),
    "drip": (_drip_response, True),
    "endless": (
        lambda port, request, client_socket: UpstreamResponse(port, request).send(
            client_socket, b" " * (MAX_RESPONSE_BYTES + 1)
        ),
        True,
    ),
}


def build_proxy(
    port: int, should_fail: Callable[[RawRequest], bool], inject_fault: Callable[[int, RawRequest, socket.socket], None]
) -> Responder:
    """Return a responder that forwards to the simulators, injecting the fault where `should_fail` matches."""

    def respond(request: RawRequest, client_socket: socket.socket) -> None:
        if should_fail(request):
            inject_fault(port, request, client_socket)
        else:
            UpstreamResponse(port, request).send(client_socket)

    return respond


def rate_limit_fault(slug: str) -> Callable[[int, RawRequest, socket.socket], None]:
    """Return a fault injector that sends the provider's rate limit response."""
    status, headers, body = build_rate_limit_response(slug)
    return lambda port, request, client_socket: respond_with(
        status, json.dumps(body).encode(), {"Content-Type": "application/json", **headers}
    )(request, client_socket)


__all__ = ["FAULTS", "RawServer", "build_proxy", "is_mutating_request", "rate_limit_fault"]
