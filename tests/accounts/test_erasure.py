"""Who may erase a person, what stands in their place, and whose words are left alone."""

from __future__ import annotations

from typing import Any

import pytest
from django.core.management import CommandError, call_command

from apps.accounts import lifecycle
from apps.accounts.models import Organisation, Person, User
from apps.accounts.people import erasure
from apps.timeline.audit_log import SYSTEM, record
from apps.timeline.exceptions import Forbidden, Refused
from apps.timeline.models import Event
from tests.accounts.conftest import program, sign_in
from tests.accounts.factories import PersonFactory
from tests.timeline.forging import noted


def noting(by: Person, what: str) -> Event:
    """Let somebody write a sentence into the record."""
    return record(noted(), by.organisation, by=by, what=what)


def test_an_administrator_erases_on_the_page_after_typing_the_address(ada: Person, sam: Person) -> None:
    browser, page = sign_in(ada), f"/people/{sam.pk}/"
    assert "This cannot be undone" in browser.get(page).content.decode()
    refused = browser.post(f"{page}erasure/", {"confirm": "ada@harbour.example"})
    assert refused.status_code == 422
    assert "Type sam@harbour.example" in refused.content.decode()
    done = browser.post(f"{page}erasure/", {"confirm": " Sam@harbour.example "}, follow=True).content.decode()
    assert f"Erased person {str(sam.pk)[-6:]}" in done
    assert "What they did stays, without their name" in done
    assert "Sam" not in done + browser.get("/people/").content.decode()
    assert not User.objects.filter(email="sam@harbour.example").exists()


def test_programs_erase_and_read_that_it_was_done(ada: Person, sam: Person) -> None:
    client = program(ada)
    answer = client.post(f"/api/v1/people/{sam.pk}/erasure", headers={"Idempotency-Key": "1"})
    assert answer.status_code == 201, answer.content
    said = answer.json()
    assert (said["erased"], said["active"], said["roles"]) == (True, False, [])
    again = client.post(f"/api/v1/people/{sam.pk}/erasure")
    assert (again.status_code, "erased already" in again.json()["detail"]) == (409, True)
    back = client.post(f"/api/v1/people/{sam.pk}/reactivation")
    assert (back.status_code, "never comes back" in back.json()["detail"]) == (409, True)


def test_the_command_asks_first_and_keeps_the_last_administrator(
    ada: Person, sam: Person, monkeypatch: pytest.MonkeyPatch, capsys: Any
) -> None:
    monkeypatch.setattr("builtins.input", lambda question: "no")
    with pytest.raises(CommandError, match="Nothing was changed"):
        call_command("person", "erase", sam.email, "--organisation=harbour")
    with pytest.raises(CommandError, match="last administrator"):
        call_command("person", "erase", ada.email, "--organisation=harbour", "--yes")
    call_command("person", "erase", sam.email, "--organisation=harbour", "--yes")
    assert "stands where their name was" in capsys.readouterr().out


def test_only_another_administrator_erases(ada: Person, rae: Person, sam: Person) -> None:
    with pytest.raises(Forbidden):
        erasure.erase(sam, by=rae)
    with pytest.raises(Refused, match="Nobody erases themselves"):
        erasure.erase(ada, by=ada)


def test_two_erased_people_are_told_apart(team: Organisation, ada: Person, rae: Person, sam: Person) -> None:
    names = {erasure.erase(person, by=ada).name for person in (rae, sam)}
    assert len(names) == 2


def test_a_namesake_keeps_their_name_and_what_others_wrote_of_either(team: Organisation, ada: Person) -> None:
    one, other = (PersonFactory(organisation=team, name="Kim Lee", email=f"kim{n}@harbour.example") for n in (1, 2))
    events = [noting(one, "mine"), noting(other, "mine as well"), noting(ada, "thanks, Kim Lee")]
    name = erasure.erase(one, by=ada).name
    texts = [Event.objects.get(pk=event.pk).text for event in events]
    assert texts == [f"{name} noted mine", "Kim Lee noted mine as well", "Ada Admin noted thanks, Kim Lee"]


@pytest.mark.parametrize(
    ("name", "said", "left"),
    [
        ("Ida Noddack", "ask ida  noddack’s friend Ida Noddacker", "ask {}’s friend Ida Noddacker"),
        ("Ida", "Ida said that Idaho is no idea, ida", "{} said that Idaho is no idea, ida"),
        ("Zoë (Z.) \\O'Neil*", "thanks, Zoë (Z.) \\O'Neil*!", "thanks, {}!"),
        ("李小龙", "谢谢 李小龙", "谢谢 {}"),
        ("founder", "the founder agrees", "the founder agrees"),
        ("deploy", "Try to deploy again", "Try to deploy again"),
    ],
)
def test_a_name_is_found_in_what_others_wrote(ada: Person, name: str, said: str, left: str) -> None:
    person = PersonFactory(organisation=ada.organisation, name=name, email="x+y@harbour.example")
    event = noting(ada, f"{said} X+Y@harbour.example not ax+y@harbour.example")
    erased = erasure.erase(person, by=SYSTEM)
    event.refresh_from_db()
    expected = f"{left.format(erased.name)} {erased.email} not ax+y@harbour.example"
    assert event.details == {"what": expected}


def test_an_invitation_that_nobody_answered_is_erased_too(ada: Person) -> None:
    invited = lifecycle.add_person(ada.organisation, email="new@harbour.example", name="New Comer", by=ada)
    assert erasure.erase(invited, by=ada).email.endswith("@erased.invalid")
    assert not User.objects.filter(email="new@harbour.example").exists()


def test_whoever_belongs_elsewhere_too_keeps_their_account_there(ada: Person, sam: Person, mallory: Person) -> None:
    there = lifecycle.add_person(mallory.organisation, email=sam.email, name="Sam There", by=mallory)
    erasure.erase(sam, by=ada)
    there.refresh_from_db()
    assert (there.name, there.email, there.user) == ("Sam There", "sam@harbour.example", sam.user)
    assert there.invited
