"""A further impact keeps the approvers that a request needs without it, as far as the team can give them."""

from __future__ import annotations

from itertools import permutations, product
from typing import Any

import pytest
from django.db import DatabaseError, transaction
from hypothesis import given
from hypothesis import strategies as st

from apps.accounts.lifecycle import deactivate_person
from apps.accounts.models import Person, Role
from apps.approvals.approver_preview import PreviewQuery, build_preview
from apps.approvals.models import ApprovalRequest, ApprovalState, Rule
from apps.approvals.permissions import get_role_names
from apps.approvals.requests import get_unsatisfiable_reason
from apps.approvals.rules import (
    PolicyDecision,
    SubjectPolicy,
    describe_requirement,
    evaluate_policy,
    expand_slots,
    merge_requirements,
    satisfies,
)
from apps.approvals.rules.overlaps import find_overlaps
from apps.core.exceptions import ForbiddenError
from apps.people.roles import changes
from apps.readiness.checks.added_approvers import list_added_approver_notes
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning.approval_rules import get_start_rule
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory
from tests.approvals.baseline import approve_configuration
from tests.approvals.conftest import Team
from tests.approvals.support.counting import insert_vote, try_consume_votes
from tests.approvals.support.second_accounts import approve
from tests.playbooks.examples import MINIMAL_PLAYBOOK
from tests.playbooks.factories import RevisionFactory

FOUNDER, SUCCESS, LEAD = "founder", "client-success-lead", "technical-lead"
TWO = {"all_of": [FOUNDER, SUCCESS]}
ROLES = st.lists(st.sampled_from("abc"), max_size=3)
REQUIREMENTS = st.fixed_dictionaries({"all_of": ROLES, "any_of": ROLES, "needed": st.integers(1, 3)})


@pytest.fixture(autouse=True)
def retire_default_rules(team: Team) -> None:
    Rule.objects.update(active=False)
    approve_configuration()


def add_rule(team: Team, name: str, approvers: dict[str, Any], **conditions: Any) -> Rule:
    rule = Rule.objects.create(organisation=team.organisation, name=name, required_approvers=approvers, **conditions)
    approve_configuration()
    return rule


def decide(team: Team, *impacts: str, policy: SubjectPolicy | None = None) -> PolicyDecision:
    return evaluate_policy(
        team.organisation,
        kind="rollback.start",
        severity="P0",
        environment=team.environment,
        impacts=impacts,
        subject_policy=policy,
    )


def get_slots(decision: PolicyDecision) -> list[list[str]]:
    return sorted(expand_slots(decision.required_approvers))


def list_notes(team: Team) -> list[tuple[str, str]]:
    return [(note.code, note.message) for note in list_added_approver_notes(team.environment)]


def test_data_loss_keeps_the_approvers_of_the_severity(team: Team) -> None:
    rules = [
        add_rule(team, "Outage", TWO, severities=["P0"]),
        add_rule(team, "Loss", {"all_of": [LEAD]}, impacts=["data_loss"]),
    ]
    decision = decide(team, "data_loss")
    assert get_slots(decision) == [[SUCCESS], [FOUNDER], [LEAD]]
    assert decision.explanation.endswith("“Outage” also requires Founder and Client Success Lead.")
    assert find_overlaps(rules) == []
    message = (
        "If “Loss” and “Outage” both match, both apply: Technical Lead, Founder and Client Success Lead must approve."
    )
    assert list_notes(team) == [("added_approvers", message)]


def test_no_further_impact_removes_an_approval(team: Team) -> None:
    requirements = [TWO, {"all_of": [LEAD]}, {"any_of": [FOUNDER, LEAD], "needed": 2}]
    for severities, (first, second), impact in product(
        [[], ["P0"]], product(requirements, repeat=2), ["data_loss", "many_users"]
    ):
        Rule.objects.update(active=False)
        add_rule(team, "First", first, severities=severities)
        add_rule(team, "Second", second, impacts=[impact])
        assert satisfies(decide(team, impact).required_approvers, decide(team).required_approvers)


@pytest.mark.parametrize(("absent", "slots"), [(["cleo"], [[FOUNDER, SUCCESS], [LEAD]]), (["cleo", "ava"], [[LEAD]])])
def test_small_team_is_asked_for_no_more_approvals_than_it_can_give(team: Team, absent: list[str], slots: Any) -> None:
    add_rule(team, "Outage", TWO, severities=["P0"])
    add_rule(team, "Loss", {"all_of": [LEAD]}, impacts=["data_loss"])
    Person.objects.filter(pk__in=[getattr(team, name).pk for name in absent]).update(active=False)
    assert get_slots(decide(team, "data_loss")) == slots
    assert [code for code, _ in list_notes(team)] == ["reduced_approvers"]


def test_removing_a_colleague_does_not_reduce_the_approvals(team: Team) -> None:
    add_rule(team, "Outage", TWO, severities=["P0"])
    add_rule(team, "Loss", {"all_of": [LEAD]}, impacts=["data_loss"])
    deactivate_person(team.cleo, by=PersonFactory(organisation=team.organisation, roles=["admin"]))
    Person.objects.filter(pk=team.rae.pk).update(active=False)  # the administrator is now the third participant
    assert len(get_slots(decide(team, "data_loss"))) == 3


@pytest.fixture
def cto(team: Team) -> Person:
    """The CTO, who must approve restores. A P0 incident needs the Founder and the Client Success Lead."""
    person = PersonFactory(organisation=team.organisation, roles=["cto"])
    add_rule(team, "Restores", {"all_of": ["cto"]}, impacts=["restore"])
    add_rule(team, "Outage", TWO, severities=["P0"])
    return person


def request_restore(team: Team, **overrides: Any) -> ApprovalRequest:
    return team.request_approval(**{**decide(team, "restore").as_request_kwargs(), **overrides})


def test_restore_needs_the_approvers_of_both_rules_in_any_order(team: Team, cto: Person) -> None:
    for voters in permutations([cto, team.ava, team.cleo]):
        request = request_restore(team)
        for voter in voters:
            assert try_consume_votes(request) == "RG018"
            approve(request, voter)
        request.refresh_from_db()
        assert request.state == ApprovalState.GRANTED


def test_restore_is_described_with_the_approvers_of_both_rules(team: Team, cto: Person) -> None:
    approvers = "CTO, Founder and Client Success Lead must approve"
    decision = decide(team, "restore")
    assert describe_requirement(decision.required_approvers, get_role_names(team.organisation.pk)) == approvers
    assert decision.explanation.endswith("“Outage” also requires Founder and Client Success Lead.")
    assert list_notes(team) == [("added_approvers", f"If “Restores” and “Outage” both match, both apply: {approvers}.")]
    assert get_unsatisfiable_reason(request_restore(team), expand_slots(decision.required_approvers)) == ""
    query = PreviewQuery(severity="P0", environment=team.environment, impacts=frozenset({"restore"}))
    assert [slot.voter_names for slot in build_preview(team.organisation, query).slots] == [cto.name, "Ava", "Cleo"]


def test_restore_slot_still_needs_the_restore_permission(team: Team, cto: Person) -> None:
    Rule.objects.filter(name="Restores").update(required_approvers={"any_of": ["cto", FOUNDER]})
    approve_configuration()
    second_founder = PersonFactory(organisation=team.organisation, roles=[FOUNDER])
    request = request_restore(team)
    approve(request, team.ava)
    approve(request, team.cleo)
    with pytest.raises(ForbiddenError, match="permission to approve a restore"):
        approve(request, second_founder)
    insert_vote(request, second_founder, request.slots.get(position=1))
    assert try_consume_votes(request) == "RG018"


def test_backup_approver_needs_the_permission_of_the_slot(team: Team, cto: Person) -> None:
    for slug in ("cto", FOUNDER):
        changes.set_substitutes(Role.objects.get(organisation=team.organisation, slug=slug), [team.ada], by=SYSTEM)
    approve_configuration()
    request = request_restore(team, due_minutes=0.000001)
    assert [slot.substitutes for slot in request.slots.all()] == [[], [team.ada.pk], []]
    for voter in (team.ada, team.cleo, cto):
        approve(request, voter)
    request.refresh_from_db()
    assert request.state == ApprovalState.GRANTED


def test_restore_still_needs_an_independent_holder_of_the_permission(team: Team, cto: Person) -> None:
    twin = PersonFactory(organisation=team.organisation, roles=["cto"], name=team.rae.name)
    request = request_restore(team)
    with pytest.raises(ForbiddenError, match="may be a duplicate"):
        approve(request, twin)
    approve(request, team.ava)
    approve(request, team.cleo)
    with pytest.raises(DatabaseError, match="duplicate accounts"), transaction.atomic():
        insert_vote(request, twin, request.slots.get(position=1))
        ApprovalRequest.objects.filter(pk=request.pk).update(state="granted")


def test_roles_that_have_the_restore_permission_still_need_it(team: Team, cto: Person) -> None:
    policy = SubjectPolicy("Playbook", {"all_of": [FOUNDER, "security-specialist"]})
    request = team.request_approval(**decide(team, "restore", policy=policy).as_request_kwargs())
    assert {slot.roles[0]: slot.get_permission(request) for slot in request.slots.all()} == {
        "cto": "approve_restores",
        "security-specialist": "approve_restores",
        FOUNDER: "approve",
        SUCCESS: "approve",
    }


def test_destructive_action_keeps_a_role_without_its_permission(team: Team) -> None:
    add_rule(team, "Flush", {"all_of": [FOUNDER]}, impacts=["destructive"])
    add_rule(team, "Outage", {"all_of": [LEAD]}, severities=["P0"])
    request = team.request_approval(**decide(team, "destructive").as_request_kwargs())
    slots = [(slot.roles, slot.get_permission(request)) for slot in request.slots.all()]
    assert slots == [([FOUNDER], "approve_destruction"), ([LEAD], "approve")]


def test_skipping_a_step_inherits_the_permissions_of_the_start(team: Team, cto: Person) -> None:
    start = request_restore(team)
    Rule.objects.update(active=False)
    approve_configuration()
    policy = get_start_rule(Rollback(approval_request=start)).policy
    assert decide(team, "restore", policy=policy).required_approvers["also"] == start.rule["also"]


@pytest.mark.parametrize(
    ("absent", "slots"), [(["ada", "cleo"], [["cto"], [FOUNDER, SUCCESS]]), (["ada", "cleo", "ava"], [["cto"]])]
)
def test_small_team_can_approve_a_restore(team: Team, cto: Person, absent: list[str], slots: Any) -> None:
    Person.objects.filter(pk__in=[getattr(team, name).pk for name in absent]).update(active=False)
    assert get_slots(decide(team, "restore")) == slots
    assert get_unsatisfiable_reason(request_restore(team), slots) == ""


@pytest.mark.parametrize(("cto_roles", "outage_role"), [(["cto", FOUNDER], FOUNDER), (["cto"], "incident-commander")])
def test_team_of_three_keeps_a_requester_and_enough_approvers(team: Team, cto_roles: Any, outage_role: str) -> None:
    PersonFactory(organisation=team.organisation, roles=cto_roles)
    Person.objects.filter(pk__in=[team.ava.pk, team.ada.pk]).update(active=False)
    add_rule(team, "Restores", {"all_of": ["cto"]}, impacts=["restore"])
    add_rule(team, "Outage", {"all_of": [outage_role]}, severities=["P0"])
    assert get_slots(decide(team, "restore")) == [["cto"]]


def test_default_approvers_still_give_way(team: Team) -> None:
    add_rule(team, "Loss", {"all_of": [LEAD]}, impacts=["data_loss"])
    policy = SubjectPolicy("Playbook", {"any_of": [FOUNDER]}, fallback=True)
    assert get_slots(decide(team, "data_loss", policy=policy)) == [[LEAD]]
    assert list_notes(team) == []


def test_open_request_keeps_its_approvers(team: Team) -> None:
    add_rule(team, "Loss", {"all_of": [LEAD]}, impacts=["data_loss"])
    request = team.request_approval(decide(team, "data_loss").as_rule())
    add_rule(team, "Outage", TWO, severities=["P0"])  # as an upgrade does, this changes the decision without an edit
    approve(request, team.ada)
    request.refresh_from_db()
    assert request.state == ApprovalState.GRANTED


def test_readiness_names_a_playbook_that_repeats_a_role(team: Team) -> None:
    content = MINIMAL_PLAYBOOK.replace(SUCCESS, FOUNDER)
    name = RevisionFactory(organisation=team.organisation, content=content, published=True).playbook.name
    message = f"The playbook “{name}” repeats a role, so 2 users with the Founder role must approve."
    assert list_notes(team) == [("added_approvers", message)]


@given(REQUIREMENTS, REQUIREMENTS)
def test_merged_requirement_satisfies_both(first: Any, second: Any) -> None:
    merged = merge_requirements(first, second)
    assert satisfies(merged, first)
    assert satisfies(merged, second)


def test_one_vote_counts_towards_both_merged_requirements() -> None:
    merged = merge_requirements({"all_of": ["a"]}, {"any_of": ["a", "b"], "needed": 2})
    assert expand_slots(merged) == [["a"], ["a", "b"]]
