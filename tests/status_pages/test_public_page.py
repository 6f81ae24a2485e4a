"""The public status page: closed by default, cacheable, and limited to public updates."""

from __future__ import annotations

import re
from xml.etree import ElementTree

import pytest
from django.urls import reverse
from playwright.sync_api import expect

from apps.accounts.permission_codes import ADMINISTER, SEE
from apps.core.exceptions import ApplicationError, ForbiddenError
from apps.health.models import ProbeRound
from apps.incidents import lifecycle
from apps.incidents.models import Incident
from apps.incidents.timeline import notes
from apps.status_pages.models import Component, StatusPage
from apps.status_pages.status_page import public_page
from apps.status_pages.updates.lifecycle import post_update
from apps.status_pages.updates.unannounced_incidents import mark_not_public
from tests.accounts.browser import localhost_site, open_page
from tests.accounts.support.scoped_permissions import grant
from tests.communications.support.public import PAGE, amy, create_probe_round, open_status_page
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.incidents.factories import IncidentFactory

__all__ = ["amy", "open_status_page"]

pytestmark = pytest.mark.django_db
UNCONFIRMED_TEXT = "Status unknown: The portal"


def test_page_is_closed_until_admin_opens_it(client, browser_for, ian, amy, environment):
    assert client.get(PAGE).status_code == client.get("/status/nobody/").status_code == 404
    path = reverse("status_pages:edit_status_page")
    assert browser_for(ian).get(path).status_code == 403
    browser = browser_for(amy)
    assert "Not public" in browser.get(path).content.decode()
    assert browser.post(path, {"open": "on", f"name_{environment.pk}": "The portal"}).status_code == 302
    assert "The portal" in client.get(PAGE).content.decode()
    assert browser.post(path, {f"name_{environment.pk}": "The portal"}).status_code == 302
    assert client.get(PAGE).status_code == 404


def test_component_absent_from_form_keeps_its_name(browser_for, amy, open_status_page, environment):
    other = EnvironmentFactory(service=ServiceFactory(organisation=environment.organisation))
    path = reverse("status_pages:edit_status_page")
    assert browser_for(amy).post(path, {"open": "on", f"name_{other.pk}": "Exports"}).status_code == 302
    assert set(Component.objects.values_list("environment", "name")) == {
        (environment.pk, "The portal"),
        (other.pk, "Exports"),
    }
    # A blank name removes the component.
    browser_for(amy).post(path, {"open": "on", f"name_{environment.pk}": " "})
    assert Component.objects.get().environment == other


def test_page_shows_only_public_updates(client, open_status_page, incident, ian):
    incident.summary = "canary-summary"
    incident.save()
    notes.add_note(incident, by=ian, text="canary-note")
    post_update(incident, by=ian, audience="internal", text="canary-internal")
    post_update(incident, by=ian, audience="stakeholder", text="canary-stakeholder")
    initial_html = client.get(PAGE).content.decode()
    assert incident.title not in initial_html
    post_update(incident, by=ian, audience="public", text="Links may not open.", next_update_minutes=15)
    html = client.get(PAGE).content.decode()
    for text in ("Disruption: The portal", "Links may not open.", incident.title, "<strong>By "):
        assert text in html
    for secret in ("canary", ian.name):
        assert secret not in html


def test_healthy_status_requires_recent_successful_probe(client, open_status_page, environment):
    assert UNCONFIRMED_TEXT in client.get(PAGE).content.decode()
    create_probe_round(environment, seconds_ago=600)
    stale_html = client.get(PAGE).content.decode()
    assert UNCONFIRMED_TEXT in stale_html
    assert "Last confirmed operational" in stale_html
    create_probe_round(environment)
    assert "All systems operational" in client.get(PAGE).content.decode()
    ProbeRound.objects.all().delete()
    create_probe_round(environment, failures=1)
    assert UNCONFIRMED_TEXT in client.get(PAGE).content.decode()


def test_unannounced_incident_prevents_healthy_status_until_suppressed(
    client, open_status_page, incident, browser_for, ian
):
    create_probe_round(incident.environment)
    assert UNCONFIRMED_TEXT in client.get(PAGE).content.decode()
    internal_html = browser_for(ian).get(incident.get_absolute_url(), {"tab": "updates"}).text
    assert "<h2>Public update</h2>" in internal_html
    suppress_url = reverse("status_pages:mark_not_public", args=[incident.pk])
    assert browser_for(ian).post(suppress_url, {"reason": "Only our own reports are late"}).status_code == 302
    assert "All systems operational" in client.get(PAGE).content.decode()
    assert "<h2>Public update</h2>" not in browser_for(ian).get(incident.get_absolute_url(), {"tab": "updates"}).text


def test_published_incident_cannot_be_suppressed(open_status_page, incident, ian):
    post_update(incident, by=ian, audience="public", text="Links fail.")
    with pytest.raises(ApplicationError, match="INC-1 is already on the public status page"):
        mark_not_public(incident, by=ian, reason="Nobody noticed")


def test_externally_visible_incident_shows_generic_notice(client, open_status_page, incident):
    Incident.objects.filter(pk=incident.pk).update(externally_visible=True)
    html = client.get(PAGE).content.decode()
    assert "Issue affecting The portal" in html
    assert incident.title not in html


def test_resolved_incident_moves_to_history(client, open_status_page, incident, ian):
    create_probe_round(incident.environment)
    post_update(incident, by=ian, audience="public", text="Links fail.")
    lifecycle.resolve(incident, by=ian)
    html = client.get(PAGE).content.decode()
    assert "All systems operational" in html
    assert html.index("Past incidents") < html.index("Links fail.")


@pytest.fixture
def stable_etag(monkeypatch):
    """Turn off the ETag's periodic change, which could fall between two requests."""
    monkeypatch.setattr("apps.status_pages.views.public_page.MAX_MEASUREMENT_AGE_SECONDS", float("inf"))


@pytest.mark.usefixtures("stable_etag")
def test_page_is_publicly_cacheable_with_etag(client, open_status_page, incident):
    first_response = client.get(PAGE)
    assert "public" in first_response["Cache-Control"]
    assert not first_response.cookies
    assert client.get(PAGE, headers={"If-None-Match": first_response["ETag"]}).status_code == 304


@pytest.mark.django_db(transaction=True)
@pytest.mark.usefixtures("stable_etag")
def test_new_update_changes_etag(client, open_status_page, incident, ian):
    first_response = client.get(PAGE)
    post_update(incident, by=ian, audience="public", text="Links fail.")
    second_response = client.get(PAGE, headers={"If-None-Match": first_response["ETag"]})
    assert second_response.status_code == 200
    assert "Links fail." in second_response.content.decode()


def test_query_count_is_bounded_with_many_incidents(
    client, open_status_page, incident, environment, ian, django_assert_max_num_queries
):
    for _ in range(5):
        post_update(IncidentFactory(environment=environment), by=ian, audience="public", text="Links fail.")
    with django_assert_max_num_queries(25):
        client.get(PAGE)


@pytest.mark.parametrize(("name", "tag"), [("feed.atom", "{*}summary"), ("feed.rss", "description")])
def test_feed_text_is_escaped_html_with_line_breaks(client, open_status_page, incident, ian, name, tag):
    post_update(incident, by=ian, audience="public", text="Open /login/<id>\nR&D\uffff")
    feed = ElementTree.fromstring(client.get(f"{PAGE}{name}").content)
    assert feed.findall(f".//{tag}")[-1].text == "Open /login/&lt;id&gt;<br>R&amp;D"


def test_feeds_include_incident_without_public_updates(client, open_status_page, incident, ian):
    Incident.objects.filter(pk=incident.pk).update(externally_visible=True)
    lifecycle.resolve(incident, by=ian)
    assert "Issue affecting The portal" in client.get(PAGE).content.decode()
    for name in ("feed.atom", "feed.rss"):
        assert "Issue affecting The portal" in client.get(f"{PAGE}{name}").content.decode()


def test_only_administrators_can_configure_page(environment, ian):
    with pytest.raises(ForbiddenError):
        public_page.configure(environment.organisation, by=ian, open=True, intro="", names={})
    assert not StatusPage.objects.exists()


def test_api_updates_status_page_settings(client, api_client_for, amy, environment):
    headers = api_client_for(amy, ("read", "admin")).headers
    payload = {
        "open": True,
        "introduction": "Hello",
        "components": {str(environment.pk): "The portal"},
        "email_connection": None,
    }
    response = client.put("/api/v1/status-page", payload, content_type="application/json", headers=headers)
    assert (
        response.json()
        == client.get("/api/v1/status-page", headers=headers).json()
        == {
            **payload,
            "introduction": "Hello",
            "components": payload["components"],
            "email_connection": None,
            "show_outages": True,
            "logo_url": None,
            "url": f"http://localhost:8000{PAGE}",
        }
    )
    assert "Hello" in client.get(PAGE).content.decode()
    invalid_payload = {**payload, "components": {"no-such-thing": "x"}}
    assert (
        client.put("/api/v1/status-page", invalid_payload, content_type="application/json", headers=headers).status_code
        == 422
    )


def test_api_omits_and_keeps_components_that_the_administrator_cannot_see(
    client, api_client_for, amy, open_status_page, environment
):
    visible = EnvironmentFactory(service=ServiceFactory(organisation=environment.organisation))
    Component.objects.create(organisation=visible.organisation, environment=visible, name="Exports", position=2)
    role = amy.roles.get()
    role.permission_codes = [ADMINISTER]
    role.save()
    grant(role, SEE, service=visible.service)
    headers = api_client_for(amy, ("read", "admin")).headers

    components = client.get("/api/v1/status-page", headers=headers).json()["components"]
    payload = {"open": True, "components": components}
    response = client.put("/api/v1/status-page", payload, content_type="application/json", headers=headers)

    assert components == response.json()["components"] == {str(visible.pk): "Exports"}
    assert set(Component.objects.values_list("name", flat=True)) == {"The portal", "Exports"}


@pytest.mark.slow
@pytest.mark.django_db(transaction=True)
def test_open_page_refreshes_within_a_minute(open_status_page, incident, ian, settings, monkeypatch):
    monkeypatch.setenv("DJANGO_ALLOW_ASYNC_UNSAFE", "1")  # the browser brings an event loop into this thread
    with localhost_site(settings) as base_url, open_page(base_url) as reader:
        reader.clock.install()
        reader.goto(PAGE)
        expect(reader.get_by_role("heading", level=1)).to_have_text(re.compile(UNCONFIRMED_TEXT))
        post_update(incident, by=ian, audience="public", text="Links may not open.")
        reader.clock.fast_forward("01:00")
        expect(reader.get_by_role("heading", level=1)).to_have_text(re.compile("Disruption: The portal"))
        expect(reader.get_by_text("Links may not open.")).to_be_visible()


@pytest.mark.usefixtures("stable_etag")
def test_banner_json_is_public_cacheable_and_cors_enabled(client, open_status_page, incident, ian):
    initial_response = client.get(f"{PAGE}banner.json")
    assert (initial_response.json()["state"], initial_response.json()["incidents"]) == ("unknown", [])
    post_update(incident, by=ian, audience="internal", text="canary-internal")
    post_update(incident, by=ian, audience="public", text="Links fail.", next_update_minutes=15)
    response = client.get(f"{PAGE}banner.json")
    assert response["Access-Control-Allow-Origin"] == "*"
    assert "public" in response["Cache-Control"]
    assert response.json()["notice"] == f"Ongoing incident: {incident.title}."
    (entry,) = response.json()["incidents"]
    assert (entry["component"], entry["text"], entry["phase"]) == ("The portal", "Links fail.", "investigating")
    assert "canary" not in response.content.decode()
    assert client.get(f"{PAGE}banner.json", headers={"If-None-Match": response["ETag"]}).status_code == 304
