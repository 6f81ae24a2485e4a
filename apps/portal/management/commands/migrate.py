"""Django's `migrate`, with checks of the server and its users, a schema baseline and generated database functions."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from django.core.management.base import CommandError, CommandParser
from django.core.management.commands import migrate
from django.db import connections

from apps.core.schema_version import has_pending_migrations, require_known_migrations
from apps.portal.database.functions import create_functions, list_missing_functions
from apps.portal.database.other_versions import require_other_versions_stopped
from apps.portal.database.schema_baseline import load_baseline
from apps.portal.database.version import require_supported_version
from rollback_portal.distribution import format_command

# With any of these, Django applies no migration.
NO_MIGRATION_OPTIONS = ("check_unapplied", "plan", "prune")
# With any of these, the caller does not want every migration applied, or wants them replayed.
SKIP_BASELINE_OPTIONS = (*NO_MIGRATION_OPTIONS, "app_label", "fake", "skip_baseline")
CAN_MIGRATE_SQL = """
SELECT coalesce(has_table_privilege(to_regclass('django_migrations'), 'INSERT'),
                has_schema_privilege(current_schema(), 'CREATE'))
"""


class Command(migrate.Command):
    """Refuses an unsupported server or an unprivileged role, with which the migrations would fail halfway."""

    help = "Check the Postgres version, then run Django's migrate. An empty database is built from a schema dump."

    def add_arguments(self, parser: CommandParser) -> None:
        """Add --skip-baseline to Django's options."""
        super().add_arguments(parser)
        parser.add_argument(
            "--skip-baseline", action="store_true", help="Replay every migration, even on an empty database."
        )

    def handle(self, *args: str, **options: Any) -> None:
        """Check the server version, load the baseline if the database is empty, migrate, and create the functions."""
        self.database = options["database"]
        require_supported_version(options["database"])
        applies_migrations = not any(options[name] for name in NO_MIGRATION_OPTIONS)
        if applies_migrations:
            require_known_migrations(options["database"])
            require_schema_privileges(options["database"], has_target=bool(options["migration_name"]))
            if has_pending_migrations(options["database"]):
                require_other_versions_stopped(options["database"])
        # The baseline is an SQL snapshot of the migrated schema. Options such as --plan and --fake rule it out.
        use_baseline = not any(options[name] for name in SKIP_BASELINE_OPTIONS)
        if use_baseline:
            was_loaded = load_baseline(options["database"])
            if was_loaded and options["verbosity"]:
                self.stdout.write("Loaded the schema baseline.")
        with allow_long_statements(self.database):
            super().handle(*args, **options)
        if applies_migrations:
            create_functions(options["database"], list_missing_functions(options["database"]))

    def migration_progress_callback(self, action: str, migration: Any = None, fake: bool = False) -> None:
        """`restore` migrates in one transaction, where Postgres cannot alter a table that has deferred checks."""
        if action == "apply_start":
            connection = connections[self.database]
            if connection.in_atomic_block:
                connection.check_constraints()
        super().migration_progress_callback(action, migration, fake)


@contextmanager
def allow_long_statements(alias: str) -> Iterator[None]:
    """Lift the portal's timeouts. A migration can rewrite a large table, or have to wait for a running `pg_dump`."""
    connection = connections[alias]
    if connection.in_atomic_block:  # the caller's transaction has its own timeouts
        yield
        return
    with connection.cursor() as cursor:
        cursor.execute("SET statement_timeout = 0; SET lock_timeout = '10min'")
    yield
    with connection.cursor() as cursor:
        cursor.execute("RESET statement_timeout; RESET lock_timeout")


def require_schema_privileges(alias: str, *, has_target: bool) -> None:
    """Raise CommandError if the role cannot change the schema, unless there is nothing to change."""
    with connections[alias].cursor() as cursor:
        cursor.execute(CAN_MIGRATE_SQL)
        (can_migrate,) = cursor.fetchone()
    if can_migrate:
        return
    if has_target or has_pending_migrations(alias) or list_missing_functions(alias):
        raise CommandError(
            "This database role cannot change the schema. Nothing was changed. "
            f"Run `{format_command('portal prepare')}`, which migrates as the owner role. "
            "With an external database, set DATABASE_OWNER_URL first."
        )
