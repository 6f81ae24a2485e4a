"""Checks docs/architecture/invariants.md against the Postgres catalogue, the migrations and the tests."""

from __future__ import annotations

import ast
import re

from django.db import connection

from tests.conventions.sources import ROOT, find_code_spans, get_section, parse_table_rows, read_document

DOCUMENT = "architecture/invariants.md"
OBJECT_NAMES_SQL = """
SELECT conname::text FROM pg_constraint WHERE connamespace = 'public'::regnamespace
UNION SELECT tgname::text FROM pg_trigger WHERE NOT tgisinternal
UNION SELECT c.relname::text FROM pg_class c WHERE c.relkind = 'i' AND c.relnamespace = 'public'::regnamespace
UNION SELECT proname::text FROM pg_proc WHERE pronamespace = 'public'::regnamespace
UNION SELECT policyname::text FROM pg_policies WHERE schemaname = 'public'
"""
TRIGGER_NAMES_SQL = "SELECT DISTINCT tgname::text FROM pg_trigger WHERE NOT tgisinternal"


def read_invariants() -> list[list[str]]:
    """Return the ID, rule and mechanism of every documented invariant."""
    return [cells for cells in parse_table_rows(get_section(read_document(DOCUMENT), "Rules")) if len(cells) == 3]


def read_invariant_tests() -> dict[str, list[str]]:
    """Map each invariant ID to the tests that cover it."""
    return {
        cells[0]: find_code_spans(cells[1]) for cells in parse_table_rows(get_section(read_document(DOCUMENT), "Tests"))
    }


def fetch_names(sql: str) -> set[str]:
    with connection.cursor() as cursor:
        cursor.execute(sql)
        return {name for (name,) in cursor.fetchall()}


def test_every_invariant_is_documented() -> None:
    assert {cells[0] for cells in read_invariants()} == {f"I{number}" for number in range(1, 36)}


def test_documented_mechanisms_exist_in_database(db: None) -> None:
    # The third column names the mechanisms; code spans with a slash are file paths, not database objects.
    documented = {word for cells in read_invariants() for word in find_code_spans(cells[2]) if "/" not in word}
    assert documented - fetch_names(OBJECT_NAMES_SQL) == set()


def test_every_database_trigger_is_documented(db: None) -> None:
    project_triggers = {name for name in fetch_names(TRIGGER_NAMES_SQL) if not name.startswith("pgtrigger")}
    assert project_triggers - set(find_code_spans(read_document(DOCUMENT))) == set()


def test_documented_error_codes_match_migrations() -> None:
    raised_codes = {
        code
        for pattern in ("*/migrations/*.py", "*/migrations/sql/*.sql")
        for path in (ROOT / "apps").glob(pattern)
        for code in re.findall(r"ERRCODE = '(RG\d+)'", path.read_text())
    }
    documented = {cells[0] for cells in parse_table_rows(get_section(read_document(DOCUMENT), "Error codes"))}
    assert documented == raised_codes
    # Every error code must also be cited by an invariant's mechanism.
    assert set(re.findall(r"RG\d{3}", "".join(cells[2] for cells in read_invariants()))) == raised_codes


def test_referenced_tests_exist() -> None:
    # Every invariant must list at least one test.
    assert [cells[0] for cells in read_invariants() if not read_invariant_tests().get(cells[0])] == []
    missing = []
    for name in sorted({name for names in read_invariant_tests().values() for name in names}):
        file, _, function = name.partition("::")
        path = ROOT / file
        tree = ast.parse(path.read_text()) if path.exists() else ast.Module([], [])
        if function not in {node.name for node in ast.walk(tree) if isinstance(node, ast.FunctionDef)}:
            missing.append(name)
    assert missing == []
