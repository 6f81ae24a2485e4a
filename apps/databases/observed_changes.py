"""When an environment's schemas were seen to change, whichever release or person changed them."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from operator import attrgetter
from typing import Any
from uuid import UUID

from apps.databases.evidence import group_databases
from rollback_portal.sdk.shared.catalogue.changes import SchemaChange, Severity

MAX_RECENT_CHANGES = 20  # per connection
MAX_NAMES = 5


@dataclass(frozen=True)
class ObservedChange:
    """The difference between two consecutive reads. `names` are the first of `object_count` objects, worst first."""

    previous_read_at: datetime
    observed_at: datetime
    names: Sequence[str]
    object_count: int
    may_break: bool


def group_observed_changes(environment_ids: list[UUID]) -> dict[UUID, list[ObservedChange]]:
    """Return each environment's stored schema changes, oldest first. One query."""
    changes_by_environment: dict[UUID, list[ObservedChange]] = defaultdict(list)
    for environment_id, databases in group_databases(environment_ids).items():
        changes = [
            ObservedChange(
                datetime.fromisoformat(record["previous_read_at"]),
                datetime.fromisoformat(record["observed_at"]),
                record["names"],
                record["object_count"],
                record["may_break"],
            )
            for database in databases
            if database.source and database.snapshot_id
            for record in database.source.recent_changes
        ]
        changes_by_environment[environment_id] = sorted(changes, key=attrgetter("observed_at"))
    return changes_by_environment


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
    return [*records, record][-MAX_RECENT_CHANGES:]
