"""What is shown when the portal itself is wrong."""

from __future__ import annotations

import logging
import re
from typing import Any

import psycopg
import pytest
from django.db import DatabaseError, IntegrityError, OperationalError, connection, transaction
from django.http import HttpRequest, HttpResponse
from django.test import Client, RequestFactory
from django.urls import path
from psycopg.errors import LockNotAvailable, UniqueViolation

from apps.accounts import middleware
from apps.accounts.models import Person
from rollback_portal import errors, urls
from tests.accounts.conftest import sign_in
from tests.accounts.factories import PASSWORD


def break_down(request: HttpRequest) -> HttpResponse:
    """A view with a mistake in it."""
    raise ZeroDivisionError("the secret is swordfish")


urlpatterns = [
    path("people/", break_down),
    path("accounts/login/", break_down),
    path("api/v1/people", break_down),
    *urls.urlpatterns,
]
handler500 = urls.handler500


@pytest.mark.urls("tests.accounts.test_errors")
@pytest.mark.parametrize("address", ["/accounts/login/", "/api/v1/people"])
def test_a_mistake_shows_a_number_that_the_log_has_and_nothing_else(
    db: None, address: str, caplog: Any, settings: Any
) -> None:
    for each in urlpatterns[:3]:
        each.callback.login_required = False  # type: ignore[union-attr]
    browser = Client(raise_request_exception=False)
    with caplog.at_level(logging.ERROR):
        answer = browser.get(address)
    assert answer.status_code == 500
    numbers = re.findall(r"\b[0-9a-f]{12}\b", answer.content.decode())  # one may be the version of the style sheets
    assert any(number in caplog.text for number in numbers)
    assert b"swordfish" not in answer.content
    assert b"ZeroDivision" not in answer.content


@pytest.mark.parametrize(("state", "told"), [("53100", "disk of the database is full"), ("08006", "does not answer")])
@pytest.mark.parametrize("address", ["/people/", "/api/v1/people"])
def test_a_full_database_is_told_from_one_that_is_away(db: None, address: str, state: str, told: str) -> None:
    try:
        with transaction.atomic(), connection.cursor() as cursor:
            cursor.execute(f"DO $$ BEGIN RAISE EXCEPTION USING ERRCODE = '{state}'; END $$")
    except DatabaseError:
        answer = errors.broken(RequestFactory().post(address))
    assert (answer.status_code, told in answer.text) == (503, True)
    assert "rollbacks continue" not in answer.text


def test_where_even_templates_are_broken_one_sentence_is_left(settings: Any) -> None:
    settings.TEMPLATES = [{"BACKEND": "django.template.backends.django.DjangoTemplates", "DIRS": []}]
    answer = errors.broken(RequestFactory().get("/people/"))
    assert answer.status_code == 500
    assert b"The portal made a mistake" in answer.content


def test_a_lost_race_is_a_refusal_and_a_broken_rule_is_not() -> None:
    def caused_by(cause: Exception) -> Exception:
        error = IntegrityError("x")
        error.__cause__ = cause
        return error

    race = middleware.lost_race(caused_by(UniqueViolation()))
    assert race is not None
    assert race.status == 409
    busy = middleware.lost_race(caused_by(LockNotAvailable()))
    assert busy is not None
    assert busy.code == "busy"
    assert middleware.lost_race(caused_by(ValueError())) is None
    assert middleware.lost_race(caused_by(psycopg.OperationalError("the connection is lost"))) is None


def test_a_rule_that_postgres_keeps_is_told_in_its_own_words(db: None) -> None:
    raising = "DO $$ BEGIN RAISE EXCEPTION 'A vote no longer counts.' USING ERRCODE = 'RG009'; END $$"
    with pytest.raises(DatabaseError) as caught, transaction.atomic(), connection.cursor() as cursor:
        cursor.execute(raising)
    refusal = middleware.lost_race(caught.value)
    assert refusal is not None
    assert refusal.status == 409
    assert refusal.message == "A vote no longer counts. Nothing was changed here; read it again."


@pytest.mark.parametrize("address", ["/people/", "/api/v1/people"])
def test_a_database_that_is_away_is_said_so_and_nothing_is_claimed_about_the_last_change(address: str) -> None:
    try:
        raise OperationalError("server closed the connection unexpectedly")
    except OperationalError:
        answer = errors.broken(RequestFactory().get(address))
    assert answer.status_code == 503
    assert answer["Retry-After"] == "2"
    assert b"Look whether the last change was kept" in answer.content
    assert b"unexpectedly" not in answer.content


def test_a_refused_form_leads_back_to_its_page(rae: Person, sam: Person, settings: Any) -> None:
    page = f"{settings.BASE_URL}/people/{sam.pk}/"
    answer = sign_in(rae).post(f"/people/{sam.pk}/deactivation/", headers={"Referer": page})
    assert answer.status_code == 403
    assert f'href="{page}">Reload the page' in answer.content.decode()


@pytest.mark.parametrize("page", ["", "https://evil.example/people/", "http://localhost:8000.evil.example/"])
def test_a_refused_form_leads_to_no_page_but_our_own(rae: Person, sam: Person, page: str) -> None:
    answer = sign_in(rae).post(f"/people/{sam.pk}/deactivation/", headers={"Referer": page})
    assert 'href="/">Open the overview' in answer.content.decode()


def test_whoever_had_to_sign_in_after_pressing_a_button_reads_that_nothing_was_done(ada: Person, sam: Person) -> None:
    browser, deed = Client(), f"/people/{sam.pk}/deactivation/"
    asked = browser.post(deed)
    signed_in = browser.post(asked["Location"], {"login": ada.email, "password": PASSWORD, "next": deed})
    answer = browser.get(signed_in["Location"])
    assert answer.status_code == 405
    assert "Nothing was done" in answer.content.decode()
    assert 'href="../">Open the page' in answer.content.decode()
