"""Discovers the provider resources that a token can access, before anything is stored."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from apps.core.exceptions import InvalidInputError
from apps.providers.connections import (
    add_identity,
    clean_base_url,
    clean_fields,
    exposes_portal_identity,
    import_config_file,
    reject_shared_account,
)
from apps.providers.models import Runner
from apps.providers.registry import list_providers
from apps.providers.runners import build_discovery_channel
from rollback_portal.sdk.capabilities.discovery import DiscoveredResource, SupportsDiscovery
from rollback_portal.sdk.contract import ConnectionConfig, Provider
from rollback_portal.sdk.declarations import Field
from rollback_portal.sdk.results import ProviderError


@dataclass(frozen=True)
class ResourceChoice:
    """A discovered resource, with the provider and credentials to access it."""

    provider: Provider
    credentials: Mapping[str, str]
    base_url: str
    resource: DiscoveredResource
    runner: Runner | None = None


def list_discovery_providers(role: str) -> list[Provider]:
    """Return the providers for a connection role that support discovery, sorted by name."""
    matches = [
        provider for provider in list_providers() if role in provider.roles and isinstance(provider, SupportsDiscovery)
    ]
    return sorted(matches, key=lambda provider: provider.name)


def get_token_field(provider: Provider) -> Field:
    """Return the credential that authenticates: the first required one, else the first."""
    return next((field for field in provider.credentials if field.required), provider.credentials[0])


def build_credentials(provider: Provider, token: str, **optional: str) -> dict[str, str]:
    """Return the token and the provider's optional credentials by credential name, omitting blank values."""
    if not provider.credentials:
        return {}
    credentials = {get_token_field(provider).name: token.strip()}
    for field in provider.credentials:
        if field.name in optional:
            credentials[field.name] = optional[field.name].strip()
    return {name: value for name, value in credentials.items() if value}


def discover_resources(
    provider: Provider,
    credentials: Mapping[str, str],
    base_url: str = "",
    runner: Runner | None = None,
    *,
    settings: Mapping[str, object] | None = None,
    organisation_id: Any = None,
) -> Sequence[DiscoveredResource]:
    """Validate the connection details, and return the resources, such as projects, that they can access.

    Requests go through `runner`, an agent in the user's network, if given. `settings` are copied into each resource.

    Raises `InvalidInputError` if the details are invalid, the provider rejects them or no resource is found.
    """
    assert isinstance(provider, SupportsDiscovery)
    has_runner = runner is not None
    setting_specs = [field for field in provider.settings if field.name in provider.discovery_settings]
    settings = clean_fields(setting_specs, settings or {}, "settings", has_runner=has_runner)
    # A pasted configuration file, such as a kubeconfig, is replaced by the URL and credentials in it.
    config = import_config_file(provider, ConnectionConfig(base_url, settings, credentials))
    url = clean_base_url(config.base_url, provider.address_schemes, has_runner=has_runner)
    credential_specs = [field for field in provider.credentials if field.name in config.credentials]
    clean_fields(credential_specs, config.credentials, "credentials", has_runner=has_runner)  # only to validate

    runner_channel = build_discovery_channel(runner) if runner else None
    config = replace(config, base_url=url, runner=runner_channel)

    # A provider can also authenticate as the portal itself, with its service account or cloud role. Organisations
    # must not share that account, and the role's tokens must not be sent to an unapproved server.
    reject_shared_account(provider, config)
    config = add_identity(config, organisation_id)  # records whether this organisation may use the role
    runner_id = runner.pk if runner else None
    if exposes_portal_identity(provider, config, organisation_id, runner_id):
        raise InvalidInputError(
            "Sending the portal's cloud identity to a new server may need a second user's approval. Add the connection "
            "under Settings → Connections first. Nothing was sent.",
            field="token",
        )

    try:
        resources = provider.discover_resources(config)
    except ProviderError as error:
        raise InvalidInputError(f"{error} Nothing was saved.", field="token") from None
    if not resources:
        raise _build_no_resources_error(provider, runner)
    return [replace(resource, settings={**settings, **resource.settings}) for resource in resources]


def _build_no_resources_error(provider: Provider, runner: Runner | None) -> InvalidInputError:
    if provider.requires_runner:
        return InvalidInputError(
            f"The runner “{runner}” has no [{provider.runner_kind}.NAME] table. Add one to its runner.toml, restart "
            "the runner and load the resources again.",
            field="runner",
        )
    return InvalidInputError(
        f"{provider.name} accepted the token, but no resources were found. Check the token's permissions, "
        f"or create a resource in {provider.name} first. Nothing was saved.",
        field="token",
    )
