"""What the stakeholder home and the public status page lead with."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.urls import reverse
from django.utils import timezone

from apps.accounts import grants
from apps.accounts.models import Grant
from apps.accounts.permission_codes import SEE
from apps.incidents import lifecycle
from apps.status_pages.models import StatusPage
from apps.status_pages.status_page import public_page
from apps.status_pages.updates.lifecycle import post_update
from tests.accounts.factories import PersonFactory, RoleFactory
from tests.communications.support.public import amy, open_status_page
from tests.communications.support.subscribing import mail
from tests.incidents.factories import IncidentFactory, create_production_environment
from tests.incidents.support.recoveries import store_recovery

__all__ = ["amy", "mail", "open_status_page"]


def test_home_without_data_does_not_claim_health(environment, stella, browser_for):
    html = browser_for(stella).get("/").content.decode()
    assert "No open incidents" in html
    assert 'data-status="working"' not in html
    assert "/stakeholders/subscribe/" not in html
    assert "not enabled" in browser_for(stella).get("/stakeholders/subscribe/").text


def test_stakeholder_subscribes_from_the_home_page(open_status_page, mail, incident, stella, browser_for):
    StatusPage.objects.update(email_connection=mail)
    browser = browser_for(stella)
    follow_url = f"{incident.status_url}subscribe/"
    assert "/stakeholders/subscribe/" in browser.get("/").text
    assert follow_url in browser.get("/stakeholders/subscribe/").text
    browser.post(follow_url)
    assert "Subscribed</span>" in browser.get("/stakeholders/subscribe/").text


def test_most_severe_incident_leads_even_if_unpublished(open_status_page, environment, stella, browser_for):
    severe = IncidentFactory(environment=environment, severity="P0", externally_visible=False)
    minor = IncidentFactory(environment=environment, severity="P3")
    home = browser_for(stella).get("/").context["home"]
    assert (home.status.incident, [other.incident for other in home.other_open_incidents]) == (severe, [minor])
    assert home.services[0].component.state == home.services[0].ranges[-1].state == "major_outage"


def test_ongoing_outage_leads_over_a_newer_monitored_incident(environment, stella, browser_for):
    ongoing, monitored = IncidentFactory.create_batch(2, environment=environment, severity="P1")
    lifecycle.start_recovery(monitored)
    lifecycle.start_monitoring(monitored)
    response = browser_for(stella).get("/")
    assert response.context["home"].status.incident == ongoing


def test_restricted_viewer_sees_only_their_services(open_status_page, mail, incident, browser_for):
    StatusPage.objects.update(email_connection=mail)
    organisation = incident.organisation
    own = IncidentFactory(environment=create_production_environment(organisation, slug="api"), title="The API is slow")
    role = RoleFactory(organisation=organisation, slug="api-readers")
    role.group = grants.create_group(role)
    role.save()
    Grant.objects.create(organisation=organisation, role=role, service=own.service, permission_codes=[SEE])
    grants.sync_permissions([role])
    browser = browser_for(PersonFactory(organisation=organisation, roles=[role.slug]))
    for path in ("/", "/stakeholders/now/", "/stakeholders/history/", "/stakeholders/subscribe/"):
        html = browser.get(path).content.decode()
        assert own.title in html
        assert incident.title not in html
    assert [service.component.environment_id for service in browser.get("/").context["home"].services] == [
        own.environment_id
    ]
    assert incident.title not in browser.get(own.status_url).text


def test_outdated_update_is_shown_with_the_current_phase(incident, ian, stella, browser_for):
    post_update(incident, by=ian, audience="stakeholder", text="We are looking into it.")
    lifecycle.start_recovery(incident)
    assert b"We are working to restore" in browser_for(stella).get("/").content


def test_public_placeholder_update_follows_the_status(open_status_page, environment):
    incident = IncidentFactory(environment=environment, externally_visible=True)
    lifecycle.start_recovery(incident)
    lifecycle.start_monitoring(incident)
    page = public_page.build_page(open_status_page)
    assert page.state == "partial_outage"  # no failure was measured, so none has ended
    assert [entry.phase for entry in page.ongoing[0].entries] == ["monitoring"]


@pytest.mark.parametrize(
    ("has_failure_ended", "has_other_incident", "expected"),
    [(False, False, "partial_outage"), (True, False, "recovering"), (True, True, "degraded")],
)
def test_every_page_shows_the_same_state(
    open_status_page, environment, stella, browser_for, has_failure_ended, has_other_incident, expected
):
    incident = lifecycle.start_recovery(IncidentFactory(environment=environment, externally_visible=True))
    if has_failure_ended:
        store_recovery(incident, timezone.now())
    if has_other_incident:
        IncidentFactory(environment=environment, severity="P3", externally_visible=True)
    browser = browser_for(stella)
    home = browser.get("/").context["home"]
    assert home.status.worst_state == home.services[0].component.state == expected
    assert browser.get(incident.status_url).context["status"].worst_state == expected
    live = browser.get(reverse("status_pages:status_poll", args=[incident.pk])).context
    assert live["status"].worst_state == live["services"][0].component.state == expected
    assert public_page.build_page(open_status_page).state == expected


@pytest.mark.parametrize(("due_hours", "is_overdue"), [(-1, True), (1, False)])
def test_banner_marks_an_overdue_update(incident, stella, browser_for, due_hours, is_overdue):
    other = IncidentFactory(environment=incident.environment)
    other.next_update_at = timezone.now() + timedelta(hours=due_hours)
    other.save(update_fields=["next_update_at"])
    assert ("data-update-overdue" in browser_for(stella).get(incident.status_url).text) is is_overdue


def test_only_written_public_entries_have_a_heading(open_status_page, incident, ian, client):
    update = post_update(incident, by=ian, audience="public", text="Links fail.")
    lifecycle.resolve(incident, by=ian)
    resolution = public_page.build_page(open_status_page).past[0].entries[0]
    html = client.get(reverse("status_pages:public", args=[incident.organisation.slug])).text
    assert f"<b>{update.phase_label}</b>" in html
    assert resolution.text in html
    assert f"<b>{resolution.label}</b>" not in html
