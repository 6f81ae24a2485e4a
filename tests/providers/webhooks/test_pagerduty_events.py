"""The PagerDuty Events v2 receiver, against the fields and responses of PagerDuty's published schema."""

from __future__ import annotations

import json
from typing import Any
from uuid import uuid4

import pytest
from django.test import Client
from django.urls import reverse

from apps.detection.alerts import alert_rules
from apps.detection.models import Alert
from apps.providers.connections import webhooks
from apps.providers.models import Connection, Receipt, RejectedDelivery
from apps.timeline.audit_log import SYSTEM
from tests.deployments.factories import EnvironmentFactory
from tests.providers.factories import ConnectionFactory
from tests.providers.support.generic_webhook import deliver

ROUTING_KEY = "6d1c0b9e2f7a48c3b5e40a9d8c7f1e23"
DETAILS = {
    "summary": "Checkout returns 502",
    "timestamp": "2026-08-18T04:02:00.315+0000",
    "severity": "critical",
    "source": "web-1",
    "component": "checkout",
    "custom_details": {"region": "syd", "severity": "info", "trace": {"nested": True}},
}
TRIGGER = {"event_action": "trigger", "dedup_key": "web-1/checkout", "payload": DETAILS}


@pytest.fixture
def receiver(db: None) -> Connection:
    return ConnectionFactory(provider="pagerduty_events", credentials={"routing_key": ROUTING_KEY})


def enqueue(connection_id: Any, event: dict[str, Any], **kwargs: Any) -> Any:
    """Send an event as PagerDuty's clients do: to `/v2/enqueue` under their base URL."""
    url, body = reverse("pagerduty_enqueue", args=[connection_id]), {"routing_key": ROUTING_KEY, **event}
    return Client(enforce_csrf_checks=True).post(url, body, content_type="application/json", **kwargs)


def test_trigger_acknowledge_resolve_and_trigger_again(receiver: Connection) -> None:
    environment = EnvironmentFactory(service__organisation=receiver.organisation)
    alert_rules.create_rule(
        receiver.organisation, by=SYSTEM, environment=environment, severity="P1", labels={"severity": "critical"}
    )
    response = enqueue(receiver.pk, {**TRIGGER, "links": [{"href": "https://monitor.example/1"}]})
    assert response.status_code == 202
    assert response.json() == {"status": "success", "message": "Event processed", "dedup_key": "web-1/checkout"}
    alert = Alert.objects.get()
    assert alert.labels == {"severity": "critical", "source": "web-1", "component": "checkout", "region": "syd"}
    assert (alert.url, alert.began_at.minute, alert.incident.severity) == ("https://monitor.example/1", 2, "P1")

    for action, state in (("acknowledge", "firing"), ("resolve", "resolved")):
        assert enqueue(receiver.pk, {"event_action": action, "dedup_key": "web-1/checkout"}).status_code == 202
        assert [(alert.title, alert.state) for alert in Alert.objects.all()] == [("Checkout returns 502", state)]
    enqueue(receiver.pk, TRIGGER)
    assert [alert.state for alert in Alert.objects.all()] == ["resolved", "firing"]


@pytest.mark.parametrize("dedup_key", [None, "k" * 255])
def test_returned_dedup_key_resolves_only_its_alert(receiver: Connection, dedup_key: str | None) -> None:
    returned_key = enqueue(receiver.pk, {**TRIGGER, "dedup_key": dedup_key}).json()["dedup_key"]
    enqueue(receiver.pk, {**TRIGGER, "dedup_key": dedup_key and dedup_key[:-1]})
    enqueue(receiver.pk, {"event_action": "resolve", "dedup_key": returned_key})
    assert [alert.state for alert in Alert.objects.all()] == ["resolved", "firing"]


def test_invalid_events_get_pagerduty_errors_that_name_the_field(receiver: Connection) -> None:
    events = [
        ("event_action", {**TRIGGER, "event_action": ["trigger"]}),
        ("dedup_key", {"event_action": "resolve"}),
        ("dedup_key", {**TRIGGER, "dedup_key": "k" * 256}),
        ("dedup_key", {**TRIGGER, "dedup_key": {"id": 1}}),
        ("payload", {"event_action": "trigger"}),
        ("payload.summary", {**TRIGGER, "payload": {**DETAILS, "summary": " "}}),
        ("payload.source", {**TRIGGER, "payload": {**DETAILS, "source": None}}),
        ("payload.severity", {**TRIGGER, "payload": {**DETAILS, "severity": "P1"}}),
    ]
    for field, event in events:
        response = enqueue(receiver.pk, event)
        (error,) = response.json()["errors"]
        assert (response.status_code, response.json()["status"], error.split("'")[1]) == (400, "invalid event", field)
    assert deliver(receiver, b"{not json", {}).status_code == 400
    assert set(RejectedDelivery.objects.values_list("reason", flat=True)) == {"invalid_fields", "malformed"}
    assert not Alert.objects.exists()


def test_wrong_key_and_unknown_connection_get_the_same_response(receiver: Connection) -> None:
    responses = [enqueue(receiver.pk, {**TRIGGER, "routing_key": key}) for key in ("0" * 32, "", None, [ROUTING_KEY])]
    responses.append(enqueue(uuid4(), TRIGGER))
    assert {(response.status_code, *response.json()["errors"]) for response in responses} == {
        (401, "Invalid routing key")
    }
    assert not Receipt.objects.exists()


def test_routing_key_is_never_stored(receiver: Connection) -> None:
    escaped_key = "".join(f"\\u{ord(character):04x}" for character in ROUTING_KEY)
    body = json.dumps({**TRIGGER, "routing_key": "KEY", "client": ROUTING_KEY}).replace("KEY", escaped_key)
    assert deliver(receiver, body.encode(), {}).status_code == 202
    assert deliver(receiver, TRIGGER, {"X-Routing-Key": ROUTING_KEY}).status_code == 202
    assert not any(ROUTING_KEY in str(json.loads(bytes(receipt.body))) for receipt in Receipt.objects.all())


def test_rate_limit_returns_429(receiver: Connection, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(webhooks, "MAX_DELIVERIES_PER_WINDOW", 0)
    response = enqueue(receiver.pk, TRIGGER)
    assert (response.status_code, response.has_header("Retry-After")) == (429, True)
    assert RejectedDelivery.objects.get().reason == "rate_limited"
