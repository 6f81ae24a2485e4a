"""Collects a campaign's evidence: client histories, provider journal, database rows, anchors and logs."""

from __future__ import annotations

import json
import sqlite3
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import datetime
from pathlib import Path
from typing import Any

from django.db import connection

from tests.faults.evidence import Evidence, Frame, JournalEntry, Limits, Operation, RunSnapshot, ViewerSession
from tests.faults.evidence_files import read_anchors, read_history
from tests.faults.rows import (
    ApprovalRequest,
    Attempt,
    Cursor,
    Event,
    FailedEvent,
    Freeze,
    Group,
    Notice,
    Rollback,
    Step,
    Vote,
)

ROLLBACKS_SQL = """SELECT r.*, p.canonical, encode(sha256(p.canonical), 'hex') AS digest FROM rollbacks_rollback r
  JOIN rollbacks_plan p ON p.organisation_id = r.organisation_id AND p.id = r.plan_id"""
GROUPS_SQL = """SELECT g.*, j.content_hash AS plan_hash FROM rollbacks_rollbackgroup g
  JOIN approvals_jointapproval j ON j.id = g.joint_approval_id"""
ATTEMPTS_SQL = """SELECT a.*, a.xmin::text::bigint AS written, ARRAY(SELECT e.outcome FROM rollbacks_attemptevidence e
  WHERE e.attempt_id = a.id ORDER BY e.at) AS late FROM rollbacks_attempt a"""
HEADS_SQL = "SELECT * FROM timeline_head"
COMMITTED_AT_SQL = "coalesce(pg_xact_commit_timestamp((transaction % 4294967296)::text::xid), recorded_at)"
SEARCHED_COLUMN_TYPES = ("text", "character varying", "jsonb", "json", "ARRAY", "bytea")


def collect(
    *,
    histories: Iterable[Path] = (),
    journal: Iterable[Mapping[str, Any]] = (),
    states: Mapping[str, Any] | None = None,
    anchors: Iterable[Path] = (),
    logs: Iterable[Path] = (),
    canaries: Mapping[str, str] | None = None,
    texts: Mapping[str, str] | None = None,
    frames: Iterable[Frame] = (),
    operations: Iterable[Operation] = (),
    viewings: Iterable[ViewerSession] = (),
    sightings: Iterable[RunSnapshot] = (),
    moved: Iterable[str] = (),
    healed_at: float | None = None,
    limits: Limits | None = None,
) -> Evidence:
    """Read all evidence from Django's default database and the given files; takes seconds for 2,000 runs.

    `journal` holds the entries from the simulators' control endpoint, `states` their state by slug, `canaries` planted
    secrets by printable name, and `healed_at` the Unix time at which the last fault ended.
    """
    secrets = dict(canaries or {})
    return Evidence(
        collected_at=time.time(),
        healed_at=healed_at,
        limits=limits or Limits(),
        operations=[*operations, *(operation for path in histories for operation in read_history(path))],
        journal=[parse_entry(entry) for entry in journal],
        states=states or {},
        rollbacks={row.id: row for row in map(_build_rollback, _fetch_rows(ROLLBACKS_SQL))},
        groups={str(row["id"]): Group(**_extract_fields(row, Group)) for row in _fetch_rows(GROUPS_SQL)},
        steps=[_build_step(row) for row in _fetch_rows("SELECT * FROM rollbacks_step")],
        attempts={row.id: row for row in map(_build_attempt, _fetch_rows(ATTEMPTS_SQL))},
        questions={row.id: row for row in _read_approval_requests()},
        freezes=_read_freezes(events := _read_events()),
        events=events,
        heads={str(row["organisation_id"]): (row["seq"], bytes(row["hash"]).hex()) for row in _fetch_rows(HEADS_SQL)},
        notices={row.id: row for row in map(_build_notice, _fetch_rows("SELECT * FROM communications_notice"))},
        cursors=[Cursor(**_extract_fields(row, Cursor)) for row in _fetch_rows("SELECT * FROM timeline_eventcursor")],
        failed_events=[
            FailedEvent(**_extract_fields(row, FailedEvent))
            for row in _fetch_rows("SELECT * FROM timeline_failedevent")
        ],
        deliveries=frozenset(row["delivery_id"] for row in _fetch_rows("SELECT delivery_id FROM providers_delivery")),
        connections={
            str(row["id"]): _parse_json(row["settings"]) for row in _fetch_rows("SELECT * FROM providers_connection")
        },
        anchors=[anchor for path in anchors for anchor in read_anchors(path)],
        frames=list(frames),
        viewings=list(viewings),
        sightings=list(sightings),
        moved=frozenset(moved),
        log_lines=_read_log_line_numbers(),
        texts=dict(texts or {}),
        leaks=[*_find_leaks_in_files(logs, secrets), *_find_leaks_in_database(secrets)],
        canaries=secrets,
    )


def fetch_journal(simulators: Any) -> list[dict[str, Any]]:
    """Return the whole journal of running simulators, page by page."""
    entries: list[dict[str, Any]] = []
    while page := simulators.control(f"journal?slug=&limit=1000&after={entries[-1]['id'] if entries else 0}"):
        entries += page
    return entries


def read_journal(directory: Path) -> list[dict[str, Any]]:
    """Return the whole journal of simulators from their data directory, whether they run or not."""
    database = sqlite3.connect(f"file:{directory / 'simulators.sqlite3'}?mode=ro", uri=True)
    try:
        database.row_factory = sqlite3.Row
        rows = [dict(row) for row in database.execute("select * from journal order by id")]
    finally:
        database.close()
    for row in rows:
        for name in ("query", "headers", "effects"):
            row[name] = json.loads(row[name]) if row[name] else ([] if name == "effects" else {})
    return rows


def parse_entry(raw_entry: Mapping[str, Any]) -> JournalEntry:
    """Build a `JournalEntry` from a simulator's raw entry, ignoring unknown keys and defaulting null values."""
    fields = {name: raw_entry[name] for name in JournalEntry.__dataclass_fields__ if name in raw_entry}
    return JournalEntry(**{**fields, "effects": tuple(raw_entry["effects"] or ()), "ending": raw_entry["ending"] or ""})


def _fetch_rows(sql: str, parameters: Sequence[Any] = ()) -> list[dict[str, Any]]:
    with connection.cursor() as cursor:
        cursor.execute(sql, parameters or None)
        names = [column.name for column in cursor.description]
        return [dict(zip(names, row, strict=True)) for row in cursor.fetchall()]


def _to_timestamp(timestamp: datetime | None) -> float | None:
    return timestamp.timestamp() if timestamp else None


def _parse_json(value: Any) -> Any:
    return json.loads(value) if isinstance(value, str | bytes) else value


def _extract_fields(row: Mapping[str, Any], row_class: type, **overrides: Any) -> dict[str, Any]:
    """Return the columns that match the dataclass's fields, with IDs as strings and datetimes as Unix time."""
    fields = {}
    for name in row_class.__dataclass_fields__:
        if f"{name}_id" in row:
            fields[name] = str(row[f"{name}_id"] or "")
        elif name in row:
            value = row[name]
            fields[name] = (
                _to_timestamp(value) if isinstance(value, datetime) else str(value) if name == "id" else value
            )
    return {**fields, **overrides}


def _build_rollback(row: Mapping[str, Any]) -> Rollback:
    plan = json.loads(bytes(row["canonical"]))
    return Rollback(**_extract_fields(row, Rollback, plan=plan, plan_digest=row["digest"]))


def _build_step(row: Mapping[str, Any]) -> Step:
    """Build a `Step`; `already` lists the parts that were in the target state before the step ran."""
    return Step(**_extract_fields(row, Step, already=tuple(_parse_json(row["baseline"]).get("already", ()))))


def _build_attempt(row: Mapping[str, Any]) -> Attempt:
    """Build an `Attempt`; "written" is the ID of the last transaction that wrote the row."""
    return Attempt(**_extract_fields(row, Attempt, transaction=row["written"], late=tuple(row["late"])))


def _build_notice(row: Mapping[str, Any]) -> Notice:
    return Notice(**_extract_fields(row, Notice))


def _read_approval_requests() -> Iterator[ApprovalRequest]:
    """Yield every approval request with its votes and approver slots (stored as "question" and "seat")."""
    votes: dict[str, list[Vote]] = {}
    for row in _fetch_rows("SELECT * FROM approvals_vote ORDER BY cast_at"):
        votes.setdefault(str(row["question_id"]), []).append(Vote(**_extract_fields(row, Vote)))
    seats: dict[str, dict[str, tuple[str, ...]]] = {}
    for row in _fetch_rows("SELECT * FROM approvals_seat"):
        seats.setdefault(str(row["question_id"]), {})[str(row["id"])] = tuple(row["roles"])
    for row in _fetch_rows("SELECT * FROM approvals_question"):
        key = str(row["id"])
        yield ApprovalRequest(
            **_extract_fields(row, ApprovalRequest, seats=seats.get(key, {}), votes=tuple(votes.get(key, ())))
        )


def _read_events() -> list[Event]:
    """Read the audit log, using real commit times if Postgres tracks them and `recorded_at` otherwise."""
    has_commit_timestamps = _fetch_rows("SHOW track_commit_timestamp")[0]["track_commit_timestamp"] == "on"
    rows = _fetch_rows(
        f"SELECT *, {COMMITTED_AT_SQL if has_commit_timestamps else 'recorded_at'} AS committed FROM "
        "timeline_event ORDER BY seq"
    )
    return [_build_event(row) for row in rows]


def _build_event(row: Mapping[str, Any]) -> Event:
    return Event(
        id=str(row["id"]),
        organisation=str(row["organisation_id"]),
        seq=row["seq"],
        kind=row["kind"],
        details=_parse_json(row["details"]),
        actor_name=row["actor_name"],
        subject_kind=row["subject_kind"],
        subject=row["subject_id"],
        transaction=row["transaction"],
        recorded_at=row["recorded_at"].timestamp(),
        recorded_us=round(row["recorded_at"].timestamp() * 1_000_000),
        committed_at=row["committed"].timestamp(),
        body=row["body"] or "",
        previous_hash=bytes(row["previous_hash"] or b""),
        hash=bytes(row["hash"] or b""),
        incident=str(row["incident_id"] or ""),
    )


def _read_freezes(events: Sequence[Event]) -> list[Freeze]:
    """Read the freezes; each lasts from the commit of its first audit event to that of its last."""
    events_by_freeze: dict[str, list[Event]] = {}
    for event in events:
        if event.subject_kind == "freeze":
            events_by_freeze.setdefault(event.subject, []).append(event)
    freezes = []
    for row in _fetch_rows("SELECT * FROM deployments_freeze"):
        freeze_events = events_by_freeze.get(str(row["id"]), [])
        frozen_at = freeze_events[0].committed_at if freeze_events else row["created_at"].timestamp()
        lifted_at = (
            freeze_events[-1].committed_at if freeze_events and row["lifted_at"] else _to_timestamp(row["lifted_at"])
        )
        freezes.append(Freeze(**_extract_fields(row, Freeze, frozen_at=frozen_at, lifted_at=lifted_at)))
    return freezes


def _read_log_line_numbers() -> dict[str, list[int]]:
    """Return each rollback's log line numbers in ascending order."""
    rows = _fetch_rows("SELECT rollback_id, array_agg(number ORDER BY number) AS n FROM rollbacks_logline GROUP BY 1")
    return {str(row["rollback_id"]): row["n"] for row in rows}


def _find_leaks_in_files(paths: Iterable[Path], secrets: Mapping[str, str]) -> Iterator[tuple[str, str]]:
    """Yield ("file:line", secret name) for each log line that contains a secret."""
    for path in paths if secrets else ():
        with path.open(errors="replace") as lines:
            for number, line in enumerate(lines, start=1):
                yield from ((f"{path.name}:{number}", name) for name, secret in secrets.items() if secret in line)


def _find_leaks_in_database(secrets: Mapping[str, str]) -> Iterator[tuple[str, str]]:
    """Look for every secret in every column that can hold text, once per table."""
    columns: dict[str, list[str]] = {}
    tables = """SELECT table_name, column_name FROM information_schema.columns
      WHERE table_schema = 'public' AND data_type = ANY(%s)"""
    for row in _fetch_rows(tables, [list(SEARCHED_COLUMN_TYPES)]) if secrets else ():
        columns.setdefault(row["table_name"], []).append(f'"{row["column_name"]}"::text')
    for table, parts in columns.items():
        row_text = f"concat_ws(' ', {', '.join(parts)})"
        for name, secret in secrets.items():
            match_counts = _fetch_rows(
                f'SELECT count(*) AS n FROM "{table}" WHERE position(%s in {row_text}) > 0', [secret]
            )
            # bytea columns are hex-encoded when cast to text.
            hex_secret = secret.encode().hex()
            match_counts += _fetch_rows(
                f'SELECT count(*) AS n FROM "{table}" WHERE position(%s in {row_text}) > 0', [hex_secret]
            )
            if any(row["n"] for row in match_counts):
                yield f"table {table}", name
