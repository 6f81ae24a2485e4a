"""Approval of external updates: only the exact approved text is published."""

from __future__ import annotations

from datetime import timedelta
from importlib import import_module
from typing import Any

import pytest
from django.db import DatabaseError, connection, transaction

from apps.accounts.models import Person, Role, RoleAssignment
from apps.approvals.models import ApprovalRequest, Rule
from apps.approvals.requests import lifecycle as questions
from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.expiry import process_deadlines
from apps.approvals.requests.handlers import get_facts
from apps.approvals.requests.queries import list_awaiting_vote
from apps.core.exceptions import ApplicationError, ForbiddenError
from apps.incidents import lifecycle
from apps.incidents.lifecycle import take_command
from apps.incidents.models import Incident
from apps.notifications.models import Notification
from apps.status_pages.models import PendingUpdate, Update
from apps.status_pages.updates import approval
from apps.status_pages.updates.instructions import withdraw_instructions
from apps.status_pages.updates.lifecycle import post_update
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory, TokenFactory
from tests.approvals.baseline import approve_configuration
from tests.communications.support.external_messages import cleo, rule
from tests.db_triggers import triggers_disabled
from tests.errors import raises_code
from tests.html import compact_html

__all__ = ["cleo", "rule"]

UPDATE_TEXT = "Share links have been failing since 14:07.\nWe are rolling back the last release."


def submit_update(incident: Incident, by: Person, audience: str = "public", **kwargs: Any) -> ApprovalRequest:
    """Post an update that needs approval and return the approval request."""
    approval_request = post_update(incident, by=by, audience=audience, text=UPDATE_TEXT, **kwargs)
    assert isinstance(approval_request, ApprovalRequest)
    return approval_request


def cast_vote(approval_request: ApprovalRequest, by: Person, decision: str = "approve") -> None:
    questions.cast_vote(approval_request, Ballot(decision, approval_request.content_hash), by=by)


@pytest.mark.parametrize("audience", ["public", "stakeholder"])
def test_external_update_is_published_after_approval(incident, ian, cleo, rule, audience) -> None:
    approval_request = submit_update(incident, ian, audience, next_update_minutes=15)
    assert not Update.objects.exists()
    assert approval_request in list_awaiting_vote(cleo)
    cast_vote(approval_request, cleo)
    update = Update.objects.get()
    assert (update.text, update.audience, update.author) == (UPDATE_TEXT, audience, ian)
    incident.refresh_from_db()
    assert incident.next_update_at
    event = Event.objects.get(kind="update.posted")
    assert (event.visibility, event.actor_name) == (audience, "Ian Commander")


def test_data_loss_notice_is_part_of_what_is_approved(incident, ian, cleo, rule) -> None:
    approval_request = submit_update(incident, ian, instructions="Wait.", data_loss_notice="Carts were emptied.")
    assert "Carts were emptied." in [fact.text for fact in approval.list_facts(approval_request)]
    cast_vote(approval_request, cleo)
    assert Update.objects.get().data_loss_notice == "Carts were emptied."
    for notice in ("Nothing was lost.", None):
        with pytest.raises(DatabaseError), transaction.atomic():
            Update.objects.update(data_loss_notice=notice)


def test_instructions_are_part_of_what_is_approved(incident, ian, cleo, rule) -> None:
    approval_request = submit_update(incident, ian, subject="Links", instructions="Resend them.")
    cast_vote(approval_request, cleo)
    assert Update.objects.get().instructions == "Resend them."
    with pytest.raises(DatabaseError), transaction.atomic():
        Update.objects.update(instructions="Delete them.")
    withdraw_instructions(Update.objects.get(), by=ian)
    assert Update.objects.get().active_instructions == ""


def test_internal_update_needs_no_approval(incident, ian, rule) -> None:
    assert isinstance(post_update(incident, by=ian, audience="internal", text="Checking the logs"), Update)


def test_update_is_published_immediately_without_rule(incident, ian) -> None:
    assert isinstance(post_update(incident, by=ian, audience="public", text=UPDATE_TEXT), Update)


def test_rule_for_other_severity_does_not_apply(incident, ian, rule) -> None:
    Rule.objects.filter(pk=rule.pk).update(severities=["P3"])
    approve_configuration()
    assert isinstance(post_update(incident, by=ian, audience="public", text=UPDATE_TEXT), Update)


def test_author_cannot_approve_own_update(incident, ian, rule) -> None:
    role = Role.objects.get(organisation=incident.organisation, slug="client-success-lead")
    RoleAssignment.objects.create(organisation=incident.organisation, person=ian, role=role)
    approve_configuration()
    with pytest.raises(ForbiddenError):
        cast_vote(submit_update(incident, ian), ian)
    assert not Update.objects.exists()


def test_rejected_update_is_not_published(incident, ian, cleo, rule) -> None:
    cast_vote(submit_update(incident, ian), cleo, "reject")
    assert not Update.objects.exists()
    assert not approval.get_pending(incident).exists()


def test_undecided_update_expires(incident, ian, cleo, rule) -> None:
    approval_request = submit_update(incident, ian)
    with triggers_disabled("approvals_question") as cursor:
        cursor.execute(
            "UPDATE approvals_question SET expires_at = clock_timestamp() - interval '1 second' WHERE id = %s",
            [approval_request.pk],
        )
    process_deadlines()
    approval_request.refresh_from_db()
    assert approval_request.state == "expired"
    with pytest.raises(ApplicationError):
        cast_vote(approval_request, cleo)
    assert not Update.objects.exists()


def test_only_author_can_withdraw_pending_update(incident, ian, cleo, rule) -> None:
    approval_request = submit_update(incident, ian)
    pending_update = PendingUpdate.objects.get()
    with pytest.raises(ForbiddenError):
        approval.withdraw(pending_update, by=cleo)
    approval.withdraw(pending_update, by=ian)
    with pytest.raises(ApplicationError):
        cast_vote(approval_request, cleo)
    with raises_code("decided"):
        approval.withdraw(pending_update, by=ian)
    assert not Update.objects.exists()


def test_double_submit_creates_one_approval_request(incident, ian, rule) -> None:
    assert submit_update(incident, ian) == submit_update(incident, ian)
    assert ApprovalRequest.objects.count() == 1


def test_update_with_next_update_time_is_blocked_after_resolution(incident, ian, cleo, rule) -> None:
    approval_request = submit_update(incident, ian, next_update_minutes=15)
    lifecycle.resolve(incident, by=ian)
    with pytest.raises(ApplicationError, match="The update was not posted"):
        cast_vote(approval_request, cleo)
    approval_request.refresh_from_db()
    assert approval_request.state == "open"
    assert not Update.objects.exists()


def test_approver_sees_exact_text(incident, ian, cleo, rule, browser_for) -> None:
    approval_request = submit_update(incident, ian, next_update_minutes=15)
    facts = {fact.label: fact.text for fact in get_facts(approval_request)}
    assert (facts["Message"], facts["Audience"]) == (UPDATE_TEXT, "The public")
    text = browser_for(cleo).get(f"/approvals/{approval_request.pk}/").content.decode()
    assert "We are rolling back the last release." in text


def test_composer_shows_required_approvers(incident, ian, rule, browser_for) -> None:
    def preview(audience):
        fields = {"audience": audience, "show": "preview"}
        return compact_html(browser_for(ian).post(f"/incidents/{incident.pk}/composer/", fields))

    assert "Updates for stakeholders: Client Success Lead must approve." in preview("stakeholder")
    assert "Updates for the public: Client Success Lead must approve." in preview("public")
    submit_update(incident, ian)
    assert "1 update pending approval" in preview("public")
    Rule.objects.update(active=False)
    approve_configuration()
    assert "data-approval-notice" not in preview("public")


def test_deadline_moves_only_once_the_update_is_approved(incident, ian, cleo, rule) -> None:
    incident.refresh_from_db()
    deadline = incident.next_update_at
    approval_request = submit_update(incident, ian)
    incident.refresh_from_db()
    assert incident.next_update_at == deadline
    cast_vote(approval_request, cleo)
    incident.refresh_from_db()
    assert incident.next_update_at == Update.objects.get().next_update_at != deadline


def test_api_returns_202_for_pending_update(api_client_for, ian, cleo, incident, rule) -> None:
    response = api_client_for(ian).post(
        f"/incidents/{incident.pk}/updates", {"audience": "public", "text": UPDATE_TEXT}
    )
    pending_update = response.json()
    assert (response.status_code, pending_update["state"], pending_update["text"]) == (202, "open", UPDATE_TEXT)
    pending_updates = api_client_for(cleo).get(f"/incidents/{incident.pk}/pending-updates").json()["items"]
    assert [entry["approval"] for entry in pending_updates] == [pending_update["approval"]]
    assert api_client_for(cleo).post(f"/pending-updates/{pending_update['id']}/withdrawal").status_code == 403
    assert api_client_for(ian).post(f"/pending-updates/{pending_update['id']}/withdrawal").json()["state"] == "void"
    assert not Update.objects.exists()


def test_upgrade_updates_stored_links_to_pending_updates(ian, cleo, incident, rule) -> None:
    submit_update(incident, ian)
    url = ApprovalRequest.objects.get().url
    former_url = f"/incidents/{incident.pk}/updates/waiting/"
    ApprovalRequest.objects.update(url=former_url)
    notification = Notification.objects.create(
        organisation=incident.organisation, person=cleo, delivery_channel="mail", text="Review", link_url=former_url
    )

    with connection.cursor() as cursor:
        cursor.execute(import_module("apps.communications.migrations.0021_pending_update_links").UPDATE_LINKS)

    notification.refresh_from_db()
    assert ApprovalRequest.objects.get().url == notification.link_url == url


def test_service_token_cannot_request_approval(client, incident, rule) -> None:
    token = TokenFactory(organisation=incident.organisation, person=None, scopes=("read", "write"))
    body = {"audience": "public", "text": UPDATE_TEXT}
    path = f"/api/v1/incidents/{incident.pk}/updates"
    response = client.post(path, data=body, content_type="application/json", headers=token.header)
    assert response.status_code == 403
    assert not ApprovalRequest.objects.exists()


def test_foreign_pending_update_returns_404(api_client_for, ian, mallory, incident, rule) -> None:
    submit_update(incident, ian)
    pending_update = PendingUpdate.objects.get()
    foreign = api_client_for(mallory).post(f"/pending-updates/{pending_update.pk}/withdrawal")
    missing = api_client_for(mallory).post(f"/pending-updates/{incident.pk}/withdrawal")
    assert (foreign.status_code, foreign.content) == (missing.status_code, missing.content)
    assert foreign.status_code == 404


def test_author_withdraws_pending_update_in_ui(browser_for, ian, cleo, incident, rule) -> None:
    browser = browser_for(ian)
    form = {"audience": "public", "text": UPDATE_TEXT, "phase": "", "next_update_minutes": "15"}
    response = browser.post(f"/incidents/{incident.pk}/composer/", form)
    assert response.headers["Location"] == f"/incidents/{incident.pk}/updates/pending/"
    author_html = browser.get(response.headers["Location"]).content.decode()
    assert "Withdraw" in author_html
    pending_update = PendingUpdate.objects.get()
    approver_html = browser_for(cleo).get(response.headers["Location"]).content.decode()
    assert "Review request" in approver_html
    assert "Withdraw" not in approver_html
    withdrawal_response = browser_for(ian).post(
        f"/incidents/{incident.pk}/updates/pending/{pending_update.pk}/withdrawal/"
    )
    assert withdrawal_response.status_code == 302
    assert not approval.get_pending(incident).exists()


# --- database constraints --------------------------------------------------------------------------------------------

NOT_APPROVED_SQLSTATE = "RG009"  # the row does not match an approved request
IMMUTABLE_ROW_SQLSTATE = "RG011"


def get_sqlstate(exc_info: Any) -> str:
    return exc_info.value.__cause__.sqlstate


@pytest.mark.parametrize("change", [{"text": "Different text"}, {"audience": "stakeholder"}, {"phase": "resolved"}, {}])
def test_database_rejects_unapproved_update(incident, ian, rule, change) -> None:
    approval_request = submit_update(incident, ian)
    fields = {"audience": "public", "phase": "investigating", "text": UPDATE_TEXT, **change}
    with pytest.raises(DatabaseError) as exc_info, transaction.atomic():
        Update.objects.create(
            organisation=incident.organisation,
            incident=incident,
            author=ian,
            approval_request=approval_request,
            **fields,
        )
    assert get_sqlstate(exc_info) == NOT_APPROVED_SQLSTATE


def test_database_rejects_editing_approved_update(incident, ian, cleo, rule) -> None:
    cast_vote(submit_update(incident, ian), cleo)
    with pytest.raises(DatabaseError) as exc_info, transaction.atomic():
        Update.objects.update(text="Different text")
    assert get_sqlstate(exc_info) == NOT_APPROVED_SQLSTATE


def test_pending_update_is_immutable_and_must_match_its_request(incident, ian, rule) -> None:
    approval_request = submit_update(incident, ian)
    with pytest.raises(DatabaseError) as exc_info, transaction.atomic():
        PendingUpdate.objects.update(text="Different text")
    assert get_sqlstate(exc_info) == IMMUTABLE_ROW_SQLSTATE
    pending_update = PendingUpdate(
        organisation=incident.organisation,
        incident=incident,
        author=ian,
        audience="public",
        phase="investigating",
        text="Never submitted",
        approval_request=approval_request,
    )
    with pytest.raises(DatabaseError) as exc_info, transaction.atomic():
        pending_update.save(force_insert=True)
    assert get_sqlstate(exc_info) == NOT_APPROVED_SQLSTATE
    assert approval_request.expires_at - approval_request.requested_at > timedelta(minutes=5)


@pytest.fixture
def commander(incident) -> Person:
    """A commander who may not send updates."""
    person = PersonFactory(organisation=incident.organisation, roles=["governance-liaison"])
    take_command(incident, by=person)
    return person


@pytest.mark.parametrize("is_waived", [False, True])
def test_commander_needs_approval_from_someone_who_may_send_updates(incident, ian, commander, rule, is_waived) -> None:
    Rule.objects.filter(pk=rule.pk).update(required_approvers={}, active=is_waived)
    approve_configuration()
    approval_request = submit_update(incident, commander, "stakeholder")
    with pytest.raises(ForbiddenError):
        cast_vote(approval_request, PersonFactory(organisation=incident.organisation, roles=["on-call-engineer"]))
    assert not Update.objects.exists()
    assert approval_request in list_awaiting_vote(ian)
    cast_vote(approval_request, ian)
    assert Update.objects.get().author == commander


def test_commander_is_told_when_no_one_may_send_updates(incident, commander, browser_for) -> None:
    RoleAssignment.objects.exclude(person=commander).delete()
    form = {"audience": "stakeholder", "text": UPDATE_TEXT}
    response = browser_for(commander).post(f"/incidents/{incident.pk}/composer/", form)
    assert response.status_code == 409
    assert "no one who can is able to approve it" in response.content.decode()
    assert not Update.objects.exists()
    assert not ApprovalRequest.objects.exists()


def test_commander_cannot_choose_a_chat_channel(incident, commander) -> None:
    with pytest.raises(ForbiddenError):
        post_update(incident, by=commander, audience="internal", text=UPDATE_TEXT, channel="#customers")


def test_on_call_commander_posts_updates_subject_to_approval(incident, cleo, rule) -> None:
    engineer = PersonFactory(organisation=incident.organisation, roles=["on-call-engineer"])
    with pytest.raises(ForbiddenError):
        submit_update(incident, engineer, "stakeholder")
    take_command(incident, by=engineer)
    submit_update(incident, engineer, "stakeholder")
    assert not Update.objects.exists()
    assert isinstance(post_update(incident, by=engineer, audience="internal", text="Checking the logs"), Update)
    with pytest.raises(ForbiddenError):
        submit_update(incident, engineer, "public")
    take_command(incident, by=PersonFactory(organisation=incident.organisation, roles=["on-call-engineer"]))
    with pytest.raises(ForbiddenError):
        submit_update(incident, engineer, "stakeholder")
