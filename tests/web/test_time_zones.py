"""Pages follow the browser's time zone, forms keep the zone that they name, and nothing else depends on either."""

from datetime import UTC, datetime, timedelta

import pytest
from django.urls import reverse
from django.utils import timezone
from playwright.sync_api import expect

from apps.accounts.models import Organisation, User
from apps.core import time_zones
from apps.status_pages.models import StatusPage
from apps.web.request_zone import COOKIE_NAME
from tests.playbooks.support.in_browser import base_url, browser, open_signed_in_page
from tests.rollbacks.conftest import scenario
from tests.support.clients import sign_in

__all__ = ["base_url", "browser", "scenario"]


def sign_in_from(person, browser_zone):
    client = sign_in(person)
    client.cookies[COOKIE_NAME] = browser_zone
    return client


@pytest.mark.parametrize(
    ("chosen_zone", "browser_zone", "expected"),
    [
        ("", "Asia%2FCalcutta", "Asia/Calcutta"),
        ("Europe/Berlin", "Asia%2FTokyo", "Europe/Berlin"),
        *(("", unknown, "Europe/Lisbon") for unknown in ("", "Mars", "..%2Fx", "%00", "Europe", "localtime")),
    ],
)
def test_page_uses_the_chosen_then_the_browsers_then_the_organisations_zone(ada, chosen_zone, browser_zone, expected):
    Organisation.objects.update(time_zone="Europe/Lisbon")
    User.objects.update(time_zone=chosen_zone)
    page = sign_in_from(ada, browser_zone).get("/profile/").text
    assert f'data-zone="{expected}"' in page
    assert f'name="form_tz" value="{expected}"' in page


def test_saving_the_profile_does_not_store_the_browsers_zone(ada):
    client = sign_in_from(ada, "Asia/Tokyo")
    form = client.get("/profile/").context["details_form"]
    data = {"name": "Ada Lee", "time_zone": form["time_zone"].value(), "form_tz": "Asia/Tokyo"}
    assert client.post("/profile/details/", data).status_code == 302
    assert User.objects.get(people=ada).time_zone == ""


def test_quiet_hours_name_the_zone_in_which_they_apply(ada):
    page = sign_in_from(ada, "Asia/Tokyo").get(reverse("communications:notification_settings")).text
    assert "Quiet hours are in UTC time." in page


@pytest.mark.parametrize(
    ("form_zone", "typed", "expected"),
    [
        ("Europe/Berlin", "2025-03-30T01:30", datetime(2025, 3, 30, 0, 30, tzinfo=UTC)),
        ("Europe/Berlin", "2025-03-30T03:30", datetime(2025, 3, 30, 1, 30, tzinfo=UTC)),  # after the DST change
        ("Mars/\x00", "2025-03-30T12:00", datetime(2025, 3, 30, 3, 0, tzinfo=UTC)),
    ],
)
def test_form_is_parsed_in_its_own_zone_after_the_profile_changed(scenario, form_zone, typed, expected):
    User.objects.update(time_zone="Asia/Tokyo")
    environment = scenario.incident.environment
    url = reverse("releases:create_deployment", args=[environment.service.slug, environment.name])
    data = {"version": "old", "reference": "old", "deployed_at": typed, "form_tz": form_zone}
    assert sign_in_from(scenario.rae, "America/Lima").post(url, data).status_code == 302
    assert environment.deployments.get(version="old").deployed_at == expected


@pytest.mark.story
@pytest.mark.django_db(transaction=True)
def test_pages_follow_the_browser_and_name_the_zone_once(browser, base_url, scenario):
    page = open_signed_in_page(browser, base_url, scenario.rae, timezone_id="Asia/Tokyo")
    page.goto("/profile/")  # like the sign-in page, it reports the zone
    page.goto(scenario.incident.get_absolute_url())
    expect(page.locator("html")).to_have_attribute("data-page-live", "live")
    assert page.get_by_role("main").inner_text().count("JST") == 1
    page.goto(scenario.propose().get_absolute_url())
    expect(page.get_by_role("main")).to_contain_text("JST", use_inner_text=True)

    environment = scenario.incident.environment
    url = reverse("releases:create_deployment", args=[environment.service.slug, environment.name])
    deployed_at = timezone.now() - timedelta(days=1)
    page.goto(f"{url}?deployed_at={deployed_at:%Y-%m-%dT%H:%M:%SZ}")
    field = page.get_by_label("Deployment time")
    expect(field).to_have_value(f"{deployed_at + timedelta(hours=9):%Y-%m-%dT%H:%M}")
    expect(field).to_have_accessible_description("Time zone: Asia/Tokyo. Leave empty to use the current time.")


@pytest.mark.story
@pytest.mark.django_db(transaction=True)
def test_public_page_is_converted_to_each_visitors_zone(browser, base_url, team):
    status_page = StatusPage.objects.create(organisation=team, open=True)
    context = browser.new_context(base_url=base_url, timezone_id="Asia/Tokyo")
    page = context.new_page()
    page.goto(reverse("status_pages:public", args=[status_page.organisation.slug]))
    expect(page.locator("[data-zone-label]")).to_have_text("UTC+09")
    assert page.evaluate("portal.wording(new Date('2025-03-30T20:00Z'), 'day')") == "31 Mar 2025"
    assert context.cookies() == []


def test_forms_offer_only_regional_zones(monkeypatch):
    names = {"Europe/Lisbon", "Etc/GMT+1", "posix/Europe/Lisbon", "localtime", "build/etc/localtime"}
    monkeypatch.setattr(time_zones, "get_zone_names", lambda: names)
    assert time_zones.list_selectable_zones() == ["Europe/Lisbon"]
