"""With break-glass enabled, a team of one finishes a run without a reason, also by API."""

import pytest
from django.db import DatabaseError, transaction

from apps.approvals.models import ApprovalRequest, BreakGlass
from apps.approvals.requests import self_approval
from apps.approvals.requests.queries import list_awaiting_vote
from apps.core.exceptions import ForbiddenError
from apps.deployments.models import Environment
from apps.providers.connections import lifecycle as connections
from apps.readiness.checks import approvers
from apps.readiness.context import build_context
from apps.rollbacks.interventions import requests
from apps.rollbacks.presenters import get_display_state
from tests.accounts.factories import PersonFactory
from tests.errors import raises_code
from tests.readiness.breakages import use_playbook
from tests.rollbacks.conftest import ONLY_HOSTING, deploy_externally
from tests.rollbacks.support.shared_resources import grant, restrict_proposing, share
from tests.rollbacks.support.step_approvals import HOTFIX_PLAYBOOK, get_step_approval_request, is_awaiting_step_approval
from tests.rollbacks.support.team_of_one import make_team_of_one
from tests.rollbacks.support.two_person_rule import create_twin_environment, get_production_connection, propose_in
from tests.support.clients import make_api_client, sign_in


@pytest.fixture
def solo(scenario):
    """The scenario with `rae` as an administrator who works alone."""
    return make_team_of_one(scenario)


def test_page_does_not_announce_a_wait_for_approval(solo):
    page = sign_in(solo.rae).get(solo.propose(ONLY_HOSTING).get_absolute_url()).text
    assert "Ready to start" in page
    assert "Waiting for approval" not in page


def test_list_shows_a_run_without_approvers_as_ready(solo, django_assert_num_queries):
    rollback = solo.propose(ONLY_HOSTING)
    assert not rollback.is_outdated  # loads the relations that a list selects
    with django_assert_num_queries(0):
        assert get_display_state(rollback) == "ready_to_start"
    assert "Ready to start" in sign_in(solo.rae).get("/rollbacks/").text


def test_run_that_needs_an_approver_is_not_shown_as_ready(scenario):
    assert get_display_state(scenario.propose(ONLY_HOSTING)) == "awaiting_approval"


def test_started_run_does_not_deny_its_preflight_findings(solo):
    rollback = solo.start(solo.propose(ONLY_HOSTING))
    assert rollback.plan.findings
    assert "reported nothing" not in sign_in(solo.rae).get(rollback.get_absolute_url()).text


def test_gate_waits_for_the_users_go_ahead(solo):
    rollback = solo.run(solo.start(solo.propose(HOTFIX_PLAYBOOK)), until=is_awaiting_step_approval)
    gate = get_step_approval_request(rollback)
    assert list_awaiting_vote(solo.rae) == [gate]
    browser = sign_in(solo.rae)
    assert f"/approvals/{gate.pk}/" in browser.get(rollback.get_absolute_url()).text
    assert browser.get(f"/approvals/{gate.pk}/").context["can_approve"]

    vote = (f"/api/v1/approvals/{gate.pk}/votes", {"decision": "approve"}, "application/json")
    assert make_api_client(solo.mallory).post(*vote).status_code == 403
    assert make_api_client(solo.rae).post(*vote).status_code == 201
    assert solo.run(rollback).state == "succeeded"
    assert not BreakGlass.objects.exists()


@pytest.mark.parametrize(("action", "state"), [("skip", "skipped"), ("mark-done", "succeeded")])
def test_decision_about_a_stuck_step_applies_at_once(solo, action, state):
    rollback = solo.start(solo.propose(ONLY_HOSTING))
    deploy_externally(solo, "v2.29.1")
    assert solo.run(rollback).state == "needs_operator"
    options = sign_in(solo.rae).get(f"/rollbacks/{rollback.pk}/steps/1/").context["options"]
    assert not any(option.unavailable_reason for option in options)

    body = {"reason": "Done by hand", "evidence": "The site works"}
    make_api_client(solo.rae).post(f"/api/v1/rollbacks/{rollback.pk}/steps/1/{action}", body, "application/json")
    assert rollback.steps.get().state == state


def test_user_accepts_their_own_new_token(solo):
    rollback = solo.start(solo.propose(ONLY_HOSTING))
    credentials = solo.outside.account("vercel")["credentials"]
    connections.replace_credentials(get_production_connection(solo), by=solo.rae, credentials=credentials)
    requests.retry(solo.run(rollback), 1, by=solo.rae, reason="")
    assert solo.run(rollback).state == "succeeded"


def test_plan_made_alone_cannot_start_once_a_colleague_has_joined(solo, monkeypatch):
    rollback = solo.propose(ONLY_HOSTING.replace("steps:", "data_loss: [New links]\nsteps:"))
    PersonFactory(organisation=solo.organisation, roles=["founder"])
    assert not sign_in(solo.rae).get(rollback.get_absolute_url()).context["ballot"]["can_vote"]
    with raises_code("decided"):
        solo.start(rollback)

    monkeypatch.setattr(self_approval, "may_self_approve_request", lambda approval_request: True)
    with pytest.raises(DatabaseError, match="someone other than the requester"):
        solo.start(rollback)


def test_staging_user_needs_permission_in_a_production_that_shares_resources(solo):
    staging = create_twin_environment(solo, get_production_connection(solo))
    restrict_proposing(solo.rae, staging)
    rollback = propose_in(solo, staging, ONLY_HOSTING)
    assert not sign_in(solo.rae).get(rollback.get_absolute_url()).context["ballot"]["can_vote"]
    with pytest.raises(ForbiddenError):
        solo.start(rollback)
    with pytest.raises(DatabaseError) as error, transaction.atomic():
        ApprovalRequest.objects.filter(pk=rollback.approval_request_id).update(state="granted", confirmed_by=solo.rae)
    assert error.value.__cause__.sqlstate == "RG009"

    grant(solo.rae, solo.environment)
    assert solo.start(rollback).state == "queued"


def test_decision_about_a_step_needs_permission_wherever_the_plan_reaches(solo):
    restrict_proposing(solo.rae, solo.environment)
    rollback = solo.start(solo.propose(ONLY_HOSTING))
    other = share(solo.environment, "hosting")
    policy_decision = requests.evaluate_policy(rollback, requests.SKIP_KIND, 1, solo.rae)
    assert requests.preview_request(rollback, 1, policy_decision, solo.rae).blocker

    grant(solo.rae, other)
    assert not requests.preview_request(rollback, 1, policy_decision, solo.rae).blocker


def test_readiness_reports_a_missing_permission_in_a_shared_production(solo):
    use_playbook(solo, ONLY_HOSTING)
    restrict_proposing(solo.rae, solo.environment)
    other = share(solo.environment, "hosting")
    [before] = approvers.run(build_context(Environment.objects.get(pk=solo.environment.pk)))
    grant(solo.rae, other)
    [after] = approvers.run(build_context(Environment.objects.get(pk=solo.environment.pk)))
    assert (before.state, after.state) == ("not_ready", "ready")
