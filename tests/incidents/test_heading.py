"""Editing the title and severity in the incident's heading."""

import pytest
from django.urls import reverse

from apps.incidents import lifecycle
from apps.incidents.lifecycle import corrections, merging
from tests.incidents.factories import IncidentFactory

HTMX_HEADERS = {"HX-Request": "true"}


@pytest.fixture
def incident(environment):
    return IncidentFactory(environment=environment, severity="P1")


def test_stale_title_is_a_conflict_that_keeps_the_input(browser_for, ian, incident):
    browser, url = browser_for(ian), reverse("incidents:update_title", args=[incident.pk])
    base = browser.get(url, headers=HTMX_HEADERS).context["form"].edit_base
    corrections.correct(incident, by=ian, title="Uploads fail")
    response = browser.post(url, {"title": "Sign-in fails", "edit_base": base}, headers=HTMX_HEADERS)
    assert response.status_code == 422
    assert 'value="Sign-in fails"' in response.text
    incident.refresh_from_db()
    assert incident.title == "Uploads fail"


def test_stale_severity_menu_is_a_conflict(browser_for, ian, incident):
    browser, url = browser_for(ian), reverse("incidents:update_severity", args=[incident.pk])
    menu = browser.get(f"{url}?menu", headers=HTMX_HEADERS)
    base = menu.context["form"].edit_base
    assert 'name="edit_base"' in menu.text
    lifecycle.change_severity(incident, by=ian, severity="P0")
    assert browser.post(url, {"severity": "P3", "edit_base": base}).status_code == 422
    incident.refresh_from_db()
    assert incident.severity == "P0"


@pytest.mark.parametrize("name", ["update_title", "update_severity"])
def test_page_of_a_duplicate_does_not_load_the_form_of_its_survivor(browser_for, ian, incident, name):
    merging.merge(incident, IncidentFactory(environment=incident.environment), by=ian)
    url = reverse(f"incidents:{name}", args=[incident.pk])
    assert browser_for(ian).get(url, headers=HTMX_HEADERS).status_code == 409
