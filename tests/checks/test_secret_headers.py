"""Where secret headers are sent, and that their values are not displayed."""

import pytest
from cryptography.fernet import Fernet

from apps.checks.url_checks import run_check
from apps.deployments.models import MonitoringChange
from apps.deployments.services.lifecycle import change_environment
from apps.health.probes import served_version
from apps.health.probes.probing import probe_paths
from apps.timeline.audit_log import SYSTEM
from tests.checks.support.probing import probe_environment

SECRET = "bypass-4f53cda18c2b"


@pytest.fixture
def protected(shop):
    change = MonitoringChange(paths=["/cart"], headers={"x-bypass": SECRET})
    return change_environment(
        shop, by=SYSTEM, monitoring=change, version_endpoint={"path": "/version", "header": "x-version"}
    )


def test_every_kind_of_probe_sends_the_headers(protected, site):
    probe_environment(protected)
    probe_paths(protected, None)
    served_version.fetch_version(protected)
    for check in ({"path": "/a"}, {"path": "/b", "method": "POST"}, {"failing_percent": 1}):
        run_check(protected, check)

    assert set(site.paths) == {"/cart", "/version", "/a", "/b"}
    assert {headers["X-Bypass"] for headers in site.request_headers} == {SECRET}


def test_headers_reach_only_the_origin_of_the_public_url(protected, site):
    www_url = f"http://www.shop.test:{site.server_port}"
    site.redirects = {"/cart": "/basket", "/basket": f"{www_url}/final?echo={SECRET}"}

    probe_paths(protected, None)
    run_check(protected, {"url": f"{www_url}/other"})
    run_check(protected, {"path": "/v1:list"})

    assert [headers["X-Bypass"] for headers in site.request_headers] == [SECRET, SECRET, None, None, SECRET]
    assert SECRET not in str(site.paths)


def test_value_that_the_site_repeats_is_masked(protected, site):
    site.body = f'{{"received": "{SECRET}"}}'.encode()
    site.deploy(SECRET)
    site.redirects = {"/cart": f"/{SECRET}"}

    (result,) = probe_paths(protected, None)
    check = run_check(protected, {"path": "/", "json": {"received": "other"}, "header": {"x-version": "v2"}})

    assert SECRET not in f"{result} {check} {served_version.fetch_version(protected)}"


def test_secret_cookie_is_sent_together_with_those_of_a_redirect(shop, site):
    shop = change_environment(shop, by=SYSTEM, monitoring=MonitoringChange(headers={"cookie": f"pass={SECRET}"}))
    site.redirects, site.cookie = {"/": "/"}, "session=1"

    probe_paths(shop, None)

    assert site.request_headers[-1].get_all("Cookie") == [f"pass={SECRET}; theme=dark; session=1"]


def test_nothing_is_measured_if_the_headers_cannot_be_decrypted(protected, site, settings):
    settings.ENCRYPTION_KEYS = [Fernet.generate_key().decode()]

    probe_round = probe_environment(protected)

    assert (probe_round.requests, site.paths) == (0, [])
    assert "secret headers" in probe_round.detail
    assert run_check(protected, {"path": "/"}).passed is None


def test_probe_without_headers_runs_no_query(shop, django_assert_num_queries):
    with django_assert_num_queries(0):
        probe_paths(shop, None)
