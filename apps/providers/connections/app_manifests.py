"""App manifests, for providers whose app an administrator creates from one."""

from __future__ import annotations

from apps.providers import registry
from apps.providers.connections import listeners, webhooks
from apps.providers.models import Connection
from rollback_portal.sdk.capabilities.app_manifest import AppManifest, SupportsAppManifest
from rollback_portal.sdk.capabilities.inbound_events import SupportsSocketEvents
from rollback_portal.sdk.contract import Provider


def build_initial_manifest(provider: Provider) -> AppManifest | None:
    """Return the manifest for a connection that does not exist yet, and therefore has no webhook URL."""
    return provider.build_app_manifest("") if isinstance(provider, SupportsAppManifest) else None


def build_manifest(connection: Connection) -> AppManifest | None:
    """Return the connection's manifest, with its webhook URL unless it receives events over a socket."""
    provider = registry.get_provider(connection.provider)
    if not isinstance(provider, SupportsAppManifest):
        return None
    uses_socket = isinstance(provider, SupportsSocketEvents) and listeners.is_socket_configured(connection)
    webhook_url = "" if uses_socket else webhooks.get_webhook_url(connection)
    return provider.build_app_manifest(webhook_url)
