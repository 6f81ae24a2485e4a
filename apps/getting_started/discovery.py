"""Asks a provider what a token reaches, before anything is stored."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from apps.providers.connections.validate import checked_base_url, refuse_shared_account
from apps.providers.registry import providers
from apps.timeline.exceptions import Unacceptable
from rollback_portal.sdk.capabilities.discovery import Discovering, Place
from rollback_portal.sdk.contract import Access, Provider
from rollback_portal.sdk.results import ProviderError


@dataclass(frozen=True)
class Choice:
    """One place that a token reaches, and how to reach it."""

    provider: Provider
    credentials: Mapping[str, str]
    base_url: str
    place: Place


def discovering(role: str) -> list[Provider]:
    """Return the providers for a connection role that can tell what a token reaches, by name."""
    found = [one for one in providers() if role in one.roles and isinstance(one, Discovering)]
    return sorted(found, key=lambda one: one.name)


def secret_of(provider: Provider) -> str:
    """Return the name of the credential that signs in: the first, where one of several is enough."""
    names = [field.name for field in provider.credentials if field.required]
    return (names or [field.name for field in provider.credentials])[0]


def credentials_of(provider: Provider, token: str, certificate: str = "") -> dict[str, str]:
    """Return what was entered under the provider's own names: what signs in, and the certificate of its server."""
    given = {secret_of(provider): token.strip()}
    if any(field.name == "certificate" for field in provider.credentials):
        given["certificate"] = certificate.strip()
    return {name: value for name, value in given.items() if value}


def places(provider: Provider, credentials: Mapping[str, str], base_url: str = "") -> Sequence[Place]:
    """Return what these credentials reach. Raises Unacceptable, in the provider's words, where it reaches nothing."""
    assert isinstance(provider, Discovering)
    address = checked_base_url(base_url, provider.address_schemes)
    access = Access(address, {}, credentials)
    refuse_shared_account(provider, access)
    try:
        found = provider.places(access)
    except ProviderError as refused:
        raise Unacceptable(f"{refused} Nothing was saved.", field="token") from None
    if not found:
        raise Unacceptable(
            f"{provider.name} accepts the token, and it reaches nothing there. Give it rights, or make something there "
            "first. Nothing was saved.",
            field="token",
        )
    return found
