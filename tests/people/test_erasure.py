"""Erasing a person: permissions, placeholder names and redaction of free text."""

from __future__ import annotations

from typing import Any

import pytest
from django.core.management import CommandError, call_command

from apps.accounts import lifecycle
from apps.accounts.models import Organisation, Person, User
from apps.core.exceptions import ApplicationError, ForbiddenError
from apps.people.users import erasure
from apps.timeline.audit_log import SYSTEM, record_event
from apps.timeline.models import Event
from tests.accounts.factories import PersonFactory
from tests.support.clients import make_api_client, sign_in
from tests.timeline.forging import get_noted_kind


def record_note(by: Person, text: str) -> Event:
    """Record a free-text audit event."""
    return record_event(get_noted_kind(), by.organisation, by=by, what=text)


def test_admin_erases_person_after_confirming_email(ada: Person, sam: Person) -> None:
    browser, page = sign_in(ada), f"/people/{sam.pk}/"
    assert "This cannot be undone" in browser.get(page).content.decode()
    rejected_response = browser.post(f"{page}erasure/", {"confirm": "ada@harbour.example"})
    assert rejected_response.status_code == 422
    assert "Type sam@harbour.example" in rejected_response.content.decode()
    html = browser.post(f"{page}erasure/", {"confirm": " Sam@harbour.example "}, follow=True).content.decode()
    assert f"Erased user {str(sam.pk)[-6:]}" in html
    assert "activity is retained without their name" in html
    assert "Sam" not in html + browser.get("/people/").content.decode()
    assert not User.objects.filter(email="sam@harbour.example").exists()


def test_api_erasure_is_irreversible(ada: Person, sam: Person) -> None:
    client = make_api_client(ada)
    response = client.post(f"/api/v1/people/{sam.pk}/erasure", headers={"Idempotency-Key": "1"})
    assert response.status_code == 201, response.content
    body = response.json()
    assert (body["erased"], body["active"], body["roles"]) == (True, False, [])
    repeat_response = client.post(f"/api/v1/people/{sam.pk}/erasure")
    assert repeat_response.status_code == 409
    assert repeat_response.json()["state"] == "erased"
    reactivation_response = client.post(f"/api/v1/people/{sam.pk}/reactivation")
    assert reactivation_response.status_code == 409
    assert reactivation_response.json()["state"] == "erased"


@pytest.mark.parametrize(
    ("method", "path", "body"),
    [("put", "contact", {"phone": "+61400000000"}), ("post", "roles", {"role": "stakeholder"})],
)
def test_erased_person_cannot_be_changed(
    ada: Person, sam: Person, method: str, path: str, body: dict[str, str]
) -> None:
    erasure.erase(sam, by=ada)
    send = getattr(make_api_client(ada), method)
    response = send(f"/api/v1/people/{sam.pk}/{path}", body, content_type="application/json")
    assert (response.status_code, response.json()["state"]) == (409, "erased")
    sam.refresh_from_db()
    assert (sam.phone, sam.roles.count()) == ("", 0)


def test_approved_reactivation_of_erased_person_is_rejected(ada: Person, sam: Person) -> None:
    erasure.erase(sam, by=ada)
    with pytest.raises(ApplicationError, match="has been erased"):
        lifecycle.apply_approved_reactivation(ada, {"person": str(sam.pk)})


def test_command_requires_confirmation_and_protects_last_admin(
    ada: Person, sam: Person, monkeypatch: pytest.MonkeyPatch, capsys: Any
) -> None:
    monkeypatch.setattr("builtins.input", lambda prompt_text: "no")
    with pytest.raises(CommandError, match="Nothing was changed"):
        call_command("person", "erase", sam.email, "--organisation=harbour")
    with pytest.raises(CommandError, match="only administrator"):
        call_command("person", "erase", ada.email, "--organisation=harbour", "--yes")
    call_command("person", "erase", sam.email, "--organisation=harbour", "--yes")
    assert "User erased. They now appear as" in capsys.readouterr().out


def test_erasure_requires_another_administrator(ada: Person, rae: Person, sam: Person) -> None:
    with pytest.raises(ForbiddenError):
        erasure.erase(sam, by=rae)
    with pytest.raises(ApplicationError, match="You cannot erase your own account"):
        erasure.erase(ada, by=ada)


def test_erased_people_get_distinct_placeholders(team: Organisation, ada: Person, rae: Person, sam: Person) -> None:
    names = {erasure.erase(person, by=ada).name for person in (rae, sam)}
    assert len(names) == 2


def test_erasure_keeps_name_shared_with_another_person(team: Organisation, ada: Person) -> None:
    """A shared name is redacted only where the erased person is known to be meant: as the actor of an event."""
    person, namesake = (
        PersonFactory(organisation=team, name="Kim Lee", email=f"kim{n}@harbour.example") for n in (1, 2)
    )
    events = [record_note(person, "mine"), record_note(namesake, "mine as well"), record_note(ada, "thanks, Kim Lee")]
    name = erasure.erase(person, by=ada).name
    texts = [Event.objects.get(pk=event.pk).text for event in events]
    assert texts == [f"{name} noted mine", "Kim Lee noted mine as well", "Ada Admin noted thanks, Kim Lee"]


@pytest.mark.parametrize(
    ("name", "text", "expected_template"),
    [
        ("Ida Noddack", "ask ida  noddack’s friend Ida Noddacker", "ask {}’s friend Ida Noddacker"),
        ("Ida", "Ida said that Idaho is no idea, ida", "{} said that Idaho is no idea, ida"),
        ("Zoë (Z.) \\O'Neil*", "thanks, Zoë (Z.) \\O'Neil*!", "thanks, {}!"),
        ("李小龙", "谢谢 李小龙", "谢谢 {}"),
        ("founder", "the founder agrees", "the founder agrees"),
        ("deploy", "Try to deploy again", "Try to deploy again"),
    ],
)
def test_name_is_redacted_from_free_text(ada: Person, name: str, text: str, expected_template: str) -> None:
    # The email address is redacted in any letter case, but not as part of a longer address.
    person = PersonFactory(organisation=ada.organisation, name=name, email="x+y@harbour.example")
    event = record_note(ada, f"{text} X+Y@harbour.example not ax+y@harbour.example")
    erased = erasure.erase(person, by=SYSTEM)
    event.refresh_from_db()
    expected = f"{expected_template.format(erased.name)} {erased.email} not ax+y@harbour.example"
    assert event.details == {"what": expected}


def test_person_with_pending_invitation_can_be_erased(ada: Person) -> None:
    invited = lifecycle.add_person(ada.organisation, email="new@harbour.example", name="New Comer", by=ada)
    assert erasure.erase(invited, by=ada).email.endswith("@erased.invalid")
    assert not User.objects.filter(email="new@harbour.example").exists()


def test_erasure_keeps_membership_in_other_organisation(ada: Person, sam: Person, mallory: Person) -> None:
    other_membership = lifecycle.add_person(mallory.organisation, email=sam.email, name="Sam There", by=mallory)
    erasure.erase(sam, by=ada)
    other_membership.refresh_from_db()
    assert (other_membership.name, other_membership.email, other_membership.user) == (
        "Sam There",
        "sam@harbour.example",
        sam.user,
    )
    assert other_membership.is_invited
