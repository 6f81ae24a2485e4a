"""Approval policy decisions: property tests of rule precedence and worked examples."""

from __future__ import annotations

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from apps.approvals.models import Rule
from apps.approvals.outdated_requests import get_effective_terms
from apps.approvals.rules.evaluation import PolicyDecision, SubjectPolicy, evaluate_policy
from apps.approvals.rules.precedence import (
    RuleCandidate,
    RuleSelection,
    rank_requirement,
    satisfies,
    select_rule,
    strictness_key,
)
from apps.approvals.rules.slots import expand_slots
from apps.approvals.rules.standard_rules import PERSONAL_DATA_RULE, create_missing_rules
from apps.approvals.rules.vocabulary import IMPACTS, REQUEST_KINDS
from tests.accounts.factories import OrganisationFactory
from tests.approvals.baseline import approve_configuration
from tests.db_snapshots import shared_rows
from tests.deployments.factories import EnvironmentFactory, ServiceFactory

ROLES = st.lists(st.sampled_from(["cto", "founder", "lead", "commander"]), unique=True, max_size=3)
REQUIREMENTS = st.one_of(
    st.builds(lambda roles: {"all_of": roles}, ROLES),
    st.builds(lambda roles, needed: {"any_of": roles, "needed": needed}, ROLES, st.integers(1, 3)),
)
CANDIDATES = st.lists(
    st.builds(
        RuleCandidate,
        name=st.sampled_from("abcdefgh"),
        required_approvers=REQUIREMENTS,
        is_procedure_specific=st.booleans(),
        is_severity_specific=st.booleans(),
        is_restore_rule=st.booleans(),
        is_subject_policy=st.booleans(),
        fallback=st.booleans(),
        acknowledgement_roles=st.lists(st.sampled_from(["cto", "founder"]), max_size=2).map(tuple),
        rule_id=st.sampled_from("1234"),
    ),
    min_size=1,
    max_size=6,
)


def get_winner(candidates: list[RuleCandidate]) -> RuleCandidate:
    decision = select_rule(candidates)
    assert decision is not None
    return decision.winner


def test_policy_name_is_not_an_effective_term() -> None:
    stored = {"any_of": ["cto"], "needed": 1, "name": "What changes production needs a second person"}
    assert get_effective_terms(stored) == get_effective_terms({**stored, "name": "Renamed"})
    assert get_effective_terms(stored) != get_effective_terms({**stored, "needed": 2})


@given(CANDIDATES, st.randoms())
def test_decision_is_independent_of_rule_order(candidates: list[RuleCandidate], rng: Any) -> None:
    shuffled = list(candidates)
    rng.shuffle(shuffled)
    assert strictness_key(get_winner(shuffled)) == strictness_key(get_winner(candidates))


@pytest.mark.parametrize(
    ("others", "all_of", "winner_name"),
    [
        (
            [RuleCandidate("Release", {"all_of": ["founder", "lead"]}, is_subject_policy=True)],
            ["founder", "lead", "security"],
            "Release",
        ),
        ([RuleCandidate("One of two", {"any_of": ["founder", "lead"]})], ["security"], "One of two"),
        ([RuleCandidate("At once", {}, is_severity_specific=True)], ["security"], "Privacy"),
        ([RuleCandidate("Restores", {"all_of": ["cto"]}, is_restore_rule=True)], ["cto", "security"], "Restores"),
        ([], ["security"], "Privacy"),
    ],
)
def test_additive_rule_adds_required_approvers(others, all_of, winner_name) -> None:
    decision = select_rule([RuleCandidate("Privacy", {"all_of": ["security"]}, is_additive=True), *others])
    assert decision is not None
    assert (decision.required_approvers["all_of"], decision.winner.name) == (all_of, winner_name)


@given(CANDIDATES)
def test_severity_rule_never_overrides_procedure_rule_requiring_approval(candidates: list[RuleCandidate]) -> None:
    # Fallback rules apply only if there are no others.
    applicable = [candidate for candidate in candidates if not candidate.fallback] or candidates
    if any(
        candidate.is_procedure_specific and candidate.requires_approval and not candidate.is_playbook_policy
        for candidate in applicable
    ):
        assert get_winner(candidates).requires_approval
        assert get_winner(candidates).is_procedure_specific or not get_winner(candidates).is_severity_specific


@given(CANDIDATES)
def test_restore_decision_always_covers_a_restore_rule(candidates: list[RuleCandidate]) -> None:
    """If a restore rule that requires approval is in force, the winning rule must satisfy at least one such rule."""
    winning_rule = get_winner(candidates)
    overridden = (select_rule(candidates) or RuleSelection(winning_rule)).overridden
    restore_rules = [
        candidate
        for candidate in candidates
        if candidate.is_restore_rule
        and candidate.requires_approval
        and not candidate.fallback
        and candidate not in overridden
    ]
    if restore_rules and not winning_rule.fallback:
        assert any(
            satisfies(winning_rule.required_approvers, candidate.required_approvers) for candidate in restore_rules
        )


@given(CANDIDATES)
def test_approval_is_skipped_only_if_no_rule_requires_it(candidates: list[RuleCandidate]) -> None:
    applicable = [candidate for candidate in candidates if not candidate.fallback] or candidates
    assert get_winner(candidates).requires_approval == any(candidate.requires_approval for candidate in applicable)


@given(CANDIDATES)
def test_strictest_remaining_rule_wins(candidates: list[RuleCandidate]) -> None:
    decision = select_rule(candidates)
    assert decision is not None
    assert all(rank_requirement(decision.winner) >= rank_requirement(candidate) for candidate in decision.outranked)


@given(REQUIREMENTS, REQUIREMENTS, REQUIREMENTS)
def test_satisfies_is_reflexive_and_transitive(a: dict[str, Any], b: dict[str, Any], c: dict[str, Any]) -> None:
    assert satisfies(a, a)
    assert satisfies(a, {})
    if satisfies(a, b) and satisfies(b, c):
        assert satisfies(a, c)
    if satisfies(a, b):
        assert len(expand_slots(a)) >= len(expand_slots(b))


@pytest.mark.parametrize(
    ("strict", "mild", "expected"),
    [
        ({"all_of": ["founder", "cto"]}, {"all_of": ["cto"]}, True),
        ({"all_of": ["founder", "cto"]}, {"any_of": ["cto", "lead"]}, True),
        ({"any_of": ["cto", "lead"], "needed": 2}, {"all_of": ["cto"]}, False),
        ({"all_of": ["cto", "lead"]}, {"any_of": ["cto", "lead"], "needed": 2}, True),
        ({"all_of": ["cto"]}, {"any_of": ["cto", "lead"], "needed": 2}, False),
    ],
)
def test_satisfies_compares_requirements(strict: dict[str, Any], mild: dict[str, Any], expected: bool) -> None:
    assert satisfies(strict, mild) is expected


# --- database-backed tests ------------------------------------------------------------------------------------------


@pytest.fixture
@shared_rows()
def team(db: None) -> Any:
    return OrganisationFactory()


@pytest.fixture
def production(team: Any) -> Any:
    return EnvironmentFactory(service=ServiceFactory(organisation=team))


def create_rule(team: Any, name: str, **fields: Any) -> Rule:
    rule = Rule.objects.create(organisation=team, name=name, **fields)
    approve_configuration()
    return rule


def get_slots(decision: PolicyDecision) -> list[list[str]]:
    """Return one list per required approval, naming the roles that may give it."""
    return expand_slots(decision.required_approvers)


PLAYBOOK = SubjectPolicy(
    "Portal rollback, revision 3", {"all_of": [], "any_of": ["incident-commander", "technical-lead"]}, 5, 60
)
NO_APPROVAL_PLAYBOOK = SubjectPolicy("Derrimut rollback, revision 1", {"all_of": []})


def test_restore_requires_cto_despite_p0_exemption(team: Any, production: Any) -> None:
    create_rule(team, "P0 starts at once", severities=["P0"], acknowledgement_roles=["cto"])
    create_rule(team, "Restores", impacts=["restore"], required_approvers={"all_of": ["cto"]})
    at_p0 = {
        "kind": "rollback.start",
        "severity": "P0",
        "environment": production,
        "subject_policy": NO_APPROVAL_PLAYBOOK,
    }
    plain_decision = evaluate_policy(team, **at_p0)
    assert (get_slots(plain_decision), plain_decision.acknowledgement_roles, plain_decision.required_permission) == (
        [],  # no approval slots
        ("cto",),
        "approve",
    )
    assert plain_decision.explanation == "No approval needed: allowed by “P0 starts at once” at P0."
    restore_decision = evaluate_policy(team, **at_p0, impacts=["restore"])
    assert (get_slots(restore_decision), restore_decision.required_permission) == ([["cto"]], "approve_restores")
    assert "this rule overrides “P0 starts at once”" in restore_decision.explanation


def test_decision_explains_restore_rule_override(team: Any, production: Any) -> None:
    create_rule(team, "P0 starts at once", severities=["P0"])
    create_rule(team, "Restores", impacts=["restore"], required_approvers={"all_of": ["cto"]})
    decision = evaluate_policy(team, kind="rollback.start", severity="P0", environment=production, impacts=["restore"])
    assert decision.name == "Restores"
    assert decision.explanation == (
        "CTO must approve: required by “Restores” at any severity; this rule overrides “P0 starts at once”."
    )
    assert [candidate.name for candidate in decision.considered] == ["Restores", "P0 starts at once"]


def test_playbook_approvers_cannot_replace_restore_approver(team: Any, production: Any) -> None:
    create_rule(team, "Restores", impacts=["restore"], required_approvers={"all_of": ["cto"]})
    two_person_policy = SubjectPolicy("Two people, revision 1", {"all_of": ["founder", "client-success-lead"]})
    decision = evaluate_policy(
        team, kind="rollback.start", environment=production, impacts=["restore"], subject_policy=two_person_policy
    )
    assert get_slots(decision) == [["cto"], ["founder"], ["client-success-lead"]]
    assert "“Two people, revision 1” also requires Founder and Client Success Lead" in decision.explanation
    cto_policy = SubjectPolicy("With the CTO, revision 1", {"all_of": ["founder", "cto"]})
    decision = evaluate_policy(
        team, kind="rollback.start", environment=production, impacts=["restore"], subject_policy=cto_policy
    )
    assert get_slots(decision) == [["founder"], ["cto"]]


def test_non_production_restore_needs_only_approve_permission(team: Any) -> None:
    staging = EnvironmentFactory(service=ServiceFactory(organisation=team), kind="staging")
    assert (
        evaluate_policy(team, kind="rollback.start", environment=staging, impacts=["restore"]).required_permission
        == "approve"
    )


@pytest.mark.parametrize(
    ("impacts", "permission"),
    [
        (["destructive"], "approve_destruction"),
        (["destructive", "restore"], "approve_restores"),
        (["data_loss"], "approve"),
    ],
)
def test_destructive_production_change_needs_dedicated_permission(
    team: Any, production: Any, impacts: list[str], permission: str
) -> None:
    decision = evaluate_policy(
        team, kind="rollback.start", environment=production, impacts=impacts, subject_policy=PLAYBOOK
    )
    assert decision.required_permission == permission
    staging = EnvironmentFactory(service=ServiceFactory(organisation=team), kind="staging")
    assert (
        evaluate_policy(team, kind="rollback.start", environment=staging, impacts=impacts).required_permission
        == "approve"
    )


def test_destructive_production_change_always_needs_approval(team: Any, production: Any) -> None:
    decision = evaluate_policy(
        team,
        kind="rollback.start",
        environment=production,
        impacts=["destructive"],
        subject_policy=NO_APPROVAL_PLAYBOOK,
    )
    assert decision.explanation.startswith("Client Success Lead, CTO")
    assert "required by “Destructive production changes require approval”" in decision.explanation


def test_production_restore_always_needs_approval(team: Any, production: Any) -> None:
    """Holds even without a restore rule; the privacy approver is not sufficient."""
    create_missing_rules(team, [PERSONAL_DATA_RULE])
    decision = evaluate_policy(
        team, kind="rollback.start", environment=production, impacts=["restore"], subject_policy=NO_APPROVAL_PLAYBOOK
    )
    assert (get_slots(decision), decision.required_permission) == ([["cto"]], "approve_restores")
    assert decision.explanation.startswith("CTO must approve: required by “Production restores require approval”")


def test_privacy_rule_adds_to_destructive_requirement(team: Any, production: Any) -> None:
    create_missing_rules(team, [PERSONAL_DATA_RULE])
    situation = {"kind": "rollback.start", "environment": production, "subject_policy": NO_APPROVAL_PLAYBOOK}
    (default_slot,) = get_slots(evaluate_policy(team, **situation, impacts=["destructive"]))
    decision = evaluate_policy(team, **situation, impacts=["destructive", "privacy"])
    assert get_slots(decision) == [["security-specialist"], default_slot]
    assert decision.name == "Destructive production changes require approval"


def test_playbook_policy_applies_without_rules(team: Any) -> None:
    decision = evaluate_policy(team, kind="rollback.start", severity="P1", subject_policy=PLAYBOOK)
    assert decision.explanation == (
        "Incident Commander or Technical Lead must approve: required by “Portal rollback, revision 3”."
    )
    assert (decision.due_minutes, decision.expires_minutes) == (5, 60)


def test_playbook_fallback_applies_only_without_rules(team: Any) -> None:
    fallback_policy = SubjectPolicy("Silent, revision 1", {"any_of": ["incident-commander"]}, fallback=True)
    assert get_slots(evaluate_policy(team, kind="rollback.start", severity="P1", subject_policy=fallback_policy)) == [
        ["incident-commander"]
    ]
    create_rule(team, "P1", severities=["P1"], required_approvers={"all_of": ["engineering-lead"]})
    assert get_slots(evaluate_policy(team, kind="rollback.start", severity="P1", subject_policy=fallback_policy)) == [
        ["engineering-lead"]
    ]


def test_playbook_without_approvals_does_not_override_rule(team: Any) -> None:
    create_rule(
        team, "P0 needs the commander", severities=["P0"], required_approvers={"all_of": ["incident-commander"]}
    )
    decision = evaluate_policy(team, kind="rollback.start", severity="P0", subject_policy=NO_APPROVAL_PLAYBOOK)
    assert get_slots(decision) == [["incident-commander"]]


def test_decision_mentions_equally_strict_rule(team: Any) -> None:
    create_rule(team, "A", required_approvers={"all_of": ["cto"]})
    create_rule(team, "B", required_approvers={"all_of": ["founder"]})
    # "A" and "B" each require one approval; the explanation names the one that was not chosen.
    assert evaluate_policy(team, kind="freeze.lift").explanation.endswith("“A” is equally strict.")


@pytest.mark.parametrize(
    ("condition", "situation", "expected"),
    [
        ({"kinds": ["freeze.lift"]}, {}, False),
        ({"kinds": ["rollback.start"]}, {}, True),
        ({"severities": ["P1"]}, {"severity": "P1"}, True),
        ({"severities": ["P1"]}, {"severity": "P0"}, False),
        ({"severities": ["P1"]}, {}, False),
        ({"procedures": ["one"]}, {"procedure": "one"}, True),
        ({"procedures": ["one"]}, {"procedure": "two"}, False),
        ({"impacts": ["restore", "data_loss"]}, {"impacts": ["data_loss"]}, True),
        ({"impacts": ["restore"]}, {"impacts": ["data_loss"]}, False),
        ({"severities": ["P1"], "impacts": ["restore"]}, {"severity": "P1"}, False),
    ],
)
def test_rule_matches_only_when_all_conditions_hold(
    team: Any, condition: dict[str, Any], situation: dict[str, Any], expected: bool
) -> None:
    create_rule(team, "One", required_approvers={"all_of": ["cto"]}, **condition)
    # A decision has approval slots only if the rule matched.
    assert bool(get_slots(evaluate_policy(team, kind="rollback.start", **situation))) is expected


def test_environment_rule_applies_only_to_that_environment(team: Any, production: Any) -> None:
    create_rule(team, "Here", environment=production, required_approvers={"all_of": ["cto"]})
    other = EnvironmentFactory(service=production.service, name="staging", kind="staging")
    assert get_slots(evaluate_policy(team, kind="freeze.lift", environment=production)) == [["cto"]]
    assert get_slots(evaluate_policy(team, kind="freeze.lift", environment=other)) == []
    assert get_slots(evaluate_policy(team, kind="freeze.lift")) == []
    assert get_slots(evaluate_policy(team, kind="freeze.lift", environments=[other, production])) == [["cto"]]


def test_retired_and_foreign_rules_are_ignored(team: Any) -> None:
    create_rule(team, "Over", required_approvers={"all_of": ["cto"]}, active=False)
    create_rule(OrganisationFactory(), "Theirs", required_approvers={"all_of": ["cto"]})
    assert get_slots(evaluate_policy(team, kind="freeze.lift")) == []


def test_decision_uses_two_queries(team: Any, production: Any, django_assert_num_queries: Any) -> None:
    for number in range(5):
        create_rule(team, f"Rule {number}", required_approvers={"all_of": ["cto"]})
    with django_assert_num_queries(2):
        evaluate_policy(team, kind="rollback.start", severity="P0", environment=production, subject_policy=PLAYBOOK)


def test_kind_and_impact_names_fit_40_characters() -> None:
    assert all(len(name) <= 40 for name in (*REQUEST_KINDS, *IMPACTS))


def test_minimum_requirement_can_be_raised_but_not_lowered(team: Any) -> None:
    """A rule that requires no approval cannot remove the second approver."""
    two_person_policy = SubjectPolicy(
        "Two-operator approval", {"any_of": ["incident-commander", "technical-lead"]}, floor=True
    )
    create_rule(team, "P0 is free", severities=["P0"])
    assert (
        get_slots(
            evaluate_policy(
                team,
                kind="rollback.adopt",
                severity="P0",
                subject_policy=two_person_policy,
                required_permission="operate",
            )
        )
        != []
    )
    # A stricter rule replaces the minimum, including its required permission, but only at P0.
    create_rule(team, "At P0 the CTO", severities=["P0"], required_approvers={"all_of": ["cto"]})
    decision = evaluate_policy(
        team, kind="rollback.adopt", severity="P0", subject_policy=two_person_policy, required_permission="operate"
    )
    assert (get_slots(decision), decision.required_permission) == ([["cto"]], "approve")
    at_p1 = evaluate_policy(
        team, kind="rollback.adopt", severity="P1", subject_policy=two_person_policy, required_permission="operate"
    )
    assert at_p1.required_permission == "operate"


@pytest.mark.parametrize(
    ("playbook", "rule", "expected_slots"),
    [
        (
            {"any_of": ["partner"]},
            {"any_of": ["cto", "lead"]},
            [["partner"], ["cto", "lead"]],
        ),  # disjoint roles: both are required
        ({"any_of": ["partner", "lead"]}, {"any_of": ["cto", "lead"]}, [["lead"]]),  # narrows
        ({"all_of": ["partner"]}, {"all_of": ["cto"]}, [["partner"], ["cto"]]),  # adds
        ({"all_of": ["cto", "partner"]}, {"any_of": ["cto", "lead"]}, [["cto"], ["partner"]]),
        ({"all_of": []}, {"any_of": ["cto", "lead"]}, [["cto", "lead"]]),
    ],
)
def test_playbook_never_replaces_organisation_approvers(playbook: Any, rule: Any, expected_slots: Any) -> None:
    playbook_rule = RuleCandidate("Playbook", playbook, is_procedure_specific=True, is_subject_policy=True)
    organisation_rule = RuleCandidate("Rule", rule, is_severity_specific=True, severities=("P1",), rule_id="1")
    for candidates in ([playbook_rule, organisation_rule], [organisation_rule, playbook_rule]):
        decision = select_rule(candidates)
        assert decision is not None
        assert sorted(expand_slots(decision.required_approvers)) == sorted(expected_slots)
