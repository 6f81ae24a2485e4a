"""Sensitive actions require reauthentication and preserve form input."""

from __future__ import annotations

from datetime import timedelta
from typing import Any

import pytest
import time_machine
from django.test import Client
from django.utils import timezone

from apps.accounts import lifecycle
from apps.accounts.models import Organisation, Person
from apps.deployments.freezes.lifecycle import start_freeze
from apps.timeline.models import Event
from tests.accounts.factories import PASSWORD
from tests.incidents.factories import create_production_environment
from tests.support.clients import sign_in

REAUTH_URL = "/accounts/reauthenticate/"
Action = tuple[str, dict[str, Any]]


@pytest.fixture
def object_ids(team: Organisation, ada: Person, rae: Person, sam: Person) -> dict[str, Any]:
    """IDs of the objects that the actions target."""
    create_production_environment(team)
    freeze = start_freeze(team, by=rae, stops="rollbacks", scope="organisation", reason="Investigating")
    lifecycle.deactivate_person(sam, by=ada)
    return {"rae": rae.pk, "deactivated": sam.pk, "freeze": freeze.pk, "admin": ada.pk}


SENSITIVE_ACTIONS = {
    "invite user": ("/people/additions/", {"email": "new@harbour.example", "name": "New", "roles": ["admin"]}),
    "assign role": ("/people/{rae}/roles/", {"role": "admin"}),
    "revoke role": ("/people/{rae}/roles/reliability-partner/withdrawal/", {}),
    "reactivate user": ("/people/{deactivated}/reactivation/", {}),
    "create token": ("/profile/tokens/", {"name": "pipeline", "scopes": ["approve"], "days": "30"}),
    "add authenticator app": ("/profile/app/", {}),
    "add passkey": ("/profile/passkeys/", {}),
    "regenerate recovery codes": ("/profile/recovery-codes/", {}),
    "enter credentials": ("/connections/new/vercel/", {"name": "Vercel", "credentials_token": "canary-secret"}),
    "lift freeze": ("/freezes/{freeze}/lifting/", {"reason": "Resolved"}),
    "map SSO group": ("/people/groups/", {"group": "admins", "role": "admin"}),
    "create service token": ("/people/tokens/", {"name": "pipeline", "scopes": ["write"], "days": "30"}),
}


@pytest.mark.parametrize("action", SENSITIVE_ACTIONS.values(), ids=SENSITIVE_ACTIONS.keys())
def test_sensitive_action_is_blocked_until_reauthentication(
    ada: Person, object_ids: dict[str, Any], action: Action
) -> None:
    browser, (path, form) = sign_in(ada), action
    event_count = Event.objects.count()
    with time_machine.travel(timezone.now() + timedelta(minutes=6), tick=True):
        response = browser.post(path.format(**object_ids), form)
        assert response.status_code == 302
        assert response["Location"].startswith(REAUTH_URL)
        assert Event.objects.count() == event_count
        assert "canary-secret" not in str(browser.session.items())


@pytest.mark.parametrize("action", ["invite user", "assign role", "lift freeze", "map SSO group"])
def test_action_succeeds_after_reauthentication(ada: Person, object_ids: dict[str, Any], action: str) -> None:
    browser, (path, form) = sign_in(ada), SENSITIVE_ACTIONS[action]
    event_count = Event.objects.count()
    with time_machine.travel(timezone.now() + timedelta(minutes=6), tick=True):
        redirect = browser.post(path.format(**object_ids), form)
        reauthenticate(browser, redirect)
        assert browser.post(path.format(**object_ids), form).status_code == 302
        assert Event.objects.count() > event_count


def reauthenticate(browser: Client, redirect: Any) -> Any:
    return browser.post(redirect["Location"], {"password": PASSWORD})


def test_setting_first_password_requires_reauthentication(ada: Person) -> None:
    browser = sign_in(ada)
    assert ada.user
    ada.user.set_unusable_password()
    ada.user.save()
    browser.force_login(ada.user, backend="django.contrib.auth.backends.ModelBackend")
    assert browser.get("/accounts/password/set/")["Location"].startswith(REAUTH_URL)


def test_user_without_credentials_cannot_reauthenticate(ada: Person) -> None:
    browser = Client()
    assert ada.user
    ada.user.set_unusable_password()
    ada.user.save()
    browser.force_login(ada.user, backend="django.contrib.auth.backends.ModelBackend")
    assert b"Your account has no verification method" in browser.get(REAUTH_URL).content
    assert browser.post(REAUTH_URL, {"password": ""}).status_code == 200


def test_reauthentication_is_throttled_after_ten_failures(ada: Person, rae: Person) -> None:
    browser = sign_in(ada)
    statuses = [browser.post(REAUTH_URL, {"password": "wrong"}).status_code for _ in range(11)]
    assert statuses == [200] * 10 + [429]
    assert browser.post(REAUTH_URL, {"password": PASSWORD}).status_code == 429
    assert sign_in(rae).post(REAUTH_URL, {"password": PASSWORD}).status_code == 302


@pytest.mark.parametrize(
    "next_url", ["//evil.example", "https://evil.example", "/\\evil.example", "\\\\evil", "javascript:x"]
)
def test_next_url_is_not_an_open_redirect(ada: Person, next_url: str) -> None:
    assert sign_in(ada).post(REAUTH_URL, {"password": PASSWORD, "next": next_url})["Location"] == "/"
