"""When an environment's schemas were seen to change, whichever release or person changed them."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from operator import attrgetter
from typing import Any
from uuid import UUID

from apps.databases.evidence import Database, group_databases
from rollback_portal.sdk.shared.catalogue.changes import SchemaChange, Severity

MAX_RECENT_CHANGES = 20  # per connection
MAX_NAMES = 5
MAX_SERIES_INTERVAL = timedelta(minutes=10)  # between changes that count as one deployment's migrations


@dataclass(frozen=True)
class ObservedChange:
    """The difference between two reads. `names` are the first of `object_count` objects, worst first."""

    previous_read_at: datetime
    observed_at: datetime
    names: Sequence[str]
    object_count: int
    may_break: bool


def group_observed_changes(environment_ids: list[UUID]) -> dict[UUID, list[ObservedChange]]:
    """Return each environment's stored schema changes, oldest first. One query."""
    changes_by_environment: dict[UUID, list[ObservedChange]] = defaultdict(list)
    for environment_id, databases in group_databases(environment_ids).items():
        changes = [change for database in databases for change in list_observed_changes(database)]
        changes_by_environment[environment_id] = sorted(changes, key=attrgetter("observed_at"))
    return changes_by_environment


def list_observed_changes(database: Database) -> list[ObservedChange]:
    """Return the database's stored schema changes, oldest first."""
    records = database.source.recent_changes if database.source and database.snapshot_id else []
    return [_parse_change(record) for record in records]


def group_series(changes: Sequence[ObservedChange]) -> list[list[ObservedChange]]:
    """Group changes that were seen in quick succession, as when reads fall between one deployment's migrations."""
    series: list[list[ObservedChange]] = []
    for change in changes:
        if series and change.observed_at - series[-1][-1].observed_at <= MAX_SERIES_INTERVAL:
            series[-1].append(change)
        else:
            series.append([change])
    return series


def append_change(
    records: list[Any], changes: Sequence[SchemaChange], previous_read_at: datetime, observed_at: datetime
) -> list[Any]:
    """Return `SchemaSource.recent_changes` with the result of comparing two consecutive reads."""
    # An unreadable history is reported even if nothing has changed.
    names = list(dict.fromkeys(change.name for change in changes if change.severity != Severity.UNKNOWN))
    if not names:
        return records
    record = {
        "previous_read_at": previous_read_at.isoformat(),
        "observed_at": observed_at.isoformat(),
        "names": names[:MAX_NAMES],
        "object_count": len(names),
        "may_break": any(change.severity == Severity.MAY_BREAK for change in changes),
    }
    records = [*records, record]
    return _remove_oldest(records) if len(records) > MAX_RECENT_CHANGES else records


def _remove_oldest(records: list[Any]) -> list[Any]:
    """Drop the oldest record, or merge it into the next one of its series, which keeps the last read before them."""
    first, second = map(_parse_change, records[:2])
    if second.observed_at - first.observed_at > MAX_SERIES_INTERVAL:
        return records[1:]
    names = list(dict.fromkeys([*first.names, *second.names] if first.may_break else [*second.names, *first.names]))
    merged = {
        "previous_read_at": first.previous_read_at.isoformat(),
        "observed_at": second.observed_at.isoformat(),
        "names": names[:MAX_NAMES],
        "object_count": max(len(names), first.object_count, second.object_count),  # a lower bound
        "may_break": first.may_break or second.may_break,
    }
    return [merged, *records[2:]]


def _parse_change(record: Mapping[str, Any]) -> ObservedChange:
    return ObservedChange(
        datetime.fromisoformat(record["previous_read_at"]),
        datetime.fromisoformat(record["observed_at"]),
        record["names"],
        record["object_count"],
        record["may_break"],
    )
