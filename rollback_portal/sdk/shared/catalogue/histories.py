"""Reports migration tools that would refuse to run with the target's code."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from rollback_portal.runner.catalogue.histories import find_history_tool
from rollback_portal.runner.postgres.catalogue_query import MAX_HISTORY_ENTRIES
from rollback_portal.runner.postgres.migration_tools import ALEMBIC, MigrationTool, UnknownVersions, find_tool
from rollback_portal.sdk.capabilities.catalogue import (
    CatalogueSnapshot,
    DatabaseEngine,
    MigrationHistory,
    get_object_name,
)
from rollback_portal.sdk.shared.catalogue.changes import SchemaChange, Severity, format_values
from rollback_portal.sdk.shared.catalogue.history_sql import HistoryRepair

MAX_REPAIRED_ENTRIES = 100
PIPELINE_CODE = "migration_history_blocks_pipeline"
STARTUP = "at start-up or in a deployment hook"
STRICT_AT_STARTUP = (UnknownVersions.REFUSES, UnknownVersions.REFUSES_LOWER)
_VERSION_RE = re.compile(r"[0-9]{1,30}(?:\.[0-9]{1,30})*")


def compare_histories(target: CatalogueSnapshot, present: CatalogueSnapshot) -> Iterator[SchemaChange]:
    """Compare the migration history tables of the rollback target's schema with their present contents.

    A table added later belongs to a tool that the target does not use. compare_tables() reports a removed one.
    """
    old_histories = {history.key: history for history in target.histories}
    new_histories = {history.key: history for history in present.histories}
    engine = present.engine
    # Each reader's own rule, so that a history is expected exactly where one is read.
    find_owner = _find_postgres_owner if engine is DatabaseEngine.POSTGRES else find_history_tool
    column_types: defaultdict[tuple[str, ...], dict[str, str]] = defaultdict(dict)
    for item in present.objects.values():
        if item.kind == "column":
            column_types[item.path[:-1]][item.path[-1]] = item.attributes.get("type", "")
    for key, table in present.objects.items():
        if table.kind != "table" or key not in target.objects or table.attributes.get("form"):
            continue
        tool = find_owner(table.path[-1], column_types[table.path])
        if tool is None or not tool.entry:
            continue
        # Older snapshots and older runners omit lock tables, and tables with a custom name.
        has_custom_name = table.path[-1] != tool.table
        omitted = MigrationHistory(table.path[0], table.path[-1], None if has_custom_name else (), failed=None)
        if has_custom_name and omitted.key not in new_histories:
            predicate = f"may be a history of {tool.name}. The runner is too old to read it. Upgrade it."
            yield _build_change(omitted, "migration_state_unreported", Severity.UNKNOWN, predicate)
            continue
        old = old_histories.get(omitted.key, omitted)
        new = new_histories.get(omitted.key, omitted)
        yield from _check_failures(old, new, tool, engine)
        if tool.name_formats and (change := _compare_entries(old, new, tool)):
            yield change if engine is DatabaseEngine.POSTGRES else replace(change, history_repair=None)


def find_unrecorded_migration(target: CatalogueSnapshot, present: CatalogueSnapshot) -> SchemaChange | None:
    """Return a remark for two snapshots with different tables, if MySQL's migration histories are the same in both.

    MySQL commits each schema change separately, and most tools record nothing about a migration that fails part-way.
    """
    if present.engine is not DatabaseEngine.MYSQL or target.histories != present.histories:
        return None
    # A lock table has the same entry whether or not a migration has run.
    history = next((history for history in present.histories if history.entries not in (None, (), ("lock",))), None)
    if history is None:
        return None
    predicate = (
        "has no new entry, although tables have changed. A migration may be running or half-applied, or the change "
        "was made manually. Complete or undo it before you migrate again."
    )
    return _build_change(history, "migration_unrecorded", Severity.REMARK, predicate)


def describe_reset(repair: HistoryRepair) -> str:
    """Return what the next deployment needs while the repair is in effect."""
    return (
        f"`{repair.name}` was reset and no longer has {format_values(repair.removed_entries)}. Restore it just before "
        f"you deploy a release with those migrations, or {repair.tool} runs them again."
    )


def _find_postgres_owner(table: str, column_types: Mapping[str, str]) -> MigrationTool | None:
    if len(column_types) == 1 and column_types.get(ALEMBIC.columns[0], "").startswith("character varying"):
        return ALEMBIC
    return find_tool(table, lambda column: column in column_types)


def _check_failures(
    old: MigrationHistory, history: MigrationHistory, tool: MigrationTool, engine: DatabaseEngine
) -> Iterator[SchemaChange]:
    """Report a failed migration or a held lock, or that it is unknown whether there is one."""
    if tool.locks_only_to_migrate:  # the target has already run its migrations
        if history.failed:
            predicate = f"is locked. Current versions of {tool.name} ignore that unless a migration is pending."
            yield _build_change(history, "migration_failed", Severity.REMARK, f"{predicate} {tool.resolution}")
    elif history.entries is None:
        if tool.failed or tool.unknown_versions in STRICT_AT_STARTUP:
            remedy = f"Check that it is intact and has at most {MAX_HISTORY_ENTRIES:,} rows."
            if engine is DatabaseEngine.POSTGRES:
                remedy = (
                    "Grant the connection's role `SELECT` on the table and `USAGE` on its schema, and exempt it from "
                    "row-level security."
                )
            predicate = f"cannot be read, so it is unknown whether {tool.name} accepts its contents. {remedy}"
            yield _build_change(history, "migration_history_unreadable", Severity.UNKNOWN, predicate)
    elif history.failed and _is_one_newer_failure(old, history.failed, tool):
        predicate = (
            f"has {format_values(history.failed)} as failed. It is newer than the target, so {tool.name} only warns, "
            f"but a release that contains it fails. {tool.resolution}"
        )
        yield _build_change(history, "migration_failed", Severity.REMARK, predicate)
    elif history.failed:
        state = f"has {format_values(history.failed)} as failed or unfinished" if tool.name_formats else "is locked"
        predicate = f"{state}. {tool.name} then fails if it runs {STARTUP}. {tool.resolution}"
        yield _build_change(history, "migration_failed", Severity.MAY_BREAK, predicate)
    # If the tool refuses every new entry, a failed one is reported as such an entry.
    elif history.failed is None and tool.failed and tool.unknown_versions is not UnknownVersions.REFUSES:
        predicate = f"may show a failed {tool.name} migration. The runner is too old to report that. Upgrade it."
        yield _build_change(history, "migration_state_unreported", Severity.UNKNOWN, predicate)


def _is_one_newer_failure(old: MigrationHistory, failed: Sequence[str], tool: MigrationTool) -> bool:
    if tool.unknown_versions is not UnknownVersions.REFUSES_LOWER or old.entries is None or len(failed) != 1:
        return False
    return _parse_version(failed[0]) > max(map(_parse_version, old.entries), default=[])


def _compare_entries(old: MigrationHistory, new: MigrationHistory, tool: MigrationTool) -> SchemaChange | None:
    """Report the migrations applied between two snapshots of a history table, or return None if there are none."""
    if new.entries is None:
        return None
    if old.entries is None:
        if tool.unknown_versions not in STRICT_AT_STARTUP:
            return None
        predicate = f"could not be read when the target was live, so it is unknown whether {tool.name} accepts it."
        return _build_change(new, "migration_history_unreadable", Severity.UNKNOWN, predicate)
    new_entries = sorted(set(new.entries) - set(old.entries) - set(new.failed or ()))
    if not new_entries:
        return None
    refused_entries = new_entries
    if tool.unknown_versions is UnknownVersions.REFUSES_LOWER:
        refused_entries = list_lower_entries(old.entries, new_entries)
    if tool.unknown_versions is UnknownVersions.ACCEPTS or not refused_entries:
        return _build_change(new, "migrations_applied", Severity.COMPATIBLE, f"now has {format_values(new_entries)}.")
    problem = f"now has {format_values(refused_entries)}, which the target's code may not know. {tool.name} then fails"
    if tool.unknown_versions is UnknownVersions.REFUSES_IN_PIPELINE:
        return _build_change(new, PIPELINE_CODE, Severity.REMARK, f"{problem} if a rollback reruns its pipeline.")
    change = _build_change(new, "migration_history_ahead", Severity.MAY_BREAK, f"{problem} if it runs {STARTUP}.")
    return replace(change, history_repair=_find_repair(old, new, refused_entries, tool))


def _find_repair(
    old: MigrationHistory, new: MigrationHistory, refused_entries: Sequence[str], tool: MigrationTool
) -> HistoryRepair | None:
    """Return the repair that hides the refused entries from the tool, or None if there is no safe SQL."""
    # An empty history was probably read before the target had run its own migrations.
    if not old.entries or not new.entries or old.failed or new.failed != ():
        return None
    if tool.stores_heads:
        repair = HistoryRepair(new.schema, new.table, tool.name, tool.columns[0], new.entries, old.entries)
    else:
        repair = HistoryRepair(new.schema, new.table, tool.name, tool.entry, tuple(refused_entries))
    values = (*repair.entries, *repair.target_heads)
    # What a backslash means in a literal depends on the session's settings.
    is_quotable = all(text.isprintable() and "\\" not in text for text in (new.schema, new.table, *values))
    return repair if is_quotable and len(values) <= MAX_REPAIRED_ENTRIES else None


def _build_change(history: MigrationHistory, code: str, severity: Severity, predicate: str) -> SchemaChange:
    return SchemaChange(history.key, code, severity, f"`{get_object_name(history.key)}` {predicate}", (history.key,))


def list_lower_entries(old_entries: Sequence[str], new_entries: Sequence[str]) -> list[str]:
    """Return the `new_entries` whose version is not above the latest of `old_entries`."""
    latest_known_version = max(map(_parse_version, old_entries), default=[])
    return [entry for entry in new_entries if _parse_version(entry) <= latest_known_version]


def _parse_version(entry: str) -> list[int]:
    """Return the numbers of a dotted version. An entry without one, such as a repeatable migration, sorts first."""
    return [int(number) for number in entry.split(".")] if _VERSION_RE.fullmatch(entry) else []
