"""MFA with TOTP and recovery codes. Passkeys are tested in a browser."""

from __future__ import annotations

from datetime import timedelta

import pytest
import time_machine
from allauth.mfa.models import Authenticator
from django.core.management import CommandError, call_command
from django.test import Client
from django.utils import timezone

from apps.accounts.lifecycle import deactivate_person
from apps.accounts.models import Person
from apps.approvals.rules import find_recent_removal
from apps.communications.mfa_resets import announce_reset
from apps.core.exceptions import ApplicationError, ForbiddenError
from apps.notifications.models import Notification
from apps.people.sign_in import mfa
from apps.timeline.models import Event
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.accounts.support.second_factors import LOGIN, MFA_URL, REAUTH_URL, enrol_totp, get_totp_code, start_mfa_login
from tests.support.clients import sign_in

TOKEN = {"name": "pipeline", "scopes": ["read"], "days": "30"}


def travel_15_minutes() -> time_machine.travel:
    """Advance the clock so that sign-ins are stale and used codes have expired."""
    return time_machine.travel(timezone.now() + timedelta(minutes=15), tick=True)


def test_totp_enrolment_is_audited_and_shows_recovery_codes_once(ada: Person) -> None:
    browser = sign_in(ada)
    secret, codes = enrol_totp(browser)
    assert len(codes) == 10
    page = browser.get("/profile/").content.decode()
    assert "Remove Authenticator app" in page
    assert "10 unused" in page
    assert not any(code in page for code in codes)
    assert (
        Event.objects.get(kind="person.factor_added").text
        == "Ada Admin added an authenticator app for two-factor authentication."
    )
    assert secret not in str(Authenticator.objects.values_list("data"))


def test_wrong_enrolment_code_saves_nothing(ada: Person) -> None:
    browser = sign_in(ada)
    browser.post("/profile/app/")
    response = browser.post("/profile/app/", {"code": "000000"})
    assert response.status_code == 400
    assert b"Incorrect or expired code" in response.content
    assert not Authenticator.objects.exists()


def test_password_alone_is_insufficient_after_enrolment(ada: Person) -> None:
    enrol_totp(sign_in(ada))
    browser = start_mfa_login(ada)
    assert browser.get("/profile/").status_code == 302
    assert b"Enter the code from your authenticator app" in browser.get(MFA_URL).content
    assert browser.get("/profile/")["Location"].startswith(LOGIN)


def test_totp_code_completes_sign_in_and_redirects(ada: Person) -> None:
    secret, _ = enrol_totp(sign_in(ada))
    with travel_15_minutes():
        browser = start_mfa_login(ada)
        response = browser.post(MFA_URL, {"code": get_totp_code(secret)})
        assert response["Location"] == "/profile/"
        assert browser.post("/profile/tokens/", TOKEN).status_code == 201


def test_totp_code_is_single_use(ada: Person) -> None:
    secret, _ = enrol_totp(sign_in(ada))
    with travel_15_minutes():
        code = get_totp_code(secret)
        assert start_mfa_login(ada).post(MFA_URL, {"code": code}).status_code == 302
        assert start_mfa_login(ada).post(MFA_URL, {"code": code}).status_code == 200


def test_recovery_code_is_single_use(ada: Person) -> None:
    _, codes = enrol_totp(sign_in(ada))
    assert start_mfa_login(ada).post(MFA_URL, {"code": codes[0]}).status_code == 302
    assert start_mfa_login(ada).post(MFA_URL, {"code": codes[0]}).status_code == 200
    assert start_mfa_login(ada).post(MFA_URL, {"code": codes[1]}).status_code == 302


def test_new_recovery_codes_invalidate_old_ones(ada: Person) -> None:
    browser = sign_in(ada)
    _, codes = enrol_totp(browser)
    response = browser.post("/profile/recovery-codes/")
    assert response.status_code == 201
    assert start_mfa_login(ada).post(MFA_URL, {"code": codes[0]}).status_code == 200


def test_mfa_is_throttled_after_ten_failures(ada: Person) -> None:
    secret, _ = enrol_totp(sign_in(ada))
    with travel_15_minutes():
        browser = start_mfa_login(ada)
        statuses = [browser.post(MFA_URL, {"code": "000000"}).status_code for _ in range(11)]
        assert statuses == [200] * 10 + [429]
        throttled_response = browser.post(MFA_URL, {"code": get_totp_code(secret)})
        assert throttled_response.status_code == 429
        assert throttled_response["Retry-After"] == "900"


def test_totp_reauthentication_rotates_session_key(ada: Person) -> None:
    browser = sign_in(ada)
    secret, _ = enrol_totp(browser)
    with travel_15_minutes():
        redirect = browser.post("/profile/tokens/", TOKEN)
        assert redirect["Location"].startswith(REAUTH_URL)
        page = browser.get(redirect["Location"]).content.decode()
        assert "Verify code" in page
        assert 'name="password"' in page
        old_session_key = browser.session.session_key
        assert (
            browser.post(redirect["Location"], {"code": get_totp_code(secret), "next": "/profile/"}).status_code == 302
        )
        assert browser.session.session_key != old_session_key
        assert browser.post("/profile/tokens/", TOKEN).status_code == 201


@pytest.mark.parametrize("path", ["/profile/app/", "/profile/passkeys/", "/profile/passkeys/options/"])
def test_enrolment_requires_reauthentication(ada: Person, path: str) -> None:
    browser = sign_in(ada)
    with travel_15_minutes():
        assert browser.post(path)["Location"].startswith(REAUTH_URL)


def test_removal_requires_reauthentication_and_deletes_recovery_codes(ada: Person) -> None:
    browser = sign_in(ada)
    enrol_totp(browser)
    factor = mfa.list_factors(ada.user)[0]
    path = f"/profile/factors/{factor.id}/removal/"
    with travel_15_minutes():
        assert browser.post(path)["Location"].startswith(REAUTH_URL)
    assert Authenticator.objects.count() == 2  # the authenticator app and the recovery codes
    assert browser.post(path).status_code == 302
    assert not Authenticator.objects.exists()
    sign_in(ada)


def test_cannot_remove_another_users_factor(ada: Person, rae: Person) -> None:
    enrol_totp(sign_in(ada))
    factor = mfa.list_factors(ada.user)[0]
    assert sign_in(rae).post(f"/profile/factors/{factor.id}/removal/").status_code == 404
    assert mfa.list_factors(ada.user)


def test_invalid_passkey_credential_is_rejected(ada: Person) -> None:
    browser = sign_in(ada)
    invalid_credential = {"credential": '{"id": "x", "response": {}}'}
    assert browser.post("/profile/passkeys/", invalid_credential).status_code == 400
    assert Client().post("/accounts/passkey/", invalid_credential)["Location"] == LOGIN
    enrol_totp(browser)
    assert start_mfa_login(ada).post(MFA_URL, invalid_credential).status_code == 200
    assert not [factor for factor in mfa.list_factors(ada.user) if factor.is_passkey]


def test_get_does_not_modify_session(ada: Person, django_assert_num_queries: object) -> None:
    enrol_totp(sign_in(ada))
    browser = start_mfa_login(ada)
    before = browser.session.items()
    browser.get(MFA_URL)
    assert browser.session.items() == before


def test_admin_can_reset_mfa(ada: Person, rae: Person, sam: Person) -> None:
    browser = sign_in(rae)
    enrol_totp(browser)
    with pytest.raises(ForbiddenError):
        mfa.reset_factors(rae, by=sam)
    mfa.reset_factors(rae, by=ada)
    assert not Authenticator.objects.exists()
    # The reset ends Rae's session, and her password alone is enough again.
    assert browser.get("/profile/").status_code == 302
    sign_in(rae)
    # There is nothing left to reset.
    with pytest.raises(ApplicationError):
        mfa.reset_factors(rae, by=ada)


def test_cannot_reset_mfa_of_account_in_multiple_organisations(ada: Person, rae: Person) -> None:
    enrol_totp(sign_in(rae))
    PersonFactory(organisation=OrganisationFactory(slug="quay"), email=rae.email)
    with pytest.raises(ApplicationError, match="other organisations"):
        mfa.reset_factors(rae, by=ada)
    assert Authenticator.objects.exists()


def test_server_command_resets_mfa_in_every_organisation_and_announces_it(ada: Person, rae: Person) -> None:
    browser = sign_in(rae)
    enrol_totp(browser)
    elsewhere = PersonFactory(organisation=OrganisationFactory(slug="quay"), email=rae.email)
    command = ("person", "reset-2fa", rae.email, "--organisation", rae.organisation.slug)

    call_command(*command)

    assert not Authenticator.objects.exists()
    assert browser.get("/profile/").status_code == 302
    assert find_recent_removal(ada) is None
    for event in Event.objects.filter(kind="person.factors_forgotten"):
        announce_reset(event)
    notifications = Notification.objects.filter(deduplication_key__startswith="mfa-reset:")
    assert {notification.person for notification in notifications} == {ada, rae, elsewhere}
    with pytest.raises(CommandError):
        call_command(*command)


def test_server_command_reactivates_a_user(ada: Person, rae: Person) -> None:
    deactivate_person(rae, by=ada)
    call_command("person", "reactivate", rae.email, "--organisation", rae.organisation.slug)
    assert sign_in(rae).get("/profile/").status_code == 200
