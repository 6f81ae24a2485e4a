"""Decides which breaking changes can be repaired without dropping data or inventing a value."""

from __future__ import annotations

import hashlib
import re
from collections.abc import Iterator, Sequence
from dataclasses import replace

from rollback_portal.sdk.capabilities.catalogue import CatalogueObject, CatalogueSnapshot, DatabaseEngine
from rollback_portal.sdk.shared.catalogue import expressions
from rollback_portal.sdk.shared.catalogue.changes import SchemaChange, Severity
from rollback_portal.sdk.shared.catalogue.columns import classify_new_column
from rollback_portal.sdk.shared.catalogue.repair_sql import ColumnRepair
from rollback_portal.sdk.shared.catalogue.table_changes import WRITABLE_FORMS
from rollback_portal.sdk.shared.catalogue.tables import Table, group_tables

DEFAULT_REMOVED = "default_removed"
REPAIRABLE_CODES = frozenset({"required_column_added", "not_null_added", DEFAULT_REMOVED})
# A snapshot stores most defaults as digests. Those of common constants can be recognised.
DEFAULTS_BY_DIGEST = {
    f"digest:{hashlib.sha256(default.encode()).hexdigest()[:16]}": default
    for default in (
        *("true", "false", "CURRENT_TIMESTAMP", "CURRENT_DATE"),
        *("''::text", "''::character varying", "'{}'::jsonb", "'[]'::jsonb"),
    )
}
_PLAIN_DEFAULT_RE = re.compile(r"[0-9]{1,9}|(?:[a-z0-9_]+\.)?[a-z0-9_]+\(\)")


def add_repairs(
    changes: Sequence[SchemaChange], target: CatalogueSnapshot, present: CatalogueSnapshot
) -> list[SchemaChange]:
    """Return the changes, with a `repair` on each one that made a column required. The SQL is only for Postgres."""
    if present.engine is not DatabaseEngine.POSTGRES or not any(change.code in REPAIRABLE_CODES for change in changes):
        return list(changes)
    finder = RepairFinder(target, present)
    return [replace(change, repair=finder.find(change)) for change in changes]


class RepairFinder:
    """Finds repairs between two snapshots. Their text is untrusted: names are quoted, and defaults are allowlisted."""

    def __init__(self, target: CatalogueSnapshot, present: CatalogueSnapshot) -> None:
        self.target = target
        self.present = present
        self.old_tables = group_tables(target)
        self.new_tables = group_tables(present)
        domains = (item for item in present.objects.values() if item.kind == "domain")
        self.domains = {domain.attributes.get("sql_name", ""): domain for domain in domains}

    def find(self, change: SchemaChange) -> ColumnRepair | None:
        """Return the change's repair, which may have an obstacle, or None for another kind of change."""
        column = self.present.objects.get(change.key)
        is_repairable = change.code in REPAIRABLE_CODES and change.severity == Severity.MAY_BREAK
        if not is_repairable or column is None or column.kind != "column" or len(column.path) != 3:
            return None
        schema, table_name, name = column.path
        table = self.new_tables[schema, table_name]
        repair = ColumnRepair(schema, table_name, name)
        if not all(part.isprintable() for part in column.path):
            return replace(repair, obstacle="its name has characters that cannot be shown for review")
        if table.form not in WRITABLE_FORMS:
            return replace(repair, obstacle=f"it belongs to a {table.form}")

        # Postgres 18 refuses to drop an inherited NOT NULL, so parents go first. A snapshot does not show inheritance,
        # but a child has at least its parent's columns and checks.
        rank = len(table.get_parts("column")) + len(table.get_parts("check"))
        repair = replace(repair, is_partitioned=table.form == "partitioned table", rank=rank)
        if change.code == DEFAULT_REMOVED:
            return self._restore_default(repair, self.target.objects[change.key], column)
        return replace(repair, obstacle=next(self._iter_null_obstacles(column, table), ""))

    def _restore_default(self, repair: ColumnRepair, old: CatalogueObject, new: CatalogueObject) -> ColumnRepair:
        default = old.attributes.get("default", "")
        function_key = f"function:{default}"
        if old.attributes.get("type") != new.attributes.get("type"):
            return replace(repair, obstacle="its type has changed, so the former default may not fit")
        if old.attributes.get("identity") or default.startswith("nextval("):
            return replace(repair, obstacle="its former sequence could repeat values that were stored since")
        if function_key in self.target.objects and function_key not in self.present.objects:
            return replace(repair, obstacle="the function of its former default no longer exists")
        if default in DEFAULTS_BY_DIGEST or _PLAIN_DEFAULT_RE.fullmatch(default):
            return replace(repair, default=DEFAULTS_BY_DIGEST.get(default, default))
        return replace(repair, obstacle="only a digest of its former default is stored. Look it up in your migrations")

    def _iter_null_obstacles(self, column: CatalogueObject, table: Table) -> Iterator[str]:
        """Yield the reasons why the column cannot hold NULL, even without its own NOT NULL."""
        if column.attributes.get("identity") or column.attributes.get("generated"):
            yield "the database generates its values"
        nullable_column = replace(column, attributes={"type": column.attributes.get("type")})
        if classify_new_column(nullable_column, self.domains).severity == Severity.MAY_BREAK:
            yield "its domain may reject NULL"
        old_table = self.old_tables[table.definition.path]
        if table.definition.attributes.get("definition") != old_table.definition.attributes.get("definition"):
            yield "it may be part of the table's new partition key"
        for key, part in table.parts.items():
            is_unchanged = part == old_table.parts.get(key)  # old code already ran with it
            if not is_unchanged and (obstacle := _describe_null_rejection(part, column.path[-1])):
                yield obstacle


def _describe_null_rejection(part: CatalogueObject, column_name: str) -> str:
    """Return how a constraint or an index may reject NULL in the column, or ""."""
    attributes = part.attributes
    columns = attributes.get("columns", ())
    expression = attributes.get("expression", "")
    name = part.path[-1]
    if column_name not in (*columns, *attributes.get("used_columns", ())):
        return ""
    if part.kind == "check":
        has_null_alternative = expressions.has_null_alternative(expression, [column_name])
        accepts_null = has_null_alternative or expressions.is_null_for_null_input(expression)
        return "" if accepts_null else f"the check constraint `{name}` may reject NULL"
    if attributes.get("match_full") and len(columns) > 1:
        return f"the foreign key `{name}` is MATCH FULL"
    if attributes.get("nulls_not_distinct"):
        return f"the unique index `{name}` is NULLS NOT DISTINCT"
    if attributes.get("unique") and not expression and not attributes.get("predicate"):
        return f"it is in the unique key `{name}`, which may be the primary key or the replica identity"
    return ""
