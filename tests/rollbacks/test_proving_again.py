"""After a run it is proven again that all is well: asked when its time comes, told loudly when it is not so."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from apps.checklists.models import Checklist
from apps.communications.models import Notice
from apps.communications.notifications import follow_up_alerts
from apps.incidents import lifecycle
from apps.rollbacks.interventions import requests
from apps.rollbacks.models import Rollback, Stage
from apps.rollbacks.verification import follow_up_checks
from apps.rollbacks.verification.follow_up_checks import Look, Seen, judge
from apps.timeline.clock import database_now
from apps.timeline.models import Event
from tests.accounts.conftest import program, sign_in
from tests.rollbacks.conftest import move_to

START = datetime(2026, 12, 1, 3, 0, tzinfo=UTC)
END = START + timedelta(minutes=30)
MINUTE = timedelta(minutes=1)
ONE_STEP = """
version: 1
slug: proven-again
name: Proven again
approvals: {all_of: [founder, client-success-lead]}
steps:
  - {name: Look at it, human: Look.}
verification:
  - title: The first half hour
    until_minutes: 30
    checks: [{name: It answers, check: {path: /api/health, within_seconds: 60}}]
    items: [Read what people write]
  - {title: The first day, from_minutes: 120, until_minutes: 1440, checks: [{name: Fine, check: {path: /api/health}}]}
"""


def a_look(holds: bool | None) -> Look:
    return Look("It answers", holds, "so it is", MINUTE)


@pytest.mark.parametrize(
    ("holds", "not_since", "minute", "state"),
    [
        (True, None, 5, "asking"),
        (True, None, 30, "passed"),
        (True, None, 90, "passed"),  # nobody could look before, and now all is well
        (None, None, 5, "asking"),
        (None, None, 30, "unknown"),
        (False, None, 5, "asking"),
        (False, None, 30, "asking"),  # it has its minute, even at the end
        (False, 4.5, 5, "asking"),
        (False, 4, 5, "failed"),
        (None, 4, 5, "failed"),  # what failed and then cannot be read is not well again
        (True, 4, 5, "asking"),
    ],
)
def test_a_stage_passes_only_if_all_holds_at_its_end(
    holds: bool | None, not_since: float | None, minute: int, state: str
) -> None:
    now = START + minute * MINUTE
    before = {"It answers": Seen("failed", "", now, START + not_since * MINUTE)} if not_since else {}
    judged = judge([a_look(holds)], before, now, START, END)
    assert judged.state == state
    assert (judged.again_at is not None and judged.again_at > now) is (state == "asking")


def finished(stage: Any) -> Rollback:
    move_to(stage, "v2.30.4")
    rollback = stage.run(stage.approve(stage.propose(ONE_STEP)))
    requests.ask_to_adopt(rollback, 1, by=stage.rae, reason="Done", evidence="Seen")
    assert stage.run(rollback).state == "succeeded"
    return rollback


def let_pass(rollback: Rollback, minutes: float) -> None:
    """Let the run have ended earlier, and what is due by then be due now."""
    now, earlier = database_now(), timedelta(minutes=minutes)
    for one in Stage.objects.filter(rollback=rollback, finished_at=None):
        wake_at = now if one.begins_at - earlier <= now else one.wake_at
        seen = {name: _earlier(row, earlier) for name, row in one.seen.items()}
        Stage.objects.filter(pk=one.pk).update(
            begins_at=one.begins_at - earlier, ends_at=one.ends_at - earlier, wake_at=wake_at, seen=seen
        )


def _earlier(row: dict[str, Any], by: timedelta) -> dict[str, Any]:
    since = row["not_since"]
    return {**row, "not_since": (datetime.fromisoformat(since) - by).isoformat() if since else None}


def test_it_is_asked_when_its_time_comes_also_after_the_incident_is_resolved(stage: Any) -> None:
    rollback = finished(stage)
    item = Checklist.objects.get(title="The first half hour").items.get()
    assert item.due_at == pytest.approx(rollback.finished_at + timedelta(minutes=30), abs=timedelta(seconds=5))
    lifecycle.resolve(stage.incident, by=stage.rae)
    assert follow_up_checks.ask_due() == 1
    assert follow_up_checks.ask_due() == 0
    let_pass(rollback, 30)
    assert follow_up_checks.ask_due() == 1
    told = program(stage.rae).get(f"/api/v1/rollbacks/{rollback.pk}").json()["verification"]
    assert [(one["state"], one["checks"][0]["mark"]) for one in told] == [("passed", "passed"), ("waiting", "running")]
    assert told[1]["next_at"]
    page = sign_in(stage.rae).get(stage.incident.get_absolute_url()).content.decode()
    assert "<b>The first half hour</b>" in page
    assert "next look" in page


def test_what_no_longer_holds_is_told_loudly_and_offers_a_way_on(stage: Any) -> None:
    rollback = finished(stage)
    move_to(stage, "v2.31.0")
    assert follow_up_checks.ask_due() == 1
    assert not Event.objects.filter(kind="rollback.proof_failed").exists()
    let_pass(rollback, 2)
    assert follow_up_checks.ask_due() == 1
    assert "It answers" in Event.objects.get(kind="rollback.proof_failed").details["message"]
    assert [follow_up_alerts.warn(), follow_up_alerts.warn()] == [1, 0]
    assert "portal fails its follow-up checks after RB-1." in Notice.objects.get(reason__startswith="not-well:").text
    browser = sign_in(stage.rae)
    page = browser.get(f"/rollbacks/{rollback.pk}/").content.decode()
    assert "Follow-up checks failed: The first half hour." in page
    assert "Propose another rollback" in page
    assert "See the checks" in browser.get(stage.incident.get_absolute_url()).content.decode()
    lifecycle.resolve(stage.incident, by=stage.rae)  # whoever resolves it now has read that
    assert "See the checks" not in browser.get(stage.incident.get_absolute_url()).content.decode()


def test_another_run_ends_it_early(stage: Any) -> None:
    rollback = finished(stage)
    stage.run(stage.approve(stage.propose(ONE_STEP)))
    assert follow_up_checks.ask_due() == 1
    assert [one.state for one in rollback.stages.all()] == ["superseded", "waiting"]
    assert Event.objects.filter(kind="rollback.proof_superseded").exists()


def test_two_workers_at_once_write_one_result(stage: Any) -> None:
    rollback = finished(stage)
    first = follow_up_checks._claim(Stage.objects.get(rollback=rollback, position=1).pk)
    assert first
    assert follow_up_checks.ask_due() == 0
    Stage.objects.filter(pk=first.pk).update(wake_at=database_now())  # the first one took too long
    assert follow_up_checks.ask_due() == 1
    events = Event.objects.filter(kind="rollback.proof_seen").count()
    follow_up_checks._settle(first, [a_look(False)])
    assert Event.objects.filter(kind="rollback.proof_seen").count() == events
