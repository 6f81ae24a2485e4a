"""Backups for tests that run in one transaction. `test_backup.py` uses real files."""

from datetime import datetime

import pytest
from django.db import connection, transaction
from django.test import Client

from apps.accounts.models import Person, Token
from apps.core.clock import database_now, format_timestamp
from apps.portal.backup import clock_reading
from apps.portal.backup.dump import ChainPosition
from apps.portal.backup.revocations import journal
from apps.portal.backup.revocations.preview import format_preview
from apps.portal.backup.revocations.reapply import reapply_revocations
from apps.portal.backup.revocations.report import Report
from apps.timeline.models import ChainHead
from tests.accounts.factories import PersonFactory
from tests.db_snapshots import read_rows
from tests.db_triggers import constraints_disabled

COLUMNS_SQL = """SELECT string_agg(quote_ident(attname), ', ') FROM pg_attribute
    WHERE attrelid = %s::regclass AND attnum > 0 AND NOT attisdropped AND attgenerated = ''"""


class Backup:
    """A savepoint stands in for the backup, and rolling back to it for loading the dump."""

    def __init__(self) -> None:
        assert connection.in_atomic_block, "Outside a transaction, a savepoint does nothing."
        self.time = database_now()
        self.made_at = format_timestamp(self.time)
        self.heads = {head.pk: ChainPosition(head.seq, bytes(head.hash)) for head in ChainHead.objects.all()}
        self.savepoint = transaction.savepoint()

    def preview(self, skip_since: datetime | None = None) -> list[str]:
        return list(format_preview(self.time, self.heads, skip_since))

    def load(self, skip_since: datetime | None = None) -> None:
        save_sql = journal.build_save_sql(self.made_at, self.heads, skip_since) + clock_reading.build_save_sql()
        self.replace_rows()
        execute(save_sql)

    def replace_rows(self) -> None:
        transaction.savepoint_rollback(self.savepoint)

    def restore(self, skip_since: datetime | None = None) -> Report:
        self.load(skip_since)
        return reapply_revocations()


class NewerBackup(Backup):
    """A copy of all rows, because restoring an older backup destroys the later savepoints."""

    def __init__(self) -> None:
        super().__init__()
        self.rows = read_rows()

    def replace_rows(self) -> None:
        connection.check_constraints()  # or the deferred trigger would chain events that are deleted below
        with constraints_disabled() as cursor:
            cursor.execute("DROP TABLE IF EXISTS restore_journal, restore_history")
            for table in read_rows():
                cursor.execute(f"DELETE FROM {table}")
            for table, rows in self.rows.items():
                cursor.execute(COLUMNS_SQL, [table])
                (columns,) = cursor.fetchone()
                cursor.execute(
                    f"INSERT INTO {table} ({columns}) SELECT {columns} FROM unnest(%s::text[]::{table}[])", [rows]
                )
        execute("SET LOCAL session_replication_role = origin")


def execute(statement: str) -> None:
    with connection.cursor() as cursor:
        cursor.execute(statement)


def reload(row):
    return type(row)._base_manager.get(pk=row.pk)


def is_accepted(token: Token) -> bool:
    return Client().get("/api/v1/incidents", headers=token.header).status_code == 200


@pytest.fixture(autouse=True)
def single_connection(monkeypatch: pytest.MonkeyPatch) -> None:
    """The owner's connection cannot see the test's uncommitted rows."""
    monkeypatch.setattr(journal, "_get_owner_alias", lambda: "default")


@pytest.fixture
def admin() -> Person:
    return PersonFactory(roles=["admin", "cto"], name="Ada Admin")


@pytest.fixture
def colleague(admin: Person) -> Person:
    return PersonFactory(organisation=admin.organisation, roles=["cto"], name="Zoe Leaver", email="zoe@example.com")
