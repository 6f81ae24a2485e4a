"""After the clock is set back, stored times have their true age and order, and no grant lasts longer."""

from datetime import UTC, datetime, timedelta

import pytest
from django.contrib.sessions.backends.cache import SessionStore
from django.core.cache import cache
from django.db import transaction

from apps.accounts.authentication.reauthentication import SSO_AUTH_TIME_KEY, has_recent_sign_in
from apps.core.clock import database_now
from apps.deployments import events
from apps.deployments.models import Deployment, Environment, Release, VerificationState
from apps.detection.failed_releases.failed_verifications import find_live_failure
from apps.health.models import ProbeRound
from apps.portal.database.clock_jumps import ClockMonitor
from apps.releases.marking import mark_good
from apps.releases.targets.eligibility import TargetStatus, get_eligibility
from apps.rollbacks.engine.worker import write_heartbeat
from apps.timeline import consumers
from apps.timeline.audit_log import SYSTEM, record_event
from apps.timeline.consumers import event_batch_handler, event_handler
from apps.timeline.events import CLOCK_CORRECTED
from apps.timeline.models import Event
from tests import db_cleanup
from tests.accounts.factories import PersonFactory, TokenFactory
from tests.deployments.factories import DeploymentFactory, EnvironmentFactory
from tests.story_model.clock import START

pytestmark = pytest.mark.slow

HOUR = 3600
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


def correct(clock, seconds=ERROR):
    """Set the clock back while the portal is stopped, and start a worker."""
    write_heartbeat()
    clock.sleep(-seconds)
    ClockMonitor().check()


def get_age_minutes(time):
    return round((database_now() - time) / timedelta(minutes=1))


def get_deployment_ages():
    return {row.version: get_age_minutes(row.deployed_at) for row in Deployment.objects.all()}


@pytest.mark.parametrize("is_dated_by_provider", [False, True])
@pytest.mark.parametrize("minutes_apart", [10, 100], ids=["briefly wrong", "wrong for longer than the error"])
def test_deployments_get_their_true_age(clock, environment, minutes_apart, is_dated_by_provider):
    clock.sleep(ERROR)
    for version in ("v1", "v2", "v3"):
        DeploymentFactory(environment=environment, version=version, hours_ago=3 if is_dated_by_provider else 0)
        clock.sleep(60 * minutes_apart)
    log = list(Event.objects.order_by("seq").values_list("occurred_at", "recorded_at"))

    correct(clock)

    ages = {"v0": 60 + 3 * minutes_apart, "v1": 3 * minutes_apart, "v2": 2 * minutes_apart, "v3": minutes_apart}
    assert get_deployment_ages() == ages
    assert {row.version: get_age_minutes(row.first_deployed_at) for row in Release.objects.all()} == ages
    assert list(Event.objects.order_by("seq").values_list("occurred_at", "recorded_at"))[:-1] == log
    assert Environment.objects.get().live_since < database_now()


def test_deployment_before_the_jump_is_noticed_stays_the_newest(clock, environment):
    clock.sleep(ERROR)
    DeploymentFactory(environment=environment, version="v1")
    write_heartbeat()
    clock.sleep(5 - ERROR)
    DeploymentFactory(environment=environment, version="v2")
    clock.sleep(HOUR)

    ClockMonitor().check()

    assert get_deployment_ages() == {"v0": 120, "v1": 60, "v2": 60}
    assert [row.version for row in Deployment.objects.order_by("deployed_at")] == ["v0", "v1", "v2"]
    assert [row.deployment.version for row in environment.live_periods.order_by("started_at")] == ["v0", "v1", "v2"]


def test_audit_log_reveals_a_jump_that_no_worker_saw_and_each_jump_is_corrected_once(clock, environment):
    for number in (1, 2):
        clock.sleep(ERROR)
        DeploymentFactory(environment=environment, version=f"v{number}")
        monitors = [ClockMonitor() for _ in range(2)]
        for monitor in monitors:
            monitor.check()
        clock.sleep(-ERROR)
        for monitor in (ClockMonitor(), *monitors, ClockMonitor()):
            monitor.check()
        assert Event.objects.filter(kind=CLOCK_CORRECTED.name).count() == number
        clock.sleep(600)

    assert get_deployment_ages() == {"v0": 80, "v1": 20, "v2": 10}


def test_tokens_and_limits_last_as_long_as_they_were_meant_to(clock, environment):
    person = PersonFactory(organisation=environment.organisation)
    earlier = TokenFactory(person=person, expires_at=database_now() + timedelta(days=1))
    clock.sleep(ERROR)
    later = TokenFactory(person=person, expires_at=database_now() + timedelta(days=1))
    cache.set("sign-in-limit", 1, 300)

    correct(clock)

    for token in (earlier, later):
        token.refresh_from_db()
    assert get_age_minutes(earlier.expires_at) == get_age_minutes(later.expires_at) == -24 * 60
    clock.sleep(290)
    assert cache.get("sign-in-limit")
    clock.sleep(20)
    assert not cache.get("sign-in-limit")


def test_sign_in_under_the_wrong_clock_does_not_stay_recent(clock, environment, rf):
    request = rf.get("/")
    request.user, request.session = PersonFactory(organisation=environment.organisation).user, SessionStore()
    request.session[SSO_AUTH_TIME_KEY] = {"user": str(request.user.pk), "at": clock.time()}
    assert has_recent_sign_in(request)

    clock.sleep(-ERROR)

    assert not has_recent_sign_in(request)


@pytest.mark.parametrize("steps", [("mark", "fail"), ("fail", "mark")], ids="-".join)
def test_later_verdict_wins_across_a_correction(clock, environment, steps):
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
        if step == steps[0]:
            correct(clock)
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
    correct(clock)

    consumers.consume_events()

    assert [(get_age_minutes(row.occurred_at), get_age_minutes(row.recorded_at)) for row in received] == [(age, age)]


def test_old_failed_round_does_not_become_current(clock, environment):
    for failures in (1, 0):
        clock.sleep(ERROR - 15)
        ProbeRound.objects.create(
            organisation=environment.organisation,
            environment=environment,
            at=database_now(),
            requests=1,
            failures=failures,
        )
    clock.sleep(30)

    correct(clock)

    assert [row.failures for row in ProbeRound.objects.all()] == [0]


def test_clock_that_lost_its_time_leaves_the_history_alone(clock, environment):
    history = list(Deployment.objects.values_list("deployed_at", "created_at"))

    correct(clock, clock.time() - datetime(2000, 1, 1, tzinfo=UTC).timestamp())

    assert list(Deployment.objects.values_list("deployed_at", "created_at")) == history
    assert get_age_minutes(Environment.objects.get().live_since) == 60
