"""Counting tries: none is lost when many come at once, and a pause begins anew."""

from __future__ import annotations

from datetime import timedelta

import time_machine
from django.utils import timezone

from apps.accounts import attempt_counter
from tests.racing import racers

MINUTE = timedelta(minutes=1)


def test_of_eight_at_once_each_counts(transactional_db: None) -> None:
    with racers(8) as crowd:
        told = crowd.together(*[lambda: attempt_counter.count("door", MINUTE)] * 8)
    assert sorted(answer.value for answer in told) == list(range(1, 9))
    assert attempt_counter.counted("door") == 8


def test_after_a_pause_counting_begins_anew(db: None) -> None:
    assert [attempt_counter.count("door", MINUTE) for _ in range(2)] == [1, 2]
    with time_machine.travel(timezone.now() + MINUTE):
        assert attempt_counter.counted("door") == 0
        assert attempt_counter.count("door", MINUTE) == 1
