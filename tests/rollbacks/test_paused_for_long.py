"""An agreement is not kept in the drawer: what was paused for longer than it lasted needs people once more."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

import pytest
import time_machine
from django.db import DatabaseError, transaction
from django.utils import timezone

from apps.approvals.models import Question
from apps.approvals.requests import lifecycle as questions
from apps.rollbacks import lifecycle
from apps.rollbacks.models import Attempt, Rollback
from apps.timeline.exceptions import Forbidden, Refused
from tests.accounts.conftest import program, sign_in
from tests.rollbacks.conftest import PLAYBOOK, Stage
from tests.rollbacks.passing_time import move_back
from tests.unguarded import without_rules


def hours_pass(rollback: Rollback, hours: float) -> Rollback:
    """Let everything about the run be so much longer ago."""
    with without_rules():
        for rows in (
            Rollback.objects.filter(pk=rollback.pk), Attempt.objects.filter(rollback=rollback),
            Question.objects.filter(pk=rollback.question_id),
        ):  # fmt: skip
            move_back(rows, timedelta(hours=hours))
    return Rollback.objects.get(pk=rollback.pk)


def paused(stage: Stage, *, after: int) -> Rollback:
    """Return a run that was agreed on, and paused after so many steps."""
    rollback = stage.approve(stage.propose(PLAYBOOK))
    if after:
        stage.run(rollback, until=lambda run: run.steps.filter(state="succeeded").count() == after)
    lifecycle.pause(rollback, by=stage.rae, reason="Look first")
    assert stage.run(rollback).state == "paused"
    return rollback


def test_what_has_sent_nothing_is_planned_and_asked_again(stage: Stage) -> None:
    rollback = hours_pass(paused(stage, after=0), 2)
    with pytest.raises(Refused, match=r"run out while RB-1 was paused\. Nothing was sent\. Update plan and ask again"):
        lifecycle.resume(rollback, by=stage.rae, reason="Now")
    with pytest.raises(DatabaseError, match="has run out, and nothing was sent"), transaction.atomic():
        Rollback.objects.filter(pk=rollback.pk).update(pause_requested=False)
    browser = sign_in(stage.rae)
    page = browser.get(f"/rollbacks/{rollback.pk}/").content.decode()
    assert "Update plan and ask again" in page
    assert "Cancel rollback" in page
    there = browser.post(f"/rollbacks/{rollback.pk}/plans/")["Location"]
    again = Rollback.objects.exclude(pk=rollback.pk).get()
    assert (there, again.state) == (f"/rollbacks/{again.pk}/", "awaiting_approval")
    assert stage.run(rollback).state == "cancelled"
    assert stage.approve(again).state == "queued"


def test_what_has_changed_something_goes_on_with_one_more_person(stage: Stage) -> None:
    rollback = hours_pass(paused(stage, after=1), 2)
    path = f"/api/v1/rollbacks/{rollback.pk}/resume"
    told = program(stage.rae, "write").post(path, {"reason": "Now"}, content_type="application/json").json()
    question = Question.objects.get(pk=told["approval"])
    assert (told["state"], question.title) == ("paused", "Continue RB-1: Put the previous version back")
    assert lifecycle.resume(rollback, by=stage.rae, reason="Now, please").state == "paused"
    assert "Continue RB-1" in sign_in(stage.ava).get(f"/rollbacks/{rollback.pk}/").content.decode()
    told_again: dict[str, Any] = {"decision": "approve", "content_hash": question.content_hash}
    with pytest.raises(Forbidden):
        questions.vote(question, by=stage.rae, **told_again)
    questions.vote(question, by=stage.ava, **told_again)
    rollback.refresh_from_db()
    assert (rollback.state, rollback.pause_requested) == ("running", False)
    assert stage.run(rollback).state == "succeeded"


def test_a_word_in_between_does_not_keep_it_fresh_and_cancelling_is_always_possible(stage: Stage) -> None:
    rollback = hours_pass(paused(stage, after=1), 0.7)
    lifecycle.resume(rollback, by=stage.rae, reason="For a moment")
    lifecycle.pause(rollback, by=stage.rae, reason="And again")
    assert stage.run(rollback).state == "paused"
    rollback = hours_pass(rollback, 0.7)
    assert lifecycle.resume(rollback, by=stage.rae, reason="Now").state == "paused"
    asked = Question.objects.get(kind="rollback.resume")
    lifecycle.cancel(rollback, by=stage.rae, reason="Enough")
    asked.refresh_from_db()
    assert asked.state == "void"


def test_a_machine_with_a_wrong_clock_makes_no_short_pause_long(stage: Stage) -> None:
    with time_machine.travel(timezone.now() + timedelta(hours=3)):  # that of Postgres stays right
        rollback = paused(stage, after=1)
    assert lifecycle.resume(rollback, by=stage.rae, reason="Now").state == "running"


def test_what_an_earlier_version_has_paused_goes_on(stage: Stage) -> None:
    rollback = paused(stage, after=0)
    Rollback.objects.filter(pk=rollback.pk).update(paused_at=None)
    assert lifecycle.resume(hours_pass(rollback, 48), by=stage.rae, reason="After the upgrade").state == "running"
