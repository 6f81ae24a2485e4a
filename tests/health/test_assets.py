"""Which assets a page names, and what their responses count as."""

from unittest.mock import Mock

import pytest

from apps.deployments.models import Environment
from apps.health.documents import parse_document
from apps.providers.runners import ProbeRoute
from rollback_portal.runner.targets.probes import Prober
from tests.health.support.application import FALLBACK, MISSING, RATE_LIMITED, run_asset_check, serve_application

pytestmark = pytest.mark.core


@pytest.fixture
def application(monkeypatch):
    monkeypatch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")
    monkeypatch.setattr("apps.health.probes.assets.MAX_CHECK_SECONDS", 600)
    with serve_application() as server:
        yield server


@pytest.fixture(params=["portal", "runner"])
def check(request, application, monkeypatch):
    route = None
    if request.param != "portal":
        monkeypatch.setenv("OUTBOUND_ALLOW", "")
        prober = Prober({"script.shop": application.url})
        monkeypatch.setattr("apps.providers.runners.probe_route.DatabaseChannel", lambda *args, **kwargs: prober)
        route = ProbeRoute(Mock(runner=None), "script.shop", application.url, is_reported=True)
    return lambda: run_asset_check(Environment(public_url=application.url), route)


def parse(source):
    return parse_document(
        Mock(body=source.encode(), headers={"content-type": "text/html; charset=utf-8"}), "https://shop.test/en/"
    )


@pytest.mark.parametrize(
    ("source", "paths"),
    [
        ("<SCRIPT defer SRC = 'a.js'></SCRIPT><link href=/b.css rel='preload stylesheet'>", ["/en/a.js", "/b.css"]),
        ('<base href="/app/"><base href="/other/"><link rel="modulepreload" href="a.js#top"/>', ["/app/a.js"]),
        ('<script src=" /café menu.js?a=1&amp;b=2&copy=3"></script>', ["/caf%C3%A9%20menu.js?a=1&b=2&copy=3"]),
        ("<!-- <script src=a.js></script> --><template><script src=b.js></script></template>", []),
        ("<noscript><link rel=stylesheet href=a.css></noscript><link rel=icon href=a.ico>", []),
        ("<script nomodule src=a.js></script><script type=application/json src=b.json></script>", []),
        ("<script data-src=a.js>write('<link rel=stylesheet href=b.css>')</script>", []),
        ('<script src=""></script><script src="data:,1"></script><script src="http://[bad"></script>', []),
        ('<script src="/cut-off', []),
    ],
)
def test_page_names_what_a_browser_would_load(source, paths):
    assert [asset.url for asset in parse(source).assets] == [f"https://shop.test{path}" for path in paths]


@pytest.mark.parametrize(
    ("body", "is_shell"),
    [
        ("<h1>Shop</h1>", True),
        ("<noscript><h1>Enable JavaScript</h1></noscript>Loading", True),
        ("<h1>Cart</h1>", False),
    ],
)
def test_shell_shows_only_its_name_or_a_placeholder(body, is_shell):
    assert parse(f"<title>Shop</title><script src=a.js></script>{body}").is_shell is is_shell


@pytest.mark.parametrize(
    ("path", "response"),
    [
        ("/v1.js", MISSING),
        ("/v1.js", FALLBACK),
        ("/site.css", MISSING),
        ("/v1.js", (503, "", "")),
        ("/v1.js", (403, "application/xml", "<Error><Code>AccessDenied</Code></Error>")),
    ],
)
def test_broken_asset_is_confirmed_with_get(application, check, path, response):
    application.responses[path] = response
    assert [asset.url for asset in check().broken] == [path]
    assert application.asset_requests == [f"GET {path}", "HEAD /site.css", "HEAD /v1.js"]


@pytest.mark.parametrize("status", [404, 405, 501])
def test_server_may_reject_head(application, check, status):
    application.head_status = status
    assert check().loaded_count == 2


@pytest.mark.parametrize("response", [RATE_LIMITED, (401, "text/html", "<p>Sign in"), (200, "text/html", "render()")])
def test_unclear_response_is_unknown(application, check, response):
    application.build("v1", response)
    result = check()
    assert (result.broken, result.unknown_urls) == ((), ("/v1.js",))


def test_other_origin_receives_no_request(application, check):
    with serve_application() as other:
        application.build("v1", (302, "", ""))
        application.location = f"{other.url}/v1.js"
        application.shell += f"<script src={other.url}/a.js></script><base href={other.url}><script src=b.js></script>"
        result = check()
    assert (other.requests, result.other_origin_count, result.broken) == ([], 2, ())


def test_preloads_do_not_displace_the_bundle(application, check):
    application.shell = (
        "".join(f"<link rel=modulepreload href=/v1.js?{index}>" for index in range(25)) + application.shell
    )
    result = check()
    assert (result.loaded_count, len(result.over_limit_urls), len(application.asset_requests)) == (20, 7, 20)
    assert "HEAD /site.css" in application.requests


def test_stylesheets_do_not_displace_the_bundle(application, check):
    links = "".join(f"<link rel=stylesheet href=/site.css?{index}>" for index in range(25))
    application.shell = links + application.shell
    application.responses["/v1.js"] = MISSING
    assert [asset.url for asset in check().measured_faults] == ["/v1.js"]


@pytest.mark.parametrize(("location", "loaded_count", "broken_count"), [("/login", 1, 1), ("/moved.js", 2, 0)])
def test_redirect_within_the_origin_is_followed(application, check, location, loaded_count, broken_count):
    application.responses |= {"/moved.js": application.responses["/v1.js"], "/v1.js": (302, "", "")}
    application.location = location
    result = check()
    assert (result.loaded_count, len(result.broken)) == (loaded_count, broken_count)


def test_script_that_the_cdn_injects_is_skipped(application, check):
    application.shell += "<script src=/cdn-cgi/email-decode.js></script>"
    result = check()
    assert (result.broken, result.other_origin_count) == ((), 1)
