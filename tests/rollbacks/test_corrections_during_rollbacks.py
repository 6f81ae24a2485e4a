"""Verdicts, merges and moves that happen while a rollback awaits approval or runs."""

from __future__ import annotations

import pytest
from django.urls import reverse

from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.votes import StaleRequestError
from apps.core.exceptions import ApplicationError
from apps.deployments.models import Deployment
from apps.incidents import lifecycle as incidents
from apps.incidents.impact import scope, scope_changes
from apps.incidents.impact.environment_status import list_statuses
from apps.incidents.lifecycle import merging
from apps.incidents.models import Incident
from apps.releases.marking import mark_good, mark_unfit
from apps.releases.tracking.live_release import mark_rolled_back
from apps.rollbacks import lifecycle, proposals
from apps.rollbacks.groups.proposals import MemberRequest
from apps.rollbacks.models import Rollback, RollbackGroup
from tests.deployments.factories import DeploymentFactory
from tests.incidents.factories import IncidentFactory
from tests.rollbacks.conftest import ONLY_HOSTING, Scenario
from tests.rollbacks.fleet import Fleet, get_member, get_states
from tests.rollbacks.support.release_targets import deploy_in_eu
from tests.rollbacks.support.shared_setup import shared_setup
from tests.support.clients import sign_in


@pytest.fixture
@shared_setup
def rollback(scenario: Scenario) -> Rollback:
    return scenario.propose(ONLY_HOSTING)


@pytest.fixture
@shared_setup
def group(fleet: Fleet) -> RollbackGroup:
    return fleet.propose([fleet.web], [fleet.eu])


@pytest.mark.parametrize("outcome", ["marked as known bad", "rolled back"])
def test_plan_cannot_be_approved_once_its_target_has_a_verdict(
    scenario: Scenario, rollback: Rollback, outcome: str
) -> None:
    in_eu = deploy_in_eu(scenario, scenario.good)
    if outcome == "rolled back":
        mark_rolled_back(in_eu, DeploymentFactory(environment=in_eu.environment, hours_ago=9), by="RB-7")
    else:
        mark_unfit(in_eu, by=scenario.rae, reason="Corrupts invoices")

    page = sign_in(scenario.ava).get(reverse("rollbacks:detail", args=[rollback.pk])).content.decode()
    assert (f"was {outcome} after planning" in page, "data-approve" in page) == (True, False)
    with pytest.raises(StaleRequestError, match=outcome):
        lifecycle.vote_on_run(rollback, Ballot("approve", rollback.plan_hash), by=scenario.ava)
    with pytest.raises(ApplicationError, match=outcome):
        proposals.prepare_replan(rollback, by=scenario.rae)

    mark_good(in_eu, by=scenario.rae, reason="A false alarm")
    assert scenario.approve(rollback).state == "queued"


def name_as_cause(scenario: Scenario, deployment: Deployment) -> None:
    incidents.identify(IncidentFactory(environment=deployment.environment), by=scenario.rae, suspect=deployment)


def test_plan_cannot_be_approved_once_its_target_is_named_as_a_cause(scenario: Scenario, rollback: Rollback) -> None:
    name_as_cause(scenario, scenario.good)

    with pytest.raises(StaleRequestError):
        lifecycle.vote_on_run(rollback, Ballot("approve", rollback.plan_hash), by=scenario.ava)

    mark_good(scenario.good, by=scenario.rae, reason="The flag that broke it is off")
    assert scenario.approve(rollback).state == "queued"


def test_cause_that_the_plan_shows_does_not_block_it(scenario: Scenario) -> None:
    name_as_cause(scenario, scenario.good)

    assert scenario.approve(scenario.propose(ONLY_HOSTING)).state == "queued"


def test_later_stage_is_cancelled_if_its_target_is_named_as_a_cause(fleet: Fleet, group: RollbackGroup) -> None:
    fleet.approve(group)

    incidents.identify(IncidentFactory(environment=fleet.eu), by=fleet.rae, suspect=get_member(group, fleet.eu).target)

    assert get_states(fleet.run(group)) == ["succeeded", "cancelled"]


@pytest.mark.core
def test_verdict_blocks_a_groups_approval_and_its_later_stage(fleet: Fleet, group: RollbackGroup) -> None:
    target = Deployment.objects.get(reference="dpl_us1")
    mark_unfit(target, by=fleet.rae, reason="Corrupts invoices")
    assert b"known bad after planning" in sign_in(fleet.ava).get(group.get_absolute_url()).content
    with pytest.raises(StaleRequestError):
        fleet.vote(group, fleet.ava)

    mark_good(target, by=fleet.rae, reason="A false alarm")
    fleet.approve(group)
    mark_unfit(target, by=fleet.rae, reason="Confirmed after all")
    assert get_states(fleet.run(group)) == ["succeeded", "cancelled"]
    assert fleet.list_changed() == ["web"]


def test_group_warns_about_a_target_that_it_rolls_back_elsewhere(fleet: Fleet) -> None:
    group = fleet.propose([MemberRequest(fleet.eu, fleet.revision, target="v1.0.0")], [fleet.us])
    warned = [
        any("another plan" in finding["text"] for finding in get_member(group, environment).plan.findings)
        for environment in (fleet.eu, fleet.us)
    ]
    assert warned == [False, True]
    assert get_states(fleet.run(fleet.approve(group))) == ["succeeded", "succeeded"]


def test_finished_member_stays_affected_until_its_group_ends(fleet: Fleet) -> None:
    group = fleet.propose([fleet.eu], [fleet.web], [fleet.us])
    fleet.reject_changes(fleet.web)
    group = fleet.run(fleet.approve(group))
    assert (get_states(group)[0], group.finished_at) == ("succeeded", None)

    with pytest.raises(ApplicationError) as raised:
        scope_changes.remove_environment(fleet.incident, fleet.eu, by=fleet.rae)
    assert raised.value.code == "unfinished_run"


def test_merge_waits_for_a_group_and_keeps_its_result(fleet: Fleet, group: RollbackGroup) -> None:
    survivor = incidents.identify(IncidentFactory(environment=fleet.us, by=fleet.rae), by=fleet.rae)
    with pytest.raises(ApplicationError, match=group.reference):
        merging.merge(fleet.incident, survivor, by=fleet.rae)

    fleet.run(fleet.approve(group))
    merging.merge(fleet.incident, survivor, by=fleet.rae)

    survivor = Incident.objects.with_related().get(pk=survivor.pk)
    assert scope.get_environments(survivor) == [fleet.us, fleet.eu, fleet.web]
    assert [status.is_mitigated for status in list_statuses(survivor)] == [False, True, True]
    browser = sign_in(fleet.rae)
    assert group.get_absolute_url() in browser.get(survivor.get_absolute_url()).content.decode()
    assert browser.get(group.get_absolute_url()).status_code == 200
