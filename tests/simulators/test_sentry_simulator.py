"""Sentry simulator: releases, Link header cursors, rate limit headers and hourly session data."""

import gzip
from typing import Any

import pytest

from rollback_portal.simulators import Simulators
from tests.simulators.fixtures import RawResponse, send_request

ORGANISATION = "/api/0/organizations/motion-mavericks"


class Sentry:
    """Sentry API client for Motion Mavericks."""

    def __init__(self, simulators: Simulators) -> None:
        self.base = simulators.get_url("sentry")
        self.token = simulators.account("sentry")["credentials"]["token"]

    def __call__(self, path: str, method: str = "GET", data: Any = None) -> RawResponse:
        return send_request(f"{self.base}{path}", method, headers={"Authorization": f"Bearer {self.token}"}, data=data)


@pytest.fixture
def sentry(simulators: Simulators) -> Sentry:
    return Sentry(simulators)


def test_repeated_release_creation_returns_208(sentry: Sentry, simulators: Simulators) -> None:
    body = {"version": "portal@3.0.0", "projects": ["portal"]}
    assert [sentry(f"{ORGANISATION}/releases/", "POST", body).status for _ in range(2)] == [201, 208]
    assert len(simulators.effects("sentry")) == 1
    project_releases = sentry("/api/0/projects/motion-mavericks/portal/releases/").json()
    assert project_releases[0]["version"] == "portal@3.0.0"
    assert sentry(f"{ORGANISATION}/releases/", "POST", {"projects": ["portal"]}).status == 400


def test_duplicate_deploys_are_not_deduplicated(sentry: Sentry) -> None:
    path = f"{ORGANISATION}/releases/portal%402.30.4/deploys/"
    for _ in range(2):
        assert sentry(path, "POST", {"environment": "production", "name": "d1"}).status == 201
    # The unnamed deploy is seeded.
    assert [deploy["name"] for deploy in sentry(path).json()] == ["d1", "d1", None]
    # The environment is required.
    assert sentry(path, "POST", {"name": "d1"}).status == 400


def test_list_is_paginated_by_cursor(sentry: Sentry) -> None:
    first_page = sentry(f"{ORGANISATION}/releases/?per_page=4")
    assert 'rel="next"; results="true"; cursor="0:4:0"' in first_page.headers["link"]
    last_page = sentry(f"{ORGANISATION}/releases/?per_page=4&cursor=0:4:0")
    assert 'rel="next"; results="false"' in last_page.headers["link"]
    assert len(first_page.json()) + len(last_page.json()) == 6  # all seeded releases


def test_latest_buckets_are_incomplete_and_times_are_milliseconds(sentry: Sentry) -> None:
    query = "dataset=errors&yAxis=count()&statsPeriod=10m&interval=60"
    (series,) = sentry(f"{ORGANISATION}/events-timeseries/?{query}").json()["timeSeries"]
    values = series["values"]
    assert [bucket["incomplete"] for bucket in values][-2:] == [True, True]
    assert not values[0]["incomplete"]
    assert values[1]["timestamp"] - values[0]["timestamp"] == 60_000
    # The query is rejected without its dataset, yAxis and interval parameters.
    assert sentry(f"{ORGANISATION}/events-timeseries/?statsPeriod=10m").status == 400


def test_sessions_require_hourly_interval(sentry: Sentry) -> None:
    field = "field=crash_free_rate(session)"
    assert sentry(f"{ORGANISATION}/sessions/?{field}&statsPeriod=1h&interval=5m").status == 400
    payload = sentry(f"{ORGANISATION}/sessions/?{field}&statsPeriod=2h&interval=1h").json()
    assert 0 < payload["groups"][0]["totals"]["crash_free_rate(session)"] < 1


def test_dropped_events_are_reported_by_outcome(sentry: Sentry, simulators: Simulators) -> None:
    path = f"{ORGANISATION}/stats_v2/?field=sum(quantity)&groupBy=outcome&category=error&statsPeriod=1h&interval=1h"
    assert [group["by"]["outcome"] for group in sentry(path).json()["groups"]] == ["accepted"]
    simulators.update_settings("sentry", dropped_percent=25)
    assert [group["by"]["outcome"] for group in sentry(path).json()["groups"]] == ["accepted", "rate_limited"]


def test_ingested_error_events_are_counted(sentry: Sentry, simulators: Simulators) -> None:
    objects = simulators.account("sentry")["objects"]
    path = f"{sentry.base}/api/{objects['project_number']}/envelope/"
    event = b'{"event_id":"9ec79c33ec9942ab8353589fcb2e04dc"}\n{"type":"event","length":17}\n{"message":"boom"}'
    headers = {"X-Sentry-Auth": f"Sentry sentry_version=7, sentry_key={objects['public_key']}"}
    # Remove the simulated site's own errors, so that only the two events sent here are counted.
    simulators.run_action("site", "rise", organisation="motion-mavericks", percent=0, since_minutes=20)
    for body, request_headers in ((event, headers), (gzip.compress(event), {**headers, "Content-Encoding": "gzip"})):
        assert send_request(path, "POST", headers=request_headers, body=body).json() == {
            "id": "9ec79c33ec9942ab8353589fcb2e04dc"
        }
    bad_auth = {"X-Sentry-Auth": f"Sentry sentry_key={'0' * 32}"}
    assert send_request(path, "POST", headers=bad_auth, body=event).status == 403
    query = "dataset=errors&yAxis=count()&statsPeriod=10m&interval=60"
    (series,) = sentry(f"{ORGANISATION}/events-timeseries/?{query}").json()["timeSeries"]
    assert sum(bucket["value"] for bucket in series["values"]) == 2


def test_responses_carry_rate_limit_headers(sentry: Sentry, simulators: Simulators) -> None:
    assert sentry(f"{ORGANISATION}/").headers["x-sentry-rate-limit-remaining"] == "39"
    simulators.inject_fault("status", slug="sentry", status=429, reads=True)
    response = sentry(f"{ORGANISATION}/")
    assert response.headers["x-sentry-rate-limit-remaining"] == "0"
    assert "retry-after" not in response.headers


def test_foreign_organization_is_404_and_wrong_token_is_401(sentry: Sentry) -> None:
    assert sentry("/api/0/organizations/pulse/").status == 404
    assert sentry(f"{ORGANISATION}/").json()["access"]
    sentry.token = "wrong"
    assert (sentry(f"{ORGANISATION}/").status, sentry(f"{ORGANISATION}/").json()["detail"]) == (401, "Invalid token")
