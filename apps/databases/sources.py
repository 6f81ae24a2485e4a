"""Finds the connections whose catalogue can be read, and identifies their databases. Calls no provider."""

from __future__ import annotations

import hashlib
import json
from functools import cache

from django.db.models import QuerySet

from apps.deployments.models import EnvironmentConnection
from apps.providers import registry
from apps.providers.connections import build_config
from apps.providers.models import Connection
from rollback_portal.sdk.capabilities.catalogue import SupportsCatalogue

DATABASE_ROLES = ("database", "data")


def get_bindings() -> QuerySet[EnvironmentConnection]:
    """Return the environments' database connections whose provider can read a catalogue."""
    slugs = [provider.slug for provider in registry.list_providers() if _reads_catalogues(type(provider))]
    return EnvironmentConnection.objects.filter(role__in=DATABASE_ROLES, connection__provider__in=slugs)


def get_active_bindings() -> QuerySet[EnvironmentConnection]:
    """Like `get_bindings`, without archived environments and those in which nothing is live."""
    return get_bindings().filter(environment__archived_at=None, environment__live__isnull=False)


def get_database_key(connection: Connection) -> str:
    """Return a digest that identifies the connection's database. It survives new credentials and a new role."""
    provider = registry.get_provider(connection.provider)
    accounts = provider.accounts(build_config(connection, {}))
    # Prefer the provider's own identification of the database, which needs no credentials, to the raw settings.
    identity = [accounts[0].as_json()] if accounts else [connection.base_url, connection.settings]
    # A private address can mean a different server behind each runner.
    document = json.dumps([identity, str(connection.runner_id)], sort_keys=True)
    return hashlib.sha256(document.encode()).hexdigest()


@cache
def _reads_catalogues(provider_class: type) -> bool:
    """Cached, because protocol checks are slow and every plan makes one per provider."""
    return issubclass(provider_class, SupportsCatalogue)
