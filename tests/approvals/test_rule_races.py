"""Rule changes that race with an approval request or a vote."""

from __future__ import annotations

from collections.abc import Iterator

import pytest
from django.db import connection, transaction

from apps.accounts.models import Organisation, Person
from apps.approvals.defaults import adopt_defaults
from apps.approvals.models import ApprovalRequest, Rule
from apps.approvals.outdated_requests import require_current_decision, void_outdated_requests
from apps.approvals.requests import lifecycle
from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.queries import lock_request
from apps.approvals.rule_lifecycle import change_rule, create_rule, retire_rule
from apps.approvals.rules.approvers import list_approver_roles
from apps.approvals.rules.evaluation import PolicyDecision, evaluate_policy
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory
from tests.approvals.baseline import approve_configuration
from tests.approvals.conftest import Team
from tests.racing import RacePool

ROUNDS = 10
KIND = "freeze.lift"
PRODUCTION_STARTS = {"kinds": ["rollback.start"], "environment_kinds": ["production"]}


@pytest.fixture(scope="module")
def racers() -> Iterator[RacePool]:
    """Two worker threads, each with its own database connection."""
    pool = RacePool(2)
    yield pool
    pool.close()


@pytest.fixture
def admin(team: Team) -> Person:
    return PersonFactory(organisation=team.organisation, name="Admin", roles=["admin"])


@pytest.fixture
def rule(team: Team) -> Rule:
    """A rule that requires a founder's approval to lift a freeze."""
    return Rule.objects.create(
        organisation=team.organisation, name="One", kinds=[KIND], required_approvers={"all_of": ["founder"]}
    )


def get_policy_decision(team: Team) -> PolicyDecision:
    return evaluate_policy(team.organisation, kind=KIND, environment=team.environment)


@transaction.atomic
def request_approval(team: Team, policy_decision: PolicyDecision) -> ApprovalRequest:
    """Create an approval request from `policy_decision`, or fail if the rules have changed since it was made."""
    require_current_decision(policy_decision, team.organisation)
    return lifecycle.request_approval(
        organisation=team.organisation,
        kind=KIND,
        title="Go on",
        url="/",
        subject=team.environment,
        content={},
        requester=team.rae,
        environment=team.environment,
        **policy_decision.as_request_kwargs(),
    )


def set_required_role(rule: Rule, role: str) -> Rule:
    return change_rule(rule, by=SYSTEM, rule_input={"name": "One", "kinds": [KIND], "all_of": [role]})


def list_stale_open_requests(team: Team, role: str) -> list[ApprovalRequest]:
    """Return the open requests that do not require exactly `role`."""
    open_requests = ApprovalRequest.objects.filter(organisation=team.organisation, state="open").prefetch_related(
        "slots"
    )
    return [
        approval_request
        for approval_request in open_requests
        if [slot.roles for slot in approval_request.slots.all()] != [[role]]
    ]


def test_concurrent_rule_change_leaves_no_stale_request(team: Team, rule: Rule, racers: RacePool) -> None:
    for number in range(ROUNDS):
        # Alternate the required role so that every round changes the rule.
        role = ("client-success-lead", "founder")[number % 2]
        policy_decision = get_policy_decision(team)
        request_outcome, change_outcome = racers.run_simultaneously(
            lambda decision=policy_decision: request_approval(team, decision),
            lambda new_role=role: set_required_role(rule, new_role),
        )
        assert change_outcome
        assert request_outcome or request_outcome.error_code == "stale_plan"
        assert list_stale_open_requests(team, role) == []


@pytest.mark.parametrize(("lock", "state"), [("KEY SHARE", "void"), ("UPDATE", "open")], ids=["notification", "vote"])
def test_only_a_vote_on_a_new_request_prevents_a_rule_change(
    team: Team, rule: Rule, racers: RacePool, lock: str, state: str
) -> None:
    """Queueing a notification takes a key share lock on its request, through the foreign key."""
    approval_request = request_approval(team, get_policy_decision(team))
    Rule.objects.filter(pk=rule.pk).update(required_approvers={"all_of": ["client-success-lead"]})
    approve_configuration()

    def hold_lock() -> None:
        with connection.cursor() as cursor:
            cursor.execute(f"SELECT FROM {ApprovalRequest._meta.db_table} FOR {lock}")

    void = transaction.atomic(void_outdated_requests)
    racers.run_overlapping(hold_lock, lambda: void(team.organisation, by=SYSTEM, rule_name="One", locked_ids=set()))

    approval_request.refresh_from_db()
    assert approval_request.state == state


def test_vote_and_rule_change_are_serialized(team: Team, rule: Rule, racers: RacePool) -> None:
    """Either the vote grants the request first, or the rule change voids it first."""
    for number in range(ROUNDS):
        # Each round switches the required role, and a member of the outgoing role votes.
        voter, next_role = (team.ava, "client-success-lead") if number % 2 == 0 else (team.cleo, "founder")
        approval_request = lifecycle.request_approval(
            organisation=team.organisation,
            kind="test.question",
            title="Go on",
            url="/",
            subject=team.environment,
            content={},
            requester=team.rae,
            environment=team.environment,
            **get_policy_decision(team).as_request_kwargs(),
        )
        vote_outcome, change_outcome = racers.run_simultaneously(
            lambda target=approval_request, voter=voter: lifecycle.cast_vote(
                target, Ballot("approve", target.content_hash), by=voter
            ),
            lambda new_role=next_role: set_required_role(rule, new_role),
        )
        assert change_outcome
        approval_request.refresh_from_db()
        assert (approval_request.state, bool(vote_outcome)) in {("granted", True), ("void", False)}


@pytest.fixture
def no_default_rules(team: Team) -> None:
    """Retire the default rules, whose approvers would also take part in the comparison."""
    Rule.objects.filter(organisation=team.organisation).update(active=False)
    approve_configuration()


def create_default_equivalent(team: Team, name: str) -> Rule:
    """Create a rule that repeats the default for production: any one approver."""
    roles = list_approver_roles(team.organisation.pk)
    return create_rule(team.organisation, by=SYSTEM, rule_input={**PRODUCTION_STARTS, "name": name, "any_of": roles})


def is_start_waived(team: Team) -> bool:
    return bool(evaluate_policy(team.organisation, kind="rollback.start", environment=team.environment).waiving_rule_id)


@pytest.mark.usefixtures("no_default_rules")
@pytest.mark.parametrize("is_retirement_first", [True, False])
def test_waiver_created_during_a_retirement_needs_approval(
    team: Team, admin: Person, racers: RacePool, is_retirement_first: bool
) -> None:
    outranking_rule = create_default_equivalent(team, "Any approver")
    actions = [
        lambda: retire_rule(outranking_rule, by=admin),
        lambda: create_rule(team.organisation, by=admin, rule_input={**PRODUCTION_STARTS, "name": "Waiver"}),
    ]

    assert all(racers.run_overlapping(*(actions if is_retirement_first else reversed(actions))))

    assert not is_start_waived(team)
    assert ApprovalRequest.objects.get(state="open").control_change.action == "rule.make"


@pytest.mark.usefixtures("no_default_rules")
def test_concurrent_retirements_do_not_expose_a_waiver(team: Team, admin: Person, racers: RacePool) -> None:
    """Either rule can be retired without approval while the other one outranks the waiver."""
    first_rule, second_rule = (create_default_equivalent(team, name) for name in ("First", "Second"))
    create_rule(team.organisation, by=SYSTEM, rule_input={**PRODUCTION_STARTS, "name": "Waiver"})

    outcomes = racers.run_overlapping(
        lambda: retire_rule(first_rule, by=admin), lambda: retire_rule(second_rule, by=admin)
    )

    assert [outcome.value.active for outcome in outcomes] == [False, True]
    assert not is_start_waived(team)


def test_adopting_the_defaults_locks_open_requests_before_the_organisation(
    team: Team, admin: Person, rule: Rule, racers: RacePool
) -> None:
    """A vote that applies a control change takes the locks in this order, so the reverse would deadlock."""
    approval_request = request_approval(team, get_policy_decision(team))

    outcomes = racers.run_overlapping(
        lambda: lock_request(approval_request),
        lambda: adopt_defaults(team.organisation, by=admin),
        before_commit=lambda: Organisation.objects.select_for_update(no_key=True).get(pk=team.organisation.pk),
    )

    assert all(outcomes)
