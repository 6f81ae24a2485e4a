"""The periodic task: leases, failure isolation, fairness and rate limits."""

import threading
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import pytest
from django.db import connection, connections
from django.utils import timezone

from apps.accounts.permissions import FULL_VISIBILITY
from apps.readiness import rechecks, scheduler
from apps.readiness.current import get_readiness
from apps.readiness.models import EnvironmentReadiness
from apps.timeline.consumers import consume_events
from tests.accounts.factories import OrganisationFactory
from tests.deployments.factories import EnvironmentFactory
from tests.providers.factories import ConnectionFactory
from tests.readiness.storage.conftest import advance_time, get_row
from tests.readiness.support.scheduler import TIMEOUT_SECONDS, create_environments, fast_pacing, make_due
from tests.rollbacks.conftest import scenario

__all__ = ["fast_pacing", "scenario"]


pytestmark = pytest.mark.django_db(transaction=True)


def run_worker():
    try:
        return scheduler.run_due_checks()
    finally:
        connections.close_all()


def test_workers_share_the_checks_and_evaluate_outside_a_transaction(evaluate):
    environments = create_environments(6)
    transaction_states = []
    evaluate.side_effect = lambda environment: transaction_states.append(connection.in_atomic_block)
    make_due(environments)
    with ThreadPoolExecutor(3) as workers:
        passes = [workers.submit(run_worker) for _ in range(3)]
    assert sum(worker_pass.result() for worker_pass in passes) == 6
    assert set(evaluate.environments) == set(environments)
    assert transaction_states == [False] * 6
    assert scheduler.run_due_checks() == 0
    assert not EnvironmentReadiness.objects.exclude(lease_expires_at=None).exists()


def test_check_of_a_dead_worker_is_repeated_when_its_lease_expires(evaluate):
    make_due(create_environments(1))
    EnvironmentReadiness.objects.update(lease_expires_at=timezone.now() + scheduler.LEASE)
    assert scheduler.run_due_checks() == 0
    advance_time(seconds=scheduler.LEASE.total_seconds())
    assert scheduler.run_due_checks() == 1


def test_failing_check_is_logged_and_does_not_stop_the_others(evaluate, caplog):
    broken, *others = environments = create_environments(3)
    evaluate.side_effect = lambda environment: 1 / (environment != broken)
    make_due(environments)
    assert scheduler.run_due_checks() == 3
    assert [get_row(environment).state for environment in environments] == ["unknown", "ready", "ready"]
    assert [record.exc_info[0] for record in caplog.records if record.exc_info] == [ZeroDivisionError]
    assert scheduler.run_due_checks() == 0


@pytest.mark.parametrize("is_same_organisation", [True, False])
def test_hung_provider_does_not_delay_other_environments(evaluate, is_same_organisation):
    organisation = OrganisationFactory()
    slow = [
        create_environments(1, organisation, connections={"hosting": ConnectionFactory(organisation=organisation)})[0]
        for _ in range(scheduler.MAX_CONCURRENT_CHECKS + 1)
    ]
    [fast] = create_environments(1, organisation if is_same_organisation else None)
    is_hanging, is_fast_checked = threading.Event(), threading.Event()

    def hang_until_fast_is_checked(environment):
        if environment == fast:
            is_fast_checked.set()
        is_hanging.set()
        assert is_fast_checked.wait(TIMEOUT_SECONDS)

    evaluate.side_effect = hang_until_fast_is_checked
    make_due(slow)
    with ThreadPoolExecutor(1) as worker:
        worker_pass = worker.submit(run_worker)
        assert is_hanging.wait(TIMEOUT_SECONDS)
        make_due([fast])
    assert worker_pass.result() == len(slow) + 1
    assert set(EnvironmentReadiness.objects.values_list("state", flat=True)) == {"ready"}


def test_backlog_of_one_organisation_does_not_go_before_another(evaluate, monkeypatch):
    monkeypatch.setattr(scheduler, "MAX_CONCURRENT_CHECKS", 1)
    make_due(create_environments(4))
    [latecomer] = create_environments(1)
    make_due([latecomer])
    scheduler.run_due_checks()
    assert evaluate.environments.index(latecomer) == 1


def test_environments_that_share_a_hosting_connection_are_checked_one_at_a_time(evaluate):
    hosting = ConnectionFactory()
    make_due(create_environments(2, hosting.organisation, connections={"hosting": hosting}))
    may_finish = threading.Event()
    evaluate.side_effect = lambda environment: may_finish.wait(TIMEOUT_SECONDS)
    dispatcher = scheduler.Dispatcher()
    (future,) = dispatcher.start_checks([])
    assert dispatcher.start_checks(dispatcher.running) == {}
    may_finish.set()
    future.result(TIMEOUT_SECONDS)
    assert scheduler.run_due_checks() == 1


def test_routine_checks_are_paced_and_follow_requested_ones(evaluate, monkeypatch):
    monkeypatch.setattr(scheduler, "MAX_CONCURRENT_CHECKS", 1)
    monkeypatch.setattr(scheduler, "ROUTINE_CHECK_SPACING_SECONDS", 60)
    *_, requested = create_environments(4)
    rechecks.schedule_new_environments()
    make_due([requested])
    assert scheduler.run_due_checks() == 2
    assert evaluate.environments[0] == requested


@pytest.mark.parametrize(("min_poll_seconds", "burst", "minutes_per_check"), [(0, 10, 1), (60, 2, 4)])
def test_constant_changes_are_throttled_to_suit_the_provider(
    evaluate, monkeypatch, min_poll_seconds, burst, minutes_per_check
):
    monkeypatch.setattr(scheduler, "get_min_interval", lambda slug: timedelta(seconds=min_poll_seconds))
    [environment] = create_environments(1)

    def change_and_run():
        rechecks.request_recheck([environment.pk])
        EnvironmentReadiness.objects.update(due_at=timezone.now())
        return scheduler.run_due_checks()

    assert sum(change_and_run() for _ in range(burst + 2)) == burst
    advance_time(minutes=minutes_per_check)
    assert [change_and_run(), change_and_run()] == [1, 0]


def test_check_waits_briefly_for_an_active_run(scenario, evaluate):
    scenario.approve(scenario.propose())
    make_due([scenario.environment])
    assert scheduler.run_due_checks() == 0
    advance_time(seconds=scheduler.MAX_WAIT_FOR_RUN.total_seconds())
    assert scheduler.run_due_checks() == 1


def test_new_environment_gets_a_real_result_from_the_periodic_tasks():
    environment = EnvironmentFactory()
    consume_events()
    advance_time(seconds=6)
    assert scheduler.run_due_checks() == 1
    readiness = get_readiness(environment, FULL_VISIBILITY)
    assert readiness.state == "not_ready"
    assert "target" in [check.name for check in readiness.problems]
