"""Which incident a signal joins, and the merge that is suggested when it declares its own."""

from __future__ import annotations

from datetime import datetime, timedelta

import pytest
from django.db.models import F
from django.urls import reverse
from django.utils import timezone

from apps.deployments.models import Environment
from apps.detection.alarms.detections import record_detection
from apps.detection.alerts.ingestion import ingest_alerts
from apps.detection.models import Alert, IncidentDetection
from apps.incidents import lifecycle
from apps.incidents.impact import impact_history, scope
from apps.incidents.lifecycle import corrections, merging
from apps.incidents.models import Incident
from apps.status_pages.updates.lifecycle import post_update
from apps.timeline.audit_log import SYSTEM
from rollback_portal.sdk.alerts import Alert as AlertEvent
from tests.accounts.factories import PersonFactory
from tests.detection.support.alert_state import notify
from tests.detection.support.alerts import create_rule, environment, source
from tests.detection.support.large_alert_groups import make_alerts, send
from tests.incidents.factories import IncidentFactory, create_production_environment
from tests.incidents.stage import api_client_for, browser_for
from tests.incidents.support.scope import create_member

__all__ = ["api_client_for", "browser_for", "environment", "source"]
HOUR = timedelta(hours=1)


@pytest.fixture
def commander(environment):
    return PersonFactory(organisation=environment.organisation, roles=["incident-commander"])


def advance_time(duration):
    """Move all incidents and alerts into the past."""
    incident_fields = ("started_at", "declared_at", "impact_changed_at")
    Incident.objects.unmerged().update(**{name: F(name) - duration for name in incident_fields})
    alert_fields = ("began_at", "ended_at", "reported_at", "observed_at", "paged_at", "received_at", "last_received_at")
    Alert.objects.update(**{name: F(name) - duration for name in alert_fields})
    for incident in Incident.objects.unmerged().exclude(impact_history=[]):
        for period in incident.impact_history:
            for name in ("since", "until"):
                period[name] = (datetime.fromisoformat(period[name]) - duration).isoformat()
        incident.save(update_fields=["impact_history"])


def send_event(source, *, key="down", fires=True, began_at=None, **labels):
    """Deliver an event from a source that dates each notification, and return the stored alert."""
    labels = {"severity": "critical", **labels}
    event = AlertEvent(key, "Down", fires, labels, began_at=began_at, at=timezone.now())
    (alert,) = ingest_alerts(source, [event])
    return Alert.objects.get(pk=alert.pk)


@pytest.mark.parametrize("kind", ["alert", "trigger"])
@pytest.mark.parametrize(
    ("severity", "age_minutes", "joins"),
    [("P1", 2, True), ("P2", 2, True), ("P3", 2, False), ("P1", 120, False), ("P0", 120, True), ("P0", 6000, False)],
)
def test_p1_signal_joins_only_a_plausible_incident(environment, source, kind, severity, age_minutes, joins):
    incident = IncidentFactory(environment=environment, severity=severity)
    advance_time(timedelta(minutes=age_minutes))
    if kind == "alert":
        notify(source, "Payments are down", since=timezone.now())
        assert Alert.objects.get().paged_at
    else:
        record_detection(environment, title="Payments are down", description="5xx", severity="P1")
    assert IncidentDetection.objects.get().incident.title == (incident.title if joins else "Payments are down")


def test_storm_stays_one_incident_but_a_later_problem_gets_its_own(source):
    for number in range(4):
        notify(source, f"Alert {number}", since=timezone.now())
        advance_time(HOUR / 3)
    storm = Incident.objects.get()
    advance_time(2 * HOUR)
    notify(source, "Unrelated", since=timezone.now())
    notify(source, "Alert 0", since=timezone.now(), pod="another")
    assert storm.alerts.count() == 5
    assert Incident.objects.exclude(pk=storm.pk).get().title == "Unrelated"


def test_alert_joins_a_rollback_in_progress(environment, source):
    incident = lifecycle.start_recovery(IncidentFactory(environment=environment))
    advance_time(9 * HOUR)
    notify(source, "Restarting", since=timezone.now())
    assert Alert.objects.get().incident == incident


@pytest.mark.core
def test_warning_that_turns_critical_leaves_a_users_minor_incident(environment, source):
    create_rule(environment, source, "P3", severity="warning")
    typo = IncidentFactory(environment=environment, severity="P3")
    (alert,) = make_alerts(1, severity="warning")
    send(source, [alert])
    assert Alert.objects.get().incident == typo
    alert["labels"]["severity"] = "critical"
    send(source, [alert])
    typo.refresh_from_db()
    assert (typo.severity, Alert.objects.get().incident.severity) == ("P3", "P1")


@pytest.mark.parametrize("is_resolution_lost", [True, False])
def test_separate_firings_are_separate_outages_even_after_a_merge(source, commander, is_resolution_lost):
    started_at = timezone.now() - HOUR
    notify(source, "Down", since=started_at)
    if not is_resolution_lost:
        notify(source, "Down", since=started_at, until=timezone.now())
    advance_time(3 * HOUR)
    restarted_at = timezone.now()
    for _ in range(2):
        notify(source, "Down", since=restarted_at)
    first, second = Alert.objects.all()
    assert second.paged_at
    survivor = merging.merge(second.incident, first.incident, by=commander)
    periods = [(period.since, period.until) for period in impact_history.list_periods(survivor)]
    assert periods == [(first.began_at, first.ended_at), (restarted_at, None)]


def test_one_restart_in_a_group_that_keeps_firing_is_the_same_outage(source):
    alerts = make_alerts(2)
    for alert in alerts:
        alert["startsAt"] = (timezone.now() - 3 * HOUR).isoformat()
    send(source, alerts)
    Alert.objects.update(last_received_at=timezone.now() - 2 * HOUR)
    alerts[0]["startsAt"] = timezone.now().isoformat()
    send(source, alerts)
    assert Incident.objects.count() == 1


def test_met_trigger_follows_a_merge_without_raising_another_detection(environment, source, commander):
    create_rule(environment, source, "P3", severity="warning")
    notify(source, "Slow", severity="warning")
    survivor = Incident.objects.get()
    duplicate = record_detection(environment, title="Down", description="5xx", severity="P1")
    detections = set(IncidentDetection.objects.values_list("pk", "severity", "raised_at"))
    merging.merge(duplicate, survivor, by=commander)
    advance_time(3 * HOUR)
    assert record_detection(environment, title="Down", description="5xx", severity="P1") == survivor
    notify(source, "Slow", since=timezone.now(), pod="another")
    assert set(IncidentDetection.objects.values_list("pk", "severity", "raised_at")) == detections
    assert Alert.objects.latest("received_at").page_due_at


def test_both_incidents_suggest_the_merge(environment, source, commander, api_client_for, browser_for):
    typo = IncidentFactory(environment=environment, severity="P3")
    notify(source, "Payments are down")
    outage = Alert.objects.get().incident
    api, browser = api_client_for(commander), browser_for(commander)
    for incident, other in ((typo, outage), (outage, typo)):
        (suggestion,) = api.get(f"/incidents/{incident.pk}").json()["merge_suggestions"]
        assert suggestion["reference"] == other.reference
        preview_url = f"{reverse('incidents:merge', args=[typo.pk])}?into={outage.pk}"
        assert preview_url in browser.get(incident.get_absolute_url()).text
        assert browser.get(preview_url).context["preview"].survivor == outage


def test_hidden_incidents_and_environments_are_not_disclosed(environment, api_client_for):
    billing = create_production_environment(environment.organisation, slug="billing")
    hidden = IncidentFactory(environment=billing, detected=True)
    incident = IncidentFactory(environment=environment)
    scope.add_environments(hidden, [environment], by=SYSTEM)
    scope.add_environments(incident, [billing], by=SYSTEM)
    body = api_client_for(create_member(environment.service)).get(f"/incidents/{incident.pk}").json()
    assert body["merge_suggestions"] == []
    assert [period["environment_id"] for period in body["impact_periods"]] == [str(environment.pk)]


@pytest.mark.parametrize(
    ("case", "state"),
    [("open", "monitoring"), ("resolved", "monitoring"), ("reopened", "identified"), ("wider", "identified")],
)
def test_survivor_takes_the_progress_of_its_duplicate(environment, commander, case, state):
    survivor, duplicate = IncidentFactory.create_batch(2, environment=environment)
    lifecycle.start_monitoring(lifecycle.start_recovery(duplicate))
    if case == "resolved":
        lifecycle.resolve(duplicate, by=commander)
    elif case == "reopened":
        lifecycle.resolve(survivor, by=commander)
        lifecycle.reopen(survivor, by=commander, reason="It fails again")
    elif case == "wider":
        billing = create_production_environment(environment.organisation, slug="billing")
        scope.add_environments(survivor, [billing], by=commander)
    assert merging.merge(duplicate, survivor, by=commander).state == state


@pytest.mark.parametrize(
    ("timestamp", "hours", "is_separate", "pages"),
    [
        ("current", 1, False, False),
        ("current", 7, True, True),
        ("original", 72, False, False),
        ("missing", 4, False, False),
        ("missing", 24, False, True),
        ("missing", 72, True, True),
    ],
)
def test_trigger_event_after_silence(source, timestamp, hours, is_separate, pages):
    first = send_event(source)
    advance_time(hours * HOUR)
    first.refresh_from_db()
    timestamps = {"current": timezone.now(), "original": first.began_at, "missing": None}
    second = send_event(source, began_at=timestamps[timestamp])
    assert (second.incident != first.incident) == is_separate
    assert bool(second.page_due_at or second.paged_at > first.paged_at) == pages
    (period,) = impact_history.list_periods(first.incident)
    assert period.until == (first.last_received_at if is_separate else None)


def test_reminders_and_state_changes_continue_the_outage(source):
    for _ in range(4):
        send_event(source, began_at=timezone.now())
        advance_time(4 * HOUR)
    advance_time(9 * HOUR)
    send_event(source, began_at=timezone.now(), transition="warn")
    assert Alert.objects.get().ended_at is None


@pytest.mark.parametrize("keys", ["aaaaa", "abcde"])
def test_flapping_alert_pages_and_keeps_its_gaps_without_a_flood_of_incidents(source, keys):
    for key in keys:
        advance_time(HOUR)
        alert = send_event(source, key=key)
        assert alert.paged_at or alert.page_due_at
        send_event(source, key=key, fires=False)
    first, second = Incident.objects.order_by("number")
    assert [period.until is None for period in impact_history.list_periods(first)] == [False]
    assert [period.until is None for period in impact_history.list_periods(second)] == [False, False, False, True]


@pytest.mark.core
@pytest.mark.parametrize("change", ["published", "raised", "merged", "updated"])
def test_returning_alert_does_not_end_an_outage_that_responders_reported(environment, source, commander, change):
    incident = send_event(source).incident
    if change == "published":
        corrections.correct(incident, by=commander, externally_visible=True)
    elif change == "raised":
        lifecycle.change_severity(incident, by=commander, severity="P0")
    elif change == "merged":
        merging.merge(IncidentFactory(environment=environment), incident, by=commander)
    send_event(source, fires=False)
    advance_time(HOUR)
    if change == "updated":
        post_update(incident, by=commander, audience="internal", text="Payments still fail.")
    assert send_event(source).incident != incident
    assert [row.recovered_at for row in scope.list_affected_environments(incident)] == [None]


@pytest.mark.core
def test_returning_alert_ends_only_its_environment_even_if_another_is_archived(environment, source):
    incident = send_event(source).incident
    billing = create_production_environment(environment.organisation, slug="billing")
    scope.add_environments(incident, [billing], by=SYSTEM)
    Environment.objects.filter(pk=billing.pk).update(archived_at=timezone.now())
    advance_time(72 * HOUR)
    send_event(source)
    rows = scope.list_affected_environments(Incident.objects.get(pk=incident.pk))
    assert [row.recovered_at is None for row in rows] == [False, True]


def test_different_alert_joins_and_pages_just_after_the_first_resolved(source):
    started_at = timezone.now()
    notify(source, "Search is slow", since=started_at)
    notify(source, "Search is slow", since=started_at, until=timezone.now())
    notify(source, "Payments are down", since=timezone.now())
    assert Incident.objects.get().alerts.get(ended_at=None).page_due_at <= timezone.now()
