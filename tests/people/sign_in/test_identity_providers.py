"""Provider-specific OIDC behaviour: email verification, groups, reauthentication and logout."""

from __future__ import annotations

import time
from dataclasses import replace
from typing import Any

import pytest
import time_machine
from django.test import Client

from apps.accounts.models import Person
from apps.people.roles import directory_groups
from apps.people.sign_in import claims
from apps.timeline.models import Event
from rollback_portal import environment
from tests.accounts.sso_flow import SSO_CALLBACK_PATH, assert_sso_rejected, sign_in_with_sso, start_sso
from tests.accounts.support.identity_providers import PASSKEY, SIGN_OUT, build_logout_token
from tests.accounts.support.single_sign_on import TOKEN, get_role_slugs, map_group
from tests.oidc.provider import CLIENT_ID, Provider
from tests.support.clients import sign_in

EMAIL = "rae@harbour.example"
OVERAGE = {"_claim_names": {"groups": "src1"}, "_claim_sources": {"src1": {"endpoint": "https://graph.example"}}}


@pytest.mark.parametrize(
    ("id_claims", "verified"),
    [
        ({"email": EMAIL, "email_verified": True}, True),  # Google, Okta, GitLab, Keycloak
        ({"email": EMAIL}, False),  # Entra without optional claims
        ({"email": EMAIL, "xms_edov": True}, True),
        ({"email": EMAIL, "xms_edov": "1"}, True),
        ({"email": EMAIL, "xms_edov": False}, False),
        ({"email": EMAIL, "verified_primary_email": ["Rae@harbour.example"]}, True),
        ({"verified_primary_email": [EMAIL]}, True),
        ({"email": EMAIL, "verified_primary_email": ["other@harbour.example"]}, False),
        ({"email": EMAIL, "email_verified": False}, False),  # Authentik
    ],
)
def test_email_verification_claims_of_each_provider(id_claims: dict[str, Any], verified: bool) -> None:
    assert claims.get_email(id_claims) == EMAIL
    assert claims.is_email_verified(id_claims) is verified


def test_userinfo_cannot_verify_a_different_email() -> None:
    userinfo = {"email": "mine@elsewhere.example", "email_verified": True, "groups": ["a"]}
    assert claims.merge_userinfo({"email": EMAIL}, userinfo) == {"email": EMAIL, "groups": ["a"]}
    assert claims.is_email_verified(
        claims.merge_userinfo({"email": EMAIL}, {**userinfo, "email": "Rae@harbour.example"})
    )
    assert claims.is_email_verified(claims.merge_userinfo({}, userinfo))


@pytest.mark.parametrize(
    ("id_claims", "groups"),
    [
        ({"groups": ["a", "b"]}, {"a", "b"}),
        ({}, set()),  # Okta and GitLab, for a user without groups
        (OVERAGE, None),
        ({"hasgroups": True}, None),
        ({**OVERAGE, "groups": ["a"]}, {"a"}),
    ],
)
def test_group_overage_differs_from_no_groups(id_claims: dict[str, Any], groups: set[str] | None) -> None:
    assert claims.get_groups(id_claims, "groups") == groups


def test_unverified_email_is_accepted_when_provider_is_trusted(
    rae: Person, oidc_provider: Provider, settings: Any
) -> None:
    oidc_provider.person.email_verified = False
    assert_sso_rejected(sign_in_with_sso(), "OIDC_TRUST_EMAILS")
    settings.SINGLE_SIGN_ON = replace(settings.SINGLE_SIGN_ON, trusts_emails=True)
    assert sign_in_with_sso().status_code == 302


def test_roles_are_kept_on_group_overage(ada: Person, rae: Person, oidc_provider: Provider) -> None:
    """Entra omits the groups claim for a user with too many groups (an "overage"). That must not remove roles."""
    map_group(ada, "deciders", "incident-commander")
    oidc_provider.person.groups = ["deciders"]
    sign_in_with_sso()

    def simulate_overage(id_claims: dict[str, Any]) -> None:
        id_claims.pop("groups")
        id_claims.update(OVERAGE)

    oidc_provider.tamper_claims = simulate_overage
    sign_in_with_sso()
    assert get_role_slugs(rae) == {"reliability-partner", "incident-commander"}
    event = Event.objects.get(kind="group.not_told")
    assert event.text.startswith("The identity provider omitted the groups for Rae Reliability")
    assert directory_groups.parse_group_claim(None) == frozenset()


# Providers without reauthentication


def remove_password(person: Person) -> None:
    assert person.user
    person.user.set_unusable_password()
    person.user.save()


def drop_auth_time(id_claims: dict[str, Any]) -> None:
    id_claims.pop("auth_time")


def test_sso_only_user_can_enrol_passkey_right_after_sign_in(
    rae: Person, oidc_provider: Provider, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(environment, "ISSUERS_WITHOUT_REAUTH", frozenset({oidc_provider.issuer}))
    remove_password(rae)
    oidc_provider.tamper_claims = drop_auth_time
    browser = Client()
    sign_in_with_sso(browser)
    assert b"Harbour ID does not support reauthentication" in browser.get("/profile/").content
    reauth_url = browser.post("/profile/tokens/", TOKEN)["Location"]
    assert b"Set up a passkey" in browser.get(reauth_url).content
    assert browser.post(PASSKEY).status_code == 200
    assert browser.post("/profile/app/").status_code == 200

    with time_machine.travel(time.time() + 360, tick=True):  # later it needs another round trip to the provider
        assert browser.post(PASSKEY).status_code == 302
        page = browser.get(reauth_url).content
        assert b"Set up a passkey</button>" not in page
        assert b"Sign in with Harbour ID" in page
        oidc_provider.person.authenticated_at = time.time()
        assert "prompt=login" not in start_sso(browser)
        assert sign_in_with_sso(browser, next=reauth_url)["Location"] == reauth_url
        assert b"Set up a passkey" in browser.get(reauth_url).content
        assert browser.post("/profile/tokens/", TOKEN).status_code == 302


@pytest.mark.parametrize(
    ("issuer", "choice", "is_supported"),
    [
        ("https://gitlab.com", "auto", False),
        ("https://gitlab.com", "on", True),
        ("https://git.shop.example", "auto", True),
        ("https://git.shop.example", "off", False),
    ],
)
def test_setting_overrides_the_issuers_default(issuer: str, choice: str, is_supported: bool) -> None:
    config = environment.build_sso_config(
        issuer, client_id="id", client_secret="secret", name="", scopes=[], groups_claim="", reauthentication=choice
    )
    assert config.supports_reauthentication is is_supported


def test_stale_auth_time_names_the_setting_that_allows_a_passkey(
    rae: Person, oidc_provider: Provider, settings: Any
) -> None:
    remove_password(rae)
    first_sign_in = int(time.time())
    oidc_provider.tamper_claims = lambda id_claims: id_claims.update(auth_time=first_sign_in)  # like GitLab
    browser = Client()
    sign_in_with_sso(browser)
    with time_machine.travel(time.time() + 600, tick=True):
        assert b"OIDC_REAUTHENTICATION=off" in sign_in_with_sso(browser).content
        assert browser.post(PASSKEY).status_code == 302

        settings.SINGLE_SIGN_ON = replace(settings.SINGLE_SIGN_ON, reauthentication="off")
        assert "max_age" not in start_sso(browser)
        sign_in_with_sso(browser, next="/profile/")
        assert browser.post("/profile/tokens/", TOKEN)["Location"].startswith("/accounts/reauthenticate/")
        assert browser.post(PASSKEY).status_code == 200


def test_callback_without_session_cookie_names_the_cookie_attribute(db: None, oidc_provider: Provider) -> None:
    assert_sso_rejected(Client().get(SSO_CALLBACK_PATH, {"code": "code", "state": "state"}), "SameSite=Strict")


def test_issuer_with_credentials_fails_only_single_sign_on(db: None, settings: Any) -> None:
    settings.SINGLE_SIGN_ON = environment.build_sso_config(
        "https://ops:Kettle@localhost", client_id="id", client_secret="secret", name="", scopes=[], groups_claim=""
    )
    response = Client().post("/accounts/single-sign-on/")
    assert_sso_rejected(response, "OIDC_ISSUER")
    assert b"Kettle" not in response.content


def test_missing_auth_time_offers_passkey_enrolment(rae: Person, oidc_provider: Provider) -> None:
    remove_password(rae)
    oidc_provider.tamper_claims = drop_auth_time
    browser = Client()
    sign_in_with_sso(browser)
    with time_machine.travel(time.time() + 360, tick=True):
        assert browser.post(PASSKEY).status_code == 302
        response = sign_in_with_sso(browser, next="/profile/")
        assert response.status_code == 403
        assert b"Set up a passkey" in response.content
        assert browser.post(PASSKEY).status_code == 200


def test_enrolment_requires_reauthentication_when_available(rae: Person, oidc_provider: Provider) -> None:
    oidc_provider.tamper_claims = drop_auth_time
    browser = Client()
    sign_in_with_sso(browser)
    assert browser.post(PASSKEY).status_code == 302  # Rae can reauthenticate with her password

    remove_password(rae)
    # Without a password she can still reauthenticate at the provider, which now sends auth_time.
    oidc_provider.tamper_claims, oidc_provider.obeys_prompt = (lambda id_claims: None), False
    with time_machine.travel(time.time() + 360, tick=True):  # past the 5-minute window after sign-in
        browser = Client()
        sign_in_with_sso(browser)
        assert browser.post(PASSKEY).status_code == 302


# Back-channel logout


def test_backchannel_logout_ends_named_session_or_all(rae: Person, oidc_provider: Provider) -> None:
    phone, laptop, desk = Client(), Client(), sign_in(rae)
    oidc_provider.tamper_claims = lambda id_claims: id_claims.update(sid="phone-session")
    sign_in_with_sso(phone)
    oidc_provider.tamper_claims = lambda id_claims: id_claims.update(sid="laptop-session")
    sign_in_with_sso(laptop)

    def signed_in() -> list[bool]:
        return [browser.get("/profile/").status_code == 200 for browser in (phone, laptop, desk)]

    assert (
        Client().post(SIGN_OUT, {"logout_token": build_logout_token(oidc_provider, sid="phone-session")}).status_code
        == 200
    )
    assert signed_in() == [False, True, True]
    # Without a sid, the logout token ends all of the user's sessions.
    assert Client().post(SIGN_OUT, {"logout_token": build_logout_token(oidc_provider)}).status_code == 200
    assert signed_in() == [False, False, False]
    event = Event.objects.filter(kind="person.signed_out_by_service").first()
    assert event is not None
    assert event.text == "Rae Reliability was signed out by Harbour ID."


def test_zitadel_tokens_with_several_audiences_sign_in_and_out(rae: Person, oidc_provider: Provider) -> None:
    browser, audiences = Client(), [CLIENT_ID, "another-client", "project"]
    oidc_provider.tamper_claims = lambda id_claims: id_claims.update(aud=audiences, azp=CLIENT_ID)
    sign_in_with_sso(browser)
    assert browser.get("/profile/").status_code == 200
    logout_token = build_logout_token(oidc_provider, aud=audiences)  # logout tokens need no `azp`
    assert Client().post(SIGN_OUT, {"logout_token": logout_token}).status_code == 200
    assert browser.get("/profile/").status_code == 302


@pytest.mark.parametrize("overrides", [{"nonce": "n"}, {"events": {}}, {"aud": "another"}, {"sub": "sub-other"}])
def test_invalid_or_unrelated_logout_token_keeps_session(
    rae: Person, oidc_provider: Provider, overrides: dict[str, Any]
) -> None:
    browser = Client()
    sign_in_with_sso(browser)
    response = Client().post(SIGN_OUT, {"logout_token": build_logout_token(oidc_provider, **overrides)})
    # A token for another user is valid but irrelevant. The other tokens are invalid.
    assert response.status_code == (200 if "sub" in overrides else 400)
    assert browser.get("/profile/").status_code == 200
