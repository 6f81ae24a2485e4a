"""Checks that must pass continuously: the time is measured by polling, without a sleeping worker."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from apps.approvals.requests import lifecycle as questions
from apps.approvals.requests.ballot import Ballot
from apps.core.clock import database_now
from apps.rollbacks import lifecycle
from apps.rollbacks.engine import loop
from apps.rollbacks.interventions import requests
from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.verification.hold_time import HoldProgress, apply_poll
from apps.timeline.models import Event
from tests.html import compact_html
from tests.rollbacks.conftest import Scenario, deploy_externally
from tests.support.clients import sign_in

START = datetime(2026, 12, 1, 3, 12, tzinfo=UTC)
HOLD_DURATION = timedelta(minutes=15)
HOLD_PLAYBOOK = """
version: 1
slug: holds
name: Holds
approvals: {all_of: [founder, client-success-lead]}
steps:
  - {name: The portal goes on answering, check: {path: /api/health, holds_minutes: 15, within_seconds: 600}}
  - {name: Look at it, human: Look.}
"""


def replay_observations(*observations: tuple[float, bool | None]) -> HoldProgress:
    """Return a check's hold progress after these (minute, result) observations."""
    progress = None
    for minute, passed in observations:
        progress = apply_poll(progress, passed, START + timedelta(minutes=minute), HOLD_DURATION)
    assert progress
    return progress


def poll_every_half_minute(until: int, passed: bool | None = True, since: int = 0) -> list[tuple[float, bool | None]]:
    return [(half_minute / 2, passed) for half_minute in range(since * 2, until * 2 + 1)]


@pytest.mark.parametrize(
    ("observations", "held_minutes", "is_over"),
    [
        (poll_every_half_minute(9), 9, False),
        (poll_every_half_minute(15), 15, True),
        ([*poll_every_half_minute(14), (14.5, False)], 0, False),
        ([*poll_every_half_minute(14), (14.5, False), *poll_every_half_minute(20, since=15)], 5, False),
        (
            [
                *poll_every_half_minute(5),
                *poll_every_half_minute(8, None, since=6),
                *poll_every_half_minute(10, since=9),
            ],
            7,
            False,
        ),  # unreadable results do not count
        ([*poll_every_half_minute(5), *poll_every_half_minute(17, since=12)], 10, False),  # no polls for seven minutes
        ([(0, None), (0.5, False)], 0, False),
    ],
)
def test_only_consecutive_passing_observations_count(observations: Any, held_minutes: float, is_over: bool) -> None:
    progress = replay_observations(*observations)
    assert progress.passed_for == timedelta(minutes=held_minutes)
    assert progress.is_complete is is_over


def test_gives_up_when_too_little_time_remains_to_restart() -> None:
    time_limit = timedelta(minutes=10) + HOLD_DURATION  # the last possible restart is at minute 10
    assert not replay_observations(*poll_every_half_minute(9), (9.5, False)).will_time_out(START, time_limit)
    assert replay_observations(*poll_every_half_minute(12), (12.5, False)).will_time_out(START, time_limit)
    # Time without polls, such as a pause, does not count towards the limit.
    paused_progress = replay_observations(*poll_every_half_minute(5), (60, True), (60.5, False))
    assert not paused_progress.will_time_out(START, time_limit)


def start_holding_run(scenario: Scenario) -> Rollback:
    """Return a run whose first observation passed."""
    deploy_externally(scenario, "v2.30.4")
    rollback = scenario.approve(scenario.propose(HOLD_PLAYBOOK))
    loop.advance(rollback.pk)
    rollback.refresh_from_db()
    return rollback


def backdate_hold(rollback: Rollback, minutes: float) -> None:
    """Backdate the start of the hold and make the run due now."""
    step = Step.objects.get(rollback=rollback, position=1)
    elapsed = timedelta(minutes=minutes)
    since = datetime.fromisoformat(step.hold_progress["since"]) - elapsed
    step.hold_progress = {**step.hold_progress, "since": since.isoformat()}
    assert step.started_at
    Step.objects.filter(pk=step.pk).update(hold_progress=step.hold_progress, started_at=step.started_at - elapsed)
    Rollback.objects.filter(pk=rollback.pk).update(wake_at=database_now())


def test_run_releases_lease_until_hold_time_is_reached(scenario: Scenario) -> None:
    rollback = start_holding_run(scenario)
    assert (rollback.state, rollback.lease_expires_at) == ("running", None)
    assert rollback.wake_at
    assert rollback.wake_at > database_now() + timedelta(seconds=20)
    page = compact_html(sign_in(scenario.rae).get(f"/rollbacks/{rollback.pk}/"))
    assert "Passing for" in page
    assert "of the required 15m" in page
    # The check must pass for 15 minutes: 9 are not enough, and 6 more complete it.
    backdate_hold(rollback, 9)
    loop.advance(rollback.pk)
    assert rollback.steps.get(position=1).state == "running"
    backdate_hold(rollback, 6)
    loop.advance(rollback.pk)
    assert rollback.steps.get(position=1).state == "succeeded"


def test_interruption_resets_hold_time_and_is_logged(scenario: Scenario) -> None:
    rollback = start_holding_run(scenario)
    backdate_hold(rollback, 5)
    deploy_externally(scenario, "v2.31.0")
    loop.advance(rollback.pk)
    event = Event.objects.get(kind="rollback.holding_interrupted")
    assert event.details["held"] == "5m"
    step = rollback.steps.get(position=1)
    assert (step.state, step.hold_progress["since"]) == ("running", None)


def test_hold_can_be_skipped_with_approved_reason(scenario: Scenario) -> None:
    rollback = start_holding_run(scenario)
    page = sign_in(scenario.rae).get(f"/rollbacks/{rollback.pk}/steps/1/", follow=True).content.decode()
    assert "End early" in page
    approval_request = requests.request_skip(rollback, 1, by=scenario.rae, reason="Long enough")
    for person in (scenario.ava, scenario.cleo):
        questions.cast_vote(approval_request, Ballot("approve", approval_request.content_hash), by=person)
    assert scenario.run(rollback).state == "needs_operator"
    assert [(step.state, step.message) for step in rollback.steps.all()] == [
        ("skipped", "Long enough."),
        ("running", ""),
    ]


def test_holding_run_can_be_paused_and_cancelled(scenario: Scenario) -> None:
    rollback = start_holding_run(scenario)
    lifecycle.pause(rollback, by=scenario.rae, reason="Wait")
    assert scenario.run(rollback).state == "paused"
    lifecycle.resume(rollback, by=scenario.rae, reason="Continue")
    lifecycle.cancel(rollback, by=scenario.rae, reason="Enough")
    assert scenario.run(rollback).state == "cancelled"
