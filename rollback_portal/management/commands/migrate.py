"""Django's `migrate`, with a check of the PostgreSQL version."""

from __future__ import annotations

from typing import Any

from django.core.management.commands import migrate

from rollback_portal.database_version import require_supported_version


class Command(migrate.Command):
    """Refuses an unsupported server, on which the migrations would fail halfway."""

    def handle(self, *args: Any, **options: Any) -> None:
        """Check the server version, then migrate."""
        require_supported_version(options["database"])
        super().handle(*args, **options)
