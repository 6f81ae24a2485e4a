"""Sustained outages, from stored rounds to the report."""

from datetime import timedelta

import pytest
from django.db import transaction
from django.utils import timezone

from apps.core.clock import frozen_at
from apps.deployments.events import VERIFICATION_FAILED
from apps.deployments.models import Deployment, Environment
from apps.detection import events
from apps.detection.response.loading import load_snapshot
from apps.detection.response.loop import respond_to_due_environments
from apps.detection.response.state import Impact
from apps.detection.response.wakeups import find_unhealthy, get_overlooked_environments
from apps.health.models import Failure
from apps.incidents.causes import get_present_failure
from apps.incidents.models import Incident
from apps.rollbacks.models import EnvironmentResponse
from apps.timeline.audit_log import SYSTEM, record_event
from apps.timeline.models import Event
from rollback_portal.runner.network.edge_failures import EdgeFailure
from tests.db_snapshots import shared_rows
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory
from tests.detection.support.outages import DOWN, INTERVAL, report_failing_store, store_rounds
from tests.detection.support.response import respond
from tests.health.support.evidence import deploy, fail_verification
from tests.health.support.rounds import save_round
from tests.incidents.factories import IncidentFactory

pytestmark = pytest.mark.core


@pytest.fixture
@shared_rows()
def environment(db):
    environment = EnvironmentFactory(public_url="https://shop.example")
    DeploymentFactory(environment=environment, hours_ago=48)
    Deployment.objects.update(verification_state="verified")
    return Environment.objects.get()


def get_reports():
    return Event.objects.filter(kind=events.FAILURE_REPORTED.name)


@pytest.mark.parametrize(("pattern", "count"), [(DOWN, 1), ("x..x..x..x..x", 1), ("...xxxx", 0), ("x.......x", 0)])
def test_sustained_outage_is_reported_once_without_any_event(environment, pattern, count):
    store_rounds(environment, pattern)
    find_unhealthy()
    assert respond_to_due_environments() == 1
    respond(environment)
    assert get_reports().count() == count


@pytest.mark.parametrize(("pattern", "cause"), [(f"{DOWN}..", "dependency"), (DOWN, "unknown")])
def test_recovered_dependency_remains_the_cause_until_a_later_round_fails(environment, pattern, cause):
    now = timezone.now()
    report_failing_store(environment, "db", now - 10 * INTERVAL)
    report_failing_store(environment, "", now - INTERVAL)
    store_rounds(environment, pattern, now)
    assert respond(environment).cause == cause


def test_healthy_environment_is_left_alone(environment):
    store_rounds(environment, "." * 8)
    assert not get_overlooked_environments().exists()
    assert respond(environment).next_check_at is None


def test_deployment_downtime_is_no_outage(environment):
    store_rounds(environment, DOWN * 2)
    Environment.objects.update(serving_since=timezone.now() - 2 * INTERVAL)
    assert respond(environment).problem == ""


@pytest.mark.parametrize(
    ("severity", "minutes_old", "reports"),
    [("P1", 0, []), ("P1", 20, [True]), ("P1", 600, [False]), ("P3", 0, [False])],
)
def test_incident_silences_only_the_outage_that_it_was_declared_for(environment, severity, minutes_old, reports):
    incident = IncidentFactory(environment=environment, severity=severity)
    declared_at = timezone.now() - timedelta(minutes=minutes_old)
    Incident.objects.update(declared_at=declared_at, started_at=declared_at)
    store_rounds(environment, DOWN)
    respond(environment)
    assert [report.incident == incident for report in get_reports()] == reports


def test_relapse_after_a_recovery_must_stay_healthy_for_longer(environment):
    now = timezone.now() - timedelta(hours=2)
    for pattern in [DOWN, "." * 40] * 4 + ["." * 180]:
        now += len(pattern) * INTERVAL
        store_rounds(environment, pattern, now)
        with frozen_at(now):
            respond(environment)
    assert get_reports().count() == 2
    assert list(Failure.objects.values_list("ending", flat=True)) == ["recovered"] * 2


def test_archiving_closes_the_failure_without_claiming_a_recovery(environment):
    store_rounds(environment, DOWN)
    respond(environment)
    Environment.objects.update(archived_at=timezone.now())
    assert (respond(environment).next_check_at, Failure.objects.get().ending) == (None, "unknown")


def test_another_worker_continues_when_the_lease_expires(environment):
    respond(environment)
    store_rounds(environment, DOWN)
    for seconds, count in ((60, 0), (-1, 1)):
        EnvironmentResponse.objects.update(leased_until=timezone.now() + timedelta(seconds=seconds))
        respond(environment)
        assert get_reports().count() == count


@pytest.mark.parametrize(
    ("pattern", "impact", "rate"),
    [
        ("." * 20 + DOWN, Impact.TOTAL, "100%"),
        (f"x.x.{DOWN}..", Impact.TOTAL, "83.3%"),
        ("xx........xxx", Impact.PARTIAL, "100%"),
        ("....x.x.x.x.xx", Impact.PARTIAL, "60%"),
    ],
)
def test_rate_covers_only_the_outage(environment, pattern, impact, rate):
    store_rounds(environment, pattern)
    [outage] = load_snapshot(environment.pk).state.problems
    assert (outage.impact, outage.figures.split()[0]) == (impact, rate)


@pytest.mark.parametrize(("relapse", "count"), [("x", 1), (DOWN, 2)])
def test_relapse_after_an_announced_end_must_itself_be_sustained(environment, relapse, count):
    down_until = timezone.now() - (len(relapse) + 9) * INTERVAL
    store_rounds(environment, DOWN, down_until)
    with frozen_at(down_until):
        respond(environment)
    Failure.objects.update(ending="verified", ended_at=down_until + 7 * INTERVAL)
    store_rounds(environment, "." * 9 + relapse)
    respond(environment)
    assert get_reports().count() == count


def play(environment, phases, start):
    """Store each phase's rounds and respond every 30 seconds. A phase is a pattern, and the store that is down."""
    now = start
    for pattern, store in phases:
        report_failing_store(environment, store, now)
        for index in range(0, len(pattern), 3):
            marks = pattern[index : index + 3]
            now += len(marks) * INTERVAL
            store_rounds(environment, marks, now)
            with frozen_at(now):
                respond(environment)
    return now


@pytest.mark.parametrize(
    ("stores", "healthy_rounds", "count"),
    [
        (["Postgres", "Redis"], 7, 2),
        (["Postgres", "Redis"], 15, 2),
        (["Postgres", "Redis"], 0, 1),
        (["Postgres", "Postgres"], 15, 1),
        (["Postgres", ""], 15, 1),
        (["", "Postgres"], 15, 1),
        (["Postgres", "Redis"] * 2, 7, 2),
    ],
)
def test_outage_soon_after_another_is_reported_only_if_its_cause_differs(environment, stores, healthy_rounds, count):
    phases = [phase for store in stores for phase in (("." * healthy_rounds, ""), ("x" * 9, store))]
    play(environment, phases, timezone.now() - timedelta(hours=1))
    assert get_reports().count() == Failure.objects.count() == count


@pytest.mark.parametrize(
    ("is_replaced", "store", "causes", "failure_count"),
    [
        (True, "Postgres", ["release", "dependency"], 2),
        (True, "", ["release", "unknown"], 2),
        (False, "Postgres", ["release", "dependency"], 1),
        (False, "", ["release"], 1),
    ],
)
def test_outage_soon_after_a_faulty_release_was_mitigated(environment, is_replaced, store, causes, failure_count):
    now = timezone.now() - timedelta(seconds=1800)
    faulty = deploy(environment, "v2", ago=2400)
    store_rounds(environment, DOWN, now)
    fail_verification(environment, ago=1800)
    with transaction.atomic():
        record_event(VERIFICATION_FAILED, faulty, by=SYSTEM, occurred_at=now, version="v2", reason="Errors rose.")
    with frozen_at(now):
        respond(environment)
    incident = IncidentFactory(environment=environment, started_at=now)
    Incident.objects.update(declared_at=now)
    if is_replaced:
        deploy(environment, "v3", ago=1795)
        Deployment.objects.filter(version="v3").update(verification_state="inconclusive")
    recovered_until = play(environment, [("." * 9, "")], now)
    play(environment, [("x" * 18, store)], recovered_until)

    assert [report.details["cause"] for report in get_reports().order_by("pk")] == causes
    assert Failure.objects.count() == failure_count
    incident.refresh_from_db()
    assert get_present_failure(incident).started_at == (recovered_until + INTERVAL if len(causes) > 1 else now)
    assert incident.events.filter(kind="incident.failure_detected").count() == len(causes) - 1


def test_invalid_certificate_soon_after_an_outage_is_reported_once(environment):
    now = play(environment, [("x" * 9, ""), ("." * 9, "")], timezone.now() - timedelta(hours=1))
    for _ in range(4):
        now += INTERVAL
        save_round(
            environment,
            at=now,
            requests=0,
            failures=0,
            edge_failure=EdgeFailure.CERTIFICATE_EXPIRED,
        )
        with frozen_at(now):
            respond(environment)
    assert [report.details["cause"] for report in get_reports().order_by("pk")] == ["unknown", "certificate"]


@pytest.mark.parametrize(
    "fields",
    [
        {"requests": 1, "failures": 1},
        {"edge_failure": EdgeFailure.CERTIFICATE_EXPIRED},
        {"edge_failure": EdgeFailure.DNS},
        {"responses": {"/": {"status": 302, "detail": "It shows a sign-in page.", "is_signed_out": True}}},
    ],
)
def test_problem_from_before_conditions_were_stored_is_not_reported_again(environment, fields):
    fields = {"requests": 0, "failures": 0} | fields
    now = timezone.now()
    for age in range(30, 5, -1):
        save_round(environment, at=now - age * INTERVAL, **fields)
    respond(environment)
    [before] = load_snapshot(environment.pk).state.problems
    reports = Event.objects.filter(kind__startswith="failure.")
    assert reports.count() == 1

    environment.conditions.all().delete()
    respond(environment)
    save_round(environment, at=now, **fields)
    respond(environment)

    [after] = load_snapshot(environment.pk).state.problems
    assert (after.key, reports.count()) == (before.key, 1)
