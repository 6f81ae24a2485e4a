"""Loads a connection's configuration, with its decrypted credentials and its runner."""

from __future__ import annotations

import hmac
from collections.abc import Mapping
from dataclasses import replace
from typing import Any
from uuid import UUID

from django.conf import settings

from apps.providers.connections import destinations
from apps.providers.connections.cloud_identity import add_identity
from apps.providers.encryption import (
    DecryptionError,
    EncryptionKeysError,
    decrypt,
)
from apps.providers.models import Connection
from apps.providers.registry import UnknownProviderError
from apps.providers.runners.channel import DatabaseChannel
from rollback_portal.sdk.contract import ConnectionConfig, ProviderError


class CredentialsWithheldError(DecryptionError, ProviderError):
    """The credentials were entered for another destination. Handled like unreadable ones, or like a failed request."""


def get_encryption_context(connection: Connection) -> str:
    """Return the context that binds a ciphertext to this connection's row."""
    return f"connection:{connection.pk}"


def read_credentials(connection: Connection) -> Mapping[str, Any]:
    """Decrypt the credentials for local use. Raises DecryptionError or EncryptionKeysError.

    To make a request, use `load_config`, which also checks that they were entered for the connection's current server.
    """
    ciphertext = connection.encrypted_credentials
    return dict(decrypt(ciphertext, get_encryption_context(connection))) if ciphertext else {}


def read_credentials_or_empty(connection: Connection) -> Mapping[str, object]:
    """Like `read_credentials`, but empty if decryption fails, in which case all must be entered again."""
    try:
        return read_credentials(connection)
    except DecryptionError, EncryptionKeysError:
        return {}


def get_withheld_reason(connection: Connection) -> str:
    """Return an error message if the credentials were entered for a different server, or else "".

    The portal refuses to send such credentials, so that editing a connection cannot leak them.
    """
    try:
        _require_bound_destination(connection, read_credentials_or_empty(connection))
    except CredentialsWithheldError as error:
        return str(error)
    except UnknownProviderError:  # without its plugin, a connection sends nothing
        return ""
    return ""


def load_config(connection: Connection) -> ConnectionConfig:
    """Return the connection's URL, settings, decrypted credentials and runner, for requests to its provider.

    Raises CredentialsWithheldError if the credentials were entered for a different server, and DecryptionError or
    EncryptionKeysError if they cannot be decrypted. All have a user-facing message.
    """
    credentials = read_credentials(connection)
    _require_bound_destination(connection, credentials)
    config = build_config(connection, credentials)
    if config.runner and destinations.list_secret_names(connection, credentials):
        # Requests go through a self-hosted runner, via a job table. With `has_secrets`, only the machine that is
        # enrolled now can receive them, and not one that later enrols as the same runner.
        runner_channel = DatabaseChannel(connection, has_secrets=True)
        return replace(config, runner=runner_channel)
    return config


def load_offline_config(connection: Connection) -> ConnectionConfig:
    """Return the configuration, even with withheld credentials, for a provider method that makes no request."""
    return build_config(connection, read_credentials(connection))


def build_config(connection: Connection, credentials: Mapping[str, object]) -> ConnectionConfig:
    """Return the connection's configuration with the given credentials."""
    runner_channel = DatabaseChannel(connection) if connection.runner_id else None
    config = ConnectionConfig(connection.base_url, connection.settings, credentials, connection.name, runner_channel)
    config = replace(config, fingerprint_key=derive_fingerprint_key(connection.organisation_id))
    return add_identity(config, connection.organisation_id)  # what the organisation needs to assume a cloud role


def derive_fingerprint_key(organisation_id: UUID) -> bytes:
    """Return the organisation's HMAC key for fingerprints of environment variables."""
    return hmac.new(settings.SECRET_KEY.encode(), f"variables:{organisation_id}".encode(), "sha256").digest()


def _require_bound_destination(connection: Connection, credentials: Mapping[str, object]) -> None:
    """Raise CredentialsWithheldError if the connection no longer points to the server they were entered for."""
    if differences := destinations.list_differences(connection, credentials):
        raise CredentialsWithheldError(
            f"The credentials for “{connection.name}” are withheld because its destination changed "
            f"({destinations.join_labels(differences)}). On the connection's page, an administrator can enter them "
            "again or request a second user's approval."
        )
