"""Incoming alerts: parsing of each provider's payload, and handling under the organisation's alert rules."""

from __future__ import annotations

from typing import Any

import pytest

from apps.core.exceptions import ForbiddenError
from apps.deployments.services import archiving
from apps.detection.alerts import alert_rules
from apps.detection.models import Alert, IncidentDetection
from apps.incidents import lifecycle
from apps.incidents.models import Incident
from apps.providers.models import Connection
from apps.providers.registry import get_provider
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.deployments.factories import EnvironmentFactory
from tests.detection.support.alerts import (
    DATADOG_PAYLOAD,
    PAGERDUTY_INCIDENT,
    SECRET,
    create_rule,
    environment,
    post_alert,
    receive_alert,
    source,
)
from tests.providers.factories import ConnectionFactory
from tests.racing import race_pool

pytestmark = pytest.mark.core

__all__ = ["environment", "source"]

ALERTMANAGER_PAYLOAD = {
    "alerts": [
        {
            "fingerprint": "f1",
            "status": "firing",
            "startsAt": "2026-08-18T03:00:00Z",
            "generatorURL": "https://p/g",
            "labels": {"alertname": "HighErrorRate", "severity": "critical"},
            "annotations": {"summary": "Too many requests fail"},
        },
        {"fingerprint": "f2", "status": "resolved", "labels": {"alertname": "Slow"}},
        "nonsense",
        {"status": "firing"},
    ]
}
SENTRY_METRIC_ALERT = {
    "id": "5",
    "date_started": "2026-08-18T03:00:00Z",
    "alert_rule": {"name": "errors", "environment": "production", "projects": ["portal"]},
}
PAYLOADS: dict[str, dict[str, Any]] = {
    "alertmanager": ALERTMANAGER_PAYLOAD,
    "datadog": DATADOG_PAYLOAD,
    "pagerduty": {"event": {"event_type": "incident.triggered", "data": PAGERDUTY_INCIDENT}},
    "sentry": {
        "action": "critical",
        "data": {"description_title": "Critical: errors", "metric_alert": SENTRY_METRIC_ALERT},
    },
}
EXPECTED_ALERTS: dict[str, list[tuple[str, str, bool, str]]] = {
    "alertmanager": [
        ("f1", "Too many requests fail", True, "alertname=HighErrorRate severity=critical"),
        ("f2", "Slow", False, "alertname=Slow"),
    ],
    "datadog": [("77", "Errors", True, "env=prod service=portal transition=triggered")],
    "pagerduty": [("Q1", "Down", True, "service=Portal urgency=high")],
    "sentry": [
        ("5", "Critical: errors", True, "alertname=errors environment=production project=portal severity=critical")
    ],
}


@pytest.mark.parametrize("slug", PAYLOADS)
def test_provider_payloads_are_normalised_to_alerts(slug: str) -> None:
    """Each expected alert is (key, title, is firing, labels as "name=value" text)."""
    hook = get_provider(slug).hook
    assert hook
    parsed_alerts = [
        (alert, " ".join(f"{name}={value}" for name, value in alert.labels.items()))
        for alert in hook.alerts(PAYLOADS[slug])
    ]
    assert [(alert.key, alert.title, alert.fires, labels) for alert, labels in parsed_alerts] == EXPECTED_ALERTS[slug]


@pytest.mark.parametrize("slug", ["alertmanager", "grafana", "datadog", "pagerduty", "sentry", "github"])
@pytest.mark.parametrize("payload", [
    {}, {"alerts": 7}, {"alerts": [None, {"labels": []}]}, {"event": []}, {"event": {"data": 1}}, {"data": "x"},
    {"data": {"metric_alert": {}}}, {"data": {"event": {"tags": [["a"], 3], "issue_id": []}}}, {"cycle": {}},
])  # fmt: skip
def test_malformed_payload_yields_no_alerts(slug: str, payload: dict[str, Any]) -> None:
    hook = get_provider(slug).hook
    assert hook
    assert list(hook.alerts(payload)) == []


def test_sentry_issue_has_stable_key_and_portal_pages_are_ignored() -> None:
    sentry, pagerduty = get_provider("sentry").hook, get_provider("pagerduty").hook
    assert sentry
    assert pagerduty
    triggered = {
        "action": "triggered",
        "data": {"triggered_rule": "New", "event": {"issue_id": "9", "title": "KeyError"}},
    }
    resolved = {"action": "resolved", "data": {"issue": {"id": "9", "title": "KeyError"}}}
    assert [(alert.key, alert.fires) for payload in (triggered, resolved) for alert in sentry.alerts(payload)] == [
        ("issue:9", True),
        ("issue:9", False),
    ]
    # The "rollback-portal-" key marks a page that the portal itself sent.
    portal_page = {"event_type": "incident.triggered", "data": {"id": "Q2", "incident_key": "rollback-portal-abc"}}
    assert list(pagerduty.alerts({"event": portal_page})) == []


def test_first_alert_declares_incident_and_later_alerts_join_it(environment: Any, source: Connection) -> None:
    # The first alert, a duplicate, a warning that matches no rule, and a second critical alert.
    assert [
        post_alert(source),
        post_alert(source),
        post_alert(source, "f2", severity="warning"),
        post_alert(source, "f3"),
    ] == [200] * 4
    incident = Incident.objects.get()
    assert (incident.title, incident.severity, incident.environment) == ("High error rate", "P1", environment)
    assert incident.detected
    assert incident.declared_by is None
    assert set(Alert.objects.values_list("key", flat=True)) == {"f1", "f2", "f3"}
    assert post_alert(source, status="resolved") == 200
    incident.refresh_from_db()
    assert incident.state == "investigating", "a resolved alert must not resolve the incident"
    # "alert.told" records an alert being attached to the incident: once for f1 and once for f3.
    kinds = list(Event.objects.for_incident(incident.pk).order_by("seq").values_list("kind", flat=True))
    assert kinds == ["incident.declared", "alarm.raised", "alert.told", "alert.told", "alert.ended"]


def test_more_severe_alert_escalates_incident_and_alert_after_resolution_opens_new_one(
    environment: Any, source: Connection
) -> None:
    ida = PersonFactory(organisation=environment.organisation, roles=["incident-commander"])
    create_rule(environment, source, "P0", team="payments")
    post_alert(source)
    post_alert(source, "f2", team="payments")
    incident = Incident.objects.get()
    assert (incident.severity, IncidentDetection.objects.get().severity) == ("P0", "P0")
    lifecycle.resolve(incident, by=ida, anyway=True)
    receive_alert(source, "alertmanager", fires=True, minutes_ago=0)
    assert Incident.objects.count() == 2


@pytest.mark.parametrize("slug", ["alertmanager", "grafana", "datadog", "pagerduty", "sentry", "sentry issue"])
def test_alerts_are_ordered_by_event_time_not_delivery_time(environment: Any, slug: str) -> None:
    source = ConnectionFactory(organisation=environment.organisation)
    source.provider = slug.partition(" ")[0]
    create_rule(environment, source)
    receive_alert(source, slug, fires=False, minutes_ago=5)
    receive_alert(source, slug, fires=True, minutes_ago=10)
    assert not Incident.objects.exists(), "the alert had already resolved when it arrived"
    assert not IncidentDetection.objects.exists()
    receive_alert(source, slug, fires=True, minutes_ago=2)
    receive_alert(source, slug, fires=False, minutes_ago=4)
    assert Alert.objects.get(incident=Incident.objects.get()).ended_at is None, (
        "the resolution predates the latest firing"
    )


def test_alert_without_matching_rule_is_only_stored(environment: Any) -> None:
    other = ConnectionFactory(
        organisation=environment.organisation,
        provider="alertmanager",
        settings={},
        credentials={"webhook_secret": SECRET},
    )
    assert post_alert(other) == 200
    rule = create_rule(environment, other)
    alert_rules.retire_rule(rule, by=SYSTEM)
    assert post_alert(other, start_time="04:00") == 200
    assert not Incident.objects.exists()
    assert Alert.objects.firing().get().outcome == "no_rules"
    with pytest.raises(ForbiddenError):
        alert_rules.retire_rule(rule, by=PersonFactory(organisation=environment.organisation, roles=["stakeholder"]))


def test_concurrent_alerts_declare_one_incident(transactional_db: None) -> None:
    environment = EnvironmentFactory()
    source = ConnectionFactory(
        organisation=environment.organisation,
        provider="alertmanager",
        settings={},
        credentials={"webhook_secret": SECRET},
    )
    create_rule(environment, source, severity="critical")
    # Eight notifications for four distinct alerts.
    with race_pool(8) as pool:
        outcomes = pool.run_simultaneously(
            *(
                lambda key=f"f{number % 4}", minute=number: post_alert(source, key, start_time=f"03:0{minute}")
                for number in range(8)
            )
        )
    assert {outcome.value for outcome in outcomes} == {200}
    assert Incident.objects.count() == 1
    assert Alert.objects.count() == 4


def test_alert_declares_no_incident_while_its_environment_is_archived(environment: Any, source: Connection) -> None:
    archiving.archive_environment(environment, by=SYSTEM)
    assert post_alert(source, severity="critical") < 300
    assert not Incident.objects.exists()

    assert Alert.objects.get().outcome == "archived"

    archiving.restore_environment(environment, by=SYSTEM)
    post_alert(source, severity="critical")
    assert Incident.objects.count() == 1
