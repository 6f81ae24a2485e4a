"""SQLite storage for simulator state and the request journal, synced to disk before each response."""

import json
import sqlite3
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Any

SCHEMA_SQL = """
create table if not exists meta (name text primary key, value text not null);
create table if not exists state (slug text primary key, body text not null);
create table if not exists journal (
    id integer primary key autoincrement, slug text not null, method text not null, path text not null,
    query text not null, headers text not null, digest text not null, body text not null,
    attempt_id text not null, fault text not null default '',
    received_at real not null, effect_at real, effects text, answered_at real, status integer, ending text
);
"""
MAX_JOURNAL_BODY_LENGTH = 8192  # the digest still covers the whole body


class Storage:
    """One SQLite file in the data directory, or an in-memory database if there is none."""

    def __init__(self, directory: Path | None) -> None:
        if directory:
            directory.mkdir(parents=True, exist_ok=True)
        self._db = sqlite3.connect(str(directory / "simulators.sqlite3") if directory else ":memory:")
        self._db.row_factory = sqlite3.Row
        self._db.execute("pragma journal_mode = wal")
        self._db.execute("pragma synchronous = full")
        self._db.executescript(SCHEMA_SQL)
        self._db.commit()

    def meta(self, name: str, value: str | None = None) -> str | None:
        """Return a metadata value, first writing it if `value` is given."""
        if value is not None:
            with self._db:
                self._db.execute("insert or replace into meta values (?, ?)", (name, value))
            return value
        row = self._db.execute("select value from meta where name = ?", (name,)).fetchone()
        return row["value"] if row else None

    def load_states(self) -> dict[str, Any]:
        """Return all stored states by slug."""
        rows = self._db.execute("select slug, body from state").fetchall()
        return {row["slug"]: json.loads(row["body"]) for row in rows}

    def save_states(
        self, states: dict[str, object], journal_id: int | None = None, effects: Sequence[object] = ()
    ) -> None:
        """Save states, and the effects of the journal entry that caused them, in one transaction."""
        with self._db:
            for slug, state in states.items():
                self._db.execute("insert or replace into state values (?, ?)", (slug, json.dumps(state)))
            if journal_id is not None:
                self._db.execute(
                    "update journal set effect_at = ?, effects = ? where id = ?",
                    (time.time(), json.dumps(effects), journal_id),
                )

    def record_request(self, **fields: Any) -> int:
        """Insert a journal entry for a mutating request and return its id."""
        fields["body"] = fields["body"][:MAX_JOURNAL_BODY_LENGTH]
        columns = ", ".join(fields)
        placeholders = ", ".join("?" for _ in fields)
        with self._db:
            cursor = self._db.execute(
                f"insert into journal ({columns}) values ({placeholders})",  # noqa: S608 # names come from code
                tuple(fields.values()),
            )
        return int(cursor.lastrowid or 0)

    def record_response(self, journal_id: int, status: int | None, outcome: str) -> None:
        """Record how a request ended: `answered`, or the kind of injected fault."""
        with self._db:
            self._db.execute(
                "update journal set answered_at = ?, status = ?, ending = ? where id = ?",
                (time.time(), status, outcome, journal_id),
            )

    def list_journal(self, *, slug: str = "", after: int = 0, limit: int = 1000) -> list[dict[str, object]]:
        """Return the journal entries after an id, oldest first, optionally for one provider."""
        rows = self._db.execute(
            "select * from journal where id > :after and (:slug = '' or slug = :slug) order by id limit :limit",
            {"after": after, "slug": slug, "limit": limit},
        ).fetchall()
        return [_parse_journal_row(row) for row in rows]

    def clear(self) -> None:
        """Delete all states and journal entries. Journal ids are not reused."""
        with self._db:
            self._db.execute("delete from state")
            self._db.execute("delete from journal")

    def close(self) -> None:
        self._db.close()


def _parse_journal_row(row: sqlite3.Row) -> dict[str, object]:
    journal_entry = dict(row)
    for column, default in (("query", "{}"), ("headers", "{}"), ("effects", "[]")):
        journal_entry[column] = json.loads(journal_entry[column] or default)
    return journal_entry
