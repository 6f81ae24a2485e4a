"""Whoever sleeps while their vote is missing for a P1 is texted and called; nobody is for less, or for what is over."""

from __future__ import annotations

import re
from urllib.parse import urlencode

import pytest
from django.test import Client

from apps.approvals.requests import lifecycle as questions
from apps.approvals.requests.reminders import remind, ways_to
from apps.communications.models import Notice
from apps.communications.notifications import delivery
from apps.communications.notifications.sample_message import send_trial
from apps.communications.people import preferences
from apps.providers.connections import webhooks
from tests.accounts.factories import PersonFactory
from tests.incidents.factories import IncidentFactory, place
from tests.providers.factories import ConnectionFactory

NUMBER = "+491701234567"


@pytest.fixture
def twilio(environment, outside, settings):
    settings.BASE_URL = "https://portal.example"
    return ConnectionFactory(organisation=environment.organisation, simulators=outside, provider="twilio")


@pytest.fixture
def incident(environment, twilio):
    """An incident where nothing but telephones is connected."""
    environment.connections.all().delete()
    place(environment.organisation, slug="called", connections={"phone": twilio})
    environment.connections.create(organisation=environment.organisation, role="phone", connection=twilio)
    return IncidentFactory(environment=environment)


@pytest.fixture
def mia(environment):
    found = PersonFactory(organisation=environment.organisation, roles=["founder"], name="Mia Castellano")
    found.phone = "+49 (0)170 123-4567"
    found.save(update_fields=["phone"])
    return found


def ask(incident, ian):
    return questions.ask(
        organisation=incident.organisation, kind="test", title="Roll back", url="/r/", subject=incident, requester=ian,
        content={}, rule={"all_of": ["founder"]}, incident=incident, environment=incident.environment,
    )  # fmt: skip


def orders(outside):
    """Return what Twilio was asked for: (kind, number, what was said)."""
    kept = outside.state("twilio")["orders"].items()
    return sorted((sid[:2], one["shown"]["to"], one["said"] or one["shown"]["body"]) for sid, one in kept)


@pytest.mark.django_db(transaction=True)
def test_a_reminder_for_a_p1_wakes_who_has_not_voted_and_says_whether_it_did(outside, incident, ian, mia, twilio):
    question = ask(incident, ian)
    delivery.deliver_due()
    assert orders(outside) == [], "the first request wakes nobody by telephone"
    remind(question, by=ian, seat=1)
    assert ways_to(question, 1) == ["Mia Castellano by mail, text and call"]
    delivery.deliver_due()
    (_, called, spoken), (_, texted, text) = orders(outside)
    assert (called, texted) == (NUMBER, NUMBER)
    assert "Reminder, vote by" in spoken
    assert re.search(r"https://portal\.example/\S+$", text)
    notice = Notice.objects.get(way="call")
    address = webhooks.address_of(twilio)
    told = outside.do("twilio", "report", sid=notice.external_reference, status="no-answer", address=address)

    def report(signature):
        headers = {"X-Twilio-Signature": signature}
        body, kind = urlencode(told["form"]), "application/x-www-form-urlencoded"
        path = address.removeprefix("https://portal.example")
        return Client().post(path, body, content_type=kind, headers=headers).status_code

    assert (report("bm9ib2R5"), report(told["signature"]), report(told["signature"])) == (401, 200, 200)
    notice.refresh_from_db()
    assert (notice.state, notice.last_error) == ("given_up", "Nobody answered the call.")


@pytest.mark.django_db(transaction=True)
def test_nobody_is_called_for_less_or_for_what_is_over_or_against_their_wish(outside, incident, ian, mia):
    question = ask(incident, ian)
    preferences.choose(mia, ways=["mail", "phone", "chat", "call"], quiet_from=None, quiet_until=None)
    remind(question, by=ian)
    assert list(Notice.objects.filter(way__in=["text", "call"]).values_list("way", flat=True)) == ["call"]
    questions.void(question, by=ian, reason="not needed")
    delivery.deliver_due()
    assert orders(outside) == []
    incident.severity = "P3"
    incident.save(update_fields=["severity"])
    remind(ask(incident, ian), by=ian)
    assert Notice.objects.filter(way="call").count() == 1


@pytest.mark.django_db(transaction=True)
def test_one_can_try_it_and_learns_what_is_missing(outside, incident, mia, page):
    assert "text and call" in send_trial(mia)
    delivery.deliver_due()
    assert [kind for kind, *_ in orders(outside)] == ["CA", "SM"]
    mia.phone = "0170 1234567"
    mia.save(update_fields=["phone"])
    assert "You cannot be texted or called" in page(mia).get("/profile/notifications/").content.decode()
    wish = {"ways": ["call"], "phone": "+49 (0)170 1234567"}
    assert page(mia).post("/profile/notifications/choices/", {**wish, "phone": "call me"}).status_code == 422
    assert page(mia).post("/profile/notifications/choices/", wish).status_code == 302
    mia.refresh_from_db()
    assert (mia.phone, "call" in mia.ways_off) == ("+49 (0)170 1234567", False)
    assert "You cannot be texted or called" not in page(mia).get("/profile/notifications/").content.decode()
