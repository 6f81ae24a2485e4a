"""Queueing, retries, crashes and misbehaving receivers."""

import threading
from dataclasses import replace
from datetime import timedelta

import pytest
from django.db import transaction
from django.utils import timezone

from apps.core.periodic_tasks import list_periodic_tasks
from apps.core.task_isolation import start_thread
from apps.incidents import events as incident_events
from apps.incidents import lifecycle as incidents
from apps.notifications.models import Notification
from apps.portal.database import retention
from apps.rollbacks.engine.due_query import DueQuery
from apps.timeline.audit_log import SYSTEM, record_event
from apps.timeline.consumers import HANDLERS, consume_events
from apps.webhooks import lifecycle, sending, worker
from apps.webhooks.models import WebhookDelivery, WebhookEndpoint
from rollback_portal.sdk import http_client
from tests.adapters.support.raw import reset_connection, respond_in_sequence, respond_with, respond_with_bytes
from tests.deployments.factories import EnvironmentFactory
from tests.periodic_tasks import TIMEOUT_SECONDS, woken_workers
from tests.support.waiting import wait_until
from tests.webhooks.support.receiver import declare, deliver_webhooks, retry_now


def test_only_later_subscribed_events_of_the_organisation_are_sent(subscribe, ada, environment):
    earlier = declare(environment, "Earlier")
    receiver = subscribe(ada)
    incidents.resolve(earlier, by=SYSTEM)
    declare(EnvironmentFactory(), "Another organisation")
    declare(environment, "Späť 💥")
    due_query = DueQuery(
        [task.due_conditions for task in list_periodic_tasks() if task.function is worker.deliver_webhooks]
    )

    consume_events()
    assert any(due_query.execute())
    assert receiver.receive_titles() == ["Späť 💥"]
    assert not any(due_query.execute())


def test_event_that_commits_after_a_newer_one_is_sent(transactional_db, subscribe, ada, environment):
    incident = declare(environment)
    receiver = subscribe(ada, ["incident.declared", "incident.reopened"])
    with transaction.atomic():
        record_event(incident_events.REOPENED, incident, by=SYSTEM, incident=incident)
        start_thread(lambda: declare(environment), name="declare").result(20)
        assert start_thread(deliver_webhooks, name="deliver").result(20) == 1

    assert receiver.receive_types() == ["incident.declared", "incident.reopened"]


def test_event_is_delivered_once_without_a_poll(transactional_db, receiver, environment):
    with woken_workers(2):
        declare(environment, "Woken")
        wait_until(WebhookDelivery.objects.exclude(delivered_at=None).exists, TIMEOUT_SECONDS)
    assert WebhookDelivery.objects.get().attempts == 1


def test_backlog_is_queued_in_batches(receiver, environment, monkeypatch):
    monkeypatch.setitem(HANDLERS, "queue webhooks", replace(HANDLERS["queue webhooks"], batch_size=2))
    for title in "ABCDE":
        declare(environment, title)
    assert receiver.receive_titles() == list("ABCDE")


def test_crashed_worker_is_replaced_and_its_late_result_is_ignored(receiver, environment):
    declare(environment)
    consume_events()
    claim = worker.claim_next(receiver.id)
    assert receiver.receive() == []

    WebhookEndpoint.objects.update(leased_until=timezone.now())
    assert len(receiver.receive()) == 1
    worker.save_result(claim, sending.AttemptResult(410, "Gone"))
    assert WebhookDelivery.objects.get().state == "delivered"
    assert receiver.endpoint.state == "enabled"


def test_retry_and_resend_keep_the_id_and_body(receiver, environment, admin_api):
    receiver.server.respond = respond_in_sequence(respond_with(500), reset_connection, respond_with(200))
    incident = declare(environment)
    assert deliver_webhooks() == 1
    assert receiver.endpoint.state == "failing"
    incidents.resolve(incident, by=SYSTEM)
    retry_now()
    retry_now()
    (delivery,) = admin_api.get(f"{receiver.api_path}/deliveries").json()["items"]
    assert delivery["state"] == "delivered"
    assert admin_api.post(f"/api/v1/webhook-deliveries/{delivery['id']}/retry").status_code == 202

    assert receiver.receive() == [delivery["payload"]] * 4
    assert {request.headers["webhook-id"] for request in receiver.server.requests} == {delivery["event_id"]}
    assert receiver.endpoint.state == "enabled"


@pytest.mark.parametrize(("retry_after", "seconds"), [("900", 900), ("99999999", 3600), ("soon", 5)])
def test_rate_limit_throttles_the_whole_endpoint(receiver, environment, retry_after, seconds):
    receiver.server.respond = respond_with(429, headers={"Retry-After": retry_after})
    declare(environment)
    declare(environment)
    started_at = timezone.now()
    assert deliver_webhooks() == 1
    assert started_at <= receiver.endpoint.throttled_until - timedelta(seconds=seconds) <= timezone.now()


def test_gone_endpoint_is_disabled_and_keeps_its_pending_deliveries(receiver, environment, ada, admin_api):
    receiver.server.respond = respond_in_sequence(respond_with(410), respond_with(200))
    declare(environment, "Pending")
    deliver_webhooks()
    declare(environment, "While disabled")
    assert retry_now() == 0
    assert admin_api.get(receiver.api_path).json()["disabled_reason"] == "gone"
    assert Notification.objects.get(link_url=receiver.endpoint.get_absolute_url()).person == ada
    assert admin_api.post(f"{receiver.api_path}/tests").status_code == 409

    admin_api.post(f"{receiver.api_path}/activation")
    declare(environment, "Later")
    assert receiver.receive_titles() == ["Pending", "Pending", "While disabled", "Later"]


def test_event_just_before_disabling_is_sent_after_enabling(receiver, environment, ada):
    declare(environment)
    lifecycle.disable(receiver.endpoint, by=ada)
    lifecycle.enable(receiver.endpoint, by=ada)
    assert receiver.receive_types() == ["incident.declared"]


def test_endpoint_that_throttles_for_three_days_is_disabled(receiver, environment):
    receiver.server.respond = respond_with(503, headers={"Retry-After": "3600"})
    declare(environment)
    deliver_webhooks()
    three_days_ago = timezone.now() - timedelta(days=3)
    WebhookEndpoint.objects.update(failing_since=three_days_ago)
    WebhookDelivery.objects.update(created_at=three_days_ago)
    declare(environment)
    assert retry_now() == 1
    assert receiver.endpoint.disabled_reason == "failing"


def test_idle_portal_gets_no_extra_statement_or_call():
    (task,) = [task for task in list_periodic_tasks() if task.function is worker.deliver_webhooks]
    # Tasks with the same interval share one statement for their due conditions.
    intervals = {
        other.interval_seconds for other in list_periodic_tasks() if other.due_conditions and other is not task
    }
    assert task.interval_seconds in intervals
    assert task.max_skip_seconds is None


@pytest.mark.parametrize(("failing_days", "state"), [(1, "failing"), (3, "disabled")])
def test_exhausted_delivery_disables_only_after_three_days_of_failures(receiver, environment, failing_days, state):
    receiver.server.respond = respond_with(500)
    WebhookEndpoint.objects.update(failing_since=timezone.now() - timedelta(days=failing_days))
    declare(environment)
    assert sum(retry_now() for _ in range(12)) == 11
    assert WebhookDelivery.objects.get().state == "failed"
    assert receiver.endpoint.state == state
    assert timedelta(seconds=sum(worker.BACKOFF.seconds)) > worker.MAX_FAILING_DURATION


def test_redirect_is_not_followed(receiver, ada, serve):
    target = serve(respond_with(200))
    receiver.server.respond = respond_with(307, headers={"Location": target.url})
    lifecycle.send_test(receiver.endpoint, by=ada)
    assert receiver.receive_types() == ["webhook.test"]
    assert WebhookDelivery.objects.get().state == "failed"
    assert target.requests == []


def test_huge_response_is_not_read(receiver, environment):
    receiver.server.respond = respond_with_bytes(b"HTTP/1.1 200 OK\r\nContent-Length: 99999999999\r\n\r\nxx")
    declare(environment)
    deliver_webhooks()
    assert WebhookDelivery.objects.get().state == "delivered"


def test_trickling_response_times_out(receiver, environment, monkeypatch):
    def trickle(request, connection):
        connection.sendall(b"HTTP/1.1 200 OK\r\nX-Slow: ")
        for _ in range(400):
            if receiver.server.released.wait(0.02):
                return
            connection.sendall(b"x")
        connection.sendall(b"\r\nContent-Length: 0\r\n\r\n")  # a client without a deadline gets a valid response

    monkeypatch.setattr(sending, "TIMEOUT_SECONDS", 0.3)
    receiver.server.respond = trickle
    declare(environment)
    assert deliver_webhooks() == 1
    assert WebhookDelivery.objects.get().state == "pending"


def test_slow_endpoints_delay_neither_other_endpoints_nor_providers(subscribe, ada, environment, serve, monkeypatch):
    """The slow endpoints respond only after a provider call and two deliveries to the fast one."""
    slow_count = http_client.Pool().max_connections
    monkeypatch.setattr(lifecycle, "MAX_ENDPOINTS", slow_count + 1)
    monkeypatch.setattr(http_client, "READ_TIMEOUT_SECONDS", 60)  # the machine may be busy
    monkeypatch.setattr(sending, "TIMEOUT_SECONDS", 60)
    arrivals = threading.Semaphore(0)
    provider = serve(respond_with(200))

    def respond_slowly(request, connection):
        arrivals.release()
        was_released = slow_server.released.wait(30)
        respond_with(200 if was_released else 500)(request, connection)

    def call_provider_and_release(request, connection):
        assert all(arrivals.acquire(timeout=30) for _ in range(slow_count))
        http_client.send(http_client.Request("Provider", "POST", provider.url, {}))
        slow_server.released.set()
        respond_with(200)(request, connection)

    slow_server = serve(respond_slowly)
    for _ in range(slow_count):
        lifecycle.create(slow_server.url, ["incident.declared"], by=ada)
    fast = subscribe(ada, ["incident.declared", "incident.resolved"])
    fast.server.respond = respond_in_sequence(respond_with(200), call_provider_and_release)
    incidents.resolve(declare(environment), by=SYSTEM)

    assert deliver_webhooks() == slow_count + 2
    assert {delivery.state for delivery in WebhookDelivery.objects.all()} == {"delivered"}


def test_endpoint_can_be_deleted_during_a_request(receiver, admin_api):
    assert admin_api.post(f"{receiver.api_path}/tests").status_code == 202
    claim = worker.claim_next(receiver.id)
    assert admin_api.delete(receiver.api_path).status_code == 204
    worker.save_result(claim, sending.AttemptResult(200))
    assert not WebhookEndpoint.objects.exists()
    assert not WebhookDelivery.objects.exists()


def test_old_deliveries_are_deleted(receiver, ada):
    lifecycle.send_test(receiver.endpoint, by=ada)
    WebhookDelivery.objects.update(created_at=timezone.now() - timedelta(days=31))
    recent = lifecycle.send_test(receiver.endpoint, by=ada)
    retention.delete_expired()
    assert WebhookDelivery.objects.get() == recent
