"""An alert's own state: repeats, changes, paging, resolving, maintenance, monitoring failures and retention."""

from __future__ import annotations

import json
from datetime import datetime, timedelta
from itertools import permutations
from typing import Any

import pytest
from django.db.models import F
from django.urls import reverse
from django.utils import timezone

from apps.accounts.permissions import Visibility
from apps.deployments.services import archiving
from apps.detection.alerts import alert_incidents, alert_rules, alert_storage, ingestion, resumption
from apps.detection.models import Alert
from apps.incidents import lifecycle
from apps.incidents.impact import scope, scope_changes
from apps.incidents.impact.environment_status import describe_firing_alerts
from apps.incidents.lifecycle import merging
from apps.incidents.models import Incident
from apps.incidents.timeline.event_visibility import filter_events
from apps.portal.database import retention
from apps.providers.models import Connection
from apps.status_pages.models import Component, Maintenance
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from rollback_portal.sdk.alerts import build_alert
from tests.accounts.factories import PersonFactory
from tests.deployments.factories import EnvironmentFactory
from tests.detection.factories import create_firing_alert
from tests.detection.support.alert_state import (
    STARTED_AT,
    connect,
    list_pages,
    notify,
    pager,
    skip_page_interval,
)
from tests.detection.support.alerts import SECRET, create_rule, environment, receive_alert, source
from tests.detection.support.large_alert_groups import make_alerts, send
from tests.incidents.factories import IncidentFactory
from tests.incidents.stage import api_client_for, browser_for
from tests.providers.support.webhook_delivery import post_webhook

pytestmark = pytest.mark.core

__all__ = ["api_client_for", "browser_for", "environment", "pager", "source"]


@pytest.fixture
def commander(environment: Any) -> Any:
    return PersonFactory(organisation=environment.organisation, roles=["incident-commander"])


def send_datadog(source: Connection, transition: str, at: datetime) -> None:
    payload = {"transition": transition, "cycle": "7", "title": "Errors", "date": str(int(at.timestamp() * 1000))}
    headers = {"Authorization": f"Bearer {SECRET}"}
    assert post_webhook(f"/hooks/datadog/{source.pk}", json.dumps(payload).encode(), headers).status_code == 200


def test_unmatched_alert_records_why_and_takes_effect_at_its_next_repeat(environment: Any, source: Connection) -> None:
    notify(source, "Slow", severity="warning")
    alert = Alert.objects.get()
    assert (alert.state, alert.outcome, alert.incident) == ("firing", "label_mismatch", None)
    assert alert.mismatch["labels"] == [{"name": "severity", "expected": "critical", "actual": "warning"}]
    rule = create_rule(environment, source, "P2", severity="warning")
    notify(source, "Slow", severity="warning")
    alert = Alert.objects.get()
    assert (alert.outcome, alert.rule, alert.mismatch, alert.incident) == ("incident", rule, {}, Incident.objects.get())


def test_changed_alert_raises_severity_and_visibility_once(environment: Any, commander: Any) -> None:
    datadog = connect(environment, "datadog")
    create_rule(environment, datadog, "P3", transition="warn")
    alert_rules.create_rule(
        environment.organisation,
        by=SYSTEM,
        environment=environment,
        severity="P0",
        labels={"transition": "triggered"},
        externally_visible=True,
    )
    for minutes, transition in ((0, "Warn"), (2, "Triggered"), (1, "Re-Warn")):  # the last one is out of order
        send_datadog(datadog, transition, STARTED_AT + timedelta(minutes=minutes))
    incident, alert = Incident.objects.get(), Alert.objects.in_state("changed").get()
    assert (incident.severity, incident.externally_visible, alert.labels["transition"]) == ("P0", True, "triggered")
    assert incident.events.filter(kind="alert.changed").count() == 1
    lifecycle.change_severity(incident, by=commander, severity="P2")
    send_datadog(datadog, "Re-Triggered", timezone.now())
    assert Incident.objects.get().severity == "P2", "a repeat does not undo the commander's decision"


def test_sentry_warning_that_turns_critical_raises_severity(environment: Any) -> None:
    sentry = connect(environment, "sentry")
    create_rule(environment, sentry, "P3", severity="warning")
    create_rule(environment, sentry, "P1", severity="critical")
    for action in ("warning", "critical"):
        metric_alert = {"id": "5", "date_started": STARTED_AT.isoformat()}
        ingestion.handle_webhook(
            None, connection=sentry, payload={"action": action, "data": {"metric_alert": metric_alert}}
        )
    assert Incident.objects.get().severity == "P1"


def test_new_alert_pages_although_an_older_incident_is_open(source: Connection, pager: None) -> None:
    notify(source, "Search is slow")
    assert list_pages() == ["Search is slow"]
    notify(source, "Search is slow", until=timezone.now())
    for _ in range(2):
        notify(source, "Payments are down")
        assert list_pages() == ["Search is slow", "Payments are down"]
    assert Incident.objects.count() == 1


def test_growing_group_shares_one_deferred_page(source: Connection, pager: None) -> None:
    for count in (10, 20, 30):
        send(source, make_alerts(count))
        assert list_pages() == ["Pod is crash looping"]
    skip_page_interval()
    assert list_pages() == ["Pod is crash looping", "Pod is crash looping (and 19 more)"]
    assert not Alert.objects.exclude(page_due_at=None).exists()


@pytest.mark.parametrize(("keeps_firing", "page_count"), [(False, 1), (True, 2)])
def test_flapping_alert_pages_once_per_interval(
    source: Connection, pager: None, keeps_firing: bool, page_count: int
) -> None:
    for cycle in range(4):
        since = STARTED_AT + timedelta(minutes=2 * cycle)
        notify(source, "Errors", since=since)
        if cycle < 3 or not keeps_firing:
            notify(source, "Errors", since=since, until=since + timedelta(minutes=1))
        assert len(list_pages()) == 1
    skip_page_interval()
    assert (len(list_pages()), Alert.objects.count()) == (page_count, 4)


def test_distinct_alerts_are_rate_limited_unless_more_severe(environment: Any, source: Connection, pager: None) -> None:
    create_rule(environment, source, "P0", severity="page")
    for number in range(8):
        notify(source, f"Alert {number}")
    assert len(list_pages()) == alert_incidents.MAX_PAGES_PER_INTERVAL
    notify(source, "Outage", severity="page")
    notify(source, "Data loss", severity="page")
    assert len(list_pages()) == alert_incidents.MAX_PAGES_PER_INTERVAL + 2
    skip_page_interval()
    assert list_pages()[-1] == "Alert 5 (and 2 more)"


def test_resolving_asks_first_and_a_repeat_reopens_and_pages(
    source: Connection, pager: None, commander: Any, browser_for: Any, api_client_for: Any
) -> None:
    notify(source, "Checkout fails")
    list_pages()
    incident = Incident.objects.get()
    page = browser_for(commander).post(reverse("incidents:resolve", args=[incident.pk]))
    assert (page.status_code, "Checkout fails" in page.content.decode()) == (409, True)
    api, path = api_client_for(commander), f"/incidents/{incident.pk}/resolution"
    response = api.post(path, {})
    assert (response.status_code, response.json()["code"]) == (409, "alert_firing")
    assert api.post(path, {"anyway": True}).status_code == 201
    notify(source, "Checkout fails")
    assert Incident.objects.active().get() == incident
    assert list_pages() == ["Checkout fails"] * 2
    notify(source, "Checkout fails", until=timezone.now())
    assert api.post(path, {}).status_code == 201


@pytest.mark.parametrize("change", ["closed", "moved", "other environment archived"])
def test_repeat_declares_a_new_incident_if_the_old_one_cannot_reopen(
    environment: Any, source: Connection, commander: Any, change: str
) -> None:
    notify(source, "Errors")
    incident, other = Incident.objects.get(), EnvironmentFactory(service=environment.service, name="europe")
    if change == "moved":
        scope_changes.move(incident, other, by=commander)
        notify(source, "Errors")
        assert Incident.objects.count() == 1, "the alert follows its open incident"
    elif change != "closed":
        scope.add_environments(incident, [other], by=commander)
    lifecycle.resolve(incident, by=commander, anyway=True)
    if change == "closed":
        lifecycle.close(incident, by=commander, reason="Done")
    elif change != "moved":
        archiving.archive_environment(other, by=SYSTEM)
    notify(source, "Errors")
    successor = Incident.objects.active().get()
    assert (successor != incident, successor.environment, Alert.objects.get().incident) == (
        True,
        environment,
        successor,
    )
    assert successor.started_at > incident.declared_at


def test_repeat_reopens_the_survivor_of_a_merge(environment: Any, source: Connection, commander: Any) -> None:
    notify(source, "Errors")
    duplicate = Incident.objects.get()
    survivor = IncidentFactory(environment=EnvironmentFactory(service=environment.service, name="europe"))
    merging.merge(duplicate, survivor, by=commander)
    lifecycle.resolve(survivor, by=commander, anyway=True)
    notify(source, "Errors")
    assert Incident.objects.active().get() == survivor


@pytest.mark.parametrize("slug", ["datadog", "pagerduty", "sentry issue"])
def test_only_a_newer_event_reopens_an_incident(environment: Any, commander: Any, slug: str) -> None:
    source = connect(environment, slug.partition(" ")[0])
    create_rule(environment, source)
    receive_alert(source, slug, fires=True, minutes_ago=10)
    lifecycle.resolve(Incident.objects.get(), by=commander, anyway=True)
    receive_alert(source, slug, fires=True, minutes_ago=5)
    assert not Incident.objects.active().exists()
    receive_alert(source, slug, fires=True, minutes_ago=-1)
    assert Incident.objects.get().resolved_at is None


def test_redelivered_event_changes_nothing(environment: Any, commander: Any) -> None:
    datadog = connect(environment, "datadog")
    create_rule(environment, datadog)
    send_datadog(datadog, "Triggered", STARTED_AT)
    lifecycle.resolve(Incident.objects.get(), by=commander, anyway=True)
    event_count = Event.objects.count()
    send_datadog(datadog, "Triggered", STARTED_AT)
    assert Event.objects.count() == event_count


def test_alert_that_resumes_with_its_original_start_time_fires_again(source: Connection) -> None:
    notify(source, "Errors")
    notify(source, "Errors", until=timezone.now())
    notify(source, "Errors")
    assert not Alert.objects.firing().exists(), "a delayed delivery"
    Alert.objects.update(changed_at=F("changed_at") - ingestion.MAX_DELIVERY_DELAY)
    notify(source, "Errors")
    assert Alert.objects.firing().get().incident == Incident.objects.get()


def wait_for_resumption() -> int:
    """Let the delay pass, and return how many alerts fired again."""
    assert resumption.resume_alerts() == 0
    delay = ingestion.RESUMPTION_DELAY
    Alert.objects.update(changed_at=F("changed_at") - delay, resumes_at=F("resumes_at") - delay)
    return resumption.resume_alerts()


@pytest.mark.parametrize("is_outdated_copy", [True, False])
def test_firing_just_after_a_resolution_pages_unless_another_resolution_follows(
    source: Connection, pager: Any, commander: Any, is_outdated_copy: bool
) -> None:
    ended_at = timezone.now()
    notify(source, "Errors")
    assert len(list_pages()) == 1
    notify(source, "Errors", until=ended_at)
    lifecycle.resolve(Incident.objects.get(), by=commander)
    Alert.objects.update(changed_at=F("changed_at") - timedelta(seconds=61))  # the fifth replica's delay
    notify(source, "Errors")
    if is_outdated_copy:
        notify(source, "Errors", until=ended_at - timedelta(milliseconds=3))
    assert (Incident.objects.active().count(), len(list_pages())) == (0, 1)

    resumed_count = 0 if is_outdated_copy else 1
    assert wait_for_resumption() == resumed_count
    assert (Incident.objects.active().count(), len(list_pages())) == (resumed_count, 1 + resumed_count)
    assert not Alert.objects.exclude(resumes_at=None).exists()


def test_deferred_firing_is_dropped_once_the_alert_has_fired_again_and_ended(source: Connection) -> None:
    notify(source, "Errors")
    notify(source, "Errors", until=timezone.now())
    notify(source, "Errors")
    notify(source, "Errors", since=timezone.now())
    notify(source, "Errors", until=timezone.now())
    assert wait_for_resumption() == 0
    assert [alert.state for alert in Alert.objects.all()] == ["resolved", "resolved"]


def test_source_without_timestamps_can_fire_again(source: Connection) -> None:
    for fires in (True, False, True, False, True):
        ingestion.ingest_alerts(source, build_alert("key", "Down", fires=fires, labels=[("severity", "critical")]))
    assert [alert.state for alert in Alert.objects.all()] == ["resolved", "resolved", "firing"]


def test_alert_in_a_hidden_environment_is_not_named(environment: Any, source: Connection, commander: Any) -> None:
    incident = IncidentFactory(environment=EnvironmentFactory(service=environment.service, name="europe"))
    scope.add_environments(incident, [environment], by=commander)
    notify(source, "Secret")
    visibility = Visibility(environments=frozenset({incident.environment_id}))
    warning = describe_firing_alerts(incident, visibility)
    assert warning
    assert "Secret" not in warning
    assert not filter_events(Event.objects.filter(kind="alert.told"), visibility).exists()


@pytest.mark.parametrize("end", ["ends_at", "cancelled_at"])
def test_maintenance_suppresses_its_components_until_it_ends(environment: Any, source: Connection, end: str) -> None:
    organisation, other = environment.organisation, EnvironmentFactory(service=environment.service, name="europe")
    create_rule(other, source, severity="critical", region="eu")
    maintenance = Maintenance.objects.create(
        organisation=organisation, title="Upgrade", starts_at=STARTED_AT, ends_at=timezone.now() + timedelta(hours=1)
    )
    component = Component.objects.create(organisation=organisation, environment=environment, name="Shop")
    maintenance.components.create(organisation=organisation, component=component)
    for name in ("Restarting", "Down", "Down"):
        notify(source, name)
    notify(source, "Restarting", until=timezone.now())
    notify(source, "Unrelated", region="eu")
    assert ingestion.release_suppressed() == 0
    assert Incident.objects.get().environment == other
    assert Alert.objects.filter(outcome="maintenance", suppressed_by="Upgrade").count() == 2
    assert Event.objects.filter(kind="alert.suppressed").count() == 2

    Maintenance.objects.update(**{end: STARTED_AT + timedelta(hours=1)})
    assert [ingestion.release_suppressed(), ingestion.release_suppressed()] == [1, 0]
    incident = Incident.objects.get(environment=environment)
    assert (incident.title, incident.alerts.count()) == ("Down", 1)
    assert incident.started_at > STARTED_AT + timedelta(hours=1)


@pytest.mark.parametrize(("name", "state_reason", "rule_labels"), [
    ("DatasourceNoData", "NoData", {"alertname": "DatasourceNoData"}),
    ("DatasourceError", "", {"monitoring_failure": "query_error"}),
    ("HighErrorRate", "NoData", {"monitoring_failure": "no_data"}),
])  # fmt: skip
def test_grafana_monitoring_failure_declares_only_if_a_rule_names_it(
    environment: Any, name: str, state_reason: str, rule_labels: dict[str, str]
) -> None:
    grafana = connect(environment, "grafana")
    create_rule(environment, grafana, "P0", severity="critical")
    (alert,) = make_alerts(1, alertname=name)
    alert["annotations"]["grafana_state_reason"] = state_reason
    send(grafana, [alert])
    assert (Alert.objects.get().outcome, Incident.objects.count()) == ("monitoring_failure", 0)
    create_rule(environment, None, "P3", **rule_labels)
    send(grafana, [alert])
    incident = Incident.objects.get()
    assert (incident.severity, incident.title.startswith("Monitoring failure")) == ("P3", True)


def test_datadog_monitor_declares_once_it_has_data_again(environment: Any) -> None:
    datadog = connect(environment, "datadog")
    create_rule(environment, datadog)
    send_datadog(datadog, "Re-No Data", STARTED_AT)
    assert Alert.objects.get().outcome == "monitoring_failure"
    send_datadog(datadog, "Triggered", timezone.now())
    assert Incident.objects.get().title == "Errors"


def test_removed_connection_does_not_block_resolving(environment: Any, commander: Any) -> None:
    alert = create_firing_alert(IncidentFactory(environment=environment))
    Connection.objects.filter(pk=alert.connection_id).update(removed_at=timezone.now())
    assert lifecycle.resolve(Incident.objects.get(), by=commander).resolved_at


def test_retention(source: Connection, commander: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    send(source, make_alerts(3) + make_alerts(4, start=3, severity="info"))
    monkeypatch.setattr(alert_storage, "MAX_ALERTS_WITHOUT_INCIDENT", 2)
    retention.delete_expired()
    assert Alert.objects.count() == 5
    long_ago = timezone.now() - timedelta(days=401)
    Alert.objects.update(last_received_at=long_ago)
    retention.delete_expired()
    assert Alert.objects.count() == 3, "an open incident keeps its alerts"
    lifecycle.resolve(Incident.objects.get(), by=commander, anyway=True)
    Incident.objects.update(started_at=long_ago, resolved_at=long_ago)
    retention.delete_expired()
    assert str(Alert.objects.get().pk) == Event.objects.get(kind="alert.told").subject_id


def send_cycle(source: Connection, cycle: str, transition: str, minute: int, **fields: object) -> None:
    date = str(int((STARTED_AT + timedelta(minutes=minute)).timestamp() * 1000))
    payload = {"transition": transition, "cycle": cycle, "date": date, "monitor": "12", "scope": "env:prod,host:a"}
    ingestion.handle_webhook(None, connection=source, payload=payload | fields)


@pytest.fixture
def datadog(environment: Any) -> Connection:
    connection = connect(environment, "datadog")
    create_rule(environment, connection, env="prod")
    return connection


def test_new_datadog_cycle_ends_the_previous_one_in_any_delivery_order(datadog: Connection) -> None:
    deliveries = [("old", "Triggered", 0), ("old", "Re-Triggered", 1), ("new", "Triggered", 2)]
    for monitor, order in enumerate(permutations(deliveries)):
        for cycle, transition, minute in order:
            send_cycle(datadog, f"{cycle}-{monitor}", transition, minute, monitor=monitor)
        assert [alert.key for alert in Alert.objects.firing()] == [f"new-{monitor}"], order
        send_cycle(datadog, f"new-{monitor}", "Recovered", 3, monitor=monitor)
    assert not Alert.objects.firing().exists()


def test_late_datadog_recovery_ends_only_its_own_cycle(datadog: Connection) -> None:
    send_cycle(datadog, "old", "Triggered", 0)
    send_cycle(datadog, "new", "Triggered", 2, scope="host:a, env:prod")
    assert Alert.objects.firing().get().key == "new"
    send_cycle(datadog, "old", "Recovered", 1)
    assert Alert.objects.firing().get().key == "new"


@pytest.mark.parametrize(
    ("first", "second"),
    [
        ({}, {"monitor": "13"}),
        ({}, {"scope": "env:prod,host:b"}),
        ({}, {"date": None}),
        ({"monitor": None}, {"monitor": None}),  # the payload template of 0.6.0
        ({"scope": None}, {"scope": None}),
    ],
)
def test_datadog_cycle_does_not_end_a_possibly_unrelated_one(datadog: Connection, first: Any, second: Any) -> None:
    send_cycle(datadog, "old", "Triggered", 0, **first)
    send_cycle(datadog, "new", "Triggered", 2, **second)
    assert Alert.objects.firing().count() == 2
