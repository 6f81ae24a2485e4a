"""Where secret headers are sent, and that their values are not displayed."""

from dataclasses import replace

import pytest
from cryptography.fernet import Fernet

from apps.checks.url_checks import run_check
from apps.core.exceptions import InvalidInputError
from apps.deployments.models import MonitoringChange
from apps.deployments.services import clean_headers
from apps.deployments.services.lifecycle import change_environment
from apps.deployments.views.monitoring_forms import HeadersField
from apps.health.models import SampleProblem
from apps.health.probes import served_version
from apps.health.probes.probing import Doubt, probe_paths, total_by_path
from apps.timeline.audit_log import SYSTEM
from tests.checks.support.probing import probe_environment

pytestmark = pytest.mark.core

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
    site.redirects = {"/cart": "/basket", "/basket": f"{www_url}/final"}

    probe_paths(protected, None)
    run_check(protected, {"url": f"{www_url}/other"})
    run_check(protected, {"path": "/v1:list"})

    assert [headers["X-Bypass"] for headers in site.request_headers] == [SECRET, SECRET, None, None, SECRET]

    site.redirects["/basket"] += f"?echo={SECRET}"
    assert not probe_paths(protected, None)[0].is_counted
    assert SECRET not in str(site.paths)


def test_value_that_the_site_repeats_is_masked(protected, site):
    site.body = f'{{"received": "{SECRET}"}}'.encode()
    site.deploy(SECRET)
    site.redirects = {"/cart": f"/{SECRET}"}

    (result,) = probe_paths(protected, None)
    check = run_check(protected, {"path": "/", "json": {"received": "other"}, "header": {"x-version": "v2"}})

    assert f"/{SECRET}" in site.paths
    assert run_check(protected, {"path": "/", "json": {"received": SECRET}}).passed
    assert (
        SECRET
        not in f"{result} {result.summary} {total_by_path([result])} {check} {served_version.fetch_version(protected)}"
    )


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


def test_header_with_the_longest_matching_path_is_sent():
    entered = HeadersField().clean("/api/v1:admin authorization: admin\n/api/  Authorization: a:b\nAuthorization: site")
    headers = clean_headers(entered, "https://shop.test/app")
    expected = {
        "/app/api?page=1": "a:b",
        "/app/api/orders": "a:b",
        "/app/api/v1:admin": "admin",
        "/app/apiary": "site",
        "/app/api/%2e%2e/blog": "site",
        "/api": "site",
    }

    assert {path: headers.select(f"https://shop.test{path}").values["Authorization"] for path in expected} == expected
    assert headers.select("http://shop.test/app/api").values == {}


@pytest.mark.parametrize("path", [SECRET, f"/api {SECRET}", f"/api?key={SECRET}", f"/../{SECRET}", "/api/*"])
def test_invalid_header_path_is_refused_without_quoting_it(path):
    with pytest.raises(InvalidInputError) as error:
        clean_headers({f"{path} Authorization": "value"}, "https://shop.test")
    assert SECRET not in str(error.value)


@pytest.mark.parametrize(
    ("key", "status", "location", "body", "doubt"),
    [
        ("/orders Authorization", 401, "", b"", Doubt.REJECTED_HEADERS),
        ("X-Api-Key", 403, "", b"", Doubt.REJECTED_HEADERS),
        ("Cookie", 302, "/login", b"Welcome", Doubt.REJECTED_HEADERS),
        ("Cookie", 200, "", b"<input type=password>", Doubt.REJECTED_HEADERS),
        ("/orders Cookie", 302, "/login", b"Welcome", Doubt.LEFT_HEADER_PATH),
        ("/orders Cookie", 302, "https://sso.test/", b"", Doubt.LEFT_HEADER_PATH),
        ("/orders Authorization", 500, "", b"", None),
        ("/orders Authorization", 200, "", b"Oops", None),
        ("/orders Cookie", 302, "/orders/", b"Oops", None),
        ("X-Bypass", 200, "", b"<input type=password>", None),
        ("/other Authorization", 401, "", b"", None),
    ],
)
def test_expired_credential_is_unknown_and_other_errors_fail(shop, site, key, status, location, body, doubt):
    change = MonitoringChange(paths=["/orders"], required_text={"/orders": "Orders"}, headers={key: SECRET})
    shop = change_environment(shop, by=SYSTEM, monitoring=change)
    shop.probe_settings = replace(shop.monitoring, unconfirmed_paths=()).to_stored()
    site.responses, site.body = {"/orders": (status, {"Location": location})}, body

    (result,) = probe_paths(shop, None)
    (totals,) = total_by_path([result])

    assert result.doubt is doubt
    assert (totals.failures, totals.problem) == ((0, SampleProblem.INCOMPLETE) if doubt else (1, SampleProblem.NONE))
    assert run_check(shop, {"path": "/orders", "contains": "Orders"}).passed is (None if doubt else False)


def test_path_is_in_doubt_if_only_some_requests_are_refused(protected, site):
    results = probe_paths(protected, None)
    site.status = 401

    (totals,) = total_by_path(results + probe_paths(protected, None))

    assert (totals.requests, totals.failures, totals.problem) == (1, 0, SampleProblem.INCOMPLETE)
