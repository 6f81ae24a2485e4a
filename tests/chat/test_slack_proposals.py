"""`/rollback propose` validates in the request, plans in a worker and reports the result in the modal."""

from __future__ import annotations

import json
from datetime import timedelta

import pytest
from django.db import DatabaseError, transaction
from django.utils import timezone

from apps.accounts.models import Person
from apps.approvals.models import ApprovalRequest, Rule
from apps.approvals.requests.ballot import Ballot
from apps.chat import accounts, submissions
from apps.chat.models import ChatSubmission
from apps.core.exceptions import ApplicationError, ForbiddenError
from apps.rollbacks import lifecycle
from apps.rollbacks.models import Rollback
from tests.accounts.factories import PersonFactory
from tests.approvals.baseline import approve_configuration
from tests.communications.workspace import MIA, Workspace, deliver
from tests.incidents.factories import IncidentFactory
from tests.rollbacks.conftest import ONLY_HOSTING, scenario
from tests.support.clients import make_api_client, sign_in

__all__ = ["scenario"]

WITH_INPUTS = ONLY_HOSTING.replace("only-hosting", "with-inputs").replace(
    "steps:",
    "inputs:\n  percent: {title: Percent, kind: number, required: true}\nsteps:\n"
    "  - {name: Announce, use: chat.post, with: {text: '{inputs.percent}% affected'}}",
)


@pytest.fixture
def slack(scenario):
    """The workspace, in which Mia's account is linked to Rae, who may propose."""
    chat = scenario.environment.connections.get(role="chat").connection
    scenario.outside.update_settings("slack", trigger_seconds=60)
    workspace = Workspace(scenario.outside, chat)
    token = accounts.LinkToken(chat, workspace.state["team"]["id"], workspace.user(MIA), "mia", "nonce")
    accounts.link_account(token, by=scenario.rae)
    scenario.publish(ONLY_HOSTING)
    return workspace


def run_worker():
    ChatSubmission.objects.exclude(next_attempt_at=None).update(next_attempt_at="2020-01-01T00:00Z")
    submissions.plan_due_proposals()
    deliver()


def test_proposal_asks_for_incident_and_inputs_and_is_created_once(slack, scenario):
    scenario.publish(WITH_INPUTS)
    IncidentFactory(environment=scenario.environment)
    slack.run("propose")
    slack.submit(incident=str(scenario.incident.pk))
    assert slack.inputs["target"]["initial_option"]["value"] == str(scenario.good.pk)
    if "inputs.percent" not in slack.inputs:
        slack.submit(playbook="with-inputs")
    assert list(slack.submit(**{"inputs.percent": "many"})["errors"]) == ["inputs.percent"]

    submission, repeated_submission = (
        slack.fill(**{"inputs.percent": "30"}, request_reason="Checkout fails"),
        slack.fill(),
    )
    slack.submit(submission)
    assert not Rollback.objects.exists(), "planning must not delay the response"
    run_worker()
    rollback = Rollback.objects.get()
    assert (rollback.state, rollback.requester, rollback.target) == ("awaiting_approval", scenario.rae, scenario.good)
    assert (rollback.incident, rollback.inputs) == (scenario.incident, {"percent": "30"})
    assert rollback.approval_request.request_reason == "Checkout fails"
    assert str(rollback.approval_request_id) in json.dumps(slack.modal["view"])
    assert slack.find_message(str(rollback.pk), MIA)
    assert str(rollback.approval_request_id) in json.dumps(slack.submit(repeated_submission))
    run_worker()
    assert Rollback.objects.count() == 1
    assert rollback.reference in json.dumps(slack.run(f"status {scenario.incident.reference}"))


def test_failed_planning_restores_the_form(slack, scenario):
    slack.run("propose v9.9.9")
    slack.submit(playbook="only-hosting", reason="The last good build")
    run_worker()
    assert not Rollback.objects.exists()
    assert slack.inputs["target"]["initial_value"] == "v9.9.9"
    assert slack.inputs["reason"]["initial_value"] == "The last good build"
    assert slack.find_message("The last good build", MIA)

    # The worker checks permissions again, and drops a proposal that has waited too long.
    slack.submit(target="v2.30.4")
    ChatSubmission.objects.update(created_at=timezone.now() - timedelta(hours=1))
    run_worker()
    slack.submit()
    Person.objects.filter(pk=scenario.rae.pk).update(active=False)
    run_worker()
    assert not Rollback.objects.exists()
    assert not ChatSubmission.objects.exists()


def propose_in_chat(slack):
    slack.run("propose")
    slack.submit(playbook="only-hosting")
    run_worker()
    return Rollback.objects.get()


@pytest.mark.parametrize("channel", ["page", "api"])
def test_proposal_is_not_granted_until_its_requester_confirms_it(slack, scenario, channel):
    rollback = propose_in_chat(slack)
    assert slack.find_message("Confirm your request in the portal", MIA)
    with pytest.raises(ForbiddenError, match="Rae must confirm it in the portal"):
        scenario.approve(rollback)
    with pytest.raises(DatabaseError, match="not confirmed"), transaction.atomic():
        ApprovalRequest.objects.filter(pk=rollback.approval_request_id).update(state="granted")

    path = f"/approvals/{rollback.approval_request_id}/confirmation"
    assert sign_in(scenario.ava).post(f"{path}/").status_code == 403
    if channel == "page":
        browser = sign_in(scenario.rae)
        assert path in browser.get(rollback.get_absolute_url()).content.decode()
        assert browser.post(f"{path}/").status_code == 302
    else:
        client = make_api_client(scenario.rae, "read", "write")
        status = client.get(f"/api/v1/rollbacks/{rollback.pk}").json()["approvals"]
        assert (status["id"], status["needs_confirmation"]) == (str(rollback.approval_request_id), True)
        assert not client.post(f"/api/v1{path}", content_type="application/json").json()["needs_confirmation"]
    assert scenario.approve(rollback).state == "queued"


def test_only_the_requester_starts_an_unconfirmed_proposal_that_needs_no_approvers(slack, scenario):
    scenario.publish(ONLY_HOSTING.replace("[founder, client-success-lead]", "[]"))
    Rule.objects.update(active=False)
    Rule.objects.create(organisation=scenario.organisation, name="No approvers", kinds=["rollback.start"])
    approve_configuration()
    rollback = propose_in_chat(slack)
    colleague = PersonFactory(organisation=scenario.organisation, roles=["incident-commander"])
    with pytest.raises(ApplicationError, match="Rae must confirm it in the portal"):
        lifecycle.vote_on_run(rollback, Ballot("approve", rollback.plan_hash), by=colleague)
    assert scenario.start(rollback).state == "queued"
