"""Attempt counters: concurrent increments and expiry."""

from __future__ import annotations

from datetime import timedelta

import time_machine
from django.utils import timezone

from apps.accounts.authentication import attempt_counter
from tests.racing import race_pool

MINUTE = timedelta(minutes=1)


def test_concurrent_attempts_are_all_counted(transactional_db: None) -> None:
    with race_pool(8) as pool:
        outcomes = pool.run_simultaneously(*[lambda: attempt_counter.count_attempt("login", MINUTE)] * 8)
    assert sorted(outcome.value for outcome in outcomes) == list(range(1, 9))
    assert attempt_counter.get_attempt_count("login") == 8


def test_counter_resets_after_idle_period(db: None) -> None:
    assert [attempt_counter.count_attempt("login", MINUTE) for _ in range(2)] == [1, 2]
    with time_machine.travel(timezone.now() + MINUTE):
        assert attempt_counter.get_attempt_count("login") == 0
        assert attempt_counter.count_attempt("login", MINUTE) == 1
