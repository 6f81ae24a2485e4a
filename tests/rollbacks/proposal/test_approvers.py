"""Pages show who must approve the start, each gate and each step request before it is submitted."""

from __future__ import annotations

import pytest

from apps.accounts.models import Role, Substitute
from apps.approvals.models import ApprovalRequest, Rule
from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.lifecycle import cast_vote
from apps.rollbacks.lifecycle import vote_on_run
from apps.rollbacks.models import Rollback
from tests.accounts.factories import PersonFactory
from tests.approvals.baseline import approve_configuration
from tests.html import compact_html
from tests.rollbacks.conftest import Scenario
from tests.support.clients import make_api_client, sign_in

pytestmark = pytest.mark.core

GATED_PLAYBOOK = """
version: 1
slug: gated
name: Gated
approvals: {all_of: [founder]}
inputs: {issue: {title: Issue, required: true}}
steps:
  - {name: Check the build, approvals: {all_of: [%s]}}
  - {name: Put the previous version back, use: hosting.rollback, with: {deployment: "{target.reference}"}}
"""


def test_proposal_names_another_requester_before_inputs_are_filled_in(scenario: Scenario) -> None:
    PersonFactory(organisation=scenario.organisation, name="Ines", roles=["technical-lead"])
    scenario.publish(GATED_PLAYBOOK % "incident-commander")
    page = sign_in(scenario.rae).get(f"/rollbacks/new/?incident={scenario.incident.pk}&playbook=gated")
    start, gate = page.context["approvals"][0].value
    assert ([row["name"] for row in start["rows"]], start["blocker"]) == (["Ava"], "")
    assert gate["blocker"].endswith("Ask Ines to propose it.")
    assert gate["blocker"] in compact_html(page)


def test_run_lists_a_gate_before_and_after_its_approval(scenario: Scenario) -> None:
    rollback = scenario.propose(GATED_PLAYBOOK % "client-success-lead", issue="A-1")
    browser = sign_in(scenario.ava)
    page = compact_html(browser.get(rollback.get_absolute_url()))
    assert "Cleo" in page.partition("data-step-approvers")[2]

    vote_on_run(rollback, Ballot("approve", rollback.plan_hash), by=scenario.ava)
    scenario.run(rollback, until=lambda run: run.steps.filter(approval_state="asked").exists(), seconds=10)
    gate_request = ApprovalRequest.objects.get(kind="hotfix.gate")
    assert f"View {rollback.reference}" in sign_in(scenario.cleo).get(f"/approvals/{gate_request.pk}/").text
    cast_vote(gate_request, Ballot("approve", gate_request.content_hash), by=scenario.cleo)
    (card,) = browser.get(rollback.get_absolute_url()).context["step_cards"]
    assert (card["label"], card["approver_names"]) == ("Step 1: Check the build", "Cleo")


@pytest.mark.parametrize("has_backup", [True, False])
def test_sole_start_approver_can_request_a_skip_only_with_a_backup(
    scenario: Scenario, stuck_rollback: Rollback, has_backup: bool
) -> None:
    scenario.ava.role_assignments.all().delete()
    lead = PersonFactory(organisation=scenario.organisation, name="Lee", roles=["founder", "technical-lead"])
    if has_backup:
        role = Role.objects.get(organisation=scenario.organisation, slug="founder")
        backup = PersonFactory(organisation=scenario.organisation, name="Bo", roles=["incident-commander"])
        Substitute.objects.create(organisation=scenario.organisation, role=role, person=backup)
    approve_configuration()
    browser = sign_in(lead)
    url = f"/rollbacks/{stuck_rollback.pk}/steps/1/"
    skip = next(option for option in browser.get(url).context["options"] if option.name == "skip")
    assert [row["name"] for row in skip.approval_card["rows"]] == ["Bo" if has_backup else "No eligible member", "Cleo"]

    response = browser.post(f"{url}decision/", {"choice": "skip", "reason": "Done manually"})
    if has_backup:
        skip_request = ApprovalRequest.objects.get(kind="rollback.skip")
        for approver in (backup, scenario.cleo):
            cast_vote(skip_request, Ballot("approve", skip_request.content_hash), by=approver)
        assert stuck_rollback.steps.get().state == "skipped"
    else:
        assert skip.unavailable_reason.endswith("Ask Rae to request it.")
        assert (response.status_code, response.templates[0].name) == (409, "rollbacks/decision.html")
        api_path = f"/api/v1/rollbacks/{stuck_rollback.pk}/steps/1/skip"
        response = make_api_client(lead).post(api_path, {"reason": "Done manually"}, content_type="application/json")
        assert response.json()["code"] == "nobody_else"


def test_playbook_list_and_dry_run_apply_the_same_rules(scenario: Scenario) -> None:
    scenario.publish(GATED_PLAYBOOK % "client-success-lead")
    Rule.objects.create(
        organisation=scenario.organisation,
        name="P1",
        kinds=["rollback.start"],
        severities=["P1"],
        required_approvers={"all_of": ["incident-commander"]},
    )
    approve_configuration()
    browser = sign_in(PersonFactory(organisation=scenario.organisation, roles=["reliability-partner"]))
    row = next(row for row in browser.get("/playbooks/").context["playbooks"] if row["playbook"].slug == "gated")
    dry_run = browser.get("/rollbacks/dry-runs/gated/?input-issue=A-1").context["dry_run"]
    assert "Incident Commander" in row["approvers"]
    assert dry_run.approvers == f"{row['approvers']} must approve"
    assert "Cleo" in browser.get("/rollbacks/dry-runs/gated/").text.partition("data-step-approvers")[2]
