"""A second factor that the organisation demands, and when sessions end."""

from __future__ import annotations

import json
from datetime import timedelta
from typing import Any

import pytest
import time_machine
from allauth.mfa.models import Authenticator
from django.test import Client
from django.utils import timezone

from apps.accounts import mfa_policy
from apps.accounts.models import Person
from apps.timeline.exceptions import Refused
from apps.timeline.models import Event
from tests.accounts.conftest import program, sign_in
from tests.accounts.factories import TokenFactory
from tests.accounts.test_second_factors import code_of, set_up_app

OWED = "/profile/second-factor/"


def test_whoever_demands_a_second_factor_has_one(ada: Person) -> None:
    with pytest.raises(Refused, match="Set up a second factor for yourself first"):
        mfa_policy.demand(ada.organisation, True, by=ada)
    browser = sign_in(ada)
    set_up_app(browser)
    assert browser.post("/people/access/second-factor/", {"wanted": "yes"}).status_code == 302
    assert Event.objects.filter(kind="second_factor.demanded", actor=ada).count() == 1
    assert browser.get("/people/access/").status_code == 200


def test_who_decides_without_one_reaches_only_the_page_where_they_set_one_up(
    ada: Person, rae: Person, sam: Person
) -> None:
    before, hers = sign_in(rae), TokenFactory(person=rae)
    set_up_app(sign_in(ada))
    mfa_policy.demand(ada.organisation, True, by=ada)
    for browser in (before, sign_in(rae)):
        assert browser.get("/incidents/?state=open")["Location"] == OWED
        assert browser.post("/profile/tokens/", {"name": "x", "scopes": ["approve"]})["Location"] == OWED
        assert browser.get("/", headers={"HX-Request": "true"})["HX-Redirect"] == OWED
    refused = Client(headers=hers.header).get("/api/v1/people")
    assert (refused.status_code, "second factor" in refused.json()["detail"]) == (403, True)
    assert sign_in(sam).get("/").status_code == 200
    assert "Set up a passkey" in before.get(OWED).content.decode()
    set_up_app(before)
    assert before.get("/incidents/").status_code == 200
    assert Client(headers=hers.header).get("/api/v1/people").status_code == 200
    Authenticator.objects.filter(user=rae.user).delete()
    assert before.get("/incidents/")["Location"] == OWED


def test_after_setting_one_up_they_go_on_where_they_wanted_to(ada: Person, rae: Person) -> None:
    set_up_app(sign_in(ada))
    client = program(ada)
    answer = client.put("/api/v1/second-factor", json.dumps({"demanded": True}), content_type="application/json")
    assert answer.json()["demanded"] is True
    browser = sign_in(rae)
    browser.get("/incidents/?state=open")
    secret = browser.post("/profile/app/").content.decode().partition("data-secret>")[2].partition("<")[0]
    done = browser.post("/profile/app/", {"code": code_of(secret)}).content.decode()
    assert 'href="/incidents/?state=open"' in done


def test_a_session_ends_fourteen_days_after_the_sign_in(ada: Person) -> None:
    browser = sign_in(ada)
    with time_machine.travel(timezone.now() + timedelta(days=13), tick=True):
        assert browser.get("/profile/").status_code == 200
    with time_machine.travel(timezone.now() + timedelta(days=14, minutes=1), tick=True):
        assert browser.get("/profile/").status_code == 302


def test_an_idle_session_ends_and_a_page_that_reads_by_itself_keeps_none_open(ada: Person, settings: Any) -> None:
    settings.SESSION_IDLE_SECONDS = 3600
    browser, began = sign_in(ada), timezone.now()

    def asked(minutes: int, **headers: str) -> int:
        with time_machine.travel(began + timedelta(minutes=minutes), tick=True):
            return browser.get("/profile/", headers=headers).status_code

    assert [asked(50), asked(100)] == [200, 200]
    assert asked(150, **{"HX-Request": "true"}) == 200
    assert asked(161) == 302
