"""Two-person rule: no playbook or environment name lets one person change production alone."""

from __future__ import annotations

import json
from dataclasses import replace
from typing import Any

import pytest
from django.db import DatabaseError

from apps.approvals.models import ApprovalRequest
from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.lifecycle import cast_vote
from apps.approvals.rule_lifecycle import create_rule
from apps.core.exceptions import ApplicationError
from apps.core.ids import new_id
from apps.deployments.models import Environment
from apps.deployments.production.account_history import release_accounts
from apps.deployments.services import lifecycle as services
from apps.drills import lifecycle as drills
from apps.providers.connections.target_accounts import get_target_accounts
from apps.rollbacks import proposals
from apps.rollbacks.advice.proposal_preview import ProposalPreview
from apps.rollbacks.planning import approval_rules
from apps.timeline.audit_log import SYSTEM
from rollback_portal.sdk.account_identity.account import any_account_matches
from tests.accounts.factories import PersonFactory
from tests.deployments.factories import ServiceFactory
from tests.providers.factories import ConnectionFactory
from tests.rollbacks.conftest import Scenario
from tests.rollbacks.support.two_person_rule import (
    NO_APPROVAL_PLAYBOOK,
    ROLLBACK_STEP,
    create_twin_environment,
    get_production_connection,
    propose_in,
)

pytestmark = pytest.mark.core

BYPASS_PLAYBOOKS = {
    "no approvers": NO_APPROVAL_PLAYBOOK,
    "no approvers at this severity": NO_APPROVAL_PLAYBOOK.replace(
        "{all_of: []}", "{any_of: [cto], by_severity: {P1: {all_of: []}}}"
    ),
    "forward": NO_APPROVAL_PLAYBOOK.replace("name: Alone", "name: Alone\nkind: forward").replace(
        "hosting.rollback", "hosting.promote"
    ),
    "redeployment": NO_APPROVAL_PLAYBOOK.replace("hosting.rollback", "hosting.redeploy"),
    "flags": NO_APPROVAL_PLAYBOOK.replace(
        ROLLBACK_STEP, "{name: Off, use: flags.flags_off, with: {flags: [new-share-links]}}"
    ),
    "omitted approval step": NO_APPROVAL_PLAYBOOK.replace(
        f"  - {ROLLBACK_STEP}",
        f"  - {{name: Agree, approvals: {{all_of: [cto]}}, only_if: incident.severity is P0}}\n  - {ROLLBACK_STEP}",
    ),
}
NOTIFY_ONLY_PLAYBOOK = NO_APPROVAL_PLAYBOOK.replace(
    ROLLBACK_STEP, "{name: Tell the team, use: chat.post, with: {text: We look at it.}}"
)


def create_start_rule(scenario: Scenario, **fields: Any) -> None:
    """Create an approval rule for starting rollbacks, and a user in each role that it names."""
    for role in fields.get("all_of", []):
        PersonFactory(organisation=scenario.organisation, roles=[role])
    create_rule(scenario.organisation, by=SYSTEM, rule_input={"kinds": ["rollback.start"], **fields})


@pytest.mark.parametrize("variant", BYPASS_PLAYBOOKS)
def test_playbook_cannot_let_one_person_change_production(scenario: Scenario, variant: str) -> None:
    rollback = scenario.propose(BYPASS_PLAYBOOKS[variant])
    assert rollback.state == "awaiting_approval"
    approvals = json.loads(bytes(rollback.plan.canonical))["approvals"]
    assert "founder" in approvals["any_of"], "any role that can approve in production is eligible"
    assert "required by “Production changes require a second user”" in approvals["because"]
    assert approval_rules.get_outdated_reason(rollback) == ""


def test_second_approver_is_expected_before_planning(scenario: Scenario) -> None:
    revision = scenario.publish(NO_APPROVAL_PLAYBOOK)
    preview = ProposalPreview(scenario.incident, scenario.environment, revision, None, {}, scenario.rae)
    assert not preview.policy.needs_no_approval


def test_organisation_rule_can_waive_approval(scenario: Scenario) -> None:
    create_start_rule(scenario, name="P1 starts at once", severities=["P1"])
    assert scenario.start(scenario.propose(NO_APPROVAL_PLAYBOOK)).state == "queued"


def test_organisation_rule_applies_when_playbook_requires_no_approval(scenario: Scenario) -> None:
    create_start_rule(scenario, name="The CTO", all_of=["cto"])
    rollback = scenario.propose(NO_APPROVAL_PLAYBOOK)
    assert (rollback.state, rollback.approval_request.rule["all_of"]) == ("awaiting_approval", ["cto"])


def test_notification_only_playbook_needs_no_approval(scenario: Scenario) -> None:
    assert scenario.propose(NOTIFY_ONLY_PLAYBOOK).state == "queued"


@pytest.mark.parametrize("variant", ["same connection", "another connection", "another service"])
def test_environment_sharing_production_resources_counts_as_production(scenario: Scenario, variant: str) -> None:
    create_start_rule(scenario, name="Staging is free", environment_kinds=["staging"])
    create_start_rule(scenario, name="Production needs the CTO", environment_kinds=["production"], all_of=["cto"])
    production_connection = get_production_connection(scenario)
    use_duplicate = variant == "another connection"
    connection = (
        ConnectionFactory(organisation=scenario.organisation, simulators=scenario.outside)
        if use_duplicate
        else production_connection
    )
    service = ServiceFactory(organisation=scenario.organisation) if variant == "another service" else None
    rollback = propose_in(scenario, create_twin_environment(scenario, connection, service=service))
    assert (rollback.state, rollback.approval_request.rule["all_of"]) == ("awaiting_approval", ["cto"])
    [finding_text] = [
        finding["text"] for finding in rollback.plan.findings if "counts as a production change" in finding["text"]
    ]
    assert " twin changes resources used by a production environment," in finding_text


def test_unknown_environment_kind_counts_as_production(scenario: Scenario) -> None:
    separate_connection = ConnectionFactory(
        organisation=scenario.organisation,
        base_url=get_production_connection(scenario).base_url,
        settings={"project_id": "prj_other"},
    )
    assert not any_account_matches(
        get_target_accounts(separate_connection), get_target_accounts(get_production_connection(scenario))
    )
    other_environment = create_twin_environment(scenario, separate_connection, kind="staging")
    Environment.objects.filter(pk=other_environment.pk).update(kind="Live")  # earlier versions allowed any value
    other_environment.refresh_from_db()
    assert propose_in(scenario, other_environment).state == "awaiting_approval"


def test_former_production_resource_stays_protected_until_two_people_release_it(scenario: Scenario) -> None:
    production_connection = get_production_connection(scenario)
    other_environment = create_twin_environment(scenario, production_connection)
    services.change_environment(scenario.environment, by=SYSTEM, connections={"hosting": None})
    assert propose_in(scenario, other_environment).state == "awaiting_approval"
    admin = PersonFactory(organisation=scenario.organisation, name="Adi", roles=["admin"])
    # One admin cannot release the resource; that needs a second user's approval.
    assert not release_accounts(production_connection, by=admin)
    assert propose_in(scenario, other_environment).state == "awaiting_approval"
    approval_request = ApprovalRequest.objects.get(kind="control.change")
    cast_vote(approval_request, Ballot("approve", approval_request.content_hash), by=scenario.ava)
    assert propose_in(scenario, other_environment).state == "queued", (
        "staging needs no approval once the resource is released"
    )


def test_drill_cannot_reach_production_through_duplicate_connection(scenario: Scenario) -> None:
    duplicate_connection = ConnectionFactory(organisation=scenario.organisation, simulators=scenario.outside)
    other_environment = create_twin_environment(scenario, duplicate_connection)
    with pytest.raises(ApplicationError, match="would change production"):
        drills.start(scenario.publish(NO_APPROVAL_PLAYBOOK).playbook, by=scenario.rae, environment=other_environment)


def test_database_enforces_two_person_rule(scenario: Scenario) -> None:
    create_start_rule(scenario, name="P1 starts at once", severities=["P1"])
    proposal_input, draft = proposals.prepare(
        scenario.incident,
        by=scenario.rae,
        revision=scenario.publish(NO_APPROVAL_PLAYBOOK),
        target=scenario.good,
        inputs={},
    )
    # Forge a plan that does not name the rule that waives approval.
    exempting_rule = json.loads(draft.canonical)["production"]["excused_by"]
    forged_draft = replace(draft, canonical=draft.canonical.replace(exempting_rule.encode(), b"no-rule"))
    with pytest.raises(DatabaseError, match="Production changes require approval"):
        scenario.start(proposals.propose(proposal_input, forged_draft))
    assert scenario.start(proposals.propose(replace(proposal_input, rollback_id=new_id()), draft)).state == "queued"


@pytest.mark.parametrize(
    "rest",
    ["", "keeps_release: true", "  - {name: Switch, use: hosting.rollback, with: {deployment: '{target.reference}'}}"],
    ids=["alone", "keeps the release", "with a switch"],
)
def test_waiver_does_not_cover_reverting_a_variable(scenario: Scenario, rest: str) -> None:
    create_start_rule(scenario, name="P1 starts at once", severities=["P1"])
    step = "{name: Revert, use: hosting.roll_back_variable, with: {variable: SHARE_SIGNING_KEY_ID}}"
    playbook = f"{NO_APPROVAL_PLAYBOOK.partition('  - ')[0]}  - {step}\n{rest}\n"
    _, draft = proposals.prepare(
        scenario.incident, by=scenario.rae, revision=scenario.publish(playbook), target=scenario.good, inputs={}
    )
    assert not draft.policy_decision.needs_no_approval
