"""Metric checks ignore data from before the change that they verify."""

from __future__ import annotations

import math
from collections.abc import Iterator
from datetime import timedelta
from typing import Any

import pytest
from django.utils import timezone

from apps.providers.registry import get_provider
from apps.rollbacks.planning.approved_plan import PlannedStep
from apps.rollbacks.verification.measured_window import examine_since, get_first_reading_at
from apps.rollbacks.verification.provider_checks import to_verification
from rollback_portal.sdk.contract import ActionCall, CheckResult, ConnectionConfig
from tests.adapters.support.foreign import LOSS_SHARE, FakeVendor, running_vendor


@pytest.fixture
def vendor(monkeypatch: pytest.MonkeyPatch) -> Iterator[FakeVendor]:
    with running_vendor(monkeypatch) as vendor:
        yield vendor


def examine_error_rate(vendor: FakeVendor, minutes_ago: float, **parameters: Any) -> Any:
    """Evaluate the error rate check `minutes_ago` minutes after the change."""
    check = {"name": "loss_share", "unit": LOSS_SHARE.unit, "parameters": {"below": 1, **parameters}}
    planned_step = PlannedStep({"kind": "check", "provider": "foreign", "check": check})
    now = timezone.now()
    return examine_since(
        planned_step, ConnectionConfig(vendor.url, {}, {"token": "a-token"}), now - timedelta(minutes=minutes_ago), now
    )


@pytest.mark.parametrize(
    ("minutes_ago", "holds", "expected_text"),
    [
        # The stub's metric has a resolution of 5 minutes.
        (0.5, None, "Not enough data yet"),
        (4.9, None, "Not enough data yet"),
        (7.5, True, "over 7 min"),
        (60, True, "over 20 min"),
    ],
)
def test_window_starts_after_change_and_is_inconclusive_until_long_enough(
    vendor: FakeVendor, minutes_ago: float, holds: bool | None, expected_text: str
) -> None:
    check_result = examine_error_rate(vendor, minutes_ago, window_minutes=20)
    assert check_result.passed is holds
    assert expected_text in check_result.message


def test_errors_after_change_are_reported_before_window_is_full(vendor: FakeVendor) -> None:
    vendor.rate = 25
    assert examine_error_rate(vendor, minutes_ago=6, window_minutes=20).passed is False


@pytest.mark.parametrize(("minutes_ago", "window_seconds"), [(2.2, None), (3.1, 120), (4.2, 120), (5.1, 240), (9, 360)])
def test_window_that_the_source_widens_is_used_once_it_fits(
    monkeypatch: pytest.MonkeyPatch, minutes_ago: float, window_seconds: int | None
) -> None:
    now = timezone.now()

    def run_check(access: ConnectionConfig, call: ActionCall) -> CheckResult:
        seconds = math.ceil(call.parameters["window_minutes"] / 2) * 120
        as_of = now - timedelta(minutes=1)
        return CheckResult(True, "", value=0, window_seconds=seconds, as_of=as_of, resolution_seconds=120)

    monkeypatch.setattr(get_provider("prometheus"), "run_check", run_check)
    check = {"name": "error_rate", "unit": "%", "parameters": {"below": 1, "window_minutes": 5}}
    planned_step = PlannedStep({"kind": "check", "provider": "prometheus", "check": check})
    result = examine_since(planned_step, ConnectionConfig("", {}, {}), now - timedelta(minutes=minutes_ago), now)
    assert result.window_seconds == window_seconds


@pytest.mark.parametrize(("passed", "status"), [(True, "not_yet"), (False, "violated")])
def test_incomplete_result_can_fail_a_step_but_not_pass_it(passed: bool, status: str) -> None:
    assert to_verification(CheckResult(passed, "", incomplete_reason="Events were dropped.")).status == status


@pytest.mark.parametrize(("provider", "seconds"), [("sentry", 210), ("datadog", 180), ("prometheus", 240)])
def test_timeout_starts_after_the_delay_of_the_source(provider: str, seconds: int) -> None:
    check = {"name": "latency_p95", "unit": "ms", "parameters": {"below": 1, "window_minutes": 5}}
    planned_step, now = PlannedStep({"kind": "check", "provider": provider, "check": check}), timezone.now()
    assert get_first_reading_at(planned_step, now) == now + timedelta(seconds=seconds)
