"""Authenticated Django test clients for pages and the API."""

from __future__ import annotations

from typing import Any

from django.test import Client
from django.test.utils import override_settings
from django.urls import reverse

from apps.accounts.models import Person, User
from tests.accounts.factories import PASSWORD, TokenFactory


def sign_in(person: Person, client: Client | None = None, *, force: bool = False, **client_options: Any) -> Client:
    """Sign `person` in through the login page, by default in a new client, and return the client.

    `force` skips the page. It needs no password or second factor, and does not count as a recent authentication.
    """
    client = client or Client(**client_options)
    if force:
        client.force_login(User.objects.get(pk=person.user_id))  # a cached user may have an old password hash
        return client
    with override_settings(ACCOUNT_RATE_LIMITS=False):  # slow; test_sign_in.py covers the rate limits
        response = client.post(reverse("account_login"), {"login": person.email, "password": PASSWORD})
    assert response.status_code == 302, response.content.decode()
    return client


def make_api_client(person: Person, *scopes: str) -> Client:
    """Return a client with an API token of `person`, by default with all scopes."""
    token = TokenFactory(person=person, scopes=scopes or ("read", "write", "approve", "admin"))
    return Client(headers=token.header)
