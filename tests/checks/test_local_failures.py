"""A request that fails on the portal's or the runner's side says nothing about the site."""

import errno
import socket
import threading
import time
from ipaddress import ip_address
from unittest.mock import Mock

import httpcore
import pytest

from apps.checks.url_checks import run_check
from apps.health.probes import probe_url
from apps.health.status import get_health
from rollback_portal.adapters.sql.client import open_connection
from rollback_portal.runner.network import local_errors
from rollback_portal.runner.protocol import Job, JobKind
from rollback_portal.runner.targets import probes
from rollback_portal.sdk.capabilities.catalogue import DatabaseUnreachableError
from rollback_portal.sdk.contract import ConnectionConfig
from rollback_portal.sdk.http_client import NotSentError
from rollback_portal.sdk.network import egress_policy, happy_eyeballs
from tests.adapters.conftest import allow_loopback, serve
from tests.adapters.support.raw import respond_with_bytes
from tests.checks.support.network import fail_connections
from tests.checks.support.probing import probe_environment
from tests.health.states import get_health_state

__all__ = ["allow_loopback", "serve"]
LOCAL = ["ENETUNREACH", "ENETDOWN", "EADDRNOTAVAIL", "EAFNOSUPPORT", "EPERM", "EACCES", "EMFILE", "ENOBUFS", "EINVAL"]
REMOTE = ["ECONNREFUSED", "ECONNRESET", "ETIMEDOUT", "EHOSTUNREACH", "EHOSTDOWN"]


@pytest.fixture(params=["portal", "runner"])
def is_measured(request, site):
    url = f"http://shop.test:{site.server_port}/"
    if request.param == "portal":
        return lambda: probe_url(url, None).is_measured
    job = Job(JobKind.HTTP, "script.shop", probes.OPERATION, {"method": "GET", "urls": [url]}, read_only=True)
    return lambda: not probes.Prober({"script.shop": url}).run(job).data["outcomes"][0]["is_unknown"]


def resolve_with(monkeypatch, get_addresses):
    def getaddrinfo(host, port, *args, **kwargs):
        return [(socket.AF_INET, socket.SOCK_STREAM, 0, "", (address, port)) for address in get_addresses(host)]

    monkeypatch.setattr(socket, "getaddrinfo", getaddrinfo)


def test_only_errors_that_the_site_can_cause_count(is_measured, monkeypatch):
    failures = fail_connections(monkeypatch, {})
    for name in LOCAL + REMOTE:
        failures["127.0.0.1"] = getattr(errno, name)
        assert is_measured() is (name in REMOTE), name


def test_unreachable_route_is_not_a_dead_host(is_measured, monkeypatch):
    fail_connections(monkeypatch, {"127.0.0.1": errno.EHOSTUNREACH})
    monkeypatch.setattr(socket.socket, "connect_ex", lambda *args: errno.EHOSTUNREACH)
    assert not is_measured()


def test_failure_counts_if_any_address_was_reached(is_measured, monkeypatch):
    addresses = ["127.0.0.1", "127.0.0.2"]
    resolve_with(monkeypatch, lambda host: addresses)
    failures = fail_connections(monkeypatch, {"127.0.0.1": errno.ENETUNREACH, "127.0.0.2": errno.EPERM})
    assert not is_measured()
    failures["127.0.0.2"] = errno.ECONNREFUSED
    assert is_measured()
    addresses.reverse()
    assert is_measured()


def test_missing_ipv6_route_does_not_hide_a_timeout():
    finished = threading.Event()

    def dial(address):
        if address.version == 6:
            raise local_errors.LocalNetworkError
        finished.wait(5)
        return Mock()

    with pytest.raises(httpcore.ConnectTimeout):
        happy_eyeballs.connect_first(dial, [ip_address("127.0.0.1"), ip_address("::1")], 0.4)
    finished.set()


def test_failure_to_write_the_request_does_not_count(is_measured, monkeypatch):
    for method in ("send", "sendall"):
        monkeypatch.setattr(socket.socket, method, Mock(side_effect=OSError(errno.ENOBUFS, "No buffer space")))
    assert not is_measured()


def test_exhausted_pool_does_not_count(site, monkeypatch):
    monkeypatch.setattr(httpcore.ConnectionPool, "handle_request", Mock(side_effect=httpcore.PoolTimeout))
    assert not probe_url(site.url, None).is_measured


@pytest.mark.parametrize(
    ("reply", "counts"),
    [
        ("403 Forbidden", False),
        ("407 Proxy Authentication Required", False),
        ("502 Bad Gateway\r\nProxy-Status: egress; error=dns_timeout", False),
        ("503 Service Unavailable\r\nX-Squid-Error: ERR_CONNECT_FAIL 101", False),
        ("503 Service Unavailable\r\nX-Squid-Error: ERR_CONNECT_FAIL 111", True),
        ("504 Gateway Timeout", True),
    ],
)
def test_proxy_error_counts_only_if_the_proxy_tried_the_site(serve, monkeypatch, reply, counts):
    proxy = serve(respond_with_bytes(f"HTTP/1.1 {reply}\r\n\r\n".encode()))
    monkeypatch.setenv("HTTPS_PROXY", proxy.url)
    monkeypatch.setattr(egress_policy, "resolve", lambda *args, **kwargs: [])  # left to the proxy
    assert probe_url("https://shop.test/", None).is_measured is counts
    assert len(proxy.requests) == 1

    fail_connections(monkeypatch, {"127.0.0.1": errno.ECONNREFUSED})
    assert not probe_url("https://shop.test/", None).is_measured


@pytest.mark.parametrize("address", ["127.0.0.1", "127.0.0.2"], ids=["first request", "redirect"])
@pytest.mark.parametrize(
    ("code", "passed", "health"), [(errno.ENETUNREACH, None, "unmeasured"), (errno.ECONNREFUSED, False, "broken")]
)
def test_checks_and_health_are_unknown_without_a_network(shop, site, monkeypatch, address, code, passed, health):
    site.redirects = {"/": f"http://www.shop.test:{site.server_port}/home"}
    resolve_with(monkeypatch, lambda host: ["127.0.0.2" if host.startswith("www.") else "127.0.0.1"])
    fail_connections(monkeypatch, {address: code})

    assert run_check(shop, {"path": "/"}).passed is passed
    assert run_check(shop, {"failing_percent": 1}).passed is passed
    probe_environment(shop)
    assert get_health_state(get_health(shop)) == health


@pytest.mark.parametrize("has_route", [True, False])
def test_database_is_down_only_if_the_portal_has_a_route_to_it(allow_loopback, unreachable_url, monkeypatch, has_route):
    if not has_route:
        monkeypatch.setattr(socket.socket, "connect_ex", lambda *args: errno.ENETUNREACH)
    url = f"{unreachable_url.replace('http', 'postgresql')}/shop"
    config = ConnectionConfig(url, {"user": "shop", "tls": "require"}, {"password": "secret"})
    with pytest.raises(NotSentError) as raised, open_connection(config, time.monotonic() + 30, requires_scripts=False):
        pass
    assert isinstance(raised.value, DatabaseUnreachableError) is has_route


@pytest.mark.parametrize("has_route", [True, False])
@pytest.mark.parametrize("methods", [["connect"], ["send", "sendall"], ["recv", "recv_into"]])
def test_timeout_counts_only_if_the_route_still_exists(is_measured, monkeypatch, methods, has_route):
    class SilentSocket(socket.socket):
        """Times out in `methods`."""

    def connect(endpoint, *args, **kwargs):
        if "connect" in methods:
            raise TimeoutError
        return SilentSocket(fileno=create_connection(listener.getsockname()).detach())

    for method in methods:
        setattr(SilentSocket, method, Mock(side_effect=TimeoutError))
    create_connection = socket.create_connection
    monkeypatch.setattr(socket, "create_connection", connect)
    monkeypatch.setattr(socket.socket, "connect_ex", lambda *args: 0 if has_route else errno.ENETUNREACH)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        assert is_measured() is has_route
