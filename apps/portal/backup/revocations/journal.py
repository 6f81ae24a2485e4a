"""Keeps snapshots of the replaced database until their revocations have been reapplied.

The journal is a table that is created in the transaction that loads the backup. It therefore exists exactly while a
restore is unfinished, and any machine can finish that restore. It has no model, because a backup's schema can be older.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from datetime import datetime
from typing import Any
from uuid import UUID

from django.conf import settings
from django.db import DatabaseError, connections, transaction
from django.db.migrations.loader import MigrationLoader
from django.db.models import Model
from psycopg import sql

from apps.accounts.models import Token
from apps.portal.backup.dump import ChainPosition
from apps.portal.backup.revocations.snapshot import FIELDS_BY_MODEL, SAVED_KINDS, Snapshot
from apps.timeline.models import Event

# A running portal serves the restored data at once, so sessions and revoked tokens must not wait for the migrations.
# A backup that was taken during an unfinished restore already has the table.
SAVE_SQL = sql.SQL("""
    SET LOCAL search_path = public;
    CREATE TABLE IF NOT EXISTS restore_journal (id bigint GENERATED ALWAYS AS IDENTITY, snapshot text NOT NULL);
    INSERT INTO restore_journal (snapshot) SELECT unnest({snapshots}::text[]);
    DELETE FROM django_session;
    UPDATE accounts_token SET secret_hash = '' WHERE revoked_at IS NULL AND id = ANY ({token_ids}::uuid[]);
""")


def build_save_sql(backup_made_at: str, backup_heads: Mapping[UUID, ChainPosition]) -> str:
    """Read the database that is about to be replaced, and return the SQL that saves its snapshot after the backup."""
    snapshots = load_snapshots()
    for snapshot in snapshots:
        if snapshot.backup_made_at != datetime.fromisoformat(backup_made_at):  # it was compared with another backup
            snapshot.comparable_ids = set()
            snapshot.backup_made_at = datetime.fromisoformat(backup_made_at)
    # After an unfinished restore, the database itself has revived access, which is no later change.
    snapshots.append(_take_snapshot(datetime.fromisoformat(backup_made_at), {} if snapshots else backup_heads))
    tokens = [token for snapshot in snapshots for token in snapshot.get_rows(Token).values()]
    return SAVE_SQL.format(
        snapshots=[_serialise(snapshot) for snapshot in snapshots],
        token_ids=[token.pk for token in tokens if token.revoked_at],
    ).as_string()


def is_restore_unfinished(using: str = "default") -> bool:
    with connections[using].cursor() as cursor:
        cursor.execute("SELECT to_regclass('restore_journal') IS NOT NULL")
        return bool(cursor.fetchone()[0])


def load_snapshots() -> list[Snapshot]:
    """Return the snapshots of an unfinished restore, oldest first."""
    if not is_restore_unfinished(_get_owner_alias()):
        return []
    with connections[_get_owner_alias()].cursor() as cursor:
        cursor.execute("SELECT snapshot FROM restore_journal ORDER BY id")
        documents = [json.loads(text) for (text,) in cursor.fetchall()]
    return [
        Snapshot(
            tables=document["tables"],
            backup_made_at=datetime.fromisoformat(document["backup_made_at"]),
            comparable_ids=set(map(UUID, document["comparable_ids"])),
            problems=document["problems"],
        )
        for document in documents
    ]


def delete() -> None:
    with connections[_get_owner_alias()].cursor() as cursor:
        cursor.execute("DROP TABLE IF EXISTS restore_journal")


def _serialise(snapshot: Snapshot) -> str:
    document = {
        "tables": snapshot.tables,
        "backup_made_at": snapshot.backup_made_at,
        "comparable_ids": list(snapshot.comparable_ids),
        "problems": snapshot.problems,
    }
    return json.dumps(document, default=str)  # DjangoJSONEncoder would truncate times to milliseconds


def _take_snapshot(backup_made_at: datetime, backup_heads: Mapping[UUID, ChainPosition]) -> Snapshot:
    """Read whatever can be read. A damaged database is a reason to restore, so it must not prevent that."""
    snapshot = Snapshot({}, backup_made_at, set(), [])
    unreadable_tables = []
    for model in FIELDS_BY_MODEL:
        try:
            snapshot.tables[model._meta.db_table] = _read_rows(model)
        except DatabaseError:
            unreadable_tables.append(model._meta.db_table)
    if not snapshot.tables:
        snapshot.problems.append("The replaced database was empty or unreadable.")
        return snapshot
    if unreadable_tables:
        snapshot.problems.append(
            f"These tables of the replaced database were unreadable: {', '.join(unreadable_tables)}."
        )
    try:
        with transaction.atomic(using=_get_owner_alias()):
            if _has_current_schema():
                snapshot.comparable_ids = _find_continued_organisations(backup_heads)
            else:
                snapshot.problems.append("The replaced database had the schema of an older or newer version.")
    except DatabaseError:
        snapshot.problems.append("The history of the replaced database was unreadable.")
    return snapshot


def _read_rows(model: type[Model]) -> list[dict[str, Any]]:
    rows = model._base_manager.using(_get_owner_alias()).order_by()
    if model is Event:
        rows = rows.filter(kind__in=[kind.name for kind in SAVED_KINDS])
    with transaction.atomic(using=rows.db), connections[rows.db].cursor() as cursor:
        cursor.execute("SET LOCAL statement_timeout = '15min'")  # the audit log has no index on `kind`
        return list(rows.values("id", *FIELDS_BY_MODEL[model]))


def _has_current_schema() -> bool:
    loader = MigrationLoader(connections[_get_owner_alias()])
    latest_migrations = loader.graph.leaf_nodes()
    if not all(migration in loader.applied_migrations for migration in latest_migrations):
        return False
    # Squashed migrations and removed apps stay recorded as applied, but do not come from a newer version.
    squashed = {replaced for migration in loader.replacements.values() for replaced in migration.replaces}
    latest_by_app = dict(latest_migrations)
    return all(name <= latest_by_app.get(app, name) for app, name in loader.applied_migrations.keys() - squashed)


def _find_continued_organisations(backup_heads: Mapping[UUID, ChainPosition]) -> set[UUID]:
    """Return the organisations whose audit log contains the backup's last entry."""
    events = Event.objects.using(_get_owner_alias())
    return {
        organisation_id
        for organisation_id, head in backup_heads.items()
        if events.filter(organisation_id=organisation_id, seq=head.seq, hash=head.hash).exists()
    }


def _get_owner_alias() -> str:
    """Return the table owner's connection. After an interrupted restore, the application role has no privileges."""
    return "owner" if "owner" in settings.DATABASES else "default"
