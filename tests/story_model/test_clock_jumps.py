"""A clock jump changes no recorded time, pauses retention and warns administrators."""

from datetime import timedelta
from io import StringIO

import pytest
from django.apps import apps
from django.contrib.sessions.backends.cache import SessionStore
from django.core.cache import cache
from django.core.management import call_command
from django.db import connection, transaction
from django.db.models import DateTimeField

from apps.accounts.authentication.reauthentication import SSO_AUTH_TIME_KEY, has_recent_sign_in
from apps.accounts.models import Person
from apps.core.clock import database_now
from apps.core.periodic_tasks import list_periodic_tasks
from apps.deployments import events
from apps.deployments.models import Deployment, Environment, VerificationState
from apps.detection.failed_releases.failed_verifications import find_live_failure
from apps.health.conditions import list_conditions
from apps.health.models import ProbeRound
from apps.health.samples.readings import get_readings, load_recent_rounds
from apps.portal.database import retention
from apps.portal.database.clock_jumps import ClockMonitor
from apps.portal.database.scheduled_times import SCHEDULES
from apps.portal.monitoring import problems
from apps.portal.monitoring.doctor.database import check_clock
from apps.releases.marking import mark_good
from apps.releases.targets.eligibility import TargetStatus, get_eligibility
from apps.rollbacks.engine.worker import write_heartbeat
from apps.timeline import consumers
from apps.timeline.audit_log import SYSTEM, record_event
from apps.timeline.clock_corrections import list_corrected
from apps.timeline.clock_state import is_clock_in_doubt
from apps.timeline.consumers import event_batch_handler, event_handler
from apps.timeline.events import CLOCK_CONFIRMED, CLOCK_CORRECTED, CLOCK_JUMPED
from apps.timeline.models import Event
from tests import db_cleanup
from tests.accounts.factories import PersonFactory, TokenFactory
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory
from tests.health.support.rounds import save_round
from tests.story_model.clock import START
from tests.support.conditions import record_stored_facts

pytestmark = pytest.mark.slow

HOUR = 3600
DAY = 24 * HOUR
ERROR = 3 * HOUR


@pytest.fixture
def clock(shared_player):
    db_cleanup.delete_all_rows(None)
    shared_player.clock.set_time(START.timestamp())
    with shared_player.clock.patch_python():
        cache.clear()
        yield shared_player.clock


@pytest.fixture
def environment(clock):
    environment = EnvironmentFactory()
    DeploymentFactory(environment=environment, version="v0")
    clock.sleep(HOUR)
    return environment


def jump(clock, seconds, *, is_stopped=False):
    """Move the clock under a running worker, or while the portal is stopped."""
    monitor = ClockMonitor()
    monitor.check()
    write_heartbeat()
    clock.sleep(seconds)
    (ClockMonitor() if is_stopped else monitor).check()


def run_for(clock, seconds):
    """Let time pass. A new monitor does not compare it with the test's real time."""
    for _ in range(seconds // 1800):
        clock.sleep(1800)
        ClockMonitor().check()


def get_age_minutes(time):
    return round((database_now() - time) / timedelta(minutes=1))


def list_jump_hours():
    jumps = Event.objects.filter(kind=CLOCK_JUMPED.name).order_by("seq")
    return [round(event.details["seconds"] / HOUR) for event in jumps]


def add_round(environment, *, failures=0):
    return save_round(environment, at=database_now(), requests=1, failures=failures)


def read_recorded_times():
    """Return every stored time that does not schedule work, as Postgres has it."""
    times = set()
    with connection.cursor() as cursor:
        for model in apps.get_models():
            label, schedule = model._meta.label, SCHEDULES.get(model._meta.label)
            if label in ("rollbacks.Worker", "timeline.ClockState"):
                continue
            scheduled = (*schedule.polls, *schedule.timers, *schedule.leases) if schedule else ()
            for field in model._meta.local_concrete_fields:
                if isinstance(field, DateTimeField) and field.name not in scheduled:
                    cursor.execute(f'SELECT "{model._meta.pk.column}", "{field.column}" FROM "{model._meta.db_table}"')
                    times |= {(label, field.name, *row) for row in cursor.fetchall()}
    return times


@pytest.mark.parametrize("is_stopped", [False, True], ids=["running", "stopped"])
@pytest.mark.parametrize("error", [-36 * HOUR, -400 * DAY, 400 * DAY], ids=["slow", "far too slow", "far too fast"])
def test_briefly_wrong_clock_changes_and_deletes_nothing(player, error, is_stopped):
    clock = player.restore(team_size=2, has_open_incident=True).clock
    TokenFactory(person=Person.objects.first(), expires_at=database_now() + timedelta(days=1))
    times, round_count = read_recorded_times(), ProbeRound.objects.count()
    retention_tasks = [task for task in list_periodic_tasks() if task.name.startswith(("apply retention", "delete "))]

    for seconds in (error, -error + 120):
        jump(clock, seconds, is_stopped=is_stopped)
        assert [task.function() for task in retention_tasks] == [0, 0, 0]
        Environment.objects.get().save()  # must not store the adjusted times
        assert times <= read_recorded_times()

    assert {"rollbacks.Rollback", "incidents.Incident", "health.Failure"} <= {row[0] for row in times}
    assert ProbeRound.objects.count() == round_count
    assert list_jump_hours() == [error // HOUR, -error // HOUR]


def test_each_jump_is_handled_once_by_several_workers(clock, environment):
    monitors = [ClockMonitor() for _ in range(2)]
    for seconds in (0, ERROR, -ERROR, -ERROR, ERROR):
        clock.sleep(seconds)
        for monitor in (*monitors, ClockMonitor()):
            monitor.check()

    assert list_jump_hours() == [3, -3, -3, 3]


def test_audit_log_reveals_a_jump_that_no_worker_saw(clock, environment):
    clock.sleep(ERROR)
    DeploymentFactory(environment=environment, version="v1")
    clock.sleep(-ERROR)

    ClockMonitor().check()

    assert list_jump_hours() == [-3]
    assert get_age_minutes(Environment.objects.get().live_since) == 0


@pytest.mark.parametrize(("seconds", "summary"), [(-ERROR, "back by 3h"), (ERROR, "forward by 3h")])
def test_jump_is_a_warning_for_an_hour_longer_than_its_size(clock, environment, seconds, summary):
    jump(clock, seconds)
    run_for(clock, ERROR)

    assert [problem.summary for problem in problems.iter_clock_jumps()] == [f"its clock moved {summary}"]
    assert [finding.level for finding in check_clock()] == ["warning"]
    assert is_clock_in_doubt()

    run_for(clock, HOUR + 1800)

    assert not list(problems.iter_clock_jumps())
    assert [finding.level for finding in check_clock()] == ["ok"]
    assert not is_clock_in_doubt()


def test_doubt_ends_an_hour_after_the_clock_has_returned(clock, environment):
    jump(clock, -400 * DAY)
    jump(clock, 400 * DAY)
    assert is_clock_in_doubt()

    run_for(clock, HOUR + 1800)

    assert not is_clock_in_doubt()


def test_retention_resumes_once_an_operator_confirms_the_clock(clock, environment):
    add_round(environment)
    jump(clock, 400 * DAY, is_stopped=True)
    run_for(clock, 2 * HOUR)
    assert retention.delete_expired() == 0

    call_command("clock", "confirm", stdout=StringIO())

    assert retention.delete_expired() == 1
    assert not list(problems.iter_clock_jumps())
    assert Event.objects.filter(kind=CLOCK_CONFIRMED.name).count() == 1


def test_stop_delays_retention_by_an_hour_and_warns_nobody(clock, environment):
    add_round(environment)
    ClockMonitor().check()
    clock.sleep(9 * DAY)
    assert retention.delete_expired() == 0, "it can start before the clock is checked"

    ClockMonitor().check()
    assert retention.delete_expired() == 0
    assert (list_jump_hours(), list(problems.iter_clock_jumps())) == ([], [])

    run_for(clock, HOUR + 1800)
    assert retention.delete_expired() == 1


def test_short_restart_leaves_the_clock_trusted(clock, environment):
    jump(clock, 600, is_stopped=True)

    assert not is_clock_in_doubt()


def test_limit_lasts_as_long_as_it_was_meant_to(clock, environment):
    cache.set("sign-in-limit", 1, 300)

    jump(clock, -ERROR)

    clock.sleep(290)
    assert cache.get("sign-in-limit")
    clock.sleep(20)
    assert not cache.get("sign-in-limit")


def test_old_failed_round_does_not_become_current(clock, environment):
    add_round(environment, failures=1)
    clock.sleep(15)
    jump(clock, -ERROR)
    run_for(clock, ERROR)
    add_round(environment)

    assert get_readings(environment).error_percent == 0
    assert len(load_recent_rounds([environment], count_requests=True)[environment.pk]) == 1


def test_events_that_an_earlier_version_corrected_keep_their_correction(clock, environment):
    event = Event.objects.latest("seq")
    details = {"offset": "3h", "offset_seconds": ERROR, "first_seq": event.seq, "last_seq": event.seq}
    with transaction.atomic():
        record_event(CLOCK_CORRECTED, environment.organisation, details, by=SYSTEM)

    [corrected] = list_corrected(Event.objects.filter(pk=event.pk))

    assert event.occurred_at - corrected.occurred_at == timedelta(seconds=ERROR)


def test_sign_in_under_the_wrong_clock_does_not_stay_recent(clock, environment, rf):
    request = rf.get("/")
    request.user, request.session = PersonFactory(organisation=environment.organisation).user, SessionStore()
    request.session[SSO_AUTH_TIME_KEY] = {"user": str(request.user.pk), "at": clock.time()}
    assert has_recent_sign_in(request)

    clock.sleep(-ERROR)

    assert not has_recent_sign_in(request)


@pytest.mark.parametrize("steps", [("mark", "fail"), ("fail", "mark")], ids="-".join)
def test_later_verdict_wins_across_a_jump(clock, environment, steps):
    release = Deployment.objects.get()
    person = PersonFactory(organisation=environment.organisation, roles=["incident-commander"])
    clock.sleep(ERROR)
    for step in steps:
        if step == "mark":
            mark_good(Deployment.objects.get(), by=person, reason="Checked")
        else:
            with transaction.atomic():
                Deployment.objects.update(verification_state=VerificationState.FAILED)
                record_event(events.VERIFICATION_FAILED, release, by=SYSTEM, reason="Errors")
                record_stored_facts()
        if step == steps[0]:
            jump(clock, -ERROR)
        clock.sleep(60)

    has_failed = steps[-1] == "fail"
    assert bool(find_live_failure(Environment.objects.get())) is has_failed
    assert (get_eligibility(Deployment.objects.get()).status == TargetStatus.VERIFICATION_FAILED) is has_failed


@pytest.mark.parametrize(("register", "age"), [(event_handler, 0), (event_batch_handler, -180)])
def test_only_batch_handlers_get_stored_times(clock, environment, monkeypatch, register, age):
    received = []
    monkeypatch.setattr(consumers.HANDLERS, "entries", dict(consumers.HANDLERS))
    register("test", events.MARKED_GOOD)(lambda arg: received.extend(arg if isinstance(arg, list) else [arg]))
    person = PersonFactory(organisation=environment.organisation, roles=["incident-commander"])
    clock.sleep(ERROR)
    mark_good(Deployment.objects.get(), by=person, reason="Checked")
    jump(clock, -ERROR)

    consumers.consume_events()

    assert [(get_age_minutes(row.occurred_at), get_age_minutes(row.recorded_at)) for row in received] == [(age, age)]


def test_conditions_keep_their_age_and_can_end_after_the_clock_is_set_back(clock, environment):
    DeploymentFactory(environment=environment, version="v1")
    for failures in [1] * 3 + [0] * 30 + [1] * 3:
        clock.sleep(10)
        add_round(environment, failures=failures)
    jump(clock, -ERROR)

    [condition] = list_conditions([environment.pk], database_now() - timedelta(minutes=1))[environment.pk]
    assert condition.is_open
    assert get_age_minutes(condition.since) == 0

    for _ in range(7):
        clock.sleep(10)
        add_round(environment)
    assert environment.conditions.get(pk=condition.pk).has_recovered
