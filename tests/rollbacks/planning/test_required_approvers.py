"""Required approvers depend on the incident's severity and the plan's impact, and the reason is shown."""

from __future__ import annotations

import json
from typing import Any

import pytest

from apps.accounts.models import Person
from apps.approvals.models import PendingAcknowledgement
from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.queries import list_awaiting_vote
from apps.approvals.requests.votes import StaleRequestError
from apps.approvals.rule_lifecycle import change_rule, create_rule, retire_rule
from apps.approvals.rules.standard_rules import create_missing_rules
from apps.core.exceptions import ApplicationError, ForbiddenError
from apps.demo.team_rules import TEAM_RULES
from apps.deployments.models import EnvironmentConnection
from apps.incidents import lifecycle as incidents
from apps.playbooks.file_format.writer import to_yaml
from apps.rollbacks import lifecycle, proposals
from apps.rollbacks.advice.proposal_preview import ProposalPreview
from apps.rollbacks.interventions import requests
from apps.rollbacks.models import Rollback
from apps.rollbacks.planning import approval_rules
from apps.runbook_import.importer import import_document
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory
from tests.errors import raises_code
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.conftest import Scenario
from tests.rollbacks.support.shared_setup import shared_setup
from tests.rollbacks.support.uncommitted import scenario
from tests.support.clients import make_api_client, sign_in

pytestmark = pytest.mark.core

__all__ = ["scenario"]

DERRIMUT_PLAYBOOK = """
version: 1
slug: derrimut-rollback
name: Derrimut rollback
approvals:
  any_of: [engineering-lead, cto]
  due_minutes: 5
  by_severity:
    P0: {all_of: []}
steps:
  - {name: Put the previous version back, use: hosting.rollback, with: {deployment: "{target.reference}"}}
"""
RESTORE_PLAYBOOK = (
    DERRIMUT_PLAYBOOK.replace("derrimut-rollback", "derrimut-restore")
    + """\
  - {name: Restore the backup, use: database.request, with: {method: POST, path: /restore}}
"""
)


@pytest.fixture
@shared_setup
def greta(scenario: Scenario) -> Person:
    return PersonFactory(organisation=scenario.organisation, name="Greta", roles=["engineering-lead"])


@pytest.fixture
@shared_setup
def helena(scenario: Scenario) -> Person:
    return PersonFactory(organisation=scenario.organisation, name="Helena", roles=["cto"])


@pytest.fixture
def derrimut(scenario: Scenario, greta: Person, helena: Person) -> Scenario:
    """The scenario with Derrimut's approval rules and a restorable database."""
    create_missing_rules(scenario.organisation)
    create_missing_rules(scenario.organisation, TEAM_RULES["derrimut"])
    database = ConnectionFactory(
        organisation=scenario.organisation,
        provider="http",
        base_url=scenario.outside.get_url("site"),
        settings={},
        credentials={},
    )
    EnvironmentConnection.objects.create(
        organisation=scenario.organisation, environment=scenario.environment, role="database", connection=database
    )
    return scenario


def propose(scenario: Scenario, severity: str, text: str = DERRIMUT_PLAYBOOK) -> Rollback:
    scenario.incident.severity = severity
    scenario.incident.save(update_fields=["severity"])
    return scenario.propose(text)


def get_plan_approvals(rollback: Rollback) -> dict[str, Any]:
    """Return the approval requirements stored in the canonical plan."""
    return dict(json.loads(bytes(rollback.plan.canonical))["approvals"])


@pytest.mark.usefixtures("transactional_db")
def test_approvers_differ_for_p0_p1_and_restore(derrimut: Scenario, greta: Person, helena: Person) -> None:
    at_p1 = propose(derrimut, "P1")
    restore_run = propose(derrimut, "P0", RESTORE_PLAYBOOK)
    at_p0 = derrimut.start(propose(derrimut, "P0"))

    # P1: the team's rule is stricter than the playbook.
    assert [approver_slot.roles for approver_slot in at_p1.approval_request.slots.all()] == [["engineering-lead"]]
    assert get_plan_approvals(at_p1)["because"] == (
        "Engineering Lead must approve: required by “P1 requires the Engineering Lead” at P1; this rule is "
        "stricter than “Derrimut rollback, revision 1”."
    )

    # A restore needs the CTO, even at P0.
    assert [approver_slot.roles for approver_slot in restore_run.approval_request.slots.all()] == [["cto"]]
    assert get_plan_approvals(restore_run)["because"].startswith(
        "CTO must approve: required by “Restores” at any severity"
    )
    assert "this rule overrides “P0 starts immediately”" in get_plan_approvals(restore_run)["because"]
    assert (
        restore_run.approval_request.required_permission
        == get_plan_approvals(restore_run)["right"]
        == "approve_restores"
    )

    # P0 without a restore starts immediately, and the approvers acknowledge it afterwards.
    assert (at_p0.state, at_p0.approval_request.slots.count()) == ("queued", 0)
    assert get_plan_approvals(at_p0)["because"] == "No approval needed: allowed by “P0 starts immediately” at P0."
    acknowledgements = PendingAcknowledgement.objects.filter(approval_request=at_p0.approval_request).order_by(
        "person__name"
    )
    assert [acknowledgement.person.name for acknowledgement in acknowledgements] == ["Greta", "Helena"]

    for person, rollback, can_vote in ((greta, at_p1, True), (greta, restore_run, False), (helena, restore_run, True)):
        assert (rollback.approval_request in list_awaiting_vote(person)) is can_vote
    with pytest.raises(ForbiddenError):
        lifecycle.vote_on_run(restore_run, Ballot("approve", restore_run.plan_hash), by=greta)


def test_privacy_risk_found_later_adds_security_approver(derrimut: Scenario, helena: Person) -> None:
    PersonFactory(organisation=derrimut.organisation, name="Sia", roles=["security-specialist"])
    first_rollback = propose(derrimut, "P1")
    incidents.set_privacy_risk(derrimut.incident, by=derrimut.rae, at_risk=True, reason="Addresses were shown")
    assert approval_rules.withdraw_outdated() == 1
    first_rollback.refresh_from_db()
    assert first_rollback.approval_request.state == "void"
    derrimut.incident.refresh_from_db()
    new_rollback = derrimut.propose(DERRIMUT_PLAYBOOK)
    assert [approver_slot.roles for approver_slot in new_rollback.approval_request.slots.all()] == [
        ["engineering-lead"],
        ["security-specialist"],
    ]
    assert (
        "“Personal data and compliance” also requires Security Specialist"
        in get_plan_approvals(new_rollback)["because"]
    )


def test_pages_and_api_explain_required_approvers(derrimut: Scenario, helena: Person) -> None:
    rollback = propose(derrimut, "P0", RESTORE_PLAYBOOK)
    page = sign_in(helena).get(f"/rollbacks/{rollback.pk}/").content.decode()
    assert "required by “Restores” at any severity" in page
    form_response = sign_in(derrimut.rae).get(
        f"/rollbacks/new/?incident={derrimut.incident.pk}&playbook=derrimut-restore"
    )
    assert "Required by “Restores” at any severity" in form_response.content.decode()
    plan = make_api_client(helena).get(f"/api/v1/rollbacks/{rollback.pk}/plan").json()
    assert "required by “Restores” at any severity" in json.dumps(plan, ensure_ascii=False)


@pytest.mark.usefixtures("transactional_db")
def test_rule_change_voids_approval_request_and_requires_replan(derrimut: Scenario, greta: Person) -> None:
    rollback = propose(derrimut, "P1")
    create_rule(
        derrimut.organisation,
        by=SYSTEM,
        rule_input={"name": "Two", "kinds": ["rollback.start"], "all_of": ["founder", "cto"]},
    )
    with raises_code("decided"):
        lifecycle.vote_on_run(rollback, Ballot("approve", rollback.plan_hash), by=greta)
    proposal_input, draft = proposals.prepare_replan(rollback, by=derrimut.rae)
    replanned = proposals.replan(rollback, proposal_input, draft)
    assert replanned.plan_hash != rollback.plan_hash
    assert [approver_slot.roles for approver_slot in replanned.approval_request.slots.all()] == [["founder"], ["cto"]]


def test_rule_change_during_planning_rejects_proposal(derrimut: Scenario) -> None:
    revision = derrimut.publish(DERRIMUT_PLAYBOOK)
    proposal_input, draft = proposals.prepare(
        derrimut.incident, by=derrimut.rae, revision=revision, target=derrimut.good, inputs={}
    )
    rule = create_rule(derrimut.organisation, by=SYSTEM, rule_input={"name": "Two", "all_of": ["founder", "cto"]})
    with pytest.raises(StaleRequestError, match="approval rule changed"):
        proposals.propose(proposal_input, draft)
    assert not Rollback.objects.exists()
    retire_rule(rule, by=SYSTEM)
    assert proposals.propose(proposal_input, draft).state == "awaiting_approval"


@pytest.mark.usefixtures("transactional_db")
def test_severity_change_voids_request_only_if_approvers_change(derrimut: Scenario, greta: Person) -> None:
    rollback = propose(derrimut, "P2")
    assert approval_rules.withdraw_outdated() == 0
    incidents.change_severity(derrimut.incident, by=derrimut.rae, severity="P3", reason="Only a few see it")
    assert approval_rules.withdraw_outdated() == 0, "P2 and P3 require the same approvers"
    incidents.change_severity(derrimut.incident, by=derrimut.rae, severity="P0", reason="Nothing works")
    with pytest.raises(StaleRequestError, match="is now P0, so the required approvers have changed"):
        lifecycle.vote_on_run(rollback, Ballot("approve", rollback.plan_hash), by=greta)
    assert approval_rules.withdraw_outdated() == 1
    assert approval_rules.withdraw_outdated() == 0
    rollback.refresh_from_db()
    assert (rollback.state, rollback.approval_request.state) == ("awaiting_approval", "void")


@pytest.mark.usefixtures("transactional_db")
def test_step_requests_follow_approval_rules(scenario: Scenario, stuck_rollback: Rollback) -> None:
    """No step is skipped or adopted with fewer approvers than the rules require."""
    PersonFactory(organisation=scenario.organisation, name="Ada", roles=["admin"])
    rule = create_rule(
        scenario.organisation,
        by=SYSTEM,
        rule_input={"name": "The founder decides", "kinds": ["rollback.adopt", "rollback.skip"], "all_of": ["founder"]},
    )
    adopt_request = requests.request_adoption(
        stuck_rollback, 1, by=scenario.rae, reason="Moved manually", evidence="The dashboard"
    )
    assert [approver_slot.roles for approver_slot in adopt_request.slots.all()] == [["founder"]]
    assert adopt_request.rule["because"].startswith("Founder must approve: required by “The founder decides”")
    skip_request = requests.request_skip(stuck_rollback, 1, by=scenario.rae, reason="Moved manually")
    # Skipping changes the plan, so it also needs the plan's original approvers.
    assert [approver_slot.roles for approver_slot in skip_request.slots.all()] == [["founder"], ["client-success-lead"]]
    change_rule(rule, by=SYSTEM, rule_input={"name": "No approvers", "kinds": ["rollback.adopt", "rollback.skip"]})
    adopt_request.refresh_from_db()
    assert adopt_request.state == "void"
    new_request = requests.request_adoption(
        stuck_rollback, 1, by=scenario.rae, reason="Moved manually", evidence="The dashboard"
    )
    assert new_request.slots.count() == 1, "a second user must approve even if the rule requires no one"
    assert new_request.required_permission == "operate"


def test_proposal_is_rejected_without_eligible_approver(scenario: Scenario) -> None:
    PersonFactory(organisation=scenario.organisation, name="Ada Admin", roles=["admin"])
    with pytest.raises(ApplicationError) as exc_info:
        propose(scenario, "P1")
    assert exc_info.value.message.startswith(
        "The rollback was not proposed because no one could approve it. Engineering Lead or CTO must approve "
        "this request, but no one has that role. Ada Admin can assign the role on the Users page, for "
        "example to "
    )


def test_proposal_is_rejected_if_required_role_cannot_approve_restores(derrimut: Scenario) -> None:
    text = RESTORE_PLAYBOOK.replace("any_of: [engineering-lead, cto]", "all_of: [cto, founder]")
    with pytest.raises(
        ApplicationError,
        match="Founder must approve this request but does not have permission to approve a restore in production here",
    ):
        propose(derrimut, "P1", text)
    assert not Rollback.objects.exists()


def test_proposal_is_rejected_if_step_has_no_eligible_approver(scenario: Scenario) -> None:
    step = 'deployment: "{target.reference}"}, approvals: {all_of: [technical-lead]}}'
    text = DERRIMUT_PLAYBOOK.replace("any_of: [engineering-lead, cto]", "all_of: [founder]").replace(
        'deployment: "{target.reference}"}}', step
    )
    with raises_code("nobody_can_approve"):
        scenario.propose(text)


@pytest.mark.parametrize(("command", "roles"), [("psql shop < shop.sql", [["cto"]]), ("pg_dump shop > shop.sql", [])])
def test_imported_restore_needs_cto_even_at_p0(derrimut: Scenario, command: str, roles: list[list[str]]) -> None:
    runbook = f"# Shop\n\n1. Stop the shop.\n2. Run this:\n\n   ```bash\n   {command}\n   ```\n\n3. Start the shop.\n"
    (draft,) = import_document(runbook.encode()).drafts
    rollback = propose(derrimut, "P0", to_yaml(draft))
    assert [approver_slot.roles for approver_slot in rollback.approval_request.slots.all()] == roles
    expected = ProposalPreview(
        derrimut.incident, derrimut.environment, rollback.revision, None, {}, derrimut.rae
    ).policy
    assert ("restore" in expected.situation.impacts) == bool(roles)
