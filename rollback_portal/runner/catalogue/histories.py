"""Recognises migration history tables, and turns their rows into the record that Postgres would return."""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping, Sequence

from rollback_portal.runner.catalogue.records import SCHEMA, build_record
from rollback_portal.runner.postgres.catalogue_query import HISTORY_KIND
from rollback_portal.runner.postgres.migration_tools import ALEMBIC, MigrationTool, find_tool

TRUE_VALUES = ("1", "t", "true")


def find_history_tool(table: str, column_types: Mapping[str, str]) -> MigrationTool | None:
    """Return the tool whose history or lock the table holds, if snapshots include it."""
    types = {name.lower(): type_name.lower() for name, type_name in column_types.items()}
    if tuple(types) == ALEMBIC.columns and types[ALEMBIC.columns[0]].startswith(("varchar", "text")):
        return ALEMBIC
    tool = find_tool(table.lower(), lambda column: column in types)
    return tool if tool and tool.entry else None


def build_history_record(table: str, tool: MigrationTool, rows: Iterable[Sequence[object]] | None) -> str:
    """Return the record for rows with the values of `tool.columns`. `rows` is None if the table is unreadable."""
    if rows is None:
        return build_record(HISTORY_KIND, table)
    entries = []
    failed = []
    for values in rows:
        row = dict(zip(tool.columns, values, strict=True))
        for column, failed_value in tool.failed.items():
            if failed_value is not None:  # these engines have no boolean type
                row[column] = str(row[column]).lower() in TRUE_VALUES
        entry = tool.format_entry(row) if tool.format_entry else str(values[0])
        entries.append(entry)
        if tool.failed and all(row[column] == value for column, value in tool.failed.items()):
            failed.append(entry)
    return json.dumps([HISTORY_KIND, [SCHEMA, table], "", {"entries": entries, "failed": failed}])
