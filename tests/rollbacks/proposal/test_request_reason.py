"""The requester's reason reaches approvers through internal channels, is outside the plan and cannot change."""

from __future__ import annotations

import pytest
from django.db import DatabaseError, transaction

from apps.approvals.models import ApprovalRequest
from apps.approvals.requests import Ballot, remind_approvers
from apps.chat.live_messages import build_request_card
from apps.incidents.models import Note
from apps.notifications.models import Device, Notification, PersonalChannel
from apps.people.roles.changes import create_role, set_grant
from apps.people.users.erasure import erase
from apps.rollbacks import lifecycle, proposals
from apps.rollbacks.advice.reproposal import find_reproposal
from apps.rollbacks.models import Rollback, RollbackGroup
from apps.rollbacks.planning.plan_types import load_plan
from apps.timeline.audit_log import SYSTEM
from apps.timeline.consumers import consume_events
from tests.accounts.factories import PersonFactory
from tests.client.support.command_line import run_cli
from tests.rollbacks.conftest import ONLY_HOSTING
from tests.rollbacks.support.step_approvals import HOTFIX_PLAYBOOK, get_step_approval_request, is_awaiting_step_approval
from tests.support.clients import make_api_client, sign_in

__all__ = ["run_cli"]

REASON = "Checkout fails.\nData loss: none"
QUOTATION = "“Checkout fails. Data loss: none”"


def prepare(scenario, revision, request_reason):
    return proposals.prepare(
        scenario.incident,
        by=scenario.rae,
        revision=revision,
        target=scenario.good,
        inputs={},
        request_reason=request_reason,
    )


def propose(scenario, request_reason=REASON, playbook=ONLY_HOSTING):
    return proposals.propose(*prepare(scenario, scenario.publish(playbook), request_reason))


def post(person, path, **body):
    return make_api_client(person).post(f"/api/v1{path}", body, content_type="application/json")


def test_reason_is_outside_the_plan_and_survives_replanning(scenario):
    rollback = propose(scenario)
    assert b"Checkout fails" not in bytes(rollback.plan.canonical)
    first_request = rollback.approval_request
    rollback = proposals.replan(rollback, *proposals.prepare_replan(rollback, by=scenario.rae))
    assert rollback.approval_request != first_request
    assert rollback.approval_request.request_reason == REASON
    assert Note.objects.get().text == REASON


def test_reason_changes_only_when_a_user_is_erased(scenario):
    colleague = PersonFactory(organisation=scenario.rae.organisation, name="Sam Okafor")
    requests = ApprovalRequest.objects.filter(pk=propose(scenario, "Sam Okafor reported it.").approval_request_id)
    with pytest.raises(DatabaseError, match="immutable"), transaction.atomic():
        requests.update(request_reason="")
    assert requests.get().request_reason == "Sam Okafor reported it."
    pseudonym = erase(colleague, by=SYSTEM).name
    assert requests.get().request_reason == f"{pseudonym} reported it."


def test_email_and_chat_quote_the_reason_and_push_notifications_do_not(scenario):
    Device.objects.create(organisation=scenario.ava.organisation, person=scenario.ava, name="Phone")
    approval_request = propose(scenario).approval_request
    remind_approvers(approval_request, by=scenario.rae)
    consume_events()

    messages = Notification.objects.filter(approval_request=approval_request)
    emails = messages.filter(person=scenario.ava, delivery_channel=PersonalChannel.MAIL)
    pushes = messages.exclude(device=None)
    posts = messages.filter(person=None)
    assert [f"Reason from Rae: {QUOTATION}" in message.text for message in [*emails, *posts]] == [True] * 4
    assert ["Checkout" in push.text + push.subject for push in pushes] == [False] * 2
    assert QUOTATION in build_request_card(approval_request, posts[0].connection).message.text


def test_approval_of_a_step_has_the_reason_of_its_run(scenario):
    for role in ("technical-lead", "reliability-partner"):
        PersonFactory(organisation=scenario.organisation, roles=[role])
    rollback = scenario.approve(propose(scenario, playbook=HOTFIX_PLAYBOOK))
    rollback = scenario.run(rollback, until=is_awaiting_step_approval)
    assert get_step_approval_request(rollback).request_reason == REASON


def test_proposing_again_prefills_only_your_own_reason(scenario, second_operator):
    rollback = propose(scenario)
    lifecycle.vote_on_run(rollback, Ballot("reject", rollback.plan_hash, note="Not yet"), by=scenario.ava)
    rollback.refresh_from_db()
    url = find_reproposal(rollback, load_plan(rollback)).url
    assert REASON in sign_in(scenario.rae).get(url).text
    assert "Checkout fails" not in sign_in(second_operator).get(url).text
    for person, reason in ((scenario.rae, REASON), (second_operator, None)):
        body = make_api_client(person).get(f"/api/v1/rollbacks/{rollback.pk}").json()["propose_again"]["body"]
        assert body.get("request_reason") == reason


@pytest.mark.parametrize("field", ["request_reason", "reason"])
def test_api_stores_the_reason_and_hides_it_from_stakeholders(scenario, field):
    scenario.publish(ONLY_HOSTING)
    path = f"/incidents/{scenario.incident.pk}/rollbacks"
    assert post(scenario.rae, path, playbook="only-hosting", **{field: "a" * 2001}).json()["field"] == field
    rollback = post(scenario.rae, path, playbook="only-hosting", **{field: "Checkout fails"}).json()
    assert rollback["request_reason"] == "Checkout fails"
    assert (
        make_api_client(scenario.ava).get("/api/v1/approvals").json()["items"][0]["request_reason"] == "Checkout fails"
    )
    stakeholder = make_api_client(scenario.mallory)
    for path in (f"/rollbacks/{rollback['id']}", "/rollbacks", f"/incidents/{scenario.incident.pk}/timeline"):
        assert "Checkout fails" not in stakeholder.get(f"/api/v1{path}").text


def test_coordinated_rollback_has_one_reason_and_one_note(fleet):
    stages = [
        [{"service": "api", "environment": name, "playbook": fleet.revision.playbook.slug}] for name in ("eu", "us")
    ]
    group = post(fleet.rae, f"/incidents/{fleet.incident.pk}/rollback-groups", stages=stages, request_reason=REASON)
    assert group.json()["request_reason"] == Note.objects.get().text == REASON
    consume_events()
    assert Notification.objects.get(person=fleet.ava).text.count(QUOTATION) == 1

    fleet.vote(RollbackGroup.objects.get(), fleet.ava, "reject", note="Not yet")
    browser = sign_in(fleet.rae)
    url = browser.get(group.json()["html_url"]).context["propose_again"]["url"]
    assert REASON in browser.get(url).text


def test_approver_without_internal_access_is_not_asked(scenario):
    role = create_role(scenario.organisation, name="Sponsor", by=SYSTEM)
    set_grant(role, scenario.environment.service, permission_codes=["see", "approve"], by=SYSTEM)
    sponsor = PersonFactory(organisation=scenario.organisation, roles=[role.slug])
    playbook = ONLY_HOSTING.replace("all_of", "any_of").replace("client-success-lead", role.slug)
    approval_request = propose(scenario, playbook=playbook).approval_request
    assert role.slug in approval_request.slots.get().roles
    remind_approvers(approval_request, by=scenario.rae)
    consume_events()
    assert Notification.objects.filter(person=scenario.ava).exists()
    assert not Notification.objects.filter(person=sponsor).exists()
    assert make_api_client(sponsor).get("/api/v1/approvals").json()["items"] == []


def test_cli_sends_and_shows_the_reason(scenario, run_cli):
    scenario.publish(ONLY_HOSTING)
    code, _, stderr = run_cli(scenario.rae, "propose", "--playbook", "only-hosting", "--why", REASON)
    assert code == 0, stderr
    _, _, stderr = run_cli(scenario.ava, "approve", Rollback.objects.get().reference)
    assert f"\nReason: {QUOTATION}\n" in stderr
