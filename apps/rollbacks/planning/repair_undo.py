"""Presents the SQL that undoes the repairs that are still in effect."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from operator import attrgetter
from typing import Self

from apps.databases.applied_repairs import AppliedRepair
from apps.databases.evidence import Database
from apps.rollbacks.planning.schema_changes import format_names
from apps.rollbacks.planning.schema_repair import join_statements, wrap_in_transaction
from rollback_portal.sdk.shared.catalogue.histories import describe_reset
from rollback_portal.sdk.shared.catalogue.history_sql import HistoryRepair
from rollback_portal.sdk.shared.catalogue.repair_sql import ColumnRepair


@dataclass(frozen=True)
class PendingUndo:
    """The undo for one database. `history_sql` runs before the next deployment, and `undo_sql` after it."""

    connection: str
    history_warning: str
    history_sql: str
    columns: str
    backfill_sql: str
    undo_sql: str

    @classmethod
    def from_repairs(cls, database: Database, applied_repairs: Iterable[AppliedRepair]) -> Self:
        repairs = [applied.repair for applied in applied_repairs]
        histories = [repair for repair in repairs if isinstance(repair, HistoryRepair)]
        columns = sorted((repair for repair in repairs if isinstance(repair, ColumnRepair)), key=attrgetter("rank"))
        return cls(
            connection=database.name,
            history_warning=" ".join(describe_reset(repair) for repair in histories),
            history_sql=wrap_in_transaction(join_statements(repair.undo_statement for repair in histories)),
            columns=format_names([repair.name for repair in columns]) if columns else "",
            backfill_sql=join_statements(statement for repair in columns for statement in repair.backfill_statements),
            undo_sql=wrap_in_transaction(join_statements(repair.undo_statement for repair in columns)),
        )


def list_pending_undos(databases: Iterable[Database]) -> list[PendingUndo]:
    """Return the undo of each database that has a repair in effect. No query."""
    return [
        PendingUndo.from_repairs(database, repairs) for database in databases if (repairs := database.applied_repairs)
    ]
