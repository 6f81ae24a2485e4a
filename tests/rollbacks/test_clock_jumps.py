"""After a clock was set back, everything goes on, and nothing that was seen “later” is taken for what is so now."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

import pytest
import time_machine
from django.utils import timezone

from apps.checks.models import ProbeRound
from apps.checks.probe import probe_due
from apps.deployments.production import host, host_watch
from apps.deployments.production.live_status import state
from apps.incidents.health import health
from apps.rollbacks.engine import worker
from apps.rollbacks.models import Rollback, Worker
from apps.rollbacks.verification import hold_time
from apps.timeline.clock import standing_at
from rollback_portal.clock_jumps import Clock
from tests.rollbacks.conftest import ONLY_HOSTING, Stage, move_to

AHEAD = timedelta(hours=3)


def watch_ahead(stage: Stage) -> Clock:
    """Let a worker do one round of its work while the clocks of its machine and of Postgres are ahead."""
    clock, then = Clock(), timezone.now() + AHEAD
    with time_machine.travel(then), standing_at(then):
        worker.beat()
        clock.look()
        assert (probe_due(), host_watch.look_due()) == (1, 1)
    stage.environment.refresh_from_db()
    return clock


def test_nothing_from_the_future_is_said_to_be_so_now(stage: Stage) -> None:
    watch_ahead(stage)
    assert health(stage.environment).state == "unmeasured"
    assert not state(stage.environment).is_current
    assert worker.workers_alive() == 0


@pytest.mark.parametrize("started_again", [False, True], ids=["by the same worker", "by the next one"])
def test_production_is_watched_again_at_once(stage: Stage, caplog: Any, started_again: bool) -> None:
    clock = watch_ahead(stage)
    if started_again:
        clock = Clock()
    else:
        worker.beat()
    move_to(stage, "v2.30.4")
    clock.look()
    assert (probe_due(), host_watch.look_due()) == (1, 1)
    stage.environment.refresh_from_db()
    assert (stage.environment.live, state(stage.environment).is_current) == (stage.good, True)
    assert health(stage.environment).state == "in_order"
    clock.look()
    assert caplog.text.count("was set back by") == 1


def test_a_host_that_says_the_same_again_is_heard(stage: Stage) -> None:
    watch_ahead(stage).look()
    host_watch.look_due()
    stage.environment.refresh_from_db()
    assert state(stage.environment).is_current


def test_one_machine_that_was_ahead_holds_up_no_other(stage: Stage) -> None:
    with time_machine.travel(timezone.now() + AHEAD):
        assert (probe_due(), host_watch.look_due()) == (1, 1)
    host.forget()
    move_to(stage, "v2.30.4")
    assert host_watch.look(stage.environment).live == stage.bad, "read before the last word, it may have asked before"
    stage.environment.refresh_from_db()
    assert host_watch.look(stage.environment).live == stage.good
    for moment in (stage.environment.look_at, stage.environment.probes.get().next_at, ProbeRound.objects.get().at):
        assert moment < timezone.now() + timedelta(minutes=1)


def test_a_run_that_rested_meanwhile_goes_on(stage: Stage) -> None:
    rollback = stage.approve(stage.propose(ONLY_HOSTING))
    clock = watch_ahead(stage)
    Rollback.objects.filter(pk=rollback.pk).update(wake_at=timezone.now() + AHEAD)
    clock.look()
    assert worker.due() == [rollback.pk]
    assert not Worker.objects.exists()


def test_a_check_that_has_to_hold_neither_gains_nor_loses_time() -> None:
    now, needed = timezone.now(), timedelta(seconds=10)
    before = hold_time.look(None, True, now + AHEAD, needed)
    assert hold_time.look(before, True, now, needed).done_at == now + needed
