"""A user's on-call shifts as events for a personal calendar feed."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime, timedelta
from typing import Any
from zoneinfo import ZoneInfo

from django.conf import settings
from django.urls import reverse

from apps.accounts.models import Person
from apps.core import icalendar
from apps.people.on_call import schedule

LOOKAHEAD = timedelta(days=366)


def iter_shift_events(person: Person, now: datetime) -> Iterator[icalendar.Event]:
    """Yield the person's running and future shifts, with overrides. Earlier versions of a schedule are not stored."""
    # An override that has ended can be the reason why a running shift started late.
    for rotation in schedule.list_rotations(person.organisation_id, since=now - schedule.MAX_OVERRIDE_DURATION):
        for period in schedule.iter_periods(rotation, _get_earliest_start(rotation, now), now + LOOKAHEAD):
            if period.person == person and period.until > now:
                yield _build_event(period, now)


def _get_earliest_start(rotation: Any, now: datetime) -> datetime:
    """Return when the running shift or a running override began, whichever is earlier."""
    shift_end = schedule.get_running_shift(rotation, now).ends_at.astimezone(ZoneInfo(rotation.time_zone))
    override_starts = [row.starts_at for row in rotation.unexpired_overrides if row.ends_at > now]
    return min(now, shift_end - timedelta(days=rotation.days), *override_starts)


def _build_event(period: schedule.OnCall, now: datetime) -> icalendar.Event:
    """Other users and the reasons for overrides are omitted, because feed URLs need no sign-in."""
    url = settings.BASE_URL + reverse("people:on_call")
    return icalendar.Event(
        # The end identifies a shift, because it does not move while the shift runs, even if the schedule is edited.
        uid=f"{period.rotation.pk}-{period.person.pk}-{period.until:%Y%m%dT%H%M%S}@rollback-portal",
        modified_at=now,
        start=period.since,
        end=period.until,
        summary=f"On call: {period.duty}{' (override)' if period.replaced_person else ''}",
        description=url,
        url=url,
        transparency="TRANSPARENT",
    )
