"""Replaces the database with a dump, in a transaction that also covers the rest of the restore.

The dump is loaded through Django's connection instead of `psql`, so that the migrations, the freeze and the revocations
are committed with it or not at all.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import takewhile
from pathlib import Path

from django.conf import settings
from django.db import DEFAULT_DB_ALIAS, OperationalError, connection, connections, transaction
from psycopg.errors import DeadlockDetected

MAX_DROP_ATTEMPTS = 5  # a running portal can deadlock the drop, which then releases its locks
TIMEOUTS_SQL = """
SET LOCAL statement_timeout = 0; SET LOCAL idle_in_transaction_session_timeout = 0; SET LOCAL lock_timeout = '1min'
"""
RESET_SCHEMA_SQL = "DROP SCHEMA public CASCADE; CREATE SCHEMA public"
COPY_STATEMENT_RE = re.compile(rb"COPY \S+ .*FROM stdin;\r?\n")
END_OF_COPY_LINES = (b"\\.\n", b"\\.\r\n")
# The first two are commands for psql. Postgres 16 rejects the setting, which pg_restore 17 and newer always emit.
SKIPPED_PREFIXES = (b"\\restrict ", b"\\unrestrict ", b"SET transaction_timeout = 0;")


def get_owner_alias() -> str:
    return "owner" if "owner" in settings.DATABASES else DEFAULT_DB_ALIAS


@contextmanager
def owner_transaction() -> Iterator[None]:
    """Run all of this thread's queries in one transaction of the table owner, whichever alias they use."""
    application_connection = connections[DEFAULT_DB_ALIAS]
    connections[DEFAULT_DB_ALIAS] = connections[get_owner_alias()]
    try:
        with transaction.atomic():
            yield
    finally:
        connections[DEFAULT_DB_ALIAS] = application_connection


def replace_schema(script: Path) -> None:
    """Drop the schema and run the SQL script that `pg_restore` wrote. Call it in `owner_transaction`."""
    _execute(TIMEOUTS_SQL)
    _drop_schema()
    _run_script(script)
    _execute(f"RESET ALL; {TIMEOUTS_SQL}")  # the script changes settings such as the search path


def _drop_schema() -> None:
    for attempt in range(1, MAX_DROP_ATTEMPTS + 1):
        try:
            with transaction.atomic():
                _execute(RESET_SCHEMA_SQL)
            return
        except OperationalError as error:
            if not isinstance(error.__cause__, DeadlockDetected) or attempt == MAX_DROP_ATTEMPTS:
                raise


def _run_script(script: Path) -> None:
    statements: list[bytes] = []
    with script.open("rb") as lines, connection.wrap_database_errors, connection.connection.cursor() as cursor:
        for line in lines:
            if COPY_STATEMENT_RE.fullmatch(line):
                cursor.execute(b"".join(statements), prepare=False)
                statements.clear()
                with cursor.copy(line) as copy:
                    for row in takewhile(lambda row: row not in END_OF_COPY_LINES, lines):
                        copy.write(row)
            elif not line.startswith(SKIPPED_PREFIXES):
                statements.append(line)
        cursor.execute(b"".join(statements), prepare=False)


def _execute(statements: str) -> None:
    with connection.cursor() as cursor:
        cursor.execute(statements)
