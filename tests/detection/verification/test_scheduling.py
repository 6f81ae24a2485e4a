"""The periodic tasks: idle cost, several workers, failure isolation, replay, retention and the upgrade."""

import threading
from datetime import timedelta
from importlib import import_module

import pytest
from django.db import connection
from django.utils import timezone

from apps.core.periodic_tasks import PeriodicTask, list_periodic_tasks
from apps.deployments.models import Deployment
from apps.health.models import ReleaseObservation, VerificationSample
from apps.portal.database.retention import RETENTION_RULES
from apps.releases.verification import observations, polling, sampling
from apps.rollbacks.engine import periodic
from apps.rollbacks.engine.due_query import DueQuery
from apps.timeline.models import Event
from tests.detection.verification.conftest import create_team

TASKS = [task for task in list_periodic_tasks() if task.function.__module__ == polling.__name__]


def check_due():
    return DueQuery([task.due_conditions for task in TASKS]).execute()


def test_idle_portal_gets_no_extra_statement_call_or_request(team):
    release = team.deploy("v1")
    assert any(check_due())
    team.run(release)
    request_count = team.site.request_count
    team.run(release)
    assert team.site.request_count == request_count
    assert check_due() == (False, False)
    # Tasks with the same interval share one statement for their due conditions.
    intervals = {task.interval_seconds for task in list_periodic_tasks() if task.due_conditions and task not in TASKS}
    assert {task.interval_seconds for task in TASKS} <= intervals

    assert [count_idle_calls(task.max_skip_seconds) for task in TASKS] == [0, 0]
    assert count_idle_calls(max_skip_seconds=0) > 0


def count_idle_calls(max_skip_seconds):
    calls = []
    task = PeriodicTask("job", 1, lambda: calls.append(1), (polling.get_due_checks,), max_skip_seconds)
    runner = periodic.TaskRunner(task, threading.Event())
    remaining_checks = [False] * 5

    def report_nothing_due():
        runner.is_due = remaining_checks.pop()
        if not remaining_checks:
            runner.stopping.set()
        return True

    runner.checked.wait = report_nothing_due
    runner.run()
    return len(calls)


def test_second_worker_neither_starts_nor_samples_what_the_first_has_claimed(team):
    release = team.deploy("v1")
    assert [observations.start(release, team.now), observations.start(release, team.now)] == [True, False]
    team.now += timedelta(seconds=15)
    (claimed,) = polling._claim(polling.get_due_checks(team.now), "next_check_at", polling.CHECK_LEASE, team.now)
    team.poll()
    assert team.site.request_count == 0

    team.now += polling.CHECK_LEASE
    team.poll()

    assert observations.advance(claimed, [VerificationSample(measured_at=team.now)], team.now) is None
    assert VerificationSample.objects.count() == 1


def test_error_in_one_environment_does_not_stop_another(team, monkeypatch, caplog):
    other_team = create_team(team.site)
    sample_public_url = sampling.sample_public_url

    def fail_for_other_team(environment, *args):
        if environment == other_team.environment:
            raise RuntimeError("Broken")
        return sample_public_url(environment, *args)

    monkeypatch.setattr(sampling, "sample_public_url", fail_for_other_team)
    other_release = other_team.deploy("v1")

    assert team.run(team.deploy("v1"), 180).state == "verified"
    assert team.run(other_release, 60).state == "inconclusive"
    assert {record.name for record in caplog.records if record.exc_info} == {"apps.core.task_isolation"}


def test_failure_is_not_stored_if_the_host_already_serves_a_newer_release(team, monkeypatch):
    release = team.deploy("v1")
    team.run(release, 30)
    team.site.status = 500
    monkeypatch.setattr(polling.host_polling, "poll_host_now", lambda environment: team.deploy("v2"))

    assert team.run(release, 60).state == "inconclusive"


@pytest.mark.core
@pytest.mark.parametrize(
    ("failures", "live_seconds", "state", "decided_after"),
    [(0, 600, "verified", 120), (10, 600, "failed", 30), (0, 59, "inconclusive", 60)],
)
def test_replay_stores_the_verdict_with_the_time_at_which_it_was_reached(
    team, failures, live_seconds, state, decided_after
):
    release = team.deploy("v1")
    started_at = team.now
    samples = [
        VerificationSample(measured_at=started_at + timedelta(seconds=seconds), requests=10, failures=failures)
        for seconds in range(0, 600, 10)
    ]
    team.now += timedelta(seconds=live_seconds)
    team.deploy("v2")

    assert observations.replay(release.live_periods.get(), samples, now=timezone.now()).state == state

    assert team.run(release, 1).state == state
    event = Event.objects.get(subject_id=str(release.pk), kind__startswith="release.")
    assert event.occurred_at == started_at + timedelta(seconds=decided_after)


def test_retention_deletes_samples_and_keeps_the_verdict(team):
    release = team.deploy("v1")
    team.run(release, 60)
    delete_batch = RETENTION_RULES["verification-samples"].delete_batch
    assert delete_batch(timezone.now()) == 0
    team.run(release)

    assert delete_batch(timezone.now()) > 0
    assert not VerificationSample.objects.exists()
    assert ReleaseObservation.objects.get().state == "verified"


def test_release_that_is_live_at_the_upgrade_is_observed(team):
    earlier, live = team.deploy("v1"), team.deploy("v2")
    Deployment.objects.update(verification_state="", verification_reason="")

    with connection.cursor() as cursor:
        cursor.execute(import_module("apps.deployments.migrations.0019_verification_queue").QUEUE_LIVE_DEPLOYMENTS_SQL)

    assert team.run(live).state == "verified"
    earlier.refresh_from_db()
    assert earlier.verification_state == ""
