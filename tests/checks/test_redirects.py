"""URL checks of a site that redirects."""

import select
import sys
import time
from types import SimpleNamespace

import pytest

from apps.checks.url_checks import run_check
from apps.deployments.models import Environment
from apps.health.probes import probe_paths, redirects, served_version
from rollback_portal.sdk import http_client
from rollback_portal.sdk.network import egress_policy, transport
from tests.adapters.support.relay import write_certificate
from tests.runners.support.private_site import serve_site

HOME = {"path": "/", "status": 200}


@pytest.fixture
def secure_site(tmp_path, monkeypatch):
    certificate = write_certificate(tmp_path, "127.0.0.1")
    monkeypatch.setenv("SSL_CERT_FILE", str(certificate))
    http_client._get_transport.cache_clear()  # a transport keeps the CAs that it started with
    with serve_site(tmp_path, certificate) as server:
        yield server
    http_client._get_transport.cache_clear()


@pytest.fixture
def environment(site, monkeypatch):
    for module in ("checks.url_checks", "health.probes.served_version"):
        monkeypatch.setattr(f"apps.{module}.find_probe_route", lambda environment: None)
    return Environment(public_url=f"http://shop.test:{site.server_port}")


@pytest.mark.parametrize(("status", "passed"), [(200, True), (500, False), (404, False)])
def test_home_page_is_judged_by_the_page_that_it_leads_to(environment, site, status, passed):
    site.redirects = {"/": "app/", "/app/": "../sign in?token=secret#form"}
    site.status = status

    result = run_check(environment, HOME)

    assert (result.passed, result.status) == (passed, status)
    assert result.message.startswith(f"/ redirected to /sign%20in, which returned {status}")
    assert site.paths == ["/", "/app/", "/sign%20in?token=secret"]


def test_location_in_raw_utf8_is_percent_encoded(environment, site):
    site.redirects = {"/": "/entrée".encode().decode("latin-1")}
    assert run_check(environment, HOME).passed
    assert site.paths == ["/", "/entr%C3%A9e"]


def test_public_url_with_a_path_is_a_home_page(environment, site):
    environment.public_url += "/shop"
    site.redirects = {"/shop/": "/login"}
    assert run_check(environment, HOME).passed


@pytest.mark.parametrize(
    ("check", "passed"),
    [
        ({}, True),
        ({"contains": "ok", "header": {"x-version": "v1"}}, True),
        ({"contains": "Orders"}, False),
        ({"header": {"location": "/login"}}, False),
        ({"status": 302, "header": {"location": "/login"}}, True),
        ({"status": 301}, False),
        ({"method": "POST"}, False),
    ],
)
def test_conditions_apply_to_the_final_response_unless_a_redirect_is_expected(environment, site, check, passed):
    site.redirects = {"/": "/login"}
    assert run_check(environment, {"path": "/", **check}).passed is passed


@pytest.mark.parametrize(
    ("path", "location", "passed"),
    [
        ("/api/health", "/api/health/", True),
        ("/api/health", "/api/health?lang=en", True),
        ("/api/health", "/login?next=/api/health", False),
        ("/projects/demo", "/", False),
        ("/?page=health", "/?page=login", False),
    ],
)
def test_other_page_cannot_stand_in_for_the_requested_one(environment, site, path, location, passed):
    site.redirects = {path: location}
    result = run_check(environment, {"path": path, "status": 200, "contains": "ok"})
    assert (result.passed, result.status) == (passed, 200)


def test_redirect_to_www_is_followed(environment, site):
    www_url = f"http://www.shop.test:{site.server_port}/health/"
    site.redirects = {"/health": www_url}
    result = run_check(environment, {"path": "/health"})
    assert result.passed
    assert result.message.startswith(f"/health redirected to {www_url}, which returned 200")


def test_redirect_to_https_is_followed_and_stays_on_https(environment, site, secure_site):
    environment.public_url = site.url
    site.redirects = {"/": f"{secure_site.url}/"}
    secure_site.redirects = {"/": f"http://127.0.0.1:{secure_site.server_port}/login"}
    assert run_check(environment, HOME).status == 200
    assert secure_site.paths == ["/", "/login"]


def test_egress_policy_applies_to_every_hop(environment, site, secure_site, monkeypatch):
    monkeypatch.setenv("OUTBOUND_ALLOW", f"127.0.0.1:{site.server_port}")
    environment.public_url = site.url
    site.redirects = {"/health": f"{secure_site.url}/health"}
    result = run_check(environment, {"path": "/health"})
    assert (result.passed, result.status, secure_site.paths) == (False, 302, [])


def test_redirect_to_a_server_that_is_down_fails(environment, site, secure_site):
    environment.public_url = site.url
    site.redirects = {"/": secure_site.url}
    secure_site.shutdown()
    secure_site.server_close()
    assert run_check(environment, HOME).passed is False


def test_cookies_are_returned_only_within_their_chain(environment, site):
    site.redirects, site.cookie = {"/": "/"}, "session=a1"
    assert [run_check(environment, HOME).status for _ in range(2)] == [200, 200]
    assert len(site.paths) == 4


@pytest.mark.parametrize("location", ["/", "", "http://[", "ftp://shop.test/", "http://localhost:{port}/login"])
def test_loop_or_unusable_location_fails(environment, site, location):
    site.redirects = {"/": location.format(port=site.server_port)}
    result = run_check(environment, HOME)
    assert (result.passed, result.status) == (False, 302)
    assert set(site.paths) == {"/"}


def test_endless_chain_fails(environment, site):
    site.redirects = {"/" + "a" * length: "/" + "a" * (length + 1) for length in range(50)}
    assert run_check(environment, HOME).passed is False
    assert len(site.paths) == redirects.MAX_REDIRECTS + 1


@pytest.mark.parametrize(
    ("check", "passed"),
    [(HOME, True), ({**HOME, "contains": "ok"}, False), ({"path": "/", "status": 404}, False), ({"path": "/a"}, False)],
)
def test_redirect_to_another_site_shows_only_that_the_public_url_responds(environment, site, check, passed):
    sign_in_url = f"http://sso.shop.test:{site.server_port}/authorize"
    site.redirects = dict.fromkeys(["/", "/a"], f"{sign_in_url}?state=secret")

    result = run_check(environment, check)

    assert result.passed is passed
    assert result.message.endswith(f"302 to {sign_in_url}, which checks do not follow. No page was checked.")
    assert result.readings == (("unknown" if passed else "failed", result.message),)
    assert set(site.paths) == {check["path"]}


@pytest.mark.parametrize(
    ("status", "percent", "passed"), [(200, 0, True), (500, 100, False), (404, 100, False), (403, None, None)]
)
def test_error_rate_counts_the_page_behind_a_redirect(environment, site, status, percent, passed):
    site.redirects, site.status = {"/": "/login"}, status
    result = run_check(environment, {"failing_percent": 1})
    assert (result.failing_percent, result.passed) == (percent, passed)


def test_version_is_read_behind_a_redirect(environment, site):
    site.redirects = {"/version": "/version/"}
    site.body = b'{"version": "v7"}'
    environment.version_endpoint = {"path": "/version", "json": "version"}
    assert served_version.fetch_version(environment).version == "v7"

    environment.version_endpoint = {"path": "/version", "header": "x-version"}
    assert served_version.fetch_version(environment).status == 302


@pytest.mark.skipif(sys.platform != "linux", reason="needs the kernel's TCP_INFO")
def test_time_that_the_portal_waits_for_its_cpu_is_neither_latency_nor_a_timeout(environment, site, monkeypatch):
    """An hour passes on the process's clock before it connects, and again before it reads the waiting response."""
    stalls = []
    clock = SimpleNamespace(monotonic=lambda: time.monotonic() + 3600 * len(stalls))
    resolve, read = egress_policy.resolve, transport.GuardedStream.read

    def stall_and_resolve(*args, **kwargs):
        stalls.append("connect")
        return resolve(*args, **kwargs)

    def stall_and_read(stream, *args, **kwargs):
        select.select([stream.get_extra_info("socket")], [], [])
        stalls.append("read")
        return read(stream, *args, **kwargs)

    monkeypatch.setattr(http_client, "time", clock)
    monkeypatch.setattr(transport, "time", clock)
    monkeypatch.setattr(egress_policy, "resolve", stall_and_resolve)
    monkeypatch.setattr(transport.GuardedStream, "read", stall_and_read)

    result = run_check(environment, HOME)

    assert (result.passed, set(stalls)) == (True, {"connect", "read"})
    assert result.milliseconds < 3_600_000


@pytest.mark.parametrize(
    ("set_cookie", "cookie"),
    [
        ('region="north east"; Path=/', 'region="north east"'),
        ('a="1, b=2"; Expires=Wed, 21 Oct 2099 07:28:00 GMT, c=3', 'a="1, b=2"; c=3'),
        ("a=1; Domain=shop.test; SameSite=Lax", "a=1"),
        ("a=1; Path=/admin, b=2; Max-Age=0, c=3; Secure, d=4; Domain=other.test", None),
        ("city=Köln, a=1", "a=1"),
    ],
)
def test_cookie_attributes_apply(environment, site, set_cookie, cookie):
    site.responses = {"/": (302, {"Location": "/next", "Set-Cookie": set_cookie})}
    assert run_check(environment, HOME).passed
    assert site.request_headers[-1]["Cookie"] == cookie


def test_pages_get_html_and_apis_get_json(environment, site):
    site.render = lambda headers: b"<h1>Status</h1>" if "text/html" in headers["Accept"] else b'{"version": "v7"}'
    site.redirects = {"/version": "/version/", "/": "/en/"}
    environment.version_endpoint = {"path": "/version", "json": "version"}

    results = probe_paths(environment, None, ["/", "/version"])

    assert results[0].chain.final.response.body == b"<h1>Status</h1>"
    assert served_version.find_version_among(results, environment) == "v7"
    assert served_version.fetch_version(environment).version == "v7"
    for condition in ({"json": {"version": "v7"}}, {"contains": "v7"}, {"contains": "Status"}):
        assert run_check(environment, {"path": "/status", **condition}).passed
