"""Organisation-wide MFA requirement and session expiry."""

from __future__ import annotations

import json
from datetime import timedelta
from typing import Any

import pytest
import time_machine
from allauth.mfa.models import Authenticator
from django.test import Client
from django.utils import timezone

from apps.accounts.authentication import mfa_policy
from apps.accounts.models import Person
from apps.core.exceptions import ApplicationError
from apps.timeline.models import Event
from tests.accounts.factories import TokenFactory
from tests.accounts.support.second_factors import enrol_totp, get_totp_code
from tests.support.clients import make_api_client, sign_in

MFA_SETUP_URL = "/profile/two-factor/"


def test_admin_needs_mfa_before_requiring_it(ada: Person) -> None:
    with pytest.raises(ApplicationError, match="Set up two-factor authentication in your own profile first"):
        mfa_policy.set_mfa_required(ada.organisation, True, by=ada)
    browser = sign_in(ada)
    enrol_totp(browser)
    assert browser.post("/people/access/two-factor/", {"mfa_required": "yes"}).status_code == 302
    assert Event.objects.filter(kind="second_factor.demanded", actor=ada).count() == 1
    assert browser.get("/people/access/").status_code == 200


def test_privileged_user_without_mfa_is_redirected_to_setup(ada: Person, rae: Person, sam: Person) -> None:
    existing_session, token = sign_in(rae), TokenFactory(person=rae)
    enrol_totp(sign_in(ada))
    mfa_policy.set_mfa_required(ada.organisation, True, by=ada)
    # Rae can approve, so her old session, new sessions and her token are all blocked.
    for browser in (existing_session, sign_in(rae)):
        assert browser.get("/incidents/?state=open")["Location"] == MFA_SETUP_URL
        assert browser.post("/profile/tokens/", {"name": "x", "scopes": ["approve"]})["Location"] == MFA_SETUP_URL
        assert browser.get("/", headers={"HX-Request": "true"})["HX-Redirect"] == MFA_SETUP_URL
    response = Client(headers=token.header).get("/api/v1/people")
    assert (response.status_code, "requires two-factor authentication" in response.json()["detail"]) == (403, True)
    # Sam can neither administer nor approve, so the requirement does not apply.
    assert sign_in(sam).get("/").status_code == 200
    # Enrolling restores access, and removing the factor blocks it again.
    assert "Set up a passkey" in existing_session.get(MFA_SETUP_URL).content.decode()
    enrol_totp(existing_session)
    assert existing_session.get("/incidents/").status_code == 200
    assert Client(headers=token.header).get("/api/v1/people").status_code == 200
    Authenticator.objects.filter(user=rae.user).delete()
    assert existing_session.get("/incidents/")["Location"] == MFA_SETUP_URL


def test_mfa_setup_links_back_to_requested_page(ada: Person, rae: Person) -> None:
    enrol_totp(sign_in(ada))
    client = make_api_client(ada)
    response = client.put("/api/v1/two-factor-policy", json.dumps({"required": True}), content_type="application/json")
    assert response.json()["required"] is True
    browser = sign_in(rae)
    browser.get("/incidents/?state=open")
    secret = browser.post("/profile/app/").content.decode().partition("data-secret>")[2].partition("<")[0]
    html = browser.post("/profile/app/", {"code": get_totp_code(secret)}).content.decode()
    assert 'href="/incidents/?state=open"' in html


def test_session_expires_14_days_after_sign_in(ada: Person) -> None:
    browser = sign_in(ada)
    with time_machine.travel(timezone.now() + timedelta(days=13), tick=True):
        assert browser.get("/profile/").status_code == 200
    with time_machine.travel(timezone.now() + timedelta(days=14, minutes=1), tick=True):
        assert browser.get("/profile/").status_code == 302


def test_idle_session_expires_despite_htmx_polling(ada: Person, settings: Any) -> None:
    settings.SESSION_IDLE_SECONDS = 3600
    browser, started_at = sign_in(ada), timezone.now()

    def get_status_after(minutes: int, **headers: str) -> int:
        with time_machine.travel(started_at + timedelta(minutes=minutes), tick=True):
            return browser.get("/profile/", headers=headers).status_code

    # Each page view resets the 60-minute idle timer. The htmx poll at 150 minutes does not.
    assert [get_status_after(50), get_status_after(100)] == [200, 200]
    assert get_status_after(150, **{"HX-Request": "true"}) == 200
    assert get_status_after(161) == 302
