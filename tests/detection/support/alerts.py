"""Helpers shared by `test_alerts.py` and related tests."""

from __future__ import annotations

import json
from datetime import timedelta
from typing import Any

import pytest
from django.utils import timezone

from apps.detection.alerts import alert_rules, ingestion
from apps.providers.models import Connection
from apps.timeline.audit_log import SYSTEM
from tests.db_snapshots import shared_rows
from tests.deployments.factories import EnvironmentFactory
from tests.providers.factories import ConnectionFactory
from tests.providers.support.webhook_delivery import post_webhook

SECRET = "a-secret-of-my-own"
DATADOG_PAYLOAD = {"transition": "Triggered", "cycle": "77", "title": "Errors", "scope": "env:prod,service:portal"}
PAGERDUTY_INCIDENT = {
    "id": "Q1", "title": "Down", "html_url": "https://x.pagerduty.com/incidents/Q1", "urgency": "high",
    "service": {"summary": "Portal"}, "priority": None,
}  # fmt: skip


@pytest.fixture
@shared_rows()
def environment(db: None) -> Any:
    return EnvironmentFactory()


@pytest.fixture
@shared_rows()
def source(environment: Any) -> Connection:
    """An Alertmanager connection, with a rule that declares a P1 for its critical alerts."""
    connection = ConnectionFactory(
        organisation=environment.organisation,
        provider="alertmanager",
        name="Alerts",
        settings={},
        credentials={"webhook_secret": SECRET},
    )
    create_rule(environment, connection, severity="critical")
    return connection


def create_rule(environment: Any, connection: Connection | None, incident_severity: str = "P1", **labels: str) -> Any:
    """Create a rule that declares an incident of `incident_severity` for alerts with these labels."""
    return alert_rules.create_rule(
        environment.organisation,
        by=SYSTEM,
        environment=environment,
        severity=incident_severity,
        connection=connection,
        labels=labels,
    )


def post_alert(
    source: Connection, key: str = "f1", status: str = "firing", start_time: str = "03:00", **labels: str
) -> int:
    """Post one alert to the Alertmanager webhook and return the status code."""
    alert = {
        "fingerprint": key,
        "status": status,
        "startsAt": f"2026-08-18T{start_time}:00Z",
        "annotations": {"summary": "High error rate"},
        "labels": {"severity": "critical", **labels},
    }
    body = json.dumps({"groupKey": key, "status": status, "alerts": [alert]}).encode()
    return post_webhook(f"/hooks/alertmanager/{source.pk}", body, {"Authorization": f"Bearer {SECRET}"}).status_code


def receive_alert(source: Connection, slug: str, *, fires: bool, minutes_ago: int) -> None:
    """Deliver a provider's firing or resolved notification for the same alert."""
    fired_at = timezone.now() - timedelta(minutes=minutes_ago)
    timestamp, status = fired_at.isoformat(), "firing" if fires else "resolved"
    alertmanager_alert = {
        "fingerprint": "f1",
        "status": status,
        "startsAt": timestamp if fires else "",
        "endsAt": timestamp,
        "labels": {"severity": "critical"},
    }
    metric_alert = {"id": "5", "date_started": timestamp, "date_closed": None if fires else timestamp}
    payloads: dict[str, dict[str, Any]] = {
        "alertmanager": {"alerts": [alertmanager_alert]},
        "grafana": {"alerts": [alertmanager_alert]},
        "datadog": DATADOG_PAYLOAD
        | {
            "transition": "Triggered" if fires else "Recovered",
            "date": str(int(fired_at.timestamp() * 1000)),
        },
        "pagerduty": {
            "event": {
                "event_type": "incident.reopened" if fires else "incident.resolved",
                "occurred_at": timestamp,
                "data": PAGERDUTY_INCIDENT | {"created_at": "2026-08-18T03:00:00Z"},
            }
        },
        "sentry": {"action": "critical" if fires else "resolved", "data": {"metric_alert": metric_alert}},
        "sentry issue": {"data": {"event": {"issue_id": "9", "datetime": timestamp}}}
        if fires
        else {
            "action": "resolved",
            "data": {"issue": {"id": "9", "lastSeen": timestamp}},
        },
    }
    ingestion.handle_webhook(None, connection=source, payload=payloads[slug])
