"""Who came in, who went, and who could not come in: what the record says of it."""

from __future__ import annotations

from datetime import timedelta

import time_machine
from django.test import Client
from django.utils import timezone

from apps.accounts import lifecycle
from apps.accounts.models import FailedSignIn, Person
from apps.accounts.sign_in.audit import tell_failures
from apps.timeline.models import Event
from tests.accounts.conftest import sign_in
from tests.accounts.factories import PASSWORD, OrganisationFactory, PersonFactory
from tests.accounts.test_second_factors import half_way, set_up_app

LOGIN = "/accounts/login/"
FIREFOX = "Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0"


def told(person: Person, kind: str) -> list[str]:
    """Return what the record says of somebody, oldest first."""
    return list(
        Event.objects.filter(kind=kind, subject_id=str(person.pk)).order_by("seq").values_list("text", flat=True)
    )


def guess(email: str, times: int = 1) -> None:
    for _ in range(times):
        assert Client().post(LOGIN, {"login": email, "password": "wrong"}).status_code == 200


def test_coming_and_going_is_in_the_record_of_each_organisation(ada: Person) -> None:
    elsewhere = PersonFactory(organisation=OrganisationFactory(slug="quay"), name="Ada at Quay", email=ada.email)
    browser = sign_in(ada, headers={"User-Agent": FIREFOX})
    browser.post("/profile/sessions/end/", {"form_organisation": str(ada.organisation_id)})
    browser.post("/accounts/logout/")
    assert told(ada, "person.signed_in") == ["Ada Admin signed in by password, with Firefox on Linux from 127.0.0.1."]
    assert told(elsewhere, "person.signed_in") == [
        "Ada at Quay signed in by password, with Firefox on Linux from 127.0.0.1."
    ]
    assert told(ada, "person.sessions_ended") == ["Ada Admin signed out in 0 other places."]
    assert told(ada, "person.signed_out") == ["Ada Admin signed out."]


def test_a_failure_is_told_at_once_and_a_flood_of_them_as_one(ada: Person) -> None:
    guess(ada.email)
    assert tell_failures() == 1
    guess(ada.email.upper(), 9)
    assert tell_failures() == 0
    with time_machine.travel(timezone.now() + timedelta(minutes=16), tick=True):
        assert tell_failures() == 1
        assert tell_failures() == 0
    assert told(ada, "person.sign_in_failed") == [
        "A try to sign in as Ada Admin failed: wrong password. From 127.0.0.1.",
        "9 tries to sign in as Ada Admin failed: wrong password. From 127.0.0.1.",
    ]


def test_the_page_does_the_same_for_a_known_and_an_unknown_address(ada: Person) -> None:
    guess(ada.email)
    guess("nobody@harbour.example")
    assert FailedSignIn.objects.count() == 2
    assert not Event.objects.filter(kind="person.sign_in_failed").exists()
    assert tell_failures() == 1
    assert not FailedSignIn.objects.exists()


def test_a_wrong_second_factor_and_a_deactivated_person_are_told(ada: Person, rae: Person) -> None:
    set_up_app(sign_in(ada))
    half_way(ada).post("/accounts/second-factor/", {"code": "000000"})
    lifecycle.deactivate_person(rae, by=ada)
    Client().post(LOGIN, {"login": rae.email, "password": PASSWORD})
    assert tell_failures() == 2
    assert "wrong second factor" in told(ada, "person.sign_in_failed")[0]
    assert "deactivated" in told(rae, "person.sign_in_failed")[0]
    assert told(rae, "person.signed_in") == []
