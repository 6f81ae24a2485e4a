"""Routed requests: the runner's host allowlist, TLS, its own token, and the three outcomes of a request."""

import gzip
import random
import socket
import ssl
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any
from unittest.mock import Mock
from urllib.parse import urlsplit

import pytest

from rollback_portal.runner.network import http_connection
from rollback_portal.runner.network.http_messages import (
    MAX_REQUEST_BYTES,
    InvalidMessageError,
    RoutedRequest,
    parse_url,
)
from rollback_portal.runner.targets.base import ConfigurationError
from rollback_portal.runner.targets.http import parse_target
from rollback_portal.sdk import http_client
from rollback_portal.sdk.http_client import (
    Limits,
    NotSentError,
    Request,
    ResponseLostError,
    ResponseTooLargeError,
    Route,
)
from rollback_portal.sdk.runners import Job, JobKind, JobResult, JobStatus
from tests.adapters.conftest import Serve, allow_loopback, serve
from tests.adapters.support.raw import (
    RawRequest,
    RawServer,
    Responder,
    reset_connection,
    respond_then_hang,
    respond_with,
    respond_with_bytes,
)
from tests.adapters.support.relay import write_certificate
from tests.runners.in_process import InProcessRunner

__all__ = ["allow_loopback", "serve"]
Listen = Callable[..., RawServer]


@pytest.fixture
def runner(tmp_path: Path) -> InProcessRunner:
    """A runner without any tables."""
    return InProcessRunner(tmp_path)


@pytest.fixture
def listen(serve: Serve, runner: InProcessRunner) -> Listen:
    """Return a function that starts a server and makes it the runner's only allowed host."""

    def start(responder: Responder, options: str = "") -> RawServer:
        server = serve(responder)
        runner.configure(f'[http.api]\nhosts = ["127.0.0.1:{server.port}"]\n{options}')
        return server

    return start


@pytest.fixture
def no_network(runner: InProcessRunner, monkeypatch: pytest.MonkeyPatch) -> Mock:
    """Allow api.test:443, and replace the resolver and the dialler, so that nothing can connect anywhere."""
    runner.configure('[http.api]\nhosts = ["API.test:443"]')
    network = Mock(**{"resolve.return_value": ["192.0.2.1"], "dial.side_effect": ConnectionRefusedError()})
    monkeypatch.setattr(http_connection, "resolve", network.resolve)
    monkeypatch.setattr(http_connection, "dial", network.dial)
    return network


@pytest.fixture
def certificate(tmp_path: Path) -> Path:
    """A self-signed certificate for 127.0.0.1, with its key."""
    return write_certificate(tmp_path, "127.0.0.1")


def enable_tls(server: RawServer, certificate: Path, *, verify_client: bool = False) -> str:
    """Switch a server to TLS and return its URL."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate)
    if verify_client:
        context.load_verify_locations(certificate)
        context.verify_mode = ssl.CERT_REQUIRED
    server.wrap = lambda connection: context.wrap_socket(connection, server_side=True)
    return f"https://127.0.0.1:{server.port}/"


def build_request(runner: InProcessRunner, url: str, **route: str) -> Request:
    return Request("Shop", "POST", url, {}, b"{}", route=Route(runner=runner, **route))


def run_job(runner: InProcessRunner, **overrides: Any) -> JobResult:
    """Send a job that has not passed the portal's own validation."""
    arguments = {**RoutedRequest("GET", "https://api.test/").as_json(), **overrides}
    return runner.run(Job(JobKind.HTTP, "api", "read", arguments, read_only=True))


def test_request_and_response_pass_unchanged(listen: Listen, runner: InProcessRunner) -> None:
    server = listen(respond_with(201, gzip.compress(b"\xff\x00"), {"Content-Encoding": "gzip", "X-Id": "7"}))
    request = replace(build_request(runner, f"{server.url}/a%2Fb?c=d"), headers={"X-Key": "k"}, body=b"\xfe\r\n")
    response = http_client.send(request)
    assert (response.status, response.headers["x-id"], response.body) == (201, "7", b"\xff\x00")
    (received,) = server.requests
    assert (received.method, received.target, received.body) == ("POST", "/a%2Fb?c=d", b"\xfe\r\n")
    assert (received.headers["host"], received.headers["x-key"]) == (f"127.0.0.1:{server.port}", "k")


def test_redirect_and_ambient_proxy_are_ignored(
    listen: Listen, serve: Serve, runner: InProcessRunner, monkeypatch: pytest.MonkeyPatch
) -> None:
    other_server = serve(respond_with(200))
    monkeypatch.setenv("http_proxy", other_server.url)
    monkeypatch.setenv("no_proxy", "")
    server = listen(respond_with(307, b"", {"Location": other_server.url}))
    assert http_client.send(build_request(runner, server.url)).status == 307
    with pytest.raises(NotSentError, match="does not allow"):
        http_client.send(build_request(runner, other_server.url))
    assert other_server.requests == []


@pytest.mark.parametrize(
    "overrides",
    [
        *(
            {"url": url}
            for url in (
                *("https://other.test/", "https://api.test:444/", "http://api.test/", "https://api.test./"),
                *("https://api.test@other.test/", "https://other.test@api.test/", "https://api.test.other.test/"),
                *("https://other.test#api.test", "https://api.test\\@other.test/", "https://api%2etest/"),
                *("ftp://api.test:443/", "file:///dev/null", "//api.test/", "https://api.test/ HTTP/1.1\r\nA: b"),
            )
        ),
        *({"method": method} for method in ("CONNECT", "TRACE", "GET / HTTP/1.1\r\n")),
        *({"headers": {name: "other.test"}} for name in ("Host", "hOST", "Host ", "Transfer-Encoding", "Upgrade")),
        *({"headers": headers} for headers in ({"A": "b\r\nHost: other.test"}, {"A": 1}, {"Content-Length": "0"}, [])),
        *({"body": "!"}, {"max_response_bytes": 2**40}, {"proxy": "other.test"}),
    ],
    ids=repr,
)
def test_runner_rejects_request_before_resolving(
    overrides: dict[str, Any], runner: InProcessRunner, no_network: Mock
) -> None:
    assert run_job(runner, **overrides).status is JobStatus.REJECTED
    assert no_network.mock_calls == []


def test_host_matches_in_any_case_and_only_its_resolved_address_is_dialled(
    runner: InProcessRunner, no_network: Mock
) -> None:
    run_job(runner, url="https://Api.TEST:443/")
    no_network.resolve.assert_called_once()
    no_network.dial.assert_called_once_with("192.0.2.1", 443)


@pytest.mark.parametrize(
    "address",
    [
        *(
            "169.254.169.254",
            "169.254.170.2",
            "100.100.100.200",
            "168.63.129.16",
            "0.0.0.0",
            "fe80::1%eth0",
        ),  # never bound
        *("fd00:ec2::254", "::ffff:169.254.169.254", "64:ff9b::a9fe:a9fe", "2002:a9fe:a9fe::1"),
    ],
)
def test_metadata_address_is_never_dialled(address: str, runner: InProcessRunner, no_network: Mock) -> None:
    no_network.resolve.return_value = ["192.0.2.1", address]
    assert run_job(runner).status is JobStatus.REJECTED
    no_network.dial.assert_not_called()


@pytest.mark.parametrize(
    "table",
    [
        *({}, {"hosts": "api.test:443"}, {"hosts": ["api.test:443"], "ca_file": "ca.pem"}),
        *({"hosts": [host]} for host in ("api.test", "*.test:443", "https://api.test:443", "api.test:0", "0x7f.1:80")),
        *({"hosts": [host]} for host in ("169.254.169.254:80", "[fe80::1]:80")),
    ],
    ids=repr,
)
def test_invalid_table_is_rejected(table: dict[str, Any]) -> None:
    with pytest.raises(ConfigurationError):
        parse_target("api", table)


def test_accepted_url_has_the_same_host_for_urllib() -> None:
    generator, accepted_count = random.Random(38), 0
    fragments = ["api", ".", "test", "A", ":", "443", "@", "/", "?", "#", "\\", "%2e", "[", "]", "::1", " ", "\n", "ı"]
    for _ in range(5000):
        text = "https://" + "".join(generator.choices(fragments, k=generator.randint(1, 6)))
        try:
            endpoint = parse_url(text).endpoint
        except InvalidMessageError:
            continue
        accepted_count += 1
        assert (endpoint.host, endpoint.port) == (urlsplit(text).hostname, urlsplit(text).port or 443), text
    assert accepted_count > 100


def test_host_may_be_a_container_name() -> None:
    assert parse_url("http://Shop_web_1:8000/").endpoint.host == "shop_web_1"


def test_nothing_is_sent_without_permit_runner_or_server(listen: Listen, runner: InProcessRunner) -> None:
    server = listen(respond_with(200))
    request = build_request(runner, server.url)
    with pytest.raises(NotSentError):
        http_client.send(replace(request, read_only=True), permit=lambda: False)
    with pytest.raises(NotSentError, match="8 MB"):
        http_client.send(replace(request, body=bytes(MAX_REQUEST_BYTES + 1)))
    runner.unavailable_reason = "The runner is offline."
    with pytest.raises(NotSentError, match="offline"):
        http_client.send(request)
    assert server.requests == []


def test_permit_is_checked_after_connecting(runner: InProcessRunner) -> None:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(5)
        endpoint = f"127.0.0.1:{listener.getsockname()[1]}"
        runner.configure(f'[http.api]\nhosts = ["{endpoint}"]')

        def hang_up() -> bool:
            listener.accept()[0].close()
            return True

        with pytest.raises(NotSentError, match="closed the connection"):
            http_client.send(build_request(runner, f"http://{endpoint}"), permit=hang_up)


@pytest.mark.parametrize(
    "responder",
    [
        reset_connection,
        *map(
            respond_with_bytes,
            (
                *(b"", b"not HTTP\r\n\r\n", b"HTTP/1.1 200 OK\r\nContent-Ty"),
                b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nshort",
                b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n",
            ),
        ),
    ],
)
def test_incomplete_response_is_lost_and_not_repeated(
    responder: Responder, listen: Listen, runner: InProcessRunner
) -> None:
    server = listen(responder)
    with pytest.raises(ResponseLostError):
        http_client.send(build_request(runner, server.url))
    assert len(server.requests) == 1


def test_slow_response_is_lost(listen: Listen, runner: InProcessRunner) -> None:
    server = listen(respond_with(200))
    server.respond = respond_then_hang(server.released, b"HTTP/1.1 200 OK\r\n")
    with pytest.raises(ResponseLostError, match="timed out"):
        http_client.send(build_request(runner, server.url), Limits(total_seconds=0.2))


@pytest.mark.parametrize(
    "result",
    [JobResult(JobStatus.SILENT), JobResult(JobStatus.INTERRUPTED), JobResult(JobStatus.FINISHED, exit_code=0)],
    ids=lambda result: result.status,
)
def test_started_job_without_valid_response_is_lost(
    result: JobResult, runner: InProcessRunner, no_network: Mock, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(runner, "run", lambda job, attempt: result)
    with pytest.raises(ResponseLostError):
        http_client.send(build_request(runner, "https://api.test/"))


def test_response_size_is_limited(listen: Listen, runner: InProcessRunner) -> None:
    request = build_request(runner, listen(respond_with(200, b"x" * 5000)).url)
    assert len(http_client.send(request, Limits(max_bytes=5000)).body) == 5000
    assert len(http_client.send(request, Limits(max_bytes=100, truncate=True)).body) == 100
    with pytest.raises(ResponseTooLargeError):
        http_client.send(request, Limits(max_bytes=4999))


def test_tls_uses_the_connections_certificates(listen: Listen, runner: InProcessRunner, certificate: Path) -> None:
    server, pem = listen(respond_with(200)), certificate.read_text()
    url = enable_tls(server, certificate, verify_client=True)
    with pytest.raises(NotSentError, match="certificate"):
        http_client.send(build_request(runner, url, client_certificate=pem))
    assert server.requests == []
    assert http_client.send(build_request(runner, url, authority=pem, client_certificate=pem)).ok


def test_runner_token_is_read_per_request_and_stays_on_the_runner(
    listen: Listen, runner: InProcessRunner, certificate: Path, tmp_path: Path
) -> None:
    def echo(request: RawRequest, connection: socket.socket) -> None:
        value = request.headers["authorization"]
        respond_with(200, {"echo": value}, {"X-Echo": value})(request, connection)

    server = listen(echo, f'bearer_token_file = "{tmp_path}/token"\nca_file = "{certificate}"')
    request = build_request(runner, enable_tls(server, certificate))
    for token in ("first-token", "rotated-token"):
        (tmp_path / "token").write_text(f"{token}\n")
        response = http_client.send(request)
        assert server.requests[-1].headers["authorization"] == f"Bearer {token}"
        assert token not in repr((response, runner.get_status(), runner.jobs))
    assert http_client.send(replace(request, headers={"Authorization": "Bearer own"})).json() == {"echo": "Bearer own"}


def test_portal_cannot_weaken_tls_for_the_runner_token(
    listen: Listen, runner: InProcessRunner, certificate: Path, tmp_path: Path
) -> None:
    (tmp_path / "token").write_text("runner-token")
    server = listen(respond_with(200), f'bearer_token_file = "{tmp_path}/token"')
    with pytest.raises(NotSentError, match="only over HTTPS"):
        http_client.send(build_request(runner, server.url))
    with pytest.raises(NotSentError, match="certificate"):
        http_client.send(build_request(runner, enable_tls(server, certificate), authority=certificate.read_text()))
    assert server.requests == []
