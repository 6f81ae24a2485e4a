"""The SSRF guard (rows 38 to 41 of the threat catalogue) and the OUTBOUND_ALLOW allowlist."""

import ipaddress
import socket
import threading
from collections.abc import Sequence
from dataclasses import replace
from typing import Any
from unittest.mock import Mock

import pytest

from rollback_portal.sdk import http_client
from rollback_portal.sdk.api_client import ApiClient
from rollback_portal.sdk.contract import AttemptContext, ConnectionConfig
from rollback_portal.sdk.network import egress_policy, happy_eyeballs
from rollback_portal.sdk.network import proxy as network_proxy
from rollback_portal.sdk.network.egress_policy import (
    AddressNotAllowedError,
    EgressPolicy,
    IPAddress,
    UnknownHostError,
    parse_policy,
)
from tests.adapters.conftest import Serve
from tests.adapters.support.raw import respond_by_route, respond_in_sequence, respond_with, respond_with_bytes
from tests.adapters.support.ssrf_guard import DISALLOWED_URLS

DNS_RECORDS = {
    "public.example": ["93.184.215.14", "2606:2800:21f:cb07:6820:80da:af6b:8b2c"],
    "private.example": ["10.1.2.3"],
    "shop_web_1": ["10.1.2.4"],
    "metadata.example": ["169.254.169.254"],
    "half.example": ["93.184.215.14", "192.168.0.7"],
    "localhost": ["::1", "127.0.0.1"],
    "nat64.example": ["64:ff9b::a9fe:a9fe"],
}


def fake_lookup(host: str, seconds: float) -> Sequence[IPAddress]:
    """Resolve hostnames from `DNS_RECORDS`. IP literals never reach this function."""
    if host not in DNS_RECORDS:
        raise UnknownHostError(f"Could not resolve host {host}.")
    return [ipaddress.ip_address(text) for text in DNS_RECORDS[host]]


def build_policy(text: str = "") -> EgressPolicy:
    """Return the policy for an OUTBOUND_ALLOW value, using the fake resolver."""
    return replace(parse_policy(text), lookup=fake_lookup)


@pytest.mark.parametrize("url", DISALLOWED_URLS)
def test_non_public_url_is_rejected(url: str) -> None:
    with pytest.raises(AddressNotAllowedError, match=r"^Address not allowed"):
        egress_policy.validate_url(url, build_policy())


@pytest.mark.parametrize("url", DISALLOWED_URLS)
def test_non_public_url_is_rejected_at_connect_time(url: str, attempt_context: AttemptContext) -> None:
    request = http_client.Request("X", "GET", url, {})
    with pytest.raises(http_client.NotSentError):
        http_client.send(request, http_client.Limits(policy=build_policy()))


@pytest.mark.parametrize(
    "url",
    [
        "https://public.example/",
        "http://public.example:8443/path?query=1",
        "https://PUBLIC.example",
        "https://93.184.215.14/",
        "https://[2606:2800:21f:cb07:6820:80da:af6b:8b2c]/",
        "https://not-there-yet.example/",
    ],
)
def test_public_url_is_allowed(url: str) -> None:
    egress_policy.validate_url(url, build_policy())


@pytest.mark.parametrize(
    ("allow", "url"),
    [
        ("127.0.0.1:9000", "http://127.0.0.1:9000/"),
        ("127.0.0.1:9000", "https://127.0.0.1:9000/"),
        ("127.0.0.1:9000", "http://localhost:9000/"),
        ("localhost:9000", "http://127.0.0.1:9000/"),
        ("private.example:80", "http://10.1.2.3/"),
        ("10.1.2.3:80", "http://private.example/"),
        ("10.0.0.0/8", "http://private.example:1234/"),
        ("  10.0.0.0/8 , 127.0.0.1:9000 ,", "http://127.0.0.1:9000/"),
        ("shop_web_1:8000", "http://shop_web_1:8000/"),
        ("[::1]:9000", "http://[::1]:9000/"),
        ("::1/128", "http://[::1]:9000/"),
    ],
)
def test_outbound_allow_permits_listed_targets(allow: str, url: str) -> None:
    egress_policy.validate_url(url, build_policy(allow))


@pytest.mark.parametrize(
    ("allow", "url"),
    [
        ("127.0.0.1:9000", "http://127.0.0.1:9001/"),
        ("127.0.0.1:9000", "http://127.0.0.2:9000/"),
        ("127.0.0.1:9000", "http://127.1:9000/"),
        ("nowhere.example:9000", "http://127.0.0.1:9000/"),
        ("10.0.0.0/8", "http://192.168.0.1/"),
        ("0.0.0.0/0", "http://[::1]/"),
        ("127.0.0.0/8", "http://[::ffff:127.0.0.1]/"),
        ("127.0.0.0/8", "http://2130706433/"),
        ("127.0.0.0/8", "http://0x7f.1/"),
        ("169.254.0.0/16", "http://[64:ff9b::169.254.169.254]/"),
        ("10.0.0.5/32", "http://10.0.0.6/"),
        ("10.0.0.5:443", "http://10.0.0.5/"),
        ("private.example:80", "http://private.example:81/"),
        ("private.example:80", "http://metadata.example/"),
        ("half.example:443", "https://192.168.0.8/"),
        ("::1/128", "http://[::2]/"),
        ("0.0.0.0/0,::/0", "file:///etc/passwd"),
        ("0.0.0.0/0,::/0", "http://a:b@127.0.0.1/"),
    ],
)
def test_outbound_allow_rejects_unlisted_targets(allow: str, url: str) -> None:
    with pytest.raises(AddressNotAllowedError):
        egress_policy.validate_url(url, build_policy(allow))


def test_only_allowlisted_resolved_address_is_used() -> None:
    addresses = egress_policy.resolve("localhost", 9000, allow=build_policy("127.0.0.1:9000"))
    assert [str(address) for address in addresses] == ["127.0.0.1"]


@pytest.mark.parametrize("text", ["127.0.0.1", "host:", ":80", "host:0", "host:70000", "10.0.0.0/99"])
def test_invalid_outbound_allow_entry_raises(text: str) -> None:
    with pytest.raises(ValueError, match=r"OUTBOUND_ALLOW|network"):
        parse_policy(text)


def test_public_ports_restricts_allowed_ports() -> None:
    ports = frozenset({443})
    egress_policy.validate_url("https://public.example/", build_policy(), public_ports=ports)
    for url in ("http://public.example/", "https://public.example:22/"):
        with pytest.raises(AddressNotAllowedError, match="port"):
            egress_policy.validate_url(url, build_policy(), public_ports=ports)


def test_dns_rebinding_is_blocked_at_connect_time() -> None:
    # The host resolves to a public address when validated, and to loopback when used.
    dns_results = [["93.184.215.14"], ["127.0.0.1"]]

    def rebinding(host: str, seconds: float) -> Sequence[IPAddress]:
        return [ipaddress.ip_address(text) for text in dns_results.pop(0)]

    rebinding_policy = EgressPolicy(lookup=rebinding)
    egress_policy.validate_url("http://evil.example/", rebinding_policy)
    with pytest.raises(http_client.NotSentError, match="not a public host"):
        http_client.send(
            http_client.Request("X", "GET", "http://evil.example/", {}), http_client.Limits(policy=rebinding_policy)
        )


@pytest.mark.parametrize("name", ["provider.example", "shop_web_1", "_web-"])
def test_connection_uses_validated_ip_and_original_host_header(serve: Serve, name: str) -> None:
    server, lookups = serve(respond_with(200, {})), []

    def recording_lookup(host: str, seconds: float) -> Sequence[IPAddress]:
        lookups.append(host)
        return [ipaddress.ip_address("127.0.0.1")]

    loopback_policy = EgressPolicy(networks=(ipaddress.ip_network("127.0.0.0/8"),), lookup=recording_lookup)
    url = f"http://{name}:{server.port}/"
    http_client.send(http_client.Request("X", "GET", url, {}), http_client.Limits(policy=loopback_policy))
    assert lookups == [name]
    assert server.requests[0].headers["host"] == f"{name}:{server.port}"


def test_redirect_to_private_address_is_not_followed(serve: Serve, attempt_context: AttemptContext) -> None:
    server = serve(
        respond_by_route({"POST /go": respond_with(302, b"", {"Location": "http://169.254.169.254/latest/"})})
    )
    api = ApiClient("X", "", lambda access: {})
    response = api.mutate(ConnectionConfig(server.url, {}, {}), attempt_context, "POST", "/go")
    assert response.status == 302
    assert len(server.requests) == 1


# --- proxies, multiple addresses and DNS failures ---

PUBLIC_POLICY = EgressPolicy(lookup=lambda host, seconds: [ipaddress.ip_address("93.184.215.14")])


def send_get(url: str, policy: EgressPolicy = PUBLIC_POLICY) -> http_client.Response:
    return http_client.send(http_client.Request("X", "GET", url, {}), http_client.Limits(policy=policy))


def failing_lookup(host: str, seconds: float) -> Sequence[IPAddress]:
    """Fail like DNS in a network where only the proxy can resolve external names."""
    raise egress_policy.UnknownHostError(f"Could not resolve host {host}.")


@pytest.mark.parametrize("policy", [PUBLIC_POLICY, EgressPolicy(lookup=failing_lookup)])
def test_public_hosts_are_reached_through_configured_proxy(
    policy: EgressPolicy, serve: Serve, monkeypatch: pytest.MonkeyPatch
) -> None:
    proxy = serve(respond_in_sequence(respond_with(200, b""), respond_with(200, {})))
    monkeypatch.setenv("HTTPS_PROXY", proxy.url.replace("//", "//ada:p%40ss@"))
    assert send_get("http://api.example/v1", policy).status == 200
    tunnel, request = proxy.requests
    assert (tunnel.method, tunnel.target) == ("CONNECT", "api.example:80")
    # The Base64 of "ada:p@ss", from the proxy URL.
    assert tunnel.headers["proxy-authorization"] == "Basic YWRhOnBAc3M="
    assert (request.target, request.headers["host"]) == ("/v1", "api.example")


def test_proxy_rejection_raises_not_sent(serve: Serve, monkeypatch: pytest.MonkeyPatch) -> None:
    proxy = serve(respond_with_bytes(b"HTTP/1.1 407 Proxy Authentication Required\r\n\r\n"))
    monkeypatch.setenv("HTTPS_PROXY", proxy.url)
    with pytest.raises(http_client.NotSentError, match="407 Proxy Authentication Required; add the proxy username"):
        send_get("http://api.example/")


def test_proxy_is_bypassed_for_private_addresses_and_no_proxy_hosts(
    serve: Serve, monkeypatch: pytest.MonkeyPatch
) -> None:
    server, proxy = serve(respond_with(200, {})), serve(respond_with(500, {}))
    for name in ("HTTPS_PROXY", "HTTP_PROXY", "ALL_PROXY"):
        monkeypatch.setenv(name, proxy.url)
    assert http_client.send(http_client.Request("X", "GET", f"{server.url}/", {})).status == 200
    with pytest.raises(http_client.NotSentError, match="not a public host"):
        send_get("http://10.0.0.7/")
    monkeypatch.setenv("NO_PROXY", "harbour.example")
    assert network_proxy.get_proxy_for("api.harbour.example", 443) is None
    assert network_proxy.get_proxy_for("api.example", 443) == network_proxy.Proxy("127.0.0.1", proxy.port)
    assert proxy.requests == []


def test_unresponsive_first_address_falls_back_to_next() -> None:
    dead_address, live_address, release = (
        ipaddress.ip_address("2001:db8::1"),
        ipaddress.ip_address("192.0.2.1"),
        threading.Event(),
    )
    late_stream, stream = Mock(), Mock()

    def dial(address: IPAddress) -> Any:
        if address == dead_address:
            release.wait(5)
            return late_stream
        return stream

    assert happy_eyeballs.connect_first(dial, [dead_address, live_address], 3) is stream
    release.set()
    # IPv6 and IPv4 addresses are tried alternately.
    assert happy_eyeballs.interleave_families([dead_address, dead_address, live_address]) == [
        dead_address,
        live_address,
        dead_address,
    ]
    for thread in [candidate for candidate in threading.enumerate() if candidate.name == "connect"]:
        thread.join(5)
    # The connection that completes after the race is decided must be closed.
    late_stream.close.assert_called_once()


def test_cached_dns_result_is_used_on_temporary_failure_but_not_nxdomain(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    # Three lookups in turn: a success, a temporary failure (EAI_AGAIN) and NXDOMAIN (EAI_NONAME).
    dns_results: list[Any] = [[(0, 0, 0, "", ("192.0.2.1", 0))], socket.gaierror(socket.EAI_AGAIN, "Try again")]
    dns_results += [socket.gaierror(socket.EAI_NONAME, "No such name")]

    def getaddrinfo(*args: Any, **kwargs: Any) -> Any:
        if isinstance(resolved := dns_results.pop(0), OSError):
            raise resolved
        return resolved

    monkeypatch.setattr(socket, "getaddrinfo", getaddrinfo)
    resolved = [egress_policy.system_lookup("remembered.example", 1) for _ in range(2)]
    assert resolved == [[ipaddress.ip_address("192.0.2.1")]] * 2
    with pytest.raises(egress_policy.UnknownHostError, match="No such name"):
        egress_policy.system_lookup("remembered.example", 1)
