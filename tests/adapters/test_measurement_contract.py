"""Every source of request metrics states what it measured."""

from datetime import UTC, datetime, timedelta

import pytest

from apps.providers.registry import get_provider
from rollback_portal.sdk.check_support import Coverage
from rollback_portal.sdk.contract import ActionCall
from rollback_portal.simulators import Simulators
from tests.adapters.conftest import Connect

SOURCES = ("prometheus", "sentry", "datadog", "cloudwatch")
PARAMETERS = {"window_minutes": 1, "below": 10_000}


@pytest.mark.parametrize("slug", SOURCES)
def test_one_minute_result_is_described(connect: Connect, slug: str) -> None:
    provider, access = get_provider(slug), connect(slug)
    for check in ("latency_p95", "error_rate"):
        started_at = datetime.now(UTC)
        result = provider.run_check(access, ActionCall(check, PARAMETERS))
        assert (result.passed, result.window_seconds, result.incomplete_reason) == (True, 60, "")
        assert 239 < (result.requests or 0) < 281  # the simulated site's requests a minute
        assert result.samples == round(result.requests or 0)
        assert result.as_of
        assert result.as_of + timedelta(seconds=(result.delay_seconds or 0) + 1) >= started_at
    assert result.value == pytest.approx(100 * (result.failures or 0) / (result.requests or 0))
    messages = [finding.message for finding in provider.check_connection(access)]
    assert any(f"every {result.resolution_seconds:g} seconds" in message for message in messages)


@pytest.mark.parametrize("slug", ["sentry", "datadog", "cloudwatch"])
def test_service_that_had_requests_earlier_is_idle(connect: Connect, simulators: Simulators, slug: str) -> None:
    simulators.run_action("site", "silence", organisation="motion-mavericks", since_minutes=10)
    for check in ("error_rate", "latency_p95"):
        result = get_provider(slug).run_check(connect(slug), ActionCall(check, PARAMETERS))
        assert (result.passed, result.value, result.requests, result.window_seconds) == (None, None, 0, 60)
        assert result.as_of
        assert result.delay_seconds


@pytest.mark.parametrize(
    ("slug", "overrides"), [("datadog", {"service": "other"}), ("cloudwatch", {"dimensions": "FunctionName=other"})]
)
def test_unknown_service_is_not_idle(connect: Connect, slug: str, overrides: dict[str, str]) -> None:
    result = get_provider(slug).run_check(connect(slug, settings=overrides), ActionCall("error_rate", PARAMETERS))
    assert (result.passed, result.requests, result.has_error) == (None, None, False)


@pytest.mark.parametrize(("count", "end"), [(200, 120), (2, 300), (0, 300)])
def test_coverage_ends_early_only_if_a_busy_service_stops_reporting(count: int, end: int) -> None:
    coverage = Coverage.from_counts({0: count, 60: count}, 0, 300, resolution_seconds=60, delay_seconds=120)
    assert (coverage.as_of.timestamp(), coverage.window_seconds) == (end, end)
