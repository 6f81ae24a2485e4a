"""Runs under provider faults: no duplicate effects, no hidden failures and no stuck runs."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

import pytest

from apps.approvals.requests import lifecycle as questions
from apps.approvals.requests.ballot import Ballot
from apps.deployments.freezes import lifting, start_freeze
from apps.rollbacks import lifecycle
from apps.rollbacks.engine import loop
from apps.rollbacks.interventions import requests
from apps.rollbacks.models import Rollback
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PersonFactory
from tests.rollbacks.support.provider_faults import list_attempt_states, list_effective_requests

pytestmark = pytest.mark.core

FAILING_CHECK_PLAYBOOK = """
version: 1
slug: never-holds
name: Never holds
approvals: {all_of: [founder, client-success-lead]}
steps:
  - {name: The impossible, check: {path: /api/health, status: 299, within_seconds: 60}}
"""


@pytest.mark.parametrize(
    ("fault", "expected_states"),
    [
        ({"kind": "status", "status": 429, "retry_after": 1}, ["rejected", "succeeded"]),
        ({"kind": "status", "status": 500}, ["reconciled_not_applied", "succeeded"]),
        ({"kind": "status_after", "status": 500}, ["reconciled_applied"]),
        ({"kind": "reset_before"}, ["reconciled_not_applied", "succeeded"]),
        ({"kind": "reset_after"}, ["reconciled_applied"]),
        ({"kind": "html"}, None),
    ],
    ids=lambda value: value.get("kind") if isinstance(value, dict) else "",
)
def test_single_request_fault_results_in_exactly_one_effect(
    scenario: Any, rollback: Rollback, fault: dict[str, Any], expected_states: Any
) -> None:
    scenario.outside.inject_fault(slug="vercel", **fault)
    rollback = scenario.run(rollback)
    assert rollback.state == "succeeded", [(step.state, step.message) for step in rollback.steps.all()]
    assert len(list_effective_requests(scenario)) == 1
    if expected_states:
        assert list_attempt_states(rollback) == expected_states


def test_definite_rejection_fails_run_and_reports_no_change(scenario: Any, rollback: Rollback) -> None:
    scenario.outside.inject_fault(kind="status", slug="vercel", status=422, times=9)
    rollback = scenario.run(rollback)
    assert rollback.state == "failed"
    assert list_effective_requests(scenario) == []
    assert list_attempt_states(rollback) == ["rejected"]
    assert "Completed: none" in rollback.reason
    assert rollback.finished_at


@pytest.mark.parametrize(
    ("first_fault", "last_attempt_state", "final_state", "expected_reason"),
    [
        ("reset_after", "reconciled_applied", "succeeded", ""),
        ("reset_before", "reconciled_not_applied", "failed", "The earlier request also had no effect."),
    ],
)
def test_rejection_after_ambiguous_attempt_is_reconciled_first(
    scenario: Any, rollback: Rollback, first_fault: str, last_attempt_state: str, final_state: str, expected_reason: str
) -> None:
    """The provider returns stale state for so long that the request is sent again."""
    scenario.outside.inject_fault(kind="stale", slug="vercel", times=999)
    scenario.outside.inject_fault(kind=first_fault, slug="vercel")
    scenario.outside.inject_fault(kind="status", slug="vercel", status=422, times=9)
    scenario.run(rollback, until=lambda run: list_attempt_states(run) == ["reconciled_not_applied", "ambiguous"])
    scenario.outside.control("faults", method="DELETE")
    rollback = scenario.run(rollback)
    assert (rollback.state, list_attempt_states(rollback)) == (
        final_state,
        ["reconciled_not_applied", last_attempt_state],
    )
    assert expected_reason in rollback.reason


def test_drift_after_planning_needs_operator_and_sends_nothing(scenario: Any, rollback: Rollback) -> None:
    deployments = scenario.outside.describe()["vercel"]["objects"]["deployments"]
    other_id = next(deployment["id"] for deployment in deployments if deployment["version"] == "v2.30.3")
    scenario.outside.run_action("vercel", "move", project="prj_portal", deployment=other_id)
    scenario.outside.advance(30)
    rollback = scenario.run(rollback)
    assert rollback.state == "needs_operator", rollback.state
    assert "does not match the plan" in rollback.reason
    assert [entry for entry in scenario.outside.journal("vercel") if entry["method"] == "POST"] == []


def test_nothing_is_sent_when_target_state_already_holds(scenario: Any, rollback: Rollback) -> None:
    scenario.outside.run_action("vercel", "move", project="prj_portal", deployment=scenario.good.reference)
    scenario.outside.advance(30)
    rollback = scenario.run(rollback)
    assert rollback.state == "succeeded"
    assert list_attempt_states(rollback) == []


def test_freeze_blocks_run_until_lifted(scenario: Any, rollback: Rollback) -> None:
    freeze = start_freeze(
        scenario.organisation, by=SYSTEM, stops="rollbacks", scope="organisation", reason="Wait for legal"
    )
    loop.advance(rollback.pk)
    rollback.refresh_from_db()
    assert rollback.state == "running"
    assert list_attempt_states(rollback) == []
    lifting.lift(freeze, by=SYSTEM)
    assert scenario.run(rollback).state == "succeeded"
    assert len(list_effective_requests(scenario)) == 1


def test_pause_and_resume_and_cancel(scenario: Any) -> None:
    rollback = scenario.approve(scenario.propose())
    lifecycle.pause(rollback, by=scenario.rae, reason="Look first")
    rollback = scenario.run(rollback)
    assert rollback.state == "paused"
    assert scenario.outside.effects() == []
    lifecycle.resume(rollback, by=scenario.rae, reason="Continue")
    rollback = scenario.run(rollback, until=lambda run: run.steps.get(position=1).state == "succeeded")
    lifecycle.cancel(rollback, by=scenario.rae, reason="The fix is out")
    rollback = scenario.run(rollback)
    assert rollback.state == "cancelled"
    assert rollback.reason.startswith("The fix is out. ")
    assert "Completed: step" in rollback.reason
    assert "Not completed: " in rollback.reason


def test_cancelled_run_verifies_ambiguous_attempt_that_applied(scenario: Any, rollback: Rollback) -> None:
    scenario.outside.inject_fault(kind="reset_after", slug="vercel")
    scenario.run(rollback, until=lambda run: list_attempt_states(run) == ["ambiguous"])
    lifecycle.cancel(rollback, by=scenario.rae, reason="We changed our mind")
    rollback = scenario.run(rollback)
    assert (rollback.state, rollback.steps.get().state) == ("cancelled", "succeeded")
    assert "Completed: step 1." in rollback.reason


def test_pause_does_not_count_against_check_timeout(scenario: Any) -> None:
    rollback = scenario.approve(scenario.propose(FAILING_CHECK_PLAYBOOK))
    scenario.run(rollback, until=lambda run: run.steps.get().readings)
    lifecycle.pause(rollback, by=scenario.rae, reason="Let us repair it")
    assert scenario.run(rollback).state == "paused"
    rollback.steps.update(started_at=rollback.steps.get().started_at - timedelta(hours=1))
    lifecycle.resume(rollback, by=scenario.rae, reason="It is repaired")
    loop.advance(rollback.pk)
    assert rollback.steps.get().state == "running"


def test_operator_can_retry_step_after_attempts_are_exhausted(scenario: Any, rollback: Rollback) -> None:
    scenario.outside.inject_fault(kind="status", slug="vercel", status=429, retry_after=1, times=5)
    rollback = scenario.run(rollback, seconds=90)
    assert rollback.state == "needs_operator"
    assert len(list_attempt_states(rollback)) == 5
    requests.retry(rollback, 1, by=scenario.rae, reason="Vercel is back")
    assert scenario.run(rollback).state == "succeeded"
    assert len(list_effective_requests(scenario)) == 1


def test_adoption_needs_second_approver_and_is_marked_unverified(scenario: Any, rollback: Rollback) -> None:
    scenario.outside.inject_fault(kind="status", slug="vercel", status=429, retry_after=1, times=5)
    rollback = scenario.run(rollback, seconds=90)
    second_approver = PersonFactory(organisation=scenario.organisation, name="Second", roles=["technical-lead"])
    approval_request = requests.request_adoption(
        rollback, 1, by=scenario.rae, reason="Done manually", evidence="dashboard says so"
    )
    rollback.refresh_from_db()
    assert rollback.state == "needs_operator"
    questions.cast_vote(approval_request, Ballot("approve", approval_request.content_hash), by=second_approver)
    rollback = scenario.run(rollback)
    assert rollback.state == "succeeded"
    assert rollback.steps.get(position=1).message.startswith("Marked as done without verification")


def test_undecryptable_credentials_need_operator_until_repaired(scenario: Any, rollback: Rollback) -> None:
    connection_row = scenario.environment.connections.get(role="hosting").connection
    ciphertext = connection_row.encrypted_credentials
    type(connection_row).objects.filter(pk=connection_row.pk).update(encrypted_credentials="gAAAAAbroken")
    rollback = scenario.run(rollback)
    assert rollback.state == "needs_operator"
    assert "The run stopped because of an internal error" in rollback.reason
    type(connection_row).objects.filter(pk=connection_row.pk).update(encrypted_credentials=ciphertext)
    requests.retry(rollback, 1, by=scenario.rae, reason="Key is back")
    assert scenario.run(rollback).state == "succeeded"
    assert len(list_effective_requests(scenario)) == 1
