"""`Provider.min_poll_seconds` slows routine and verification polls, and freshness follows the longer interval."""

from datetime import timedelta

import pytest

from apps.core.clock import database_now
from apps.deployments.models import Environment
from apps.providers.registry import get_provider
from apps.releases.tracking import host_polling
from apps.releases.tracking.live_status import get_live_status
from apps.rollbacks.engine import loop
from rollback_portal.sdk.contract import ROLLOUT_POLL_SPEEDUP
from tests.rollbacks.conftest import ONLY_HOSTING, Scenario

MIN_POLL_SECONDS = 60


@pytest.fixture(autouse=True)
def _rate_limited_host(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(type(get_provider("vercel")), "min_poll_seconds", MIN_POLL_SECONDS)


def poll() -> Environment:
    Environment.objects.update(next_poll_at=None)
    assert host_polling.poll_due() == 1
    return Environment.objects.get()


def is_current_after(environment: Environment, seconds: float) -> bool:
    status = get_live_status(environment, environment.live_seen_at + timedelta(seconds=seconds))
    assert status.is_stale is not status.is_current
    return status.is_current


def test_report_is_current_until_the_slower_poll_is_overdue_or_fails(scenario: Scenario) -> None:
    started_at = database_now()
    environment = poll()
    assert environment.next_poll_at >= started_at + timedelta(seconds=MIN_POLL_SECONDS)
    assert is_current_after(environment, MIN_POLL_SECONDS + 19)
    assert not is_current_after(environment, MIN_POLL_SECONDS + 21)

    scenario.outside.inject_fault("status", slug="vercel", status=401, reads=True, times=99)
    assert not is_current_after(poll(), 31)


def test_verification_waits_for_the_minimum_interval(scenario: Scenario) -> None:
    scenario.outside.update_settings("vercel", propagation_seconds=600)
    rollback = scenario.approve(scenario.propose(ONLY_HOSTING))
    started_at = database_now()
    loop.advance(rollback.pk)
    rollback.refresh_from_db()
    assert rollback.steps.get().state == "verifying"
    assert rollback.wake_at >= started_at + timedelta(seconds=MIN_POLL_SECONDS / ROLLOUT_POLL_SPEEDUP)
