"""Fixtures for account tests: two organisations, their people, and clients for pages and the API."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

from apps.accounts.models import Organisation, Person
from rollback_portal.environment import SingleSignOnConfig
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.accounts.sso_flow import SSO_CALLBACK_PATH
from tests.db_snapshots import shared_rows
from tests.oidc.provider import CLIENT_ID, CLIENT_SECRET, Account, Provider, run_provider


@pytest.fixture(autouse=True)
def _fast_password_hashing(settings: Any) -> None:
    settings.PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]


@pytest.fixture
@shared_rows()
def team(db: None) -> Organisation:
    return OrganisationFactory(slug="harbour", name="Harbour")


@pytest.fixture
@shared_rows()
def ada(team: Organisation) -> Person:
    """The administrator."""
    return PersonFactory(organisation=team, name="Ada Admin", email="ada@harbour.example", roles=["admin"])


@pytest.fixture
@shared_rows()
def rae(team: Organisation) -> Person:
    """The reliability partner."""
    return PersonFactory(
        organisation=team, name="Rae Reliability", email="rae@harbour.example", roles=["reliability-partner"]
    )


@pytest.fixture
@shared_rows()
def sam(team: Organisation) -> Person:
    """A stakeholder, who may only follow the status."""
    return PersonFactory(organisation=team, name="Sam Stakeholder", email="sam@harbour.example", roles=["stakeholder"])


@pytest.fixture
@shared_rows()
def mallory(db: None) -> Person:
    """An administrator of another organisation."""
    other_organisation = OrganisationFactory(slug="elsewhere", name="Elsewhere")
    return PersonFactory(
        organisation=other_organisation, name="Mallory", email="mallory@elsewhere.example", roles=["admin"]
    )


@pytest.fixture
def oidc_provider(settings: Any, monkeypatch: pytest.MonkeyPatch) -> Iterator[Provider]:
    """A local OpenID Connect provider, configured for single sign-on, with an account for Rae."""
    monkeypatch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")
    settings.BASE_URL = "http://testserver"
    with run_provider() as provider:
        provider.redirect_uris = {"http://testserver" + SSO_CALLBACK_PATH}
        provider.person = Account("sub-rae", "Rae@harbour.example", name="Rae")
        scopes = ("openid", "email", "profile")
        settings.SINGLE_SIGN_ON = SingleSignOnConfig(
            provider.issuer, CLIENT_ID, CLIENT_SECRET, "Harbour ID", scopes, "groups"
        )
        yield provider
