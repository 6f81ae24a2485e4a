"""The access review: who has which access, and its quarterly confirmation."""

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
from apps.accounts.models import AccessReview, Organisation, Person, Role
from apps.core.exceptions import ApplicationError
from apps.people.access_review import confirmation, listing
from apps.people.roles import changes
from apps.timeline.models import Event
from tests.accounts.factories import OrganisationFactory, PersonFactory, TokenFactory
from tests.accounts.support.second_factors import enrol_totp
from tests.support.clients import make_api_client, sign_in

REVIEW_API_URL, REVIEW_PAGE_URL = "/api/v1/access-review", "/people/access/"
MAY, AUGUST, NOVEMBER = (datetime(2027, month, 3, tzinfo=ZoneInfo("UTC")) for month in (5, 8, 11))


def test_review_lists_sign_in_methods_and_tokens(ada: Person, rae: Person) -> None:
    browser = sign_in(ada)
    enrol_totp(browser)
    TokenFactory(person=rae, name="pipeline", scopes=["read"])
    entries_by_name = {entry.person.name: entry for entry in listing.list_access_entries(ada.organisation)}
    assert entries_by_name["Ada Admin"].factors == ("authenticator app",)
    assert entries_by_name["Ada Admin"].last_sign_in is not None
    assert entries_by_name["Ada Admin"].remarks == []
    assert entries_by_name["Rae Reliability"].remarks == ["Privileged access without 2FA"]
    page = browser.get(REVIEW_PAGE_URL).content.decode()
    assert "pipeline" in page
    assert "Privileged access without 2FA" in page


def test_review_query_count_does_not_grow_with_people(ada: Person, django_assert_max_num_queries: Any) -> None:
    for _ in range(5):
        PersonFactory(organisation=ada.organisation, roles=["founder"])
    with django_assert_max_num_queries(8):
        assert len(listing.list_access_entries(ada.organisation)) == 6


def test_csv_export_lists_everyone_and_is_audited(ada: Person, rae: Person) -> None:
    response = sign_in(ada).get(f"{REVIEW_PAGE_URL}?format=csv")
    rows = list(csv.DictReader(response.content.decode().splitlines()))
    assert [row["email"] for row in rows] == [ada.email, rae.email]
    assert "administer" in rows[0]["rights"]
    assert Event.objects.get(kind="file.taken").text.startswith("Ada Admin downloaded access-harbour-")


def test_administrator_can_confirm_only_the_list_they_saw(ada: Person, rae: Person) -> None:
    browser = sign_in(ada)
    digest = listing.compute_digest(listing.list_access_entries(ada.organisation))
    # A new token changes the list after Ada has loaded it, so her digest is stale.
    TokenFactory(person=rae)
    assert browser.post(f"{REVIEW_PAGE_URL}confirmations/", {"reviewed_digest": digest}).status_code == 409
    assert not AccessReview.objects.exists()
    # Confirming the current list succeeds.
    digest = listing.compute_digest(listing.list_access_entries(ada.organisation))
    assert browser.post(f"{REVIEW_PAGE_URL}confirmations/", {"reviewed_digest": digest}).status_code == 302
    review = AccessReview.objects.get()
    assert [entry["email"] for entry in review.people] == [ada.email, rae.email]
    assert Event.objects.get(kind="access.reviewed").actor == ada
    # The page lists access changes made since the review.
    lifecycle.revoke_role(rae, Role.objects.get(organisation=ada.organisation, slug="reliability-partner"), by=ada)
    assert "removed the Reliability Partner role from Rae Reliability" in browser.get(REVIEW_PAGE_URL).content.decode()


def test_api_confirmation_requires_administrator(ada: Person, rae: Person) -> None:
    admin_client, non_admin_client = make_api_client(ada), make_api_client(rae)
    digest = admin_client.get(REVIEW_API_URL).json()["content_hash"]

    def confirm(by: Client) -> int:
        path = f"{REVIEW_API_URL}/confirmations"
        return by.post(path, json.dumps({"content_hash": digest}), content_type="application/json").status_code

    assert non_admin_client.get(REVIEW_API_URL).status_code == 403
    assert [confirm(non_admin_client), confirm(admin_client)] == [403, 201]
    confirmations = admin_client.get(f"{REVIEW_API_URL}/confirmations").json()["items"]
    assert [(review["confirmed_by"], len(review["people"])) for review in confirmations] == [("Ada Admin", 2)]


def test_review_is_overdue_after_a_full_unconfirmed_quarter(db: None) -> None:
    with time_machine.travel(MAY):
        organisation: Organisation = OrganisationFactory(slug="quay")
        admin = PersonFactory(organisation=organisation, roles=["admin"])
        assert confirmation.get_review_status(organisation).overdue_quarter == ""
    with time_machine.travel(AUGUST):
        assert confirmation.get_review_status(organisation).overdue_quarter == "2027-Q2"
        assert "The access review is overdue." in sign_in(admin).get("/people/").content.decode()
        confirmation.confirm(
            organisation, reviewed_digest=listing.compute_digest(listing.list_access_entries(organisation)), by=admin
        )
        assert confirmation.get_review_status(organisation).is_confirmed
        assert "The access review is overdue." not in sign_in(admin).get("/people/").content.decode()
    # Q3 was confirmed, so nothing is overdue; Q4 is not confirmed yet.
    with time_machine.travel(NOVEMBER):
        assert (
            confirmation.get_review_status(organisation).overdue_quarter,
            confirmation.get_review_status(organisation).is_confirmed,
        ) == ("", False)


def test_permission_change_invalidates_review_digest(ada: Person, rae: Person) -> None:
    old_digest = listing.compute_digest(listing.list_access_entries(ada.organisation))
    role = Role.objects.get(organisation=ada.organisation, slug="reliability-partner")
    changes.change_role(role, name=role.name, duties="", permission_codes=["see"], by=ada)
    assert listing.compute_digest(listing.list_access_entries(ada.organisation)) != old_digest
    with pytest.raises(ApplicationError, match="the review was not confirmed"):
        confirmation.confirm(ada.organisation, reviewed_digest=old_digest, by=ada)


def test_long_review_is_paginated_but_confirmed_as_a_whole(ada: Person) -> None:
    # With Ada there are 22 users, sorted by name. A page holds 20.
    for number in range(21):
        PersonFactory(organisation=ada.organisation, name=f"Reader {number:02d}", roles=["stakeholder"])
    browser, api_client = sign_in(ada), Client(headers=TokenFactory(person=ada).header)
    html_page = browser.get(REVIEW_PAGE_URL)
    assert "Reader 18" in html_page.text
    assert "Reader 19" not in html_page.text
    assert "all 22 users, across all pages, need" in html_page.text
    assert "Reader 20" in browser.get(REVIEW_PAGE_URL, {"page": 2}).text
    assert "1 of 22 users" in browser.get(REVIEW_PAGE_URL, {"find": "without 2FA"}).text

    first_batch = api_client.get(REVIEW_API_URL, {"limit": 20}).json()
    second_batch = api_client.get(REVIEW_API_URL, {"after": first_batch["next"]}).json()
    assert ([entry["name"] for entry in second_batch["people"]], second_batch["next"]) == (
        ["Reader 19", "Reader 20"],
        None,
    )
    assert first_batch["content_hash"] == second_batch["content_hash"] == html_page.context["digest"]
    assert (
        len(confirmation.confirm(ada.organisation, reviewed_digest=second_batch["content_hash"], by=ada).people) == 22
    )


def test_confirmed_review_is_returned_without_its_stored_keys(ada: Person) -> None:
    client = make_api_client(ada)
    body = {"content_hash": client.get(REVIEW_API_URL).json()["content_hash"]}
    client.post(f"{REVIEW_API_URL}/confirmations", body, "application/json")
    stored = AccessReview.objects.get().people[0]
    returned = client.get(f"{REVIEW_API_URL}/confirmations").json()["items"][0]["people"][0]
    assert returned["permissions"] == stored["rights"]
    assert stored.keys() - returned.keys() == {"rights", "rights_in_places"}
