"""Approval rule lifecycle and its effect on open approval requests."""

from __future__ import annotations

from typing import Any

import pytest

from apps.approvals.models import ApprovalRequest, Rule
from apps.approvals.requests import lifecycle
from apps.approvals.rule_lifecycle import change_rule, create_rule, retire_rule
from apps.approvals.rules.evaluation import SubjectPolicy, evaluate_policy
from apps.approvals.rules.overlaps import find_overlaps
from apps.approvals.rules.standard_rules import DEFAULT_RULES, create_missing_rules
from apps.core.exceptions import ApplicationError, ForbiddenError, InvalidInputError
from apps.demo.team_rules import TEAM_RULES
from apps.timeline.models import Event
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.db_snapshots import shared_rows
from tests.deployments.factories import EnvironmentFactory, ServiceFactory

pytestmark = pytest.mark.core

TWO_APPROVER_RULE = {"name": "Two in production", "environment_kinds": ["production"], "all_of": ["founder", "cto"]}


@pytest.fixture
@shared_rows()
def team(db: None) -> Any:
    return OrganisationFactory()


@pytest.fixture
@shared_rows()
def ada(team: Any) -> Any:
    """An administrator."""
    return PersonFactory(organisation=team, name="Ada", roles=["admin"])


@pytest.fixture
def production(team: Any) -> Any:
    return EnvironmentFactory(service=ServiceFactory(organisation=team, slug="portal"))


@pytest.fixture
def open_request(team: Any, production: Any) -> ApprovalRequest:
    """An open approval request governed only by the playbook's policy."""
    rae = PersonFactory(organisation=team, name="Rae", roles=["incident-commander"])
    playbook_policy = SubjectPolicy("Portal rollback, revision 1", {"any_of": ["technical-lead"]})
    policy_decision = evaluate_policy(
        team, kind="rollback.start", severity="P1", environment=production, subject_policy=playbook_policy
    )
    return lifecycle.request_approval(
        organisation=team,
        kind="rollback.start",
        title="Roll back",
        url="/",
        subject=production,
        requester=rae,
        content={"plan": 1},
        environment=production,
        **policy_decision.as_request_kwargs(),
    )


def get_state(approval_request: ApprovalRequest) -> str:
    """Read the request's current state from the database."""
    return ApprovalRequest.objects.values_list("state", flat=True).get(pk=approval_request.pk)


def test_rule_creation_change_and_retirement_are_audited(team: Any, ada: Any, production: Any) -> None:
    rule = create_rule(
        team, by=ada, rule_input={**TWO_APPROVER_RULE, "kinds": ["rollback.start"], "severities": ["P0", "P1"]}
    )
    assert rule.required_approvers == {"all_of": ["founder", "cto"], "any_of": [], "needed": 1}
    rule = change_rule(
        rule,
        by=ada,
        rule_input={**TWO_APPROVER_RULE, "service": "portal", "environment": "production", "due_minutes": 5},
    )
    assert (rule.environment, rule.severities) == (production, [])
    retire_rule(rule, by=ada)
    audit_events = list(Event.objects.filter(subject_id=str(rule.pk)).order_by("pk"))
    assert [event.text for event in audit_events] == [
        "Ada created the approval rule “Two in production”. Start a rollback, at P0 or P1, in production: "
        "Founder and CTO must approve.",
        "Ada updated the approval rule “Two in production”. Before: Start a rollback, at P0 or P1, in "
        "production: Founder and CTO must approve. After: Any request, in portal production, production: "
        "Founder and CTO must approve within 5 minutes.",
        "Ada retired the approval rule “Two in production”. Previous definition: Any request, in portal "
        "production, production: Founder and CTO must approve within 5 minutes.",
    ]
    with pytest.raises(ApplicationError, match="has been retired"):
        change_rule(rule, by=ada, rule_input=TWO_APPROVER_RULE)


def test_only_own_organisation_admin_can_manage_rules(team: Any, ada: Any) -> None:
    rule = create_rule(team, by=ada, rule_input=TWO_APPROVER_RULE)
    others = [
        PersonFactory(organisation=team, roles=["cto"]),
        PersonFactory(organisation=OrganisationFactory(), roles=["admin"]),
    ]
    for person in others:
        for action in (
            lambda actor: create_rule(team, by=actor, rule_input={**TWO_APPROVER_RULE, "name": "Another"}),
            lambda actor: change_rule(rule, by=actor, rule_input=TWO_APPROVER_RULE),
            lambda actor: retire_rule(rule, by=actor),
        ):
            with pytest.raises(ForbiddenError):
                action(person)
    assert Rule.objects.filter(organisation=team, active=True).count() == 1


@pytest.mark.parametrize(
    ("overrides", "field"),
    [
        ({"name": " "}, "name"),
        ({"name": "x" * 201}, "name"),
        ({"name": "a\x00b"}, "name"),
        ({"kinds": ["rollback.stop"]}, "kinds"),
        ({"severities": ["P9"]}, "severities"),
        ({"impacts": ["noise"]}, "impacts"),
        ({"playbooks": ["no-such-playbook"]}, "playbooks"),
        ({"all_of": ["no-such-role"]}, "all_of"),
        ({"notify_afterwards": ["no-such-role"]}, "notify_afterwards"),
        ({"all_of": [], "needed": 2}, "needed"),
        ({"any_of": ["cto"], "needed": 0}, "needed"),
        ({"any_of": ["cto"], "needed": 10**6}, "needed"),
        ({"due_minutes": 0}, "due_minutes"),
        ({"due_minutes": 10, "expires_minutes": 5}, "due_minutes"),
        ({"escalation_policy": [{"minutes": 5, "roles": []}]}, "escalation_policy"),
        (
            {"escalation_policy": [{"minutes": 5, "roles": ["cto"]}, {"minutes": 5, "roles": ["founder"]}]},
            "escalation_policy",
        ),
        ({"service": "no-such-service"}, "service"),
        ({"environment": "production"}, "service"),
    ],
)
def test_invalid_rule_raises_field_error(team: Any, ada: Any, overrides: Any, field: str) -> None:
    with pytest.raises(InvalidInputError) as exc_info:
        create_rule(team, by=ada, rule_input={**TWO_APPROVER_RULE, **overrides})
    assert exc_info.value.extra["field"] == field
    assert not Rule.objects.filter(organisation=team).exists()


def test_active_rule_names_are_unique(team: Any, ada: Any) -> None:
    rule = create_rule(team, by=ada, rule_input=TWO_APPROVER_RULE)
    with pytest.raises(InvalidInputError, match="already exists"):
        create_rule(team, by=ada, rule_input=TWO_APPROVER_RULE)
    retire_rule(rule, by=ada)
    create_rule(team, by=ada, rule_input=TWO_APPROVER_RULE)


def test_foreign_and_unknown_services_raise_same_error(team: Any, ada: Any) -> None:
    ServiceFactory(organisation=OrganisationFactory(), slug="theirs")
    with pytest.raises(InvalidInputError) as foreign:
        create_rule(team, by=ada, rule_input={**TWO_APPROVER_RULE, "service": "theirs"})
    with pytest.raises(InvalidInputError) as missing:
        create_rule(team, by=ada, rule_input={**TWO_APPROVER_RULE, "service": "nowhere"})
    assert foreign.value.message == missing.value.message


# --- rule changes and open requests ---------------------------------------------------------------------------------


def test_new_rule_voids_affected_requests(team: Any, ada: Any, open_request: ApprovalRequest) -> None:
    create_rule(team, by=ada, rule_input=TWO_APPROVER_RULE)
    assert get_state(open_request) == "void"
    event = Event.objects.get(kind="question.voided", subject_id=str(open_request.pk))
    assert (
        event.text
        == "Ada withdrew the approval request: Roll back (the rule “Two in production” changed; submit it again)"
    )


def test_weakening_or_retiring_rule_voids_its_requests(team: Any, ada: Any, production: Any) -> None:
    rule = create_rule(team, by=ada, rule_input=TWO_APPROVER_RULE)
    for action in (
        lambda: change_rule(rule, by=ada, rule_input={**TWO_APPROVER_RULE, "all_of": ["founder"]}),
        lambda: retire_rule(rule, by=ada),
    ):
        policy_decision = evaluate_policy(team, kind="freeze.lift", environment=production)
        approval_request = lifecycle.request_approval(
            organisation=team,
            kind="freeze.lift",
            title="Go on",
            url="/",
            subject=production,
            requester=ada,
            content={},
            **policy_decision.as_request_kwargs(),
        )
        assert approval_request.state == "open"
        action()
        assert get_state(approval_request) == "void"


def test_irrelevant_rule_leaves_request_open(team: Any, ada: Any, open_request: ApprovalRequest) -> None:
    # The request is for P1, so a P3 rule does not apply, and the milder rule does not change its approvers.
    create_rule(team, by=ada, rule_input={**TWO_APPROVER_RULE, "severities": ["P3"]})
    create_rule(team, by=ada, rule_input={"name": "Milder", "any_of": ["technical-lead", "cto"]})
    assert get_state(open_request) == "open"


def test_foreign_rule_leaves_request_open(open_request: ApprovalRequest) -> None:
    other = PersonFactory(organisation=OrganisationFactory(), roles=["admin"])
    create_rule(other.organisation, by=other, rule_input=TWO_APPROVER_RULE)
    assert get_state(open_request) == "open"


# --- conflicting rules ----------------------------------------------------------------------------------------------


def test_conflicting_rules_are_detected(team: Any, ada: Any, production: Any) -> None:
    """Covers no approval at P0 versus CTO approval for restores, and equally strict rules."""
    p0_rule = create_rule(team, by=ada, rule_input={"name": "P0 starts at once", "severities": ["P0"]})
    restore_rule = create_rule(team, by=ada, rule_input={"name": "Restores", "impacts": ["restore"], "all_of": ["cto"]})
    duplicate_rule = create_rule(
        team, by=ada, rule_input={"name": "Restores again", "playbooks": [], "all_of": ["cto"]}
    )
    staging = create_rule(
        team, by=ada, rule_input={"name": "Staging", "environment_kinds": ["staging"], "all_of": ["founder"]}
    )
    environment_rule = create_rule(
        team, by=ada, rule_input={"name": "Here", "service": "portal", "environment": "production", "any_of": ["cto"]}
    )
    p1 = create_rule(team, by=ada, rule_input={"name": "P1", "severities": ["P1"], "all_of": ["team-lead"]})
    # Map each conflicting pair of rule names to (winning rule, whether they are equally strict).
    conflicts = {
        (overlap.rule_a.name, overlap.rule_b.name): (overlap.winner.name, overlap.is_tie)
        for overlap in find_overlaps([p0_rule, restore_rule, p1])
    }
    assert conflicts == {("P0 starts at once", "Restores"): ("Restores", False)}  # "Restores" and "P1" both apply
    # Rules with the same approvers, or with disjoint scopes, do not conflict.
    assert find_overlaps([restore_rule, duplicate_rule]) == []
    assert find_overlaps([staging, environment_rule]) == []
    assert find_overlaps([restore_rule, staging]) == []
    assert [overlap.is_tie for overlap in find_overlaps([duplicate_rule, p1])] == [True]


# --- default and demo rules -----------------------------------------------------------------------------------------


@pytest.mark.parametrize("slug", sorted(TEAM_RULES))
def test_seeding_team_rules_is_idempotent(slug: str, db: None) -> None:
    team = OrganisationFactory(slug=slug)
    created = [*create_missing_rules(team), *create_missing_rules(team, TEAM_RULES[slug])]
    # Playbook-specific rules are skipped because this organisation has no playbooks.
    definitions = [rule for rule in (*DEFAULT_RULES, *TEAM_RULES[slug]) if "playbooks" not in rule]
    assert len(created) == len({rule["name"] for rule in definitions})
    assert [*create_missing_rules(team), *create_missing_rules(team, TEAM_RULES[slug])] == []


def test_seeding_does_not_recreate_retired_rule(team: Any, ada: Any) -> None:
    restores, *_ = create_missing_rules(team)
    retire_rule(restores, by=ada)
    assert create_missing_rules(team) == []


def test_default_rules_all_require_approval(team: Any) -> None:
    rules = create_missing_rules(team)
    assert rules
    assert all(rule.required_approvers["all_of"] or rule.required_approvers["any_of"] for rule in rules)


@pytest.mark.django_db(transaction=True)
def test_new_organisation_gets_default_rules() -> None:
    team = OrganisationFactory()
    assert {rule.name for rule in Rule.objects.filter(organisation=team)} == {rule["name"] for rule in DEFAULT_RULES}
