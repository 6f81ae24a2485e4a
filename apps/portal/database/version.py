"""Enforces the minimum Postgres version."""

from __future__ import annotations

from contextlib import closing

from django.core.management.base import CommandError
from django.db import connections

from apps.portal.database.pooler_check import open_raw_connection

MIN_POSTGRES_VERSION = 16


def major_version(alias: str = "default") -> int:
    """Return the server's major version.

    Uses a connection of its own, because Django raises an error on connecting to a server older than 14.
    """
    with connections[alias].wrap_database_errors, closing(open_raw_connection(alias)) as direct_connection:
        return direct_connection.info.server_version // 10000  # version 16.4 is reported as 160004


def version_error(version: int) -> str:
    """Return why this major version cannot be used, or an empty string if it is supported."""
    if version >= MIN_POSTGRES_VERSION:
        return ""
    return f"Postgres {version} is not supported: upgrade the server to version {MIN_POSTGRES_VERSION} or newer."


def require_supported_version(alias: str = "default") -> None:
    """Raise CommandError if the server is too old. Call it before the first write."""
    if message := version_error(major_version(alias)):
        raise CommandError(message)
