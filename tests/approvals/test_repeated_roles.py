"""One role can be asked for several approvals, and no input or merge reduces their number."""

from __future__ import annotations

import pytest
from django.db import connection

from apps.approvals.models import ApprovalState, Rule
from apps.approvals.requests import Ballot, cast_vote
from apps.approvals.requests.satisfiability import get_unsatisfiable_reason
from apps.approvals.rule_lifecycle import create_rule
from apps.approvals.rules import describe_requirement, evaluate_policy, expand_slots
from apps.approvals.rules.precedence import RuleCandidate, select_rule
from apps.playbooks.definition import build_playbook_rule, build_rule
from apps.playbooks.definition.approval_rule import is_weaker
from apps.playbooks.file_format import content_hash, parse, to_yaml
from apps.playbooks.library import render_markdown
from apps.playbooks.lifecycle.review import list_reviewer_roles
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory
from tests.approvals.conftest import Team
from tests.playbooks.examples import MINIMAL_PLAYBOOK
from tests.playbooks.factories import RevisionFactory
from tests.support.clients import sign_in

ONE_FOUNDER = "all_of: [founder]"
TWO_FOUNDERS = ["all_of: [founder, founder]", "any_of: [founder], needed: 2"]


def build_content(approvers: str) -> str:
    return MINIMAL_PLAYBOOK.replace("all_of: [founder, client-success-lead]", approvers)


@pytest.mark.parametrize("approvers", TWO_FOUNDERS)
def test_start_needs_two_different_members(team: Team, approvers: str) -> None:
    second = PersonFactory(organisation=team.organisation, roles=["founder"])
    policy = build_playbook_rule(parse(build_content(approvers)), 1, "P1")
    decision = evaluate_policy(team.organisation, kind="rollback.start", severity="P1", subject_policy=policy)
    assert decision.explanation.startswith("2 users with the Founder role must approve")
    request = team.request_approval(decision.as_rule())
    states = []
    for person in (team.ava, team.ava, second):
        cast_vote(request, Ballot("approve", request.content_hash), by=person)
        request.refresh_from_db()
        states.append(request.state)
    assert states == [ApprovalState.OPEN, ApprovalState.OPEN, ApprovalState.GRANTED]


@pytest.mark.parametrize("approvers", TWO_FOUNDERS)
def test_step_and_severity_rules_keep_both_approvals(approvers: str) -> None:
    content = build_content(f"{ONE_FOUNDER}, by_severity: {{P0: {{{approvers}}}}}")
    definition = parse(to_yaml(parse(f"{content}  - {{name: Gate, approvals: {{{approvers}}}}}\n")))
    for rule in (definition.approvals_for("P0"), definition.steps[-1].approvals):
        assert expand_slots(build_rule(rule, "").required_approvers) == [["founder"], ["founder"]]


@pytest.mark.parametrize("approvers", TWO_FOUNDERS)
def test_dropping_the_second_approval_is_a_weakening(approvers: str) -> None:
    single, double = parse(build_content(ONE_FOUNDER)), parse(build_content(approvers))
    assert is_weaker(single.approvals, double.approvals)
    assert content_hash(single) != content_hash(double)


def test_merged_rules_keep_the_highest_count_of_each_role() -> None:
    selection = select_rule(
        [
            RuleCandidate("Playbook", {"all_of": ["a", "a"]}, is_procedure_specific=True, is_subject_policy=True),
            RuleCandidate("Rule", {"all_of": ["a", "b"]}, rule_id="1"),
            RuleCandidate("Privacy", {"all_of": ["b", "b"]}, is_additive=True, rule_id="2"),
        ]
    )
    assert describe_requirement(selection.required_approvers, {}) == (
        "2 users with the a role and 2 users with the b role must approve"
    )


def test_rule_keeps_a_repeated_role_when_edited_in_the_form(team: Team) -> None:
    rule_input = {"name": "Founders", "kinds": ["rollback.skip"], "all_of": ["founder", "founder"]}
    create_rule(team.organisation, by=SYSTEM, rule_input=rule_input)
    rule = Rule.objects.get(name="Founders")
    browser = sign_in(PersonFactory(organisation=team.organisation, roles=["admin"]))
    assert "2 users with the Founder role must approve." in browser.get(f"/rules/{rule.pk}/").content.decode()
    browser.post(
        f"/rules/{rule.pk}/changes/", {**rule_input, "name": "Two", "all_of": "founder", "accept_lockout": "on"}
    )
    rule.refresh_from_db()
    assert (rule.name, rule.required_approvers["all_of"]) == ("Two", ["founder", "founder"])


def test_published_reviewer_role_repeats_only_while_it_has_the_members(team: Team) -> None:
    content = f"reviewers: [founder, founder]\n{MINIMAL_PLAYBOOK}"
    published = RevisionFactory(organisation=team.organisation, content=content, published=True)
    playbook = published.playbook
    draft = RevisionFactory.build(organisation=team.organisation, playbook=playbook, content=MINIMAL_PLAYBOOK)
    assert list_reviewer_roles(published, playbook) == ["founder", "founder"]
    assert list_reviewer_roles(draft, playbook) == ["founder"]
    PersonFactory(organisation=team.organisation, roles=["founder"])
    assert list_reviewer_roles(draft, playbook) == ["founder", "founder"]


def test_revision_hashed_without_the_repeat_is_printed_with_its_stored_hash(team: Team) -> None:
    revision = RevisionFactory(organisation=team.organisation, content=build_content(TWO_FOUNDERS[0]))
    revision.content_hash = content_hash(parse(build_content(ONE_FOUNDER)))
    assert revision.content_hash in render_markdown(revision)


@pytest.mark.parametrize(
    ("slot_roles", "is_met"), [(["cto"], False), (["cto", "founder"], False), (["cto", "cto"], True)]
)
def test_database_counts_each_entry_of_a_rule(team: Team, slot_roles: list[str], is_met: bool) -> None:
    request = team.request_approval({"all_of": slot_roles})
    with connection.cursor() as cursor:
        cursor.execute(
            "SELECT requires_approvers(q, %s) FROM approvals_question q WHERE id = %s",
            ['{"all_of": ["cto", "cto"], "any_of": []}', request.pk],
        )
        assert cursor.fetchone() == (is_met,)


def test_remedy_does_not_suggest_a_user_who_has_the_role(team: Team) -> None:
    decision = evaluate_policy(
        team.organisation,
        kind="rollback.start",
        severity="P1",
        subject_policy=build_playbook_rule(parse(build_content(ONE_FOUNDER)), 1, "P1"),
    )
    reason = get_unsatisfiable_reason(team.request_approval(decision.as_rule()), [["founder"], ["founder"]])
    suggested_names = reason.split("for example to ")[1]
    assert team.cleo.name in suggested_names
    assert team.ava.name not in suggested_names
