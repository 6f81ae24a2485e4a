"""Replays alerts through the same rules and correlation as a webhook delivery."""

from __future__ import annotations

import secrets
from collections.abc import Iterable
from dataclasses import replace
from datetime import datetime

from apps.accounts.models import Person
from apps.demo.history.clock import backdated
from apps.deployments.models import Environment
from apps.detection.alerts import alert_rules
from apps.detection.alerts.ingestion import ingest_alerts
from apps.incidents.models import Incident
from apps.providers.connections import lifecycle as connections
from apps.providers.models import Connection
from rollback_portal.sdk.alerts import Alert

UNMATCHED_ALERT = Alert(
    key="transcoding-queue",
    title="Transcoding queue is growing",
    fires=True,
    labels={"alertname": "QueueBacklog", "service": "transcoder", "severity": "warning"},
)


def connect_alert_source(environments: Iterable[Environment], administrator: Person) -> Connection:
    """Create an Alertmanager connection with one alert rule for each environment."""
    organisation = administrator.organisation
    source = connections.add_connection(
        organisation,
        by=administrator,
        name=f"Alertmanager of {organisation.name}",
        provider="alertmanager",
        credentials={"webhook_secret": secrets.token_urlsafe(32)},
    )
    for environment in environments:
        labels = _build_labels(environment)
        alert_rules.create_rule(
            organisation, by=administrator, environment=environment, connection=source, severity="P2", labels=labels
        )
    return source


def build_incident_alert(incident: Incident) -> Alert:
    """Return the firing alert of a past incident."""
    return Alert(
        key=f"error-rate-{incident.number}",
        title=f"High error rate in {incident.environment}",
        fires=True,
        labels={"alertname": "HighErrorRate", "severity": "critical", **_build_labels(incident.environment)},
        began_at=incident.started_at,
    )


def deliver(source: Connection, alert: Alert, timestamp: datetime, *, fires: bool = True) -> None:
    """Receive the alert, or its resolution, at `timestamp`."""
    with backdated(timestamp):
        ingest_alerts(source, [replace(alert, fires=fires, at=timestamp)])


def _build_labels(environment: Environment) -> dict[str, str]:
    return {"service": environment.service.slug, "environment": environment.name}
