"""PagerDuty as a route: notes on the timeline of the incident there, word to its stakeholders, and the last word."""

from __future__ import annotations

import pytest
from django.urls import reverse

from apps.communications.chat.pagerduty_incidents import name_counterpart, reference_of
from apps.communications.models import Notice
from apps.communications.notifications import delivery, dispatcher
from apps.communications.notifications.routes import make_route
from apps.communications.outbox.outbox import put
from apps.communications.updates.lifecycle import post_update
from apps.incidents import lifecycle
from apps.timeline.exceptions import Unacceptable
from tests.accounts.factories import PersonFactory
from tests.providers.factories import ConnectionFactory

THERE = "QMOTION00411"


@pytest.fixture
def pager(environment, outside):
    amy = PersonFactory(organisation=environment.organisation, roles=["admin"])
    pager = ConnectionFactory(
        organisation=environment.organisation, simulators=outside, provider="pagerduty", name="Pager"
    )
    for audience in ("internal", "stakeholder"):
        make_route(environment.organisation, by=amy, name=audience, audience=audience, connection=pager)
    return pager


def deliver():
    Notice.objects.filter(state="waiting").update(next_attempt_at="2020-01-01T00:00Z")
    while delivery.deliver_due():
        pass


def written(outside):
    return outside.state("pagerduty")["accounts"]["motion-mavericks"]["incidents"][THERE]


@pytest.mark.django_db(transaction=True)
def test_updates_wait_for_the_incident_there_and_then_stand_there(incident, ian, pager, page, outside, program):
    post_update(incident, by=ian, audience="internal", text="Only we know")
    post_update(incident, by=ian, audience="stakeholder", text="We look into it")
    deliver()
    messages = reverse("communications:sent", args=[incident.pk])
    assert "Name it on the page" in page(ian).get(messages).content.decode()
    path = reverse("communications:create_counterpart", args=[incident.pk])
    address = f"https://motion.pagerduty.com/incidents/{THERE}"
    assert page(ian).post(path, {"connection": pager.pk, "reference": address}).status_code == 302
    assert reference_of(incident, pager) == THERE
    deliver()
    sent = outside.journal("pagerduty")
    assert [entry["path"].rpartition("/")[2] for entry in sent] == ["notes", "notes", "status_updates"]
    assert "Only we know" not in str(sent[-1])
    lifecycle.resolve(incident, by=ian)
    deliver()
    assert written(outside)["status"] == "resolved"
    (named,) = program(ian).get(f"/incidents/{incident.pk}/counterparts").json()["items"]
    assert named == {"connection": str(pager.pk), "name": "Pager", "reference": THERE}


def test_our_own_page_opens_the_incident_that_is_written_on(incident, ian, pager, outside):
    outside.settings("pagerduty", event_delay_seconds=0)
    put(pager, "P1 Portal: it is down", reason="alarm:1", incident=incident)
    deliver()
    outside.advance(60)  # PagerDuty takes an event at once, and shows its incident a moment later
    post_update(incident, by=ian, audience="internal", text="We look into it")
    dispatcher.sweep()
    deliver()
    opened = reference_of(incident, pager)
    assert outside.journal("pagerduty")[-1]["path"] == f"/incidents/{opened}/notes"


def test_what_a_rollback_was_asked_with_names_it_too(incident, ian, pager, environment):
    with pytest.raises(Unacceptable, match="Give its number"):
        name_counterpart(incident, pager, "what is it?", by=ian)
    chat = environment.connections.get(role="chat").connection
    with pytest.raises(Unacceptable, match="keeps no incidents"):
        name_counterpart(incident, chat, THERE, by=ian)
    assert reference_of(incident, pager) == ""
