"""Alerts that come in: what each provider says, and what follows by the organisation's rules."""

from __future__ import annotations

import json
from datetime import timedelta
from typing import Any

import pytest
from django.utils import timezone

from apps.detection import alert_rules, alerts
from apps.detection.models import Alarm, Alert
from apps.incidents import lifecycle
from apps.incidents.models import Incident
from apps.providers.models import Connection
from apps.providers.registry import provider
from apps.timeline.audit_log import SYSTEM
from apps.timeline.exceptions import Forbidden
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.deployments.factories import EnvironmentFactory
from tests.providers.factories import ConnectionFactory
from tests.providers.test_hooks import post
from tests.racing import racers

SECRET = "a-secret-of-my-own"
GROUPED = {
    "alerts": [
        {
            "fingerprint": "f1", "status": "firing", "startsAt": "2026-08-18T03:00:00Z", "generatorURL": "https://p/g",
            "labels": {"alertname": "HighErrorRate", "severity": "critical"},
            "annotations": {"summary": "Too many requests fail"},
        },
        {"fingerprint": "f2", "status": "resolved", "labels": {"alertname": "Slow"}},
        "nonsense",
        {"status": "firing"},
    ]
}  # fmt: skip
MONITOR = {"transition": "Triggered", "cycle": "77", "title": "Errors", "scope": "env:prod,service:portal"}
PAGED = {
    "id": "Q1", "title": "Down", "html_url": "https://x.pagerduty.com/incidents/Q1", "urgency": "high",
    "service": {"summary": "Portal"}, "priority": None,
}  # fmt: skip
NUMBER = {
    "id": "5", "date_started": "2026-08-18T03:00:00Z",
    "alert_rule": {"name": "errors", "environment": "production", "projects": ["portal"]},
}  # fmt: skip
TOLD: dict[str, dict[str, Any]] = {
    "alertmanager": GROUPED,
    "datadog": MONITOR,
    "pagerduty": {"event": {"event_type": "incident.triggered", "data": PAGED}},
    "sentry": {"action": "critical", "data": {"description_title": "Critical: errors", "metric_alert": NUMBER}},
}
READ: dict[str, list[tuple[str, str, bool, str]]] = {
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


@pytest.mark.parametrize("slug", TOLD)
def test_every_provider_tells_its_alerts_in_one_shape(slug: str) -> None:
    hook = provider(slug).hook
    assert hook
    read = [(one, " ".join(f"{name}={value}" for name, value in one.labels.items())) for one in hook.alerts(TOLD[slug])]
    assert [(one.key, one.title, one.fires, labels) for one, labels in read] == READ[slug]


@pytest.mark.parametrize("slug", ["alertmanager", "grafana", "datadog", "pagerduty", "sentry", "github"])
@pytest.mark.parametrize("told", [
    {}, {"alerts": 7}, {"alerts": [None, {"labels": []}]}, {"event": []}, {"event": {"data": 1}}, {"data": "x"},
    {"data": {"metric_alert": {}}}, {"data": {"event": {"tags": [["a"], 3], "issue_id": []}}}, {"cycle": {}},
])  # fmt: skip
def test_whatever_else_is_sent_is_no_alert(slug: str, told: dict[str, Any]) -> None:
    hook = provider(slug).hook
    assert hook
    assert list(hook.alerts(told)) == []


def test_an_issue_of_sentry_begins_and_ends_as_one_alert_and_our_own_page_is_none() -> None:
    sentry, pagerduty = provider("sentry").hook, provider("pagerduty").hook
    assert sentry
    assert pagerduty
    began = {"action": "triggered", "data": {"triggered_rule": "New", "event": {"issue_id": "9", "title": "KeyError"}}}
    ended = {"action": "resolved", "data": {"issue": {"id": "9", "title": "KeyError"}}}
    assert [(one.key, one.fires) for told in (began, ended) for one in sentry.alerts(told)] == [
        ("issue:9", True), ("issue:9", False),
    ]  # fmt: skip
    ours = {"event_type": "incident.triggered", "data": {"id": "Q2", "incident_key": "rollback-portal-abc"}}
    assert list(pagerduty.alerts({"event": ours})) == []


@pytest.fixture
def environment(db: None) -> Any:
    return EnvironmentFactory()


@pytest.fixture
def source(environment: Any) -> Connection:
    """An Alertmanager of the organisation, and a rule that its critical alerts are a P1."""
    made = ConnectionFactory(
        organisation=environment.organisation, provider="alertmanager", name="Alerts", settings={},
        credentials={"webhook_secret": SECRET},
    )  # fmt: skip
    rule(environment, made, severity="critical")
    return made


def rule(environment: Any, connection: Connection | None, is_: str = "P1", **labels: str) -> Any:
    return alert_rules.make_rule(
        environment.organisation, by=SYSTEM, environment=environment, severity=is_, connection=connection, labels=labels
    )


def tell(source: Connection, key: str = "f1", status: str = "firing", began: str = "03:00", **labels: str) -> int:
    """Let Alertmanager tell one alert."""
    one = {
        "fingerprint": key, "status": status, "startsAt": f"2026-08-18T{began}:00Z",
        "annotations": {"summary": "Much fails"}, "labels": {"severity": "critical", **labels},
    }  # fmt: skip
    body = json.dumps({"groupKey": key, "status": status, "alerts": [one]}).encode()
    return post(f"/hooks/alertmanager/{source.pk}", body, {"Authorization": f"Bearer {SECRET}"}).status_code


def test_an_alert_declares_an_incident_and_others_join_it(environment: Any, source: Connection) -> None:
    assert [tell(source), tell(source), tell(source, "f2", severity="warning"), tell(source, "f3")] == [200] * 4
    incident = Incident.objects.get()
    assert (incident.title, incident.severity, incident.environment) == ("Much fails", "P1", environment)
    assert incident.detected
    assert incident.declared_by is None
    assert set(Alert.objects.values_list("key", flat=True)) == {"f1", "f3"}
    assert tell(source, status="resolved") == 200
    incident.refresh_from_db()
    assert incident.state == "investigating", "only people say that all is well"
    told = list(Event.objects.of_incident(incident.pk).order_by("seq").values_list("kind", flat=True))
    assert told == ["incident.declared", "alarm.raised", "alert.told", "alert.told", "alert.ended"]


def test_a_worse_alert_makes_its_incident_worse_and_one_after_the_end_is_a_new_one(
    environment: Any, source: Connection
) -> None:
    ida = PersonFactory(organisation=environment.organisation, roles=["incident-commander"])
    rule(environment, source, "P0", team="payments")
    tell(source)
    tell(source, "f2", team="payments")
    incident = Incident.objects.get()
    assert (incident.severity, Alarm.objects.get().severity) == ("P0", "P0")
    lifecycle.resolve(incident, by=ida)
    tell(source, began="04:00")
    assert Incident.objects.count() == 1, "it began before somebody resolved it"
    assert Event.objects.filter(kind="alert.late", incident=incident).exists()
    hear(source, "alertmanager", fires=True, minutes_ago=0)
    assert Incident.objects.count() == 2


def hear(source: Connection, slug: str, *, fires: bool, minutes_ago: int) -> None:
    """Let a provider tell the beginning or the end of one and the same alert."""
    at = timezone.now() - timedelta(minutes=minutes_ago)
    when, status = at.isoformat(), "firing" if fires else "resolved"
    grouped = {
        "fingerprint": "f1", "status": status, "startsAt": when if fires else "", "endsAt": when,
        "labels": {"severity": "critical"},
    }  # fmt: skip
    number = {"id": "5", "date_started": when, "date_closed": None if fires else when}
    told: dict[str, dict[str, Any]] = {
        "alertmanager": {"alerts": [grouped]},
        "grafana": {"alerts": [grouped]},
        "datadog": MONITOR | {
            "transition": "Triggered" if fires else "Recovered", "date": str(int(at.timestamp() * 1000)),
        },
        "pagerduty": {
            "event": {
                "event_type": "incident.reopened" if fires else "incident.resolved", "occurred_at": when,
                "data": PAGED | {"created_at": "2026-08-18T03:00:00Z"},
            }
        },
        "sentry": {"action": "critical" if fires else "resolved", "data": {"metric_alert": number}},
        "sentry issue": {"data": {"event": {"issue_id": "9", "datetime": when}}} if fires else {
            "action": "resolved", "data": {"issue": {"id": "9", "lastSeen": when}},
        },
    }  # fmt: skip
    alerts.hear(None, connection=source, told=told[slug])


@pytest.mark.parametrize("slug", ["alertmanager", "grafana", "datadog", "pagerduty", "sentry", "sentry issue"])
def test_an_alert_is_judged_by_when_it_happened_and_not_by_when_it_was_told(environment: Any, slug: str) -> None:
    source = ConnectionFactory(organisation=environment.organisation)
    source.provider = slug.partition(" ")[0]
    rule(environment, source)
    hear(source, slug, fires=False, minutes_ago=5)
    hear(source, slug, fires=True, minutes_ago=10)
    assert not Incident.objects.exists(), "it was over before it was told"
    assert not Alarm.objects.exists()
    hear(source, slug, fires=True, minutes_ago=2)
    hear(source, slug, fires=False, minutes_ago=4)
    assert Alert.objects.get(incident=Incident.objects.get()).ended_at is None, "that end was of an earlier time"


def test_without_a_rule_an_alert_means_nothing(environment: Any) -> None:
    other = ConnectionFactory(
        organisation=environment.organisation,
        provider="alertmanager",
        settings={},
        credentials={"webhook_secret": SECRET},
    )
    assert tell(other) == 200
    retired = rule(environment, other)
    alert_rules.retire_rule(retired, by=SYSTEM)
    assert tell(other, began="04:00") == 200
    assert not Incident.objects.exists()
    assert not Alert.objects.exists()
    with pytest.raises(Forbidden):
        alert_rules.retire_rule(retired, by=PersonFactory(organisation=environment.organisation, roles=["stakeholder"]))


def test_of_many_alerts_at_once_one_declares_the_incident(transactional_db: None) -> None:
    environment = EnvironmentFactory()
    source = ConnectionFactory(
        organisation=environment.organisation,
        provider="alertmanager",
        settings={},
        credentials={"webhook_secret": SECRET},
    )
    rule(environment, source, severity="critical")
    with racers(8) as crowd:
        answers = crowd.together(
            *(lambda key=f"f{number % 4}", at=number: tell(source, key, began=f"03:0{at}") for number in range(8))
        )
    assert {answer.value for answer in answers} == {200}
    assert Incident.objects.count() == 1
    assert Alert.objects.count() == 4
