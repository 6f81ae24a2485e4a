"""Builds a snapshot from the rows of the catalogue query, however they were fetched."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import replace

from rollback_portal.runner.postgres.catalogue_query import (
    CATALOGUE_QUERY,
    CONNECTION_FAILED_EXIT_CODE,
    HISTORY_KIND,
    MAX_CATALOGUE_BYTES,
    MAX_HISTORY_ENTRIES,
    MAX_OBJECTS,
    QUERY_VERSION,
    READ_TIMEOUT_SECONDS,
    SETTINGS_STATEMENTS,
    SINGLE_STATEMENT_QUERY,
)
from rollback_portal.runner.postgres.migration_tools import MIGRATION_TOOLS
from rollback_portal.sdk.capabilities.catalogue import CatalogueObject, CatalogueSnapshot, MigrationHistory
from rollback_portal.sdk.contract import ProviderError

__all__ = [
    "CATALOGUE_QUERY",
    "CONNECTION_FAILED_EXIT_CODE",
    "MAX_CATALOGUE_BYTES",
    "QUERY_VERSION",
    "READ_TIMEOUT_SECONDS",
    "SETTINGS_STATEMENTS",
    "SINGLE_STATEMENT_QUERY",
    "parse_records",
]

UNEXPECTED_RECORD_MESSAGE = "Unexpected result from the catalogue query."
# Postgres prints these from the current catalogue, not from the query's snapshot. They are empty for a dropped object.
PRINTED_ATTRIBUTES = ("definition", "expression", "predicate", "generated")
ATTRIBUTE_TYPES: dict[str, type] = {
    **dict.fromkeys((*PRINTED_ATTRIBUTES, "type", "default", "form", "plain_query", "sql_name", "result"), str),
    **dict.fromkeys(("on_delete", "on_update", "collation", "spelling", "unknown"), str),
    **dict.fromkeys(("minimum", "maximum", "min_arguments", "max_arguments"), int),
    **dict.fromkeys(("columns", "used_columns", "references", "referenced_columns", "owned_by"), list),
    **dict.fromkeys(("grants", "labels", "checks", "entries", "failed", "assigned_columns", "prefixes"), list),
}


def parse_records(records: Sequence[str]) -> CatalogueSnapshot:
    """Return the snapshot for the `record` column of `CATALOGUE_QUERY`. Raises ProviderError."""
    if len(records) > MAX_OBJECTS:
        raise ProviderError(f"The database has more than {MAX_OBJECTS:,} tables, columns and other objects.")
    if sum(map(len, records)) > MAX_CATALOGUE_BYTES:
        raise ProviderError(f"The catalogue is larger than {MAX_CATALOGUE_BYTES // 1024**2} MB.")
    if not records:  # even an empty database has a schema or an extension
        raise ProviderError(UNEXPECTED_RECORD_MESSAGE)
    objects = []
    histories = []
    for record in records:
        parsed_object = _parse_record(record)
        # Postgres renders SQL definitions outside the query's snapshot, so they are empty for an object just dropped.
        was_dropped_during_query = any(parsed_object.attributes.get(name) == "" for name in PRINTED_ATTRIBUTES)
        if was_dropped_during_query:
            raise ProviderError("The schema changed while it was being read. Try again after the migration.")
        if parsed_object.kind == HISTORY_KIND:
            histories.append(_build_history(parsed_object))
        else:
            objects.append(parsed_object)
    return CatalogueSnapshot.build(objects, histories)


def _parse_record(record: str) -> CatalogueObject:
    """Parse one JSON row of the catalogue query. Raises ProviderError if it is malformed.

    Validation is strict because the snapshot is stored, and is compared later while a rollback is planned.
    """
    try:
        fields = json.loads(record)
    except ValueError, RecursionError:
        raise ProviderError(UNEXPECTED_RECORD_MESSAGE) from None
    match fields:
        case [str(kind), list(path), str(signature), dict(attributes)]:
            has_valid_path = bool(path) and _is_text_list(path)
            has_valid_attributes = all(_is_valid_attribute(name, value) for name, value in attributes.items())
            if has_valid_path and has_valid_attributes:
                return CatalogueObject(kind, tuple(path), attributes, signature)
    raise ProviderError(UNEXPECTED_RECORD_MESSAGE)


def _is_valid_attribute(name: str, value: object) -> bool:
    if not isinstance(value, ATTRIBUTE_TYPES.get(name, str | int | list)):
        return False
    return not isinstance(value, list) or _is_text_list(value)


def _is_text_list(values: list[object]) -> bool:
    return all(isinstance(value, str) for value in values)


def _build_history(item: CatalogueObject) -> MigrationHistory:
    schema = item.path[0]
    table = item.path[-1]
    entries = item.attributes.get("entries")
    if entries is None or len(entries) > MAX_HISTORY_ENTRIES:
        return MigrationHistory(schema, table, entries=None)  # unreadable, or truncated by the query
    history = MigrationHistory(schema, table, tuple(sorted(set(entries))))
    if "failed" in item.attributes:
        return replace(history, failed=tuple(sorted(set(item.attributes["failed"]))))
    can_fail = any(tool.failed for tool in MIGRATION_TOOLS if tool.table == table)
    return replace(history, failed=None) if can_fail else history  # read by an older runner
