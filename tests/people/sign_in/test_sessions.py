"""Revocation applies on the next request and closes open streams within five seconds."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Callable, Iterator
from datetime import timedelta
from typing import Any

import pytest
from django.conf import settings as portal
from django.test import Client
from django.utils import timezone

from apps.accounts import lifecycle
from apps.accounts.authentication import sessions
from apps.accounts.models import Person, Role, Token
from apps.people.access import tokens
from apps.timeline.models import Event
from tests.accounts.factories import PASSWORD, TokenFactory
from tests.accounts.live_server import StreamListener, run_server
from tests.incidents.factories import IncidentFactory, create_production_environment
from tests.support.clients import sign_in

LOGIN = "/accounts/login/"
MAX_CLOSE_SECONDS = 5.0


# --- sessions ---------------------------------------------------------------------------------------------------------


def change_password(browser: Client, old: str, new: str) -> Any:
    return browser.post("/accounts/password/change/", {"oldpassword": old, "password1": new, "password2": new})


def test_password_change_ends_other_sessions(ada: Person) -> None:
    browser, other_browser = sign_in(ada), sign_in(ada)
    assert change_password(browser, PASSWORD, "another horse, another staple").status_code == 302
    assert browser.get("/profile/").status_code == 200
    assert other_browser.get("/profile/").status_code == 302
    assert len(sessions.list_active_sessions(ada.user)) == 1
    assert Event.objects.get(kind="person.password_changed").actor_name == "Ada Admin"


def test_stolen_cookie_is_invalid_after_sign_out(ada: Person) -> None:
    browser = sign_in(ada)
    thief = Client()
    thief.cookies[portal.SESSION_COOKIE_NAME] = browser.cookies[portal.SESSION_COOKIE_NAME].value
    assert thief.get("/profile/").status_code == 200
    browser.post("/accounts/logout/")
    assert thief.get("/profile/").status_code == 302


def test_sign_in_prevents_session_fixation(ada: Person) -> None:
    browser = Client()
    old_session = browser.session
    old_session["planted"] = True
    old_session.save()
    browser.cookies[portal.SESSION_COOKIE_NAME] = old_session.session_key
    browser.post(LOGIN, {"login": ada.email, "password": PASSWORD})
    assert browser.cookies[portal.SESSION_COOKIE_NAME].value != old_session.session_key
    planted = Client()
    planted.cookies[portal.SESSION_COOKIE_NAME] = old_session.session_key
    assert planted.get("/profile/").status_code == 302


def test_profile_lists_sessions_and_ends_others(ada: Person, rae: Person) -> None:
    browser, other_browser, other_user_browser = (
        sign_in(ada),
        sign_in(ada, HTTP_USER_AGENT="Firefox/140.0 (Linux)"),
        sign_in(rae),
    )
    page = browser.get("/profile/").content.decode()
    assert "Firefox on Linux" in page
    assert page.count(">Current session</span>") == 1
    assert "Sign out other sessions" in page
    browser.post("/profile/sessions/end/")
    assert browser.get("/profile/").status_code == 200
    assert other_browser.get("/profile/").status_code == 302
    assert other_user_browser.get("/profile/").status_code == 200
    assert "Sign out other sessions" not in browser.get("/profile/").content.decode()


@pytest.mark.parametrize(
    ("user_agent", "expected"),
    [
        ("Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0", "Firefox on Linux"),
        ("Mozilla/5.0 (Windows NT 10.0; Win64; x64) Chrome/140.0 Safari/537.36 Edg/140.0", "Edge on Windows"),
        ("Mozilla/5.0 (iPhone; CPU iPhone OS 26_0 like Mac OS X) Version/26.0 Safari/604.1", "Safari on iPhone"),
        ("curl/8.0", "curl/8.0"),
        ("", "Unknown browser"),
    ],
)
def test_browser_name_is_parsed_from_user_agent(user_agent: str, expected: str) -> None:
    assert sessions.describe_user_agent(user_agent) == expected


def test_https_cookies_use_host_prefix() -> None:
    names = "s.SESSION_COOKIE_NAME, s.CSRF_COOKIE_NAME, s.SESSION_COOKIE_SECURE"
    script = f"from django.conf import settings as s; print({names})"
    environment = {**os.environ, "BASE_URL": "https://portal.example", "PORTAL_INSTANCE": "harbour"}
    environment["DJANGO_SETTINGS_MODULE"] = "rollback_portal.settings"
    process = subprocess.run(
        [sys.executable, "-c", script], env=environment, capture_output=True, text=True, check=True
    )
    assert process.stdout.split() == ["__Host-session_harbour", "__Host-csrf_harbour", "True"]


def test_reactivation_does_not_restore_sessions(ada: Person, rae: Person) -> None:
    browser = sign_in(rae)
    lifecycle.deactivate_person(rae, by=ada)
    lifecycle.reactivate_person(rae, by=ada)
    assert browser.get("/profile/").status_code == 302


def test_session_cookie_security_attributes(ada: Person) -> None:
    cookie = sign_in(ada).cookies[portal.SESSION_COOKIE_NAME]
    assert (cookie["httponly"], cookie["samesite"], cookie["path"], cookie["domain"]) == (True, "Lax", "/", "")


# --- streams ----------------------------------------------------------------------------------------------------------


@pytest.fixture
def port(transactional_db: None) -> Iterator[int]:
    with run_server() as server_port:
        yield server_port


@pytest.fixture
def incident(transactional_db: None, team: Any) -> Any:
    return IncidentFactory(environment=create_production_environment(team))


def cookies(browser: Client) -> dict[str, str]:
    return {"Cookie": f"{portal.SESSION_COOKIE_NAME}={browser.cookies[portal.SESSION_COOKIE_NAME].value}"}


def deactivate(ada: Person, rae: Person, browser: Client) -> None:
    lifecycle.deactivate_person(rae, by=ada)


def remove_role(ada: Person, rae: Person, browser: Client) -> None:
    lifecycle.revoke_role(rae, Role.objects.get(organisation=ada.organisation, slug="reliability-partner"), by=ada)


def sign_out(ada: Person, rae: Person, browser: Client) -> None:
    browser.post("/accounts/logout/")


def change_password_in_other_session(ada: Person, rae: Person, browser: Client) -> None:
    assert change_password(sign_in(rae), PASSWORD, "another horse, another staple").status_code == 302


def end_sessions_from_other_session(ada: Person, rae: Person, browser: Client) -> None:
    sign_in(rae).post("/profile/sessions/end/")


@pytest.mark.parametrize(
    "action", [deactivate, remove_role, sign_out, change_password_in_other_session, end_sessions_from_other_session]
)
def test_page_stream_closes_when_access_is_revoked(
    ada: Person, rae: Person, port: int, incident: Any, action: Callable[[Person, Person, Client], None]
) -> None:
    browser, other_user_browser = sign_in(rae), sign_in(ada)
    revoked_stream = StreamListener(port, f"/incidents/{incident.pk}/stream/", cookies(browser))
    unaffected_stream = StreamListener(port, f"/incidents/{incident.pk}/stream/", cookies(other_user_browser))
    action(ada, rae, browser)
    assert revoked_stream.wait_until_closed() < MAX_CLOSE_SECONDS
    assert not unaffected_stream.closed.is_set()
    unaffected_stream.close()


def revoke(ada: Person, token: Token) -> None:
    tokens.revoke_token(token, by=ada)


def expire(ada: Person, token: Token) -> None:
    Token.objects.filter(pk=token.pk).update(expires_at=timezone.now() + timedelta(seconds=1))


def deactivate_owner(ada: Person, token: Token) -> None:
    assert token.person
    lifecycle.deactivate_person(token.person, by=ada)


@pytest.mark.parametrize("action", [revoke, expire, deactivate_owner])
def test_api_stream_closes_when_token_becomes_invalid(
    ada: Person, rae: Person, port: int, incident: Any, action: Callable[[Person, Token], None]
) -> None:
    token = TokenFactory(person=rae, scopes=["read"])
    listener = StreamListener(port, f"/api/v1/incidents/{incident.pk}/stream", token.header)
    action(ada, token)
    expiry_delay = 1 if action is expire else 0  # `expire` takes effect after one second
    assert listener.wait_until_closed() < MAX_CLOSE_SECONDS + expiry_delay
