"""Current health, recovery and an incident's start read the same paths, periods and verdicts."""

import pytest
from django.utils import timezone

from apps.checks.first_checks import schedule_first_check
from apps.checks.models import Probe
from apps.core.clock import frozen_at
from apps.deployments.models import Deployment
from apps.detection.models import Alert
from apps.health.models import HOST_SOURCE, ReleaseObservation
from apps.health.onset import find_failure_start
from apps.health.paths import judge_paths
from apps.health.samples import add_baseline, exceeds_threshold, get_readings, get_totals_before
from apps.health.status import get_health
from apps.health.warning_kinds import WarningKind
from apps.incidents import lifecycle
from apps.incidents.impact.recovery import get_recovery, record_health
from apps.incidents.impact.scope_changes import ImpactChange, set_impacts
from apps.releases.marking import mark_good
from apps.rollbacks.proposals import select_incident
from apps.status_pages.models import Component
from apps.status_pages.status_page.components import list_component_statuses
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.health.states import get_health_state, get_state_or_warning
from tests.health.support.evidence import (
    deploy,
    fail_verification,
    record_rounds,
    record_smoke_test,
    report_worker,
    seconds_ago,
)
from tests.incidents.factories import IncidentFactory, create_production_environment
from tests.providers.factories import ConnectionFactory
from tests.support.conditions import record_stored_facts, store_alert

pytestmark = pytest.mark.core

DAY_SECONDS = 86_400


@pytest.fixture
def environment(db):
    environment = create_production_environment(public_url="https://shop.invalid")
    deploy(environment, "v1", ago=3600)
    return environment


@pytest.fixture
def incident(environment):
    return IncidentFactory(environment=environment, started_at=seconds_ago(1800))


def get_states(environment):
    """Return what the team sees, and what the status page shows."""
    (status,) = list_component_statuses([Component(environment=environment)], [], [], timezone.now())
    return get_state_or_warning(environment), status.state


def observe_recovery(incident):
    return get_recovery(record_health(incident)).recovered_at


@pytest.mark.parametrize(
    ("pattern", "path_state", "health_state"),
    [
        ("......", "passing", "in_order"),
        ("....xx", "failing", "broken"),
        ("xxxx..", "failing", "broken"),
        ("xxxx.......", "passing", "in_order"),
        ("x...x...x.......", "failing", "broken"),
        (".....x", "unknown", "in_order"),
    ],
)
def test_one_path_among_many_is_judged_alone(environment, pattern, path_state, health_state):
    environment.error_threshold_percent = 10
    record_rounds(environment, pattern, other_paths=19)
    assert judge_paths(environment, seconds_ago(300), timezone.now())["/login"].state == path_state
    assert get_health_state(get_health(environment)) == health_state
    assert exceeds_threshold(get_readings(environment), 10) is (health_state == "broken")


@pytest.mark.parametrize(
    ("pattern", "status", "states"),
    [
        ("xxx", 502, ("deploying", "unknown")),
        (".xx.", 502, ("in_order", "working")),
        ("xxx", 500, ("broken", "unknown")),
        ("xxxxxxxx", 502, ("broken", "unknown")),
    ],
)
def test_only_a_brief_start_up_is_excused(environment, pattern, status, states):
    deploy(environment, "v2", ago=10 * len(pattern))
    record_rounds(environment, pattern, status=status)
    assert get_states(environment) == states


def test_deployment_names_what_it_waits_for_and_breaches_once_it_stalls(environment):
    environment.desired = deploy(environment, "v2", ago=240)
    environment.waiting_since, environment.waiting_reason = environment.live_since, "Job migrate is running."
    record_rounds(environment, "xxx", status=502)
    assert get_states(environment) == ("deploying", "unknown")
    assert get_health(environment).text.startswith("Job migrate is running; 100% error rate")
    environment.stuck_reason = "Job migrate failed."
    assert get_states(environment) == ("broken", "unknown")


@pytest.mark.parametrize("before", ["...", "xxx"])
@pytest.mark.parametrize(("first_check", "state"), [(".", "in_order"), ("x", "broken")])
def test_health_is_unknown_until_the_first_check_of_a_release(environment, before, first_check, state):
    record_rounds(environment, before, ago=10)
    deploy(environment, "v2", ago=5)
    health, readings = get_health(environment), get_readings(environment)
    assert get_states(environment) == ("awaiting_check", "unknown")
    assert (health.is_healthy, health.is_failing, health.synthetic_error_percent) == (False, False, None)
    assert (readings.error_percent, readings.detail) == (None, f"{health.text}.")
    record_rounds(environment, first_check)
    assert get_health_state(get_health(environment)) == state


def test_release_that_is_learned_of_late_has_only_its_own_checks(environment):
    record_rounds(environment, "xxx..")
    deploy(environment, "v2", ago=15)
    assert get_health(environment).synthetic_error_percent == get_readings(environment).error_percent == 0


def test_first_check_is_not_awaited_if_checks_have_stopped(environment):
    record_rounds(environment, "xxx", ago=600)
    deploy(environment, "v2", ago=5)
    health = get_health(environment)
    assert (health.has_warning(WarningKind.AWAITING_CHECK), health.lacks_data) == (False, True)


@pytest.mark.parametrize("is_checked", [False, True])
def test_first_check_does_not_wait_for_a_long_interval(environment, is_checked):
    in_an_hour = seconds_ago(-3600)
    Probe.objects.create(organisation=environment.organisation, environment=environment, next_at=in_an_hour)
    release = deploy(environment, "v2", ago=30)
    record_rounds(environment, ".", ago=0 if is_checked else 40)
    schedule_first_check(Event.objects.get(kind="deployment.registered", subject_id=str(release.pk)))
    assert (Probe.objects.get().next_at == in_an_hour) is is_checked


@pytest.mark.parametrize("remedy", ["pass", "good mark", "replacement"])
@pytest.mark.parametrize("fields", [{"baseline_version": "v0"}, {"other_cause": "An incident began before it."}])
def test_no_recovery_while_the_live_release_fails_its_smoke_test(environment, incident, fields, remedy):
    record_rounds(environment, "xxx", ago=200)
    assert get_recovery(record_health(incident)).recovered_at is None
    record_smoke_test(environment, "failed", ago=100, **fields)
    record_rounds(environment, "........")
    assert (get_state_or_warning(environment), observe_recovery(incident)) == ("smoke_test_failed", None)
    assert observe_recovery(incident) is None
    if remedy == "pass":
        record_smoke_test(environment, "passed")
    elif remedy == "good mark":
        mark_good(environment.live, by=SYSTEM, reason="The test is out of date")
    else:
        deploy(environment, "v2", ago=75)
    assert observe_recovery(incident)


@pytest.mark.parametrize(("baseline_version", "has_recovered"), [("v0", False), ("", True)])
def test_resolution_ends_a_failed_smoke_test_unless_it_is_a_regression(
    environment, incident, baseline_version, has_recovered
):
    record_rounds(environment, "...")
    record_smoke_test(environment, "failed", ago=10, baseline_version=baseline_version)
    assert get_recovery(lifecycle.resolve(incident, by=SYSTEM)).recovered_at is None
    assert bool(observe_recovery(incident)) is has_recovered


def test_firing_alert_is_not_healthy(environment, incident):
    record_rounds(environment, "...")
    scope = {"organisation": environment.organisation}
    store_alert(**scope, connection=ConnectionFactory(**scope), environment=environment, incident=incident)
    assert get_state_or_warning(environment) == "alert_firing"
    Alert.objects.update(ended_at=timezone.now())
    assert get_state_or_warning(environment) == "in_order"


@pytest.mark.parametrize(
    ("ago", "states"),
    [
        (10, ("broken", "unknown")),
        (1200, ("verification_failed", "unknown")),
        (2 * DAY_SECONDS, ("in_order", "working")),
    ],
)
def test_errors_that_only_metrics_show_count_while_they_are_current(environment, ago, states):
    environment.live_since = seconds_ago(3 * DAY_SECONDS)
    environment.save(update_fields=["live_since"])
    record_rounds(environment, "...")
    fail_verification(environment, ago=ago, source="metrics", failures=30)
    assert get_states(environment) == states


def test_only_a_later_known_good_mark_overrules_a_failure(environment):
    record_rounds(environment, "...")
    Deployment.objects.update(good=True)
    fail_verification(environment, ago=10)
    assert get_states(environment) == ("verification_failed", "unknown")
    mark_good(Deployment.objects.get(), by=SYSTEM, reason="A load test caused it")
    assert get_states(environment) == ("in_order", "working")


def test_mitigated_release_recovers_and_is_operational_once_resolved(environment, incident):
    record_rounds(environment, "xxx", ago=70)
    fail_verification(environment, ago=70)
    assert observe_recovery(incident) is None
    record_rounds(environment, ".......")
    assert observe_recovery(incident)
    lifecycle.resolve(incident, by=SYSTEM)
    assert get_states(environment) == ("in_order", "working")


@pytest.mark.parametrize(("latency_ms", "state"), [(1400, "broken"), (90, "in_order")])
def test_replacement_of_a_slow_release_recovers_only_if_it_is_fast(environment, incident, latency_ms, state):
    record_rounds(environment, "...", latency_ms=1500, ago=75)
    fail_verification(environment, ago=75, path="/login", latency_ms=1500)
    assert "1,500 ms latency on /login (normally 50 ms)" in get_health(environment).text
    assert observe_recovery(incident) is None
    deploy(environment, "v2", ago=70)
    assert (get_state_or_warning(environment), observe_recovery(incident)) == ("awaiting_check", None)
    record_rounds(environment, "....", latency_ms=latency_ms)
    assert (get_health_state(get_health(environment)), bool(observe_recovery(incident))) == (state, state == "in_order")
    Deployment.objects.filter(version="v2").update(verification_state="verified")
    assert get_health_state(get_health(environment)) == "in_order"


def test_latency_that_did_not_fail_the_release_is_not_reported(environment):
    record_rounds(environment, "...", latency_ms=150)
    fail_verification(environment, path="/login", latency_ms=150)
    ReleaseObservation.objects.update(symptoms=[{"source": HOST_SOURCE, "path": "", "kind": "other"}])
    record_stored_facts()
    assert get_health(environment).text == "v1 failed verification"


@pytest.mark.parametrize(
    ("pattern", "status", "is_replaced", "is_relapse"),
    [
        ("xxx", 503, False, False),
        ("xxx", 503, True, False),
        ("xxx", 500, False, True),
        ("xxxxxxx", 503, False, True),
        ("xxx....", 503, False, True),
    ],
)
def test_downtime_of_a_deployment_is_no_relapse(environment, incident, pattern, status, is_replaced, is_relapse):
    with frozen_at(seconds_ago(100)):
        set_impacts(incident, [ImpactChange(environment, recovered=True)], by=SYSTEM)
    rounds = record_rounds(environment, f".{pattern}", status=status, ago=5)
    if is_replaced:
        deploy(environment, "v2", ago=1)
    assert (observe_recovery(incident) is None) is is_relapse
    times = [event.occurred_at for event in incident.events.filter(kind="incident.relapsed")]
    assert times == ([rounds[1].at] if is_relapse else [])


def test_crash_loop_recovers_only_once_the_process_stays_up(environment, incident):
    record_rounds(environment, "...")
    report_worker(environment, is_crashing=True)
    assert observe_recovery(incident) is None
    report_worker(environment, is_crashing=True, ago=400)
    assert (get_state_or_warning(environment), observe_recovery(incident)) == ("unconfirmed", None)
    report_worker(environment, is_crashing=False, ago=300)
    assert observe_recovery(incident) is None
    report_worker(environment, is_crashing=False, restarts=4, ago=130)
    report_worker(environment, is_crashing=False, restarts=4, ago=60)
    assert (get_state_or_warning(environment), observe_recovery(incident)) == ("unstable", None)
    report_worker(environment, is_crashing=False, restarts=4)
    assert observe_recovery(incident)


def test_first_report_on_the_next_release_is_no_recovery(environment, incident):
    report_worker(environment, is_crashing=True, ago=85)
    with frozen_at(seconds_ago(85)):
        assert observe_recovery(incident) is None
    deploy(environment, "v2", ago=80)
    record_rounds(environment, "...")
    report_worker(environment, is_crashing=False, ago=70)
    assert observe_recovery(incident) is None
    report_worker(environment, is_crashing=False)
    assert observe_recovery(incident)


@pytest.mark.parametrize("is_resolved", [True, False])
def test_one_clean_check_needs_more_checks_or_a_user_to_confirm_it(environment, incident, is_resolved):
    record_rounds(environment, "xxx", ago=70)
    assert observe_recovery(incident) is None
    deploy(environment, "v2", ago=65)
    record_rounds(environment, ".", ago=60)
    assert observe_recovery(incident) is None
    if is_resolved:
        lifecycle.resolve(incident, by=SYSTEM)
    else:
        record_rounds(environment, "......")
    assert observe_recovery(incident)


def test_incident_of_a_rollback_starts_with_the_failure(environment):
    person = PersonFactory(organisation=environment.organisation)
    healthy = select_incident([environment], by=person)
    assert healthy.started_at == healthy.declared_at
    record_rounds(environment, "x", ago=1000)
    rounds = record_rounds(environment, "..xxxx")
    assert select_incident([environment], by=person).started_at == rounds[2].at
    fail_verification(environment)
    assert select_incident([environment], by=person).started_at == environment.live_since


def test_failure_never_starts_before_the_live_release(environment):
    record_rounds(environment, "xxx", ago=40)
    deploy(environment, "v2", ago=30)
    rounds = record_rounds(environment, "xxx")
    assert find_failure_start(environment, timezone.now()) == rounds[0].at


def test_downtime_of_a_deployment_does_not_excuse_errors_after_a_rollback(environment):
    record_rounds(environment, "x...xxx", ago=10, status=502)
    deploy(environment, "v2", ago=0)
    baseline = get_totals_before(environment, environment.live, environment.live_since)
    assert (baseline.requests, baseline.failures) == (4, 1)
    readings = add_baseline(get_readings(environment), environment, environment.live, environment.live_since)
    assert readings.baseline_error_percent == 25


@pytest.mark.parametrize(("pattern", "failures"), [("....", 0), (".x.x", 2)])
def test_baseline_covers_only_the_previous_release(environment, pattern, failures):
    record_rounds(environment, "xxxxxx", ago=750)
    deploy(environment, "v2", ago=600)
    record_rounds(environment, pattern, ago=300)
    release = deploy(environment, "v3", ago=0)
    baseline = get_totals_before(environment, release, environment.live_since)
    assert (baseline.requests, baseline.failures) == (4, failures)


@pytest.mark.parametrize(("pattern", "percent"), [("x" * 12 + "." * 8, 0), ("x" * 20, 100), ("x." * 10, 50)])
def test_baseline_counts_only_errors_that_lasted_until_the_release(environment, pattern, percent):
    record_rounds(environment, pattern, ago=100)
    release = deploy(environment, "v2", ago=0)
    readings = add_baseline(get_readings(environment), environment, release, environment.live_since)
    assert readings.baseline_error_percent == percent
    assert get_totals_before(environment, release, environment.live_since).percent == percent


def test_rate_before_the_release_is_not_diluted_by_earlier_healthy_minutes(environment):
    record_rounds(environment, "." * 30 + "x" * 6, ago=100, other_paths=4)
    release = deploy(environment, "v2", ago=0)
    readings = add_baseline(get_readings(environment), environment, release, environment.live_since)
    assert readings.baseline_error_percent == 20


def test_baseline_is_not_shortened_by_a_long_rollout(environment):
    record_rounds(environment, "....", ago=1200)
    record_rounds(environment, "xxx", ago=300, status=502)
    release = deploy(environment, "v2", ago=0)
    environment.live_periods.exclude(ended_at=None).update(last_seen_at=seconds_ago(800))
    baseline = get_totals_before(environment, release, environment.live_since)
    assert (baseline.requests, baseline.failures) == (4, 0)


def test_recovery_waits_for_one_path_among_many(environment, incident):
    environment.error_threshold_percent = 10
    environment.save(update_fields=["error_threshold_percent"])
    record_rounds(environment, "xxx", ago=70, other_paths=19)
    assert observe_recovery(incident) is None
    deploy(environment, "v2", ago=65)
    record_rounds(environment, ".", ago=60, other_paths=19)
    assert observe_recovery(incident) is None
    record_rounds(environment, "......", other_paths=19)
    assert observe_recovery(incident)


@pytest.mark.parametrize(("threshold", "is_failure"), [(1, True), (10, False)])
def test_failure_within_the_threshold_does_not_delay_a_recovery(environment, threshold, is_failure):
    environment.error_threshold_percent = threshold
    environment.save(update_fields=["error_threshold_percent"])
    record_rounds(environment, "." * 20 + "x.")
    assert environment.conditions.filter(kind="checks", until=None).exists() is is_failure


@pytest.mark.parametrize(("problem", "state"), [("", "working"), ("has exited", "unknown")])
def test_status_page_does_not_call_a_service_with_a_failing_data_store_working(environment, problem, state):
    record_rounds(environment, "......")
    environment.host_report = {"dependencies": [{"name": "db", "problem": problem}]}
    assert get_states(environment)[1] == state
