"""Test now, on the form and in the API."""

import pytest

from apps.checks import monitoring_preview
from apps.deployments.models import Monitoring, MonitoringChange
from apps.deployments.services.lifecycle import change_environment
from apps.health.probes.http import ProbeResult
from apps.health.probes.probing import PathResult
from apps.health.probes.redirects import RedirectChain
from apps.timeline.audit_log import SYSTEM
from rollback_portal.sdk.http_client import Response
from tests.accounts.factories import PersonFactory
from tests.support.clients import make_api_client, sign_in

API_PATH = "/api/v1/services/portal/environments/production/monitoring-tests"
PAGE_PATH = "/services/portal/production/monitoring-tests/"
SECRET = "bypass-4f53cda18c2b"


@pytest.fixture
def admin(shop):
    return PersonFactory(organisation=shop.organisation, roles=["admin"])


@pytest.fixture
def run_test(admin):
    api = make_api_client(admin)
    return lambda **body: api.post(API_PATH, body, "application/json")


def test_each_path_is_explained_and_nothing_is_saved(shop, site, run_test):
    site.responses = {
        "/cached": (200, {"X-Cache": "HIT"}),
        "/challenge": (403, {"cf-mitigated": "challenge"}),
        "/basic": (401, {"WWW-Authenticate": "Basic"}),
        "/missing": (404, {}),
    }
    site.redirects = {"/account": "/login?next=1", "/sso": "https://sso.test/start?token=1", "/loop": "/loop"}

    body = run_test(monitoring={"paths": ["/", *site.responses, *site.redirects], "interval_seconds": 60}).json()

    assert [(row["outcome"], row["status"], row["responder"], row["redirected_to"]) for row in body["paths"]] == [
        ("passed", 200, "application", ""),
        ("not_counted", 200, "cache", ""),
        ("not_counted", 403, "challenge", ""),
        ("not_counted", 401, "sign_in", ""),
        ("failed", 404, "application", ""),
        ("passed", 200, "application", "/login"),
        ("not_counted", 302, "other_site", "https://sso.test/start"),
        ("failed", 302, "application", "/loop"),
    ]
    assert [row["path"] for row in body["paths"] if not row["advice"]] == ["/"]
    assert body["daily_requests"] == 8 * 1440
    shop.refresh_from_db()
    assert shop.monitoring == Monitoring()


@pytest.mark.parametrize("via_runner", [False, True])
@pytest.mark.parametrize("scheme", ["Basic", "Bearer"])
def test_secret_header_is_suggested_for_a_path_that_needs_a_sign_in(scheme, via_runner):
    response = Response("site", 401, {"www-authenticate": scheme}, b"", 0.01)
    chain = RedirectChain([ProbeResult("http://shop.test/", response, via_runner=via_runner)])

    assert monitoring_preview._explain(PathResult("/api?page=1", chain), "").suggested_header == "/api Authorization"


def test_stored_headers_are_not_sent_to_an_unsaved_origin(shop, site, run_test):
    change_environment(shop, by=SYSTEM, monitoring=MonitoringChange(headers={"X-Bypass": SECRET}))
    other_url = f"http://other.test:{site.server_port}"

    assert run_test().json()["warnings"] == []
    assert run_test(public_url=other_url).json()["warnings"]
    run_test(public_url=other_url, monitoring={"headers": {"X-Bypass": "unsaved"}})
    run_test(monitoring={"headers": {}})

    assert [headers["X-Bypass"] for headers in site.request_headers] == [SECRET, None, "unsaved", None]


def test_page_tests_unsaved_values_with_and_without_javascript(shop, site, admin):
    browser = sign_in(admin)
    fields = {"public_url": shop.public_url, "monitoring_paths": "cart", "monitoring_headers": f"X-Bypass: {SECRET}"}

    fragment = browser.post(PAGE_PATH, fields, headers={"HX-Request": "true"})
    page = browser.post("/services/portal/monitoring-tests/", fields)

    for response in (fragment, page):
        assert 'data-outcome="passed"' in response.text
        assert SECRET not in response.text
    assert ("<html" in fragment.text, "<html" in page.text) == (False, True)
    for invalid in ({"monitoring_paths": "//other.test"}, {"public_url": ""}, {"monitoring_headers": SECRET}):
        response = browser.post(PAGE_PATH, fields | invalid)
        assert (response.status_code, list(response.context["form"].errors)) == (422, list(invalid))
        assert SECRET not in response.text
    assert site.paths == ["/cart", "/cart"]


def test_tests_are_rate_limited(site, run_test, monkeypatch):
    monkeypatch.setattr(monitoring_preview, "MAX_TESTS_PER_MINUTE", 0)
    assert (run_test().status_code, site.paths) == (429, [])
