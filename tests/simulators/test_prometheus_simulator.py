"""Prometheus simulator: string values, empty results, 400 and 422 errors, and the supported PromQL subset."""

from typing import Any
from urllib.parse import quote

import pytest

from rollback_portal.simulators import Simulators
from tests.simulators.fixtures import RawResponse, send_request

TOTAL_QUERY = "sum(increase(http_requests_total[5m]))"


class Prometheus:
    """Prometheus API client for Motion Mavericks."""

    def __init__(self, simulators: Simulators) -> None:
        self.base = simulators.get_url("prometheus")
        self.token = simulators.account("prometheus")["credentials"]["token"]

    def __call__(self, path: str) -> RawResponse:
        return send_request(f"{self.base}{path}", headers={"Authorization": f"Bearer {self.token}"})

    def query(self, text: str) -> Any:
        return self(f"/api/v1/query?query={quote(text)}").json()["data"]


@pytest.fixture
def prometheus(simulators: Simulators) -> Prometheus:
    return Prometheus(simulators)


def test_values_are_strings_and_no_data_is_empty_list(prometheus: Prometheus) -> None:
    query_result = prometheus.query(TOTAL_QUERY)
    assert query_result["resultType"] == "vector"
    (series,) = query_result["result"]
    # A sample is [timestamp, value].
    assert isinstance(series["value"][1], str)
    assert series["metric"] == {}
    assert prometheus.query("sum(rate(nothing_total[5m]))")["result"] == []
    assert prometheus.query("vector(0) / 0")["result"][0]["value"][1] == "NaN"
    assert prometheus.query("2 * 3")["resultType"] == "scalar"


def test_counter_rate_matches_increase(prometheus: Prometheus, simulators: Simulators) -> None:
    totals = {
        series["metric"]["code"]: float(series["value"][1])
        for series in prometheus.query("http_requests_total")["result"]
    }
    assert set(totals) == {"200", "500"}
    rate = float(prometheus.query("sum(rate(http_requests_total[5m])) * 300")["result"][0]["value"][1])
    assert rate == pytest.approx(float(prometheus.query(TOTAL_QUERY)["result"][0]["value"][1]), rel=0.02)


@pytest.mark.parametrize(
    "text", ["sum(", "rate(http_requests_total)", "sum(http_requests_total[5m])", "nope(1)", "a ! b"]
)
def test_invalid_expression_returns_400(prometheus: Prometheus, text: str) -> None:
    response = prometheus(f"/api/v1/query?query={quote(text)}")
    assert (response.status, response.json()["errorType"]) == (400, "bad_data")


def test_unevaluable_query_returns_422(prometheus: Prometheus) -> None:
    # Labels that do not match give an empty result, not an error; only the second query cannot be evaluated.
    text = "sum(http_requests_total) / sum by (le) (http_request_duration_seconds_bucket)"
    assert prometheus.query(text)["result"] == []
    text = 'sum by (job) (up) / rate({job="portal"}[5m])'
    assert prometheus(f"/api/v1/query?query={quote(text)}").status == 422


def test_range_query_returns_one_value_per_step(prometheus: Prometheus) -> None:
    (series,) = prometheus(f"/api/v1/query_range?query={quote(TOTAL_QUERY)}&start=100000&end=100300&step=60").json()[
        "data"
    ]["result"]
    # 300 seconds at a 60-second step, including both ends. The request below asks for too many points.
    assert len(series["values"]) == 6
    assert prometheus("/api/v1/query_range?query=up&start=0&end=99999&step=1").status == 400


def test_range_selector_returns_matrix(prometheus: Prometheus) -> None:
    query_result = prometheus.query("http_requests_total{code='500'}[5m]")
    assert query_result["resultType"] == "matrix"
    counts = [float(value) for _, value in query_result["result"][0]["values"]]
    assert len(counts) == 20  # one for each scrape
    assert counts == sorted(counts)


def test_increase_needs_two_samples(prometheus: Prometheus, simulators: Simulators) -> None:
    simulators.update_settings("prometheus", scrape_seconds=60)
    assert prometheus.query("sum(increase(http_requests_total[60s]))")["result"] == []
    assert prometheus.query("sum(increase(http_requests_total[120s]))")["result"]


def test_metric_and_label_names_are_listed(prometheus: Prometheus) -> None:
    assert "http_requests_total" in prometheus("/api/v1/label/__name__/values").json()["data"]
    assert "code" in prometheus("/api/v1/labels").json()["data"]


def test_series_targets_rules_and_alerts_are_served(prometheus: Prometheus, simulators: Simulators) -> None:
    (series,) = prometheus("/api/v1/series?match[]=" + quote('http_requests_total{code="500"}')).json()["data"]
    assert series["service"] == "portal"
    assert prometheus("/api/v1/series?match[]=" + quote("a{")).status == 400
    assert prometheus("/api/v1/metadata").json()["data"]["up"][0]["type"] == "gauge"
    assert prometheus("/api/v1/targets").json()["data"]["activeTargets"][0]["scrapeInterval"] == "15s"
    # The simulated site starts with an elevated error rate; setting it to 0% clears the alert.
    assert prometheus("/api/v1/rules").json()["data"]["groups"][0]["rules"][0]["state"] == "firing"
    simulators.run_action("site", "rise", organisation="motion-mavericks", percent=0, since_minutes=5)
    assert prometheus("/api/v1/alerts").json()["data"] == {"alerts": []}


def test_series_are_scoped_to_token_and_wrong_token_is_401(prometheus: Prometheus, simulators: Simulators) -> None:
    assert prometheus.query('http_requests_total{service="pulse-messages"}')["result"] == []
    prometheus.token = simulators.account("prometheus")["organisations"]["pulse"]["credentials"]["token"]
    assert prometheus.query('http_requests_total{service="pulse-messages"}')["result"]
    prometheus.token = "wrong"
    assert prometheus("/api/v1/query?query=up").status == 401
