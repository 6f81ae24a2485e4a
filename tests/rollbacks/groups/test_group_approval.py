"""A coordinated rollback is approved once, over the hash of all plans, under every member's own rule."""

from datetime import timedelta

import pytest

from apps.approvals.break_glass.bypass import plan_bypass
from apps.approvals.models import Vote
from apps.approvals.requests import lifecycle as approvals
from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.vote_withdrawal import get_own_vote, withdraw_vote
from apps.approvals.requests.votes import StaleRequestError
from apps.core.clock import database_now
from apps.core.exceptions import ApplicationError, ForbiddenError, InvalidInputError
from apps.incidents.impact import scope
from apps.people.roles.changes import create_role, set_grant
from apps.releases.tracking import host_polling
from apps.rollbacks import commands
from apps.rollbacks import proposals as run_proposals
from apps.rollbacks.groups import coordinator, proposals
from apps.rollbacks.groups.proposals import MemberRequest
from apps.rollbacks.models import RollbackGroup
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory
from tests.racing import collect_error_codes, race_pool
from tests.rollbacks.fleet import backdate_group, get_member, get_states
from tests.rollbacks.support.shared_setup import shared_setup

FOUNDER_ONLY = "approvals: {all_of: [founder]}"
AWAITING = ["awaiting_approval"] * 3


@pytest.fixture
@shared_setup
def group(fleet):
    return fleet.propose()


def test_two_decisions_approve_every_member(fleet, group):
    assert (group.reference, group.title) == ("CR-1", "Roll back 2 services in 3 environments")
    assert scope.get_environments(fleet.incident) == [fleet.web, fleet.eu, fleet.us]
    fleet.vote(group, fleet.ava)
    fleet.vote(group, fleet.ava)  # a double submit
    assert (get_states(group), Vote.objects.count()) == (AWAITING, 3)

    group = fleet.vote(group, fleet.cleo)
    assert (group.state, group.current_stage) == ("running", 1)
    assert list(group.members.values_list("state", "reserved").distinct().order_by()) == [("queued", True)]
    assert not Vote.objects.filter(consumed_at=None).exists()


def test_member_hash_approves_nothing(fleet, group):
    member = get_member(group, fleet.web)
    with pytest.raises(StaleRequestError) as error:
        commands.submit_ballot(member, Ballot("approve", member.plan_hash), by=fleet.ava)
    assert error.value.extra["plan_hash"] == group.plan_hash
    with pytest.raises(StaleRequestError):
        approvals.cast_vote(member.approval_request, Ballot("approve", member.plan_hash), by=fleet.ava)
    assert not Vote.objects.exists()
    assert not plan_bypass(fleet.rae, member.approval_request, now=database_now()).permission


def test_no_member_starts_until_the_strictest_rule_is_met(fleet):
    group = fleet.propose([MemberRequest(fleet.web, fleet.publish("lenient", FOUNDER_ONLY))], [fleet.eu, fleet.us])
    with pytest.raises(ForbiddenError):
        fleet.vote(group, fleet.rae)
    fleet.vote(group, fleet.ava)
    assert get_states(group) == AWAITING

    withdraw_vote(get_own_vote(get_member(group, fleet.us).approval_request, fleet.ava), by=fleet.ava)
    assert not Vote.objects.exists()
    assert fleet.vote(group, fleet.cleo).state == "awaiting_approval"
    assert fleet.vote(group, fleet.ava).state == "running"


def test_scoped_approvers_count_only_in_their_service(fleet):
    approvers = {}
    for environment in (fleet.web, fleet.eu):
        role = create_role(fleet.organisation, name=f"{environment.service.slug} owner", by=SYSTEM)
        set_grant(role, environment.service, permission_codes=["see", "see_internal", "approve"], by=SYSTEM)
        approvers[environment] = PersonFactory(organisation=fleet.organisation, roles=[role.slug])
    revision = fleet.publish("owners", "approvals: {any_of: [web-owner, api-owner]}")
    group = fleet.propose([MemberRequest(environment, revision) for environment in (fleet.web, fleet.eu, fleet.us)])

    assert fleet.vote(group, approvers[fleet.web]).state == "awaiting_approval"
    assert [vote.approval_request.environment for vote in Vote.objects.all()] == [fleet.web]
    assert fleet.vote(group, approvers[fleet.eu]).state == "running"


def test_data_loss_of_any_member_must_be_accepted(fleet):
    lossy = fleet.publish("lossy", f"{FOUNDER_ONLY}\nlosses: [Orders placed since the release are lost.]")
    group = fleet.propose([fleet.web], [MemberRequest(fleet.eu, lossy)])
    with pytest.raises(InvalidInputError) as error:
        fleet.vote(group, fleet.ava)
    assert error.value.extra["confirm"] == "api"
    fleet.vote(group, fleet.ava, accepts=error.value.extra["required"], confirm="api")
    assert fleet.vote(group, fleet.cleo).state == "running"  # she approves only the front end, which loses nothing


def test_one_rejection_rejects_every_member(fleet):
    group = fleet.propose([MemberRequest(fleet.web, fleet.publish("lenient", FOUNDER_ONLY))], [fleet.eu, fleet.us])
    fleet.vote(group, fleet.ava)
    assert fleet.vote(group, fleet.cleo, "reject").state == "rejected"
    assert get_states(group) == ["rejected"] * 3


def test_member_that_changes_during_approval_needs_new_plans(fleet):
    group = fleet.propose([fleet.web], [MemberRequest(fleet.us, fleet.revision, target="v1.0.0")])
    old_hash = group.plan_hash
    fleet.vote(group, fleet.ava)
    fleet.deploy_externally(fleet.us, 1)
    host_polling.poll_host_now(fleet.us)
    with pytest.raises(StaleRequestError):
        fleet.vote(group, fleet.cleo)
    member = get_member(group, fleet.us)
    with pytest.raises(ApplicationError) as error:
        run_proposals.replan(member, *run_proposals.prepare_replan(member, by=fleet.rae))
    assert error.value.code == "group_member"

    group = proposals.replan(group, proposals.prepare_replan(group, by=fleet.rae))
    with pytest.raises(StaleRequestError):
        fleet.vote(group, fleet.cleo, plan_hash=old_hash)
    assert fleet.vote(group, fleet.cleo).state == "awaiting_approval"  # ava's approval was for the old plans
    assert fleet.vote(group, fleet.ava).state == "running"


@pytest.mark.core
def test_withdrawn_request_withdraws_the_others_and_the_group_expires(fleet, group):
    approvals.void_request(get_member(group, fleet.eu).approval_request, by=SYSTEM, reason="a rule changed")
    with pytest.raises(ApplicationError) as error:
        fleet.vote(group, fleet.ava)
    assert error.value.code == "decided"
    coordinator.coordinate_unfinished()
    assert set(group.members.values_list("approval_request__state", flat=True)) == {"void"}

    backdate_group(group, timedelta(hours=2))
    assert fleet.run(group).state == "expired"
    assert get_states(group) == ["expired"] * 3


def test_overlapping_groups_are_refused_even_when_proposed_together(fleet):
    drafts = [
        proposals.prepare(
            fleet.incident, by=fleet.rae, stages=[[MemberRequest(environment, fleet.revision)] for environment in order]
        )
        for order in ((fleet.eu, fleet.us), (fleet.us, fleet.eu))
    ]
    with race_pool(2) as pool:
        outcomes = pool.run_simultaneously(lambda: proposals.propose(drafts[0]), lambda: proposals.propose(drafts[1]))
    assert collect_error_codes(outcomes) == {"group_overlap"}
    winner = next(index for index, outcome in enumerate(outcomes) if outcome)
    assert proposals.propose(drafts[winner]) == RollbackGroup.objects.get()  # a double submit


def test_new_group_replaces_an_outdated_one(fleet, group):
    assert not group.is_outdated
    fleet.deploy_externally(fleet.web)
    host_polling.poll_host_now(fleet.web)

    replacement = fleet.propose([fleet.eu, fleet.us])

    group.refresh_from_db()
    assert (group.state, get_states(group)) == ("cancelled", ["cancelled"] * 3)
    assert fleet.approve(replacement).approved_at


def test_simultaneous_approvals_start_the_group_once(fleet, group):
    with race_pool(2) as pool:
        outcomes = pool.run_simultaneously(lambda: fleet.vote(group, fleet.ava), lambda: fleet.vote(group, fleet.cleo))
    assert sorted(outcome.value.state for outcome in outcomes) == ["awaiting_approval", "running"]


def test_invalid_proposals_name_the_cause(fleet):
    for stages in (([fleet.web],), ([fleet.web], [fleet.web]), ([fleet.web], [], [fleet.eu])):
        with pytest.raises(InvalidInputError) as error:
            fleet.propose(*stages)
        assert error.value.extra["field"] == "stages"
    with pytest.raises(InvalidInputError) as error:
        fleet.propose([fleet.web], [MemberRequest(fleet.eu, fleet.revision, target="v1.2.0")])
    assert (error.value.extra["field"], error.value.extra["environment_id"]) == ("target", str(fleet.eu.pk))
    assert not RollbackGroup.objects.exists()
