"""Finds the connections whose catalogue can be read, and identifies their databases. Calls no provider.

A hosted database belongs to a Compose project. It is read through the hosting connection for as long as the runner's
inventory lists it, so it takes no role, and the portal stores no consent.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping
from functools import cache

from django.db.models import Func, JSONField, Q, QuerySet, Value
from django.db.models.fields.json import KeyTextTransform
from django.db.models.functions import Trim

from apps.deployments.models import EnvironmentConnection
from apps.providers import registry
from apps.providers.connections import build_config
from apps.providers.models import Connection
from rollback_portal.runner.protocol import DatabaseEngine, JobKind
from rollback_portal.sdk.capabilities.catalogue import SupportsCatalogue

DATABASE_ROLES = ("database", "data")
COMPOSE_PROVIDER = "compose"
MAX_HOSTED_DATABASES = 20  # a runner's inventory is untrusted


def get_bindings() -> QuerySet[EnvironmentConnection]:
    """Return the environments' database connections that can read a catalogue, and hosts that offer a database."""
    return filter_bindings(list_catalogue_providers())


def list_catalogue_providers() -> tuple[str, ...]:
    return tuple(provider.slug for provider in registry.list_providers() if _reads_catalogues(type(provider)))


def filter_bindings(slugs: tuple[str, ...]) -> QuerySet[EnvironmentConnection]:
    """Like `get_bindings`, given the result of `list_catalogue_providers`."""
    hosted_databases = Func(
        "connection__runner__inventory",
        Value(JobKind.COMPOSE.value),
        Trim(KeyTextTransform("target", "connection__settings")),
        Value("databases"),
        function="jsonb_extract_path",
        output_field=JSONField(),
    )
    # In the order of jsonb, only an object with keys is greater than the empty one.
    return EnvironmentConnection.objects.alias(hosted_databases=hosted_databases).filter(
        Q(role__in=DATABASE_ROLES, connection__provider__in=slugs)
        | Q(role="hosting", connection__provider=COMPOSE_PROVIDER, hosted_databases__gt={})
    )


def get_active_bindings() -> QuerySet[EnvironmentConnection]:
    """Like `get_bindings`, without archived environments and those in which nothing is live."""
    return get_bindings().filter(environment__archived_at=None, environment__live__isnull=False)


def get_compose_target(connection: Connection) -> Mapping[str, object]:
    """Return the runner's description of the connection's Compose project, or {} if there is none."""
    if connection.provider != COMPOSE_PROVIDER or connection.runner is None:
        return {}
    targets: Mapping[str, Mapping[str, object]] = connection.runner.inventory.get(JobKind.COMPOSE, {})
    return targets.get(connection.settings.get("target", "").strip(), {})


def get_engines(connection: Connection) -> dict[str, DatabaseEngine | None]:
    """Return the engine of each database by its hosted name, which is "" for a database connection.

    An engine is None if only a newer runner knows it.
    """
    if connection.provider != COMPOSE_PROVIDER:
        return {"": DatabaseEngine.POSTGRES}
    databases = get_compose_target(connection).get("databases")
    if not isinstance(databases, dict):
        return {}
    engines = {}
    for name in sorted(databases)[:MAX_HOSTED_DATABASES]:
        reported = databases[name].get("engine") if isinstance(databases[name], dict) else None
        engines[name] = next((engine for engine in DatabaseEngine if engine == reported), None)
    return engines


def get_database_key(connection: Connection, hosted_name: str = "") -> str:
    """Return a digest that identifies the connection's database. It survives new credentials and a new role."""
    provider = registry.get_provider(connection.provider)
    accounts = provider.accounts(build_config(connection, {}))
    # Prefer the provider's own identification of the database, which needs no credentials, to the raw settings.
    identity = [accounts[0].as_json()] if accounts else [connection.base_url, connection.settings]
    # A private address can mean a different server behind each runner.
    document = json.dumps([identity, str(connection.runner_id)], sort_keys=True) + hosted_name
    return hashlib.sha256(document.encode()).hexdigest()


@cache
def _reads_catalogues(provider_class: type) -> bool:
    """Cached, because protocol checks are slow and every plan makes one per provider."""
    return issubclass(provider_class, SupportsCatalogue)
