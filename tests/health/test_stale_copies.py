"""A cache's expired copy: a routine refresh, or a sign that the origin server fails."""

import pytest

from apps.checks.url_checks import _judge_error_rate
from apps.health.models import SampleProblem
from apps.health.probes import PathResult, stale_copies, total_by_path
from apps.health.probes.http import ProbeResult
from apps.health.probes.redirects import RedirectChain
from rollback_portal.sdk.http_client import Response

URL = "https://shop.test/"
FAILURES = [
    {"cf-cache-status": "STALE"},
    {"cf-cache-status": "STALE", "x-vercel-cache": "HIT"},
    {"akamai-cache-status": "Miss from child, HitStale from parent"},
    {"x-cache": "TCP_REFRESH_FAIL_HIT from a23"},
    {"cache-status": "Origin; fwd=stale; fwd-status=503, Edge; fwd=uri-miss"},
    {"warning": '110 - "Response is Stale", 111 - "Revalidation Failed"'},
]
AMBIGUOUS = [{"x-cache-status": "STALE"}, {"x-cache": "HIT-STALE"}]
ROUTINE = [
    {"cf-cache-status": "HIT", "age": "3"},
    {"cf-cache-status": "UPDATING"},
    {"x-vercel-cache": "STALE"},
    {"x-nextjs-cache": "STALE", "cf-cache-status": "DYNAMIC"},
    {"akamai-cache-status": "RefreshHit from child"},
    {"cache-status": '"Netlify Edge"; hit; ttl=-30'},
    {"cache-status": '"Netlify Edge"; fwd=stale; fwd-status=304'},
    {"warning": '110 - "Response is Stale"'},
]


@pytest.fixture(autouse=True)
def no_poll_delay(monkeypatch):
    monkeypatch.setattr(stale_copies, "REFRESH_POLL_SECONDS", 0)


def build_hop(headers, status=200):
    return ProbeResult(URL, Response("site", status, headers, b"", 0.1))


def total(*chains, is_static=True):
    (totals,) = total_by_path(PathResult("/", RedirectChain(hops), is_static) for hops in chains)
    return totals.requests, totals.failures, totals.problem


@pytest.mark.parametrize("is_static", [True, False])
@pytest.mark.parametrize("headers", FAILURES + AMBIGUOUS)
def test_stale_copy_neither_passes_nor_fails(headers, is_static):
    for status in (200, 404):
        assert total([build_hop(headers, status)], is_static=is_static) == (0, 0, SampleProblem.INCOMPLETE)
    assert total([build_hop({})], [build_hop(headers)], is_static=is_static) == (1, 0, SampleProblem.INCOMPLETE)
    assert total([build_hop(headers, 503)], is_static=is_static) == (1, 1, SampleProblem.NONE)


@pytest.mark.parametrize("headers", ROUTINE)
def test_routine_cache_response_counts_for_a_static_site(headers):
    assert total([build_hop(headers)]) == (1, 0, SampleProblem.NONE)


def test_stale_redirect_prevents_a_pass_but_excuses_no_error():
    redirect = build_hop(FAILURES[0], 302)
    assert total([redirect, build_hop({})]) == (1, 0, SampleProblem.INCOMPLETE)
    assert total([redirect, build_hop({}, 500)]) == (1, 1, SampleProblem.NONE)


@pytest.mark.parametrize(
    ("headers", "other_status", "expected"),
    [
        *((headers, 200, "unknown") for headers in (FAILURES[0], AMBIGUOUS[0])),
        (FAILURES[0], 500, "failed"),
        (ROUTINE[0], 200, "passed"),
    ],
)
def test_runs_error_rate_check_does_not_pass_while_one_path_is_stale(headers, other_status, expected):
    hops = {"/": build_hop({}, other_status), "/cached": build_hop(headers)}
    result = _judge_error_rate([PathResult(path, RedirectChain([hop]), False) for path, hop in hops.items()], 1)
    assert ("unknown" if result.is_unknown else "passed" if result.ok else "failed") == expected


def test_background_update_replaces_the_stale_copy():
    stale, updating, fresh = (
        RedirectChain([build_hop({"x-cache-status": value})]) for value in ("STALE", "UPDATING", "HIT")
    )
    repeats = iter([updating, fresh])
    assert stale_copies.await_refreshes([updating, stale], lambda urls: [next(repeats)]) == [updating, fresh]


@pytest.mark.parametrize("status", ["STALE", "UPDATING"])
def test_copy_that_is_not_refreshed_stays_stale(status, monkeypatch):
    monkeypatch.setattr(stale_copies, "MAX_REFRESH_SECONDS", 0.05)
    stale, repeat = (RedirectChain([build_hop({"x-cache-status": value})]) for value in ("STALE", status))
    assert stale_copies.await_refreshes([stale], lambda urls: [repeat])[0] is stale


@pytest.mark.parametrize("headers", FAILURES)
def test_reported_failure_is_not_replaced_by_a_later_success(headers):
    stale = RedirectChain([build_hop(headers)])
    assert stale_copies.await_refreshes([stale], lambda urls: [RedirectChain([build_hop({})])]) == [stale]
