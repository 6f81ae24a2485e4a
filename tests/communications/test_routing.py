"""An update reaches every group that should hear it, once, in order; and the last word whoever heard the first."""

from __future__ import annotations

from datetime import timedelta

import pytest
import time_machine
from django.urls import reverse
from django.utils import timezone

from apps.communications.models import Notice, Route, Update
from apps.communications.notifications import delivery, dispatcher
from apps.communications.notifications.channels import channels
from apps.communications.notifications.routes import make_route, retire_route
from apps.communications.outbox.outbox import HEAD
from apps.communications.updates.lifecycle import post_update
from apps.incidents import lifecycle
from apps.incidents.affected import mark_affected
from apps.incidents.models import Incident
from apps.incidents.terms import name_clients
from apps.timeline.exceptions import Forbidden, Refused, Unacceptable
from tests.accounts.factories import PersonFactory
from tests.providers.factories import ConnectionFactory


@pytest.fixture
def amy(environment):
    return PersonFactory(organisation=environment.organisation, roles=["admin"], name="Amy Admin")


@pytest.fixture
def connected(environment, outside):
    def make(provider):
        return ConnectionFactory(
            organisation=environment.organisation, simulators=outside, provider=provider, name=f"Their {provider}"
        )

    return make


@pytest.fixture
def agencies(environment, amy, connected):
    given = {"name": "Agencies", "audience": "stakeholder", "recipients": ["a@agency.example", "b@agency.example"]}
    return make_route(environment.organisation, by=amy, connection=connected("resend"), **given)


def sent(route):
    return list(route.notices.order_by("created_at").values_list("text", flat=True))


@pytest.mark.django_db(transaction=True)
def test_an_update_is_mailed_to_its_audience_and_to_nobody_else(incident, ian, agencies, outside):
    post_update(incident, by=ian, audience="internal", text="canary-internal")
    post_update(incident, by=ian, audience="public", text="We look into it.", next_update_minutes=15)
    assert len(sent(agencies)) == 1
    assert "We look into it." in sent(agencies)[0]
    delivery.deliver_due()
    mails = [entry for entry in outside.journal("resend") if entry["method"] == "POST"]
    assert len(mails) == 1
    assert "a@agency.example" in str(mails)
    assert "canary" not in str(mails)


@pytest.mark.django_db(transaction=True)
@pytest.mark.parametrize("hours", [0, -2], ids=["right-clock", "slow-clock"])
def test_an_update_that_nobody_passed_on_is_found_by_the_sweep_and_sent_once(incident, ian, agencies, hours):
    with time_machine.travel(timezone.now() + timedelta(hours=hours)):  # that of Postgres stays right
        post_update(incident, by=ian, audience="public", text="We look into it.")
    Notice.objects.all().delete()
    Update.objects.update(routed_at=None)
    dispatcher.sweep()
    dispatcher.sweep()
    assert len(sent(agencies)) == 1


@pytest.mark.django_db(transaction=True)
def test_a_partner_channel_and_a_status_page_go_on_in_one_thread(incident, ian, amy, environment, connected, outside):
    for provider in ("slack", "statuspage"):
        given = {"name": provider, "audience": "public", "connection": connected(provider)}
        make_route(environment.organisation, by=amy, **given)
    for text in ("First words", "Second words"):
        post_update(incident, by=ian, audience="public", text=text)
    for _ in range(3):
        delivery.deliver_due()
    assert set(Notice.objects.values_list("state", flat=True)) == {"delivered"}
    posts = [entry for entry in outside.journal("slack") if "chat.postMessage" in entry["path"]]
    threads = [
        "thread_ts" in str(entry) for entry in posts if "We are looking into it" in str(entry) or "words" in str(entry)
    ]
    assert threads == [False, True, True], "the head, then what stands under it"
    made = [entry for entry in outside.journal("statuspage") if entry["method"] == "POST"]
    assert len(made) == 1


@pytest.mark.django_db(transaction=True)
def test_after_an_outage_words_arrive_in_their_order(incident, ian, agencies, outside):
    outside.fault("status", slug="resend", status=503, times=1)
    post_update(incident, by=ian, audience="public", text="First words")
    delivery.deliver_due()
    post_update(incident, by=ian, audience="public", text="Second words")
    assert delivery.deliver_due() == 0  # the second waits for the first
    Notice.objects.filter(state="waiting").update(next_attempt_at=timezone.now() - timedelta(seconds=1))
    delivery.deliver_due()
    Notice.objects.filter(state="waiting").update(next_attempt_at=timezone.now() - timedelta(seconds=1))
    delivery.deliver_due()
    first, second = agencies.notices.order_by("created_at")
    assert (first.state, second.state) == ("delivered", "delivered")
    assert first.delivered_at < second.delivered_at


@pytest.mark.django_db(transaction=True)
def test_whoever_waits_for_the_cause_hears_the_newest_words_then(incident, ian, amy, environment, connected):
    given = {"name": "Clients", "audience": "stakeholder", "connection": connected("slack"), "moment": "assessed"}
    clients = make_route(environment.organisation, by=amy, **given)
    post_update(incident, by=ian, audience="stakeholder", text="We look into it.")
    post_update(incident, by=ian, audience="stakeholder", text="We know more.")
    assert sent(clients) == []
    lifecycle.identify(incident, by=ian)
    assert len(sent(clients)) == 1
    assert "We know more." in sent(clients)[0]


@pytest.mark.django_db(transaction=True)
def test_the_last_word_goes_to_whoever_heard_the_first(incident, ian, agencies):
    post_update(incident, by=ian, audience="stakeholder", text="We look into it.")
    lifecycle.resolve(incident, by=ian)
    assert "This is resolved" in sent(agencies)[-1]
    assert incident.updates.filter(phase="resolved").count() == 1
    dispatcher.sweep()
    assert len(sent(agencies)) == 2


@pytest.mark.django_db(transaction=True)
def test_an_incident_nobody_heard_of_ends_in_silence(incident, ian, agencies):
    post_update(incident, by=ian, audience="internal", text="Only us")
    lifecycle.resolve(incident, by=ian)
    assert incident.updates.count() == 1
    assert sent(agencies) == []


def test_words_that_are_not_so_are_refused_and_nothing_is_told(incident, ian):
    lifecycle.begin_recovery(incident)
    with pytest.raises(Unacceptable, match="still under way"):
        post_update(incident, by=ian, audience="public", text="The issue is resolved.")
    with pytest.raises(Unacceptable, match=r"Fill in incident\.summary"):
        post_update(incident, by=ian, audience="public", text="It is [[incident.summary]].")
    assert not Update.objects.exists()
    post_update(incident, by=ian, audience="internal", text="The issue is resolved, I think.")


def test_the_chat_is_reminded_before_a_promise_ends_and_when_it_is_late(incident, ian):
    def due(minutes):
        Incident.objects.filter(pk=incident.pk).update(next_update_at=timezone.now() + timedelta(minutes=minutes))
        dispatcher.sweep()
        dispatcher.sweep()
        return reminders.order_by("-created_at").values_list("text", flat=True)

    reminders = Notice.objects.filter(incident=incident).exclude(reason__startswith=HEAD)

    assert list(due(10)) == []
    assert "due at" in due(2)[0]
    assert "was due at" in due(-6)[0]
    assert reminders.count() == 2


def test_a_route_is_made_only_where_somebody_can_hear(environment, ian, amy, connected, agencies):
    mail, flags = agencies.connection, connected("launchdarkly")

    def make(**given):
        return make_route(environment.organisation, **{"by": amy, "name": "X", "audience": "public", **given})

    with pytest.raises(Forbidden):
        make(by=ian, connection=mail, recipients=["a@b.example"])
    with pytest.raises(Unacceptable, match="cannot receive notifications"):
        make(connection=flags)
    with pytest.raises(Unacceptable, match="which addresses"):
        make(connection=mail)
    with pytest.raises(Unacceptable, match="not a mail address"):
        make(connection=mail, recipients=["a@b.example\nBcc: all@b.example"])
    with pytest.raises(Refused, match="already"):
        make(connection=mail, recipients=["a@b.example"], name="Agencies")
    retire_route(agencies, by=amy)
    make(connection=mail, recipients=["a@b.example"], name="Agencies")


@pytest.mark.django_db(transaction=True)
def test_the_pages_show_routes_and_what_became_of_messages(page, ian, amy, stella, incident, environment, connected):
    chat = connected("slack")
    browser = page(amy)
    path = reverse("communications:routes")
    given = {"name": "Partners", "audience": "stakeholder", "connection": chat.pk, "moment": "by_hand"}
    assert browser.post(path, {**given, "name": ""}).status_code == 422
    assert browser.post(path, given).status_code == 302
    assert "Partners" in browser.get(path).content.decode()
    update = post_update(incident, by=ian, audience="stakeholder", text="We look into it.")
    messages = reverse("communications:sent", args=[incident.pk])
    browser = page(ian)
    assert "Send to Partners" in browser.get(messages).content.decode()
    route = Route.objects.get()
    assert browser.post(reverse("communications:send", args=[incident.pk, update.pk, route.pk])).status_code == 302
    told = browser.get(messages).content.decode()
    assert "Send to Partners" not in told
    assert "on its way" in told
    assert page(stella).get(messages).status_code == 403


def test_programs_make_and_retire_routes(program, client, amy, connected):
    asked = program(amy, scopes=("read", "write", "admin"))
    body = {"name": "Partners", "audience": "public", "connection": str(connected("slack").pk)}
    made = asked.post("/routes", body)
    assert made.status_code == 201, made.content
    assert [one["name"] for one in asked.get("/routes").json()["items"]] == ["Partners"]
    assert client.delete(f"/api/v1/routes/{made.json()['id']}", headers=asked.headers).status_code == 204
    assert asked.get("/routes").json()["items"] == []


@pytest.mark.django_db(transaction=True)
def test_a_client_hears_only_of_what_touches_them_and_then_the_newest_words(incident, ian, amy, environment, connected):
    (kestrel,) = name_clients(environment.organisation, by=amy, names=["Kestrel"])
    given = {"name": "Kestrel", "audience": "stakeholder", "recipients": ["k@kestrel.example"], "client": kestrel}
    route = make_route(environment.organisation, by=amy, connection=connected("resend"), **given)
    post_update(incident, by=ian, audience="stakeholder", text="We look into it.")
    assert sent(route) == []
    mark_affected(incident, by=ian, clients=[kestrel])
    assert ["We look into it." in text for text in sent(route)] == [True]


def test_every_channel_is_listed_with_what_goes_there(incident, agencies, amy, page):
    found = {one.name: one.carries for one in channels(amy)}
    assert any("approval requests" in what for what in found["#incidents"])
    assert found["a@agency.example, b@agency.example"] == ["what stakeholders are told, for Agencies"]
    assert "#incidents" in page(amy).get("/routes/").content.decode()
