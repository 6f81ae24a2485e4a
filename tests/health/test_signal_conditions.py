"""When the conditions of releases, dependencies, alerts and reports open and end, and how an upgrade opens them."""

from datetime import timedelta

import pytest
from django.utils import timezone

from apps.deployments.models import Dependency, Environment
from apps.detection.alarms.user_reports import create_report
from apps.detection.failed_releases.failed_verifications import find_first_live_failure
from apps.detection.models import Alert
from apps.health.conditions import describe_condition, list_open_conditions
from apps.health.models import Condition
from apps.incidents import lifecycle
from apps.incidents.impact import ImpactChange, set_impacts
from apps.incidents.impact.scope_changes import move
from apps.incidents.lifecycle.merging import merge
from apps.providers.models import Connection
from apps.releases.dependencies import list_upstream_failures
from apps.releases.marking import mark_good
from apps.releases.tracking import HostReport, apply_host_report
from apps.releases.tracking.reverification import verify_again
from apps.timeline.audit_log import SYSTEM
from rollback_portal.sdk.capabilities.hosting import DependencyStatus, LiveRelease
from tests.accounts.factories import PersonFactory
from tests.detection.factories import create_firing_alert
from tests.detection.support.alerts import create_rule, receive_alert
from tests.health.support.evidence import deploy, fail_verification, record_rounds, record_smoke_test
from tests.incidents.factories import IncidentFactory, create_production_environment
from tests.providers.factories import ConnectionFactory
from tests.support.conditions import reopen_as_at_upgrade

pytestmark = pytest.mark.core


@pytest.fixture
def environment(db):
    environment = create_production_environment(public_url="https://shop.invalid")
    deploy(environment, "v1", ago=3600)
    return environment


@pytest.fixture
def engineer(environment):
    return PersonFactory(organisation=environment.organisation, roles=["on-call-engineer"])


def describe(environment, kind, **later):
    conditions = list_open_conditions([environment.pk], timezone.now() + timedelta(**later))[environment.pk]
    return [describe_condition(condition) for condition in conditions if condition.kind == kind]


def report_from_host(environment, **fields):
    live = LiveRelease("dpl_v1", "the test", **fields)
    return apply_host_report(environment, HostReport("Compose", timezone.now(), live=live))


def test_failed_verification_names_its_path_and_outlasts_another_attempt(environment):
    fail_verification(environment, ago=20, path="/feeds", failures=30)
    first = find_first_live_failure(Environment.objects.get())
    verify_again(environment.live, by=SYSTEM)
    assert describe(environment, "verification") == ["v1 failed verification, with 30% errors on `/feeds`."]
    fail_verification(environment)
    assert find_first_live_failure(Environment.objects.get()).event_id == first.event_id
    assert describe(environment, "verification", days=1) == []


@pytest.mark.parametrize("remedy", ["good mark", "replacement"])
def test_release_conditions_end_without_a_recovery(environment, remedy):
    fail_verification(environment, ago=20)
    record_smoke_test(environment, "failed", ago=20, baseline_version="v0")
    if remedy == "good mark":
        mark_good(environment.live, by=SYSTEM, reason="A load test caused it")
    else:
        deploy(environment, "v2", ago=0)
    assert [(row.is_open, row.has_recovered) for row in Condition.objects.all()] == [(False, False)] * 2


def test_resolution_dismisses_a_failed_verification_until_the_incident_is_reopened(environment):
    incident = IncidentFactory(environment=environment)
    fail_verification(environment, ago=20)
    lifecycle.resolve(incident, by=SYSTEM)
    assert describe(environment, "verification") == []
    assert find_first_live_failure(Environment.objects.get())  # the loop also weighs the incident's severity
    lifecycle.reopen(incident, by=SYSTEM, reason="It is back")
    assert describe(environment, "verification") == ["v1 failed verification."]


def test_rollout_and_data_store_follow_the_hosts_report(environment):
    failing = [DependencyStatus("db", "is stopped")]
    environment = report_from_host(environment, moving_to="v2", stuck_reason="It crashes.", dependencies=failing)
    assert describe(environment, "rollout") == ["The rollout of v2 stalled. It crashes."]
    assert describe(environment, "dependency") == ["The data store “db” is failing. It is stopped."]
    assert describe(environment, "dependency", minutes=3) == []
    report_from_host(environment, dependencies=[DependencyStatus("db", "")])
    assert [row.has_recovered for row in Condition.objects.all()] == [True, True]


def test_upstream_failures_take_the_same_queries_for_more_environments(environment, django_assert_max_num_queries):
    upstream = create_production_environment(environment.organisation, "billing")
    dependents = [create_production_environment(environment.organisation, f"app-{index}") for index in range(3)]
    for dependent in dependents:
        Dependency.objects.create(
            organisation=upstream.organisation, service=dependent.service, internal_service=upstream.service
        )
    IncidentFactory(environment=upstream)
    now = timezone.now()
    with django_assert_max_num_queries(3):
        failures = list_upstream_failures([environment, *dependents], now, now)
    assert failures[environment.pk] == []
    assert [row.description for row in failures[dependents[2].pk]] == ["An upstream service has an open incident."]


def test_alert_lasts_until_its_source_resolves_it(environment):
    source = ConnectionFactory(organisation=environment.organisation, provider="alertmanager", settings={})
    create_rule(environment, source)
    receive_alert(source, "alertmanager", fires=True, minutes_ago=2)
    assert len(describe(environment, "alert", days=2)) == 1
    assert describe(environment, "user_report") == []
    receive_alert(source, "alertmanager", fires=False, minutes_ago=1)
    assert Condition.objects.get().has_recovered


def test_alert_that_can_no_longer_be_resolved_lapses(environment):
    incident = IncidentFactory(environment=environment)
    create_firing_alert(incident)
    lifecycle.resolve(incident, by=SYSTEM, anyway=True)
    assert describe(environment, "alert") == ["Alert “Checkout fails” is firing."]
    assert describe(environment, "alert", days=2) == []
    Connection.objects.filter(pk=Alert.objects.get().connection_id).update(removed_at=timezone.now())
    assert describe(environment, "alert") == []


def test_reported_incident_outlasts_passing_checks_and_follows_its_assessment(environment, engineer):
    incident = IncidentFactory(environment=environment, by=engineer, severity="P2")
    record_rounds(environment, "." * 10)
    lifecycle.change_severity(incident, by=engineer, severity="P1")
    lifecycle.set_privacy_risk(incident, by=engineer, at_risk=True)
    expected = "INC-1 was reported as P1, with personal data or compliance at risk, and is still open."
    assert describe(environment, "user_report", days=30) == [expected]
    lifecycle.resolve(incident, by=engineer)
    assert describe(environment, "user_report") == []


def test_only_the_primary_environment_learns_of_an_incident(environment):
    other = create_production_environment(environment.organisation, "billing")
    incident = IncidentFactory(environment=environment)
    set_impacts(incident, [ImpactChange(other)], by=SYSTEM)
    assert describe(other, "user_report") == []
    move(incident, other, by=SYSTEM)
    assert (describe(environment, "user_report"), len(describe(other, "user_report"))) == ([], 1)


def test_report_survives_a_merge_into_a_detected_incident(environment, engineer):
    survivor = IncidentFactory(environment=environment, detected=True)
    merge(IncidentFactory(environment=environment), survivor, by=engineer)
    assert describe(environment, "user_report") == ["INC-1 was reported as P1, and is still open."]


def test_users_reports_are_counted_for_an_hour(environment, engineer):
    create_report(environment, by=engineer, text="Ada cannot sign in")
    create_report(environment, by=engineer, critical=True)
    assert describe(environment, "user_report") == ["Users reported 2 problems (1 critical)."]
    assert describe(environment, "user_report", hours=1) == []


def migrate():
    """Return the open conditions' identities and sentences, as the writers left them and as the upgrade opens them."""

    def summarise():
        rows = Condition.objects.filter(until=None)
        return {(row.kind, row.subject, row.live_period_id, describe_condition(row)) for row in rows}

    written = summarise()
    reopen_as_at_upgrade()
    return written, summarise()


def test_upgrade_opens_what_the_writers_would_have(environment):
    fail_verification(environment, ago=40)
    mark_good(environment.live, by=SYSTEM, reason="A load test caused it")
    fail_verification(environment)
    fail_verification(environment)
    record_smoke_test(environment, "failed", name="checkout", baseline_version="v0")
    create_firing_alert(IncidentFactory(environment=environment))
    report_from_host(environment, moving_to="v2", stuck_reason="It crashes.")
    written, migrated = migrate()
    assert {kind for kind, *_ in migrated} == {"verification", "smoke_test", "alert", "user_report", "rollout"}
    assert migrated == written


def test_upgrade_opens_nothing_that_was_cleared(environment):
    fail_verification(environment, ago=40)
    record_smoke_test(environment, "failed", name="login", ago=40)
    mark_good(environment.live, by=SYSTEM, reason="A load test caused it")
    record_smoke_test(environment, "failed", name="checkout")
    record_smoke_test(environment, "passed", name="checkout")
    lifecycle.resolve(IncidentFactory(environment=environment), by=SYSTEM)
    IncidentFactory(environment=environment, detected=True)
    assert migrate() == (set(), set())


def test_upgrade_keeps_the_outage_of_a_data_store(environment):
    at = timezone.now().isoformat()
    stores = [{"name": "db", "problem": "is stopped", "failed_at": at}, {"name": "cache", "problem": ""}]
    Environment.objects.update(host_report={"at": at, "dependencies": stores})
    migrate()
    assert describe(environment, "dependency") == ["The data store “db” is failing. It is stopped."]
