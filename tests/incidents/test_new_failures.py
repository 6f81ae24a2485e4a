"""An open incident can hold several failures. Each new one returns it to Investigating, once."""

from datetime import timedelta

import pytest
from django.db import transaction
from django.utils import timezone

from apps.deployments.models import Deployment, Environment
from apps.incidents import lifecycle
from apps.incidents.causes import get_failure_start_before
from apps.incidents.events import FAILURE_DETECTED
from apps.incidents.impact import (
    RECOVERING,
    ImpactChange,
    add_environments,
    get_new_failure,
    get_overall_health,
    get_recovery,
    list_affected_environments,
    list_statuses,
    mark_affected_again,
    new_failures,
    set_impacts,
)
from apps.incidents.impact.recovery import record_recoveries
from apps.incidents.models import Incident
from apps.releases.identity.linking import link_deployment
from apps.releases.tracking.live_release import set_live
from apps.rollbacks.models import Rollback
from apps.status_pages.status_labels import PHASES
from apps.status_pages.updates.milestones import list_milestones
from apps.status_pages.updates.run_status import describe_phase
from apps.timeline.audit_log import SYSTEM, record_event
from tests.deployments.factories import EnvironmentFactory
from tests.health.support.evidence import deploy, fail_verification, record_rounds, record_smoke_test, seconds_ago
from tests.incidents.factories import IncidentFactory
from tests.incidents.support.recoveries import get_row, store_recovery
from tests.incidents.support.suspects import list_suspects
from tests.metrics.history_builder import HistoryBuilder
from tests.support.conditions import record_stored_facts


@pytest.fixture
def incident(environment):
    """v2 failed, and a rollback restored v1.1 ten minutes ago. It has not been checked yet."""
    history = HistoryBuilder(environment)
    history.target = deploy(environment, "v1.1", ago=3600)
    deploy(environment, "v2", ago=1000)
    record_rounds(environment, "xxx", ago=900)
    incident = IncidentFactory(environment=environment, started_at=seconds_ago(1000))
    Incident.objects.update(declared_at=seconds_ago(900))
    incident.refresh_from_db()
    get_row(incident).set_recovery(seconds_ago(900), None, has_breach=True)
    history.rollback(incident, decided=4, took=1)
    set_live(environment, history.target, since=seconds_ago(600), source="run", verifies=False)
    return lifecycle.monitor_fix(incident)


def observe(incident):
    record_recoveries()
    return Incident.objects.with_related().get(pk=incident.pk)


def recover(incident):
    record_rounds(incident.environment, "........", ago=400)
    incident.refresh_from_db()
    store_recovery(incident, seconds_ago(400), affected_at=seconds_ago(900))


def get_start(incident):
    failure = get_new_failure(incident, incident.environment_id)
    return failure and failure.started_at


def test_faulty_configuration_is_a_new_failure_although_the_pin_follows_it(environment, incident):
    recover(incident)
    changed = deploy(environment, "v1.1-b", ago=100)
    Deployment.objects.filter(pk=changed.pk).update(is_configuration_change=True)
    run_id, since = Rollback.objects.get().pk, seconds_ago(600)
    environment.pins.create(organisation=environment.organisation, deployment=changed, rollback_id=run_id, since=since)
    fail_verification(environment)

    incident = observe(incident)

    assert get_start(incident) == environment.live_since
    assert list_suspects(incident)[0].deployment == changed


@pytest.mark.parametrize(("flags", "is_new_failure"), [(["search", "checkout"], True), (["search"], False)])
def test_pinned_redeployment_is_a_new_failure_only_if_it_adds_a_flag(environment, incident, flags, is_new_failure):
    restored, again = Deployment.objects.get(version="v1.1"), deploy(environment, "v1.1-b", ago=100)
    link_deployment(restored)
    Deployment.objects.filter(pk=restored.pk).update(flags=["search"])
    Deployment.objects.filter(pk=again.pk).update(flags=flags, release=restored.release_id)
    run_id, since = Rollback.objects.get().pk, seconds_ago(600)
    environment.pins.create(organisation=environment.organisation, deployment=again, rollback_id=run_id, since=since)
    fail_verification(environment)

    incident = observe(incident)

    assert (get_start(incident) == environment.live_since) is is_new_failure
    assert (list_suspects(incident)[0].deployment == again) is is_new_failure


def test_outage_after_a_recovery_is_investigated_until_the_next_fix(environment, incident):
    recover(incident)
    rounds = record_rounds(environment, "..xxx")
    incident = observe(incident)
    assert (incident.state, get_start(incident)) == ("investigating", rounds[2].at)
    assert describe_phase(incident) == PHASES["investigating"]
    assert [milestone.name for milestone in list_milestones(incident)][-2:] == ["monitoring", "investigating"]
    assert not incident.events.filter(kind="incident.identified").exists()

    lifecycle.start_monitoring(lifecycle.start_recovery(incident))
    assert observe(incident).state == "monitoring"  # although the same failure continues
    assert incident.events.filter(kind="incident.failure_detected").count() == 1


@pytest.mark.parametrize(
    ("pattern", "state"), [("x" * 60, "monitoring"), ("." * 55 + "xxx", "investigating")], ids=["same", "new"]
)
def test_failing_checks_without_a_stored_recovery_are_new_only_if_they_had_passed(
    environment, incident, pattern, state
):
    record_rounds(environment, pattern)
    incident = observe(incident)
    assert (incident.state, get_start(incident) is None) == (state, state == "monitoring")


def test_target_that_fails_like_the_replaced_release_is_the_same_failure(environment, incident):
    record_rounds(environment, "...")
    fail_verification(environment)
    record_smoke_test(environment, "failed", baseline_version="v0")
    mark_affected_again(incident, environment, by=SYSTEM)
    incident = observe(incident)
    assert (incident.state, get_start(incident), get_recovery(incident).recovered_at) == ("monitoring", None, None)


@pytest.mark.parametrize("has_recovered", [True, False])
@pytest.mark.parametrize("symptom", ["verification", "smoke test", "trigger"])
def test_later_release_that_fails_starts_a_new_failure(environment, incident, symptom, has_recovered):
    if has_recovered:
        recover(incident)
    deploy(environment, "v3", ago=100)
    record_rounds(environment, "........")
    if symptom == "verification":
        fail_verification(environment)
    elif symptom == "smoke test":
        record_smoke_test(environment, "failed")
    else:
        mark_affected_again(incident, environment, by=SYSTEM)
    observe(incident)
    incident = observe(incident)
    assert (incident.state, get_start(incident)) == ("investigating", environment.live_since)
    assert incident.events.filter(kind="incident.failure_detected").count() == 1
    if symptom != "trigger":  # no monitor measures it here
        assert get_recovery(incident).recovered_at is None


def test_stuck_rollout_is_a_new_failure_but_the_serving_release_stays_recovered(environment, incident):
    recover(incident)
    stuck = Deployment.objects.get(version="v2")
    Deployment.objects.filter(pk=stuck.pk).update(deployed_at=timezone.now())
    Environment.objects.filter(pk=environment.pk).update(desired=stuck, stuck_reason="The image cannot be pulled.")
    record_stored_facts()
    observe(incident)
    incident = observe(incident)
    assert incident.state == "investigating"
    assert [status.state for status in list_statuses(incident)] == [RECOVERING]
    assert incident.events.filter(kind="incident.failure_detected").count() == 1


@pytest.mark.parametrize("has_second_environment", [False, True])
def test_downtime_of_a_deployment_is_no_failure(environment, incident, has_second_environment):
    if has_second_environment:
        add_environments(incident, [EnvironmentFactory(service=environment.service, name="eu")], by=SYSTEM)
    recover(incident)
    deploy(environment, "v3", ago=30)
    record_rounds(environment, "xxx", status=502)
    incident = observe(incident)
    health = get_overall_health(incident)
    assert (health.is_down_for_deployment, health.is_failing, health.is_healthy) == (True, False, False)
    assert (incident.state, get_start(incident)) == ("monitoring", None)


def test_relapse_in_one_environment_leaves_the_other_mitigated(environment, incident):
    other = EnvironmentFactory(service=environment.service, name="eu")
    add_environments(incident, [other], by=SYSTEM)
    run = Rollback.objects.get()
    run.pk, run.number, run.environment, run._state.adding = None, run.number + 1, other, True
    run.target = deploy(other, "v1.1", ago=600)
    run.save()
    recover(incident)
    record_rounds(environment, "..xxx")
    incident = observe(incident)
    assert incident.state == "investigating"
    assert [status.is_mitigated for status in list_statuses(incident)] == [False, True]


@pytest.mark.parametrize(("deployed_ago", "state"), [(0, "investigating"), (100, "identified")])
def test_cause_stays_identified_only_if_found_under_the_failing_release(environment, incident, deployed_ago, state):
    lifecycle.identify(incident, by=SYSTEM)
    deploy(environment, "v3", ago=deployed_ago)
    fail_verification(environment)
    assert observe(incident).state == state


def test_withdrawing_a_recovery_mark_is_a_relapse(environment, incident):
    set_impacts(incident, [ImpactChange(environment, recovered=True)], by=SYSTEM)
    assert set_impacts(incident, [ImpactChange(environment, recovered=False)], by=SYSTEM).state == "investigating"


def test_resolved_incident_gets_no_new_failure(environment, incident):
    record_rounds(environment, "x" * 60)
    lifecycle.resolve(incident, by=SYSTEM, anyway=True)
    deploy(environment, "v3", ago=0)
    fail_verification(environment)
    incident = observe(incident)
    assert (incident.state, get_start(incident)) == ("resolved", None)


def test_each_run_gets_the_start_of_the_failure_that_it_responded_to(environment, incident, django_assert_num_queries):
    measured_at, reported_at, latest_at = seconds_ago(500), seconds_ago(300), seconds_ago(100)
    for started_at in (seconds_ago(950), measured_at):  # a user's report has no row
        ended_at = started_at + timedelta(seconds=100)
        environment.failures.create(
            organisation=environment.organisation, started_at=started_at, last_seen_at=ended_at, ended_at=ended_at
        )
    with transaction.atomic():
        for at in (measured_at + timedelta(seconds=20), reported_at):
            record_event(FAILURE_DETECTED, environment, by=SYSTEM, incident=incident, occurred_at=at, environment="")
        new_failures.record(list_affected_environments(incident)[0], latest_at)
    incident.refresh_from_db()

    starts = [get_failure_start_before(incident, environment.pk, seconds_ago(ago)) for ago in (800, 490, 450, 250)]
    assert starts == [incident.started_at, measured_at, measured_at, reported_at]
    with django_assert_num_queries(0):
        assert get_failure_start_before(incident, environment.pk, seconds_ago(50)) == latest_at
