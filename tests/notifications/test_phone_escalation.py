"""Missing approvers get an SMS and a call for a P1, but not for lower severities or closed requests."""

from __future__ import annotations

import re
from urllib.parse import urlencode

import pytest
from django.test import Client

from apps.approvals.requests import lifecycle as questions
from apps.approvals.requests.reminders import remind_approvers
from apps.communications.approvals.approval_notifications import describe_reminder_channels
from apps.communications.sample_message import send_test_notification
from apps.notifications.models import Notification
from apps.notifications.people import preferences
from apps.providers.connections import webhooks
from apps.timeline.consumers import consume_events
from tests.accounts.factories import PersonFactory
from tests.communications.support.worker import deliver_messages
from tests.incidents.factories import IncidentFactory, create_production_environment
from tests.providers.factories import ConnectionFactory

pytestmark = pytest.mark.core

NUMBER = "+491701234567"  # Mia's phone number, normalised


@pytest.fixture
def twilio(environment, provider_simulators, settings):
    settings.BASE_URL = "https://portal.example"
    return ConnectionFactory(organisation=environment.organisation, simulators=provider_simulators, provider="twilio")


@pytest.fixture
def incident(environment, twilio):
    """An incident whose environment has only a phone connection."""
    environment.connections.all().delete()
    create_production_environment(environment.organisation, slug="called", connections={"phone": twilio})
    environment.connections.create(organisation=environment.organisation, role="phone", connection=twilio)
    return IncidentFactory(environment=environment)


@pytest.fixture
def mia(environment):
    person = PersonFactory(organisation=environment.organisation, roles=["founder"], name="Mia Castellano")
    person.phone = "+49 (0)170 123-4567"
    person.save(update_fields=["phone"])
    return person


def request_approval(incident, ian):
    return questions.request_approval(
        organisation=incident.organisation,
        kind="test",
        title="Roll back",
        url="/r/",
        subject=incident,
        requester=ian,
        content={},
        rule={"all_of": ["founder"]},
        incident=incident,
        environment=incident.environment,
    )


def list_twilio_requests(simulators):
    """Return the requests sent to Twilio as (SID prefix, number, text). "CA" is a call and "SM" an SMS."""
    twilio_orders = simulators.state("twilio")["orders"].items()
    return sorted(
        (sid[:2], order["shown"]["to"], order["said"] or order["shown"]["body"]) for sid, order in twilio_orders
    )


@pytest.mark.django_db(transaction=True)
def test_p1_reminder_texts_and_calls_missing_voter_and_records_outcome(provider_simulators, incident, ian, mia, twilio):
    approval_request = request_approval(incident, ian)
    deliver_messages()
    assert list_twilio_requests(provider_simulators) == [], "the initial request must not trigger an SMS or a call"
    remind_approvers(approval_request, by=ian, slot_position=1)
    assert describe_reminder_channels(approval_request, 1) == ["Mia Castellano via email, SMS and phone call"]
    deliver_messages()
    (_, called, spoken), (_, texted, text) = list_twilio_requests(provider_simulators)
    assert (called, texted) == (NUMBER, NUMBER)
    assert "Reminder: approval needed by" in spoken
    assert re.search(r"https://portal\.example/\S+$", text)
    # Twilio reports that the call was not answered.
    notification = Notification.objects.get(delivery_channel="call")
    webhook_url = webhooks.get_webhook_url(twilio)
    callback = provider_simulators.run_action(
        "twilio", "report", sid=notification.external_reference, status="no-answer", address=webhook_url
    )

    def post_callback(signature):
        headers = {"X-Twilio-Signature": signature}
        body, kind = urlencode(callback["form"]), "application/x-www-form-urlencoded"
        path = webhook_url.removeprefix("https://portal.example")
        return Client().post(path, body, content_type=kind, headers=headers).status_code

    # An invalid signature is rejected, and a repeated callback is harmless.
    assert (post_callback("bm9ib2R5"), post_callback(callback["signature"]), post_callback(callback["signature"])) == (
        401,
        200,
        200,
    )
    notification.refresh_from_db()
    assert (notification.state, notification.last_error) == ("given_up", "No one picked up the call.")


@pytest.mark.django_db(transaction=True)
def test_phone_reminders_respect_severity_closed_requests_and_preferences(provider_simulators, incident, ian, mia):
    approval_request = request_approval(incident, ian)
    # Mia has disabled SMS, so only a call is queued.
    preferences.update_preferences(mia, channels=["mail", "phone", "chat", "call"], quiet_from=None, quiet_until=None)
    remind_approvers(approval_request, by=ian)
    consume_events()
    assert list(
        Notification.objects.filter(delivery_channel__in=["text", "call"]).values_list("delivery_channel", flat=True)
    ) == ["call"]
    # The call is dropped because the request is closed before delivery.
    questions.void_request(approval_request, by=ian, reason="not needed")
    deliver_messages()
    assert list_twilio_requests(provider_simulators) == []
    # A P3 reminder queues no further call.
    incident.severity = "P3"
    incident.save(update_fields=["severity"])
    remind_approvers(request_approval(incident, ian), by=ian)
    assert Notification.objects.filter(delivery_channel="call").count() == 1


@pytest.mark.django_db(transaction=True)
def test_sample_notification_and_phone_number_validation(provider_simulators, incident, mia, browser_for):
    assert "SMS and phone call" in send_test_notification(mia)
    deliver_messages()
    assert [kind for kind, *_ in list_twilio_requests(provider_simulators)] == ["CA", "SM"]
    # A number without a country code cannot be used.
    mia.phone = "0170 1234567"
    mia.save(update_fields=["phone"])
    assert (
        "Enter your phone number to receive SMS and calls"
        in browser_for(mia).get("/profile/notifications/").content.decode()
    )
    form_data = {"channels": ["call"], "phone": "+49 (0)170 1234567"}
    assert (
        browser_for(mia).post("/profile/notifications/choices/", {**form_data, "phone": "call me"}).status_code == 422
    )
    assert browser_for(mia).post("/profile/notifications/choices/", form_data).status_code == 302
    mia.refresh_from_db()
    assert (mia.phone, "call" in mia.disabled_channels) == ("+49 (0)170 1234567", False)
    assert (
        "Enter your phone number to receive SMS and calls"
        not in browser_for(mia).get("/profile/notifications/").content.decode()
    )
