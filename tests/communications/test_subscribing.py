"""Mails for whoever asks: once the address agreed, with a way out, and the last word for all who had the first."""

from __future__ import annotations

import re
from datetime import timedelta

import pytest
from django.urls import reverse
from django.utils import timezone

from apps.accounts.rest_api import TooOften
from apps.communications.models import Component, Notice, Subscription
from apps.communications.notifications import delivery
from apps.communications.status_page import public_page, shared_links
from apps.communications.subscribers import subscriptions
from apps.communications.subscribers.mail_texts import word_of
from apps.communications.updates.lifecycle import post_update
from apps.incidents import lifecycle
from apps.incidents.models import Incident
from apps.providers.connections.webhooks import hook_received
from apps.timeline.exceptions import Forbidden, Refused, Unacceptable
from tests.accounts.factories import PersonFactory
from tests.incidents.factories import IncidentFactory, place
from tests.providers.factories import ConnectionFactory

ADA = "ada@agency.example"
ASKING = "/status/motion/mails/"


@pytest.fixture
def amy(environment):
    return PersonFactory(organisation=environment.organisation, roles=["admin"], name="Amy Admin")


@pytest.fixture
def mail(environment, outside):
    return ConnectionFactory(organisation=environment.organisation, simulators=outside, provider="resend", name="Mail")


@pytest.fixture
def other(environment):
    """Another part of the same page."""
    return place(environment.organisation, slug="api")


@pytest.fixture
def organisation(environment, other, amy, mail):
    """One with an open page of two parts that can be subscribed to."""
    names = {environment.pk: "The portal", other.pk: "The API"}
    public_page.edit(environment.organisation, by=amy, open=True, words="", names=names, mail=mail)
    return environment.organisation


def subscribed(organisation, *addresses, **more):
    return [subscriptions.agree(subscriptions.ask(organisation, one, **more)) for one in addresses]


def mails(outside, to=ADA):
    """Return what lies in a mailbox, oldest first."""
    kept = outside.state("resend")["mails"].values()
    return [one["sent"] for one in kept if one["sent"]["to"] == [to]]


def deliver():
    while delivery.deliver_due():
        pass


@pytest.mark.django_db(transaction=True)
def test_an_address_agrees_by_the_link_in_its_mail_and_leaves_with_one_press(
    client, organisation, incident, ian, outside, settings
):
    settings.BASE_URL = "https://portal.example"
    assert 'href="/status/motion/mails/"' in client.get("/status/motion/").content.decode()
    asked = client.post(ASKING, {"address": " Ada@agency.example "})
    assert "Check your email" in asked.content.decode()
    post_update(incident, by=ian, audience="public", text="Before she agreed.")
    deliver()
    (question,) = mails(outside)
    page = re.search(r"https://\S+(/subscriptions/\S+)", question["text"])[1]
    assert "confirm within a day" in question["text"]
    assert "Yes, mail me" in client.get(page).content.decode()
    assert not Subscription.objects.exclude(confirmed_at=None).exists()  # looking is not agreeing
    assert client.post(f"{page}/agreement").url == f"{page}?kept"
    post_update(incident, by=ian, audience="public", text="Some links fail.", next_update_minutes=15)
    deliver()
    told = mails(outside)[-1]
    assert told["subject"] == f"Investigating: {incident.title}"
    for words in ("Motion Mavericks, ", "Some links fail.", "Next update by ", "/status/motion/#incident-", page):
        assert words in told["text"]
    assert told["headers"]["List-Unsubscribe-Post"] == "List-Unsubscribe=One-Click"
    assert told["headers"]["List-Unsubscribe"].endswith(f"{page}>")
    assert "You get no more" in client.post(page, {"List-Unsubscribe": "One-Click"}).content.decode()
    assert client.post(page).status_code == 200  # a mail program may press twice
    assert not Subscription.objects.exists()
    assert not Notice.objects.exclude(recipients=[]).exists(), "addresses are kept in subscriptions only"


def test_a_stranger_reads_no_title_that_was_told_to_nobody(client, organisation, incident, ian):
    Incident.objects.filter(pk=incident.pk).update(externally_visible=True)
    (shown,) = client.get("/status/motion/notice.json").json()["incidents"]
    about = f"{ASKING}?incident={shown['id']}"
    assert client.get(about).status_code == client.post(about, {"address": ADA}).status_code == 404
    assert not Subscription.objects.exists()
    post_update(incident, by=ian, audience="public", text="We look into it.")
    assert incident.title in client.get(about).content.decode()


@pytest.mark.django_db(transaction=True)
def test_one_hears_of_the_chosen_parts_and_whoever_heard_the_first_word_hears_the_last(
    organisation, environment, other, incident, ian, outside
):
    portal, api = Component.objects.order_by("pk")
    (ada,) = subscribed(organisation, ADA)
    subscriptions.agree(ada, [portal.pk])
    elsewhere = IncidentFactory(environment=other, title="The API is slow")
    post_update(elsewhere, by=ian, audience="public", text="Not for Ada.")
    post_update(incident, by=ian, audience="stakeholder", text="For partners only.")
    post_update(incident, by=ian, audience="public", text="We look into it.")
    deliver()
    assert ["We look into it." in one["text"] for one in mails(outside)[1:]] == [True]
    subscriptions.agree(ada, [api.pk])
    public_page.edit(organisation, by=PersonFactory(organisation=organisation, roles=["admin"]), open=False, words="",
                names={environment.pk: "The portal"}, mail=public_page.opened("motion").mail)  # fmt: skip
    lifecycle.resolve(incident, by=ian)
    deliver()
    assert mails(outside)[-1]["subject"] == f"Resolved: {incident.title}"


@pytest.mark.django_db(transaction=True)
def test_who_came_by_a_link_hears_its_audience_while_it_lasts(client, organisation, incident, ian, outside):
    link = shared_links.share(incident, by=ian, audience="stakeholder")
    path = reverse("communications:link", args=[shared_links.word_of(link)])
    assert f"{path}/mails" in client.get(path).content.decode()
    assert client.post(f"{path}/mails", {"address": ADA}).status_code == 200
    subscriptions.agree(Subscription.objects.get())
    for audience in ("internal", "stakeholder"):
        post_update(incident, by=ian, audience=audience, text=f"For {audience}.")
    deliver()
    assert ["For stakeholder." in one["text"] for one in mails(outside)] == [False, True]
    assert shared_links.address_of(link) in mails(outside)[-1]["text"]
    shared_links.revoke(link, by=ian)
    post_update(incident, by=ian, audience="stakeholder", text="Too late.")
    deliver()
    assert "Too late." not in str(mails(outside))


@pytest.mark.django_db(transaction=True)
def test_one_address_that_cannot_be_mailed_silences_nobody_else(organisation, incident, ian, outside):
    subscribed(organisation, ADA, "bo@agency.example", "cy@agency.example")
    Notice.objects.all().delete()
    Subscription.objects.filter(address="bo@agency.example").update(address="bo agency")
    post_update(incident, by=ian, audience="public", text="We look into it.")
    deliver()
    deliver()
    assert len(mails(outside)) == len(mails(outside, "cy@agency.example")) == 1
    assert incident.events.filter(kind="notice.given_up").count() == 1
    assert "bo agency" not in str(list(incident.events.values("text", "details")))


@pytest.mark.django_db
def test_a_mailbox_that_sends_mails_back_is_paused_until_its_owner_agrees_again(organisation, mail):
    ada, bo = subscribed(organisation, ADA, "bo@agency.example")
    for event, to in (("email.bounced", "Ada <ADA@agency.example>"), ("email.delivery_delayed", bo.address)):
        hook_received.send(None, connection=mail, delivery="1", event=event, told={"data": {"to": [to]}})
    ada.refresh_from_db()
    bo.refresh_from_db()
    assert (ada.state, bo.state) == ("paused", "heard")
    assert subscriptions.agree(ada).state == "heard"


@pytest.mark.django_db
def test_nobody_floods_a_mailbox_or_the_page(client, organisation, monkeypatch):
    monkeypatch.setattr(subscriptions, "FROM_ONE_PLACE", 3)
    statuses = [client.post(ASKING, {"address": f"a{number}@x.example"}).status_code for number in range(5)]
    assert statuses == [200, 200, 200, 429, 429]
    refused = client.post(ASKING, {"address": "typed@x.example"}).content.decode()
    assert "Try again in an hour" in refused
    assert "typed@x.example" in refused  # nothing typed is lost
    assert Subscription.objects.count() == 3
    subscriptions.ask(organisation, "a0@x.example")
    assert Notice.objects.filter(recipients=["a0@x.example"]).count() == 1
    for _ in range(subscriptions.OF_ONE_ADDRESS):
        Subscription.objects.create(organisation=organisation, address=ADA, incident=IncidentFactory(
            environment=Component.objects.first().environment), asked_at=timezone.now())  # fmt: skip
    with pytest.raises(TooOften, match="several times"):
        subscriptions.ask(organisation, ADA)
    monkeypatch.setattr(subscriptions, "OF_ALL", 3)
    with pytest.raises(TooOften, match="Very many"):
        subscriptions.ask(organisation, "new@x.example")


@pytest.mark.django_db
@pytest.mark.parametrize("address", [
    "ada", "ada@localhost", "a@x.example\nBcc: b@x.example", "a@x.example, b@x.example", "Ada <a@x.example>",
    "ad\u202ea@x.example", "a" * 300 + "@x.example", "",
])  # fmt: skip
def test_what_is_no_address_is_refused_with_a_sentence(client, organisation, address):
    answer = client.post(ASKING, {"address": address})
    assert answer.status_code == 422
    assert 'role="alert"' in answer.content.decode() or "error" in answer.content.decode()
    with pytest.raises(Unacceptable):
        subscriptions.ask(organisation, address)
    assert not Notice.objects.exists()


@pytest.mark.django_db
def test_whoever_never_agreed_is_forgotten(organisation, incident):
    silent = subscriptions.ask(organisation, "silent@x.example")
    (ada,) = subscribed(organisation, ADA)
    Subscription.objects.update(asked_at=timezone.now() - timedelta(days=2))
    assert subscriptions.tidy() == 1
    assert list(Subscription.objects.all()) == [ada]
    assert silent.state == "waiting"


@pytest.mark.django_db
def test_a_known_address_cannot_be_changed_by_who_types_it(organisation):
    (ada,) = subscribed(organisation, ADA)
    Subscription.objects.update(asked_at=timezone.now() - timedelta(hours=1))
    again = subscriptions.ask(organisation, ADA, parts=[Component.objects.first().pk])
    assert (again.pk, again.state, again.parts.count()) == (ada.pk, "heard", 0)
    assert "You already get status emails" in Notice.objects.order_by("created_at").last().subject


@pytest.mark.django_db
def test_where_no_mails_are_sent_nobody_can_ask(client, organisation, environment, amy):
    public_page.edit(organisation, by=amy, open=True, words="", names={environment.pk: "The portal"})
    assert ASKING not in client.get("/status/motion/").content.decode()
    assert "sends no mails" in client.get(ASKING).content.decode()
    with pytest.raises(Refused, match="sends no mails"):
        subscriptions.ask(organisation, ADA)


@pytest.mark.django_db
def test_a_changed_link_leads_nowhere(client, organisation):
    word = word_of(subscribed(organisation, ADA)[0])
    for changed in (word[:-1] + ("A" if word[-1] != "A" else "B"), word.partition(".")[0], "x"):
        path = reverse("communications:subscription", args=[changed])
        assert client.get(path).status_code == client.post(path).status_code == 404
    assert Subscription.objects.count() == 1


@pytest.mark.django_db
def test_administrators_see_export_and_erase(page, program, client, organisation, amy, ian):
    subscribed(organisation, ADA, "=bo@agency.example")
    path = reverse("communications:subscribers")
    assert page(ian).get(path).status_code == 403
    browser = page(amy)
    assert "2 addresses get" in browser.get(path).content.decode()
    assert "=bo@" not in browser.get(path, {"find": "ADA"}).content.decode()
    listed = browser.get(path, {"format": "csv"}).content.decode()
    assert f"{ADA},everything,heard," in listed
    assert "'=bo@agency.example" in listed  # no formula for whoever opens it in a spreadsheet
    ada = Subscription.objects.get(address=ADA)
    assert browser.post(reverse("communications:erasure", args=[ada.pk])).status_code == 302
    asked = program(amy, ("read", "admin"))
    (bo,) = asked.get("/subscribers").json()["items"]
    assert bo["address"] == "=bo@agency.example"
    assert client.delete(f"/api/v1/subscribers/{bo['id']}", headers=asked.headers).status_code == 204
    assert not Subscription.objects.exists()
    with pytest.raises(Forbidden):
        subscriptions.erase(ada, by=ian)
