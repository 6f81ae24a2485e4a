"""A coordinated rollback cannot deadlock or get stuck, and its pauses and time limits hold."""

from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import pytest
from django.db import connection, transaction

from apps.accounts.lifecycle import deactivate_person
from apps.deployments.freezes.kill_switch import lock_switches
from apps.deployments.models import FreezeSwitch
from apps.releases.tracking import host_polling
from apps.rollbacks import lifecycle, paused_runs
from apps.rollbacks.engine import loop
from apps.rollbacks.groups import coordinator
from apps.rollbacks.groups import lifecycle as groups
from apps.rollbacks.groups.proposals import MemberRequest
from apps.rollbacks.models import Rollback
from apps.timeline.audit_log import SYSTEM
from apps.timeline.isolation.row_security import clear_tenant, set_tenant
from tests.accounts.factories import PersonFactory
from tests.rollbacks.fleet import BOTH_APPROVERS, ROLLBACK_STEP, backdate_group, get_member, get_states
from tests.rollbacks.support.group_stages import approve_single_run
from tests.rollbacks.support.shared_setup import shared_setup
from tests.rollbacks.time_travel import backdate_run, fast_forward

LONG_PAUSE = timedelta(hours=2)
HOLD_STEP = "{name: Stays healthy, check: {path: /health, holds_minutes: 15, within_seconds: 600}}"


def start_monitoring_run(fleet, environment):
    """Return a single run that has made its change and waits for its check's hold time."""
    revision, fleet.revision = (
        fleet.revision,
        fleet.publish("monitored", BOTH_APPROVERS, f"{ROLLBACK_STEP}, {HOLD_STEP}"),
    )
    run = approve_single_run(fleet, environment)
    fleet.revision = revision
    for _ in range(30):
        loop.advance(run.pk)
        run.refresh_from_db()
        if run.steps.get(position=2).hold_progress:
            return run
        fast_forward(run, fleet.outside)
    raise AssertionError(f"the run is {run.state}, not monitoring")


def count_lockable_rows(fleet, table, lock_mode):
    """Return how many of the table's rows another connection can lock without waiting."""

    def count():
        set_tenant(fleet.organisation.pk)
        try:
            with connection.cursor() as cursor:
                cursor.execute(f"SELECT FROM {table} FOR {lock_mode} SKIP LOCKED")
                return cursor.rowcount
        finally:
            clear_tenant()
            connection.close()

    with ThreadPoolExecutor(1) as pool:
        return pool.submit(count).result()


@pytest.fixture
@shared_setup
def group(fleet):
    """An approved group."""
    return fleet.approve(fleet.propose())


def test_error_in_one_group_does_not_block_the_others(fleet, monkeypatch, caplog):
    older_group = fleet.propose([fleet.web], [fleet.eu])
    groups.cancel(older_group, by=fleet.rae, reason="Frees the environments")
    broken_group, coordinated = fleet.propose([fleet.web], [fleet.eu]), []

    def coordinate(group_id):
        if group_id == broken_group.pk:
            raise RuntimeError("broken")
        coordinated.append(group_id)
        return True

    monkeypatch.setattr("apps.rollbacks.models.groups.RollbackGroupQuerySet.unfinished", lambda queryset: queryset)
    monkeypatch.setattr(coordinator, "coordinate", coordinate)
    assert (coordinator.coordinate_unfinished(), coordinated) == (1, [older_group.pk])
    assert str(broken_group.pk) in caplog.text


def test_group_lock_does_not_block_the_foreign_key_check_of_a_worker(fleet, group):

    with transaction.atomic():
        coordinator.lock_group(group.pk)
        assert count_lockable_rows(fleet, "approvals_question", "KEY SHARE") == 3


def test_freeze_locks_the_switches_of_all_members_at_once(fleet):
    fleet.approve(fleet.propose([fleet.web], [fleet.eu]))
    with transaction.atomic():
        lock_switches(FreezeSwitch.objects.filter(environment=fleet.eu), fleet.organisation.pk)
        assert count_lockable_rows(fleet, "deployments_freezeswitch", "SHARE") == 1  # that of `us`


def test_stale_group_leaves_a_monitoring_run_alone(fleet):
    monitoring_run = start_monitoring_run(fleet, fleet.us)
    runs = Rollback.objects.filter(pk=monitoring_run.pk)
    runs.update(pause_requested=True)  # keeps the group queued
    group = fleet.approve(
        fleet.propose([fleet.web], [fleet.eu, MemberRequest(fleet.us, fleet.revision, "v1.1.0", reason="Known good")])
    )
    fleet.deploy_externally(fleet.eu)
    host_polling.poll_host_now(fleet.eu)
    runs.update(pause_requested=False)
    assert (fleet.run(group).state, runs.get().state) == ("cancelled", "running")


def test_group_supersedes_a_monitoring_run(fleet):
    monitoring_run = start_monitoring_run(fleet, fleet.us)
    group = fleet.approve(
        fleet.propose([fleet.web], [MemberRequest(fleet.us, fleet.revision, "v1.1.0", reason="Known good")])
    )
    monitoring_run.refresh_from_db()
    assert (monitoring_run.state, fleet.run(group).state) == ("superseded", "succeeded")


def test_queued_group_ends_if_the_previous_version_cancels_one_member(fleet):
    group = fleet.propose()
    single_run = approve_single_run(fleet, fleet.us)
    fleet.approve(group)
    for run in (get_member(group, fleet.us), single_run):
        lifecycle.cancel(run, by=fleet.rae, reason="Not needed")
    loop.advance(single_run.pk)
    assert (fleet.run(group).state, get_states(group)) == ("cancelled", ["cancelled"] * 3)


def test_confirmation_by_a_deactivated_user_starts_nothing(fleet):
    unreviewed = fleet.publish("unreviewed", "approvals: {all_of: []}", HOLD_STEP)  # changes nothing
    reviewed = fleet.publish("reviewed", "approvals: {all_of: [client-success-lead]}")
    group = fleet.propose([MemberRequest(fleet.eu, unreviewed)], [MemberRequest(fleet.web, reviewed)])
    confirmer = PersonFactory(organisation=fleet.organisation, roles=["incident-commander"])
    fleet.vote(group, confirmer)
    assert get_member(group, fleet.eu).approval_request.confirmed_by == confirmer
    deactivate_person(confirmer, by=SYSTEM)

    assert fleet.vote(group, fleet.cleo).state == "awaiting_approval"
    assert fleet.vote(group, fleet.rae).state == "running"


def test_accepted_stage_does_not_count_as_waiting(fleet):
    fleet.reject_changes(fleet.web, status=403)
    group = fleet.run(fleet.approve(fleet.propose([fleet.web], [fleet.eu], [fleet.us])))
    groups.continue_after_failure(group, by=fleet.rae, stage=1, reason="The API is independent")
    backdate_group(group, LONG_PAUSE)  # the second stage takes longer than the approval was valid
    assert get_states(fleet.run(group)) == ["needs_operator", "succeeded", "succeeded"]


def test_member_that_needs_approval_to_resume_keeps_the_group_paused(fleet):
    group = fleet.approve(fleet.propose([fleet.web], [fleet.eu]))
    member = get_member(group, fleet.web)
    fleet.outside.inject_fault("status", slug="vercel", status=503, mark="prj_web")
    loop.advance(member.pk)
    groups.pause(group, by=fleet.rae, reason="Checking the dashboards")
    fleet.run(group)
    backdate_run(member, LONG_PAUSE)

    assert groups.resume(group, by=fleet.rae, reason="All clear").state == "paused"
    assert paused_runs.get_open_resume_requests(member).exists()
    groups.pause(group, by=fleet.rae, reason="Not yet")
    assert not paused_runs.get_open_resume_requests(member).exists()


def test_member_that_is_being_cancelled_does_not_prevent_resuming(fleet, group):
    groups.pause(group, by=fleet.rae, reason="Checking the dashboards")
    backdate_group(group, LONG_PAUSE)
    groups.resume(group, by=fleet.rae, reason="All clear")
    assert get_member(group, fleet.web).state == "cancelling"
    groups.pause(group, by=fleet.rae, reason="Checking again")
    assert not groups.resume(group, by=fleet.rae, reason="All clear").pause_requested
