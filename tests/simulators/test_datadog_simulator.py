"""Datadog simulator: two API keys, millisecond points, eventually visible events and a monitor."""

import time
from typing import Any
from urllib.parse import urlencode

import pytest

from rollback_portal.simulators import Simulators
from tests.simulators.fixtures import RawResponse, send_request

HITS_QUERY = "sum:trace.http.request.hits{service:portal,env:production}.as_count()"


class Datadog:
    """Datadog API client for Motion Mavericks."""

    def __init__(self, simulators: Simulators) -> None:
        self.base = simulators.get_url("datadog")
        keys = simulators.account("datadog")["credentials"]
        self.headers = {"DD-API-KEY": keys["api_key"], "DD-APPLICATION-KEY": keys["app_key"]}

    def __call__(self, path: str, method: str = "GET", data: Any = None, **query: Any) -> RawResponse:
        return send_request(f"{self.base}{path}?{urlencode(query)}", method, headers=self.headers, data=data)

    def query(self, text: str, minutes: int = 10) -> RawResponse:
        now = int(time.time())
        return self("/api/v1/query", **{"from": now - 60 * minutes, "to": now, "query": text})


@pytest.fixture
def datadog(simulators: Simulators) -> Datadog:
    return Datadog(simulators)


def test_points_are_milliseconds_and_numbers(datadog: Datadog) -> None:
    payload = datadog.query(HITS_QUERY).json()
    assert payload["status"] == "ok"
    # The default query window is ten minutes. Each point is [time in milliseconds, value].
    assert payload["to_date"] - payload["from_date"] == 600_000
    (series,) = payload["series"]
    assert (series["interval"], series["metric"], series["aggr"]) == (60, "trace.http.request.hits", "sum")
    assert series["pointlist"][1][0] - series["pointlist"][0][0] == 60_000
    by_five = datadog.query(f"{HITS_QUERY}.rollup(sum, 300)").json()["series"][0]
    assert by_five["pointlist"][1][0] - by_five["pointlist"][0][0] == 300_000


def test_unknown_service_or_metric_returns_no_series(datadog: Datadog) -> None:
    assert datadog.query("sum:trace.http.request.hits{service:nobody}").json()["series"] == []
    assert datadog.query("avg:system.cpu.user{*}").json()["series"] == []
    # For comparison: two known metrics give two series, and a malformed query is an error.
    assert len(datadog.query(f"{HITS_QUERY}, {HITS_QUERY.replace('hits', 'errors')}").json()["series"]) == 2
    assert datadog.query("avg:").status == 400


def test_v2_timeseries_query_matches_v1(datadog: Datadog) -> None:
    now = int(time.time())
    attributes = {"from": (now - 600) * 1000, "to": now * 1000, "interval": 300_000}
    attributes["queries"] = [{"data_source": "metrics", "name": "a", "query": HITS_QUERY}]
    body = {"data": {"type": "timeseries_request", "attributes": {**attributes, "formulas": [{"formula": "a"}]}}}
    payload = datadog("/api/v2/query/timeseries", "POST", body).json()["data"]["attributes"]
    (series,) = datadog.query(f"{HITS_QUERY}.rollup(sum, 300)").json()["series"]
    assert [list(pair) for pair in zip(payload["times"], payload["values"][0], strict=True)] == series["pointlist"]
    body["data"]["type"] = "query"
    assert datadog("/api/v2/query/timeseries", "POST", body).status == 400


def test_accepted_event_becomes_visible_later(datadog: Datadog, simulators: Simulators) -> None:
    body = {"title": "Rolled back", "text": "to v2.30.4", "tags": ["Rollback:1"]}
    responses = [datadog("/api/v1/events", "POST", body) for _ in range(2)]
    assert [(response.status, response.json()["status"]) for response in responses] == [(202, "ok"), (202, "ok")]
    times = {"start": int(time.time()) - 600, "end": int(time.time()) + 600}
    assert datadog("/api/v1/events", **times, tags="rollback:1").json()["events"] == []
    simulators.advance(4)
    events = datadog("/api/v1/events", **times, tags="rollback:1").json()["events"]
    assert [event["tags"] for event in events] == [["rollback:1"]] * 2
    assert datadog(f"/api/v1/events/{events[0]['id']}").json()["event"]["title"] == "Rolled back"
    assert datadog("/api/v1/events", "POST", {"title": "no text"}).status == 400


def test_monitor_state_tracks_site_error_rate(datadog: Datadog, simulators: Simulators) -> None:
    monitor_id = simulators.account("datadog")["objects"]["monitor"]
    # The simulated site starts with an elevated error rate.
    assert datadog(f"/api/v1/monitor/{monitor_id}").json()["overall_state"] == "Alert"
    simulators.run_action("site", "rise", organisation="motion-mavericks", percent=0.1, since_minutes=20)
    assert datadog(f"/api/v1/monitor/{monitor_id}").json()["overall_state"] == "OK"
    simulators.run_action("site", "silence", organisation="motion-mavericks", since_minutes=20)
    assert datadog("/api/v1/monitor").json()[0]["overall_state"] == "No Data"
    assert datadog("/api/v1/monitor/1").status == 404


def test_reads_need_application_key_but_posting_events_does_not(datadog: Datadog) -> None:
    del datadog.headers["DD-APPLICATION-KEY"]
    assert datadog("/api/v1/validate").json() == {"valid": True}
    assert datadog("/api/v1/events", "POST", {"title": "a", "text": "b"}).status == 202
    assert (datadog.query(HITS_QUERY).status, datadog.query(HITS_QUERY).json()) == (403, {"errors": ["Forbidden"]})
    datadog.headers["DD-API-KEY"] = "wrong"
    assert datadog("/api/v1/validate").status == 403


def test_rate_limit_sets_reset_header(datadog: Datadog, simulators: Simulators) -> None:
    simulators.inject_fault("status", slug="datadog", reads=True, status=429)
    response = datadog("/api/v1/validate")
    assert (response.status, response.headers["x-ratelimit-reset"]) == (429, "30")
    assert "retry-after" not in response.headers
