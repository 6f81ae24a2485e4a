"""Invitations, membership and switching between organisations."""

from __future__ import annotations

import re
from typing import Any

import pytest
from django.core import mail
from django.db import IntegrityError, transaction
from django.test import Client

from apps.accounts import lifecycle
from apps.accounts.models import Membership, Organisation, Person
from apps.accounts.permission_codes import APPROVE
from apps.accounts.permissions import may
from apps.people.users.invitations import build_password_link
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from tests.accounts.factories import PASSWORD, OrganisationFactory, PersonFactory
from tests.support.clients import make_api_client, sign_in

pytestmark = pytest.mark.django_db


@pytest.fixture
def kim() -> Person:
    """A person with an existing account, in an organisation that sorts last."""
    return PersonFactory(organisation=OrganisationFactory(slug="zebra", name="Zebra"), email="kim@example.com")


@pytest.fixture
def invited(ada: Person, kim: Person) -> Person:
    """Kim's pending membership in Ada's organisation, which sorts first."""
    form = {"email": kim.email, "name": "Kim", "roles": ["founder"]}
    assert sign_in(ada).post("/people/additions/", form).status_code == 302
    return Person.objects.select_related("organisation").get(email=kim.email, organisation=ada.organisation)


def get_active_org_name(client: Client) -> str:
    return client.get("/").context["organisation"].name


def test_existing_user_joins_only_after_accepting(kim: Person, invited: Person) -> None:
    assert not invited.active
    assert not may(invited, APPROVE)
    assert "/invitations/" in mail.outbox[0].body
    browser = sign_in(kim)
    assert get_active_org_name(browser) == "Zebra"
    inviting_org = invited.organisation
    assert f"Invitation to join {inviting_org.name}" in browser.get("/").text
    assert f"Invitation to {inviting_org.name}" in browser.get("/invitations/").text
    # Kim cannot switch to the organisation before accepting.
    browser.post("/profile/organisation/", {"organisation": str(inviting_org.pk)})
    assert get_active_org_name(browser) == "Zebra"
    # Accepting grants the role but does not switch organisations.
    browser.post(f"/invitations/{invited.pk}/acceptance/")
    assert may(Person.objects.get(pk=invited.pk), APPROVE)
    assert get_active_org_name(browser) == "Zebra"
    # Now she can switch, and the next sign-in remembers her choice.
    browser.post("/profile/organisation/", {"organisation": str(inviting_org.pk)})
    assert get_active_org_name(browser) == inviting_org.name
    assert get_active_org_name(sign_in(kim)) == inviting_org.name
    assert Event.objects.get(kind="person.joined").organisation_id == inviting_org.pk


def test_declined_invitation_cannot_be_accepted_until_reinvited(ada: Person, kim: Person, invited: Person) -> None:
    browser = sign_in(kim)
    # Kim declines.
    browser.post(f"/invitations/{invited.pk}/refusal/")
    assert browser.post(f"/invitations/{invited.pk}/acceptance/").status_code == 404
    # Ada invites her again, then revokes the invitation.
    sign_in(ada).post(f"/people/{invited.pk}/reactivation/")
    invited.refresh_from_db()
    assert (invited.active, invited.membership) == (False, Membership.INVITED)
    lifecycle.deactivate_person(invited, by=ada)
    assert browser.post(f"/invitations/{invited.pk}/acceptance/").status_code == 404


@pytest.mark.django_db(transaction=True)
def test_api_reactivation_sends_new_invitation(ada: Person, invited: Person) -> None:
    url = f"/api/v1/people/{invited.pk}"
    assert (
        make_api_client(ada).post(f"{url}/deactivation", content_type="application/json").json()["membership"]
        == "closed"
    )
    mail.outbox.clear()
    assert (
        make_api_client(ada).post(f"{url}/reactivation", content_type="application/json").json()["membership"]
        == "invited"
    )
    assert [email.to for email in mail.outbox] == [[invited.email]]


def test_cannot_accept_another_users_invitation(rae: Person, invited: Person) -> None:
    assert sign_in(rae).post(f"/invitations/{invited.pk}/acceptance/").status_code == 404
    invited.refresh_from_db()
    assert invited.is_invited


def test_inviter_cannot_view_or_change_invitee_account(ada: Person, invited: Person) -> None:
    browser = sign_in(ada)
    page = browser.get(f"/people/{invited.pk}/").content.decode()
    assert "2FA methods" not in page
    assert "<dt>Password" not in page
    assert b"has not accepted" in browser.post(f"/people/{invited.pk}/factors/removal/").content


def test_user_without_membership_sees_only_invitations(kim: Person, invited: Person) -> None:
    Person.objects.filter(pk=kim.pk).update(active=False)
    browser = Client()
    browser.post("/accounts/login/", {"login": kim.email, "password": PASSWORD})
    for path in ("/", "/people/", "/profile/"):
        assert browser.get(path)["Location"] == "/invitations/"
    assert b"You have been invited as" in browser.get("/invitations/").content
    browser.post(f"/invitations/{invited.pk}/acceptance/")
    assert get_active_org_name(browser) == invited.organisation.name


def test_new_account_invited_twice_must_accept_both(team: Organisation, ada: Person, mallory: Person) -> None:
    """An invite link accepts only the invitation that it was sent for."""
    for admin in (ada, PersonFactory(organisation=mallory.organisation, roles=["admin"])):
        lifecycle.add_person(admin.organisation, email="new@example.com", by=admin)
    memberships = Person.objects.filter(email="new@example.com")
    user = memberships[0].user
    assert user
    path = re.search(r"(/accounts/\S+)", build_password_link(memberships[0]))
    assert path
    Client().post(path[1], {"password": PASSWORD})
    assert memberships.filter(membership=Membership.INVITED).count() == 1


def test_constraint_prevents_activating_invited_person(invited: Person) -> None:
    with pytest.raises(IntegrityError, match="active_person_accepted_invitation"), transaction.atomic():
        Person.objects.filter(pk=invited.pk).update(active=True)


def test_system_actor_adds_person_without_invitation(team: Organisation, kim: Person) -> None:
    assert lifecycle.add_person(team, email=kim.email, by=SYSTEM).active


# Multiple browser tabs
@pytest.fixture
def second_org(ada: Person) -> Any:
    """Ada administers two organisations; returns the other one."""
    other = OrganisationFactory(slug="other", name="Other")
    lifecycle.add_person(other, email=ada.email, roles=["admin"], by=SYSTEM)
    return other


def parse_hidden_fields(page: bytes) -> dict[str, str]:
    """Return the hidden fields with which each form of a page begins."""
    return dict(re.findall(r'<input type="hidden" name="(\w+)" value="([^"]*)">', page.decode()))


def test_form_submits_to_organisation_it_was_opened_in(ada: Person, second_org: Organisation) -> None:
    browser = sign_in(ada)
    hidden_fields = parse_hidden_fields(browser.get("/people/new/").content)
    browser.post("/profile/organisation/", {"organisation": str(second_org.pk)})
    assert get_active_org_name(browser) == "Other"
    response = browser.post("/people/additions/", {**hidden_fields, "email": "x@example.com", "name": "X"}, follow=True)
    assert Person.objects.get(email="x@example.com").organisation_id == ada.organisation_id
    assert f"Switched to {ada.organisation.name}, the organisation this form belongs to" in response.content.decode()


def test_form_without_organisation_is_rejected_for_multi_org_user(ada: Person, second_org: Organisation) -> None:
    browser = sign_in(ada)
    response = browser.post("/people/additions/", {"email": "x@example.com", "name": "X"})
    assert response.status_code == 409
    assert "Could not determine which organisation" in response.content.decode()
    assert not Person.objects.filter(email="x@example.com").exists()


def test_form_of_former_organisation_is_rejected(ada: Person, second_org: Organisation) -> None:
    browser = sign_in(ada)
    browser.post("/profile/organisation/", {"organisation": str(second_org.pk)})
    hidden_fields = parse_hidden_fields(browser.get("/people/new/").content)
    Person.objects.filter(user=ada.user, organisation=second_org).update(active=False)
    response = browser.post("/people/additions/", {**hidden_fields, "email": "x@example.com", "name": "X"})
    assert response.status_code == 409
    assert not Person.objects.filter(email="x@example.com").exists()


def test_organisation_header_overrides_session_for_one_request(ada: Person, second_org: Organisation) -> None:
    browser = sign_in(ada)
    browser.post("/profile/organisation/", {"organisation": str(second_org.pk)})
    page = f"/people/{ada.pk}/"
    assert browser.get(page).status_code == 404
    assert browser.get(page, headers={"X-Organisation": str(ada.organisation_id)}).status_code == 200
    assert get_active_org_name(browser) == "Other"
    # An ID that is not one of the user's organisations returns 404.
    assert browser.get("/people/", headers={"X-Organisation": str(ada.pk)}).status_code == 404
