"""Keeps snapshots of the replaced database until their revocations have been reapplied.

The journal is a table that a restore creates and drops within its transaction. Versions up to 0.11.0 committed it, so
one that was interrupted leaves it for `prepare` or the next restore. It has no model: a backup's schema can be older.

A second table, `restore_history`, keeps a redacted copy of each snapshot, and every restore carries it over.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from typing import Any
from uuid import UUID, uuid4

from django.conf import settings
from django.core.exceptions import ValidationError
from django.db import DatabaseError, OperationalError, connections, transaction
from django.db.models import Model
from django.utils import timezone
from psycopg import sql
from psycopg.errors import IoError, UndefinedFile

from apps.accounts.models import Token
from apps.core.clock import database_now
from apps.core.schema_version import has_pending_migrations, list_newer_migrations
from apps.portal.backup.dump import ChainPosition
from apps.portal.backup.revocations.kinds import REAPPLIED_KINDS, SAVED_KINDS
from apps.portal.backup.revocations.redaction import KEPT_FIELDS_BY_MODEL, redact_snapshot
from apps.portal.backup.revocations.snapshot import FIELDS_BY_MODEL, Snapshot, find_complete_ids
from apps.timeline.models import Event

JOURNAL_QUERY = "SELECT snapshot FROM restore_journal ORDER BY id"
HISTORY_QUERY = "SELECT snapshot FROM restore_history"
OPTIONAL_FIELDS = {"incident_id", "seq", "muted_incident_ids"}  # earlier versions did not save them
DAMAGED_MESSAGE = "Some revocations that a restore had saved were unreadable."

# A backup that was taken during or after a restore already has the tables.
SAVE_SQL = sql.SQL("""
    SET LOCAL search_path = public;
    CREATE TABLE IF NOT EXISTS restore_journal (id bigint GENERATED ALWAYS AS IDENTITY, snapshot text NOT NULL);
    INSERT INTO restore_journal (snapshot) SELECT unnest({snapshots}::text[]);
    CREATE TABLE IF NOT EXISTS restore_history (id uuid PRIMARY KEY, snapshot text NOT NULL);
    INSERT INTO restore_history SELECT * FROM unnest({history_ids}::uuid[], {history}::text[])
        ON CONFLICT (id) DO UPDATE SET snapshot = excluded.snapshot;
    DELETE FROM django_session;
    UPDATE accounts_token SET secret_hash = '' WHERE revoked_at IS NULL AND id = ANY ({token_ids}::uuid[]);
""")


def build_save_sql(
    backup_made_at: str, backup_heads: Mapping[UUID, ChainPosition], skip_since: datetime | None = None
) -> str:
    """Read the database that is about to be replaced, and return the SQL that saves its snapshot after the backup."""
    snapshots = collect_snapshots(datetime.fromisoformat(backup_made_at), backup_heads, skip_since)
    copies = [snapshot if snapshot.is_redacted else redact_snapshot(snapshot, backup_heads) for snapshot in snapshots]
    history = [copy for copy in copies if not copy.is_damaged and (copy.get_rows(Event) or copy.skipped_since)]
    snapshots = select_applicable(snapshots)
    return SAVE_SQL.format(
        snapshots=[_serialise(snapshot) for snapshot in snapshots],
        history_ids=[snapshot.id for snapshot in history],
        history=[_serialise(snapshot) for snapshot in history],
        token_ids=[
            token.pk for snapshot in snapshots for token in snapshot.get_rows(Token).values() if token.revoked_at
        ],
    ).as_string()


def collect_snapshots(
    backup_made_at: datetime, backup_heads: Mapping[UUID, ChainPosition], skip_since: datetime | None
) -> list[Snapshot]:
    """Return the snapshots of an unfinished restore, a new one, and then the redacted ones. Changes nothing."""
    unfinished = [snapshot for snapshot in load_snapshots() if not snapshot.is_redacted]
    # After an unfinished restore, the database itself has revived access, which is no later change.
    snapshots = [*unfinished, _take_snapshot(backup_made_at, {} if unfinished else backup_heads)]
    history = _read_snapshots("restore_history", HISTORY_QUERY)
    # Repeating an interrupted restore without the option must not reapply what the operator left out.
    skip_since = skip_since or min((old.skipped_since for old in unfinished if old.skipped_since), default=None)
    for snapshot in snapshots:
        snapshot.skipped_since = skip_since
        if snapshot.backup_made_at != backup_made_at:  # it was compared with another backup
            snapshot.comparable_ids = set()
            snapshot.backup_made_at = backup_made_at

    complete_ids = find_complete_ids(snapshots)
    unfinished_ids = {snapshot.id for snapshot in unfinished}
    for snapshot in sorted(history, key=lambda snapshot: snapshot.taken_at, reverse=True):
        if snapshot.id not in unfinished_ids:
            snapshot.backup_made_at = backup_made_at
            snapshot.ignored_ids = complete_ids
            if skip_since and skip_since < snapshot.taken_at:
                snapshot.skipped_since = min(skip_since, snapshot.skipped_since or skip_since)
            snapshots.append(snapshot)
    return snapshots


def select_applicable(snapshots: Sequence[Snapshot]) -> list[Snapshot]:
    """Leave out the snapshots of restores that preceded the backup, because the backup has their result."""
    return [
        snapshot for snapshot in snapshots if not snapshot.is_redacted or snapshot.taken_at > snapshot.backup_made_at
    ]


def is_restore_unfinished(using: str = "default") -> bool:
    with connections[using].cursor() as cursor:
        cursor.execute("SELECT to_regclass('restore_journal') IS NOT NULL")
        return bool(cursor.fetchone()[0])


def load_snapshots() -> list[Snapshot]:
    """Return the snapshots of an unfinished restore, in the order in which to apply them."""
    return _read_snapshots("restore_journal", JOURNAL_QUERY)


def delete() -> None:
    with connections[_get_owner_alias()].cursor() as cursor:
        cursor.execute("DROP TABLE IF EXISTS restore_journal")


def _read_snapshots(table: str, query: str) -> list[Snapshot]:
    """Return a table's snapshots, with a damaged one for whatever is unreadable. That must not prevent a restore."""
    try:
        with transaction.atomic(using=_get_owner_alias()), connections[_get_owner_alias()].cursor() as cursor:
            cursor.execute("SELECT to_regclass(%s) IS NULL", [table])
            if cursor.fetchone()[0]:
                return []
            cursor.execute(query)
            texts = [text for (text,) in cursor.fetchall()]
    except DatabaseError as error:
        # After a lost connection or a timeout, the snapshots may be intact, so they must not be dropped.
        if isinstance(error, OperationalError) and not isinstance(error.__cause__, IoError | UndefinedFile):
            raise
        return [_build_damaged_snapshot()]
    snapshots = []
    for text in texts:
        try:
            snapshots.append(_deserialise(text))
        except AttributeError, KeyError, TypeError, ValidationError, ValueError:
            snapshots.append(_build_damaged_snapshot())
    return snapshots


def _build_damaged_snapshot() -> Snapshot:
    now = timezone.now()
    return Snapshot({}, now, set(), [DAMAGED_MESSAGE], taken_at=now, is_damaged=True)


def _serialise(snapshot: Snapshot) -> str:
    document = {
        "tables": snapshot.tables,
        "backup_made_at": snapshot.backup_made_at,
        "comparable_ids": list(snapshot.comparable_ids),
        "problems": snapshot.problems,
        "taken_at": snapshot.taken_at,
        "id": snapshot.id,
        "skipped_since": snapshot.skipped_since,
        "is_redacted": snapshot.is_redacted,
        "ignored_ids": list(snapshot.ignored_ids),
        "is_damaged": snapshot.is_damaged,
    }
    return json.dumps(document, default=str)  # DjangoJSONEncoder would truncate times to milliseconds


def _deserialise(text: str) -> Snapshot:
    """Parse a snapshot and all its rows, so that damage is found now. Version 0.10.0 saved only the first four keys."""
    document = json.loads(text)
    snapshot = Snapshot(
        tables=document["tables"],
        backup_made_at=_parse_time(document["backup_made_at"]),
        comparable_ids=set(map(UUID, document["comparable_ids"])),
        problems=[str(problem) for problem in document["problems"]],
        taken_at=_parse_time(document["taken_at"]) if "taken_at" in document else timezone.now(),
        id=UUID(document["id"]) if "id" in document else uuid4(),
        skipped_since=_parse_time(document["skipped_since"]) if document.get("skipped_since") else None,
        is_redacted=document.get("is_redacted", False),
        ignored_ids=set(map(UUID, document.get("ignored_ids", []))),
        is_damaged=document.get("is_damaged", False),
    )
    for model, fields in FIELDS_BY_MODEL.items():
        expected = KEPT_FIELDS_BY_MODEL.get(model, fields) if snapshot.is_redacted else fields
        # A missing field would get its default, such as an empty password, and count as a change.
        if any(
            {"id", *expected} - OPTIONAL_FIELDS - row.keys() for row in snapshot.tables.get(model._meta.db_table, [])
        ):
            raise ValueError(f"A row of {model._meta.db_table} is incomplete.")
        snapshot.get_rows(model)
    if not all(event.occurred_at and isinstance(event.details, dict) for event in snapshot.get_rows(Event).values()):
        raise ValueError("An event is incomplete.")
    return snapshot


def _parse_time(text: str) -> datetime:
    return datetime.fromisoformat(text).astimezone(UTC)


def _take_snapshot(backup_made_at: datetime, backup_heads: Mapping[UUID, ChainPosition]) -> Snapshot:
    """Read whatever can be read. A damaged database is a reason to restore, so it must not prevent that."""
    snapshot = Snapshot({}, backup_made_at, set(), [], taken_at=database_now())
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
    if snapshot.has_table(Event):
        # Earlier events matter only where they explain a revocation, and there can be years of the other kinds.
        later_ids = {event.pk for event in snapshot.list_events_after(backup_heads)}
        reapplied_names = {kind.name for kind in REAPPLIED_KINDS}
        rows = snapshot.tables[Event._meta.db_table]
        rows[:] = [row for row in rows if row["id"] in later_ids or row["kind"] in reapplied_names]
    return snapshot


def _read_rows(model: type[Model]) -> list[dict[str, Any]]:
    rows = model._base_manager.using(_get_owner_alias()).order_by()
    if model is Event:
        rows = rows.filter(kind__in=[kind.name for kind in SAVED_KINDS])
    with transaction.atomic(using=rows.db), connections[rows.db].cursor() as cursor:
        cursor.execute("SET LOCAL statement_timeout = '15min'")  # the audit log has no index on `kind`
        return list(rows.values("id", *FIELDS_BY_MODEL[model]))


def _has_current_schema() -> bool:
    return not has_pending_migrations(_get_owner_alias()) and not list_newer_migrations(_get_owner_alias())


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
