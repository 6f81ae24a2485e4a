"""Compatibility rules for tables and views, with their triggers, rules and row-level security."""

from __future__ import annotations

from collections.abc import Iterator

from rollback_portal.sdk.capabilities.catalogue import CatalogueSnapshot
from rollback_portal.sdk.shared.catalogue import columns
from rollback_portal.sdk.shared.catalogue.changes import (
    SchemaChange,
    Severity,
    build_addition,
    build_change,
    build_removal,
    compare_remaining,
)
from rollback_portal.sdk.shared.catalogue.constraints import ConstraintComparison, SchemaContext, find_blocked_deletes
from rollback_portal.sdk.shared.catalogue.tables import Table, TablePath, group_tables, parse_projection, resolve_view

WRITABLE_FORMS = ("table", "partitioned table")
SQL_MODE_KEY = "setting:public.sql_mode"
STRICT_MODES = frozenset({"STRICT_TRANS_TABLES", "STRICT_ALL_TABLES"})


def compare_tables(target: CatalogueSnapshot, present: CatalogueSnapshot) -> Iterator[SchemaChange]:
    """Yield the changes to tables and views from the rollback target's schema to the present one.

    The columns and constraints of a removed table are not reported separately.
    """
    old_tables = group_tables(target)
    new_tables = group_tables(present)
    # This also modifies `new_tables`, so that a renamed table is compared under its old path.
    renamed_from = _resolve_renamed_tables(old_tables, new_tables)  # maps each new path to the old one
    domains = {item.attributes.get("sql_name", ""): item for item in present.objects.values() if item.kind == "domain"}
    context = SchemaContext(old_tables, renamed_from, domains, present.engine, _is_strict(present))

    for path, old in old_tables.items():
        if path not in new_tables:
            yield build_removal(old.definition)
        elif new_tables[path] != old:
            yield from _compare_table(old, new_tables[path], context)
    yield from _classify_new_tables(old_tables, new_tables, renamed_from, context)


def _is_strict(snapshot: CatalogueSnapshot) -> bool:
    sql_mode = snapshot.objects.get(SQL_MODE_KEY)
    return sql_mode is None or not STRICT_MODES.isdisjoint(sql_mode.attributes.get("labels", ()))


def _classify_new_tables(
    old_tables: dict[TablePath, Table],
    new_tables: dict[TablePath, Table],
    renamed_from: dict[TablePath, TablePath],
    context: SchemaContext,
) -> Iterator[SchemaChange]:
    """Yield the changes for added and renamed tables. `renamed_from` maps new paths to old ones."""
    for path, new in new_tables.items():
        if path in renamed_from:
            predicate = f"was renamed to `{new.definition.name}`, and a view has its old name"
            renamed_table = old_tables[renamed_from[path]]
            yield build_change(renamed_table.definition, "table_renamed", Severity.COMPATIBLE, predicate)
        elif path not in old_tables:
            yield build_addition(new.definition)
            for part in new.parts.values():  # a new table's foreign keys can block deletes from existing tables
                if change := find_blocked_deletes(part, context):
                    yield change


def _resolve_renamed_tables(
    old_tables: dict[TablePath, Table], new_tables: dict[TablePath, Table]
) -> dict[TablePath, TablePath]:
    """Find the tables that were renamed and left a view under their old name. Return a map of new path → old path.

    Old code reaches such a table through the view, so in `new_tables`, replace the view with the table that it exposes.
    """
    old_paths = {}
    for path, old in old_tables.items():
        view = new_tables.get(path)
        if view is None or view.form != "view":
            continue
        if old.form not in WRITABLE_FORMS:  # it was not a real table before
            continue
        projection = parse_projection(view)  # None unless the view is a plain `SELECT columns FROM table`
        if projection is None:
            continue
        selects_from_new_table = projection.source in new_tables and projection.source not in old_tables
        if not selects_from_new_table:
            continue
        source = new_tables[projection.source]
        # With row-level security the view is no substitute: policies apply to its owner instead of the caller.
        if source.form in WRITABLE_FORMS and not source.definition.attributes.get("row_security"):
            new_tables[path] = resolve_view(view, projection, source)
            old_paths[projection.source] = path
    return old_paths


def _compare_table(old: Table, new: Table, context: SchemaContext) -> Iterator[SchemaChange]:
    """Yield the changes to a table or view that exists in both snapshots. Its `form` says which kind it is."""
    if old.form != new.form:
        yield build_change(old.definition, "table_replaced", Severity.MAY_BREAK, f"is now a {new.form}")
        return

    # compare_remaining() reports any differing attribute, except those that have a specific comparison below.
    compared_below = ["row_security", "forced_row_security", "unpopulated"]
    if new.definition.attributes.get("strict") and not old.definition.attributes.get("strict"):
        compared_below.append("strict")
        predicate = "is now `STRICT`, and rejects values that do not have their column's type"
        yield build_change(old.definition, "table_strict", Severity.MAY_BREAK, predicate)
    if _differs_only_in_column_list(old, new):
        compared_below += ["definition", "plain_query"]  # both hold the view's SQL; comparing its columns is enough
    yield from compare_remaining(old.definition, new.definition, handled=compared_below)

    if new.definition.attributes.get("unpopulated") and not old.definition.attributes.get("unpopulated"):
        yield build_change(old.definition, "view_unpopulated", Severity.MAY_BREAK, "is not populated")
    yield from _compare_columns(old, new, context)
    yield from ConstraintComparison(old, new, context).iter_changes()
    yield from _compare_behaviour(old, new, "trigger")
    yield from _compare_behaviour(old, new, "rule")
    yield from _compare_row_security(old, new)


def _differs_only_in_column_list(old: Table, new: Table) -> bool:
    """Return True if both are views like `SELECT a, b FROM t` on the same table, with columns only added or removed."""
    old_projection = parse_projection(old)
    new_projection = parse_projection(new)
    if old_projection is None or new_projection is None:
        return False
    if old_projection.source != new_projection.source:
        return False
    old_columns = old_projection.source_columns
    new_columns = new_projection.source_columns
    shared_names = [name for name in old_columns if name in new_columns]
    return all(old_columns[name] == new_columns[name] for name in shared_names)


def _compare_columns(old: Table, new: Table, context: SchemaContext) -> Iterator[SchemaChange]:
    old_columns = old.get_parts("column")
    new_columns = new.get_parts("column")
    for name, column in old_columns.items():
        if name not in new_columns:
            yield build_removal(column)
        elif new_columns[name] != column:
            yield from columns.compare_columns(column, new_columns[name], context.domains, context.engine)
    for name, column in new_columns.items():
        if name in old_columns:
            continue
        if new.form in ("view", "materialized view"):  # a view's column has no constraints of its own
            yield build_addition(column)
        else:
            yield columns.classify_new_column(column, context.domains, new.parts.values(), is_strict=context.is_strict)


def _compare_behaviour(old: Table, new: Table, kind: str) -> Iterator[SchemaChange]:
    """Compare triggers, rules or policies. What they do is unknown, so nearly every change may break old code."""
    old_parts = old.get_parts(kind)
    new_parts = new.get_parts(kind)
    for name, part in old_parts.items():
        if name in new_parts:
            yield from compare_remaining(part, new_parts[name], handled=("assigned_columns",))
        else:
            yield build_change(part, f"{kind}_removed", Severity.MAY_BREAK, "no longer applies")
    for name, part in new_parts.items():
        if name in old_parts:
            continue
        if kind == "policy" and not part.attributes.get("restrictive"):
            yield build_addition(part)  # permissive policies only add access
        else:
            yield build_change(part, f"{kind}_added", Severity.MAY_BREAK, "is new, and can reject or alter statements")


def _compare_row_security(old: Table, new: Table) -> Iterator[SchemaChange]:
    old_mode = _get_row_security_mode(old)
    new_mode = _get_row_security_mode(new)
    if old_mode != new_mode:
        predicate = f"had row-level security {old_mode}, and now has it {new_mode}"
        yield build_change(old.definition, "row_security_changed", Severity.MAY_BREAK, predicate)
    elif new.definition.attributes.get("row_security"):  # policies have an effect only while it is enabled
        yield from _compare_behaviour(old, new, "policy")


def _get_row_security_mode(table: Table) -> str:
    if table.definition.attributes.get("forced_row_security"):
        return "forced"
    return "enabled" if table.definition.attributes.get("row_security") else "disabled"
