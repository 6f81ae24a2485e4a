"""Reports migration tools that would refuse to run with the target's code."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

from rollback_portal.runner.postgres.migration_tools import MigrationTool, UnknownVersions, find_tool
from rollback_portal.sdk.capabilities.catalogue import (
    CatalogueSnapshot,
    MigrationHistory,
    format_path,
    get_object_name,
)
from rollback_portal.sdk.shared.catalogue.changes import SchemaChange, Severity, format_values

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
    for key, table in present.objects.items():
        if table.kind != "table" or key not in target.objects or table.attributes.get("form"):
            continue
        tool = _find_owner(table.path, present)
        if tool is None or not tool.entry:
            continue
        # Older snapshots and older runners omit lock tables.
        omitted = MigrationHistory(table.path[0], table.path[-1], entries=(), failed=None)
        old = old_histories.get(omitted.key, omitted)
        new = new_histories.get(omitted.key, omitted)
        yield from _check_failures(new, tool)
        if tool.name_formats and (change := _compare_entries(old, new, tool)):
            yield change


def _find_owner(path: Sequence[str], snapshot: CatalogueSnapshot) -> MigrationTool | None:
    return find_tool(path[-1], lambda column: f"column:{format_path((*path, column))}" in snapshot.objects)


def _check_failures(history: MigrationHistory, tool: MigrationTool) -> Iterator[SchemaChange]:
    """Report a failed migration or a held lock, or that it is unknown whether there is one."""
    if history.entries is None:
        if tool.failed or tool.unknown_versions in STRICT_AT_STARTUP:
            predicate = (
                f"cannot be read, so it is unknown whether {tool.name} accepts its contents. Grant the connection's "
                "role `SELECT` on the table and `USAGE` on its schema, and exempt it from row-level security."
            )
            yield _build_change(history, "migration_history_unreadable", Severity.UNKNOWN, predicate)
    elif history.failed:
        state = f"has {format_values(history.failed)} as failed or unfinished" if tool.name_formats else "is locked"
        predicate = f"{state}. {tool.name} then fails if it runs {STARTUP}. {tool.resolution}"
        yield _build_change(history, "migration_failed", Severity.MAY_BREAK, predicate)
    # If the tool refuses every new entry, a failed one is reported as such an entry.
    elif history.failed is None and tool.failed and tool.unknown_versions is not UnknownVersions.REFUSES:
        predicate = f"may show a failed {tool.name} migration. The runner is too old to report that. Upgrade it."
        yield _build_change(history, "migration_state_unreported", Severity.UNKNOWN, predicate)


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
        latest_known_version = max(map(_parse_version, old.entries), default=[])
        refused_entries = [entry for entry in new_entries if _parse_version(entry) <= latest_known_version]
    if tool.unknown_versions is UnknownVersions.ACCEPTS or not refused_entries:
        return _build_change(new, "migrations_applied", Severity.COMPATIBLE, f"now has {format_values(new_entries)}.")
    problem = f"now has {format_values(refused_entries)}, which the target's code may not know. {tool.name} then fails"
    if tool.unknown_versions is UnknownVersions.REFUSES_IN_PIPELINE:
        return _build_change(new, PIPELINE_CODE, Severity.REMARK, f"{problem} if a rollback reruns its pipeline.")
    return _build_change(new, "migration_history_ahead", Severity.MAY_BREAK, f"{problem} if it runs {STARTUP}.")


def _build_change(history: MigrationHistory, code: str, severity: Severity, predicate: str) -> SchemaChange:
    return SchemaChange(history.key, code, severity, f"`{get_object_name(history.key)}` {predicate}", (history.key,))


def _parse_version(entry: str) -> list[int]:
    """Return the numbers of a dotted version. An entry without one, such as a repeatable migration, sorts first."""
    return [int(number) for number in entry.split(".")] if _VERSION_RE.fullmatch(entry) else []
