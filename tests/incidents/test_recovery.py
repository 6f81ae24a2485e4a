"""Recovery is stored when it is observed, so that nothing but a relapse or a correction changes the RTO result."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.urls import reverse
from django.utils import timezone

from apps.core.clock import frozen_at
from apps.deployments.models import Service
from apps.detection.models import Alert
from apps.health.conditions.store import end_condition
from apps.health.models import ConditionEnding, ProbeRound
from apps.health.samples import MAX_WINDOW
from apps.incidents import lifecycle
from apps.incidents.impact.recovery import get_recovery, list_unconfirmed_environments, record_recoveries
from apps.incidents.impact.scope_changes import ImpactChange, mark_affected_again, move, set_impacts
from apps.incidents.lifecycle import corrections, merging
from apps.incidents.models import Incident
from apps.postmortems.draft import build_initial_content
from apps.rollbacks.models import Rollback
from apps.rollbacks.progress.chart import build_chart
from apps.timeline.audit_log import SYSTEM
from tests.deployments.factories import EnvironmentFactory
from tests.health.support.evidence import deploy, report_worker
from tests.health.support.rounds import save_host_report, save_round
from tests.incidents.factories import IncidentFactory, record_probe_round
from tests.metrics.history_builder import HistoryBuilder
from tests.providers.factories import ConnectionFactory

MINUTE = timedelta(minutes=1)


@pytest.fixture
def incident(environment):
    return IncidentFactory(environment=environment, started_at=timezone.now() - 10 * MINUTE)


def probe(environment, *, failed_rounds=0):
    """Store a clean round or some failed ones, and run the periodic task."""
    record_probe_round(environment, failures=10 if failed_rounds else 0)
    for _ in range(failed_rounds - 1):
        save_round(environment, at=timezone.now(), requests=20, failures=10)
    record_recoveries()


def reload(incident):
    return Incident.objects.with_related().get(pk=incident.pk)


def recovered_at(incident):
    return get_recovery(reload(incident)).recovered_at


def recover(incident):
    probe(incident.environment, failed_rounds=2)
    assert recovered_at(incident) is None
    probe(incident.environment)
    assert recovered_at(incident)
    return recovered_at(incident)


def store_ended_alert(incident):
    Alert.objects.create(
        organisation=incident.organisation,
        connection=ConnectionFactory(organisation=incident.organisation),
        environment=incident.environment,
        incident=incident,
        ended_at=incident.started_at + MINUTE,
    )


@pytest.fixture
def finished_run(environment):
    history = HistoryBuilder(environment)
    incident = history.incident(timezone.now() - 30 * MINUTE, lasted=None)
    Incident.objects.update(state="monitoring")
    return history.rollback(incident, decided=1)


def test_run_without_a_measured_failure_needs_a_user_to_confirm_the_recovery(finished_run, ian, browser_for):
    incident, browser = finished_run.incident, browser_for(ian)
    probe(incident.environment)
    assert recovered_at(incident) is None
    assert not incident.events.filter(kind="incident.recovered").exists()
    assert list_unconfirmed_environments(reload(incident)) == [incident.environment]

    url = reverse("incidents:update_impact", args=[incident.pk, incident.environment_id])
    response = browser.post(url, {"impact": "recovered", "next": incident.get_absolute_url()})
    assert response.url == incident.get_absolute_url()
    assert recovered_at(incident)
    assert list_unconfirmed_environments(reload(incident)) == []


@pytest.mark.parametrize(("failed_rounds", "has_recovered"), [(1, False), (3, True)])
def test_failure_before_the_run_counts_without_a_stored_breach(environment, finished_run, failed_rounds, has_recovered):
    for index in reversed(range(failed_rounds)):
        at = finished_run.first_call_at - timedelta(seconds=10 * (index + 1))
        with frozen_at(at):
            save_round(environment, at=at, requests=1, failures=1)
    save_round(environment, at=timezone.now(), requests=20, failures=0)
    record_recoveries()
    assert bool(recovered_at(finished_run.incident)) is has_recovered


def test_silence_is_no_recovery_although_another_release_is_live(incident, environment):
    probe(environment, failed_rounds=2)
    ProbeRound.objects.all().delete()
    deploy(environment, "v2", ago=0)
    record_recoveries()
    assert recovered_at(incident) is None
    lifecycle.resolve(incident, by=SYSTEM, anyway=True)
    assert recovered_at(incident) is None


def test_removing_the_failing_check_needs_a_user_to_confirm_the_recovery(incident, environment):
    probe(environment, failed_rounds=2)
    lifecycle.monitor_fix(incident)
    end_condition(environment.conditions.get(kind="checks"), timezone.now() + MAX_WINDOW, ConditionEnding.REMOVED)
    probe(environment)
    assert recovered_at(incident) is None
    assert list_unconfirmed_environments(reload(incident)) == [environment]


def test_recovery_from_a_crash_is_dated_when_it_was_measured_and_not_when_it_was_confirmed(environment):
    deploy(environment, "v1", 900)
    incident = IncidentFactory(environment=environment, started_at=timezone.now() - 10 * MINUTE)
    report_worker(environment, is_crashing=True)
    record_recoveries()
    stable = {"worker": {"restarts": 3, "is_crashing": False}}
    report = {"at": timezone.now().isoformat(), "live": environment.live.reference, "processes": stable}
    save_host_report(environment, report)
    ended_at = environment.conditions.get(kind="process").until
    assert ended_at

    probe(environment)
    assert recovered_at(incident) == ended_at
    assert incident.events.get(kind="incident.recovered").occurred_at == ended_at


def test_recovery_time_outlives_its_condition(incident, ian):
    recovery_time = recover(incident)
    lifecycle.resolve(incident, by=ian)
    incident.environment.conditions.all().delete()
    record_recoveries()
    assert recovered_at(incident) == recovery_time


def test_later_run_single_failure_resolution_and_new_rto_change_nothing(incident, ian, api_client_for, browser_for):
    recover(incident)
    recovery = get_recovery(reload(incident))
    lifecycle.start_recovery(incident)
    probe(incident.environment, failed_rounds=1)
    probe(incident.environment)
    lifecycle.start_monitoring(incident)
    lifecycle.resolve(incident, by=ian)
    Service.objects.update(rto_minutes=1)

    assert get_recovery(reload(incident)) == recovery
    assert incident.events.filter(kind="incident.recovered").count() == 1
    assert api_client_for(ian).get(f"/incidents/{incident.pk}").json()["recovered_at"]
    assert 'Met <span class="muted">(' in browser_for(ian).get(incident.get_absolute_url()).text
    assert "within the RTO" in build_initial_content(reload(incident))["summary"]


def test_relapse_withdraws_the_recovery(incident, ian, browser_for):
    first_recovery = recover(incident)
    probe(incident.environment, failed_rounds=2)
    assert "</count-down> left" in browser_for(ian).get(incident.get_absolute_url()).text
    assert recover(incident) > first_recovery
    assert incident.events.filter(kind="incident.relapsed").count() == 1


def test_mark_counts_until_a_breach_contradicts_it(incident, ian):
    set_impacts(incident, [ImpactChange(incident.environment, recovered=True)], by=ian)
    assert recovered_at(incident)
    probe(incident.environment, failed_rounds=2)
    assert recovered_at(incident) is None


def test_without_evidence_the_end_time_is_the_recovery(incident, ian):
    probe(incident.environment)
    assert recovered_at(incident) is None
    ended_at = timezone.now() - 5 * MINUTE
    lifecycle.resolve(incident, by=ian, resolved_at=ended_at)
    assert recovered_at(incident) == ended_at
    corrections.correct(incident, by=ian, resolved_at=ended_at + MINUTE)
    assert recovered_at(incident) == ended_at + MINUTE


def test_resolving_during_a_breach_is_no_recovery(incident, ian, browser_for):
    probe(incident.environment, failed_rounds=2)
    resolved_at = lifecycle.resolve(incident, by=ian, anyway=True).resolved_at
    assert recovered_at(incident) is None
    assert "Resolved before recovery" in browser_for(ian).get(incident.get_absolute_url()).text
    assert "Resolved before recovery" in build_initial_content(reload(incident))["summary"]
    probe(incident.environment)
    later_recovery = recovered_at(incident)
    assert later_recovery > resolved_at
    probe(incident.environment, failed_rounds=2)
    assert recovered_at(incident) == later_recovery


def test_breach_from_before_the_incident_is_ignored(environment):
    probe(environment, failed_rounds=2)
    incident = IncidentFactory(environment=environment, started_at=timezone.now())
    record_recoveries()
    probe(environment)
    assert recovered_at(incident) is None


def test_alert_withdraws_the_recovery_until_it_ends(incident):
    deploy(incident.environment, "v1", ago=3600)
    first_recovery = recover(incident)
    mark_affected_again(incident, incident.environment, by=SYSTEM, is_alert=True)
    store_ended_alert(incident)
    Alert.objects.update(ended_at=None)
    probe(incident.environment)
    assert recovered_at(incident) is None
    Alert.objects.update(ended_at=timezone.now())
    probe(incident.environment)
    assert recovered_at(incident) > first_recovery


@pytest.mark.parametrize("is_marked", [True, False])
def test_fix_that_did_not_work_is_no_recovery(environment, finished_run, ian, is_marked):
    incident = finished_run.incident
    store_ended_alert(incident)
    probe(environment)
    assert recovered_at(incident)
    if is_marked:
        set_impacts(incident, [ImpactChange(environment, recovered=False)], by=ian)
    else:
        lifecycle.identify(incident, by=ian)
    probe(environment)
    assert recovered_at(incident) is None


def test_correcting_the_environments_of_a_resolved_incident_keeps_its_recovery(incident, ian):
    recovery_time = recover(incident)
    lifecycle.resolve(incident, by=ian)
    set_impacts(incident, [ImpactChange(EnvironmentFactory(service=incident.service, name="eu"))], by=ian)
    move(incident, EnvironmentFactory(service=incident.service, name="us"), by=ian)
    assert recovered_at(incident) == recovery_time


def test_reopening_withdraws_the_recovery_although_the_probe_passes(incident, ian):
    recover(incident)
    lifecycle.resolve(incident, by=ian)
    lifecycle.reopen(incident, by=ian, reason="Uploads still fail")
    probe(incident.environment)
    assert recovered_at(incident) is None


def test_incident_recovers_with_its_last_environment(incident, ian):
    other = EnvironmentFactory(service=incident.service, name="eu")
    first_recovery = recover(incident)
    set_impacts(incident, [ImpactChange(other)], by=ian)
    probe(other, failed_rounds=2)
    assert recovered_at(incident) is None
    probe(other)
    assert recovered_at(incident) > first_recovery


@pytest.mark.parametrize("recovered_is_survivor", [True, False])
@pytest.mark.parametrize("started_later", [True, False])
def test_merge_keeps_a_recovery_unless_the_other_incident_started_later(
    incident, ian, recovered_is_survivor, started_later
):
    recovery_time = recover(incident)
    other = IncidentFactory(environment=incident.environment, started_at=None if started_later else incident.started_at)
    duplicate, survivor = (other, incident) if recovered_is_survivor else (incident, other)
    merging.merge(duplicate, survivor, by=ian)
    assert recovered_at(survivor) == (None if started_later else recovery_time)


def test_healthy_probe_after_an_alert_and_a_run_is_the_recovery_and_markers_name_each_run(environment):
    history = HistoryBuilder(environment)
    incident = history.incident(timezone.now() - 30 * MINUTE, lasted=None)
    Incident.objects.update(state="monitoring")
    rollback = history.rollback(incident, decided=1)
    store_ended_alert(incident)
    record_recoveries()
    assert recovered_at(incident) is None
    probe(environment)
    assert recovered_at(incident) == ProbeRound.objects.get().at

    hotfix = history.rollback(incident, decided=10, operation="ship_build")
    assert {mark["label"]: mark["at"] for mark in build_chart(incident).marks if mark["dotted"]} == {
        f"{rollback.reference} rollback sent": rollback.first_call_at,
        f"{hotfix.reference} fix started": hotfix.first_call_at,
    }
    Rollback.objects.filter(pk=rollback.pk).update(approved_at=None, state="cancelled", first_call_at=None)
    external_labels = [mark["label"] for mark in build_chart(incident, external=True).marks]
    assert external_labels == ["Detected", "Fix approved", "Fix started", "Completed"]
