"""An unattended drill rolls back, restores the environment and reports its result."""

from __future__ import annotations

from datetime import timedelta

import pytest
from django.utils import timezone

from apps.communications.runs import stopped_runs
from apps.core.exceptions import ApplicationError
from apps.deployments.freezes import start_freeze
from apps.deployments.models import Deployment, Pin
from apps.deployments.services import lifecycle as deployments
from apps.drills import lifecycle
from apps.drills.models import Drill, DrillSchedule
from apps.drills.unattended import results, schedules, starting
from apps.incidents.models import Incident
from apps.notifications.models import Notification
from apps.releases.tracking import host_polling
from apps.rollbacks import lifecycle as rollbacks
from apps.rollbacks import proposals
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.plan_types import load_plan
from apps.status_pages.models import Update
from apps.timeline.audit_log import SYSTEM
from apps.timeline.consumers import consume_events
from tests.drills.unattended.conftest import HOSTING_PLAYBOOK, PLAYBOOK
from tests.incidents.factories import record_probe_round
from tests.racing import race_pool
from tests.rollbacks.conftest import deploy_externally


def assert_restored(scenario):
    environment = host_polling.poll_host_now(scenario.environment)
    assert (environment.live, environment.host_report["live"]) == (scenario.bad, scenario.bad.reference)
    assert environment.host_report["pinned"] == ""
    assert not Pin.objects.filter(lifted_at=None).exists()
    assert not Deployment.objects.exclude(rolled_back_by="").exists()
    assert not Incident.objects.active().exists()


def assert_no_one_was_paged(scenario):
    consume_events()
    stopped_runs.notify_operators()
    assert not Notification.objects.filter(deduplication_key__regex="^(started|ended|incident-outcome):").exists()
    assert not Notification.objects.filter(connection=scenario.get_connection("paging")).exists()
    assert scenario.list_changes("pagerduty") == []
    assert not Update.objects.exists()


def test_drill_rolls_back_and_leaves_the_environment_as_it_was(scenario):
    schedule = scenario.schedule()
    drill = scenario.run_drill()
    run = Rollback.objects.get()
    assert (drill.state, drill.outcome, run.state) == ("held", "worked", "succeeded")
    assert (run.target, run.requester) == (scenario.good, scenario.rae)
    undone_steps = run.steps.filter(compensated=True).order_by("position")
    assert [step.name for step in undone_steps] == ["Turn off the flags", "Roll back"]
    assert (len(scenario.list_changes("vercel")), len(scenario.list_changes("launchdarkly"))) == (2, 2)
    assert [step["name"] for step in load_plan(run)["left_out"]] == ["Page the team", "Move sessions"]
    assert_restored(scenario)
    assert_no_one_was_paged(scenario)
    releases = Deployment.objects.filter(pk__in=[scenario.good.pk, scenario.bad.pk])
    assert set(releases.values_list("verification_state", flat=True)) == {"inconclusive"}
    assert (run.stages.count(), run.incident.checklists.count(), scenario.list_emails()) == (0, 0, [])
    assert DrillSchedule.objects.get().next_run_at == schedule.next_run_at + timedelta(days=7)
    assert starting.start_due_drills() == 0


def run_with_failed_requests(scenario):
    """Run a drill whose restart fails a request, and return it while that still counts towards the error rate."""
    scenario.schedule(HOSTING_PLAYBOOK)
    drill = scenario.start_drill()
    scenario.run(Rollback.objects.get())
    record_probe_round(scenario.environment, failures=1)
    assert Rollback.objects.get().state == "succeeded"
    assert results.follow_running_drills() == 0
    return drill


def test_drill_waits_for_the_errors_of_its_own_restart_to_pass(scenario):
    drill = run_with_failed_requests(scenario)
    record_probe_round(scenario.environment, failures=0)
    assert results.follow_running_drills() == 1
    drill.refresh_from_db()
    assert (drill.outcome, scenario.list_emails()) == ("worked", [])
    assert_restored(scenario)


def test_environment_that_stays_unhealthy_keeps_the_incident_open(scenario, monkeypatch):
    drill = run_with_failed_requests(scenario)
    monkeypatch.setattr(results, "MAX_RECOVERY_TIME", timedelta())
    assert results.follow_running_drills() == 1
    assert Incident.objects.active().get() == drill.incident
    assert len(scenario.list_emails()) == 1


def test_single_drill_ends_its_pre_approval(scenario):
    scenario.schedule(HOSTING_PLAYBOOK, every_days=None)
    assert scenario.run_drill().outcome == "worked"
    assert not DrillSchedule.objects.active().exists()


def test_missing_write_permission_fails_the_drill_and_undoes_earlier_steps(scenario):
    scenario.schedule()
    scenario.outside.inject_fault("status", slug="vercel", status=403, times=99)
    drill = scenario.start_drill()
    assert scenario.run(Rollback.objects.get()).state == "needs_operator"
    assert_no_one_was_paged(scenario)
    drill = scenario.finish_drill(drill)
    assert (drill.outcome, Rollback.objects.get().state) == ("failed", "failed")
    assert len(scenario.list_changes("launchdarkly")) == 2
    (email,) = scenario.list_emails()
    assert "“Roll back” failed" in email
    assert "403" in email
    assert_restored(scenario)


def test_failed_check_still_restores_the_release(scenario):
    scenario.schedule(HOSTING_PLAYBOOK.replace("status: 200", "status: 204"))
    assert scenario.run_drill().outcome == "failed"
    assert_restored(scenario)


def test_failed_optional_step_passes_with_issues(scenario):
    scenario.schedule(PLAYBOOK.replace('{prefix: "share:"}', '{prefix: "share:"}, on_failure: continue'))
    scenario.outside.inject_fault("status", slug="upstash", status=401, reads=None, times=99)
    assert scenario.run_drill().outcome == "trouble"
    assert "“Clear the cache” failed" in scenario.list_emails()[0]
    assert_restored(scenario)


def test_failed_restore_is_reported_and_leaves_the_incident_open(scenario):
    scenario.schedule()
    scenario.outside.inject_fault("status", slug="vercel", status=403, path="promote", times=99)
    drill = scenario.run_drill()
    assert (drill.outcome, Rollback.objects.get().state) == ("failed", "cancelled")
    assert "v2.31.0 was live before the drill, and v2.30.4 is live now" in scenario.list_emails()[0]
    assert Incident.objects.active().get() == drill.incident
    assert not Deployment.objects.exclude(rolled_back_by="").exists()
    assert_no_one_was_paged(scenario)


def test_unreadable_state_fails_the_drill_before_any_change(scenario):
    scenario.schedule()
    scenario.outside.inject_fault("status", slug="launchdarkly", status=401, reads=True, times=99)
    drill = scenario.start_drill()
    assert (drill.outcome, Rollback.objects.count(), len(scenario.list_emails())) == ("failed", 0, 1)
    assert_restored(scenario)


def test_release_deployed_during_the_drill_is_not_replaced(scenario):
    scenario.schedule(PLAYBOOK.replace("status: 200, within_seconds: 10", "status: 204, within_seconds: 120"))
    drill = scenario.start_drill()
    run = scenario.run(Rollback.objects.get(), until=lambda run: run.steps.last().state == "running")
    deploy_externally(scenario, "v2.29.1")
    host_polling.poll_host_now(run.environment)
    results.follow_running_drills()
    scenario.finish_drill(drill)
    assert Rollback.objects.get().state == "cancelled"
    assert host_polling.poll_host_now(run.environment).live.version == "v2.29.1"


def test_run_is_cancelled_if_production_starts_to_use_its_connection(scenario):
    scenario.schedule()
    drill = scenario.start_drill()
    deployments.change_environment(
        scenario.production, by=SYSTEM, connections={"flags": scenario.get_connection("flags")}
    )
    results.follow_running_drills()
    assert scenario.finish_drill(drill).is_skipped
    assert scenario.list_changes("launchdarkly") == []


def test_run_that_is_blocked_for_too_long_is_cancelled(scenario):
    scenario.schedule()
    drill = scenario.start_drill()
    start_freeze(scenario.organisation, by=scenario.rae, stops="rollbacks", scope="organisation", reason="Stop")
    Drill.objects.update(started_at=timezone.now() - timedelta(hours=3))
    results.follow_running_drills()
    assert scenario.finish_drill(drill).is_skipped
    assert "did not finish in time" in scenario.list_emails()[0]
    assert_restored(scenario)


def test_users_stop_a_drill_by_cancelling_its_run(scenario):
    scenario.schedule()
    drill = scenario.start_drill()
    with pytest.raises(ApplicationError, match="cancel its run"):
        lifecycle.close(drill, by=scenario.rae, outcome="worked", lessons="Fine")
    with pytest.raises(ApplicationError, match="cancel its run"):
        lifecycle.cancel(drill, by=scenario.rae, reason="Not today")
    rollbacks.cancel(Rollback.objects.get(), by=scenario.rae, reason="Not today")
    assert scenario.finish_drill(drill).is_skipped
    assert_restored(scenario)


def test_concurrent_workers_start_a_drill_once(scenario):
    scenario.schedule()
    with race_pool(3) as pool:
        outcomes = pool.run_simultaneously(*[starting.start_due_drills] * 3)
    assert sum(outcome.value for outcome in outcomes) == 1
    assert (Drill.objects.get().state, Rollback.objects.get().state) == ("under_way", "queued")


def test_drill_of_a_crashed_worker_is_skipped_and_not_started_again(scenario, monkeypatch):
    def crash(*args, **kwargs):
        raise SystemExit

    scenario.schedule()
    with monkeypatch.context() as patch, pytest.raises(SystemExit):
        patch.setattr(proposals, "prepare", crash)
        starting.start_due_drills()
    assert (starting.start_due_drills(), results.follow_running_drills()) == (0, 0)
    Drill.objects.update(started_at=timezone.now() - timedelta(minutes=16))
    assert results.follow_running_drills() == 1
    assert (Drill.objects.get().is_skipped, Rollback.objects.count(), len(scenario.list_emails())) == (True, 0, 1)
    assert_restored(scenario)


def test_revocation_during_planning_prevents_the_start(scenario, monkeypatch):
    schedule, prepare = scenario.schedule(), proposals.prepare

    def prepare_and_revoke(*args, **kwargs):
        schedules.revoke(schedule, by=scenario.ava)
        return prepare(*args, **kwargs)

    monkeypatch.setattr(proposals, "prepare", prepare_and_revoke)
    assert scenario.start_drill().is_skipped
    assert not Rollback.objects.exists()
    assert_restored(scenario)


def test_unattended_drill_does_not_replace_a_planned_one(scenario):
    schedule = scenario.schedule()
    planned = lifecycle.plan(schedule.playbook, by=scenario.ava, day=timezone.localdate() + timedelta(days=3))
    assert starting.start_due_drills() == 1
    assert lifecycle.plan(schedule.playbook, by=scenario.ava, day=timezone.localdate() + timedelta(days=4)) == planned
    assert sorted(Drill.objects.values_list("state", flat=True)) == ["planned", "under_way"]
