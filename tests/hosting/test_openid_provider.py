"""Single sign-on in a browser, through nginx, against an independent implementation of OpenID Connect."""

import pytest

from rollback_portal.environment import SingleSignOnConfig
from tests.accounts.factories import PersonFactory
from tests.accounts.sso_flow import SSO_CALLBACK_PATH
from tests.accounts.support.single_sign_on import get_role_slugs, map_group
from tests.hosting.servers import configure_nginx, open_proxied_page, run_openid_provider

pytestmark = [pytest.mark.story, pytest.mark.django_db(transaction=True)]


def submit_provider_login(page, person):
    page.get_by_placeholder("Enter any login").fill(person.email)
    page.get_by_placeholder("and password").fill("any")
    page.get_by_role("button", name="Sign-in").click()


def test_user_signs_in_gets_mapped_roles_and_reauthenticates(settings, tmp_path, monkeypatch):
    monkeypatch.setenv("OUTBOUND_ALLOW", "127.0.0.1/32")
    person = PersonFactory(roles=["stakeholder"])
    map_group(person, "sre", "reliability-partner")
    with (
        open_proxied_page(settings, tmp_path, configure_nginx) as page,
        run_openid_provider(tmp_path, settings.BASE_URL + SSO_CALLBACK_PATH) as issuer,
    ):
        scopes = ("openid", "email", "profile")
        settings.SINGLE_SIGN_ON = SingleSignOnConfig(issuer, "portal", "test+secret/100%", "Shop ID", scopes, "groups")
        page.goto("/accounts/login/?next=/profile/")
        page.get_by_role("button", name="Sign in with Shop ID").click()
        submit_provider_login(page, person)
        page.get_by_role("button", name="Continue").click()
        page.wait_for_url("/profile/")
        page.goto("/accounts/reauthenticate/?next=/profile/")
        page.get_by_role("button", name="Sign in again with Shop ID").click()
        submit_provider_login(page, person)  # although the provider's session is still valid
        page.wait_for_url("/profile/")
    assert get_role_slugs(person) == {"stakeholder", "reliability-partner"}
