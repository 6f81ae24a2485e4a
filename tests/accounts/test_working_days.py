"""Business days are the team's own: its weekends, its public holidays, and what it says itself."""

from __future__ import annotations

from datetime import UTC, date, datetime

import pytest

from apps.accounts.models import Organisation, Person
from apps.accounts.on_call.working_days import business_days_after, set_calendar
from apps.timeline.exceptions import Forbidden, Unacceptable
from tests.accounts.conftest import program, sign_in

CHRISTMAS_EVE = datetime(2026, 12, 24, 3, tzinfo=UTC)  # a Thursday, two in the afternoon in Melbourne


@pytest.fixture
def melbourne(team: Organisation) -> Organisation:
    team.time_zone = "Australia/Melbourne"
    team.save()
    return team


def days_later(team: Organisation, days: int) -> date:
    team.refresh_from_db()
    return business_days_after(team, CHRISTMAS_EVE, days).date()


def test_three_business_days_leave_out_weekends_holidays_and_the_teams_own_days(melbourne, ada) -> None:
    assert days_later(melbourne, 3) == date(2026, 12, 29)
    set_calendar(melbourne, by=ada, region="AU-VIC", closed=[], worked=[])
    assert days_later(melbourne, 3) == date(2026, 12, 31)  # Christmas, and Boxing Day on the Monday after it
    set_calendar(melbourne, by=ada, region="AU-VIC", closed=[(date(2026, 12, 30), "")], worked=[date(2026, 12, 28)])
    assert days_later(melbourne, 3) == date(2026, 12, 31)
    assert business_days_after(melbourne, CHRISTMAS_EVE, 3).hour == 14


def test_an_unknown_region_is_refused_with_those_there_are(team, ada, rae) -> None:
    with pytest.raises(Unacceptable, match="GB-ENG"):
        set_calendar(team, by=ada, region="GB-ZZZ", closed=[], worked=[])
    with pytest.raises(Unacceptable, match="two letters"):
        set_calendar(team, by=ada, region="Atlantis", closed=[], worked=[])
    with pytest.raises(Forbidden):
        set_calendar(team, by=rae, region="GB", closed=[], worked=[])


def test_the_calendar_is_kept_by_a_form_and_read_by_programs(team: Organisation, ada: Person) -> None:
    browser = sign_in(ada)
    refused = browser.post("/people/holidays/calendar/", {"region": "GB", "closed": "Christmas party"})
    assert refused.status_code == 422
    assert "does not begin with a day" in refused.content.decode()
    kept = browser.post("/people/holidays/calendar/", {"region": "GB-ENG", "closed": "2026-12-24 Office closed"})
    assert kept.status_code == 302
    told = program(ada).get("/api/v1/business-days").json()
    assert told["region"] == "GB-ENG"
    assert "Christmas Day" in {one["name"] for one in told["days_off"]}
