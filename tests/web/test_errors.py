"""Error pages and responses for server and database errors."""

from __future__ import annotations

import logging
import re
import select
from typing import Any

import psycopg
import pytest
from django.db import DatabaseError, IntegrityError, OperationalError, connection, transaction
from django.http import HttpRequest, HttpResponse
from django.test import Client, RequestFactory
from django.urls import path, reverse
from psycopg.errors import LockNotAvailable, UniqueViolation

from apps.accounts.models import Person
from apps.portal import urls
from apps.portal.http import errors
from apps.web import middleware
from tests.accounts.factories import PASSWORD
from tests.support.clients import sign_in


def failing_view(request: HttpRequest) -> HttpResponse:
    raise ZeroDivisionError("the secret is swordfish")


urlpatterns = [
    path("people/", failing_view),
    path("accounts/login/", failing_view),
    path("api/v1/people", failing_view),
    *urls.urlpatterns,
]
handler500 = urls.handler500


@pytest.mark.urls("tests.web.test_errors")
@pytest.mark.parametrize("url", ["/accounts/login/", "/api/v1/people"])
def test_500_response_shows_logged_error_id_and_no_details(db: None, url: str, caplog: Any, settings: Any) -> None:
    for pattern in urlpatterns[:3]:
        pattern.callback.login_required = False  # type: ignore[union-attr]
    browser = Client(raise_request_exception=False)
    with caplog.at_level(logging.ERROR):
        response = browser.get(url)
    assert response.status_code == 500
    error_ids = re.findall(r"\b[0-9a-f]{12}\b", response.content.decode())  # one may be the version of the style sheets
    assert any(error_id in caplog.text for error_id in error_ids)
    assert b"swordfish" not in response.content
    assert b"ZeroDivision" not in response.content


# SQLSTATE 53100 is disk_full and 08006 is connection_failure.
@pytest.mark.parametrize(
    ("sqlstate", "message"), [("53100", "database disk is full"), ("08006", "database is currently unavailable")]
)
@pytest.mark.parametrize("url", ["/people/", "/api/v1/people"])
def test_disk_full_is_distinguished_from_database_outage(db: None, url: str, sqlstate: str, message: str) -> None:
    try:
        with transaction.atomic(), connection.cursor() as cursor:
            cursor.execute(f"DO $$ BEGIN RAISE EXCEPTION USING ERRCODE = '{sqlstate}'; END $$")
    except DatabaseError:
        response = errors.server_error(RequestFactory().post(url))
    assert (response.status_code, message in response.text) == (503, True)
    assert "rollbacks continue" not in response.text


def test_500_response_has_fallback_when_templates_fail(settings: Any) -> None:
    settings.TEMPLATES = [{"BACKEND": "django.template.backends.django.DjangoTemplates", "DIRS": []}]
    response = errors.server_error(RequestFactory().get("/people/"))
    assert response.status_code == 500
    assert b"Internal server error" in response.content


def test_only_race_errors_are_mapped_to_conflicts() -> None:
    def caused_by(cause: Exception) -> Exception:
        error = IntegrityError("x")
        error.__cause__ = cause
        return error

    race = middleware.translate_write_conflict(caused_by(UniqueViolation()))
    assert race is not None
    assert race.status == 409
    busy = middleware.translate_write_conflict(caused_by(LockNotAvailable()))
    assert busy is not None
    assert busy.code == "busy"
    assert middleware.translate_write_conflict(caused_by(ValueError())) is None
    assert middleware.translate_write_conflict(caused_by(psycopg.OperationalError("the connection is lost"))) is None


def test_postgres_rule_violation_returns_409_with_its_message(db: None) -> None:
    # RG009 is one of the custom SQLSTATEs that the portal's database triggers raise.
    sql = "DO $$ BEGIN RAISE EXCEPTION 'The approval is no longer valid.' USING ERRCODE = 'RG009'; END $$"
    with pytest.raises(DatabaseError) as exc_info, transaction.atomic(), connection.cursor() as cursor:
        cursor.execute(sql)
    conflict = middleware.translate_write_conflict(exc_info.value)
    assert conflict is not None
    assert conflict.status == 409
    assert conflict.message == "The approval is no longer valid. Nothing was changed. Reload and try again."


@pytest.mark.parametrize("url", ["/people/", "/api/v1/people"])
def test_database_outage_returns_503_and_reports_outcome_unknown(url: str) -> None:
    try:
        raise OperationalError("server closed the connection unexpectedly")
    except OperationalError:
        response = errors.server_error(RequestFactory().get(url))
    assert response.status_code == 503
    assert response["Retry-After"] == "2"
    assert b"Check whether your last change was saved" in response.content
    assert b"unexpectedly" not in response.content


@pytest.mark.django_db(transaction=True)
def test_transaction_that_postgres_timed_out_returns_503() -> None:
    try:
        with transaction.atomic(), connection.cursor() as cursor:
            # If the error arrived with this statement's result, libpq would consume it as a notice.
            cursor.execute("SET LOCAL idle_in_transaction_session_timeout = '1s'")
            assert select.select([connection.connection.fileno()], [], [], 30)[0]  # Postgres has ended the session
            cursor.execute("SELECT 1")
    except DatabaseError as error:
        sqlstate = error.__cause__.sqlstate
        response = errors.server_error(RequestFactory().get("/api/v1/incidents"))

    assert (sqlstate, response.status_code) == ("25P03", 503)


def test_refused_choice_returns_only_a_browser_to_its_form(ada: Person, sam: Person, settings: Any) -> None:
    browser, page = sign_in(ada), f"{settings.BASE_URL}/people/{sam.pk}/"
    url, data = reverse("people:assign_role", args=[sam.pk]), {"role": "deleted"}
    headers = {"Referer": page, "Accept": "text/html"}
    for other in ({"Accept": "*/*"}, {"HX-Request": "true"}, {"Referer": "https://elsewhere.example/"}):
        assert browser.post(url, data, headers=headers | other).status_code == 422

    assert browser.post(url, data, headers=headers)["Location"] == page
    assert "data-error-message" in browser.get(page).text


def test_403_page_links_back_to_referer(rae: Person, sam: Person, settings: Any) -> None:
    page = f"{settings.BASE_URL}/people/{sam.pk}/"
    response = sign_in(rae).post(f"/people/{sam.pk}/deactivation/", headers={"Referer": page})
    assert response.status_code == 403
    assert f'href="{page}">Reload page' in response.content.decode()


@pytest.mark.parametrize("page", ["", "https://evil.example/people/", "http://localhost:8000.evil.example/"])
def test_403_page_ignores_external_referer(rae: Person, sam: Person, page: str) -> None:
    response = sign_in(rae).post(f"/people/{sam.pk}/deactivation/", headers={"Referer": page})
    assert 'href="/">Go to overview' in response.content.decode()


def test_post_interrupted_by_login_reports_action_not_performed(ada: Person, sam: Person) -> None:
    browser, action_url = Client(), f"/people/{sam.pk}/deactivation/"
    login_redirect = browser.post(action_url)
    signed_in = browser.post(login_redirect["Location"], {"login": ada.email, "password": PASSWORD, "next": action_url})
    response = browser.get(signed_in["Location"])
    assert response.status_code == 405
    assert "Action not performed" in response.content.decode()
    assert 'href="../">Back to page' in response.content.decode()
