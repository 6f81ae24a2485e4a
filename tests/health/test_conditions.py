"""The conditions that rounds of synthetic checks and host reports open and end."""

from datetime import timedelta

import pytest
from django.utils import timezone

from apps.deployments.models import Environment
from apps.deployments.models.monitoring import MonitoringChange
from apps.deployments.services import archive_environment, change_environment
from apps.health.conditions import CheckFigures, describe_condition, is_current, list_routine_rounds
from apps.health.models import ProbeRound
from apps.health.period_boundaries import start_maintenance
from apps.portal.database.retention import RETENTION_RULES
from apps.rollbacks.diagnosis import load_reports
from apps.timeline.consumers import consume_events
from tests.accounts.factories import PersonFactory
from tests.deployments.factories import EnvironmentFactory
from tests.health.support.evidence import deploy, record_rounds, report_worker, seconds_ago
from tests.health.support.rounds import save_round
from tests.incidents.factories import IncidentFactory

pytestmark = pytest.mark.django_db

SIGNED_OUT = {"/login": {"status": 302, "fingerprint": None, "detail": "Sign-in page.", "is_signed_out": True}}


@pytest.fixture
def environment():
    environment = EnvironmentFactory(
        public_url="https://shop.example", monitoring=MonitoringChange(paths=["/login", "/0"])
    )
    deploy(environment, "v1", ago=3600)
    return environment


@pytest.fixture
def admin(environment):
    return PersonFactory(organisation=environment.organisation, roles=["admin"])


def test_failing_path_has_one_condition_from_its_first_failure(environment):
    rounds = record_rounds(environment, "..xxxx", other_paths=1)

    condition = environment.conditions.get()
    assert (condition.kind, condition.subject, condition.until) == ("checks", "/login", None)
    assert (condition.since, condition.last_seen_at) == (rounds[2].at, rounds[-1].at)
    assert condition.live_period.deployment == environment.live
    assert CheckFigures.from_condition(condition) == CheckFigures(500, requests=4, failures=4, is_repeated=True)
    assert describe_condition(condition) == "`/login` returns 500. 100% of its checks fail."


def test_one_failed_round_is_not_repeated(environment):
    record_rounds(environment, "..x")

    condition = environment.conditions.get()
    assert not CheckFigures.from_condition(condition).is_repeated
    assert describe_condition(condition) == "`/login` returned 500. 1 of its checks failed."


def test_recovery_needs_a_clean_minute_and_is_dated_at_its_first_round(environment):
    rounds = record_rounds(environment, "xxx...", ago=40)
    assert environment.conditions.get().is_open

    record_rounds(environment, "....")

    condition = environment.conditions.get()
    assert condition.has_recovered
    assert condition.until == rounds[3].at


@pytest.mark.parametrize(
    ("pattern", "is_ongoing", "ending"),
    [("xxx.", False, "checks failed."), ("xxx.x", True, "checks fail."), ("xx.xx.", True, "checks fail.")],
)
def test_total_failure_is_past_once_a_round_passes(environment, pattern, is_ongoing, ending):
    record_rounds(environment, pattern)

    (observation,) = load_reports([environment])[environment.pk].observed
    assert observation.is_ongoing == is_ongoing
    assert observation.text.endswith(ending)


def test_status_is_dated_from_its_own_first_round(environment):
    (first, *_) = record_rounds(environment, "xx", ago=30, status=500)
    (changed, *_) = record_rounds(environment, "xxx", status=503)

    (observation,) = load_reports([environment])[environment.pk].observed
    assert (observation.at, observation.text) == (changed.at, "`/login` returns 503. 100% of its checks fail.")
    assert environment.conditions.get().since == first.at


def test_silence_is_no_recovery(environment):
    record_rounds(environment, "xxx", ago=600)
    save_round(environment, at=seconds_ago(0), requests=0, failures=0)

    condition = environment.conditions.get()
    assert condition.is_open
    assert is_current(condition, environment, seconds_ago(590))
    assert not is_current(condition, environment, timezone.now())
    assert describe_condition(condition, is_current=False) == "`/login` returned 500. 100% of its checks failed."


def test_new_release_ends_nothing_until_it_has_passed(environment):
    record_rounds(environment, "xxx", ago=70)
    deploy(environment, "v2", ago=65)
    assert not is_current(environment.conditions.get(), environment, timezone.now())

    record_rounds(environment, "....", ago=30)
    assert environment.conditions.get().is_open

    record_rounds(environment, "...")
    assert environment.conditions.get().has_recovered


@pytest.mark.parametrize(("status", "count"), [(503, 0), (500, 1)])
def test_start_up_is_no_failure(environment, status, count):
    deploy(environment, "v2", ago=35)
    record_rounds(environment, "xxx", status=status)

    assert environment.conditions.count() == count


def test_deployment_downtime_is_no_failure(environment):
    Environment.objects.filter(pk=environment.pk).update(desired=environment.live, waiting_since=seconds_ago(60))
    record_rounds(environment, "xxx")

    assert not environment.conditions.exists()


def test_maintenance_discards_the_conditions_of_its_rounds(environment):
    record_rounds(environment, "xxx")
    start_maintenance(environment, seconds_ago(30), timezone.now())

    assert not environment.conditions.exists()


def test_condition_starts_with_rounds_that_an_earlier_version_stored(environment):
    rounds = record_rounds(environment, "." + "x" * 5, ago=10)
    environment.conditions.all().delete()
    record_rounds(environment, "x")

    assert environment.conditions.get().since == rounds[1].at


@pytest.mark.parametrize(("code", "kind"), [("certificate_expired", "certificate"), ("dns", "connection")])
def test_edge_failure_lasts_until_a_response(environment, code, kind):
    first = save_round(environment, at=seconds_ago(30), requests=0, failures=0, edge_failure=code)
    save_round(environment, at=seconds_ago(20), requests=0, failures=0, edge_failure=code)
    save_round(environment, at=seconds_ago(10), requests=0, failures=0)
    assert environment.conditions.get(kind=kind, until=None).since == first.at

    record_rounds(environment, ".")
    assert environment.conditions.get().has_recovered


def test_signed_out_path_lasts_until_it_passes(environment):
    save_round(environment, at=seconds_ago(20), requests=0, failures=0, responses=SIGNED_OUT)
    record_rounds(environment, "x", ago=10)
    condition = environment.conditions.get(kind="connection", until=None)
    assert describe_condition(condition) == "Checks cannot sign in to `/login`."

    record_rounds(environment, ".")
    assert environment.conditions.get(kind="connection").has_recovered


def test_crashing_process_lasts_until_it_is_stable(environment):
    report_worker(environment, is_crashing=True, ago=200)
    assert describe_condition(environment.conditions.get()) == "`worker` is crashing."

    report_worker(environment, is_crashing=False, ago=190)
    assert not is_current(environment.conditions.get(until=None), environment, seconds_ago(190))
    assert describe_condition(environment.conditions.get()) == "`worker` was crashing."

    report_worker(environment, is_crashing=False)
    assert environment.conditions.get().has_recovered


def test_crash_is_current_until_a_slow_poll_is_overdue(environment):
    report_worker(environment, is_crashing=True, ago=300, quota_poll_seconds=175)
    condition = environment.conditions.get()
    assert [is_current(condition, environment, seconds_ago(ago)) for ago in (125, 0)] == [True, False]


def test_removing_the_url_ends_its_conditions_without_a_recovery(environment, admin):
    record_rounds(environment, "xxx")
    report_worker(environment, is_crashing=True)
    change_environment(environment, by=admin, verification_minutes=7)
    consume_events()
    assert environment.conditions.filter(until=None).count() == 2

    change_environment(environment, by=admin, public_url="")
    consume_events()

    assert environment.conditions.get(until=None).kind == "process"
    assert not environment.conditions.get(kind="checks").has_recovered


def test_removed_path_does_not_fail_again_from_its_earlier_rounds(environment, admin):
    record_rounds(environment, "xxx", ago=10)
    change_environment(environment, by=admin, monitoring=MonitoringChange(paths=["/0"]))
    consume_events()
    save_round(environment, at=seconds_ago(0), live_since=environment.live_since, requests=1, failures=0)

    condition = environment.conditions.get()
    assert not condition.is_open
    assert not condition.has_recovered


def test_archiving_ends_conditions_without_a_recovery(environment, admin):
    record_rounds(environment, "xxx", ago=10)
    archive_environment(environment, by=admin)
    consume_events()
    record_rounds(environment, "x")  # it was in flight

    condition = environment.conditions.get()
    assert not condition.is_open
    assert not condition.has_recovered


def test_clean_rounds_of_healthy_environments_take_one_query(environment, django_assert_num_queries):
    healthy = EnvironmentFactory(service=environment.service, name="other")
    record_rounds(environment, "xx")
    at = timezone.now() + timedelta(seconds=10)
    rounds = [ProbeRound(environment=row, at=at, requests=1, failures=0) for row in (environment, healthy)]

    with django_assert_num_queries(1):
        assert list_routine_rounds(rounds) == rounds[1:]


def test_retention_keeps_open_conditions_and_those_of_open_incidents(environment):
    record_rounds(environment, "xx" + "." * 7, ago=1200)
    record_rounds(environment, "xx" + "." * 7, ago=600)
    record_rounds(environment, "xx")
    _, *retained = environment.conditions.order_by("since")
    IncidentFactory(environment=environment, started_at=seconds_ago(900), detected=True)

    RETENTION_RULES["conditions"].delete_batch(timezone.now())

    assert list(environment.conditions.order_by("since")) == retained
