"""Broker messages are only wake-up hints: they trigger nothing that the database state does not allow."""

from __future__ import annotations

import threading
from typing import Any

import pytest

from apps.rollbacks import tasks
from apps.rollbacks.engine import attempts, loop
from apps.rollbacks.models import Attempt
from tests.rollbacks.support.provider_faults import ONLY_HOSTING

UNKNOWN_ID = "0192c0de-0000-7000-8000-000000000000"


@pytest.mark.parametrize("argument", ["no id", "", None, 7, {"$": 1}, "'; --", UNKNOWN_ID], ids=repr)
def test_invalid_task_argument_is_ignored(db: None, argument: Any) -> None:
    tasks.advance_rollback(argument)


def test_task_for_unapproved_rollback_sends_nothing(scenario: Any) -> None:
    rollback = scenario.propose(ONLY_HOSTING)
    tasks.advance_rollback(str(rollback.pk))
    assert not Attempt.objects.filter(rollback=rollback).exists()
    rollback.refresh_from_db()
    assert rollback.state == "awaiting_approval"


def test_worker_shutdown_finishes_attempt_and_hands_over_run(scenario: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    send = attempts.observe_and_send

    def shut_down_then_send(*args: Any) -> None:
        loop.shutting_down.set()
        send(*args)

    rollback = scenario.approve(scenario.propose())
    with monkeypatch.context() as patch:
        patch.setattr(loop, "shutting_down", threading.Event())
        patch.setattr(attempts, "observe_and_send", shut_down_then_send)
        tasks.advance_rollback(str(rollback.pk))
    first_attempt = Attempt.objects.get(rollback=rollback)
    assert first_attempt.state == "succeeded", "the in-flight attempt finishes before shutdown"
    assert scenario.run(rollback).state == "succeeded"
    assert Attempt.objects.filter(rollback=rollback, step=first_attempt.step, part=first_attempt.part).count() == 1
