"""Step approvals: nothing is sent for a step until its approvers have approved it for this exact plan."""

from __future__ import annotations

import json
from typing import Any

import pytest
from django.db import DatabaseError, connection, transaction
from django.db.models.functions import Now

from apps.accounts.models import Person
from apps.approvals.models import ApprovalRequest, Rule
from apps.approvals.requests import lifecycle as questions
from apps.approvals.requests.expiry import process_deadlines
from apps.approvals.requests.queries import list_awaiting_vote
from apps.core.exceptions import ForbiddenError
from apps.rollbacks import lifecycle
from apps.rollbacks.engine import loop, step_approvals
from apps.rollbacks.interventions import requests, results
from apps.rollbacks.lease.lease import release
from apps.rollbacks.models import Attempt, Rollback, Step
from tests.accounts.factories import PersonFactory
from tests.db_triggers import triggers_disabled
from tests.errors import raises_code
from tests.rollbacks.conftest import Scenario
from tests.rollbacks.support.shared_setup import shared_setup
from tests.rollbacks.support.step_approvals import (
    GATED_PLAYBOOK,
    HOTFIX_PLAYBOOK,
    STEP_APPROVAL_RULE,
    expire_now,
    get_step_approval_request,
    is_awaiting_step_approval,
    run_to_gate,
    vote,
)
from tests.support.clients import sign_in


@pytest.fixture
@shared_setup
def tess(scenario: Scenario) -> Person:
    """The technical lead."""
    return PersonFactory(organisation=scenario.organisation, name="Tess", roles=["technical-lead"])


@pytest.fixture
@shared_setup
def rob(scenario: Scenario) -> Person:
    """The reliability partner."""
    return PersonFactory(organisation=scenario.organisation, name="Rob", roles=["reliability-partner"])


@pytest.fixture(autouse=True)
def step_approvers(tess: Person, rob: Person) -> None:
    """Create the approvers, since a proposal is rejected if no one could approve it."""


@pytest.fixture
@shared_setup
def rollback(scenario: Scenario) -> Rollback:
    """A run that waits for approval of step 2. Only rows are shared, so the simulator's flags may still be on."""
    return run_to_gate(scenario)


@pytest.fixture
@shared_setup
def hotfix(scenario: Scenario) -> Rollback:
    """Like `rollback`, but step 2 is a gate with two approvers."""
    return run_to_gate(scenario, HOTFIX_PLAYBOOK)


def count_attempts(rollback: Rollback, position: int = 2) -> int:
    return Attempt.objects.filter(rollback=rollback, position=position).count()


def test_run_waits_at_step_and_continues_once_approved(scenario: Scenario, tess: Person) -> None:
    rollback = run_to_gate(scenario)
    approval_request = get_step_approval_request(rollback)
    assert (rollback.state, approval_request.kind, approval_request.requester) == (
        "running",
        "rollback.step",
        scenario.rae,
    )
    assert rollback.steps.get(position=1).state == "succeeded"
    assert count_attempts(rollback) == 0
    assert approval_request in list_awaiting_vote(tess)
    assert approval_request not in list_awaiting_vote(scenario.rae)
    for person in (tess, scenario.rae):
        html = sign_in(person).get(scenario.incident.get_absolute_url()).text
        first_panel = html.partition('id="decision"')[2].partition('id="warnings"')[0]
        assert "data-step-approval" in first_panel
        assert (f"/approvals/{approval_request.pk}/votes/" in first_panel) == (person == tess)
    vote(approval_request, tess)
    rollback = scenario.run(rollback)
    assert rollback.state == "succeeded"
    assert count_attempts(rollback) == 1


def test_step_approvers_are_part_of_plan(scenario: Scenario, tess: Person) -> None:
    rollback = scenario.propose(GATED_PLAYBOOK)
    planned_steps = json.loads(bytes(rollback.plan.canonical))["steps"]
    assert "approvals" not in planned_steps[0]
    assert planned_steps[1]["approvals"]["all_of"] == ["technical-lead"]
    assert [step.approval_state for step in rollback.steps.all()] == ["", "needed"]


def test_gate_sends_nothing_and_needs_all_approvers(
    scenario: Scenario, hotfix: Rollback, tess: Person, rob: Person
) -> None:
    approval_request = get_step_approval_request(hotfix)
    assert approval_request.kind == "hotfix.gate"
    vote(approval_request, tess)
    assert loop.advance(hotfix.pk)
    assert hotfix.steps.get(position=2).state == "pending"
    vote(approval_request, rob)
    hotfix = scenario.run(hotfix)
    gate = hotfix.steps.get(position=2)
    assert (hotfix.state, gate.state, gate.message) == ("succeeded", "succeeded", "Approved by Tess and Rob.")
    assert count_attempts(hotfix) == 0


def test_requester_and_stakeholder_cannot_approve_step(scenario: Scenario, rollback: Rollback) -> None:
    with pytest.raises(ForbiddenError):
        vote(get_step_approval_request(rollback), scenario.rae)
    with pytest.raises(ForbiddenError):
        vote(get_step_approval_request(rollback), scenario.mallory)


def test_rejected_step_needs_operator(rollback: Rollback, tess: Person) -> None:
    # The braces check that the note is not treated as a format string.
    vote(get_step_approval_request(rollback), tess, "reject", note="Not {yet}")
    rollback.refresh_from_db()
    assert (rollback.state, rollback.reason) == (
        "needs_operator",
        "Step 2 was not approved. Rejected by Tess: “Not {yet}”.",
    )
    loop.advance(rollback.pk)
    assert count_attempts(rollback) == 0


def test_expired_step_approval_needs_operator(rollback: Rollback) -> None:
    approval_request = get_step_approval_request(rollback)
    expire_now(approval_request)
    process_deadlines()
    rollback.refresh_from_db()
    assert rollback.state == "needs_operator"
    assert "The approval request expired." in rollback.reason
    assert count_attempts(rollback) == 0


def test_retry_creates_new_approval_request(scenario: Scenario, rollback: Rollback, tess: Person) -> None:
    first_request = get_step_approval_request(rollback)
    vote(first_request, tess, "reject")
    requests.retry(rollback, 2, by=scenario.rae, reason="The cache was reviewed")
    rollback = scenario.run(rollback, until=is_awaiting_step_approval)
    second_request = get_step_approval_request(rollback)
    assert second_request.pk != first_request.pk
    assert second_request.state == "open"
    vote(second_request, tess)
    assert scenario.run(rollback).state == "succeeded"


def test_completed_steps_can_be_compensated_after_rejection(scenario: Scenario, tess: Person) -> None:
    rollback = run_to_gate(scenario)
    vote(get_step_approval_request(rollback), tess, "reject")
    assert results.list_undoable_positions(rollback) == [1]
    results.undo_completed_steps(rollback, 2, by=scenario.rae, reason="We stay on the new version")
    rollback = scenario.run(rollback)
    assert rollback.state == "failed"
    assert "was not approved" in rollback.reason
    assert rollback.steps.get(position=1).compensated
    assert count_attempts(rollback) == 0


def test_gate_cannot_be_skipped(scenario: Scenario, hotfix: Rollback, tess: Person) -> None:
    with raises_code("gate"):
        requests.request_skip(hotfix, 2, by=scenario.rae, reason="In a hurry")
    with pytest.raises(DatabaseError) as exc_info, transaction.atomic():
        Step.objects.filter(rollback=hotfix, position=2).update(state="skipped")
    assert get_sqlstate(exc_info) == "RG009"  # approval missing


def test_cancellation_voids_step_approval_request(scenario: Scenario, rollback: Rollback, tess: Person) -> None:
    approval_request = get_step_approval_request(rollback)
    lifecycle.cancel(rollback, by=scenario.rae, reason="The fix is out")
    approval_request.refresh_from_db()
    assert approval_request.state == "void"
    assert scenario.run(rollback).state == "cancelled"
    assert count_attempts(rollback) == 0


def test_step_approved_during_pause_starts_on_resume(scenario: Scenario, rollback: Rollback, tess: Person) -> None:
    lifecycle.pause(rollback, by=scenario.rae, reason="Wait")
    rollback = scenario.run(rollback)
    assert rollback.state == "paused"
    vote(get_step_approval_request(rollback), tess)
    assert not loop.advance(rollback.pk) or Rollback.objects.get(pk=rollback.pk).state == "paused"
    assert count_attempts(rollback) == 0
    lifecycle.resume(rollback, by=scenario.rae, reason="Continue")
    assert scenario.run(rollback).state == "succeeded"


def test_step_rejected_during_pause_needs_operator_on_resume(
    scenario: Scenario, rollback: Rollback, tess: Person
) -> None:
    lifecycle.pause(rollback, by=scenario.rae, reason="Wait")
    scenario.run(rollback)
    vote(get_step_approval_request(rollback), tess, "reject")
    lifecycle.resume(rollback, by=scenario.rae, reason="Continue")
    assert scenario.run(rollback).state == "needs_operator"


def test_externally_voided_approval_request_needs_operator(scenario: Scenario, rollback: Rollback) -> None:
    questions.void_request(get_step_approval_request(rollback), by=scenario.ava, reason="It was a mistake")
    assert step_approvals.stop_withdrawn_steps() == 1
    assert step_approvals.stop_withdrawn_steps() == 0
    rollback.refresh_from_db()
    assert (rollback.state, rollback.reason) == (
        "needs_operator",
        "Step 2 was not approved. The approval request was withdrawn.",
    )


def test_step_rule_requires_approval_for_destructive_step(scenario: Scenario, tess: Person) -> None:
    ungated_playbook = GATED_PLAYBOOK.replace(STEP_APPROVAL_RULE, ", losses: [Share links are regenerated]")
    Rule.objects.create(
        organisation=scenario.organisation,
        name="Deleting needs a lead",
        kinds=["rollback.step"],
        required_approvers={"all_of": ["technical-lead"]},
    )
    rollback = run_to_gate(scenario, ungated_playbook)
    assert rollback.steps.get(position=1).approval_state == ""
    vote(get_step_approval_request(rollback), tess)
    assert scenario.run(rollback).state == "succeeded"


def test_catch_all_rule_adds_no_step_approval(scenario: Scenario) -> None:
    ungated_playbook = GATED_PLAYBOOK.replace(STEP_APPROVAL_RULE, ", losses: [Share links are regenerated]")
    Rule.objects.create(
        organisation=scenario.organisation, name="Always", kinds=[], required_approvers={"all_of": ["founder"]}
    )
    rollback = scenario.propose(ungated_playbook)
    assert [step.approval_state for step in rollback.steps.all()] == ["", ""]


# --- Constraints enforced by Postgres for every writer ---


def get_sqlstate(exc_info: Any) -> str:
    return exc_info.value.__cause__.sqlstate


def force_step_running(rollback: Rollback, position: int = 2) -> None:
    """Mark a step as approved and running, bypassing its triggers. The triggers on attempts stay enabled."""
    with triggers_disabled("rollbacks_step") as cursor:
        cursor.execute(
            "UPDATE rollbacks_step SET state = 'running', agreement = 'granted' "
            "WHERE rollback_id = %s AND position = %s",
            [rollback.pk, position],
        )


def write_intent(rollback: Rollback, position: int = 2) -> None:
    """Insert an intent with the current fencing token, like a worker that skips the approval check."""
    step = Step.objects.get(rollback=rollback, position=position)
    fence = Rollback.objects.values_list("fence", flat=True).get(pk=rollback.pk)
    with transaction.atomic(), connection.cursor() as cursor:
        cursor.execute("SELECT set_config('app.fence', %s, true)", [str(fence)])
        cursor.execute(
            """INSERT INTO rollbacks_attempt (id, organisation_id, rollback_id, step_id, position, kind, part, number,
                 fence, owner, idempotency_key, request_digest, baseline, state, intended_at, send_before, message,
                 retryable, needs_operator, evidence)
               VALUES (gen_random_uuid(), %s, %s, %s, %s, 'apply', '', 1, %s, '', 'k', 'd', '{}', 'in_flight', now(),
                 now(), '', false, false, '{}')""",
            [rollback.organisation_id, rollback.pk, step.pk, position, fence],
        )


def test_database_rejects_intent_for_unapproved_step(rollback: Rollback) -> None:
    force_step_running(rollback)
    with pytest.raises(DatabaseError) as exc_info:
        write_intent(rollback)
    assert get_sqlstate(exc_info) == "RG009"  # approval missing


FORGED_APPROVAL_SQL: dict[str, str] = {
    "granted without votes": "UPDATE approvals_question SET state = 'granted' WHERE id = %(question)s",
    "for other content": "UPDATE approvals_question SET state = 'granted', content_hash = repeat('0', 64) "
    "WHERE id = %(question)s",
    "of another kind": "UPDATE approvals_question SET state = 'granted', kind = 'rollback.skip' "
    "WHERE id = %(question)s",
    "for the whole run": "UPDATE rollbacks_step SET question_id = (SELECT question_id FROM rollbacks_rollback r "
    "WHERE r.id = rollback_id) WHERE id = %(step)s",
    "under a weaker rule": "UPDATE approvals_question SET state = 'granted', rule = '{\"all_of\": []}' "
    "WHERE id = %(question)s",
}


@pytest.mark.parametrize("forgery", sorted(FORGED_APPROVAL_SQL))
def test_forged_approval_does_not_allow_intent(rollback: Rollback, forgery: str) -> None:
    step = rollback.steps.get(position=2)
    force_step_running(rollback)
    with triggers_disabled("approvals_question", "rollbacks_step") as cursor:
        cursor.execute(FORGED_APPROVAL_SQL[forgery], {"question": step.approval_request_id, "step": step.pk})
    with pytest.raises(DatabaseError) as exc_info:
        write_intent(rollback)
    assert get_sqlstate(exc_info) == "RG009"  # approval missing


def test_database_rejects_state_change_of_unapproved_step(hotfix: Rollback) -> None:
    for state in ("running", "succeeded", "failed", "verifying"):
        with pytest.raises(DatabaseError) as exc_info, transaction.atomic():
            Step.objects.filter(rollback=hotfix, position=2).update(state=state)
        assert get_sqlstate(exc_info) == "RG009", state  # approval missing


@pytest.mark.parametrize(("agreement", "sqlstate"), [("", "RG011"), ("granted", "RG009")])
def test_database_rejects_clearing_or_granting_step_approval(rollback: Rollback, agreement: str, sqlstate: str) -> None:
    """The requirement cannot be cleared (RG011, immutable) or granted without approvals (RG009)."""
    with pytest.raises(DatabaseError) as exc_info, transaction.atomic():
        Step.objects.filter(rollback=rollback, position=2).update(approval_state=agreement)
    assert get_sqlstate(exc_info) == sqlstate


def test_inserted_step_inherits_approval_requirement_from_plan(scenario: Scenario) -> None:
    rollback = scenario.propose(GATED_PLAYBOOK)
    step = rollback.steps.get(position=2)
    Step.objects.filter(pk=step.pk).delete()
    step.approval_state = ""
    with transaction.atomic():
        lifecycle.cancel(rollback, by=scenario.rae, reason="Only its record is needed")
        step.save(force_insert=True)
    step.refresh_from_db()
    assert step.approval_state == "needed"


def test_step_has_at_most_one_open_approval_request(scenario: Scenario, rollback: Rollback) -> None:
    approval_request = get_step_approval_request(rollback)
    with pytest.raises(DatabaseError) as exc_info:
        questions.request_approval(
            organisation=scenario.organisation,
            kind=approval_request.kind,
            title="Again",
            url="/",
            subject=rollback.steps.get(position=2),
            requester=scenario.rae,
            content={},
            rule=approval_request.rule,
        )
    assert "one_open_approval_request_per_step" in str(exc_info.value)


def test_worker_crash_while_requesting_approval_leaves_no_request(
    scenario: Scenario, tess: Person, monkeypatch: pytest.MonkeyPatch
) -> None:
    rollback = scenario.approve(scenario.propose(GATED_PLAYBOOK))
    with monkeypatch.context() as patch:
        patch.setattr("apps.rollbacks.engine.step_approvals.update", _crash)
        with pytest.raises(WorkerKilledError):
            scenario.run(rollback, until=is_awaiting_step_approval)
    assert not ApprovalRequest.objects.filter(kind="rollback.step").exists()
    _expire_lease(rollback)
    rollback = scenario.run(rollback, until=is_awaiting_step_approval)
    assert ApprovalRequest.objects.filter(kind="rollback.step").count() == 1


def test_worker_crash_after_requesting_approval_leaves_one_request(
    scenario: Scenario, tess: Person, monkeypatch: pytest.MonkeyPatch
) -> None:
    rollback = scenario.approve(scenario.propose(GATED_PLAYBOOK))
    with monkeypatch.context() as patch:
        patch.setattr("apps.rollbacks.engine.loop.release", _crash_at_gate)
        with pytest.raises(WorkerKilledError):
            scenario.run(rollback, until=is_awaiting_step_approval)
    _expire_lease(rollback)
    rollback = scenario.run(rollback, until=is_awaiting_step_approval)
    assert ApprovalRequest.objects.filter(kind="rollback.step").count() == 1
    vote(get_step_approval_request(rollback), tess)
    assert scenario.run(rollback).state == "succeeded"


class WorkerKilledError(BaseException):
    """Simulates process death. Derives from BaseException so that no handler catches it."""


def _crash(*_: Any, **__: Any) -> None:
    raise WorkerKilledError


def _crash_at_gate(lease: Any, wake_in: float | None) -> None:
    if Step.objects.filter(rollback=lease.rollback_id, approval_state="asked").exists():
        raise WorkerKilledError
    release(lease, wake_in)


def _expire_lease(rollback: Rollback) -> None:
    """Expire the dead worker's lease."""
    Rollback.objects.filter(pk=rollback.pk).update(lease_expires_at=None, lease_owner="", wake_at=Now())
