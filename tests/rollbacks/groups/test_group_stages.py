"""A coordinated rollback reserves its environments, runs its stages in order and stops as a whole."""

from datetime import timedelta

import pytest
from django.db import DatabaseError, transaction
from django.utils import timezone

from apps.accounts.permissions import FULL_VISIBILITY
from apps.core.exceptions import ApplicationError, ForbiddenError
from apps.deployments.freezes import lifting, start_freeze
from apps.deployments.models import Deployment, Environment
from apps.releases.still_running import list_warnings
from apps.releases.tracking import host_polling
from apps.rollbacks import commands, lifecycle
from apps.rollbacks.engine import loop
from apps.rollbacks.groups import coordinator
from apps.rollbacks.groups import lifecycle as groups
from apps.rollbacks.models import Rollback, RollbackGroup
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from tests.rollbacks.fleet import backdate_group, get_member, get_states
from tests.rollbacks.support.group_stages import approve_single_run
from tests.rollbacks.support.shared_setup import shared_setup


def get_incident_state(fleet):
    fleet.incident.refresh_from_db()
    return fleet.incident.state


def get_sqlstate(write):
    with pytest.raises(DatabaseError) as error, transaction.atomic():
        write()
    return error.value.__cause__.sqlstate


@pytest.fixture
@shared_setup
def group(fleet):
    """An approved group."""
    return fleet.approve(fleet.propose())


@pytest.fixture
@shared_setup
def blocked_group(fleet, group):
    """A group whose first stage has failed."""
    fleet.reject_changes(fleet.web)
    group = fleet.run(group)
    assert fleet.list_changed() == []
    return group


def test_stages_run_in_order_and_the_incident_is_monitored_at_the_end(fleet, group):
    group = fleet.run(group)
    assert (group.state, get_incident_state(fleet)) == ("succeeded", "monitoring")
    changed = fleet.list_changed()
    assert (changed[0], sorted(changed[1:])) == ("web", ["eu", "us"])
    assert {environment.live.version for environment in Environment.objects.all()} == {"v1.1.0"}
    kinds = list(Event.objects.order_by("id").values_list("kind", flat=True))
    second_stage_at = len(kinds) - kinds[::-1].index("rollback_group.stage_started")
    assert kinds[:second_stage_at].count("rollback.succeeded") == kinds[:second_stage_at].count("rollback.started") == 1
    assert kinds.count("rollback_group.succeeded") == 1


def test_failed_member_holds_later_stages_until_an_operator_continues(fleet, blocked_group):
    assert (blocked_group.state, get_states(blocked_group)) == ("needs_operator", ["failed", "queued", "queued"])
    assert get_incident_state(fleet) == "rolling_back"
    with pytest.raises(ForbiddenError):
        groups.continue_after_failure(blocked_group, by=fleet.cleo, stage=1, reason="The API is independent")
    with pytest.raises(ApplicationError):
        groups.continue_after_failure(blocked_group, by=fleet.rae, stage=2, reason="The API is independent")

    groups.continue_after_failure(blocked_group, by=fleet.rae, stage=1, reason="The API is independent")
    group = fleet.run(blocked_group)
    assert (group.state, get_states(group)) == ("failed", ["failed", "succeeded", "succeeded"])
    assert get_incident_state(fleet) == "investigating"


def test_waiting_stages_give_up_when_the_approval_has_lapsed(fleet, blocked_group):
    backdate_group(blocked_group, timedelta(hours=2))
    assert (fleet.run(blocked_group).state, get_states(blocked_group)) == ("failed", ["failed", *["cancelled"] * 2])


def test_cancelling_one_member_cancels_the_group(fleet, blocked_group):
    commands.cancel(get_member(blocked_group, fleet.us), by=fleet.rae, reason="Fixing forward")
    assert (fleet.run(blocked_group).state, get_states(blocked_group)) == ("cancelled", ["failed", *["cancelled"] * 2])
    assert (fleet.list_changed(), get_incident_state(fleet)) == ([], "investigating")


def test_pausing_one_member_pauses_the_group(fleet, group):
    commands.pause(get_member(group, fleet.us), by=fleet.rae, reason="Checking the dashboards")
    assert (fleet.run(group).state, fleet.list_changed()) == ("paused", [])
    groups.resume(group, by=fleet.rae, reason="All clear")
    assert fleet.run(group).state == "succeeded"


def test_freeze_in_a_later_stage_blocks_the_first(fleet, group):
    freeze = start_freeze(
        fleet.organisation, by=fleet.rae, stops="rollbacks", scope="environment", environment=fleet.us, reason="Audit"
    )
    loop.advance(get_member(group, fleet.web).pk)
    assert fleet.list_changed() == []
    assert Event.objects.filter(kind="rollback.held_by_freeze").exists()
    lifting.lift(freeze, by=SYSTEM)
    assert fleet.run(group).state == "succeeded"


def test_group_changes_nothing_until_every_environment_is_free(fleet):
    group = fleet.propose([fleet.web], [fleet.us])
    single_run = approve_single_run(fleet, fleet.us)
    group = fleet.run(fleet.approve(group))
    assert (group.state, fleet.list_changed()) == ("queued", [])
    assert not group.members.filter(reserved=True).exists()

    lifecycle.cancel(single_run, by=fleet.rae, reason="The group covers it")
    loop.advance(single_run.pk)
    assert fleet.run(group).state == "succeeded"


def test_queued_group_is_cancelled_if_any_environment_changed(fleet):
    group = fleet.propose()
    single_run = approve_single_run(fleet, fleet.us)
    fleet.approve(group)
    fleet.deploy_externally(fleet.eu)
    host_polling.poll_host_now(fleet.eu)
    lifecycle.cancel(single_run, by=fleet.rae, reason="The group covers it")
    loop.advance(single_run.pk)
    assert (fleet.run(group).state, get_states(group), fleet.list_changed()) == ("cancelled", ["cancelled"] * 3, [])


def test_reserved_environment_admits_no_other_run(fleet, blocked_group):
    single_run = approve_single_run(fleet, fleet.us)
    loop.advance(single_run.pk)
    single_run.refresh_from_db()
    assert single_run.state == "queued"
    assert get_sqlstate(lambda: Rollback.objects.filter(pk=single_run.pk).update(state="running")) == "23505"


def test_member_that_changed_before_its_stage_is_not_rolled_back(fleet, group):
    fleet.deploy_externally(fleet.us, 1)
    host_polling.poll_host_now(fleet.us)
    assert (fleet.run(group).state, get_states(group)) == ("failed", ["succeeded", "succeeded", "cancelled"])
    assert fleet.list_changed() == ["web", "eu"]


def test_member_with_a_new_data_loss_is_not_rolled_back(fleet, group):
    Deployment.objects.filter(pk=fleet.us.live_id).update(losses=["Orders in the new format"])
    assert (fleet.run(group).state, get_states(group)) == ("failed", ["succeeded", "succeeded", "cancelled"])
    assert fleet.list_changed() == ["web", "eu"]


def test_database_enforces_the_stage_order(fleet, blocked_group):
    waiting_members = blocked_group.members.filter(group_stage=2)
    group_rows = RollbackGroup.objects.filter(pk=blocked_group.pk)
    assert get_sqlstate(lambda: waiting_members.update(state="running")) == "RG004"
    assert get_sqlstate(lambda: waiting_members.update(group_stage=1)) == "RG011"
    assert get_sqlstate(lambda: group_rows.update(current_stage=2)) == "RG004"
    assert not coordinator.coordinate(blocked_group.pk)


def test_database_starts_no_member_before_all_are_approved(fleet):
    group = fleet.propose([fleet.web], [fleet.us])
    first_member = group.members.filter(group_stage=1)
    assert get_sqlstate(lambda: first_member.update(state="queued")) == "RG009"
    assert get_sqlstate(lambda: RollbackGroup.objects.update(current_stage=1)) == "RG003"


def test_later_stage_is_not_offered_a_second_rollback(fleet):
    group = fleet.approve(fleet.propose())
    Deployment.objects.filter(pk=fleet.eu.live_id).update(rolled_back_by="RB-2", rolled_back_at=timezone.now())
    environments = Environment.objects.filter(pk=fleet.us.pk)
    assert list_warnings(environments, FULL_VISIBILITY) == []

    groups.cancel(group, by=fleet.rae, reason="Only one region is affected")
    fleet.run(group)
    assert [warning.environments for warning in list_warnings(environments, FULL_VISIBILITY)] == [[fleet.us]]
