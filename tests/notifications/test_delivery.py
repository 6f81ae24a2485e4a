"""Outbox delivery: at-least-once, deduplicated by marker, and non-blocking."""

from __future__ import annotations

import re
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import pytest
from django.db import connections
from django.utils import timezone

from apps.approvals.requests.lifecycle import request_approval
from apps.chat.threads import enqueue_thread_root
from apps.communications.delivery import POLICY
from apps.notifications import delivery, destinations
from apps.notifications.models import Notification
from apps.notifications.outbox import enqueue
from apps.notifications.scoped_channels import find_connection
from apps.timeline.consumers import consume_events
from apps.timeline.models import Event
from rollback_portal.sdk.api_client import MAX_READ_ATTEMPTS
from tests.accounts.factories import PersonFactory
from tests.communications.support.worker import deliver_messages


@pytest.fixture
def notification(incident):
    """A pending message in a thread whose root is already posted."""
    chat = find_connection("chat", incident, incident.organisation_id)
    enqueue_thread_root(chat, incident)
    deliver_messages()
    enqueue(chat, "Hello <!channel>", deduplication_key="test", scopes=(), incident=incident)
    return Notification.objects.get(deduplication_key="test")


def list_posts(simulators, text="Hello"):
    posts = [entry for entry in simulators.journal("slack") if "chat.postMessage" in entry["path"]]
    return [entry for entry in posts if text in str(entry)]


def retry_now(notification):
    """Make the notice due and run delivery."""
    Notification.objects.filter(pk=notification.pk).update(next_attempt_at=timezone.now() - timedelta(seconds=1))
    delivered = deliver_messages()
    notification.refresh_from_db()
    return delivered


def test_notification_is_delivered_once_and_logged(notification, provider_simulators):
    assert deliver_messages() == 1
    assert deliver_messages() == 0
    notification.refresh_from_db()
    assert (notification.state, notification.attempts, notification.last_error) == ("delivered", 1, "")
    assert notification.external_reference
    assert len(list_posts(provider_simulators)) == 1
    assert Event.objects.filter(kind="notice.delivered").latest("pk").incident_id == notification.incident_id


def test_notices_are_deduplicated_by_reason(notification, incident):
    assert (
        enqueue(notification.connection, "Different text", deduplication_key="test", scopes=(), incident=incident) == 0
    )
    assert Notification.objects.filter(deduplication_key="test").count() == 1


def test_lost_response_does_not_cause_duplicate_post(notification, provider_simulators):
    # Slack stores the message, but the connection is reset before the response arrives.
    provider_simulators.inject_fault("reset_after", slug="slack")
    assert deliver_messages() == 0
    notification.refresh_from_db()
    assert (notification.state, notification.attempts) == ("waiting", 1)
    assert notification.last_error
    assert retry_now(notification) == 1
    assert notification.state == "delivered"
    assert len(list_posts(provider_simulators)) == 1


def test_no_repost_while_lookup_fails(notification, provider_simulators):
    provider_simulators.inject_fault("reset_after", slug="slack")
    assert deliver_messages() == 0
    # The lookup that would find the first post fails once, including its retries.
    provider_simulators.inject_fault("status", slug="slack", status=503, reads=True, times=MAX_READ_ATTEMPTS)
    assert retry_now(notification) == 0
    assert notification.state == "waiting"
    assert retry_now(notification) == 1
    assert len(list_posts(provider_simulators)) == 1


def test_reposts_after_lookup_attempts_are_exhausted(notification, provider_simulators):
    provider_simulators.inject_fault("reset_after", slug="slack")
    provider_simulators.inject_fault("status", slug="slack", status=503, reads=True, times=1000)
    assert retry_now(notification) == 0
    Notification.objects.filter(pk=notification.pk).update(attempts=delivery.MAX_LOOKUP_ATTEMPTS - 1)
    assert retry_now(notification) == 0
    assert retry_now(notification) == 1
    assert len(list_posts(provider_simulators)) == 2
    assert "possible duplicate" in Event.objects.get(kind="notice.sent_blindly").text


def test_retries_back_off(notification, provider_simulators):
    provider_simulators.inject_fault("status", slug="slack", status=503, reads=None, times=100)
    delays = []
    for _ in range(3):
        assert retry_now(notification) == 0
        delays.append((notification.next_attempt_at - timezone.now()).total_seconds())
    assert notification.state == "waiting"
    assert delays == sorted(delays)
    assert delays[-1] > 10


def test_retry_after_is_respected(notification, provider_simulators):
    provider_simulators.inject_fault("status", slug="slack", status=429, retry_after="120")
    deliver_messages()
    notification.refresh_from_db()
    assert (notification.next_attempt_at - timezone.now()).total_seconds() > 100


def test_permanent_error_abandons_notice_and_records_event(notification, provider_simulators):
    # The bot leaves the channel, so no retry can succeed.
    provider_simulators.run_action("slack", "leave", organisation="motion-mavericks", channel="incidents")
    deliver_messages()
    notification.refresh_from_db()
    assert notification.state == "given_up"
    event = Event.objects.get(kind="notice.given_up")
    assert "Could not notify" in event.text


def test_notice_is_abandoned_after_max_attempts(notification, provider_simulators):
    provider_simulators.inject_fault("status", slug="slack", status=503, reads=None, times=1000)
    Notification.objects.update(attempts=delivery.MAX_ATTEMPTS - 1)
    retry_now(notification)
    assert (notification.state, notification.next_attempt_at) == ("given_up", None)


def test_notice_is_reclaimed_after_lease_expires(notification, provider_simulators):
    claimed = claim(notification)
    assert deliver_messages() == 0, "another worker holds the lease"
    assert retry_now(notification) == 1
    assert delivery._save_outcome(POLICY, claimed, delivery._send(claimed.lease, POLICY)) is False, (
        "a stale claim must not overwrite the outcome"
    )
    notification.refresh_from_db()
    assert (notification.state, notification.attempts) == ("delivered", 2)
    assert len(list_posts(provider_simulators)) == 1, "the worker that lost its lease must not send"


@pytest.mark.django_db(transaction=True)
def test_many_workers_deliver_each_message_once(notification, provider_simulators):
    def run_worker(_):
        try:
            return deliver_messages()
        finally:
            connections.close_all()

    with ThreadPoolExecutor(6) as threads:
        assert sum(threads.map(run_worker, range(6))) == 1
    assert len(list_posts(provider_simulators)) == 1


def create_approval_request(incident, ian):
    PersonFactory(organisation=incident.organisation, roles=["founder"])
    return request_approval(
        organisation=incident.organisation,
        kind="test",
        title="Roll back portal to v2.30.4",
        url="/rollbacks/1/",
        subject=incident,
        requester=ian,
        content={"a": 1},
        rule={"all_of": ["founder"]},
        due_minutes=5,
        incident=incident,
    )


@pytest.mark.django_db(transaction=True)
def test_approval_notice_has_title_approvers_deadline_and_link(incident, ian, provider_simulators, settings):
    settings.BASE_URL = "https://portal.example"
    create_approval_request(incident, ian)
    consume_events()
    notification = Notification.objects.get(approval_request__isnull=False, person=None)
    headline, incident_line, approvers_line, *_ = notification.text.split("\n")
    assert re.fullmatch(r"Approval needed by .+: Roll back portal to v2\.30\.4", headline)
    assert (incident_line, approvers_line) == ("P1 incident: Share links fail for agencies", "Approvers: Founder")
    assert notification.text.endswith("https://portal.example/rollbacks/1/")
    assert deliver_messages() == 3, "the thread root, the request in the thread, and an email to the founder"
    assert len(list_posts(provider_simulators, "Founder must approve")) == 1


def test_request_is_announced_once_without_the_signal(incident, ian):
    create_approval_request(incident, ian)
    assert not Notification.objects.exists()
    consume_events()
    consume_events()
    channels = Notification.objects.filter(approval_request__isnull=False).values_list("delivery_channel", flat=True)
    assert sorted(channels) == ["", "mail"]


@pytest.mark.django_db(transaction=True)
def test_slack_outage_does_not_delay_approval_request(incident, ian, provider_simulators):
    provider_simulators.inject_fault("hang_before", slug="slack", reads=None, times=100, seconds=60)
    requests_before = provider_simulators.journal("slack")
    create_approval_request(incident, ian)
    consume_events()
    assert provider_simulators.journal("slack") == requests_before


def claim(notification):
    (candidate,) = destinations.list_candidates(
        lambda: destinations.get_due_notifications().filter(pk=notification.pk), []
    )
    return delivery.Delivery(candidate, destinations.claim(candidate))


def steal_claim(notification):
    """Expire the lease and return a second worker's claim."""
    Notification.objects.filter(pk=notification.pk).update(next_attempt_at=timezone.now() - timedelta(seconds=1))
    return claim(notification)


def test_worker_with_stale_claim_does_not_send(notification, provider_simulators):
    stale_claim = claim(notification)
    steal_claim(notification)
    assert delivery._save_outcome(POLICY, stale_claim, delivery._send(stale_claim.lease, POLICY)) is False
    assert list_posts(provider_simulators) == []


def test_success_is_recorded_even_with_stale_claim(notification, provider_simulators):
    stale_claim = claim(notification)
    outcome = delivery._send(stale_claim.lease, POLICY)
    current_claim = steal_claim(notification)
    assert delivery._save_outcome(POLICY, stale_claim, outcome) is True
    notification.refresh_from_db()
    assert notification.state == "delivered"
    assert delivery._save_outcome(POLICY, current_claim, delivery._send(current_claim.lease, POLICY)) is False
    assert len(list_posts(provider_simulators)) == 1


def test_failure_is_ignored_with_stale_claim(notification, provider_simulators):
    stale_claim = claim(notification)
    provider_simulators.inject_fault("status", slug="slack", status=503, reads=None)
    outcome = delivery._send(stale_claim.lease, POLICY)
    current_claim = steal_claim(notification)
    assert delivery._save_outcome(POLICY, stale_claim, outcome) is False
    notification.refresh_from_db()
    assert (notification.state, notification.attempts) == ("sending", current_claim.lease.row.attempts)
