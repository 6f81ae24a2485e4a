"""Compares the migrations that a database has recorded with those of this version."""

from __future__ import annotations

import pkgutil
from functools import cache
from typing import NamedTuple

from django.apps import apps
from django.core.management.base import CommandError
from django.db import DEFAULT_DB_ALIAS, connections
from django.db.migrations.executor import MigrationExecutor

from rollback_portal.distribution import VERSION
from rollback_portal.text import join_names

MAX_LISTED_MIGRATIONS = 3


class MigrationKey(NamedTuple):
    app: str
    name: str

    @property
    def number(self) -> str:
        """The zero-padded number that the name starts with."""
        return self.name.partition("_")[0]


class NewerDatabaseError(CommandError):
    """A newer version has migrated the database. The message is shown to the operator."""


@cache
def list_migration_files() -> frozenset[MigrationKey]:
    """Return the modules in every app's `migrations` package, without importing them."""
    return frozenset(
        MigrationKey(app.label, module.name)
        for app in apps.get_app_configs()
        for module in pkgutil.iter_modules([f"{app.path}/migrations"])
    )


def list_applied_migrations(alias: str = DEFAULT_DB_ALIAS) -> list[MigrationKey]:
    """Return the recorded migrations, in the order in which they were applied."""
    with connections[alias].cursor() as cursor:
        cursor.execute("SELECT to_regclass('django_migrations') IS NULL")
        if cursor.fetchone()[0]:
            return []
        cursor.execute("SELECT app, name FROM django_migrations ORDER BY id")
        return [MigrationKey(*row) for row in cursor.fetchall()]


def has_pending_migrations(alias: str = DEFAULT_DB_ALIAS) -> bool:
    """Return True if `migrate` has work to do. The migrations are imported only if one of them is not recorded."""
    if list_migration_files().issubset(list_applied_migrations(alias)):
        return False
    executor = MigrationExecutor(connections[alias])
    return bool(executor.migration_plan(executor.loader.graph.leaf_nodes()))


def list_newer_migrations(alias: str = DEFAULT_DB_ALIAS) -> list[str]:
    """Return the recorded migrations that come from a newer version.

    Squashed and deleted migrations stay recorded, but their numbers are not above the last one of their app. Removed
    apps stay recorded too, but their migrations were applied before the last one of this version.
    """
    files = list_migration_files()
    applied = list_applied_migrations(alias)
    last_numbers = {migration.app: migration.number for migration in sorted(files)}
    missing = set(files)
    newer = []
    for migration in applied:
        if migration.app in last_numbers:
            is_newer = migration.number > last_numbers[migration.app]
        else:
            is_newer = not missing
        if is_newer:
            newer.append(f"{migration.app}.{migration.name}")
        missing.discard(migration)
    return newer


def require_known_migrations(alias: str = DEFAULT_DB_ALIAS) -> None:
    """Raise NewerDatabaseError if a newer version has migrated the database."""
    if newer := list_newer_migrations(alias):
        raise NewerDatabaseError(
            f"The database was migrated by a version newer than {VERSION} "
            f"({join_names(newer, limit=MAX_LISTED_MIGRATIONS)}). Run that version, or revert the upgrade by restoring "
            "the backup from before it. See “Revert an upgrade” in docs/administer/upgrade.md."
        )
