"""A further impact keeps the approvers that a request needs without it, as far as the team can give them."""

from __future__ import annotations

from itertools import product
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from apps.accounts.lifecycle import deactivate_person
from apps.accounts.models import Person
from apps.approvals.models import ApprovalState, Rule
from apps.approvals.rules import (
    PolicyDecision,
    SubjectPolicy,
    evaluate_policy,
    expand_slots,
    merge_requirements,
    satisfies,
)
from apps.approvals.rules.overlaps import find_overlaps
from apps.readiness.checks.added_approvers import list_added_approver_notes
from tests.accounts.factories import PersonFactory
from tests.approvals.baseline import approve_configuration
from tests.approvals.conftest import Team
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


def test_only_roles_with_the_permission_are_kept_for_a_restore(team: Team) -> None:
    add_rule(team, "Restores", {"all_of": ["cto"]}, impacts=["restore"])
    policy = SubjectPolicy("Playbook", {"all_of": [FOUNDER, "security-specialist"]})
    assert get_slots(decide(team, "restore", policy=policy)) == [["cto"], ["security-specialist"]]
    add_rule(team, "Outage", TWO, severities=["P0"])
    ((code, message),) = list_notes(team)
    assert code == "reduced_approvers"
    assert message.endswith("give their roles permission to approve a restore in production.")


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
