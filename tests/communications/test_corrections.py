"""An update that was posted is corrected: everybody reads the new words, and the record keeps the old ones."""

from __future__ import annotations

import pytest

from apps.approvals.models import Question, Rule
from apps.approvals.requests import lifecycle as questions
from apps.communications.chat import live_messages
from apps.communications.models import Update
from apps.communications.notifications.routes import make_route
from apps.communications.outbox.outbox import put
from apps.communications.updates.corrections import correct
from apps.communications.updates.lifecycle import post_update
from apps.incidents.corrections import correct as put_right
from apps.incidents.streams import OUTSIDE, events_of
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.communications.test_paging_routes import deliver
from tests.providers.factories import ConnectionFactory

SLIP, RIGHT = "Northwind cannot see thier invoices.", "Some clients cannot see their invoices."


def test_outsiders_read_the_corrected_words_only(incident, ian, page):
    told = post_update(incident, by=ian, audience="stakeholder", text=SLIP)
    path = f"/incidents/{incident.pk}/updates/{told.pk}/"
    assert page(ian).post(path, {"text": RIGHT}).status_code == 302
    shown = page(ian).get(incident.status_url).content.decode()
    assert RIGHT in shown
    assert "edited" in shown
    assert "Northwind" not in shown
    assert Event.objects.get(kind="update.posted").details["text"] == SLIP
    assert "Northwind" not in str([event.text for event in events_of(incident.pk, OUTSIDE)])


def test_where_others_agreed_to_the_words_they_agree_to_the_correction(incident, ian):
    cleo = PersonFactory(organisation=incident.organisation, name="Cleo", roles=["client-success-lead"])
    second = PersonFactory(organisation=incident.organisation, name="Sam", roles=["incident-commander"])
    Rule.objects.create(
        organisation=incident.organisation, name="Two read it first", kinds=["message.external"],
        demand={"all_of": ["client-success-lead"]},
    )  # fmt: skip
    asked = post_update(incident, by=ian, audience="public", text=SLIP)
    questions.vote(asked, by=cleo, decision="approve", content_hash=asked.content_hash)
    again = correct(Update.objects.get(), by=second, text=RIGHT)
    assert isinstance(again, Question)
    assert Update.objects.get().text == SLIP
    questions.vote(again, by=cleo, decision="approve", content_hash=again.content_hash)
    assert Update.objects.get().text == RIGHT


@pytest.mark.django_db(transaction=True)
def test_a_correction_stands_where_the_first_words_went(incident, ian, slack, outside):
    amy = PersonFactory(organisation=incident.organisation, roles=["admin"])
    outside.settings("pagerduty", event_delay_seconds=0)
    pager = ConnectionFactory(organisation=incident.organisation, simulators=outside, provider="pagerduty")
    make_route(incident.organisation, by=amy, name="Team", audience="internal", connection=slack.connection)
    put(pager, "P1 Portal: it is down", reason="alarm:1", incident=incident)
    told = post_update(incident, by=ian, audience="internal", text=SLIP)
    deliver()
    assert SLIP in str(slack.said())
    outside.advance(60)
    correct(told, by=ian, text=RIGHT)
    put_right(incident, by=ian, title="Invoices are empty")
    deliver()
    live_messages.keep_true()
    assert (SLIP in str(slack.said()), RIGHT in str(slack.said())) == (False, True)
    notes = [entry for entry in outside.journal("pagerduty") if entry["path"].endswith("/notes")]
    assert "corrected the title: Invoices are empty" in str(notes)
