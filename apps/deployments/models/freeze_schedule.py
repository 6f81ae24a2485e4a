"""Calculates when a freeze is in effect. No worker starts or ends a freeze: readers compare it with the clock."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, replace
from datetime import UTC, date, datetime, timedelta
from itertools import count
from zoneinfo import ZoneInfo

from dateutil.relativedelta import relativedelta

from apps.core.exceptions import InvalidInputError
from apps.core.time_zones import get_zone_names


@dataclass(frozen=True)
class RepeatInterval:
    step: relativedelta
    min_days: int
    max_days: int


REPEAT_INTERVALS = {
    "daily": RepeatInterval(relativedelta(days=1), min_days=1, max_days=1),
    "weekly": RepeatInterval(relativedelta(weeks=1), min_days=7, max_days=7),
    "monthly": RepeatInterval(relativedelta(months=1), min_days=28, max_days=31),
    "yearly": RepeatInterval(relativedelta(years=1), min_days=365, max_days=366),
}


@dataclass(frozen=True)
class Occurrence:
    """One period of a freeze. The end is exclusive, and None means until the freeze is lifted."""

    starts_at: datetime
    ends_at: datetime | None

    def has_ended(self, now: datetime) -> bool:
        return self.ends_at is not None and self.ends_at <= now


@dataclass(frozen=True)
class Schedule:
    """The first occurrence of a freeze, and how it repeats."""

    starts_at: datetime
    ends_at: datetime | None
    time_zone: str
    repeat: str = ""
    repeat_until: date | None = None  # the last local date on which an occurrence may start

    def iter_occurrences(self, after: datetime) -> Iterator[Occurrence]:
        """Yield the occurrences that end later than `after`, in order. A series may be infinite."""
        first = Occurrence(self.starts_at, self.ends_at)
        if not first.has_ended(after):
            yield first
        if not self.repeat or self.ends_at is None:
            return

        interval = REPEAT_INTERVALS[self.repeat]
        # Skip most past occurrences. Err on the early side, because the loop discards those that have ended.
        min_elapsed_intervals = (after - self.ends_at).days // interval.max_days  # months and years vary in length
        first_index = max(1, min_elapsed_intervals - 1)  # index 0 was handled above
        for index in count(first_index):
            local_start = self.to_local(self.starts_at) + interval.step * index
            local_end = self.to_local(self.ends_at) + interval.step * index
            if self.repeat_until and local_start.date() > self.repeat_until:
                return
            starts_at = local_start.replace(fold=0).astimezone(UTC)
            # If the clocks go back and the end time occurs twice, the freeze lasts until the second one.
            ends_at = max(local_end.replace(fold=fold).astimezone(UTC) for fold in (0, 1))
            if ends_at <= starts_at:  # a short month or a DST gap has removed the whole period
                ends_at = starts_at + (self.ends_at - self.starts_at)
            if ends_at > after:
                yield Occurrence(starts_at, ends_at)

    def to_local(self, instant: datetime) -> datetime:
        """Convert to the schedule's time zone, in which arithmetic keeps wall-clock times."""
        return instant.astimezone(ZoneInfo(self.time_zone))

    def format_time(self, instant: datetime) -> str:
        return f"{self.to_local(instant):%a %Y-%m-%d %H:%M} {self.time_zone}"

    def format_occurrence(self, occurrence: Occurrence) -> str:
        """Return "from … until …"."""
        if occurrence.ends_at is None:
            return f"from {self.format_time(occurrence.starts_at)} until lifted"
        local_start = self.to_local(occurrence.starts_at)
        return f"from {local_start:%a %Y-%m-%d %H:%M} until {self.format_time(occurrence.ends_at)}"

    def __str__(self) -> str:
        text = self.format_occurrence(Occurrence(self.starts_at, self.ends_at))
        if self.repeat:
            text += f", repeating {self.repeat}"
        if self.repeat_until:
            text += f" through {self.repeat_until}"
        return text


@dataclass(frozen=True)
class ScheduleInput:
    """A schedule as submitted, before defaults and validation."""

    starts_at: datetime | None = None
    ends_at: datetime | None = None
    time_zone: str = ""
    repeat: str = ""
    repeat_until: date | None = None

    def clean(self, *, default_zone: str, now: datetime) -> Schedule | None:
        """Return the schedule, or None for a freeze that starts now and has no end. Raises InvalidInputError."""
        if self.time_zone and not is_valid_zone(self.time_zone):
            raise InvalidInputError("Unknown time zone. Use a name such as Europe/Berlin.", field="time_zone")
        if self.repeat_until and not self.repeat:
            raise InvalidInputError("Select how the freeze repeats, or remove its last date.", field="repeat")
        if self.repeat and self.starts_at is None:
            raise InvalidInputError("Enter the start of the first occurrence.", field="starts_at")
        if self.starts_at is None and self.ends_at is None:
            return None

        schedule = Schedule(
            starts_at=(self.starts_at or now).astimezone(UTC),
            ends_at=self.ends_at.astimezone(UTC) if self.ends_at else None,
            time_zone=self.time_zone or default_zone,
            repeat=self.repeat,
            repeat_until=self.repeat_until,
        )
        if self.starts_at and schedule.ends_at and schedule.ends_at <= schedule.starts_at:
            raise InvalidInputError("The end must be after the start.", field="ends_at")
        if self.repeat:
            _validate_recurrence(schedule)
            # Clients identify an occurrence by its start, so it must survive formats that drop fractions of a second.
            schedule = replace(schedule, starts_at=schedule.starts_at.replace(microsecond=0))
        if next(schedule.iter_occurrences(now), None) is None:
            field = "repeat_until" if self.repeat else "ends_at"
            raise InvalidInputError("The freeze would already be over. Enter an end in the future.", field=field)
        return schedule


def is_valid_zone(name: str) -> bool:
    """Return True for an IANA name. "localtime" is excluded because it differs between machines."""
    return name in get_zone_names() and name != "localtime"


def _validate_recurrence(schedule: Schedule) -> None:
    interval = REPEAT_INTERVALS.get(schedule.repeat)
    if interval is None:
        raise InvalidInputError("Invalid recurrence: expected daily, weekly, monthly or yearly.", field="repeat")
    if schedule.ends_at is None:
        raise InvalidInputError("Enter the end of the first occurrence.", field="ends_at")
    local_start = schedule.to_local(schedule.starts_at)
    duration = schedule.to_local(schedule.ends_at) - local_start
    if duration >= timedelta(days=interval.min_days):
        raise InvalidInputError(
            f"A {schedule.repeat} freeze must end before it repeats. Enter the end of the first occurrence.",
            field="ends_at",
        )
    if schedule.repeat_until and schedule.repeat_until < local_start.date():
        raise InvalidInputError("The last date must not be before the start.", field="repeat_until")
