"""Who has which access, and that somebody confirms it each quarter."""

from __future__ import annotations

import csv
import json
from datetime import datetime
from typing import Any
from zoneinfo import ZoneInfo

import pytest
import time_machine
from django.test import Client

from apps.accounts import lifecycle
from apps.accounts.access_review import confirmation, listing
from apps.accounts.models import AccessReview, Organisation, Person, Role
from apps.accounts.roles import changes
from apps.timeline.exceptions import Refused
from apps.timeline.models import Event
from tests.accounts.conftest import program, sign_in
from tests.accounts.factories import OrganisationFactory, PersonFactory, TokenFactory
from tests.accounts.test_second_factors import set_up_app

REVIEW, PAGE = "/api/v1/access-review", "/people/access/"
MAY, AUGUST, NOVEMBER = (datetime(2027, month, 3, tzinfo=ZoneInfo("UTC")) for month in (5, 8, 11))


def test_the_list_says_who_gets_in_by_what(ada: Person, rae: Person) -> None:
    browser = sign_in(ada)
    set_up_app(browser)
    TokenFactory(person=rae, name="pipeline", scopes=["read"])
    found = {one.person.name: one for one in listing.everybody(ada.organisation)}
    assert found["Ada Admin"].factors == ("authenticator app",)
    assert found["Ada Admin"].last_sign_in is not None
    assert found["Ada Admin"].remarks == []
    assert found["Rae Reliability"].remarks == ["Decides without a second factor"]
    page = browser.get(PAGE).content.decode()
    assert "pipeline" in page
    assert "Decides without a second factor" in page


def test_the_list_costs_the_same_for_many_people(ada: Person, django_assert_max_num_queries: Any) -> None:
    for _ in range(5):
        PersonFactory(organisation=ada.organisation, roles=["founder"])
    with django_assert_max_num_queries(8):
        assert len(listing.everybody(ada.organisation)) == 6


def test_the_file_has_a_line_for_everybody_and_the_record_says_who_took_it(ada: Person, rae: Person) -> None:
    answer = sign_in(ada).get(f"{PAGE}?format=csv")
    rows = list(csv.DictReader(answer.content.decode().splitlines()))
    assert [row["email"] for row in rows] == [ada.email, rae.email]
    assert "administer" in rows[0]["rights"]
    assert Event.objects.get(kind="file.taken").text.startswith("Ada Admin took the file access-harbour-")


def test_an_administrator_confirms_what_they_have_seen(ada: Person, rae: Person) -> None:
    browser = sign_in(ada)
    seal = listing.seal_of(listing.everybody(ada.organisation))
    TokenFactory(person=rae)
    assert browser.post(f"{PAGE}confirmations/", {"seen": seal}).status_code == 409
    assert not AccessReview.objects.exists()
    seal = listing.seal_of(listing.everybody(ada.organisation))
    assert browser.post(f"{PAGE}confirmations/", {"seen": seal}).status_code == 302
    review = AccessReview.objects.get()
    assert [one["email"] for one in review.people] == [ada.email, rae.email]
    assert Event.objects.get(kind="access.reviewed").actor == ada
    lifecycle.take_role(rae, Role.objects.get(organisation=ada.organisation, slug="reliability-partner"), by=ada)
    assert "took the role Reliability Partner from Rae Reliability" in browser.get(PAGE).content.decode()


def test_a_program_confirms_as_its_administrator_only(ada: Person, rae: Person) -> None:
    client, clerk = program(ada), program(rae)
    seal = client.get(REVIEW).json()["seal"]

    def confirm(by: Client) -> int:
        path = f"{REVIEW}/confirmations"
        return by.post(path, json.dumps({"seal": seal}), content_type="application/json").status_code

    assert clerk.get(REVIEW).status_code == 403
    assert [confirm(clerk), confirm(client)] == [403, 201]
    kept = client.get(f"{REVIEW}/confirmations").json()["items"]
    assert [(one["confirmed_by"], len(one["people"])) for one in kept] == [("Ada Admin", 2)]


def test_it_is_overdue_when_a_whole_quarter_went_by(db: None) -> None:
    with time_machine.travel(MAY):
        team: Organisation = OrganisationFactory(slug="quay")
        admin = PersonFactory(organisation=team, roles=["admin"])
        assert confirmation.standing(team).overdue == ""
    with time_machine.travel(AUGUST):
        assert confirmation.standing(team).overdue == "2027-Q2"
        assert "The access review is overdue." in sign_in(admin).get("/people/").content.decode()
        confirmation.confirm(team, seen=listing.seal_of(listing.everybody(team)), by=admin)
        assert confirmation.standing(team).confirmed
        assert "The access review is overdue." not in sign_in(admin).get("/people/").content.decode()
    with time_machine.travel(NOVEMBER):
        assert (confirmation.standing(team).overdue, confirmation.standing(team).confirmed) == ("", False)


def test_other_rights_change_the_seal(ada: Person, rae: Person) -> None:
    before = listing.seal_of(listing.everybody(ada.organisation))
    role = Role.objects.get(organisation=ada.organisation, slug="reliability-partner")
    changes.change_role(role, name=role.name, duties="", rights=["see"], by=ada)
    assert listing.seal_of(listing.everybody(ada.organisation)) != before
    with pytest.raises(Refused, match="Nothing was confirmed"):
        confirmation.confirm(ada.organisation, seen=before, by=ada)


def test_a_long_list_is_read_page_by_page_and_confirmed_whole(ada: Person) -> None:
    for number in range(21):
        PersonFactory(organisation=ada.organisation, name=f"Reader {number:02d}", roles=["stakeholder"])
    browser, program = sign_in(ada), Client(headers=TokenFactory(person=ada).header)
    first = browser.get(PAGE)
    assert "Reader 18" in first.text
    assert "Reader 19" not in first.text
    assert "all 22 people, on every page, need" in first.text
    assert "Reader 20" in browser.get(PAGE, {"page": 2}).text
    assert "1 of 22 people" in browser.get(PAGE, {"find": "without a second factor"}).text

    some = program.get(REVIEW, {"limit": 20}).json()
    rest = program.get(REVIEW, {"after": some["next"]}).json()
    assert ([one["name"] for one in rest["people"]], rest["next"]) == (["Reader 19", "Reader 20"], None)
    assert some["seal"] == rest["seal"] == first.context["seal"]
    assert len(confirmation.confirm(ada.organisation, seen=rest["seal"], by=ada).people) == 22
