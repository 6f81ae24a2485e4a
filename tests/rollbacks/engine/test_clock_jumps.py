"""After a clock is set back, work continues and future-dated observations are not treated as current."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

import pytest
import time_machine
from django.utils import timezone

from apps.checks.probe import run_due_probes
from apps.core.clock import frozen_at
from apps.health.models import ProbeRound
from apps.health.status import get_health
from apps.portal.database.clock_jumps import ClockMonitor
from apps.releases.tracking import host, host_polling
from apps.releases.tracking.live_status import get_live_status
from apps.rollbacks.engine import worker
from apps.rollbacks.models import Rollback, Worker
from apps.rollbacks.verification import hold_time
from tests.health.states import get_health_state
from tests.rollbacks.conftest import ONLY_HOSTING, Scenario, deploy_externally

CLOCK_SKEW = timedelta(hours=3)


def run_worker_with_skewed_clock(scenario: Scenario) -> ClockMonitor:
    """Run one worker cycle while the host and Postgres clocks are ahead."""
    clock, future = ClockMonitor(), timezone.now() + CLOCK_SKEW
    with time_machine.travel(future), frozen_at(future):
        worker.write_heartbeat()
        clock.check()
        assert (run_due_probes(), host_polling.poll_due()) == (1, 1)
    scenario.environment.refresh_from_db()
    return clock


def test_future_dated_observations_are_not_current(scenario: Scenario) -> None:
    run_worker_with_skewed_clock(scenario)
    assert get_health_state(get_health(scenario.environment)) == "unmeasured"
    assert not get_live_status(scenario.environment).is_current
    assert worker.count_live_workers() == 0


@pytest.mark.parametrize("restarted", [False, True], ids=["same worker", "restarted worker"])
def test_polling_resumes_immediately_after_clock_is_set_back(scenario: Scenario, caplog: Any, restarted: bool) -> None:
    clock = run_worker_with_skewed_clock(scenario)
    if restarted:
        clock = ClockMonitor()
    else:
        worker.write_heartbeat()
    deploy_externally(scenario, "v2.30.4")
    clock.check()
    assert (host_polling.poll_due(), run_due_probes()) == (1, 1)
    scenario.environment.refresh_from_db()
    assert (scenario.environment.live, get_live_status(scenario.environment).is_current) == (scenario.good, True)
    assert get_health_state(get_health(scenario.environment)) == "in_order"
    clock.check()
    assert caplog.text.count("clock moved back by") == 1


def test_unchanged_provider_state_becomes_current_again(scenario: Scenario) -> None:
    run_worker_with_skewed_clock(scenario).check()
    host_polling.poll_due()
    scenario.environment.refresh_from_db()
    assert get_live_status(scenario.environment).is_current


def test_clock_skew_on_one_machine_does_not_block_others(scenario: Scenario) -> None:
    with time_machine.travel(timezone.now() + CLOCK_SKEW):
        assert (run_due_probes(), host_polling.poll_due()) == (1, 1)
    host.clear_cache()
    deploy_externally(scenario, "v2.30.4")
    assert host_polling.poll_host_now(scenario.environment).live == scenario.bad, (
        "the first poll is ignored because it may predate the future-dated observation"
    )
    scenario.environment.refresh_from_db()
    assert host_polling.poll_host_now(scenario.environment).live == scenario.good
    for timestamp in (
        scenario.environment.next_poll_at,
        scenario.environment.probes.get().next_at,
        ProbeRound.objects.get().at,
    ):
        assert timestamp < timezone.now() + timedelta(minutes=1)


def test_sleeping_run_resumes_after_clock_is_set_back(scenario: Scenario) -> None:
    rollback = scenario.approve(scenario.propose(ONLY_HOSTING))
    clock = run_worker_with_skewed_clock(scenario)
    Rollback.objects.filter(pk=rollback.pk).update(wake_at=timezone.now() + CLOCK_SKEW)
    clock.check()
    assert worker.list_due_run_ids() == [rollback.pk]
    assert not Worker.objects.exists()


def test_hold_time_is_unaffected_by_clock_jump() -> None:
    now, hold_duration = timezone.now(), timedelta(seconds=10)
    previous_state = hold_time.apply_poll(None, True, now + CLOCK_SKEW, hold_duration)
    assert hold_time.apply_poll(previous_state, True, now, hold_duration).completes_at == now + hold_duration
