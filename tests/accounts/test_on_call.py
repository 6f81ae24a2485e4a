"""Who is on call: turns that survive a change of clocks, covers, people who left, and whom a rule wakes."""

from __future__ import annotations

from datetime import UTC, date, datetime, time, timedelta
from zoneinfo import ZoneInfo

import pytest
from django.utils import timezone
from hypothesis import example, given
from hypothesis import strategies as st

from apps.accounts import lifecycle
from apps.accounts.models import Organisation, Person, Role
from apps.accounts.on_call import rotations, schedule
from apps.accounts.on_call.schedule import Rhythm, shift_at
from apps.timeline.audit_log import SYSTEM
from apps.timeline.exceptions import Forbidden, Unacceptable
from tests.accounts.conftest import program, sign_in
from tests.accounts.factories import PersonFactory

LONDON = Rhythm(date(2026, 3, 2), time(9), 7, ZoneInfo("Europe/London"))  # a Monday


@pytest.mark.parametrize(("moment", "number"), [
    (datetime(2026, 3, 2, 8, 59, 59, tzinfo=UTC), -1),
    (datetime(2026, 3, 2, 9, tzinfo=UTC), 0),
    (datetime(2026, 3, 29, 9, tzinfo=UTC), 3),
    (datetime(2026, 3, 30, 7, 59, tzinfo=UTC), 3),  # the clocks went forward on the 29th
    (datetime(2026, 3, 30, 8, tzinfo=UTC), 4),
])  # fmt: skip
def test_a_turn_is_handed_over_at_nine_whatever_the_clocks_do(moment: datetime, number: int) -> None:
    shift = shift_at(LONDON, moment)
    assert shift.number == number
    assert shift.starts_at <= moment < shift.ends_at


@given(
    zone=st.sampled_from(["Europe/Berlin", "America/Chicago", "Australia/Lord_Howe", "America/Havana", "UTC"]),
    at=st.times(), days=st.integers(1, 28), hours=st.floats(0, 24 * 800),
)  # fmt: skip
@example("Europe/Berlin", time(2, 30), 1, 24 * 299 + 1.1)  # 02:06 for the second time, after a hand-over at 02:30
def test_whoever_was_relieved_stays_relieved_when_clocks_change(zone: str, at: time, days: int, hours: float) -> None:
    rhythm = Rhythm(date(2026, 1, 1), at.replace(second=0, microsecond=0), days, ZoneInfo(zone))
    moment = datetime(2025, 12, 30, tzinfo=UTC) + timedelta(hours=hours)
    shift = shift_at(rhythm, moment)
    assert shift.starts_at.timestamp() <= moment.timestamp() < shift.ends_at.timestamp()


@pytest.fixture
def theo(team: Organisation) -> Person:
    return PersonFactory(organisation=team, name="Theo", roles=["on-call-engineer"])


@pytest.fixture
def beth(team: Organisation) -> Person:
    return PersonFactory(organisation=team, name="Beth", roles=["on-call-engineer"])


@pytest.fixture
def rotation(team: Organisation, ada: Person, theo: Person, beth: Person):
    role = Role.objects.get(organisation=team, slug="on-call-engineer")
    today = timezone.now().astimezone(ZoneInfo(team.time_zone)).date()
    given = {"people": [theo, beth], "role": role, "first_day": today, "hands_over_at": time(0)}
    return rotations.set_rotation(team, by=ada, duty="primary", **given)


def test_a_rule_wakes_who_is_on_call_and_lets_the_others_sleep(team, rotation, theo, beth) -> None:
    called = schedule.called_as(team.pk, ["on-call-engineer", "admin"])
    assert called["on-call-engineer"] == ([theo], True)
    assert [person.name for person in called["admin"].people] == ["Ada Admin"]
    assert set(schedule.called_as(team.pk, ["on-call-engineer"], but=theo.pk)["on-call-engineer"].people) == {
        theo,
        beth,
    }


def test_a_cover_counts_while_it_lasts_and_who_has_left_is_passed_over(team, ada, rotation, theo, beth) -> None:
    now = timezone.now()
    made = rotations.cover(rotation, by=theo, person=beth, starts_at=now, ends_at=now + timedelta(hours=2))
    (found,) = schedule.on_call(team.pk)
    assert (found.person, found.until, found.instead_of) == (beth, made.ends_at, theo)
    rotations.end_cover(made, by=beth)
    lifecycle.deactivate_person(theo, by=ada)
    assert [one.person for one in schedule.on_call(team.pk)] == [beth]


def test_only_administrators_and_those_in_turn_say_who_is_on_call(team, rotation, rae, theo) -> None:
    now = timezone.now()
    given = {"person": rae, "starts_at": now, "ends_at": now + timedelta(hours=1)}
    with pytest.raises(Forbidden):
        rotations.cover(rotation, by=rae, **given)
    with pytest.raises(Forbidden):
        rotations.set_rotation(team, by=theo, duty="primary", people=[theo])
    with pytest.raises(Unacceptable, match="60 days"):
        rotations.cover(rotation, by=theo, person=rae, starts_at=now, ends_at=now + timedelta(days=61))


def test_nobody_is_on_call_out_of_turn_in_a_year_that_was_mistyped(team, rotation, theo, beth) -> None:
    sent = {"person": beth.pk, "starts_at": "9999-12-31T09:00", "ends_at": "9999-12-31T17:00"}
    page = sign_in(theo).post("/people/on-call/primary/covers/", sent)
    assert page.status_code == 422
    assert "more than a year ahead" in page.content.decode()


def test_turns_are_set_by_a_form_and_read_by_programs(team, ada, theo, beth) -> None:
    browser = sign_in(ada)
    role = Role.objects.get(organisation=team, slug="on-call-engineer")
    sent = {"person_0": theo.pk, "person_1": beth.pk, "role": role.pk, "days": 1, "hands_over_at": "09:00"}
    assert browser.post("/people/on-call/primary/", sent)["Location"] == "/people/on-call/"
    page = browser.get("/people/on-call/").content.decode()
    assert "Nobody takes turns here yet" in page  # for the second and the manager
    (told,) = program(ada, "read").get("/api/v1/on-call").json()["items"]
    assert {told["person"]["name"], told["next"][0]["person"]["name"]} == {"Theo", "Beth"}
    assert told["person"]["name"] in sign_in(ada).get("/people/").content.decode()


def test_nobody_ends_a_rotation(team, ada, rotation) -> None:
    assert rotations.set_rotation(team, by=SYSTEM, duty="primary", people=[]) is None
    assert schedule.on_call(team.pk) == []
