"""A destination that hangs or fails delays only its own messages."""

import socket
import threading
from datetime import timedelta
from smtplib import SMTPRecipientsRefused

import pytest
from django.core import mail
from django.core.mail.backends.locmem import EmailBackend
from django.utils import timezone

from apps.communications import delivery as tasks
from apps.core.task_isolation import start_thread
from apps.notifications import delivery, destinations
from apps.notifications.models import Notification, PersonalChannel
from apps.notifications.outbox import enqueue
from apps.notifications.people.messages import enqueue_for_person
from apps.timeline.models import Event
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.providers.factories import ConnectionFactory


def email(person, key, **fields):
    enqueue_for_person(
        person,
        "Hello",
        deduplication_key=key,
        scopes=(),
        subject=key,
        link_url="/",
        channel=PersonalChannel.MAIL,
        **fields,
    )
    return Notification.objects.get(deduplication_key=key)


@pytest.fixture
def full_mailbox(ian, monkeypatch):
    send_messages = EmailBackend.send_messages

    def reject_ian(backend, messages):
        if messages[0].to == [ian.email]:
            raise SMTPRecipientsRefused({ian.email: (452, b"4.2.2 Mailbox full")})
        return send_messages(backend, messages)

    monkeypatch.setattr(EmailBackend, "send_messages", reject_ian)


def test_full_mailbox_holds_back_only_its_own_backlog(ian, mia, full_mailbox):
    email(ian, "first")
    second = email(ian, "second")
    email(mia, "other")
    assert tasks.deliver_due() == 1
    second.refresh_from_db()
    assert (second.attempts, second.next_attempt_at > timezone.now()) == (0, True)
    assert [message.subject for message in mail.outbox] == ["other"]

    email(ian, "new")
    tasks.deliver_due()
    assert Notification.objects.get(deduplication_key="new").attempts == 1


def test_page_is_neither_held_back_nor_behind_another_message(ian, full_mailbox):
    email(ian, "routine")
    (candidate,) = destinations.list_candidates(destinations.get_due_notifications, [])
    assert destinations.claim(candidate)
    email(ian, "behind it")
    for key in ("first page", "second page"):
        email(ian, key, page_level="primary")
    tasks.deliver_due()
    attempts = dict(Notification.objects.values_list("deduplication_key", "attempts"))
    assert attempts == {"routine": 1, "behind it": 0, "first page": 1, "second page": 1}


def test_one_organisation_cannot_take_every_call(ian, mia, monkeypatch):
    monkeypatch.setattr(destinations, "MAX_CALLS_PER_ORGANISATION", 1)
    for index, person in enumerate((ian, mia, PersonFactory(organisation=OrganisationFactory()))):
        email(person, f"message {index}")
    candidates = destinations.list_candidates(destinations.get_due_notifications, [])
    assert len(candidates) == len({candidate.organisation_id for candidate in candidates}) == 2


def test_message_that_cannot_be_prepared_ends_as_a_reported_failure(ian, monkeypatch, caplog):
    monkeypatch.setattr(EmailBackend, "send_messages", lambda backend, messages: 1 / 0)
    email(ian, "broken")
    Notification.objects.update(attempts=delivery.MAX_ATTEMPTS - 1, next_attempt_at=timezone.now() - timedelta(hours=1))
    tasks.deliver_due()
    assert "ZeroDivisionError" in Event.objects.get(kind="notice.given_up").text


def test_hung_destinations_hold_no_shared_connection(transactional_db, ian, provider_simulators, monkeypatch):
    """There are more of them than the pools of the database and of the providers have connections."""
    hung_count = 55
    monkeypatch.setattr(delivery, "TIMEOUT_SECONDS", 120)
    monkeypatch.setattr("rollback_portal.sdk.http_client.TOTAL_TIMEOUT_SECONDS", 120)
    healthy = ConnectionFactory(organisation=ian.organisation, simulators=provider_simulators, provider="pagerduty")
    is_delivered = threading.Event()
    save_outcome = delivery._save_outcome
    monkeypatch.setattr(delivery, "_save_outcome", lambda *args: save_outcome(*args) and not is_delivered.set())

    with socket.create_server(("127.0.0.1", 0), backlog=hung_count) as server:
        server.settimeout(30)
        for index in range(hung_count):
            pager = ConnectionFactory(
                organisation=ian.organisation,
                simulators=provider_simulators,
                provider="pagerduty",
                name=f"Pager {index}",
                base_url=f"http://127.0.0.1:{server.getsockname()[1]}",
            )
            enqueue(pager, "Down", deduplication_key="hung", scopes=(), page_level="pager")
        worker = start_thread(tasks.deliver_pages, name="worker")
        requests = [server.accept()[0] for _ in range(hung_count)]
        enqueue(healthy, "Down", deduplication_key="healthy", scopes=(), page_level="pager")
        assert is_delivered.wait(30)
        assert Notification.objects.filter(state="sending").count() == hung_count
        Notification.objects.filter(state="sending").update(state="given_up")
        for request in requests:
            request.close()
    worker.result(30)
