"""Follow-up to a run: the fallback playbook after a failure, checklists and notifications."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

import pytest

from apps.approvals.models import ApprovalRequest, PendingAcknowledgement
from apps.approvals.requests import escalation
from apps.checklists.models import Checklist
from apps.core.clock import database_now
from apps.rollbacks.models import Rollback
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.rollbacks.support.run_follow_up import FAILING_PLAYBOOK, RECOVERY_PLAYBOOK
from tests.support.clients import make_api_client, sign_in

NO_APPROVAL_AT_P1_PLAYBOOK = """
version: 1
slug: at-once
name: At once
approvals:
  all_of: [founder]
  by_severity: {P1: {all_of: [], told_after: [founder, client-success-lead]}}
steps: [{name: Look at it, human: Look.}]
"""
ESCALATING_PLAYBOOK = """
version: 1
slug: calls
name: Calls
approvals: {all_of: [founder], ladder: [{minutes: 10, roles: [client-success-lead]}]}
steps: [{name: Look at it, human: Look.}]
"""


@pytest.mark.parametrize(
    ("step_fallback", "playbook_fallback", "reason"),
    [
        ("if_it_fails: disaster-recovery", "", "Step 1 failed"),
        ("", "if_it_fails: disaster-recovery", "This run failed"),
        ("if_it_fails: there-is-none", "", None),
    ],
)
def test_page_and_api_offer_fallback_playbook_after_failure(
    scenario: Any, step_fallback: str, playbook_fallback: str, reason: str | None
) -> None:
    scenario.publish(RECOVERY_PLAYBOOK)
    rollback = scenario.approve(
        scenario.propose(FAILING_PLAYBOOK % (step_fallback, playbook_fallback), impact="Nobody can pay")
    )
    scenario.outside.inject_fault(kind="status", slug="vercel", status=422, times=9)
    assert scenario.run(rollback).state == "failed"
    fallback = make_api_client(scenario.rae).get(f"/api/v1/rollbacks/{rollback.pk}").json()["fallback"]
    if reason is None:
        assert fallback is None
        return
    assert (fallback["playbook"], fallback["reason"]) == ("disaster-recovery", reason)
    browser = sign_in(scenario.rae)
    assert "Propose Disaster recovery" in browser.get(f"/rollbacks/{rollback.pk}/").content.decode()
    assert not fallback["recommended"], "one rejected request does not call for the fallback"
    # The proposal form is prefilled with the failed run's inputs and its failure reason.
    form = browser.get(fallback["html_url"]).context
    assert (form["incident"], form["selected_playbook"][0].slug) == (scenario.incident, "disaster-recovery")
    prefilled_inputs = {input_field["spec"].name: input_field["value"] for input_field in form["inputs"]}
    assert prefilled_inputs == {"impact": "Nobody can pay", "reason": rollback.reason, "copy": ""}


def test_checklists_open_before_during_and_after_run(scenario: Any) -> None:
    def list_checklist_titles() -> list[str]:
        return list(Checklist.objects.order_by("position").values_list("title", flat=True))

    rollback = scenario.propose(FAILING_PLAYBOOK % ("", ""))
    assert list_checklist_titles() == ["Before it starts"]
    scenario.approve(rollback)
    assert list_checklist_titles() == ["Before it starts", "Meanwhile"]
    scenario.outside.inject_fault(kind="status", slug="vercel", status=422, times=9)
    scenario.run(rollback)
    follow_up_items = Checklist.objects.get(title="Post-rollback checklist").items.all()
    assert [(item.text, item.role) for item in follow_up_items] == [
        ("The change log", ""),
        ("Review revision 1 of the playbook “Shop rollback” for gaps and errors.", "client-success-lead"),
    ]


def test_item_for_an_unstaffed_role_goes_to_the_incident_commander(scenario: Any) -> None:
    scenario.incident.commander = PersonFactory(
        organisation=scenario.rae.organisation, name="Kim", roles=["incident-commander"]
    )
    scenario.incident.save(update_fields=["commander"])
    items = "[{text: Call the clients., role: founder}, {text: Plan a drill., role: reliability-partner}, Take notes.]"
    scenario.propose(f"{ESCALATING_PLAYBOOK}checklists: [{{title: First, when: before, items: {items}}}]")
    created_items = Checklist.objects.get().items.all()
    assert [item.assignee_label for item in created_items] == ["Founder", "Kim", ""]
    assert [item.role for item in created_items] == ["founder", "reliability-partner", ""]


def test_skipped_approvers_must_acknowledge_afterwards(scenario: Any) -> None:
    rollback = scenario.propose(NO_APPROVAL_AT_P1_PLAYBOOK)
    assert rollback.state == "queued"
    acknowledgements = PendingAcknowledgement.objects.filter(approval_request=rollback.approval_request).order_by(
        "person__name"
    )
    assert [acknowledgement.person for acknowledgement in acknowledgements] == [scenario.ava, scenario.cleo]


def test_playbook_escalation_policy_is_applied(scenario: Any) -> None:
    rollback: Rollback = scenario.propose(ESCALATING_PLAYBOOK)
    assert escalation.escalate_due() == 0
    ApprovalRequest.objects.filter(pk=rollback.approval_request_id).get().escalation_levels.update(
        at=database_now() - timedelta(seconds=1)
    )
    assert escalation.escalate_due() == 1
    event = Event.objects.get(kind="question.rung_reached", subject_id=str(rollback.approval_request_id))
    assert event.details["people"] == [str(scenario.cleo.pk)]
