"""The on-call calendar: handovers, overrides, time zones and periods without cover."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import UTC, date, datetime, time

import pytest
import time_machine
from django.utils import timezone

from apps.accounts.models import Person, Rotation
from apps.people.on_call import rotations, schedule
from apps.people.on_call.shift_calendar import MAX_PAGE, build_calendar
from tests.support.clients import sign_in

NOW = datetime(2026, 3, 18, 12, tzinfo=UTC)  # a Wednesday; London's clocks go forward on 29 March


@pytest.fixture
def rotation(ada: Person, rae: Person, sam: Person) -> Iterator[Rotation | None]:
    """Rae and Sam alternate on Mondays at 09:00 in London."""
    with time_machine.travel(NOW):
        yield rotations.set_rotation(
            ada.organisation,
            by=ada,
            duty="primary",
            people=[rae, sam],
            first_day=date(2026, 3, 16),
            hands_over_at=time(9),
            time_zone="Europe/London",
        )


def describe_march(rotation: Rotation, zone: str = "UTC") -> dict[int, list[str]]:
    """Return the shifts of each day in March, such as "09:00 Sam"."""
    (prefetched_rotation,) = schedule.list_rotations(rotation.organisation_id)
    shifts_by_day: dict[int, list[str]] = {}
    with timezone.override(zone):
        for day in build_calendar(prefetched_rotation, NOW).days:
            if day.date.month != 3:
                break
            shifts_by_day[day.date.day] = []
            for shift in day.shifts:
                text = shift.period.person.name.split()[0]
                if shift.starts_at:
                    text = f"{timezone.localtime(shift.starts_at):%H:%M} {text}"
                if shift.ends_at:
                    text += f" until {timezone.localtime(shift.ends_at):%H:%M}"
                shifts_by_day[day.date.day].append(text)
    return shifts_by_day


def add_override(rotation: Rotation, person: Person) -> None:
    starts_at = NOW.replace(day=20, hour=10)
    rotations.create_override(
        rotation, by=person, person=person, starts_at=starts_at, ends_at=starts_at.replace(hour=11)
    )


def test_past_days_are_empty_and_handovers_follow_dst(rotation: Rotation) -> None:
    days = describe_march(rotation)
    assert days[17] == []
    assert days[18] == ["Rae"]
    assert days[23] == ["Rae", "09:00 Sam"]
    assert days[30] == ["Sam", "08:00 Rae"]


def test_days_are_in_the_viewers_time_zone(rotation: Rotation) -> None:
    days = describe_march(rotation, "America/Anchorage")
    assert days[29] == ["Sam"]
    assert days[30] == ["00:00 Rae"]


def test_short_override_splits_a_day(rotation: Rotation, ada: Person) -> None:
    add_override(rotation, ada)
    assert describe_march(rotation)[20] == ["Rae", "10:00 Ada", "11:00 Rae"]


def test_override_is_shown_when_no_member_is_active(rotation: Rotation, ada: Person) -> None:
    add_override(rotation, ada)
    Person.objects.exclude(pk=ada.pk).update(active=False)
    days = describe_march(rotation)
    assert days[19] == days[21] == []
    assert days[20] == ["10:00 Ada until 11:00"]


@pytest.mark.parametrize(("requested_page", "page"), [("2", 2), ("x", 1), ("9" * 30, MAX_PAGE)])
def test_page_number_is_validated(rotation: Rotation, rae: Person, requested_page: str, page: int) -> None:
    response = sign_in(rae).get("/people/on-call/", {"page": requested_page, "duty": "unknown"})
    assert response.context["calendar"].page == page
