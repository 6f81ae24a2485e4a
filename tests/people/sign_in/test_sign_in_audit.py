"""Audit events for sign-ins, sign-outs and failed attempts."""

from __future__ import annotations

from datetime import timedelta

import time_machine
from django.test import Client
from django.utils import timezone

from apps.accounts import lifecycle
from apps.accounts.models import FailedSignIn, Person
from apps.people.sign_in.audit import record_queued_failures
from apps.timeline.models import Event
from tests.accounts.factories import PASSWORD, OrganisationFactory, PersonFactory
from tests.accounts.support.second_factors import enrol_totp, start_mfa_login
from tests.support.clients import sign_in

LOGIN = "/accounts/login/"
FIREFOX = "Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0"


def list_event_texts(person: Person, kind: str) -> list[str]:
    """Return the person's audit event texts of this kind, oldest first."""
    return list(
        Event.objects.filter(kind=kind, subject_id=str(person.pk)).order_by("seq").values_list("text", flat=True)
    )


def fail_login(email: str, times: int = 1) -> None:
    for _ in range(times):
        assert Client().post(LOGIN, {"login": email, "password": "wrong"}).status_code == 200


def test_sign_in_and_sign_out_are_audited_in_each_organisation(ada: Person) -> None:
    other_membership = PersonFactory(organisation=OrganisationFactory(slug="quay"), name="Ada at Quay", email=ada.email)
    browser = sign_in(ada, headers={"User-Agent": FIREFOX})
    browser.post("/profile/sessions/end/", {"form_organisation": str(ada.organisation_id)})
    browser.post("/accounts/logout/")
    assert list_event_texts(ada, "person.signed_in") == [
        "Ada Admin signed in with password from 127.0.0.1 (Firefox on Linux)."
    ]
    assert list_event_texts(other_membership, "person.signed_in") == [
        "Ada at Quay signed in with password from 127.0.0.1 (Firefox on Linux)."
    ]
    assert list_event_texts(ada, "person.sessions_ended") == ["Ada Admin signed out of their other sessions (0)."]
    assert list_event_texts(ada, "person.signed_out") == ["Ada Admin signed out."]


def test_first_failure_is_audited_immediately_and_repeats_are_aggregated(ada: Person) -> None:
    fail_login(ada.email)
    assert record_queued_failures() == 1
    fail_login(ada.email.upper(), 9)
    assert record_queued_failures() == 0
    with time_machine.travel(timezone.now() + timedelta(minutes=16), tick=True):
        assert record_queued_failures() == 1
        assert record_queued_failures() == 0
    assert list_event_texts(ada, "person.sign_in_failed") == [
        "An attempt to sign in as Ada Admin failed: incorrect password. Source: 127.0.0.1.",
        "9 attempts to sign in as Ada Admin failed: incorrect password. Source: 127.0.0.1.",
    ]


def test_login_does_same_work_for_known_and_unknown_email(ada: Person) -> None:
    """Both failures are queued and audited later, so response times do not reveal whether an account exists."""
    fail_login(ada.email)
    fail_login("nobody@harbour.example")
    assert FailedSignIn.objects.count() == 2
    assert not Event.objects.filter(kind="person.sign_in_failed").exists()
    assert record_queued_failures() == 1
    assert not FailedSignIn.objects.exists()


def test_wrong_mfa_code_and_deactivated_sign_in_are_audited(ada: Person, rae: Person) -> None:
    enrol_totp(sign_in(ada))
    start_mfa_login(ada).post("/accounts/two-factor/", {"code": "000000"})
    lifecycle.deactivate_person(rae, by=ada)
    Client().post(LOGIN, {"login": rae.email, "password": PASSWORD})
    assert record_queued_failures() == 2
    assert "two-factor authentication failed" in list_event_texts(ada, "person.sign_in_failed")[0]
    assert "deactivated" in list_event_texts(rae, "person.sign_in_failed")[0]
    assert list_event_texts(rae, "person.signed_in") == []
    assert list(Person.objects.filter(pk__in=[ada.pk, rae.pk], user__last_login=None)) == [rae]
