"""Query behaviour of tenant-scoped foreign keys."""

from __future__ import annotations

import pytest

from apps.rollbacks.models import Step


@pytest.mark.parametrize("name", ["organisation", "rollback"])
def test_foreign_key_caches_its_column_expression(name: str) -> None:
    foreign_key, table = Step._meta.get_field(name), Step._meta.db_table
    assert foreign_key.get_col(table) is foreign_key.get_col(table)
    # A different table alias, as in a join, must not get the cached expression.
    assert foreign_key.get_col("T4").alias == "T4"
