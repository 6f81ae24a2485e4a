"""The page for everybody: closed at first, the same for all, and only with words that were told to all."""

from __future__ import annotations

import re
from datetime import timedelta
from xml.etree import ElementTree

import pytest
from django.urls import reverse
from django.utils import timezone
from playwright.sync_api import expect

from apps.checks.models import ProbeRound
from apps.communications.models import Component, StatusPage
from apps.communications.status_page import public_page
from apps.communications.updates.lifecycle import post_update
from apps.communications.updates.unannounced_incidents import keep_from_the_public
from apps.incidents import lifecycle, notes
from apps.incidents.models import Incident
from apps.timeline.exceptions import Forbidden, Refused
from tests.accounts.browsing import browsing, site
from tests.accounts.factories import PersonFactory
from tests.deployments.factories import EnvironmentFactory, ServiceFactory
from tests.incidents.factories import IncidentFactory

pytestmark = pytest.mark.django_db
PAGE = "/status/motion/"
UNSURE = "cannot confirm"


def look(environment, *, failures=0, seconds_ago=0):
    """The outside probe looks at an environment."""
    ProbeRound.objects.create(
        organisation=environment.organisation, environment=environment, requests=4, failures=failures,
        at=timezone.now() - timedelta(seconds=seconds_ago),
    )  # fmt: skip


@pytest.fixture
def amy(environment):
    return PersonFactory(organisation=environment.organisation, roles=["admin"], name="Amy Admin")


@pytest.fixture
def opened(environment, amy):
    return public_page.edit(
        environment.organisation, by=amy, open=True, words="Hello", names={environment.pk: "The portal"}
    )


def test_it_is_closed_until_an_administrator_opens_it(client, page, ian, amy, environment):
    assert client.get(PAGE).status_code == client.get("/status/nobody/").status_code == 404
    path = reverse("communications:edit_public")
    assert page(ian).get(path).status_code == 403
    browser = page(amy)
    assert "It is closed" in browser.get(path).content.decode()
    assert browser.post(path, {"open": "on", f"name_{environment.pk}": "The portal"}).status_code == 302
    assert "The portal" in client.get(PAGE).content.decode()
    assert browser.post(path, {f"name_{environment.pk}": "The portal"}).status_code == 302
    assert client.get(PAGE).status_code == 404


def test_a_part_that_the_form_did_not_show_keeps_its_name(page, amy, opened, environment):
    other = EnvironmentFactory(service=ServiceFactory(organisation=environment.organisation))
    path = reverse("communications:edit_public")
    assert page(amy).post(path, {"open": "on", f"name_{other.pk}": "Exports"}).status_code == 302
    assert set(Component.objects.values_list("environment", "name")) == {
        (environment.pk, "The portal"), (other.pk, "Exports"),
    }  # fmt: skip
    page(amy).post(path, {"open": "on", f"name_{environment.pk}": " "})
    assert Component.objects.get().environment == other


def test_everybody_reads_only_what_everybody_was_told(client, opened, incident, ian):
    incident.summary = "canary-summary"
    incident.save()
    notes.note(incident, by=ian, text="canary-note")
    post_update(incident, by=ian, audience="internal", text="canary-internal")
    post_update(incident, by=ian, audience="stakeholder", text="canary-stakeholder")
    quiet = client.get(PAGE).content.decode()
    assert incident.title not in quiet
    post_update(incident, by=ian, audience="public", text="Links may not open.", next_update_minutes=15)
    told = client.get(PAGE).content.decode()
    for words in ("Some services", "Links may not open.", incident.title, "Next update by"):
        assert words in told
    for secret in ("canary", ian.name):
        assert secret not in told


def test_all_is_well_only_where_that_was_just_measured(client, opened, environment):
    assert UNSURE in client.get(PAGE).content.decode()
    look(environment, seconds_ago=600)
    old = client.get(PAGE).content.decode()
    assert UNSURE in old
    assert "Last measured in order" in old
    look(environment)
    assert "No problems reported" in client.get(PAGE).content.decode()
    ProbeRound.objects.all().delete()
    look(environment, failures=1)
    assert UNSURE in client.get(PAGE).content.decode()


def test_while_the_public_was_not_told_of_an_incident_nothing_is_green(client, opened, incident, page, ian):
    look(incident.environment)
    assert UNSURE in client.get(PAGE).content.decode()
    inside = page(ian).get(incident.get_absolute_url()).content.decode()
    assert "Tell the public?" in inside
    silence = reverse("communications:create_public_silence", args=[incident.pk])
    assert page(ian).post(silence, {"reason": "Only our own reports are late"}).status_code == 302
    assert "No problems reported" in client.get(PAGE).content.decode()
    assert "Tell the public?" not in page(ian).get(incident.get_absolute_url()).content.decode()


def test_who_reads_of_an_incident_already_is_not_kept_from_it(opened, incident, ian):
    post_update(incident, by=ian, audience="public", text="We look.")
    with pytest.raises(Refused, match="shows INC-1 already"):
        keep_from_the_public(incident, by=ian, reason="Nobody noticed")


def test_what_customers_see_is_admitted_without_words(client, opened, incident):
    Incident.objects.filter(pk=incident.pk).update(externally_visible=True)
    told = client.get(PAGE).content.decode()
    assert "A problem with The portal" in told
    assert incident.title not in told


def test_what_is_over_moves_into_the_history(client, opened, incident, ian):
    look(incident.environment)
    post_update(incident, by=ian, audience="public", text="We look.")
    lifecycle.resolve(incident, by=ian)
    told = client.get(PAGE).content.decode()
    assert "No problems reported" in told
    assert told.index("Past incidents") < told.index("We look.")


def test_a_crowd_is_served_by_caches(client, opened, incident, ian):
    first = client.get(PAGE)
    assert "public" in first["Cache-Control"]
    assert "Set-Cookie" not in first
    assert client.get(PAGE, headers={"If-None-Match": first["ETag"]}).status_code == 304
    post_update(incident, by=ian, audience="public", text="We look.")


@pytest.mark.django_db(transaction=True)
def test_new_words_are_a_new_answer(client, opened, incident, ian):
    first = client.get(PAGE)
    post_update(incident, by=ian, audience="public", text="We look.")
    again = client.get(PAGE, headers={"If-None-Match": first["ETag"]})
    assert again.status_code == 200
    assert "We look." in again.content.decode()


def test_the_page_asks_as_much_for_many_incidents_as_for_one(
    client, opened, incident, environment, ian, django_assert_max_num_queries
):
    for _ in range(5):
        post_update(IncidentFactory(environment=environment), by=ian, audience="public", text="We look.")
    with django_assert_max_num_queries(12):
        client.get(PAGE)


def test_the_feed_tells_the_words(client, opened, incident, ian):
    post_update(incident, by=ian, audience="public", text="We <b>look</b>.")
    feed = client.get(f"{PAGE}feed.atom")
    assert feed["Content-Type"].startswith("application/atom+xml")
    entries = ElementTree.fromstring(feed.content).findall("{http://www.w3.org/2005/Atom}entry")
    assert [entry.findtext("{http://www.w3.org/2005/Atom}summary") for entry in entries] == ["We <b>look</b>."]


def test_the_feed_has_every_problem_that_the_page_lists(client, opened, incident, ian):
    Incident.objects.filter(pk=incident.pk).update(externally_visible=True)
    lifecycle.resolve(incident, by=ian)
    assert "A problem with The portal" in client.get(PAGE).content.decode()
    for name in ("feed.atom", "feed.rss"):
        assert "A problem with The portal" in client.get(f"{PAGE}{name}").content.decode()


def test_only_administrators_change_it(environment, ian):
    with pytest.raises(Forbidden):
        public_page.edit(environment.organisation, by=ian, open=True, words="", names={})
    assert not StatusPage.objects.exists()


def test_programs_keep_the_page(client, program, amy, environment):
    headers = program(amy, ("read", "admin")).headers
    given = {"open": True, "words": "Hello", "parts": {str(environment.pk): "The portal"}, "mail": None}
    kept = client.put("/api/v1/status-page", given, content_type="application/json", headers=headers)
    assert kept.json() == client.get("/api/v1/status-page", headers=headers).json() == {
        **given, "url": f"http://localhost:8000{PAGE}",
    }  # fmt: skip
    assert "Hello" in client.get(PAGE).content.decode()
    wrong = {**given, "parts": {"no-such-thing": "x"}}
    assert client.put("/api/v1/status-page", wrong, content_type="application/json", headers=headers).status_code == 422


@pytest.mark.slow
@pytest.mark.django_db(transaction=True)
def test_a_page_that_stays_open_tells_what_is_new_within_a_minute(opened, incident, ian, settings, monkeypatch):
    monkeypatch.setenv("DJANGO_ALLOW_ASYNC_UNSAFE", "1")  # the browser brings an event loop into this thread
    with site(settings) as address, browsing(address) as reader:
        reader.clock.install()
        reader.goto(PAGE)
        expect(reader.get_by_role("heading", level=1)).to_have_text(re.compile(UNSURE))
        post_update(incident, by=ian, audience="public", text="Links may not open.")
        reader.clock.fast_forward("01:00")
        expect(reader.get_by_role("heading", level=1)).to_have_text(re.compile("Some services"))
        expect(reader.get_by_text("Links may not open.")).to_be_visible()


def test_an_application_of_any_origin_reads_a_notice_that_can_be_shown_as_it_is(client, opened, incident, ian):
    quiet = client.get(f"{PAGE}notice.json")
    assert (quiet.json()["state"], quiet.json()["incidents"]) == ("unknown", [])
    post_update(incident, by=ian, audience="internal", text="canary-internal")
    post_update(incident, by=ian, audience="public", text="We look.", next_update_minutes=15)
    told = client.get(f"{PAGE}notice.json")
    assert told["Access-Control-Allow-Origin"] == "*"
    assert "public" in told["Cache-Control"]
    assert told.json()["notice"] == f"We are working on it: {incident.title}."
    (one,) = told.json()["incidents"]
    assert (one["part"], one["text"], one["phase"]) == ("The portal", "We look.", "investigating")
    assert "canary" not in told.content.decode()
    assert client.get(f"{PAGE}notice.json", headers={"If-None-Match": told["ETag"]}).status_code == 304
