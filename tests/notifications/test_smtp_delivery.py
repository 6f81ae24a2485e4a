"""Updates and subscriber emails are delivered once per recipient through any SMTP server."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.db.models import F

from apps.communications.incidents.routes import create_route
from apps.notifications.delivery import MAX_ATTEMPTS
from apps.notifications.models import Notification
from apps.status_pages.models import Subscription
from apps.status_pages.status_page import public_page
from apps.status_pages.subscribers import subscriptions
from apps.status_pages.subscribers.email_texts import get_subscription_url
from apps.status_pages.updates.lifecycle import post_update
from tests.accounts.factories import PersonFactory
from tests.adapters.conftest import allow_loopback
from tests.communications.fake_services import mail_server
from tests.communications.support.worker import deliver_messages
from tests.incidents.factories import IncidentFactory
from tests.providers.factories import ConnectionFactory

__all__ = ["allow_loopback"]

ADA, BO, UNKNOWN_RECIPIENT = "ada@agency.example", "bo@agency.example", "gone@agency.example"


@pytest.fixture
def server(allow_loopback):
    with mail_server() as smtp_server:
        yield smtp_server


@pytest.fixture
def amy(environment):
    return PersonFactory(organisation=environment.organisation, roles=["admin"])


@pytest.fixture
def mail(environment, server):
    """A connection to the local SMTP server."""
    settings = {"sender": "Status <status@motion.example>", "encryption": "none"}
    host_port = f"127.0.0.1:{server.server_address[1]}"
    return ConnectionFactory(
        organisation=environment.organisation, provider="mail", base_url=host_port, settings=settings, credentials={}
    )


def deliver_retries():
    Notification.objects.filter(state="waiting").update(next_attempt_at="2020-01-01T00:00Z")
    deliver_messages()


def subscribe(environment, mail, admin, emails):
    organisation = environment.organisation
    public_page.configure(
        organisation, by=admin, open=True, intro="", names={environment.pk: "The portal"}, email_connection=mail
    )
    for email in emails:
        subscriptions.confirm(subscriptions.request_subscription(organisation, email))
    Notification.objects.all().delete()


@pytest.mark.django_db(transaction=True)
def test_deferred_recipient_is_retried_and_bounced_one_is_paused(environment, mail, server, amy, ian):
    subscribe(environment, mail, amy, [ADA, BO, UNKNOWN_RECIPIENT])
    # The server defers Bo's email and permanently rejects UNKNOWN_RECIPIENT.
    server.answers[b"<bo"] = "451 come back later"
    post_update(IncidentFactory(environment=environment), by=ian, audience="public", text="Some pages fail to load.")
    deliver_messages()
    assert [email["To"] for email in server.mails] == [ADA]
    # The retry reaches Bo without emailing Ada again.
    del server.answers[b"<bo"]
    deliver_retries()
    assert [email["To"] for email in server.mails] == [ADA, BO]
    assert "/subscriptions/" in server.mails[1]["List-Unsubscribe"]
    assert Subscription.objects.get(paused_at__isnull=False).email == UNKNOWN_RECIPIENT


@pytest.mark.django_db(transaction=True)
def test_sending_limit_pauses_no_one_and_each_subscriber_gets_one_email(environment, mail, server, amy, ian):
    emails = [f"user{number}@agency.example" for number in range(8)]
    subscribe(environment, mail, amy, [UNKNOWN_RECIPIENT, *emails])
    server.sending_limit, server.limit_answers = 3, {b"MAIL FROM": "550 5.4.5 Daily user sending limit exceeded"}
    post_update(IncidentFactory(environment=environment), by=ian, audience="public", text="Some pages fail to load.")
    deliver_messages()
    deliver_retries()  # the limit still applies
    assert list(Notification.objects.filter(connection=mail).values_list("state", "recipients")) == [
        ("waiting", emails[3:])
    ]
    server.limit_answers = {}
    deliver_retries()
    assert [email["To"] for email in server.mails] == emails
    assert Subscription.objects.get(paused_at__isnull=False).email == UNKNOWN_RECIPIENT


@pytest.mark.django_db(transaction=True)
def test_rejected_connection_is_retried_without_splitting_the_batch(environment, mail, server, amy, ian):
    subscribe(environment, mail, amy, [ADA, BO])
    server.answers = dict.fromkeys((b"EHLO", b"HELO"), "554 5.7.1 Access denied")
    post_update(IncidentFactory(environment=environment), by=ian, audience="public", text="Some pages fail to load.")
    deliver_messages()
    assert server.commands.count("EHLO") == 1
    server.answers = {}
    deliver_retries()
    assert [email["To"] for email in server.mails] == [ADA, BO]


@pytest.mark.django_db(transaction=True)
def test_route_emails_its_recipients(environment, mail, server, amy, ian):
    create_route(
        environment.organisation, by=amy, name="Agencies", audience="stakeholder", connection=mail, recipients=[ADA]
    )
    post_update(
        IncidentFactory(environment=environment), by=ian, audience="stakeholder", text="Some pages fail to load."
    )
    deliver_messages()
    (email,) = server.mails
    assert "Some pages fail to load." in email.get_body(("plain",)).get_content()
    assert "Some pages fail to load." in email.get_body(("html",)).get_content()


@pytest.mark.django_db(transaction=True)
def test_subscribers_get_only_the_latest_update_after_a_long_refusal(environment, mail, server, amy, ian):
    subscribe(environment, mail, amy, [ADA, BO])
    server.answers = {b"RCPT TO": "550 5.1.1 Only local delivery"}
    incident = IncidentFactory(environment=environment)
    for text in ("Some pages fail to load.", "We are rolling back."):
        post_update(incident, by=ian, audience="public", text=text)
        deliver_messages()
        Notification.objects.update(attempts=MAX_ATTEMPTS, created_at=F("created_at") - timedelta(hours=2))
        deliver_retries()
    server.answers = {}
    deliver_retries()
    assert [email["To"] for email in server.mails] == [ADA, BO]
    assert "We are rolling back." in server.mails[0].get_body(("plain",)).get_content()
    assert not Subscription.objects.exclude(paused_at=None).exists()


@pytest.mark.django_db(transaction=True)
def test_only_the_latest_unexpired_confirmation_is_retried(environment, mail, server, amy):
    subscribe(environment, mail, amy, [])
    server.answers = {b"RCPT TO": "554 5.7.1 No"}
    for email in (ADA, BO):
        subscriptions.request_subscription(environment.organisation, email)
    deliver_messages()
    Subscription.objects.update(requested_at=F("requested_at") - subscriptions.CONFIRMATION_TTL)
    subscriptions.request_subscription(environment.organisation, ADA)
    deliver_messages()
    server.answers = {}
    deliver_retries()
    assert [email["To"] for email in server.mails] == [ADA]


@pytest.mark.django_db(transaction=True)
def test_recipient_who_ends_the_session_does_not_block_the_others(environment, mail, server, amy, ian):
    subscribe(environment, mail, amy, [ADA, BO])
    server.answers = {b"<ada": "421 4.7.1 Closing"}
    incident = IncidentFactory(environment=environment)
    post_update(incident, by=ian, audience="public", text="Some pages fail to load.")
    deliver_messages()
    deliver_retries()
    (email,) = server.mails
    assert email["To"] == BO
    assert get_subscription_url(Subscription.objects.get(email=BO), incident.pk) in email["List-Unsubscribe"]
