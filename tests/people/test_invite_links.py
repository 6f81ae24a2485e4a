"""Invite links: the welcome page, and who may copy a link."""

from __future__ import annotations

from typing import Any
from urllib.parse import urlsplit

import pytest
from django.core import mail
from django.test import Client

from apps.accounts import lifecycle
from apps.accounts.dual_control import PendingChange
from apps.accounts.models import Person, Role
from apps.approvals.models import ApprovalRequest
from apps.approvals.requests.ballot import Ballot
from apps.approvals.requests.lifecycle import cast_vote
from apps.approvals.voters.involvement import format_involvement
from apps.core.exceptions import ApplicationError
from apps.people.roles import changes
from apps.people.users import invite_links
from apps.people.users.duplicate_accounts import mark_distinct
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from tests.accounts.factories import PASSWORD, PersonFactory
from tests.accounts.support.invite_links import copy_path, get_emailed_path, join
from tests.deployments.factories import ServiceFactory
from tests.support.clients import make_api_client, sign_in

EMAIL = "tor@example.com"


def invite(by: Person, role: str = "stakeholder", email: str = EMAIL) -> Person:
    return lifecycle.add_person(by.organisation, email=email, name="Tor Lund", roles=[role], by=by)


def approve(approval_request: ApprovalRequest, by: Person) -> None:
    cast_vote(approval_request, Ballot("approve", approval_request.content_hash), by=by)


def test_email_and_welcome_page_name_inviter_and_role(ada: Person) -> None:
    tor = invite(ada)
    path = get_emailed_path(tor)
    for text in (mail.outbox[0].body, Client().get(path).content.decode()):
        assert "Ada Admin" in text
        assert "Stakeholder" in text
    assert Client().post(path, {"password": "short"}).status_code == 400
    assert join(path).get("/profile/").status_code == 200
    assert Client().post(path, {"password": "another long password"}).status_code == 404
    assert Person.objects.filter(pk=tor.pk, active=True, user__is_email_unverified=False).exists()


def test_copied_link_works_once_and_is_audited(ada: Person) -> None:
    tor = invite(ada)
    path = urlsplit(sign_in(ada).post(f"/people/{tor.pk}/invite-link/").context["url"]).path
    join(path)
    assert Client().get(path).status_code == 404
    assert Event.objects.get(kind="invite_link.copied").actor_id == ada.pk
    assert Event.objects.get(kind="invite_link.used").details["copied_by"] == ada.name


def test_api_replay_omits_the_link(ada: Person) -> None:
    url, client = f"/api/v1/people/{invite(ada).pk}/invite-link", make_api_client(ada)
    first, replay = (
        client.post(url, content_type="application/json", headers={"Idempotency-Key": "k"}).json() for _ in range(2)
    )
    assert Client().get(urlsplit(first["url"]).path).status_code == 200
    assert replay["url"] is None


def test_revoked_expired_or_altered_link_is_rejected(ada: Person, settings: Any) -> None:
    tor = invite(ada)
    revoked_path = copy_path(tor, ada)
    lifecycle.deactivate_person(tor, by=ada)
    assert Client().get(revoked_path).status_code == 404
    lifecycle.reactivate_person(tor, by=ada)
    path = copy_path(tor, ada)
    statuses = [Client().get(candidate).status_code for candidate in (path, revoked_path, f"{path[:-1]}x/")]
    assert statuses == [200, 404, 404]
    settings.PASSWORD_RESET_TIMEOUT = -1
    assert Client().get(path).status_code == 404


def test_link_for_existing_account_has_no_secret(ada: Person, mallory: Person) -> None:
    assert copy_path(invite(mallory, email=ada.email), mallory) == "/invitations/"


def test_link_cannot_claim_account_invited_by_another_organisation(ada: Person, mallory: Person) -> None:
    tor = invite(mallory)
    path = copy_path(tor, mallory)
    invite(ada)
    assert Client().post(path, {"password": PASSWORD}).status_code == 404
    with pytest.raises(ApplicationError) as caught:
        invite_links.copy_link(tor, by=mallory)
    assert caught.value.code == "email_only"


def test_unverified_account_needs_emailed_link_to_join_elsewhere(ada: Person, mallory: Person) -> None:
    first_browser = join(copy_path(invite(mallory), mallory))
    tor = lifecycle.add_person(ada.organisation, email=EMAIL, by=SYSTEM)
    assert tor.is_invited
    assert first_browser.post(f"/invitations/{tor.pk}/acceptance/").status_code == 403
    path, form_data = get_emailed_path(tor), {"password": "another long password"}
    assert Client().post(path, form_data)["Location"].startswith("/accounts/login/")
    assert sign_in(ada).post(path, form_data).status_code == 403
    sign_in(tor).post(path, form_data)
    assert Person.objects.filter(pk=tor.pk, active=True, user__is_email_unverified=False).exists()
    assert first_browser.get("/profile/").status_code == 302


def test_link_for_approver_needs_second_approval(ada: Person) -> None:
    founder = PersonFactory(organisation=ada.organisation, name="Fay", roles=["founder"])
    tor = invite(ada, "founder")
    assert isinstance(invite_links.copy_link(tor, by=ada), PendingChange)  # the role is still pending
    approve(ApprovalRequest.objects.get(control_change__action="role.give"), founder)
    assert isinstance(invite_links.copy_link(tor, by=ada), PendingChange)
    approve(ApprovalRequest.objects.get(control_change__action=invite_links.COPY_ACTION), founder)
    join(copy_path(tor, ada))


def test_link_that_was_approved_before_the_role_says_why_it_needs_another_approval(ada: Person) -> None:
    founder = PersonFactory(organisation=ada.organisation, name="Fay", roles=["founder"])
    tor = invite(ada, "founder")
    first = invite_links.copy_link(tor, by=ada)
    for action in (invite_links.COPY_ACTION, "role.give"):
        approve(ApprovalRequest.objects.get(control_change__action=action), founder)
    second = invite_links.copy_link(tor, by=ada)
    assert isinstance(first, PendingChange)
    assert isinstance(second, PendingChange)
    assert second.title == f"{first.title}, whose permissions have changed since the link was approved"


def test_approvers_are_told_who_copied_the_link(ada: Person) -> None:
    tor = invite(ada, "founder")  # no one else can approve yet
    join(copy_path(tor, ada))
    mark_distinct(tor, ada, by=SYSTEM)
    kim = lifecycle.add_person(ada.organisation, email="kim@example.com", by=ada)
    copy_path(kim, ada)
    lifecycle.assign_role(kim, Role.objects.get(organisation=ada.organisation, slug="founder"), by=ada)
    assert "Ada Admin copied the invite link" in ApprovalRequest.objects.get().rule_reason
    approve(ApprovalRequest.objects.get(), Person.objects.get(pk=tor.pk))
    assert "an invite link that Ada Admin copied" in format_involvement(ApprovalRequest.objects.get())


@pytest.mark.parametrize("growth", ["role", "permission", "grant"])
def test_copied_link_stops_working_when_permissions_grow(ada, growth):
    role = changes.create_role(ada.organisation, name="Guest", by=ada)
    tor = invite(ada, role.slug)
    copied_path, emailed_path = copy_path(tor, ada), get_emailed_path(tor)
    if growth == "role":
        lifecycle.assign_role(tor, Role.objects.get(organisation=ada.organisation, slug="founder"), by=SYSTEM)
    elif growth == "permission":
        changes.change_role(role, name=role.name, duties="", permission_codes=["approve"], by=SYSTEM)
    else:
        changes.set_grant(role, ServiceFactory(organisation=ada.organisation), permission_codes=["approve"], by=SYSTEM)
    statuses = [Client().get(path).status_code for path in (copied_path, emailed_path, copy_path(tor, ada))]
    assert statuses == [404, 200, 200]


def test_approval_to_copy_does_not_cover_later_permissions(ada):
    founder = PersonFactory(organisation=ada.organisation, name="Fay", roles=["founder"])
    tor = invite(ada)
    roles = Role.objects.filter(organisation=ada.organisation)
    lifecycle.assign_role(tor, roles.get(slug="on-call-engineer"), by=SYSTEM)
    invite_links.copy_link(tor, by=ada)
    approve(ApprovalRequest.objects.get(), founder)
    copy_path(tor, ada)
    lifecycle.assign_role(tor, roles.get(slug="founder"), by=SYSTEM)
    assert isinstance(invite_links.copy_link(tor, by=ada), PendingChange)
