"""Recurrence across daylight saving changes, short months and leap years."""

from datetime import date, datetime
from itertools import islice, pairwise

import pytest

from apps.deployments.models import REPEAT_INTERVALS, Occurrence, Schedule


def utc(text):
    return datetime.fromisoformat(f"{text}Z")


@pytest.mark.parametrize(
    ("repeat", "start", "end", "next_start", "next_end"),
    [
        ("weekly", "2030-03-22 17:00", "2030-03-25 07:00", "2030-03-29 17:00", "2030-04-01 06:00"),  # clocks go forward
        ("weekly", "2030-10-18 16:00", "2030-10-21 06:00", "2030-10-25 16:00", "2030-10-28 07:00"),  # clocks go back
        ("daily", "2030-03-30 01:30", "2030-03-30 02:00", "2030-03-31 01:30", "2030-03-31 02:00"),  # skipped time
        ("daily", "2030-10-26 00:15", "2030-10-26 00:45", "2030-10-27 00:15", "2030-10-27 01:45"),  # repeated time
        ("monthly", "2030-01-31 08:00", "2030-02-02 08:00", "2030-02-28 08:00", "2030-03-02 08:00"),
        ("monthly", "2030-01-30 18:00", "2030-01-31 08:00", "2030-02-28 18:00", "2030-03-01 08:00"),
        ("yearly", "2032-02-29 08:00", "2032-03-01 08:00", "2033-02-28 08:00", "2033-03-01 08:00"),
    ],
)
def test_next_occurrence_keeps_local_times(repeat, start, end, next_start, next_end):
    schedule = Schedule(utc(start), utc(end), "Europe/Berlin", repeat)
    assert next(schedule.iter_occurrences(utc(end))) == Occurrence(utc(next_start), utc(next_end))


@pytest.mark.parametrize("repeat", REPEAT_INTERVALS)
def test_lookup_at_a_later_time_skips_no_occurrence(repeat):
    schedule = Schedule(utc("2030-01-31 08:00"), utc("2030-01-31 20:00"), "Australia/Lord_Howe", repeat)
    occurrences = list(islice(schedule.iter_occurrences(schedule.starts_at), 400))
    assert len(occurrences) == 400
    for current, following in pairwise(occurrences):
        assert next(schedule.iter_occurrences(current.starts_at)) == current
        assert next(schedule.iter_occurrences(current.ends_at)) == following


def test_last_date_is_local_and_inclusive():
    schedule = Schedule(utc("2030-01-01 23:30"), utc("2030-01-02 05:00"), "Europe/Berlin", "daily", date(2030, 1, 4))
    assert len(list(schedule.iter_occurrences(schedule.starts_at))) == 3
