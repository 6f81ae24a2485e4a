"""Rollback pages: content, query counts, and responses to invalid or stale input."""

from __future__ import annotations

import re
from typing import Any

import pytest
from django.test import Client
from django.utils import timezone

from apps.accounts.models import Person
from apps.approvals.models import ApprovalRequest
from apps.deployments.models import Deployment
from apps.health.models import ProbeRound
from apps.incidents.models import Incident
from apps.playbooks.lifecycle import upkeep
from apps.releases.tracking.live_release import record_went_live
from apps.rollbacks import lifecycle, proposals
from apps.rollbacks.engine import worker
from apps.rollbacks.models import Rollback
from apps.rollbacks.progress.timeline import MAX_ENTRIES, list_run_entries
from apps.rollbacks.views import run_page
from apps.timeline.audit_log import SYSTEM
from tests.accounts.factories import PASSWORD
from tests.approvals.conftest import expire_recent_sign_in
from tests.db_triggers import triggers_disabled
from tests.html import compact_html
from tests.rollbacks.conftest import ONLY_HOSTING, Scenario, get_deployment_id
from tests.rollbacks.support.shared_setup import shared_setup
from tests.rollbacks.support.step_approvals import HOTFIX_PLAYBOOK, run_to_gate
from tests.support.clients import sign_in

MAX_QUERIES = 48
MAX_APPROVAL_QUERIES = 57  # the panel also states the environment's present state

SMALL_PLAYBOOK = """
version: 1
slug: small-rollback
name: Small rollback
approvals: {all_of: [founder, client-success-lead], due_minutes: 5}
steps:
  - {name: Put the previous version back, use: hosting.rollback, with: {deployment: "{target.reference}"}}
"""


def rollback_url(rollback: Rollback, suffix: str = "") -> str:
    return f"/rollbacks/{rollback.pk}/{suffix}"


def submit_vote(browser: Client, rollback: Rollback, **overrides: Any) -> Any:
    """Submit the approval form with all losses accepted, unless overridden."""
    form_data = {
        "decision": "approve",
        "plan_hash": rollback.plan_hash,
        "accepts": rollback.approval_request.losses,
        "confirm": rollback.approval_request.confirmation_text,
    }
    return browser.post(rollback_url(rollback, "approval/"), {**form_data, **overrides})


@pytest.fixture
@shared_setup
def pending_rollback(scenario: Scenario) -> Rollback:
    """A rollback that waits for two approvals."""
    return scenario.propose()


def test_page_query_count_is_bounded_before_and_after_run(
    scenario: Scenario, pending_rollback: Rollback, django_assert_max_num_queries: Any
) -> None:
    browser = sign_in(scenario.ava)
    browser.get(rollback_url(pending_rollback))
    with django_assert_max_num_queries(MAX_APPROVAL_QUERIES):
        assert browser.get(rollback_url(pending_rollback)).status_code == 200
    scenario.run(scenario.approve(pending_rollback))
    assert pending_rollback.state != "awaiting_approval"
    with django_assert_max_num_queries(MAX_QUERIES):
        assert browser.get(rollback_url(pending_rollback)).status_code == 200
    with django_assert_max_num_queries(MAX_QUERIES):
        run_page.render_fragments(str(pending_rollback.pk), "inside")


def test_query_count_is_independent_of_step_count(
    scenario: Scenario, django_assert_num_queries: Any, django_assert_max_num_queries: Any
) -> None:
    small_rollback = scenario.propose(SMALL_PLAYBOOK)
    with django_assert_max_num_queries(MAX_QUERIES) as baseline:
        run_page.render_fragments(str(small_rollback.pk), "inside")
    large_rollback = scenario.propose()
    with django_assert_num_queries(len(baseline)):
        run_page.render_fragments(str(large_rollback.pk), "inside")


def test_run_timeline_is_short_and_shows_key_events(scenario: Scenario, pending_rollback: Rollback) -> None:
    finished_run = scenario.run(scenario.approve(pending_rollback))
    assert finished_run.state == "succeeded"
    rollback = run_page.with_page_relations(Rollback.objects.all()).get(pk=finished_run.pk)
    lines = list_run_entries(rollback, run_page.load_run(rollback).plan)
    timeline_text = " ".join(f"{line.actor} {line.text}" for line in lines)
    assert len(lines) <= MAX_ENTRIES
    for expected_text in (
        "Ava approved",
        "Cleo approved",
        "Step 2 completed",
        "Succeeded: Roll back portal",
        "was returned to v2.30.4",
    ):
        assert expected_text in timeline_text
    assert "sending request to" not in timeline_text
    assert "request accepted, verifying" not in timeline_text


def test_double_submit_creates_one_rollback(scenario: Scenario) -> None:
    playbook = scenario.publish(SMALL_PLAYBOOK).playbook.slug
    form_data = {"incident": scenario.incident.pk, "playbook": playbook, "target": scenario.good.pk}
    browser = sign_in(scenario.rae)
    first_url, second_url = (browser.post("/rollbacks/new/", form_data).url for _ in range(2))
    rollback = Rollback.objects.get()
    assert first_url == second_url == rollback_url(rollback)
    lifecycle.cancel(rollback, by=scenario.rae, reason="Not yet")
    assert browser.post("/rollbacks/new/", form_data).url != first_url


def test_cancel_dialog_is_rendered_while_run_can_be_cancelled(scenario: Scenario) -> None:
    rollback = run_to_gate(scenario)
    browser = sign_in(scenario.rae)
    assert 'id="cancel"' in browser.get(rollback_url(rollback)).text
    lifecycle.cancel(rollback, by=scenario.rae, reason="The fix is out")
    assert 'commandfor="cancel">' not in browser.get(rollback_url(rollback)).text
    assert scenario.run(rollback).state == "cancelled"
    assert 'id="cancel"' not in browser.get(rollback_url(rollback)).content.decode()


def test_actions_fragment_matches_page_with_fewer_queries(
    scenario: Scenario, stuck_rollback: Rollback, django_assert_max_num_queries: Any
) -> None:
    browser = sign_in(scenario.rae)
    with django_assert_max_num_queries(MAX_QUERIES):  # includes the outcome, and the approvers of each step option
        fragment_response = browser.get(rollback_url(stuck_rollback, "actions/"))
    # Strip the CSRF tokens, which differ between responses.
    page, fragments = (
        re.sub(r'value="\w{64}"', "", compact_html(response))
        for response in (browser.get(rollback_url(stuck_rollback)), fragment_response)
    )
    assert 'name="choice" value="retry"' in fragments
    assert [fragment for fragment in re.split(r"</?hx-partial[^>]*>", fragments) if fragment.strip() not in page] == []
    # A run in progress emits many events, and every viewer reloads the fragment after each.
    lifecycle.cancel(stuck_rollback, by=scenario.rae, reason="The fix is out")
    with django_assert_max_num_queries(MAX_QUERIES // 3):
        browser.get(rollback_url(stuck_rollback, "actions/"))


def test_pending_step_shows_action_not_undo_instructions(scenario: Scenario) -> None:
    page = compact_html(
        sign_in(scenario.rae).get(
            rollback_url(run_to_gate(scenario, HOTFIX_PLAYBOOK.replace(", reliability-partner", "")))
        )
    )
    assert "<p>Slack · text The hotfix goes out.</p>" in page.partition('id="rb-plan"')[0]


def test_missing_release_details_leave_no_stray_comma(scenario: Scenario, pending_rollback: Rollback) -> None:
    Deployment.objects.update(author="", commit="")
    browser = sign_in(scenario.rae)
    for path in (rollback_url(pending_rollback), f"/rollbacks/new/?incident={scenario.incident.pk}"):
        text = re.sub(r"<[^>]+>", "", browser.get(path).content.decode())
        assert re.findall(r"\n\s*,.*", text) == []


def test_overdue_approval_is_shown_as_still_open(scenario: Scenario, pending_rollback: Rollback) -> None:
    with triggers_disabled("approvals_question"):
        ApprovalRequest.objects.filter(pk=pending_rollback.approval_request_id).update(due_at=timezone.now())
    browser = sign_in(scenario.ava)
    page = compact_html(browser.get(rollback_url(pending_rollback)))
    assert "Overdue." in page
    assert 'value="reject"' in page
    assert page.count(">59:") == 1, "the only deadline is the expiry"
    assert "Overdue." in compact_html(browser.get(scenario.incident.get_absolute_url()))


def test_requester_sees_why_they_cannot_approve(scenario: Scenario, pending_rollback: Rollback) -> None:
    page = sign_in(scenario.rae).get(rollback_url(pending_rollback)).content.decode()
    assert "You cannot approve your own request." in page
    assert "Update plan" in page
    assert "data-approve" not in page
    assert submit_vote(sign_in(scenario.rae), pending_rollback).status_code == 403


def list_field_errors(html: str) -> list[str]:
    """Return the approval form's focused fields that refer to an error message below them."""
    pattern = (
        r'aria-describedby="([\w-]+?-((?:reject-)?(?:password|confirm))-error)"\s+autofocus[^>]*>\s*<p[^>]+id="\1"'
    )
    return [field for _, field in re.findall(pattern, html)]


def test_invalid_approval_form_keeps_input(scenario: Scenario) -> None:
    scenario.bad.losses = ["Share links made since then stop opening"]
    scenario.bad.save()
    worker.write_heartbeat()
    rollback = scenario.propose(SMALL_PLAYBOOK)
    browser = sign_in(scenario.ava)
    response = submit_vote(browser, rollback, accepts=[], note="Agencies are calling")
    assert response.status_code == 422
    assert "Accept this first: Share links made since then stop opening" in response.content.decode()
    assert ". Your approval was not recorded." in response.content.decode()
    assert "not recorded. Accept" not in response.content.decode()
    assert "Agencies are calling" in response.content.decode()
    response = submit_vote(browser, rollback, confirm="checkout")
    assert response.status_code == 422
    assert "Type the service name, portal" in response.content.decode()
    assert 'value="checkout"' in response.content.decode()
    assert list_field_errors(response.text) == ["confirm"]
    assert rollback.approval_request.votes.count() == 0


def test_stale_session_reauthenticates_with_vote(scenario: Scenario, pending_rollback: Rollback) -> None:
    browser = sign_in(scenario.ava)
    worker.write_heartbeat()
    expire_recent_sign_in(browser)
    assert "Your password" in browser.get(rollback_url(pending_rollback)).content.decode()
    response = submit_vote(browser, pending_rollback, password="no idea")
    assert (response.status_code, pending_rollback.approval_request.votes.count()) == (422, 0)
    assert "Your decision was not recorded." in response.content.decode()
    assert list_field_errors(response.text) == ["password"]
    rejection = submit_vote(browser, pending_rollback, decision="reject", note="Wrong target", password="no idea")
    assert list_field_errors(rejection.text) == ["reject-password"]
    assert '-reject-title" open>' in rejection.text
    assert submit_vote(browser, pending_rollback, password=PASSWORD).status_code == 302
    assert pending_rollback.approval_request.votes.count() == 1
    page = browser.get(rollback_url(pending_rollback)).content.decode()
    assert "Ava approved." in page
    assert "Waiting for Cleo (Client Success Lead)." in page


def test_rejection_requires_note(scenario: Scenario, pending_rollback: Rollback) -> None:
    browser = sign_in(scenario.ava)
    assert submit_vote(browser, pending_rollback, decision="reject").status_code == 422
    assert (
        submit_vote(browser, pending_rollback, decision="reject", note="The flags alone are enough").status_code == 302
    )
    pending_rollback.refresh_from_db()
    assert pending_rollback.state == "rejected"
    assert "The flags alone are enough" in browser.get(rollback_url(pending_rollback)).content.decode()


@pytest.mark.core
def test_vote_on_changed_plan_returns_409_with_diff(scenario: Scenario, pending_rollback: Rollback) -> None:
    old_plan_hash = pending_rollback.plan_hash
    scenario.publish(SMALL_PLAYBOOK)
    proposal_input, draft = proposals.prepare_replan(pending_rollback, by=scenario.rae)
    changed_plan = draft.canonical.replace(b"Clear cached share links", b"Clear every share link")
    object.__setattr__(draft, "canonical", changed_plan)
    proposals.replan(pending_rollback, proposal_input, draft)
    response = submit_vote(sign_in(scenario.ava), pending_rollback, plan_hash=old_plan_hash)
    page = response.content.decode()
    assert response.status_code == 409
    assert "Your approval was not recorded." in page
    assert "Step 3 changed" in page
    assert "Clear every share link" in page


@pytest.mark.core
def test_vote_after_production_changed_returns_409_and_suggests_replan(
    scenario: Scenario, pending_rollback: Rollback
) -> None:
    record_went_live(scenario.environment, scenario.good, by=SYSTEM, pinned=False)
    response = submit_vote(sign_in(scenario.ava), pending_rollback)
    assert response.status_code == 409
    assert "The live release is now v2.30.4." in response.content.decode()
    page = sign_in(scenario.rae).get(rollback_url(pending_rollback)).content.decode()
    assert "The environment has changed since this plan was created." in page


def test_repeated_submits_cast_one_vote(scenario: Scenario, pending_rollback: Rollback) -> None:
    browser = sign_in(scenario.ava)
    assert {submit_vote(browser, pending_rollback).status_code for _ in range(3)} == {302}
    assert pending_rollback.approval_request.votes.count() == 1


def test_blocked_step_page_shows_current_provider_state(scenario: Scenario, pending_rollback: Rollback) -> None:
    scenario.outside.run_action(
        "vercel", "move", project="prj_portal", deployment=get_deployment_id(scenario, "v2.29.1")
    )
    rollback = scenario.run(scenario.approve(pending_rollback))
    assert rollback.state == "needs_operator"
    browser = sign_in(scenario.rae)
    page = compact_html(browser.get(rollback_url(rollback, "steps/2/")))
    assert "Current state from Vercel" in page
    assert "Mismatch" in page
    assert "No request has been sent for this step." in page
    assert 'value="retry" checked' in page
    stakeholder_response = sign_in(scenario.mallory).get(rollback_url(rollback, "steps/2/"))
    assert stakeholder_response.status_code == 403


def test_step_decision_requires_reason_and_takes_effect(scenario: Scenario, stuck_rollback: Rollback) -> None:
    browser, decision_url = sign_in(scenario.rae), rollback_url(stuck_rollback, "steps/1/decision/")
    # An unknown choice changes nothing, a retry needs a reason, and marking as done also needs evidence.
    assert browser.post(decision_url, {"choice": "look"})["Location"].endswith("/steps/1/")
    response = browser.post(decision_url, {"choice": "retry", "reason": ""})
    assert response.status_code == 422
    assert "Enter a reason." in response.content.decode()
    response = browser.post(decision_url, {"choice": "adoption", "reason": "Moved manually", "evidence": ""})
    assert "Enter evidence that the step completed" in response.content.decode()
    assert "Moved manually" in response.content.decode()
    assert browser.post(decision_url, {"choice": "cancellation", "reason": "Enough"}).status_code == 302
    stuck_rollback.refresh_from_db()
    assert stuck_rollback.state == "cancelling"


def test_hanging_provider_read_does_not_block_page(
    scenario: Scenario, stuck_rollback: Rollback, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("apps.rollbacks.interventions.diagnosis.READING_TIMEOUT_SECONDS", 0.5)
    scenario.outside.inject_fault("hang_before", slug="vercel", reads=True, seconds=3, times=20)
    page = sign_in(scenario.rae).get(rollback_url(stuck_rollback, "steps/1/")).content.decode()
    assert "did not respond within" in page


def test_non_operator_sees_why_choices_are_disabled(scenario: Scenario, stuck_rollback: Rollback) -> None:
    page = compact_html(sign_in(scenario.ava).get(rollback_url(stuck_rollback, "steps/1/")))
    assert "Unavailable:" in page
    assert 'value="retry" disabled' in page


@pytest.mark.parametrize("person_name", ["mallory"])
def test_stakeholder_cannot_view_rollback(scenario: Scenario, pending_rollback: Rollback, person_name: str) -> None:
    person: Person = getattr(scenario, person_name)
    assert sign_in(person).get(rollback_url(pending_rollback)).status_code == 403


def test_probe_results_are_polled_while_incident_is_open(scenario: Scenario, pending_rollback: Rollback) -> None:
    browser, poll_url = sign_in(scenario.ava), rollback_url(pending_rollback, "health/?state=awaiting_approval")
    assert poll_url in compact_html(browser.get(rollback_url(pending_rollback)))
    ProbeRound.objects.create(
        organisation=scenario.organisation,
        environment=pending_rollback.environment,
        at=timezone.now(),
        requests=12,
        failures=3,
    )
    assert re.search(r">\s*25%\s*<", compact_html(browser.get(poll_url)))  # 3 of 12 requests failed
    assert browser.get(rollback_url(pending_rollback, "health/?state=running")).status_code == 204, (
        "a poll for a different run state returns no content"
    )
    with triggers_disabled("incidents_incident"):
        Incident.objects.filter(pk=pending_rollback.incident_id).update(state="resolved", resolved_at=timezone.now())
    assert poll_url not in compact_html(browser.get(rollback_url(pending_rollback)))


def test_retired_playbook_is_rejected_without_substitution(scenario: Scenario) -> None:
    retired_playbook, other_playbook = scenario.publish(SMALL_PLAYBOOK).playbook, scenario.publish().playbook
    form = {"incident": str(scenario.incident.pk), "playbook": retired_playbook.slug, "target": str(scenario.good.pk)}
    upkeep.retire(retired_playbook, by=SYSTEM, reason="Replaced")
    response = sign_in(scenario.rae).post("/rollbacks/new/", form)
    assert response.status_code == 422
    assert "no longer available, so nothing was proposed." in compact_html(response)
    assert not Rollback.objects.exists()
    assert sign_in(scenario.rae).post("/rollbacks/new/", form | {"playbook": other_playbook.slug}).status_code == 302


def test_time_input_uses_user_time_zone(scenario: Scenario) -> None:
    scenario.rae.user.time_zone = "Australia/Melbourne"
    scenario.rae.user.save()
    scenario.publish(f"{SMALL_PLAYBOOK}inputs: {{moment: {{title: Moment, kind: time}}}}\n")
    browser, form = sign_in(scenario.rae), {"incident": str(scenario.incident.pk), "playbook": "small-rollback"}
    assert "Time zone: Australia/Melbourne" in compact_html(browser.get("/rollbacks/new/", form))
    browser.post("/rollbacks/new/", form | {"target": str(scenario.good.pk), "input-moment": "2026-07-01 09:05"})
    assert Rollback.objects.get().inputs == {"moment": "2026-06-30T23:05:00Z"}  # Melbourne is UTC+10 in July


def test_log_query_count_is_independent_of_length(
    scenario: Scenario, django_assert_num_queries: Any, django_assert_max_num_queries: Any
) -> None:
    browser = sign_in(scenario.rae)
    lifecycle.cancel(scenario.approve(scenario.propose(SMALL_PLAYBOOK)), by=scenario.rae, reason="Not yet")
    assert browser.get("/rollbacks/log/?format=json").json()[0]["approved_by"] == "Ava, Cleo"
    with django_assert_max_num_queries(20) as baseline:
        browser.get("/rollbacks/log/?format=json")
    lifecycle.cancel(scenario.approve(scenario.propose(SMALL_PLAYBOOK)), by=scenario.rae, reason="Not yet")
    with django_assert_num_queries(len(baseline)):
        assert browser.get("/rollbacks/log/?format=json").content.decode().count("Ava, Cleo") == 2


def test_log_page_leads_to_the_list_which_marks_data_that_was_lost(scenario: Scenario) -> None:
    playbook = ONLY_HOSTING.replace("steps:", "losses: [Carts are emptied.]\nsteps:")
    scenario.run(lifecycle.cancel(scenario.approve(scenario.propose(playbook)), by=scenario.rae, reason="Not yet"))
    scenario.run(scenario.approve(scenario.propose(playbook)))
    response = sign_in(scenario.rae).get("/rollbacks/log/", follow=True)
    labels = {row.state: row.loss_label for row in response.context["rows"]}
    assert labels == {"succeeded": "Data loss", "cancelled": ""}
    assert 'href="/rollbacks/log/?format=csv"' in response.text
