"""Raw, malformed HTTP requests against the real server: rows 10, 30, 31 and 34 of the threat catalogue."""

from __future__ import annotations

import contextlib
import socket
from collections.abc import Iterator
from typing import Any

import pytest
from django.core.handlers.asgi import ASGIRequest

from tests.accounts.live_server import run_server

pytestmark = pytest.mark.django_db
MEGABYTE = 1_048_576
WEBHOOK_PATH = b"/hooks/vercel/0195f0a0-0000-7000-8000-000000000000"
HOST = b"Host: testserver\r\n"
JSON = b"Content-Type: application/json\r\n"
GZIPPED = b"\x1f\x8b\x08\x00\x00\x00\x00\x00\x02\xff"


@pytest.fixture(scope="module")
def port(django_db_setup: None, django_db_blocker: Any) -> Iterator[int]:
    """The port of a server on the test database, which these tests never write to."""
    with django_db_blocker.unblock(), run_server() as server_port:
        yield server_port


def send_raw(port: int, raw_request: bytes) -> bytes:
    """Send raw bytes and return everything received until the server closes the connection."""
    with socket.create_connection(("127.0.0.1", port), timeout=20) as sock:
        response = b""
        with contextlib.suppress(ConnectionError):  # the server may close early; still read its response
            sock.sendall(raw_request)
        with contextlib.suppress(ConnectionError):
            while chunk := sock.recv(65536):
                response += chunk
        return response


def parse_statuses(response: bytes) -> list[int]:
    """Return the status code of every response."""
    lines = [line for line in response.split(b"\r\n") if line.startswith(b"HTTP/1.1 ")]
    return [int(line.split()[1]) for line in lines]


def build_request(method: bytes, path: bytes, *headers: bytes, body: bytes = b"") -> bytes:
    """Return a raw request; each of `headers` must end with CRLF."""
    return (
        method + b" " + path + b" HTTP/1.1\r\n" + HOST + b"Connection: close\r\n" + b"".join(headers) + b"\r\n" + body
    )


UNUSUAL_REQUESTS = {
    "unsupported method": (build_request(b"PUT", b"/accounts/login/"), {405, 403}),
    "unknown method": (build_request(b"BREW", b"/accounts/login/"), {400, 403, 405}),
    "TRACE": (build_request(b"TRACE", b"/accounts/login/"), {403, 405}),
    "OPTIONS": (build_request(b"OPTIONS", b"/rollbacks/"), {200, 302, 405}),
    "HEAD": (build_request(b"HEAD", b"/accounts/login/"), {200, 405}),
    "DELETE on a read-only operation": (build_request(b"DELETE", b"/api/v1/incidents"), {401, 405}),
    "method override header": (build_request(b"GET", b"/healthz", b"X-HTTP-Method-Override: DELETE\r\n"), {200}),
    "double slash": (build_request(b"GET", b"//evil.example/accounts/login/"), {302, 404}),
    "no trailing slash": (build_request(b"GET", b"/accounts/login"), {301, 404}),
    "encoded path traversal": (build_request(b"GET", b"/accounts/%2e%2e/%2e%2e/etc/passwd"), {302, 404}),
    "plain path traversal": (build_request(b"GET", b"/static/../../rollback_portal/settings.py"), {302, 400, 404}),
    "path parameter": (build_request(b"GET", b"/accounts/login/;admin=1"), {302, 404}),
    "backslash": (build_request(b"GET", b"/\\evil.example/"), {302, 400, 404}),
    "CRLF in the path": (
        build_request(b"GET", b"/accounts/login/%0d%0aLocation:%20//evil.example"),
        {302, 404},
    ),
    "NUL in the path": (build_request(b"GET", b"/people/%00/"), {302, 400, 404}),
    "foreign Host header": (b"GET /accounts/login/ HTTP/1.1\r\nHost: evil.example\r\nConnection: close\r\n\r\n", {400}),
    "missing Host header": (b"GET /accounts/login/ HTTP/1.1\r\nConnection: close\r\n\r\n", {200, 400}),
    "duplicate Host header": (build_request(b"GET", b"/accounts/login/", b"Host: evil.example\r\n"), {200, 400}),
    "absolute URL with a foreign host": (build_request(b"GET", b"http://evil.example/rollbacks/"), {302, 400, 404}),
    "X-Forwarded-Host": (build_request(b"GET", b"/rollbacks/", b"X-Forwarded-Host: evil.example\r\n"), {302}),
    "X-Forwarded-Proto": (build_request(b"GET", b"/rollbacks/", b"X-Forwarded-Proto: https\r\n"), {302}),
}


@pytest.mark.parametrize(("raw_request", "allowed_statuses"), UNUSUAL_REQUESTS.values(), ids=UNUSUAL_REQUESTS.keys())
def test_row_10_unusual_methods_paths_and_hosts_are_handled_safely(
    port: int, raw_request: bytes, allowed_statuses: set[int]
) -> None:
    response = send_raw(port, raw_request)
    assert len(parse_statuses(response)) == 1
    assert set(parse_statuses(response)) <= allowed_statuses, response[:300]
    assert not [
        line
        for line in response.split(b"\r\n")
        if line.lower().startswith(b"location:") and not _is_local_redirect(line)
    ]


def _is_local_redirect(line: bytes) -> bool:
    """Return whether a Location header is a path on this site; browsers read a doubled slash as another host."""
    location = line.partition(b":")[2].strip()
    return location.startswith(b"/") and not location.startswith((b"//", b"/\\"))


def test_row_10_underscore_headers_cannot_spoof_forwarded_headers() -> None:
    headers = [(b"x_forwarded_for", b"10.0.0.1"), (b"x_forwarded_proto", b"https")]
    scope = {"type": "http", "method": "GET", "path": "/", "query_string": b"", "headers": headers}
    request = ASGIRequest(scope, None)
    assert not [name for name in request.META if "FORWARDED" in name]


def build_webhook_request(*headers: bytes, body: bytes) -> bytes:
    """Return a raw webhook request with these framing headers."""
    return build_request(b"POST", WEBHOOK_PATH, JSON, *headers, body=body)


OVERSIZED_BODY = b'{"id":"' + b"a" * MEGABYTE + b'"}'
BAD_LENGTH_REQUESTS = {
    "too large": (build_webhook_request(b"Content-Length: %d\r\n" % len(OVERSIZED_BODY), body=OVERSIZED_BODY), {413}),
    "too large, chunked": (
        build_webhook_request(
            b"Transfer-Encoding: chunked\r\n", body=b"%x\r\n%s\r\n0\r\n\r\n" % (len(OVERSIZED_BODY), OVERSIZED_BODY)
        ),
        {413},
    ),
    "negative length": (build_webhook_request(b"Content-Length: -1\r\n", body=b"{}"), {400}),
    "non-numeric length": (build_webhook_request(b"Content-Length: 2x\r\n", body=b"{}"), {400}),
    "duplicate Content-Length": (
        build_webhook_request(b"Content-Length: 2\r\nContent-Length: 5\r\n", body=b"{}xxx"),
        {400},
    ),
    "Content-Length and chunked": (
        build_webhook_request(b"Content-Length: 2\r\nTransfer-Encoding: chunked\r\n", body=b"2\r\n{}\r\n0\r\n\r\n"),
        {400},
    ),
    "invalid chunk size": (
        build_webhook_request(b"Transfer-Encoding: chunked\r\n", body=b"zz\r\n{}\r\n0\r\n\r\n"),
        {400},
    ),
    "unknown transfer coding": (
        build_webhook_request(b"Transfer-Encoding: gzip, chunked\r\n", body=b"2\r\n{}\r\n0\r\n\r\n"),
        {400, 401},
    ),
    "no length": (build_webhook_request(body=b""), {401}),
}


@pytest.mark.parametrize(
    ("raw_request", "allowed_statuses"), BAD_LENGTH_REQUESTS.values(), ids=BAD_LENGTH_REQUESTS.keys()
)
def test_row_30_invalid_or_excessive_body_length_is_rejected(
    port: int, raw_request: bytes, allowed_statuses: set[int]
) -> None:
    response = send_raw(port, raw_request)
    assert response
    assert set(parse_statuses(response)) <= allowed_statuses, response[:300]


def test_row_30_smuggled_request_is_not_served(port: int) -> None:
    smuggled_request = build_request(b"GET", b"/healthz")
    # With both length headers, a naive server would treat the trailing GET as a second request.
    outer_request = (
        b"POST " + WEBHOOK_PATH + b" HTTP/1.1\r\n" + HOST + b"Content-Length: 2\r\nTransfer-Encoding: chunked\r\n\r\n"
    )
    response = send_raw(port, outer_request + b"0\r\n\r\n" + smuggled_request)
    assert 200 not in parse_statuses(response)


@pytest.mark.parametrize("path", [WEBHOOK_PATH, b"/api/v1/incidents"], ids=["hook", "operation"])
@pytest.mark.parametrize("encoding", [b"gzip", b"br", b"deflate", b"zstd", b"gzip, identity"], ids=bytes.decode)
def test_row_31_compressed_body_is_never_decompressed(port: int, path: bytes, encoding: bytes) -> None:
    length = b"Content-Length: %d\r\n" % len(GZIPPED)
    response = send_raw(
        port, build_request(b"POST", path, JSON, b"Content-Encoding: " + encoding + b"\r\n", length, body=GZIPPED)
    )
    # The API requires a token before it reads the body, so it returns 401.
    assert parse_statuses(response) == [415 if path == WEBHOOK_PATH else 401], response[:300]


def test_row_36_slow_clients_do_not_block_others(port: int) -> None:
    incomplete_request = build_request(b"POST", WEBHOOK_PATH, JSON, b"Content-Length: 100\r\n")
    slow_sockets = [socket.create_connection(("127.0.0.1", port), timeout=20) for _ in range(100)]
    try:
        for number, sock in enumerate(slow_sockets):
            # Half of the clients stall before the body, the other half in the middle of the headers.
            sock.sendall(incomplete_request if number % 2 else b"GET / HTTP/1.1\r\nX: ")
        assert parse_statuses(send_raw(port, build_request(b"GET", b"/accounts/login/"))) == [200]
    finally:
        for sock in slow_sockets:
            sock.close()


OVERSIZED_HEADERS = {
    "a thousand headers": b"".join(b"X-%d: 1\r\n" % number for number in range(1000)),
    "a thousand repeated headers": b"Accept-Language: en\r\n" * 1000,
    "long Accept-Language": b"Accept-Language: " + b"en-" * 21_000 + b"\r\n",
    "many languages": b"Accept-Language: " + b",".join(b"x%d;q=0.1" % n for n in range(4000)) + b"\r\n",
    "long cookie": b"Cookie: " + b"a=b; " * 12_000 + b"\r\n",
    "long User-Agent": b"User-Agent: " + b"(" * 60_000 + b"\r\n",
    "many Content-Type parameters": b"Content-Type: multipart/form-data; " + b"a=b; " * 12_000 + b"\r\n",
}


@pytest.mark.parametrize("headers", OVERSIZED_HEADERS.values(), ids=OVERSIZED_HEADERS.keys())
def test_row_34_oversized_headers_do_not_stall_the_server(port: int, headers: bytes) -> None:
    """`send_raw` raises TimeoutError if the server stalls."""
    response = send_raw(port, build_request(b"GET", b"/accounts/login/", headers))
    assert set(parse_statuses(response)) <= {200, 400, 413, 431}, response[:300]
