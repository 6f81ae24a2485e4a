"""Who belongs to an organisation has said yes to it, and works where they have chosen to."""

from __future__ import annotations

import re
from typing import Any

import pytest
from django.core import mail
from django.db import IntegrityError, transaction
from django.test import Client

from apps.accounts import lifecycle
from apps.accounts.models import Membership, Organisation, Person
from apps.accounts.people.invitations import password_link
from apps.accounts.permission_codes import APPROVE
from apps.accounts.permissions import may
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from tests.accounts.conftest import program, sign_in
from tests.accounts.factories import PASSWORD, OrganisationFactory, PersonFactory

pytestmark = pytest.mark.django_db


@pytest.fixture
def kim() -> Person:
    """Somebody who has an account already, in a team whose name comes late."""
    return PersonFactory(organisation=OrganisationFactory(slug="zebra", name="Zebra"), email="kim@example.com")


@pytest.fixture
def invited(ada: Person, kim: Person) -> Person:
    """Kim as whom the team of Ada has added; its name comes first."""
    form = {"email": kim.email, "name": "Kim", "roles": ["founder"]}
    assert sign_in(ada).post("/people/additions/", form).status_code == 302
    return Person.objects.select_related("organisation").get(email=kim.email, organisation=ada.organisation)


def place(client: Client) -> str:
    found = re.search(r'<span class="organisation">([^<]+)', client.get("/").content.decode())
    assert found
    return found[1]


def test_who_has_an_account_belongs_somewhere_else_only_once_they_accept(kim: Person, invited: Person) -> None:
    assert not invited.active
    assert not may(invited, APPROVE)
    assert "/invitations/" in mail.outbox[0].body
    browser = sign_in(kim)
    assert place(browser) == "Zebra"
    there = invited.organisation
    assert f"{there.name} invites you" in browser.get("/").content.decode()
    browser.post("/profile/organisation/", {"organisation": str(there.pk)})
    assert place(browser) == "Zebra"
    browser.post(f"/invitations/{invited.pk}/acceptance/")
    assert may(Person.objects.get(pk=invited.pk), APPROVE)
    assert place(browser) == "Zebra"
    browser.post("/profile/organisation/", {"organisation": str(there.pk)})
    assert place(browser) == there.name
    assert place(sign_in(kim)) == there.name
    assert Event.objects.get(kind="person.joined").organisation_id == there.pk


def test_a_declined_invitation_opens_nothing_until_somebody_asks_again(
    ada: Person, kim: Person, invited: Person
) -> None:
    browser = sign_in(kim)
    browser.post(f"/invitations/{invited.pk}/refusal/")
    assert browser.post(f"/invitations/{invited.pk}/acceptance/").status_code == 404
    sign_in(ada).post(f"/people/{invited.pk}/reactivation/")
    invited.refresh_from_db()
    assert (invited.active, invited.membership) == (False, Membership.INVITED)
    lifecycle.deactivate_person(invited, by=ada)
    assert browser.post(f"/invitations/{invited.pk}/acceptance/").status_code == 404


@pytest.mark.django_db(transaction=True)
def test_a_program_invites_somebody_again_by_mail(ada: Person, invited: Person) -> None:
    address = f"/api/v1/people/{invited.pk}"
    assert (
        program(ada).post(f"{address}/deactivation", content_type="application/json").json()["membership"] == "closed"
    )
    mail.outbox.clear()
    assert (
        program(ada).post(f"{address}/reactivation", content_type="application/json").json()["membership"] == "invited"
    )
    assert [sent.to for sent in mail.outbox] == [[invited.email]]


def test_nobody_answers_for_somebody_else(rae: Person, invited: Person) -> None:
    assert sign_in(rae).post(f"/invitations/{invited.pk}/acceptance/").status_code == 404
    invited.refresh_from_db()
    assert invited.invited


def test_who_invites_learns_nothing_of_the_account_and_cannot_change_it(ada: Person, invited: Person) -> None:
    browser = sign_in(ada)
    page = browser.get(f"/people/{invited.pk}/").content.decode()
    assert "Second factor" not in page
    assert "<dt>Password" not in page
    assert b"has not accepted" in browser.post(f"/people/{invited.pk}/factors/removal/").content


def test_who_is_nowhere_yet_sees_only_who_invites_them(kim: Person, invited: Person) -> None:
    Person.objects.filter(pk=kim.pk).update(active=False)
    browser = Client()
    browser.post("/accounts/login/", {"login": kim.email, "password": PASSWORD})
    for path in ("/", "/people/", "/profile/"):
        assert browser.get(path)["Location"] == "/invitations/"
    assert b"invites you" in browser.get("/invitations/").content
    browser.post(f"/invitations/{invited.pk}/acceptance/")
    assert place(browser) == invited.organisation.name


def test_a_new_account_that_two_invite_is_asked_for_both(team: Organisation, ada: Person, mallory: Person) -> None:
    for admin in (ada, PersonFactory(organisation=mallory.organisation, roles=["admin"])):
        lifecycle.add_person(admin.organisation, email="new@example.com", by=admin)
    new = Person.objects.filter(email="new@example.com")
    user = new[0].user
    assert user
    path = re.search(r"(/accounts/\S+)", password_link(new[0]))
    assert path
    browser = Client()
    form = browser.get(path[1], follow=True).redirect_chain[-1][0]
    browser.post(form, {"password1": PASSWORD, "password2": PASSWORD})
    assert new.filter(membership=Membership.INVITED).count() == 2


def test_postgres_lets_nobody_in_unasked(invited: Person) -> None:
    with pytest.raises(IntegrityError, match="nobody_belongs_somewhere_unasked"), transaction.atomic():
        Person.objects.filter(pk=invited.pk).update(active=True)


def test_the_command_line_asks_nobody(team: Organisation, kim: Person) -> None:
    assert lifecycle.add_person(team, email=kim.email, by=SYSTEM).active


# Tabs ---------------------------------------------------------------------------------------------------------------
@pytest.fixture
def both(ada: Person) -> Any:
    """Ada administers two organisations; returns the other one."""
    other = OrganisationFactory(slug="other", name="Other")
    lifecycle.add_person(other, email=ada.email, roles=["admin"], by=SYSTEM)
    return other


def fields(page: bytes) -> dict[str, str]:
    """Return the hidden fields with which each form of a page begins."""
    return dict(re.findall(r'<input type="hidden" name="(\w+)" value="([^"]*)">', page.decode()))


def test_a_form_is_taken_by_the_organisation_in_which_it_was_opened(ada: Person, both: Organisation) -> None:
    browser = sign_in(ada)
    older = fields(browser.get("/people/new/").content)
    browser.post("/profile/organisation/", {"organisation": str(both.pk)})
    assert place(browser) == "Other"
    answer = browser.post("/people/additions/", {**older, "email": "x@example.com", "name": "X"}, follow=True)
    assert Person.objects.get(email="x@example.com").organisation_id == ada.organisation_id
    assert f"You are in {ada.organisation.name} again" in answer.content.decode()


def test_a_form_without_an_organisation_is_refused_where_there_are_several(ada: Person, both: Organisation) -> None:
    browser = sign_in(ada)
    answer = browser.post("/people/additions/", {"email": "x@example.com", "name": "X"})
    assert answer.status_code == 409
    assert "which of your organisations" in answer.content.decode()
    assert not Person.objects.filter(email="x@example.com").exists()


def test_a_form_of_an_organisation_that_one_has_left_is_refused(ada: Person, both: Organisation) -> None:
    browser = sign_in(ada)
    browser.post("/profile/organisation/", {"organisation": str(both.pk)})
    older = fields(browser.get("/people/new/").content)
    Person.objects.filter(user=ada.user, organisation=both).update(active=False)
    answer = browser.post("/people/additions/", {**older, "email": "x@example.com", "name": "X"})
    assert answer.status_code == 409
    assert not Person.objects.filter(email="x@example.com").exists()


def test_a_live_page_goes_on_in_the_organisation_in_which_it_was_opened(ada: Person, both: Organisation) -> None:
    browser = sign_in(ada)
    browser.post("/profile/organisation/", {"organisation": str(both.pk)})
    page = f"/people/{ada.pk}/"
    assert browser.get(page).status_code == 404
    assert browser.get(page, headers={"X-Organisation": str(ada.organisation_id)}).status_code == 200
    assert place(browser) == "Other"
    assert browser.get("/people/", headers={"X-Organisation": str(ada.pk)}).status_code == 404
