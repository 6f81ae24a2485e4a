"""Alertmanager, Grafana and Datadog webhooks: secret or signature authentication, and deduplication."""

import hashlib
import hmac
import json
import time
from typing import Any

import pytest
from django.http import HttpResponse

from apps.providers.models import Connection, Delivery
from apps.providers.registry import get_provider
from rollback_portal.sdk.contract import (
    ActionCall,
    AttemptContext,
    ConnectionConfig,
    ObservedState,
    OutcomeKind,
    Provider,
)
from rollback_portal.simulators import Simulators
from tests.adapters.conftest import Connect, Serve
from tests.adapters.support.raw import respond_with
from tests.providers.factories import ConnectionFactory
from tests.providers.support.webhook_delivery import post_webhook
from tests.simulators.fixtures import send_request

SECRET = "a-secret-of-my-own"
RECEIVERS = ("alertmanager", "grafana")
each_receiver = pytest.mark.parametrize("slug", RECEIVERS)
KEYS = {"datadog": {"api_key": "k", "app_key": "k"}}


def create_connection(slug: str) -> Connection:
    """Create a connection with a webhook secret and no base URL."""
    return ConnectionFactory(provider=slug, settings={}, credentials={**KEYS.get(slug, {}), "webhook_secret": SECRET})


def send_webhook(connection: Connection, body: bytes, headers: dict[str, str]) -> HttpResponse:
    return post_webhook(f"/hooks/{connection.provider}/{connection.pk}", body, headers)


def send_simulated_notification(simulators: Simulators, connection: Connection, **params: Any) -> HttpResponse:
    """Deliver the notification that the simulator would send now."""
    notification = simulators.run_action(
        connection.provider, "notification", organisation="motion-mavericks", secret=SECRET, **params
    )
    return send_webhook(connection, notification["body"].encode(), notification["headers"])


def bearer_headers(secret: str = SECRET) -> dict[str, str]:
    return {"Authorization": f"Bearer {secret}"}


def signature_headers(body: bytes, timestamp: str = "", secret: str = SECRET) -> dict[str, str]:
    """Return Grafana's signature headers for a body, with an optional timestamp."""
    message = f"{timestamp}:".encode() + body if timestamp else body
    signature = hmac.new(secret.encode(), message, hashlib.sha256).hexdigest()
    timestamp_header = {"X-Grafana-Alerting-Timestamp": timestamp} if timestamp else {}
    return {"X-Grafana-Alerting-Signature": signature, **timestamp_header}


@each_receiver
def test_firing_and_resolved_alerts_are_each_accepted_once(db: None, simulators: Simulators, slug: str) -> None:
    connection = create_connection(slug)
    responses = [
        send_simulated_notification(simulators, connection),
        send_simulated_notification(simulators, connection),
        send_simulated_notification(simulators, connection, reason="repeat interval elapsed"),
    ]
    # The error rate recovers, which resolves the alert.
    simulators.run_action("site", "rise", organisation="motion-mavericks", percent=0.1, since_minutes=3)
    responses += [
        send_simulated_notification(simulators, connection),
        send_simulated_notification(simulators, connection),
    ]
    assert [response.status_code for response in responses] == [200] * 5
    # "taken" is True only for the first firing and the first resolved notification.
    assert [response.json()["taken"] for response in responses] == [True, False, False, True, False]
    assert list(Delivery.objects.order_by("processed_at").values_list("event", flat=True)) == ["firing", "resolved"]


@pytest.mark.parametrize("slug", ["alertmanager", "grafana", "datadog"])
def test_only_correct_bearer_secret_is_accepted(db: None, slug: str) -> None:
    connection = create_connection(slug)
    body = json.dumps({"status": "firing", "transition": "Triggered"}).encode()
    responses = [
        send_webhook(connection, body, {}),
        send_webhook(connection, body, bearer_headers("another")),
        send_webhook(connection, body, bearer_headers("")),
        send_webhook(connection, body, {"Authorization": SECRET}),
        send_webhook(connection, body, {"Authorization": f"Basic {SECRET}"}),
    ]
    assert {response.status_code for response in responses} == {401}
    assert send_webhook(connection, body, bearer_headers()).json() == {"taken": True}


def test_datadog_trigger_and_recovery_are_each_recorded_once(db: None) -> None:
    connection = create_connection("datadog")
    for transition in ("Triggered", "Recovered", "Recovered"):
        body = json.dumps({"transition": transition, "cycle": "4711"}).encode()
        send_webhook(connection, body, bearer_headers())
    assert list(Delivery.objects.order_by("processed_at").values_list("event", flat=True)) == ["Triggered", "Recovered"]


def test_grafana_timestamped_signature_is_verified(db: None, simulators: Simulators) -> None:
    connection = create_connection("grafana")
    assert send_simulated_notification(simulators, connection, stamped=True).json() == {"taken": True}
    body, now = b'{"status":"firing"}', str(int(time.time()))
    # One second beyond the five-minute tolerance.
    stale_timestamp = str(int(time.time()) - 301)
    assert send_webhook(connection, body, signature_headers(body, stale_timestamp)).status_code == 401, (
        "replayed request"
    )
    # The timestamp is part of the signed message, so it cannot be changed, added or removed.
    assert (
        send_webhook(
            connection, body, {**signature_headers(body, now), "X-Grafana-Alerting-Timestamp": stale_timestamp}
        ).status_code
        == 401
    )
    assert (
        send_webhook(connection, body, {**signature_headers(body), "X-Grafana-Alerting-Timestamp": now}).status_code
        == 401
    )
    no_timestamp = {name: value for name, value in signature_headers(body, now).items() if "Timestamp" not in name}
    assert send_webhook(connection, body, no_timestamp).status_code == 401, "timestamp removed"
    prefixed_body = f"{now}:".encode() + body
    assert send_webhook(connection, prefixed_body, no_timestamp).status_code == 401, "timestamp moved into the body"
    # A wrong signing secret is rejected, even with a valid bearer token.
    assert send_webhook(connection, body, signature_headers(body, now, "another")).status_code == 401
    assert (
        send_webhook(connection, body, {**signature_headers(body, secret="another"), **bearer_headers()}).status_code
        == 401
    )
    assert send_webhook(connection, body, signature_headers(body, now)).json() == {"taken": True}


GROUP: dict[str, Any] = {
    "version": "4",
    "groupKey": '{}:{alertname="HighErr"}',
    "status": "firing",
    "alerts": [
        {
            "status": "firing",
            "fingerprint": "9d2b",
            "startsAt": "2026-01-01T00:00:00Z",
            "endsAt": "0001-01-01T00:00:00Z",
        },
        {
            "status": "firing",
            "fingerprint": "1a3c",
            "startsAt": "2026-01-01T00:01:00Z",
            "endsAt": "0001-01-01T00:00:00Z",
        },
    ],
}
FIRST_ALERT, SECOND_ALERT = GROUP["alerts"]
DEDUPLICATION_CASES = {
    "another reason": ({**GROUP, "notification_reason": "repeat interval elapsed"}, False),
    "another order": ({**GROUP, "alerts": [SECOND_ALERT, FIRST_ALERT]}, False),
    "another end time": ({**GROUP, "alerts": [{**FIRST_ALERT, "endsAt": "2026-01-01T00:09:00Z"}, SECOND_ALERT]}, False),
    "one resolved": ({**GROUP, "alerts": [{**FIRST_ALERT, "status": "resolved"}, SECOND_ALERT]}, True),
    "one more alert": ({**GROUP, "alerts": [FIRST_ALERT, SECOND_ALERT, {**FIRST_ALERT, "fingerprint": "ffff"}]}, True),
    "fires again": ({**GROUP, "alerts": [{**FIRST_ALERT, "startsAt": "2026-01-02T00:00:00Z"}, SECOND_ALERT]}, True),
    "another group": ({**GROUP, "groupKey": "{}:{}"}, True),
    "no fingerprints": ({**GROUP, "alerts": [{"status": "firing"}]}, True),
    "custom payload": ({"text": "a custom template"}, True),
    "malformed alerts": ({**GROUP, "alerts": ["a", 1, None]}, True),
}


@each_receiver
@pytest.mark.parametrize(("payload", "is_new"), DEDUPLICATION_CASES.values(), ids=DEDUPLICATION_CASES.keys())
def test_only_changed_alert_groups_are_accepted(db: None, slug: str, payload: dict[str, Any], is_new: bool) -> None:
    connection = create_connection(slug)
    # Send the original group, the variant, and the variant again. "taken" is False for a duplicate.
    for body, accepted in ((GROUP, True), (payload, is_new), (payload, False)):
        assert send_webhook(connection, json.dumps(body).encode(), bearer_headers()).json() == {"taken": accepted}


@each_receiver
def test_preflight_reports_receiver_health(slug: str, connect: Connect, simulators: Simulators) -> None:
    adapter, access = get_provider(slug), connect(slug)
    (finding,) = adapter.check_connection(access)
    assert (finding.level, "Connected to" in finding.message) == ("ok", True)
    assert simulators.journal(slug) == []
    unhealthy_settings = {"alertmanager": {"cluster": "settling"}, "grafana": {"database": "failing"}}[slug]
    simulators.update_settings(slug, **unhealthy_settings)
    (finding,) = adapter.check_connection(access)
    assert finding.level == "warning"


@each_receiver
def test_preflight_warns_about_missing_url_and_secret(slug: str) -> None:
    findings = get_provider(slug).check_connection(ConnectionConfig("", {}, {}))
    assert [(finding.level, finding.code) for finding in findings] == [
        ("warning", "webhook-secret"),
        ("warning", "address"),
    ]


@pytest.mark.parametrize("slug", ["sentry", "datadog", "pagerduty"])
def test_preflight_warns_about_missing_webhook_secret(slug: str, connect: Connect) -> None:
    assert "webhook-secret" in {
        finding.code for finding in get_provider(slug).check_connection(connect(slug)) if finding.level == "warning"
    }
    access_with_secret = connect(slug, credentials={"webhook_secret": SECRET})
    assert "webhook-secret" not in {finding.code for finding in get_provider(slug).check_connection(access_with_secret)}


@each_receiver
@pytest.mark.parametrize("body", [{}, [], "<html>", {"status": "ok"}])
def test_preflight_fails_on_unexpected_response(slug: str, body: Any, serve: Serve) -> None:
    (finding,) = get_provider(slug).check_connection(
        ConnectionConfig(serve(respond_with(200, body)).url, {}, {"webhook_secret": SECRET})
    )
    assert finding.level == "error"


@each_receiver
def test_receiver_has_no_actions_or_checks(slug: str, attempt_context: AttemptContext) -> None:
    receiver: Provider = get_provider(slug)
    assert (receiver.actions, receiver.checks) == ((), ())
    call = ActionCall("silence", {})
    assert receiver.apply(ConnectionConfig("", {}, {}), call, attempt_context).kind is OutcomeKind.REJECTED
    assert receiver.observe(ConnectionConfig("", {}, {}), call).state is ObservedState.UNREADABLE


def test_simulator_serves_firing_alerts_and_health(simulators: Simulators) -> None:
    base_url = simulators.get_url("alertmanager")
    assert [alert["labels"]["service"] for alert in send_request(f"{base_url}/api/v2/alerts").json()] == ["portal"]
    assert send_request(f"{base_url}/-/healthy").status == 200
    assert send_request(f"{simulators.get_url('grafana')}/api/health").json()["database"] == "ok"
