"""A check that must go on holding: counted without a break, by looks that nobody sleeps for."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from apps.approvals.requests import lifecycle as questions
from apps.rollbacks import lifecycle
from apps.rollbacks.engine import loop
from apps.rollbacks.interventions import requests
from apps.rollbacks.models import Rollback, Step
from apps.rollbacks.verification.hold_time import Holding, look
from apps.timeline.clock import database_now
from apps.timeline.models import Event
from tests.accounts.conftest import sign_in
from tests.html import html_of
from tests.rollbacks.conftest import Stage, move_to

START = datetime(2026, 12, 1, 3, 12, tzinfo=UTC)
QUARTER = timedelta(minutes=15)
HOLDS = """
version: 1
slug: holds
name: Holds
approvals: {all_of: [founder, client-success-lead]}
steps:
  - {name: The portal goes on answering, check: {path: /api/health, holds_minutes: 15, within_seconds: 600}}
  - {name: Look at it, human: Look.}
"""


def looked(*looks: tuple[float, bool | None]) -> Holding:
    """Return how a check stands after looks at these minutes."""
    found = None
    for minute, holds in looks:
        found = look(found, holds, START + timedelta(minutes=minute), QUARTER)
    assert found
    return found


def often(until: int, holds: bool | None = True, since: int = 0) -> list[tuple[float, bool | None]]:
    return [(minute / 2, holds) for minute in range(since * 2, until * 2 + 1)]


@pytest.mark.parametrize(
    ("looks", "held", "is_over"),
    [
        (often(9), 9, False),
        (often(15), 15, True),
        ([*often(14), (14.5, False)], 0, False),
        ([*often(14), (14.5, False), *often(20, since=15)], 5, False),
        ([*often(5), *often(8, None, since=6), *often(10, since=9)], 7, False),  # what is unreadable does not count
        ([*often(5), *often(17, since=12)], 10, False),  # paused for seven minutes: nobody looked
        ([(0, None), (0.5, False)], 0, False),
    ],
)
def test_it_counts_only_what_was_seen_to_hold_in_a_row(looks: Any, held: float, is_over: bool) -> None:
    found = looked(*looks)
    assert found.held == timedelta(minutes=held)
    assert found.is_over is is_over


def test_it_gives_up_once_the_time_is_too_short_to_begin_anew() -> None:
    whole = timedelta(minutes=10) + QUARTER
    assert not looked(*often(9), (9.5, False)).cannot_be_reached(START, whole)
    assert looked(*often(12), (12.5, False)).cannot_be_reached(START, whole)
    paused = looked(*often(5), (60, True), (60.5, False))
    assert not paused.cannot_be_reached(START, whole)


def holding(stage: Stage) -> Rollback:
    """A run whose first look has held."""
    move_to(stage, "v2.30.4")
    rollback = stage.approve(stage.propose(HOLDS))
    loop.advance(rollback.pk)
    rollback.refresh_from_db()
    return rollback


def let_pass(rollback: Rollback, minutes: float) -> None:
    """Let it have begun earlier, and be due now."""
    step = Step.objects.get(rollback=rollback, position=1)
    earlier = timedelta(minutes=minutes)
    since = datetime.fromisoformat(step.holding["since"]) - earlier
    step.holding = {**step.holding, "since": since.isoformat()}
    assert step.started_at
    Step.objects.filter(pk=step.pk).update(holding=step.holding, started_at=step.started_at - earlier)
    Rollback.objects.filter(pk=rollback.pk).update(wake_at=database_now())


def test_a_run_waits_without_a_worker_until_it_has_held_for_long_enough(stage: Stage) -> None:
    rollback = holding(stage)
    assert (rollback.state, rollback.lease_expires_at) == ("running", None)
    assert rollback.wake_at
    assert rollback.wake_at > database_now() + timedelta(seconds=20)
    page = html_of(sign_in(stage.rae).get(f"/rollbacks/{rollback.pk}/"))
    assert "Holds since" in page
    assert "of 15 min" in page
    let_pass(rollback, 9)
    loop.advance(rollback.pk)
    assert rollback.steps.get(position=1).state == "running"
    let_pass(rollback, 6)
    loop.advance(rollback.pk)
    assert rollback.steps.get(position=1).state == "succeeded"


def test_a_break_begins_the_count_anew_and_is_told(stage: Stage) -> None:
    rollback = holding(stage)
    let_pass(rollback, 5)
    move_to(stage, "v2.31.0")
    loop.advance(rollback.pk)
    told = Event.objects.get(kind="rollback.holding_interrupted")
    assert told.details["held"] == "5 min"
    step = rollback.steps.get(position=1)
    assert (step.state, step.holding["since"]) == ("running", None)


def test_it_is_left_early_with_a_reason_that_others_agree_to(stage: Stage) -> None:
    rollback = holding(stage)
    page = sign_in(stage.rae).get(f"/rollbacks/{rollback.pk}/steps/1/").content.decode()
    assert "No decision needed." in page
    question = requests.ask_to_skip(rollback, 1, by=stage.rae, reason="Long enough")
    for person in (stage.ava, stage.cleo):
        questions.vote(question, by=person, decision="approve", content_hash=question.content_hash)
    assert stage.run(rollback).state == "needs_operator"
    assert [(one.state, one.message) for one in rollback.steps.all()] == [("skipped", "Long enough."), ("running", "")]


def test_it_can_be_paused_and_cancelled(stage: Stage) -> None:
    rollback = holding(stage)
    lifecycle.pause(rollback, by=stage.rae, reason="Wait")
    assert stage.run(rollback).state == "paused"
    lifecycle.resume(rollback, by=stage.rae, reason="Go on")
    lifecycle.cancel(rollback, by=stage.rae, reason="Enough")
    assert stage.run(rollback).state == "cancelled"
