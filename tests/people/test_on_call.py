"""On-call rotations: DST handovers, overrides, deactivated people and paging."""

from __future__ import annotations

from datetime import UTC, date, datetime, time, timedelta
from zoneinfo import ZoneInfo

import pytest
from django.utils import timezone
from hypothesis import example, given
from hypothesis import strategies as st

from apps.accounts import lifecycle
from apps.accounts.models import Role
from apps.core.exceptions import ForbiddenError, InvalidInputError
from apps.people.on_call import rotations, schedule
from apps.people.on_call.schedule import ShiftPattern, get_shift_at
from apps.timeline.audit_log import SYSTEM
from tests.people.on_call_fixtures import beth, rotation, theo
from tests.support.clients import make_api_client, sign_in

__all__ = ["beth", "rotation", "theo"]
LONDON = ShiftPattern(date(2026, 3, 2), time(9), 7, ZoneInfo("Europe/London"))  # a Monday


@pytest.mark.parametrize(("timestamp", "number"), [
    (datetime(2026, 3, 2, 8, 59, 59, tzinfo=UTC), -1),
    (datetime(2026, 3, 2, 9, tzinfo=UTC), 0),
    (datetime(2026, 3, 29, 9, tzinfo=UTC), 3),
    (datetime(2026, 3, 30, 7, 59, tzinfo=UTC), 3),  # the clocks went forward on the 29th
    (datetime(2026, 3, 30, 8, tzinfo=UTC), 4),
])  # fmt: skip
def test_handover_stays_at_local_time_across_dst(timestamp: datetime, number: int) -> None:
    shift = get_shift_at(LONDON, timestamp)
    assert shift.number == number
    assert shift.starts_at <= timestamp < shift.ends_at


@given(
    zone=st.sampled_from(["Europe/Berlin", "America/Chicago", "Australia/Lord_Howe", "America/Havana", "UTC"]),
    start_time=st.times(),
    days=st.integers(1, 28),
    hours=st.floats(0, 24 * 800),
)
@example("Europe/Berlin", time(2, 30), 1, 24 * 299 + 1.1)  # 02:06 for the second time, after a hand-over at 02:30
def test_shift_contains_timestamp_across_dst(zone: str, start_time: time, days: int, hours: float) -> None:
    pattern = ShiftPattern(date(2026, 1, 1), start_time.replace(second=0, microsecond=0), days, ZoneInfo(zone))
    timestamp = datetime(2025, 12, 30, tzinfo=UTC) + timedelta(hours=hours)
    shift = get_shift_at(pattern, timestamp)
    assert shift.starts_at.timestamp() <= timestamp.timestamp() < shift.ends_at.timestamp()


def test_only_on_call_person_is_paged(team, rotation, theo, beth) -> None:
    contacts = schedule.get_role_contacts(team.pk, ["on-call-engineer", "admin"])
    assert contacts["on-call-engineer"] == ([theo], True)  # (people, from_rotation)
    assert [person.name for person in contacts["admin"].people] == ["Ada Admin"]

    # If the on-call user is excluded, the contacts fall back to all members of the role.
    fallback = schedule.get_role_contacts(team.pk, ["on-call-engineer"], excluded_person_id=theo.pk)
    assert set(fallback["on-call-engineer"].people) == {theo, beth}


def test_override_applies_and_deactivated_person_is_skipped(team, ada, rotation, theo, beth) -> None:
    now = timezone.now()
    override = rotations.create_override(
        rotation, by=theo, person=beth, starts_at=now, ends_at=now + timedelta(hours=2)
    )
    (current_shift,) = schedule.list_on_call(team.pk)
    assert (current_shift.person, current_shift.until, current_shift.replaced_person) == (beth, override.ends_at, theo)
    rotations.end_override(override, by=beth)
    lifecycle.deactivate_person(theo, by=ada)
    assert [shift.person for shift in schedule.list_on_call(team.pk)] == [beth]


def test_override_and_rotation_changes_are_restricted(team, rotation, rae, theo) -> None:
    """Members of a schedule can add overrides of up to 60 days, but cannot edit the schedule. Rae is not a member."""
    now = timezone.now()
    fields = {"person": rae, "starts_at": now, "ends_at": now + timedelta(hours=1)}
    with pytest.raises(ForbiddenError):
        rotations.create_override(rotation, by=rae, **fields)
    with pytest.raises(ForbiddenError):
        rotations.set_rotation(team, by=theo, duty="primary", people=[theo])
    with pytest.raises(InvalidInputError, match="60 days"):
        rotations.create_override(rotation, by=theo, person=rae, starts_at=now, ends_at=now + timedelta(days=61))


def test_override_more_than_a_year_ahead_is_rejected(team, rotation, theo, beth) -> None:
    form_data = {"person": beth.pk, "starts_at": "9999-12-31T09:00", "ends_at": "9999-12-31T17:00"}
    page = sign_in(theo).post("/people/on-call/primary/overrides/", form_data)
    assert page.status_code == 422
    assert "must be within the next year" in page.content.decode()


def test_rotation_set_in_form_is_returned_by_api(team, ada, theo, beth) -> None:
    browser = sign_in(ada)
    role = Role.objects.get(organisation=team, slug="on-call-engineer")
    form_data = {"person_0": theo.pk, "person_1": beth.pk, "role": role.pk, "days": 1, "hands_over_at": "09:00"}
    assert browser.post("/people/on-call/primary/", form_data)["Location"] == "/people/on-call/"
    page = browser.get("/people/on-call/").content.decode()
    assert "No schedule" in page  # for the secondary and manager duties
    assert 'data-label="Next"' in page
    (shift,) = make_api_client(ada, "read").get("/api/v1/on-call").json()["items"]
    assert {shift["person"]["name"], shift["next"][0]["person"]["name"]} == {"Theo", "Beth"}
    assert shift["person"]["name"] in page


def test_empty_member_list_removes_rotation(team, ada, rotation) -> None:
    assert rotations.set_rotation(team, by=SYSTEM, duty="primary", people=[]) is None
    assert schedule.list_on_call(team.pk) == []


def test_upcoming_periods_include_future_overrides(team, ada, rae, rotation, theo, beth) -> None:
    handover = schedule.list_on_call(team.pk)[0].until
    starts_at, ends_at = handover - timedelta(hours=1), handover + timedelta(days=1)
    rotations.create_override(rotation, by=theo, person=rae, starts_at=starts_at, ends_at=ends_at)
    rotations.create_override(rotation, by=theo, person=ada, starts_at=handover, ends_at=handover + timedelta(hours=2))

    (shift,) = make_api_client(ada, "read").get("/api/v1/on-call").json()["items"]
    assert (shift["person"]["name"], shift["until"]) == (theo.name, shift["next"][0]["starts_at"])
    assert [(period["person"]["name"], (period["replaces"] or {}).get("name")) for period in shift["next"]] == [
        (rae.name, theo.name),
        (ada.name, beth.name),
        (rae.name, beth.name),
        (beth.name, None),
    ]
    assert f"(for {theo.name})" in sign_in(ada).get("/people/on-call/").content.decode()


@pytest.mark.parametrize(
    "edit", [{"people": "reversed"}, {"people": "without"}, {"days": 1}, {"hands_over_at": time(23)}]
)
def test_editing_a_rotation_keeps_the_running_shift(team, ada, rotation, theo, beth, edit) -> None:
    (before,) = schedule.list_on_call(team.pk)
    people = {"reversed": [beth, theo], "without": [beth]}.get(edit.get("people"), [theo, beth])
    for _ in range(2):  # a second edit keeps the same shift
        rotations.set_rotation(team, by=ada, duty="primary", **{**edit, "people": people})
    (after,) = schedule.list_on_call(team.pk)
    assert (after.person, after.until) == (theo, before.until)
    assert schedule.list_on_call(team.pk, before.until)[0].person in people

    lifecycle.deactivate_person(theo, by=ada)
    assert schedule.list_on_call(team.pk)[0].person == beth
