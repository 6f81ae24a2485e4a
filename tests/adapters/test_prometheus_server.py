"""Checks against a real Prometheus server that scrapes a service with known metrics."""

from __future__ import annotations

import itertools
import socket
from collections.abc import Iterator

import pytest

from apps.providers.registry import get_provider
from rollback_portal.sdk.contract import ActionCall, ConnectionConfig
from tests.adapters.support.raw import RawRequest, RawServer, respond_with
from tests.portal.prometheus import run_prometheus
from tests.support.waiting import wait_until

pytestmark = pytest.mark.slow

MIN_SCRAPES = 8  # before querying; rates need at least two
METRICS_TEMPLATE = """\
http_requests_total{{code="200"}} {good}
http_requests_total{{code="500"}} {bad}
http_request_duration_seconds_bucket{{le="0.1"}} {quick}
http_request_duration_seconds_bucket{{le="0.5"}} {all}
http_request_duration_seconds_bucket{{le="+Inf"}} {all}
http_request_duration_seconds_count {all}
"""
CONFIG_TEMPLATE = """\
global: {{scrape_interval: 100ms, scrape_timeout: 100ms}}
scrape_configs: [{{job_name: shop, static_configs: [{{targets: ["127.0.0.1:{port}"]}}]}}]
"""


@pytest.fixture(scope="module")
def shop() -> Iterator[RawServer]:
    """A service with 100 requests between scrapes: 8 fail and 90 take less than 100 ms."""
    scrapes = itertools.count(1)

    def respond(request: RawRequest, connection: socket.socket) -> None:
        scrape_number = next(scrapes)
        text = METRICS_TEMPLATE.format(
            good=92 * scrape_number, bad=8 * scrape_number, quick=90 * scrape_number, all=100 * scrape_number
        )
        respond_with(200, text.encode(), {"Content-Type": "text/plain; version=0.0.4"})(request, connection)

    server = RawServer(respond)
    yield server
    server.close()


@pytest.fixture(scope="module")
def prometheus_url(shop: RawServer, tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    """The URL of a Prometheus server that has scraped the service several times."""
    with run_prometheus(tmp_path_factory.mktemp("prometheus"), CONFIG_TEMPLATE.format(port=shop.port)) as server:
        wait_until(lambda: len(shop.requests) > MIN_SCRAPES, timeout=60, description="enough scrapes")
        yield server


@pytest.fixture
def access(prometheus_url: str, allow_loopback: None) -> ConnectionConfig:
    """Connection config for Prometheus with default settings."""
    return ConnectionConfig(prometheus_url, {}, {})


def test_checks_return_known_metric_values(access: ConnectionConfig) -> None:
    adapter = get_provider("prometheus")
    error_rate = adapter.run_check(access, ActionCall("error_rate", {"window_minutes": 1, "below": 5}))
    # The scraped service fails 8% of its requests.
    assert (error_rate.passed, round(error_rate.value or 0, 6)) == (False, 8)
    latency = adapter.run_check(access, ActionCall("latency_p95", {"window_minutes": 1, "below": 400}))
    assert (latency.passed, round(latency.value or 0, 3)) == (True, 300), (
        "p95 is interpolated halfway between the 100 ms and 500 ms buckets"
    )
    query = 'sum(rate(http_requests_total{code="500"}[$window])) / sum(rate(http_requests_total[$window]))'
    custom_result = adapter.run_check(access, ActionCall("value", {"window_minutes": 1, "below": 1, "query": query}))
    assert (custom_result.passed, round(custom_result.value or 0, 6)) == (True, 0.08)


def test_wrong_label_and_invalid_query_give_unknown_result(access: ConnectionConfig) -> None:
    adapter = get_provider("prometheus")
    wrong_label_result = adapter.run_check(
        ConnectionConfig(access.base_url, {"status_label": "status"}, {}),
        ActionCall("error_rate", {"window_minutes": 1, "below": 5}),
    )
    assert (wrong_label_result.passed, wrong_label_result.value) == (None, None)
    invalid_query_result = adapter.run_check(
        access, ActionCall("value", {"window_minutes": 1, "below": 1, "query": "sum(rate(http_requests_total[$window]"})
    )
    assert invalid_query_result.passed is None
    assert "parse error" in invalid_query_result.message


def test_preflight_passes_with_default_settings(access: ConnectionConfig) -> None:
    findings = get_provider("prometheus").check_connection(access)
    assert {(finding.code, finding.level) for finding in findings} == {
        ("sign-in", "ok"),
        ("error_rate", "ok"),
        ("latency_p95", "ok"),
    }
