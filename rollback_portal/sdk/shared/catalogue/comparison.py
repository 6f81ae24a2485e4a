"""Compares the catalogue snapshot of a rollback target with the present one."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from dataclasses import replace

from rollback_portal.sdk.capabilities.catalogue import CatalogueObject, CatalogueSnapshot, format_path
from rollback_portal.sdk.shared.catalogue.changes import (
    TABLE_PART_KINDS,
    SchemaChange,
    Severity,
    build_addition,
    build_change,
    build_removal,
    compare_remaining,
    format_values,
)
from rollback_portal.sdk.shared.catalogue.columns import compare_domains, compare_labels
from rollback_portal.sdk.shared.catalogue.histories import compare_histories, find_unrecorded_migration
from rollback_portal.sdk.shared.catalogue.table_changes import compare_tables

SEVERITY_RANKS = {severity: rank for rank, severity in enumerate(Severity)}
TABLE_KINDS = TABLE_PART_KINDS | {"table"}
# Unlike the schemas that the query omits, these are in stored snapshots, and applications may query them.
PLATFORM_SCHEMAS = frozenset({"neon_auth", "supabase_migrations", "aiven_extras", "google_vacuum_mgmt"})
MAX_FUNCTION_ARGUMENTS = 100  # Postgres's own limit


def compare_catalogues(target: CatalogueSnapshot, present: CatalogueSnapshot) -> list[SchemaChange]:
    """Return the schema changes from the rollback target's snapshot to the present one, worst first.

    Has no side effects, and takes time linear in the number of objects.

    Equal snapshots can still give an UNKNOWN change, if a migration history or an object is unreadable.
    """
    if target.engine is not present.engine:
        message = (
            f"The target ran on {target.engine.label}, whose schema cannot be compared with {present.engine.label}."
        )
        return [SchemaChange(f"engine:{present.engine}", "engine_changed", Severity.UNKNOWN, message)]
    table_changes = list(compare_tables(target, present))
    changes = [
        *table_changes,
        *_report_unreadable_objects(target, present),
        *_compare_existing_objects(target, present),
        *_classify_new_objects(target, present),
        *compare_histories(target, present),
    ]
    if table_changes and (unrecorded := find_unrecorded_migration(target, present)):
        changes.append(unrecorded)
    changes = [_excuse_platform_change(change, target, present) for change in changes]
    return sorted(changes, key=_get_sort_key)


def _get_sort_key(change: SchemaChange) -> tuple[int, bool, bool, str, str]:
    # Summaries name only the first few changes, so dropped tables lead, and then dropped columns.
    code = change.code
    return SEVERITY_RANKS[change.severity], code != "table_removed", code != "column_removed", change.key, code


def _excuse_platform_change(
    change: SchemaChange, target: CatalogueSnapshot, present: CatalogueSnapshot
) -> SchemaChange:
    """Turn a change in a schema that the database's platform maintains into a remark."""
    item = target.objects.get(change.key) or present.objects.get(change.key)
    if item is None or item.path[0] not in PLATFORM_SCHEMAS or change.severity is Severity.COMPATIBLE:
        return change
    return replace(change, severity=Severity.REMARK, message=f"{change.message} The platform maintains that schema.")


def _report_unreadable_objects(target: CatalogueSnapshot, present: CatalogueSnapshot) -> Iterator[SchemaChange]:
    for key, old in target.objects.items():
        new = present.objects.get(key)
        if new and (reason := new.attributes.get("unknown") or old.attributes.get("unknown")):
            yield build_change(old, "object_unreadable", Severity.UNKNOWN, f"cannot be compared, because {reason}")


def _compare_existing_objects(target: CatalogueSnapshot, present: CatalogueSnapshot) -> Iterator[SchemaChange]:
    """Yield the changes to the objects in the rollback target's schema, except tables, which have their own rules."""
    for key, old in target.objects.items():
        if old.kind in TABLE_KINDS:
            continue
        new = present.objects.get(key)
        if new is None:
            if not _is_removal_reported_elsewhere(old, present):
                yield build_removal(old)
        elif new != old:
            compare = COMPARATORS.get(old.kind, compare_remaining)
            yield from compare(old, new)


def _is_removal_reported_elsewhere(item: CatalogueObject, present: CatalogueSnapshot) -> bool:
    """Return whether a dropped object needs no report of its own.

    That applies to a sequence that was dropped with its column, and to a schema, whose contents are reported instead.
    """
    if column_path := item.attributes.get("owned_by"):  # only a sequence has an owning column
        column_key = f"column:{format_path(column_path)}"
        return column_key not in present.objects
    return item.kind == "schema"


def _classify_new_objects(target: CatalogueSnapshot, present: CatalogueSnapshot) -> Iterator[SchemaChange]:
    """Yield a change for each database object added since the `target` snapshot. Tables are compared separately."""
    argument_counts = _map_argument_counts(target, present)
    for key, new in present.objects.items():
        belongs_to_table = new.kind in TABLE_KINDS or new.attributes.get("owned_by")
        if belongs_to_table or key in target.objects:
            continue
        existing_counts = argument_counts[new.path]  # accepted by the existing functions of the same name
        if new.kind == "function" and any(count in existing_counts for count in _list_argument_counts(new)):
            predicate = "is a new overload, and can make existing calls ambiguous"
            yield build_change(new, "overload_added", Severity.MAY_BREAK, predicate)
        else:
            yield build_addition(new)


def _map_argument_counts(
    target: CatalogueSnapshot, present: CatalogueSnapshot
) -> defaultdict[tuple[str, ...], set[int]]:
    """Map each SQL function's qualified name to the argument counts that its overloads accept.

    Only overloads that existed at the rollback target (`target`) and still exist now (`present`) count.
    """
    argument_counts: defaultdict[tuple[str, ...], set[int]] = defaultdict(set)
    for key, old in target.objects.items():
        if old.kind == "function" and key in present.objects:
            argument_counts[old.path].update(_list_argument_counts(old))
    return argument_counts


def _list_argument_counts(function: CatalogueObject) -> range:
    min_count = max(function.attributes.get("min_arguments", 0), 0)
    max_count = min(function.attributes.get("max_arguments", 0), MAX_FUNCTION_ARGUMENTS)
    return range(min_count, max_count + 1)


def _compare_enums(old: CatalogueObject, new: CatalogueObject) -> Iterator[SchemaChange]:
    yield from compare_labels(old, new)
    yield from compare_remaining(old, new, handled=("labels",))


def _compare_sequences(old: CatalogueObject, new: CatalogueObject) -> Iterator[SchemaChange]:
    has_lower_maximum = new.attributes.get("maximum", 0) < old.attributes.get("maximum", 0)
    has_higher_minimum = new.attributes.get("minimum", 0) > old.attributes.get("minimum", 0)
    if has_lower_maximum or has_higher_minimum:
        yield build_change(old, "sequence_narrowed", Severity.MAY_BREAK, "has a smaller range")
    elif any(old.attributes.get(name) != new.attributes.get(name) for name in ("minimum", "maximum")):
        yield build_change(old, "sequence_widened", Severity.DATA_DEPENDENT, "has a larger range")
    yield from compare_remaining(old, new, handled=("minimum", "maximum", "owned_by"))


def _compare_functions(old: CatalogueObject, new: CatalogueObject) -> Iterator[SchemaChange]:
    if old.attributes.get("result") == new.attributes.get("result"):
        yield from compare_remaining(old, new)
    else:
        yield build_change(old, "function_result_changed", Severity.MAY_BREAK, "has a different result type")


def _compare_extensions(old: CatalogueObject, new: CatalogueObject) -> Iterator[SchemaChange]:
    old_version, new_version = (format_values([str(item.attributes.get("version"))]) for item in (old, new))
    if old_version != new_version:
        predicate = f"was updated from {old_version} to {new_version}. Its own objects are not compared"
        yield build_change(old, "extension_updated", Severity.REMARK, predicate)
    yield from compare_remaining(old, new, handled=("version",))


COMPARATORS = {
    "extension": _compare_extensions,
    "enum": _compare_enums,
    "domain": compare_domains,
    "sequence": _compare_sequences,
    "function": _compare_functions,
}
