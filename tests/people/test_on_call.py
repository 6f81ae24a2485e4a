"""On-call rotations: DST handovers, overrides, deactivated people and paging."""

from __future__ import annotations

from datetime import UTC, date, datetime, time, timedelta
from zoneinfo import ZoneInfo

import pytest
from django.urls import reverse
from django.utils import timezone
from hypothesis import example, given
from hypothesis import strategies as st

from apps.accounts import lifecycle
from apps.accounts.models import Role, Rotation
from apps.core.exceptions import ForbiddenError, InvalidInputError
from apps.people.on_call import rotations, schedule
from apps.people.on_call.schedule import ShiftPattern, get_shift_at
from apps.timeline.audit_log import SYSTEM
from tests.editor_pages import OpenForm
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


@pytest.fixture
def future_rotation(team, ada, theo, beth):
    first_day = timezone.localdate() + timedelta(days=10)
    return rotations.set_rotation(team, by=ada, duty="primary", people=[theo, beth], first_day=first_day)


def test_no_one_is_on_call_before_the_first_shift(team, ada, theo, beth, future_rotation) -> None:
    start = datetime.combine(future_rotation.first_day, time(9), ZoneInfo(team.time_zone))
    assert schedule.list_on_call(team.pk, start - timedelta(seconds=1)) == []
    assert schedule.list_on_call(team.pk, start)[0].person == theo

    (listed,) = make_api_client(ada, "read").get("/api/v1/on-call").json()["items"]
    assert (listed["person"], datetime.fromisoformat(listed["next"][0]["starts_at"])) == (None, start)
    page = sign_in(ada).get("/people/on-call/")
    assert "data-schedule-gap" in page.text
    form = page.context["sections"][0].form
    assert [form[name].initial for name in ("person_0", "person_1", "first_day")] == [theo.pk, beth.pk, start.date()]
    shifts = [shift for day in page.context["calendar"].days for shift in day.shifts]
    assert (shifts[0].period.person, shifts[0].starts_at) == (theo, start)


def test_gap_starts_after_the_running_shift_and_an_override_covers_it(team, ada, rotation, theo, beth) -> None:
    now = timezone.now()
    (running,) = schedule.list_on_call(team.pk)
    first_day = timezone.localdate() + timedelta(days=20)
    edited = rotations.set_rotation(team, by=ada, duty="primary", people=[beth, theo], first_day=first_day)
    assert schedule.list_on_call(team.pk)[0].person == theo
    gap = schedule.find_gap(schedule.list_rotations(team.pk)[0], now)
    assert gap == (running.until, edited.starts_at)

    rotations.create_override(edited, by=ada, person=ada, starts_at=gap.since, ends_at=gap.until)
    assert schedule.find_gap(schedule.list_rotations(team.pk)[0], now) is None


def test_schedule_without_a_start_date_starts_at_once_with_its_first_user(team, ada, theo, beth) -> None:
    created = rotations.set_rotation(team, by=ada, duty="primary", people=[theo, beth], hands_over_at=time(23, 59))
    morning = datetime.combine(created.first_day, time(3), ZoneInfo(team.time_zone))
    assert schedule.list_on_call(team.pk, morning)[0].person == theo


def test_schedule_from_an_earlier_version_keeps_its_user_on_call(team, ada, future_rotation) -> None:
    Rotation.objects.update(starts_at=None)
    (before,) = schedule.list_on_call(team.pk)
    assert OpenForm(sign_in(ada), "/people/on-call/", "person_0").save() == 302
    after = schedule.list_on_call(team.pk)[0]
    assert (after.person, after.until) == (before.person, before.until)
    assert schedule.list_on_call(team.pk, before.until)[0].person != before.person


def test_saving_a_schedule_without_users_needs_confirmation(team, ada, rotation, theo) -> None:
    form = OpenForm(sign_in(ada), "/people/on-call/", "person_0")
    assert form.save(person_0="", person_1="") == 422
    assert form.save() == 422
    assert form.save(person_0=str(theo.pk), confirm_deletion="on") == 302
    assert [member.person for member in rotation.members.all()] == [theo]

    form = OpenForm(sign_in(ada), "/people/on-call/", "person_0")
    assert form.save(person_0="") == 422
    assert form.save(confirm_deletion="on") == 302
    assert not Rotation.objects.exists()


def test_ending_an_override_twice_returns_to_the_page(team, rotation, theo, beth, settings) -> None:
    now = timezone.now()
    override = rotations.create_override(rotation, by=theo, person=beth, starts_at=now, ends_at=now + timedelta(days=1))
    browser, headers = sign_in(theo), {"Referer": f"{settings.BASE_URL}/people/on-call/", "Accept": "text/html"}
    for _ in range(2):
        response = browser.post(reverse("people:end_override", args=[override.pk]), headers=headers)
        assert response["Location"].endswith("/people/on-call/")
