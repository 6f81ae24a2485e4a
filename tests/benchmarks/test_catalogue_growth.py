"""Cost of comparing catalogues as the number of tables grows. Counts executed lines rather than seconds."""

import sys

from rollback_portal.sdk.capabilities.catalogue import CatalogueObject, CatalogueSnapshot
from rollback_portal.sdk.shared.catalogue.comparison import compare_catalogues


def build_snapshot(table_count, *, is_migrated):
    objects = []
    for number in range(table_count):
        table = ("public", f"t{number}")
        reference = {"columns": ["id"], "references": ["public", "t0"], "on_delete": "a"}
        objects += [
            CatalogueObject("table", table),
            CatalogueObject("column", (*table, "id"), {"type": "integer", "not_null": True}),
            CatalogueObject("index", (*table, "pkey"), {"columns": ["id"], "unique": True}),
            CatalogueObject("function", table, {"definition": str(is_migrated)}, "()"),
        ]
        if is_migrated:
            objects += [
                CatalogueObject("column", (*table, "currency"), {"type": "text", "not_null": True}),
                CatalogueObject("foreign_key", (*table, "fkey"), reference),
            ]
    return CatalogueSnapshot.build(objects)


def count_lines_per_table(table_count):
    target = build_snapshot(table_count, is_migrated=False)
    present = build_snapshot(table_count, is_migrated=True)
    line_count = 0

    def trace(*_):
        nonlocal line_count
        line_count += 1
        return trace

    previous_trace = sys.gettrace()
    sys.settrace(trace)
    try:
        changes = compare_catalogues(target, present)
    finally:
        sys.settrace(previous_trace)
    assert len(changes) == 3 * table_count
    return line_count / table_count


def test_comparison_cost_per_table_is_constant():
    assert count_lines_per_table(1_000) < 1.05 * count_lines_per_table(100)
