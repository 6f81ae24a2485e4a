"""Helpers shared by `test_alert_state.py` and related tests."""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Any

import pytest
from django.db.models import F
from django.utils import timezone

from apps.deployments.models import EnvironmentConnection
from apps.detection.alerts import alert_incidents
from apps.detection.models import Alert
from apps.notifications.models import Notification
from apps.paging import alert_paging
from apps.providers.models import Connection
from tests.detection.support.alerts import SECRET
from tests.detection.support.large_alert_groups import send
from tests.providers.factories import ConnectionFactory

STARTED_AT = timezone.now() - timedelta(hours=2)
REQUIRED_FIELDS: dict[str, tuple[dict[str, str], dict[str, str]]] = {  # settings and credentials
    "datadog": ({}, {"api_key": "a" * 32, "app_key": "b" * 40}),
    "pagerduty": ({"from_email": "portal@shop.example"}, {"routing_key": "c" * 32}),
    "sentry": ({"organization": "shop", "project": "web"}, {"token": "a-token"}),
}


@pytest.fixture
def pager(environment: Any) -> None:
    connection = connect(environment, "pagerduty")
    EnvironmentConnection.objects.create(
        organisation=environment.organisation, environment=environment, role="paging", connection=connection
    )


def notify(
    source: Connection, name: str, *, since: datetime = STARTED_AT, until: datetime | None = None, **labels: str
) -> None:
    """Deliver one alert in Alertmanager's format."""
    alert = {
        "fingerprint": f"{name}{sorted(labels.items())}",
        "status": "resolved" if until else "firing",
        "startsAt": since.isoformat(),
        "endsAt": until.isoformat() if until else "0001-01-01T00:00:00Z",
        "labels": {"alertname": name, "severity": "critical", **labels},
    }
    assert send(source, [alert]).status_code == 200


def list_pages() -> list[str]:
    """Run the paging tasks, and return the titles of all pages so far."""
    alert_paging.page_on_call()
    subjects = Notification.objects.filter(deduplication_key__startswith="alarm:").order_by("created_at", "pk")
    return [subject.partition(": ")[2] for subject in subjects.values_list("subject", flat=True)]


def skip_page_interval() -> None:
    """Skip two intervals: after exactly one, a deferred page would have the previous page's deduplication key."""
    fields = ("paged_at", "page_due_at", "changed_at")
    Alert.objects.update(**{name: F(name) - 2 * alert_incidents.PAGE_INTERVAL for name in fields})


def connect(environment: Any, provider: str) -> Connection:
    settings, credentials = REQUIRED_FIELDS.get(provider, ({}, {}))
    return ConnectionFactory(
        organisation=environment.organisation,
        provider=provider,
        settings=settings,
        credentials={**credentials, "webhook_secret": SECRET},
    )
