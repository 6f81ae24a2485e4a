"""Rows 38 to 42 of the threat catalogue: SSRF protection for every user-supplied URL."""

from __future__ import annotations

import ast
import gzip
import re
import socket
from collections.abc import Iterator
from typing import Any

import pytest

from apps.accounts.models import Person
from apps.checks.url_checks import MAX_EXCERPT_LENGTH, run_check
from apps.deployments.models import Environment
from apps.health.probes.http import MAX_RESPONSE_BYTES, fetch
from rollback_portal.sdk import http_client
from rollback_portal.sdk.api_client import ApiClient, quote_path_segment
from rollback_portal.sdk.contract import AttemptContext, ConnectionConfig, ProviderError
from rollback_portal.sdk.network import egress_policy
from tests.accounts.conftest import ada, mallory, team
from tests.adapters.conftest import allow_loopback, attempt_context, serve
from tests.adapters.support.foreign import register
from tests.adapters.support.raw import RawRequest, RawServer, respond_with, respond_with_bytes
from tests.adapters.support.ssrf_guard import DISALLOWED_URLS
from tests.conventions.sources import ROOT, list_nodes, parse_modules
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.support.clients import make_api_client

__all__ = ["ada", "allow_loopback", "attempt_context", "mallory", "serve", "team"]

# One example of each form in row 38; tests/sdk/test_ssrf_guard.py tests all forms against the guard.
UNSAFE_URLS = [
    "http://127.0.0.1/", "http://[::1]/", "http://0.0.0.0/", "http://169.254.169.254/latest/meta-data/",
    "http://[fd00:ec2::254]/", "http://100.64.0.1/", "http://10.0.0.1/", "http://172.16.0.1/", "http://192.168.1.1/",
    "http://224.0.0.1/", "http://[fe80::1]/", "http://[::ffff:169.254.169.254]/",
    "http://[64:ff9b::169.254.169.254]/", "http://[2002:7f00:1::]/", "http://2130706433/", "http://0x7f000001/",
    "http://0177.0.0.1/", "http://127.1/", "http://127.0.0.1./", "http://127。0。0。1/",
    "http://a:b@93.184.215.14/", "http://127.0.0.1\\@93.184.215.14/", "http://93.184.215.14#@127.0.0.1/",
    "http://public!host.example/",
]  # fmt: skip
CONNECTION = {"name": "Foreign", "provider": "foreign", "credentials": {"token": "a-token"}}
PLAYBOOK = """
version: 1
slug: typed
name: Typed
approvals: {{all_of: [founder]}}
steps:
  - {{name: Look, check: {{url: '{url}'}}}}
"""


@pytest.fixture
def empty_allowlist(monkeypatch: pytest.MonkeyPatch) -> None:
    """Clear OUTBOUND_ALLOW and register a provider that has a URL setting."""
    monkeypatch.setenv("OUTBOUND_ALLOW", "")
    register(monkeypatch)


def submit_url_everywhere(ada: Person, url: str) -> Iterator[tuple[str, Any]]:
    """Yield (field description, response) for every API field that accepts a URL."""
    client, content_type = make_api_client(ada), "application/json"

    def post(path: str, body: dict[str, Any]) -> Any:
        return client.post(f"/api/v1{path}", body, content_type=content_type)

    yield "connection base URL", post("/connections", {**CONNECTION, "base_url": url})
    public_url = "https://93.184.215.14"
    yield (
        "connection setting",
        post("/connections", {**CONNECTION, "base_url": public_url, "settings": {"console": url}}),
    )
    path = "/services/portal/environments"
    yield "environment public URL", post(path, {"name": "production", "public_url": url})


@pytest.mark.parametrize("url", UNSAFE_URLS)
def test_row_38_non_public_url_is_rejected_in_every_field(ada: Person, empty_allowlist: None, url: str) -> None:
    # Each URL is also in the guard's own test list, unless it embeds the public IP address 93.184.215.14.
    assert url in DISALLOWED_URLS or "93.184.215.14" in url
    ServiceFactory(organisation=ada.organisation, slug="portal")
    for field_label, response in submit_url_everywhere(ada, url):
        assert response.status_code == 422, (field_label, response.content)
        assert "Address not allowed" in response.json()["detail"], field_label
        assert response.json()["code"] == "address_not_allowed", field_label
    with pytest.raises(ProviderError, match="Address not allowed"):
        fetch(url)


@pytest.mark.parametrize("url", ["http://169.254.169.254/", "http://2130706433/", "https://[::ffff:10.0.0.1]/"])
def test_row_38_playbook_with_private_url_is_flagged(ada: Person, empty_allowlist: None, url: str) -> None:
    response = make_api_client(ada).post("/api/v1/playbooks", PLAYBOOK.format(url=url), content_type="application/yaml")
    content = (
        make_api_client(ada).get("/api/v1/playbooks/typed/revisions/1").content
        if response.status_code < 300
        else response.content
    )
    assert b"Address not allowed" in content, content


class FakeResolver:
    """A `getaddrinfo` stub that returns its results in order and records each lookup."""

    def __init__(self, *results: list[str]) -> None:
        self.results = list(results)
        self.lookups: list[str] = []

    def __call__(self, host: str, port: Any, *args: Any, **kwargs: Any) -> list[Any]:
        if host.replace(".", "").isdigit():  # already an IP address
            return [(socket.AF_INET, socket.SOCK_STREAM, 6, "", (host, port))]
        self.lookups.append(host)
        # Use each result once, then keep repeating the last. An empty list means that the lookup fails.
        addresses = self.results.pop(0) if len(self.results) > 1 else self.results[0]
        if not addresses:
            raise socket.gaierror("Name or service not known")
        return [(socket.AF_INET, socket.SOCK_STREAM, 6, "", (address, port)) for address in addresses]


@pytest.fixture
def internal_server(serve: Any, monkeypatch: pytest.MonkeyPatch) -> RawServer:
    """An internal server that must be unreachable because OUTBOUND_ALLOW is empty."""
    server = serve(respond_with(200, {"secret": "inside"}))
    monkeypatch.setenv("OUTBOUND_ALLOW", "")
    return server


def test_row_39_host_is_resolved_once_per_request_and_ip_is_pinned(
    internal_server: RawServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    # DNS rebinding: the host resolves to a public IP address first and to loopback afterwards.
    resolver = FakeResolver(["93.184.215.14"], ["127.0.0.1"])
    monkeypatch.setattr(socket, "getaddrinfo", resolver)
    url = f"http://evil.example:{internal_server.port}/"
    egress_policy.validate_url(url)
    with pytest.raises(http_client.NotSentError, match="is not a public host"):
        http_client.send(http_client.Request("X", "GET", url, {}))
    assert resolver.lookups == ["evil.example"] * 2, "expected one lookup on save and one on use"
    monkeypatch.setenv("OUTBOUND_ALLOW", f"127.0.0.1:{internal_server.port}")
    http_client.send(http_client.Request("X", "GET", url, {}))
    assert len(resolver.lookups) == 3, "the connection must use the checked IP address without another lookup"
    assert [request.headers["host"] for request in internal_server.requests] == [f"evil.example:{internal_server.port}"]


def test_row_39_unresolvable_host_is_checked_again_on_use(
    internal_server: RawServer, monkeypatch: pytest.MonkeyPatch
) -> None:
    # The host does not resolve when it is saved, and resolves to loopback when it is used.
    monkeypatch.setattr(socket, "getaddrinfo", FakeResolver([], ["127.0.0.1"]))
    url = f"http://late.example:{internal_server.port}/"
    egress_policy.validate_url(url)
    with pytest.raises(http_client.NotSentError, match="is not a public host"):
        http_client.send(http_client.Request("X", "GET", url, {}))
    assert internal_server.requests == []


@pytest.mark.parametrize("private_ip", ["10.0.0.7", "169.254.169.254", "127.0.0.1"])
def test_row_39_host_with_any_private_ip_is_not_called(
    internal_server: RawServer, monkeypatch: pytest.MonkeyPatch, private_ip: str
) -> None:
    monkeypatch.setattr(socket, "getaddrinfo", FakeResolver(["93.184.215.14", private_ip]))
    with pytest.raises(http_client.NotSentError, match="is not a public host"):
        http_client.send(http_client.Request("X", "GET", f"http://half.example:{internal_server.port}/", {}))
    assert internal_server.requests == []


@pytest.mark.parametrize("status", [301, 302, 303, 307, 308])
def test_row_40_no_redirect_to_another_site_is_followed(
    serve: Any, attempt_context: AttemptContext, environment: Environment, status: int
) -> None:
    target = serve(respond_with(200, {}))
    server = serve(respond_with(status, b"", {"Location": f"{target.url}/latest/"}))
    check_result = run_check(environment, {"url": f"{server.url}/"})
    assert not check_result.ok
    assert f"returned {status}" in check_result.message
    api = ApiClient("X", "", lambda access: {"Authorization": "Bearer a-token"})
    assert api.read(ConnectionConfig(server.url, {}, {}), "/").status == status
    assert api.mutate(ConnectionConfig(server.url, {}, {}), attempt_context, "POST", "/").status == status
    assert target.requests == []


@pytest.fixture
def environment(db: None) -> Environment:
    """An environment to run URL checks against."""
    return EnvironmentFactory()


@pytest.mark.parametrize(
    "url",
    [
        "file:///etc/passwd", "gopher://93.184.215.14/", "ftp://93.184.215.14/", "unix:///run/docker.sock",
        "http://93.184.215.14/", "https://93.184.215.14:22/", "https://93.184.215.14:8443/",
    ],
)  # fmt: skip
def test_row_41_user_supplied_url_is_limited_to_one_scheme_and_port(
    ada: Person, empty_allowlist: None, url: str
) -> None:
    ServiceFactory(organisation=ada.organisation, slug="portal")
    # The last field is the environment's public URL.
    *_, (_, response) = submit_url_everywhere(ada, url)
    assert response.status_code == 422
    assert response.json()["code"] == "address_not_allowed"
    with pytest.raises(ProviderError, match="Address not allowed"):
        fetch(url)


def send_endless_response(request: RawRequest, connection: socket.socket) -> None:
    """Stream a response body for as long as the client reads."""
    connection.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 100000000\r\n\r\n")
    while True:
        connection.sendall(b"x" * 65536)


def test_row_41_endless_response_is_capped_at_2_mb(serve: Any, environment: Environment) -> None:
    server = serve(send_endless_response)
    response = fetch(f"{server.url}/")
    assert len(response.body) == MAX_RESPONSE_BYTES == 2 * 1024 * 1024


GZIP_BOMB = gzip.compress(b"\0" * 50_000_000)
HEADER_BOMB = b"HTTP/1.1 200 OK\r\n" + b"".join(b"X-%d: %s\r\n" % (n, b"a" * 8000) for n in range(100)) + b"\r\n"


def test_row_41_gzip_and_header_bombs_are_not_expanded_or_stored(serve: Any, environment: Environment) -> None:
    gzip_server = serve(respond_with(200, GZIP_BOMB, {"Content-Encoding": "gzip"}))
    assert len(fetch(f"{gzip_server.url}/").body) <= MAX_RESPONSE_BYTES
    assert len(fetch(f"{gzip_server.url}/", as_browser=True).body) <= MAX_RESPONSE_BYTES
    with pytest.raises(ProviderError):
        fetch(f"{serve(respond_with_bytes(HEADER_BOMB)).url}/")


def test_row_42_url_check_sends_no_credentials_and_truncates_output(serve: Any, environment: Environment) -> None:
    server = serve(respond_with(500, b"<script>" + b"inside " * 1000, {"X-Version": "v" * 5000}))
    result = run_check(environment, {"url": f"{server.url}/?a=b", "header": {"X-Version": "v1"}, "contains": "wanted"})
    sent_headers = server.requests[0].headers
    assert not {"authorization", "cookie", "proxy-authorization"} & set(sent_headers)
    assert not result.ok
    assert "inside" not in result.message, "the response body must not be shown"
    # Each reading is (label, text); the 5,000-character header must have been truncated.
    assert max(len(text) for _, text in result.readings) < MAX_EXCERPT_LENGTH + 100


@pytest.mark.parametrize(
    "unsafe_id", ["../admin", "a/b", "a?b", "a#b", "a%2fb", "", ".", "..", "a b", "a\r\nb", "x" * 65]
)
def test_row_42_ids_cannot_escape_their_path_segment(unsafe_id: str) -> None:
    with pytest.raises(ProviderError):
        quote_path_segment(unsafe_id, "an id")


NETWORK_LIBRARIES = {
    "httpx", "httpcore", "requests", "urllib3", "urllib.request", "http.client", "aiohttp", "socket", "smtplib",
    "ftplib", "websocket", "websockets", "redis", "slack_sdk.web", "slack_sdk.webhook", "slack_sdk.socket_mode",
    "resend", "github", "upstash_redis",
}  # fmt: skip
SQL_MODULE = "rollback_portal/adapters/sql/client.py"  # resolves through the guard and connects to that IP
SOCKET_MODE_MODULE = "rollback_portal/adapters/slack/socket_mode.py"  # slack_sdk framing on a guarded connection
PROXY_MODULE = "rollback_portal/sdk/network/proxy.py"  # opens a corporate proxy tunnel for http.py
RACE_MODULE = "rollback_portal/sdk/network/happy_eyeballs.py"  # tries the allowed IP addresses in parallel
ACCOUNT_MODULE = "rollback_portal/sdk/account_identity/account.py"  # only parses addresses
GUARDED_MODULES = {
    ACCOUNT_MODULE,
    "rollback_portal/sdk/http_client.py",
    "rollback_portal/sdk/network/transport.py",
    "rollback_portal/sdk/network/egress_policy.py",
    "rollback_portal/sdk/network/sockets.py",
    SQL_MODULE,
    SOCKET_MODE_MODULE,
    PROXY_MODULE,
    RACE_MODULE,
    "rollback_portal/sdk/shared/smtp_session.py",  # SMTP on the caller's connection
    "rollback_portal/sdk/shared/smtp_client.py",  # AUTH and QUIT on the caller's connection
}


@pytest.mark.slow
def test_row_42_only_guarded_modules_open_connections() -> None:
    provider_modules = {
        name: tree
        for name, tree in parse_modules().items()
        if name.startswith(("apps/providers/", "apps/checks/", "rollback_portal/adapters/", "rollback_portal/sdk/"))
    }
    violations = {
        f"{name}: {module_name}"
        for name, tree in provider_modules.items()
        for module_name in _iter_imports(tree)
        if name not in GUARDED_MODULES
        and any(f"{module_name}.".startswith(f"{library}.") for library in NETWORK_LIBRARIES)
    }
    assert violations == set()
    assert set(provider_modules) >= GUARDED_MODULES
    # The modules that are exempt must still go through the guard or stay local.
    socket_calls = set(re.findall(r"socket\.(\w+)", ast.unparse(provider_modules[ACCOUNT_MODULE])))
    assert socket_calls == {"inet_aton", "inet_ntoa"}
    psycopg_modules = {name for name in provider_modules if "psycopg.connect(" in (ROOT / name).read_text()}
    assert psycopg_modules == {SQL_MODULE}
    assert "egress_policy.resolve(" in ast.unparse(provider_modules[SQL_MODULE])
    socket_mode_source = ast.unparse(provider_modules[SOCKET_MODE_MODULE])
    assert "open_websocket_socket(self.url" in socket_mode_source
    assert not [
        symbol
        for symbol in ("SocketModeClient", "create_connection", "super().connect", "WebClient")
        if symbol in socket_mode_source
    ]


def _iter_imports(tree: ast.Module) -> Iterator[str]:
    for node in list_nodes(tree):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom) and node.module and not node.level:
            yield node.module
