"""Alert groups of a large outage: accepted at every layer, processed in bulk, one timeline entry per notification."""

from __future__ import annotations

from collections import Counter
from http.client import HTTPConnection
from typing import Any
from uuid import uuid4

import pytest
from django.db import connection, connections
from django.test.utils import CaptureQueriesContext

from apps.detection.models import Alert
from apps.incidents import lifecycle
from apps.incidents.models import Incident
from apps.providers.models import Connection
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.accounts.live_server import run_server
from tests.deployments.factories import EnvironmentFactory
from tests.detection.support.alerts import SECRET, create_rule, environment, source
from tests.detection.support.large_alert_groups import AUTHORIZATION, encode, make_alerts, send
from tests.providers.factories import ConnectionFactory

__all__ = ["environment", "source"]
MAX_QUERIES = 61
MEGABYTE = 1_048_576


def notify(source: Connection, alerts: list[dict[str, Any]]) -> Counter[str]:
    """Send a notification, check its query count, and return the kinds of the timeline entries that it added."""
    timeline = Event.objects.exclude(incident_id=None).values_list("kind", flat=True)
    before = Counter(timeline.all())
    with CaptureQueriesContext(connection) as queries:
        assert send(source, alerts).status_code == 200
    assert len(queries) <= MAX_QUERIES
    return Counter(timeline.all()) - before


def test_lifecycle_of_a_group_of_5000_alerts(source: Connection) -> None:
    assert notify(source, make_alerts(5000)) == {"incident.declared": 1, "alarm.raised": 1, "alert.told": 1}
    assert Incident.objects.get().alerts.count() == 5000
    assert Event.objects.get(kind="alert.told").details["count"] == 5000
    # Repeating the group adds nothing. New and resolved alerts add one entry per notification.
    assert notify(source, make_alerts(5000)) == {}
    assert notify(source, make_alerts(5100)) == {"alert.told": 1}
    assert notify(source, make_alerts(5200, "resolved")) == {"alert.ended": 1}
    assert not Alert.objects.filter(ended_at=None).exists()


def test_repeated_group_reopens_its_incident_with_one_entry(source: Connection) -> None:
    notify(source, make_alerts(100))
    commander = PersonFactory(organisation=source.organisation, roles=["incident-commander"])
    lifecycle.resolve(Incident.objects.get(), by=commander, anyway=True)
    entries = notify(source, make_alerts(100))
    assert (entries["incident.reopened"], entries["alert.told"]) == (1, 1)


def test_late_alerts_add_one_entry(source: Connection) -> None:
    notify(source, make_alerts(100))
    notify(source, make_alerts(100, "resolved"))
    assert notify(source, make_alerts(99)) == {"alert.late": 1}


def test_each_environment_gets_one_incident_at_its_highest_severity(environment: Any, source: Connection) -> None:
    other = EnvironmentFactory(service=environment.service, name="europe")
    create_rule(environment, source, "P0", team="payments")
    create_rule(other, source, "P2", severity="critical", region="eu")
    alerts = make_alerts(3) + make_alerts(3, start=3, team="payments") + make_alerts(3, start=6, region="eu")
    assert send(source, alerts + alerts[:1]).status_code == 200
    # Each entry is (environment, severity, alert count). The repeated first alert counts once.
    incidents = {
        (incident.environment, incident.severity, incident.alerts.count()) for incident in Incident.objects.all()
    }
    assert incidents == {(environment, "P0", 6), (other, "P2", 3)}
    assert Event.objects.filter(kind="alarm.raised").count() == 2


@pytest.mark.parametrize(("provider", "alert_count"), [("alertmanager", 5000), ("grafana", 10)])
def test_web_server_accepts_large_bodies_up_to_the_limit(
    transactional_db: None, provider: str, alert_count: int
) -> None:
    production = EnvironmentFactory()
    sender = ConnectionFactory(
        organisation=production.organisation, provider=provider, settings={}, credentials={"webhook_secret": SECRET}
    )
    create_rule(production, sender)

    def post_body(source_id: object, body: bytes, headers: dict[str, str]) -> int:
        client = HTTPConnection("127.0.0.1", port, timeout=120)
        try:
            client.request("POST", f"/hooks/{provider}/{source_id}", body, {"Host": "testserver", **headers})
            return client.getresponse().status
        finally:
            client.close()

    group = encode(make_alerts(alert_count)).ljust(5 * MEGABYTE)
    oversized = b" " * (32 * MEGABYTE + 1)
    with run_server() as port:
        assert post_body(sender.pk, group, AUTHORIZATION) == 200
        # The response must not reveal whether a connection exists.
        assert [post_body(source_id, group, {}) for source_id in (sender.pk, uuid4())] == [401, 401]
        assert [post_body(source_id, oversized, {}) for source_id in (sender.pk, uuid4())] == [413, 413]
    assert Incident.objects.get().alerts.count() == alert_count


def test_lock_timeout_is_a_retryable_503(transactional_db: None, source: Connection) -> None:
    # Hold the connection's alert lock in another session so that the webhook times out waiting for it.
    lock_holder = connections.create_connection("default")
    lock = [f"alerts:{source.pk}"]
    with lock_holder.cursor() as cursor:
        cursor.execute("SELECT pg_advisory_lock(hashtextextended(%s, 0))", lock)
        try:
            response = send(source, make_alerts(1))
        finally:
            cursor.execute("SELECT pg_advisory_unlock(hashtextextended(%s, 0))", lock)
    lock_holder.close()
    assert (response.status_code, response["Content-Type"]) == (503, "application/problem+json")
    assert int(response["Retry-After"]) > 0
    assert send(source, make_alerts(1)).json() == {"taken": True}
    assert Incident.objects.count() == 1
