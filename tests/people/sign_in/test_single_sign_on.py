"""OpenID Connect sign-in: account matching, token validation and group mapping."""

from __future__ import annotations

import base64
import hashlib
import hmac
import json
import time
from collections.abc import Callable
from typing import Any
from urllib.parse import parse_qs, urlsplit

import jwt
import pytest
from allauth.mfa.models import Authenticator
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import rsa
from django.test import Client
from playwright.sync_api import expect

from apps.accounts import lifecycle
from apps.accounts.models import GroupMapping, Person, Role, User
from apps.accounts.permission_codes import ADMINISTER, APPROVE
from apps.accounts.permissions import may
from apps.people.roles import directory_groups
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from tests.accounts.browser import localhost_site, open_page
from tests.accounts.sso_flow import (
    SSO_CALLBACK_PATH,
    SSO_START_PATH,
    assert_sso_rejected,
    complete_sso,
    sign_in_with_sso,
    start_sso,
)
from tests.accounts.support.single_sign_on import TOKEN, get_role_slugs, map_group
from tests.oidc.provider import CLIENT_ID, CLIENT_SECRET, KEY_ID, Account, Provider
from tests.simulators.fixtures import send_request
from tests.support.clients import make_api_client, sign_in


def test_sso_is_offered_only_when_configured(oidc_provider: Provider, settings: Any, db: None) -> None:
    assert "Sign in with Harbour ID" in Client().get("/accounts/login/").content.decode()
    settings.SINGLE_SIGN_ON = None
    assert "Sign in with" not in Client().get("/accounts/login/").content.decode()
    assert Client().post(SSO_START_PATH).status_code == Client().get(SSO_CALLBACK_PATH).status_code == 404


def test_verified_email_signs_in_and_redirects_to_next(rae: Person, oidc_provider: Provider) -> None:
    browser = Client()
    assert sign_in_with_sso(browser, next="/people/")["Location"] == "/people/"
    assert browser.get("/people/").status_code == 200
    assert browser.get("/profile/").context["person"] == rae
    event = Event.objects.get(kind="person.sign_in_tied")
    assert event.text == "Rae Reliability linked their Harbour ID account for sign-in."


def test_sso_revokes_credentials_set_up_through_a_copied_invite_link(rae: Person, oidc_provider: Provider) -> None:
    User.objects.filter(pk=rae.user_id).update(is_email_unverified=True)
    Authenticator.objects.create(user=rae.user, type=Authenticator.Type.WEBAUTHN, data={})
    copier_browser, copier_api = sign_in(rae), make_api_client(rae)
    assert copier_api.get("/api/v1/incidents").status_code == 200

    browser = Client()
    sign_in_with_sso(browser)

    assert browser.get("/profile/").status_code == 200
    assert copier_browser.get("/profile/").status_code == 302
    assert copier_api.get("/api/v1/incidents").status_code == 401
    user = User.objects.get(pk=rae.user_id)
    assert not user.has_usable_password()
    assert not user.is_email_unverified
    assert not Authenticator.objects.exists()


def test_authorization_request_has_state_nonce_and_pkce_but_no_secret(rae: Person, oidc_provider: Provider) -> None:
    params = parse_qs(urlsplit(start_sso(Client())).query)
    assert params["code_challenge_method"] == ["S256"]
    assert params["redirect_uri"] == ["http://testserver" + SSO_CALLBACK_PATH]
    assert {"state", "nonce", "code_challenge", "client_id"} <= params.keys()
    assert CLIENT_SECRET not in str(params)


@pytest.mark.parametrize("next_url", ["//evil.example", "https://evil.example", "/\\evil.example", "javascript:x"])
def test_next_url_is_not_an_open_redirect(rae: Person, oidc_provider: Provider, next_url: str) -> None:
    assert sign_in_with_sso(next=next_url)["Location"] == "/"


def test_returning_user_is_matched_by_subject_not_email(rae: Person, oidc_provider: Provider) -> None:
    sign_in_with_sso()
    oidc_provider.person = Account("sub-rae", "rae.newname@harbour.example")
    browser = Client()
    assert sign_in_with_sso(browser).status_code == 302
    assert browser.get("/profile/").context["person"] == rae


def test_reassigned_email_is_rejected(rae: Person, oidc_provider: Provider) -> None:
    sign_in_with_sso()
    oidc_provider.person = Account("sub-another", "rae@harbour.example")
    assert_sso_rejected(sign_in_with_sso(), "already linked to a different SSO account")


@pytest.mark.parametrize("verified", [False, None, "no", 0])
def test_unverified_email_is_rejected(rae: Person, oidc_provider: Provider, verified: Any) -> None:
    oidc_provider.person.email_verified = verified
    assert_sso_rejected(sign_in_with_sso(), "has not verified rae@harbour.example")


def test_unknown_email_is_rejected_without_creating_account(rae: Person, oidc_provider: Provider) -> None:
    oidc_provider.person = Account("sub-x", "stranger@elsewhere.example")
    assert_sso_rejected(sign_in_with_sso(), "No account found for stranger@elsewhere.example")
    assert Person.objects.count() == 1


def test_deactivated_person_is_rejected(ada: Person, rae: Person, oidc_provider: Provider) -> None:
    sign_in_with_sso()
    lifecycle.deactivate_person(rae, by=ada)
    assert_sso_rejected(sign_in_with_sso(), "Your account is deactivated")


def test_inactive_user_is_rejected(rae: Person, oidc_provider: Provider) -> None:
    assert rae.user
    rae.user.is_active = False
    rae.user.save()
    assert_sso_rejected(sign_in_with_sso(), "Your account is deactivated")


# Invalid ID tokens


def encode_unsigned(provider: Provider, claims: dict[str, Any]) -> str:
    return jwt.encode(claims, None, "none", headers={"kid": KEY_ID})


def sign_with_public_key_as_hmac_secret(provider: Provider, claims: dict[str, Any]) -> str:
    pem = provider.key.public_key().public_bytes(
        serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo
    )
    head, body = (
        base64.urlsafe_b64encode(json.dumps(part).encode()).rstrip(b"=")
        for part in ({"alg": "HS256", "typ": "JWT", "kid": KEY_ID}, claims)
    )
    signature = base64.urlsafe_b64encode(hmac.new(pem, head + b"." + body, hashlib.sha256).digest()).rstrip(b"=")
    return b".".join([head, body, signature]).decode()


def sign_with_client_secret(provider: Provider, claims: dict[str, Any]) -> str:
    return jwt.encode(claims, CLIENT_SECRET.ljust(32, "x"), "HS256", headers={"kid": KEY_ID})


def sign_with_wrong_key(provider: Provider, claims: dict[str, Any]) -> str:
    return jwt.encode(claims, rsa.generate_private_key(65537, 2048), "RS256", headers={"kid": KEY_ID})


def sign_with_unpublished_key(provider: Provider, claims: dict[str, Any]) -> str:
    return jwt.encode(claims, rsa.generate_private_key(65537, 2048), "RS256", headers={"kid": "key-2"})


def encode_malformed(provider: Provider, claims: dict[str, Any]) -> str:
    return "not.a.token"


@pytest.mark.parametrize(
    ("signer", "message"),
    [
        (encode_unsigned, "unsupported signing algorithm"),
        (sign_with_public_key_as_hmac_secret, "unsupported signing algorithm"),
        (sign_with_client_secret, "unsupported signing algorithm"),
        (sign_with_wrong_key, "has an invalid signature"),
        (sign_with_unpublished_key, "signed with an unknown key"),
        (encode_malformed, "token is invalid"),
    ],
)
def test_forged_signature_is_rejected(
    rae: Person, oidc_provider: Provider, signer: Callable[[Provider, dict[str, Any]], str], message: str
) -> None:
    oidc_provider.signer = signer
    assert_sso_rejected(sign_in_with_sso(), message)


@pytest.mark.parametrize(
    ("change", "message"),
    [
        ({"nonce": "another"}, "nonce does not match"),
        ({"nonce": None}, "token is invalid"),
        ({"aud": "another-client"}, "issued for another application"),
        ({"aud": [CLIENT_ID, "another-client"]}, "issued for another application"),
        ({"aud": [CLIENT_ID, "another-client"], "azp": "another-client"}, "issued for another application"),
        ({"aud": ["project", "another-client"], "azp": CLIENT_ID}, "issued for another application"),
        ({"azp": "another-client"}, "issued for another application"),
        ({"iss": "https://evil.example"}, "token's issuer does not match"),
        ({"exp": 1_000_000_000}, "token has expired"),
        ({"iat": 4_000_000_000}, "token is invalid"),
        ({"exp": None}, "token is invalid"),
        ({"sub": None}, "token is invalid"),
    ],
)
def test_token_with_invalid_claims_is_rejected(
    rae: Person, oidc_provider: Provider, change: dict[str, Any], message: str
) -> None:
    def apply_change(claims: dict[str, Any]) -> None:
        for name, value in change.items():
            if value is None:
                del claims[name]
            else:
                claims[name] = value

    oidc_provider.tamper_claims = apply_change
    assert_sso_rejected(sign_in_with_sso(), message)


def test_reused_authorization_code_is_rejected(rae: Person, oidc_provider: Provider) -> None:
    browser = Client()
    callback_url = urlsplit(send_request(start_sso(browser)).headers["location"])
    assert browser.get(f"{callback_url.path}?{callback_url.query}").status_code == 302
    browser.post("/accounts/logout/")
    # Replaying the callback fails because its state was consumed.
    assert_sso_rejected(
        browser.get(f"{callback_url.path}?{callback_url.query}"), "does not match a sign-in started in this browser"
    )
    # With a fresh state, the provider rejects the used code.
    new_state = parse_qs(urlsplit(start_sso(browser)).query)["state"][0]
    used_code = parse_qs(callback_url.query)["code"][0]
    assert_sso_rejected(browser.get(SSO_CALLBACK_PATH, {"code": used_code, "state": new_state}), "Error retrieving")


def test_callback_started_in_another_browser_is_rejected(rae: Person, oidc_provider: Provider) -> None:
    attacker, victim = Client(), Client()
    start_sso(victim)
    assert_sso_rejected(complete_sso(victim, start_sso(attacker)), "does not match a sign-in started in this browser")


def test_pkce_rejects_code_from_another_sign_in(rae: Person, oidc_provider: Provider) -> None:
    attacker, victim = Client(), Client()
    stolen = parse_qs(urlsplit(send_request(start_sso(victim)).headers["location"]).query)["code"][0]
    state = parse_qs(urlsplit(start_sso(attacker)).query)["state"][0]
    response = attacker.get(SSO_CALLBACK_PATH, {"code": stolen, "state": state})
    assert response.status_code == 403
    assert "_auth_user_id" not in attacker.session


def test_callback_from_another_issuer_is_rejected(rae: Person, oidc_provider: Provider) -> None:
    browser = Client()
    callback_url = urlsplit(send_request(start_sso(browser)).headers["location"])
    assert_sso_rejected(
        browser.get(f"{callback_url.path}?{callback_url.query}&iss=https://evil.example"),
        "response's issuer does not match",
    )


def test_discovery_issuer_mismatch_is_rejected(rae: Person, oidc_provider: Provider) -> None:
    oidc_provider.discovery = {"issuer": "https://evil.example"}
    assert_sso_rejected(Client().post(SSO_START_PATH), "does not match OIDC_ISSUER")


def test_userinfo_subject_mismatch_is_rejected(rae: Person, oidc_provider: Provider) -> None:
    # Without an email claim, the portal queries the userinfo endpoint.
    oidc_provider.tamper_claims = lambda claims: claims.pop("email")
    assert sign_in_with_sso().status_code == 302
    oidc_provider.userinfo = lambda userinfo: userinfo.update(sub="sub-other")
    assert_sso_rejected(sign_in_with_sso(), "userinfo response does not match the subject")


def test_provider_on_private_ip_is_not_contacted(
    rae: Person, oidc_provider: Provider, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("OUTBOUND_ALLOW", "")
    oidc_provider.request_log.clear()
    assert_sso_rejected(Client().post(SSO_START_PATH), "Address not allowed")
    assert oidc_provider.request_log == []


def test_cancelled_sign_in_shows_message(rae: Person, oidc_provider: Provider) -> None:
    oidc_provider.forced_error = "access_denied"
    assert_sso_rejected(sign_in_with_sso(), "Sign-in was cancelled")


# --- groups ---------------------------------------------------------------------------------------------------------


def test_sign_in_syncs_group_roles_and_keeps_manual_roles(ada: Person, rae: Person, oidc_provider: Provider) -> None:
    map_group(ada, "deciders", "incident-commander")
    map_group(ada, "partners", "reliability-partner")
    oidc_provider.person.groups = ["deciders", "partners", "unknown"]
    sign_in_with_sso()
    assert get_role_slugs(rae) == {"reliability-partner", "incident-commander"}
    oidc_provider.person.groups = []
    browser = Client()
    sign_in_with_sso(browser)
    assert get_role_slugs(rae) == {"reliability-partner"}
    kinds = list(Event.objects.filter(kind__startswith="role.").order_by("pk").values_list("kind", "actor_name"))
    assert kinds[-2:] == [("role.given", "Rollback Portal"), ("role.taken", "Rollback Portal")]


def test_manually_assigned_role_survives_group_removal(ada: Person, rae: Person, oidc_provider: Provider) -> None:
    map_group(ada, "deciders", "incident-commander")
    oidc_provider.person.groups = ["deciders"]
    sign_in_with_sso()
    lifecycle.assign_role(rae, Role.objects.get(organisation=ada.organisation, slug="incident-commander"), by=SYSTEM)
    oidc_provider.person.groups = []
    sign_in_with_sso()
    assert "incident-commander" in get_role_slugs(rae)


def test_group_sync_keeps_last_admin_and_records_event(ada: Person, rae: Person, oidc_provider: Provider) -> None:
    map_group(ada, "admins", "admin")
    oidc_provider.person.groups = ["admins"]
    sign_in_with_sso()
    lifecycle.deactivate_person(ada, by=rae)
    oidc_provider.person.groups = []
    sign_in_with_sso()
    assert may(Person.objects.get(pk=rae.pk), ADMINISTER)
    assert Event.objects.filter(kind="group.not_followed").exists()


def test_group_mapping_of_another_organisation_is_ignored(
    ada: Person, mallory: Person, rae: Person, oidc_provider: Provider
) -> None:
    map_group(mallory, "deciders", "founder")
    oidc_provider.person.groups = ["deciders"]
    sign_in_with_sso()
    assert get_role_slugs(rae) == {"reliability-partner"}


def test_removing_last_mapping_revokes_role_immediately(ada: Person, sam: Person, oidc_provider: Provider) -> None:
    map_group(ada, "deciders", "founder")
    oidc_provider.person = Account("sub-sam", sam.email, groups=["deciders"])
    sign_in_with_sso()
    assert may(Person.objects.get(pk=sam.pk), APPROVE)
    directory_groups.remove_mapping(GroupMapping.objects.select_related("role").get(), by=ada)
    assert not may(Person.objects.get(pk=sam.pk), APPROVE)


# Reauthentication


def test_sso_counts_as_reauthentication_only_with_recent_auth_time(rae: Person, oidc_provider: Provider) -> None:
    """Creating a token redirects (302) unless the ID token has a recent `auth_time` claim."""
    oidc_provider.obeys_prompt, oidc_provider.person.authenticated_at = False, time.time() - 3600
    stale_browser, recent_browser, no_auth_time_browser = Client(), Client(), Client()
    sign_in_with_sso(stale_browser)
    assert stale_browser.post("/profile/tokens/", TOKEN).status_code == 302
    oidc_provider.tamper_claims = lambda claims: claims.pop("auth_time")
    sign_in_with_sso(no_auth_time_browser)
    assert no_auth_time_browser.post("/profile/tokens/", TOKEN).status_code == 302
    oidc_provider.tamper_claims, oidc_provider.person.authenticated_at = (lambda claims: None), time.time()
    sign_in_with_sso(recent_browser)
    assert recent_browser.post("/profile/tokens/", TOKEN).status_code == 201


def test_passwordless_user_reauthenticates_by_sso(rae: Person, oidc_provider: Provider) -> None:
    assert rae.user
    rae.user.set_unusable_password()
    rae.user.save()
    oidc_provider.person.authenticated_at = time.time() - 3600
    browser = Client()
    sign_in_with_sso(browser)
    redirect = browser.post("/profile/tokens/", TOKEN)
    page = browser.get(redirect["Location"]).content.decode()
    assert "Sign in again with Harbour ID" in page
    assert 'name="password"' not in page
    url = start_sso(browser, next="/profile/")
    params = parse_qs(urlsplit(url).query)
    assert (params["prompt"], params["max_age"]) == (["login"], ["0"])
    assert complete_sso(browser, url)["Location"] == "/profile/"
    assert browser.post("/profile/tokens/", TOKEN).status_code == 201


def test_reauthentication_fails_if_provider_ignores_prompt(rae: Person, oidc_provider: Provider) -> None:
    oidc_provider.obeys_prompt, oidc_provider.person.authenticated_at = False, time.time() - 3600
    browser = Client()
    sign_in_with_sso(browser)
    response = sign_in_with_sso(browser, next="/profile/")
    assert response.status_code == 403
    assert b"did not confirm a new sign-in" in response.content
    assert browser.post("/profile/tokens/", TOKEN).status_code == 302


def test_reauthentication_as_another_user_is_rejected(ada: Person, rae: Person, oidc_provider: Provider) -> None:
    sign_in_with_sso()
    browser = sign_in(ada)
    response = sign_in_with_sso(browser, next="/profile/")
    assert response.status_code == 403
    assert b"does not match the signed-in user" in response.content
    assert browser.get("/profile/").context["person"] == ada


# Browser test


@pytest.mark.story
@pytest.mark.django_db(transaction=True)
def test_sso_round_trip_in_browser(
    ada: Person, rae: Person, oidc_provider: Provider, settings: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("DJANGO_ALLOW_ASYNC_UNSAFE", "1")  # the browser brings an event loop into this thread
    with localhost_site(settings) as url, open_page(url) as page:
        oidc_provider.redirect_uris = {url + SSO_CALLBACK_PATH}
        page.goto("/accounts/login/?next=/profile/")
        page.get_by_role("button", name="Sign in with Harbour ID").click()
        expect(page.get_by_role("main")).to_contain_text("Rae Reliability")
        page.goto("/accounts/reauthenticate/?next=/people/")
        page.get_by_role("button", name="Sign in again with Harbour ID").click()
        expect(page.get_by_role("heading", level=1, name="Users")).to_be_visible()

        # A form stays open while single sign-on runs in another tab.
        page.goto("/profile/")
        page.get_by_role("button", name="Create token").click()
        page.get_by_label("Token name").fill("pipeline")
        page.context.clear_cookies(name=settings.SESSION_COOKIE_NAME)
        page.get_by_role("dialog").get_by_role("button", name="Create token").click()
        with page.expect_popup() as popup:
            page.get_by_role("link", name="Sign in again").click()
        popup.value.get_by_role("button", name="Sign in with Harbour ID").click()
        expect(page.get_by_role("dialog", name="Signed in")).to_be_visible()
        expect(page.get_by_label("Token name")).to_have_value("pipeline")
