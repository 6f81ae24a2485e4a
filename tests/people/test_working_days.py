"""Business days: weekends, public holidays and custom days."""

from __future__ import annotations

from datetime import UTC, date, datetime

import pytest
from django.urls import reverse

from apps.accounts.models import Organisation, Person
from apps.core.exceptions import ForbiddenError, InvalidInputError
from apps.people.on_call.working_days import business_days_after, set_calendar
from apps.timeline.models import Event
from tests.support.clients import make_api_client, sign_in

CHRISTMAS_EVE = datetime(2026, 12, 24, 3, tzinfo=UTC)  # a Thursday, two in the afternoon in Melbourne


@pytest.fixture
def melbourne(team: Organisation) -> Organisation:
    team.time_zone = "Australia/Melbourne"
    team.save()
    return team


def days_later(team: Organisation, days: int) -> date:
    """Return the date that is `days` business days after Christmas Eve 2026."""
    team.refresh_from_db()
    return business_days_after(team, CHRISTMAS_EVE, days).date()


def test_business_days_skip_weekends_holidays_and_closures(melbourne, ada) -> None:
    # Without a calendar only the weekend is skipped.
    assert days_later(melbourne, 3) == date(2026, 12, 29)
    set_calendar(melbourne, by=ada, region="AU-VIC", closed=[], extra_working_days=[])
    assert days_later(melbourne, 3) == date(2026, 12, 31)  # Christmas, and Boxing Day on the Monday after it
    # Closing on the 30th and working on the 28th cancel each other out.
    set_calendar(
        melbourne, by=ada, region="AU-VIC", closed=[(date(2026, 12, 30), "")], extra_working_days=[date(2026, 12, 28)]
    )
    assert days_later(melbourne, 3) == date(2026, 12, 31)
    assert business_days_after(melbourne, CHRISTMAS_EVE, 3).hour == 14  # the local time of day is preserved


def test_calendar_validates_region_and_permission(team, ada, rae) -> None:
    with pytest.raises(InvalidInputError, match="GB-ENG"):
        set_calendar(team, by=ada, region="GB-ZZZ", closed=[], extra_working_days=[])
    with pytest.raises(InvalidInputError, match="two-letter country code"):
        set_calendar(team, by=ada, region="Atlantis", closed=[], extra_working_days=[])
    with pytest.raises(ForbiddenError):
        set_calendar(team, by=rae, region="GB", closed=[], extra_working_days=[])


def test_time_zone_is_changed_on_the_page_and_audited(team, ada, rae) -> None:
    previous = team.time_zone
    browser, path = sign_in(ada), reverse("people:set_calendar")
    assert sign_in(rae).post(path, {"time_zone": "Europe/Lisbon"}).status_code == 403
    assert browser.post(path, {"time_zone": "Atlantis"}).status_code == 422

    for fields in ({"time_zone": "Europe/Lisbon"}, {"time_zone": "Europe/Lisbon"}, {"region": "GB"}):
        assert browser.post(path, fields).status_code == 302

    team.refresh_from_db()
    event = Event.objects.get(kind="organisation.time_zone_changed")
    assert (team.time_zone, event.details["previous"]) == ("Europe/Lisbon", previous)


def test_calendar_saved_in_form_is_returned_by_api(team: Organisation, ada: Person) -> None:
    browser = sign_in(ada)
    invalid_response = browser.post("/people/holidays/calendar/", {"region": "GB", "closed": "Christmas party"})
    assert invalid_response.status_code == 422
    assert "must start with a date" in invalid_response.content.decode()
    response = browser.post("/people/holidays/calendar/", {"region": "GB-ENG", "closed": "2026-12-24 Office closed"})
    assert response.status_code == 302
    body = make_api_client(ada).get("/api/v1/business-days").json()
    assert body["region"] == "GB-ENG"
    assert "Christmas Day" in {day["name"] for day in body["days_off"]}
