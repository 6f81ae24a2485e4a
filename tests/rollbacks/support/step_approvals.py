"""Helpers shared by `test_step_approvals.py` and related tests."""

from __future__ import annotations

from apps.accounts.models import Person
from apps.approvals.models import ApprovalRequest
from apps.approvals.requests import lifecycle as questions
from apps.approvals.requests.ballot import Ballot
from apps.rollbacks.models import Rollback, Step
from tests.accounts.factories import PersonFactory
from tests.db_triggers import triggers_disabled
from tests.rollbacks.conftest import Scenario

CLEAR_CACHE_ACTION = 'use: cache.delete_prefix, with: {prefix: "share:"}'
STEP_APPROVAL_RULE = ", approvals: {all_of: [technical-lead], due_minutes: 10}"
GATED_PLAYBOOK = f"""
version: 1
slug: gated
name: Gated
approvals: {{all_of: [founder, client-success-lead], due_minutes: 5}}
steps:
  - {{name: Turn off the flags of the release, use: flags.flags_off, with: {{flags: "{{release.flags}}"}}}}
  - {{name: Clear cached share links, {CLEAR_CACHE_ACTION}{STEP_APPROVAL_RULE}}}
"""
HOTFIX_PLAYBOOK = """
version: 1
slug: hotfix
name: Hotfix
approvals: {all_of: [founder, client-success-lead]}
steps:
  - {name: Turn off the flags of the release, use: flags.flags_off, with: {flags: "{release.flags}"}}
  - {name: The hotfix may go out, approvals: {all_of: [technical-lead, reliability-partner]}}
  - {name: Tell the team, use: chat.post, with: {text: "The hotfix goes out."}}
"""


def is_awaiting_step_approval(rollback: Rollback) -> bool:
    """Return True if a step's approval was requested and the run is idle."""
    is_requested = Step.objects.filter(rollback=rollback, approval_state="asked").exists()
    return is_requested and Rollback.objects.filter(pk=rollback.pk, lease_owner="", wake_at=None).exists()


def run_to_gate(scenario: Scenario, text: str = GATED_PLAYBOOK) -> Rollback:
    """Return a run that is waiting for approval of its second step."""
    if not Person.objects.filter(organisation=scenario.organisation, roles__slug="technical-lead").exists():
        PersonFactory(organisation=scenario.organisation, name="Step approver", roles=["technical-lead"])
    return scenario.run(scenario.approve(scenario.propose(text)), until=is_awaiting_step_approval)


def get_step_approval_request(rollback: Rollback, position: int = 2) -> ApprovalRequest:
    approval_request = (
        Step.objects.select_related("approval_request").get(rollback=rollback, position=position).approval_request
    )
    assert approval_request is not None
    return approval_request


def vote(approval_request: ApprovalRequest, by: Person, decision: str = "approve", note: str = "") -> None:
    """Cast a vote with the content hash, accepted losses and confirmation filled in."""
    questions.cast_vote(
        approval_request,
        Ballot(
            decision,
            approval_request.content_hash,
            note=note,
            accepts=approval_request.losses,
            confirm=approval_request.confirmation_text,
        ),
        by=by,
    )


def expire_now(approval_request: ApprovalRequest) -> None:
    """Expire an approval request, with the table's guard triggers disabled."""
    with triggers_disabled("approvals_question") as cursor:
        cursor.execute(
            "UPDATE approvals_question SET expires_at = clock_timestamp() - interval '1 second' WHERE id = %s",
            [approval_request.pk],
        )
