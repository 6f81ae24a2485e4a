"""Operator actions on a step: required approvals, voiding obsolete requests, and status reporting."""

from __future__ import annotations

import re
from datetime import timedelta

import pytest
from django.utils import timezone

from apps.accounts.models import Person
from apps.approvals.models import ApprovalRequest, Rule
from apps.approvals.requests import lifecycle as questions
from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.handlers import get_facts
from apps.approvals.requests.queries import list_awaiting_vote
from apps.approvals.rules.slots import expand_slots
from apps.core.exceptions import ApplicationError, ForbiddenError
from apps.rollbacks import lifecycle, step_requests
from apps.rollbacks.engine import loop
from apps.rollbacks.interventions import diagnosis, requests
from apps.rollbacks.interventions.options import list_options
from apps.rollbacks.models import Attempt, Rollback
from apps.rollbacks.outcomes.step_outcomes import InFlightRequest, OutcomeSummary, format_ranges, summarise_outcomes
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from rollback_portal.sdk.api_client import MAX_READ_ATTEMPTS
from tests.errors import raises_code
from tests.html import compact_html
from tests.rollbacks.conftest import ONLY_HOSTING, Scenario, deploy_externally
from tests.rollbacks.support.operator_actions import unverifiable_rollback
from tests.support.clients import make_api_client, sign_in

__all__ = ["unverifiable_rollback"]

MANUAL_STEP_PLAYBOOK = """
version: 1
slug: with-a-person
name: With a person
approvals: {all_of: [founder, client-success-lead]}
steps:
  - {name: Turn off the flags of the release, use: flags.flags_off, with: {flags: "{release.flags}"}}
  - {name: Look at the share page, human: "Open a share link and say what you see."}
  - {name: Put the previous version back, use: hosting.rollback, with: {deployment: "{target.reference}"}}
  - {name: The portal answers, check: {path: /api/health, status: 200, within_seconds: 60}}
"""
PAGING_PLAYBOOK = """
version: 1
slug: paged
name: Paged
approvals: {all_of: [founder, client-success-lead]}
steps:
  - {name: Call the second line, use: paging.trigger, with: {summary: Rolled back}}
"""


def approve(approval_request: ApprovalRequest, person: Person) -> None:
    questions.cast_vote(approval_request, Ballot("approve", approval_request.content_hash), by=person)


def count_slack_posts(scenario: Scenario) -> int:
    return len([entry for entry in scenario.outside.journal("slack") if entry["effects"]])


def test_retry_of_unverifiable_call_needs_second_approver(
    scenario: Scenario, unverifiable_rollback: Rollback, second_operator: Person
) -> None:
    # The first request took effect, but its response was lost, so a retry posts a duplicate.
    assert count_slack_posts(scenario) == 1
    approval_request = requests.retry(unverifiable_rollback, 1, by=scenario.rae, reason="The old system did not switch")
    assert isinstance(approval_request, ApprovalRequest)
    loop.advance(unverifiable_rollback.pk)
    unverifiable_rollback.refresh_from_db()
    assert (unverifiable_rollback.state, count_slack_posts(scenario)) == ("needs_operator", 1)
    with pytest.raises(ForbiddenError, match="You cannot approve your own request"):
        approve(approval_request, scenario.rae)
    approve(approval_request, second_operator)
    assert scenario.run(unverifiable_rollback).state == "succeeded"
    assert count_slack_posts(scenario) == 2
    assert Event.objects.filter(kind="rollback.repeat_agreed", subject_id=str(unverifiable_rollback.pk)).count() == 1


def test_retry_voids_open_requests_for_step(scenario: Scenario, stuck_rollback: Rollback) -> None:
    approval_request = requests.request_skip(stuck_rollback, 1, by=scenario.rae, reason="Done manually")
    assert approval_request in list_awaiting_vote(scenario.ava)
    deploy_externally(scenario, "v2.31.0")
    requests.retry(stuck_rollback, 1, by=scenario.rae, reason="Production matches the plan again")
    approval_request.refresh_from_db()
    assert approval_request.state == "void"
    assert list_awaiting_vote(scenario.ava) == []
    with raises_code("decided"):
        approve(approval_request, scenario.ava)
    assert scenario.run(stuck_rollback).state == "succeeded"


def test_cancellation_voids_open_step_requests(
    scenario: Scenario, stuck_rollback: Rollback, second_operator: Person
) -> None:
    approval_request = requests.request_adoption(
        stuck_rollback, 1, by=scenario.rae, reason="Moved manually", evidence="The dashboard"
    )
    assert approval_request in list_awaiting_vote(second_operator)
    lifecycle.cancel(stuck_rollback, by=scenario.rae, reason="The fix is out")
    assert list_awaiting_vote(second_operator) == []
    assert scenario.run(stuck_rollback).state == "cancelled"
    voided_event = Event.objects.get(kind="question.voided", subject_id=str(approval_request.pk))
    assert f"{stuck_rollback.reference} was cancelled" in voided_event.text


def test_finished_run_voids_open_step_requests(scenario: Scenario) -> None:
    rollback = scenario.approve(scenario.propose())
    approval_request = requests.request_skip(rollback, 3, by=scenario.rae, reason="The cache is empty anyway")
    assert step_requests.withdraw_obsolete() == 0
    assert scenario.run(rollback).state == "succeeded"
    with pytest.raises(ApplicationError, match=r"no longer applies .*\(status: succeeded\)"):
        approve_as_both(scenario, approval_request)
    assert step_requests.withdraw_obsolete() == 1
    approval_request.refresh_from_db()
    assert approval_request.state == "void"


def approve_as_both(scenario: Scenario, approval_request: ApprovalRequest) -> None:
    for person in (scenario.ava, scenario.cleo):
        approve(approval_request, person)


@pytest.mark.parametrize("skip_roles", [[], ["technical-lead"]])
def test_skip_needs_every_approver_group_of_the_start(scenario: Scenario, skip_roles: list[str]) -> None:
    for kind, roles in (("rollback.start", ["client-success-lead"]), (requests.SKIP_KIND, skip_roles)):
        if roles:
            approvers = {"any_of": roles}
            Rule.objects.create(
                organisation=scenario.organisation, name=kind, kinds=[kind], required_approvers=approvers
            )
    rollback = scenario.propose(ONLY_HOSTING.replace("all_of: [founder, client-success-lead]", "any_of: [founder]"))
    start_slots = expand_slots(rollback.approval_request.rule)
    assert sorted(start_slots) == [["client-success-lead"], ["founder"]]

    decision = requests.evaluate_policy(rollback, requests.SKIP_KIND, 1)

    expected_slots = [*start_slots, *([role] for role in skip_roles)]
    assert sorted(expand_slots(decision.required_approvers)) == sorted(expected_slots)


def test_duplicate_skip_request_is_rejected(scenario: Scenario, stuck_rollback: Rollback) -> None:
    first_request = requests.request_skip(stuck_rollback, 1, by=scenario.rae, reason="Done manually")
    page = sign_in(scenario.rae).get(f"/rollbacks/{stuck_rollback.pk}/steps/1/").content.decode()
    assert "Retrying the step or cancelling the run withdraws the request." in page
    assert f"/approvals/{first_request.pk}/" in page
    with raises_code("already_asked") as exc_info:
        requests.request_skip(stuck_rollback, 1, by=scenario.rae, reason="Done manually")
    assert exc_info.value.extra["approval"] == str(first_request.pk)


def test_adoption_request_is_rejected_without_eligible_approver(scenario: Scenario, stuck_rollback: Rollback) -> None:
    with raises_code("nobody_else"):
        requests.request_adoption(stuck_rollback, 1, by=scenario.rae, reason="Moved manually", evidence="The dashboard")
    assert ApprovalRequest.objects.filter(kind="rollback.adopt").count() == 0


def test_vote_does_not_count_after_role_is_revoked(scenario: Scenario, stuck_rollback: Rollback) -> None:
    approval_request = requests.request_skip(stuck_rollback, 1, by=scenario.rae, reason="Done manually")
    approve(approval_request, scenario.ava)
    scenario.ava.role_assignments.all().delete()
    approve(approval_request, scenario.cleo)
    stuck_rollback.refresh_from_db()
    approval_request.refresh_from_db()
    assert (stuck_rollback.state, approval_request.state) == ("needs_operator", "open")


def test_adoption_stores_reason_evidence_and_observed_state(
    scenario: Scenario, stuck_rollback: Rollback, second_operator: Person
) -> None:
    observed_state = diagnosis.capture_evidence(stuck_rollback, stuck_rollback.steps.get(position=1))
    approval_request = requests.request_adoption(
        stuck_rollback, 1, by=scenario.rae, reason="Moved manually", evidence="Dashboard", observations=observed_state
    )
    facts = {fact.label: fact.text for fact in get_facts(approval_request)}
    assert facts["Reason"] == "Moved manually."
    assert facts["Evidence"] == "Dashboard."
    assert "Vercel" in facts["State when requested"]
    page = sign_in(second_operator).get(f"/approvals/{approval_request.pk}/").content.decode()
    assert "Dashboard." in page
    approve(approval_request, second_operator)
    step = stuck_rollback.steps.get(position=1)
    assert step.message == "Marked as done without verification: Moved manually. Evidence: Dashboard."
    adopted_event = Event.objects.get(kind="rollback.step_adopted", subject_id=str(stuck_rollback.pk))
    assert adopted_event.details["seen"] == observed_state


def test_final_vote_through_approvals_api_rejects_stale_plan(scenario: Scenario) -> None:
    from apps.releases.tracking.live_release import record_went_live

    rollback = scenario.propose(ONLY_HOSTING)
    approve(rollback.approval_request, scenario.ava)
    record_went_live(scenario.environment, scenario.good, by=SYSTEM, pinned=False)
    body = {"decision": "approve", "plan_hash": rollback.plan_hash}
    path = f"/api/v1/approvals/{rollback.approval_request_id}/votes"
    response = make_api_client(scenario.cleo).post(path, body, content_type="application/json")
    assert (response.status_code, response.json()["code"]) == (409, "stale_plan")
    rollback.refresh_from_db()
    assert rollback.state == "awaiting_approval"


def test_api_exposes_step_readings_and_choices(
    scenario: Scenario, stuck_rollback: Rollback, second_operator: Person
) -> None:
    client, path = make_api_client(scenario.rae), f"/api/v1/rollbacks/{stuck_rollback.pk}/steps/1"
    payload = client.get(path).json()
    assert payload["needs_operator"] is True
    assert {choice["name"]: choice["unavailable_reason"] for choice in payload["choices"]} == {
        "retry": "",
        "adoption": "",
        "skip": "",
        "cancellation": "",
    }
    # The reading changes once production serves the target.
    response = client.post(f"{path}/state-checks", {}, content_type="application/json")
    assert response.status_code == 201
    assert response.json()["items"][0]["meaning"] == "mismatch"
    deploy_externally(scenario, "v2.30.4")
    response = client.post(f"{path}/state-checks", {}, content_type="application/json")
    assert response.json()["items"][0]["meaning"] == "as expected"
    # An unknown step, a stakeholder, and an approver who is not an operator.
    assert client.get(f"/api/v1/rollbacks/{stuck_rollback.pk}/steps/9").status_code == 404
    assert make_api_client(scenario.mallory).get(path).status_code == 403
    denied_choices = make_api_client(scenario.ava).get(path).json()["choices"]
    assert denied_choices
    assert all(choice["unavailable_reason"] for choice in denied_choices)


def test_readings_fragment_refreshes_and_shows_time(scenario: Scenario, stuck_rollback: Rollback) -> None:
    browser = sign_in(scenario.rae)
    deploy_externally(scenario, "v2.31.0")
    page = browser.get(f"/rollbacks/{stuck_rollback.pk}/steps/1/state-checks/").content.decode()
    assert "Last checked at" in page
    assert "Check now" in page
    assert "<html" not in page


def test_applied_steps_are_shown_before_and_after_cancellation(scenario: Scenario) -> None:
    rollback = scenario.run(scenario.approve(scenario.propose(MANUAL_STEP_PLAYBOOK)))
    assert rollback.state == "needs_operator"
    browser, page_url = sign_in(scenario.rae), f"/rollbacks/{rollback.pk}/"
    assert "Completed: step 1 · not completed: steps 2–4" in compact_html(browser.get(page_url))
    response = make_api_client(scenario.rae).post(
        f"/api/v1/rollbacks/{rollback.pk}/cancellation", {"reason": "The fix is out"}, content_type="application/json"
    )
    assert response.json()["steps_by_outcome"]["applied"] == [1]
    assert response.json()["steps_by_outcome"]["not_applied"] == [2, 3, 4]
    assert "Cancelling. No new steps will start." in compact_html(browser.get(page_url))
    assert scenario.run(rollback).state == "cancelled"
    final_page = compact_html(browser.get(page_url))
    assert 'data-failure="cancelled"' in final_page
    assert re.findall(r'data-effect="(\w+)"', final_page)[0] == "changed"


def test_accepted_step_is_not_shown_as_done_until_verified(scenario: Scenario) -> None:
    scenario.outside.update_settings("vercel", propagation_seconds=3600)
    rollback = scenario.approve(scenario.propose(ONLY_HOSTING))
    scenario.run(rollback, until=lambda run: run.steps.filter(state="verifying").exists())
    page = compact_html(sign_in(scenario.rae).get(f"/rollbacks/{rollback.pk}/"))
    assert "Completed: none · sent, not yet verified: step 1" in page


def test_unverifiable_step_is_reported_as_unclear(scenario: Scenario, unverifiable_rollback: Rollback) -> None:
    progress = summarise_outcomes(unverifiable_rollback.steps.prefetch_related("attempts"))
    assert (progress.unclear, progress.not_applied) == ([1], [])


def test_idempotent_retry_reuses_key_and_leaves_first_attempt_unresolved(scenario: Scenario) -> None:
    # The response is lost, and the reads that could confirm the outcome fail.
    scenario.outside.inject_fault(kind="reset_after", slug="pagerduty", reads=False)
    scenario.outside.inject_fault(kind="status", slug="pagerduty", status=503, reads=True, times=2 * MAX_READ_ATTEMPTS)
    rollback = scenario.run(scenario.approve(scenario.propose(PAGING_PLAYBOOK)))
    assert rollback.state == "succeeded"
    attempts = Attempt.objects.filter(rollback=rollback).order_by("number")
    assert attempts[0].state == "conflict"
    assert len({attempt.idempotency_key for attempt in attempts}) == 1
    assert len(scenario.outside.effects("pagerduty")) == 1


def test_cancellation_between_idempotent_retries_reports_step_as_unclear(scenario: Scenario) -> None:
    scenario.outside.inject_fault(kind="reset_after", slug="pagerduty", reads=False)
    scenario.outside.inject_fault(kind="status", slug="pagerduty", status=503, reads=True, times=1000)
    rollback = scenario.approve(scenario.propose(PAGING_PLAYBOOK))
    loop.advance(rollback.pk)  # until it waits for its next attempt
    lifecycle.cancel(rollback, by=scenario.rae, reason="The fix is out")
    rollback = scenario.run(rollback)
    progress = summarise_outcomes(rollback.steps.prefetch_related("attempts"))
    assert (rollback.state, progress.unclear, progress.not_applied) == ("cancelled", [1], [])


def test_retry_of_accepted_step_only_verifies_after_external_revert(scenario: Scenario) -> None:
    scenario.outside.update_settings("vercel", propagation_seconds=3600, job_ends=False)
    rollback = scenario.approve(scenario.propose(ONLY_HOSTING))
    scenario.run(rollback, until=lambda run: run.steps.get().state == "verifying")
    scenario.outside.run_action("vercel", "move", project="prj_portal", deployment=scenario.bad.reference)
    # Backdate the step past its verification timeout.
    rollback.steps.update(applied_at=rollback.steps.get().applied_at - timedelta(hours=1))
    assert scenario.run(rollback).state == "needs_operator"
    choices = {choice.name: choice for choice in list_options(rollback, rollback.steps.get(), scenario.rae)}
    assert "already accepted the request, so this only polls" in choices["retry"].text
    requests.retry(rollback, 1, by=scenario.rae, reason="Check again")
    scenario.run(rollback, until=lambda run: run.steps.get().state == "verifying")
    assert Attempt.objects.filter(rollback=rollback, kind="apply").count() == 1


def test_step_positions_are_formatted_as_ranges() -> None:
    assert format_ranges([1, 2, 4, 5, 6, 9]) == "1, 2, 4–6, 9"
    sent_at = timezone.now()
    progress = OutcomeSummary(
        applied=[1, 2],
        partially_applied=[],
        unclear=[],
        in_flight=[InFlightRequest(3, until=sent_at), InFlightRequest(4, until=None)],
        skipped=[],
        undo_unverified=[],
        undone=[],
        not_applied=[5],
    )
    assert progress.facts == [
        ("completed", "steps 1, 2", None),
        ("checking outcome", "step 4", None),
        ("not completed", "step 5", None),
        ("still running", "step 3", sent_at),
    ]
