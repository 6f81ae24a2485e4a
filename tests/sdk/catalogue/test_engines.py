"""What lets MySQL and SQLite share the comparison with Postgres."""

import json

import pytest

from rollback_portal.runner.catalogue.expressions import translate_expression
from rollback_portal.runner.catalogue.records import build_engine_record, build_record
from rollback_portal.runner.mysql.reader import read_records
from rollback_portal.runner.postgres.migration_tools import MIGRATION_TOOLS
from rollback_portal.runner.targets.base import JobRejectedError
from rollback_portal.sdk.capabilities.catalogue import CatalogueSnapshot, DatabaseEngine
from rollback_portal.sdk.shared.catalogue import expressions
from rollback_portal.sdk.shared.catalogue.changes import Severity
from rollback_portal.sdk.shared.catalogue.comparison import compare_catalogues
from rollback_portal.sdk.shared.catalogue.reader import parse_records

pytestmark = pytest.mark.core

STORED_SNAPSHOT = '{"format":1,"histories":[],"objects":[{"attributes":{},"kind":"table","path":["public","orders"]}]}'


def test_stored_postgres_snapshot_keeps_its_canonical_form():
    snapshot = CatalogueSnapshot.from_json(STORED_SNAPSHOT)
    assert (snapshot.engine, snapshot.to_json()) == (DatabaseEngine.POSTGRES, STORED_SNAPSHOT)


def test_snapshots_of_different_engines_compare_as_unknown():
    stored = parse_records([build_engine_record(DatabaseEngine.MYSQL)]).to_json()
    (change,) = compare_catalogues(CatalogueSnapshot.from_json(STORED_SNAPSHOT), CatalogueSnapshot.from_json(stored))
    assert (change.code, change.severity) == ("engine_changed", Severity.UNKNOWN)


def test_missing_table_is_listed_before_other_breaking_changes():
    orders = build_record("table", "orders")
    target = parse_records([orders, build_record("table", "users")])
    present = parse_records([orders, build_record("column", "orders", "total", type="integer", not_null=True)])
    assert [change.code for change in compare_catalogues(target, present)] == ["table_removed", "required_column_added"]


def test_every_computed_history_entry_has_a_format_for_other_engines():
    tools = [tool for tool in MIGRATION_TOOLS if tool.entry not in ("", tool.columns[0])]
    assert tools
    assert all(tool.format_entry for tool in tools)


@pytest.mark.parametrize(
    ("sql", "accepts_null"),
    [
        ("((`Tax` >= 0)) -- never negative", True),
        ("[tax] IN ('a', 'it''s')", True),
        ("tax is null or total > 0", True),
        ('(total > 0) OR ("tax" IS NULL)', True),
        ("tax is not null", False),
        ("tax <=> 1", False),
        ("(tax is null or total > 0) and (total < 9)", False),
        ("not (total > 0 or tax is null)", False),
        ("ifnull(tax, 0) > 0", False),
        (r"tax in ('a\', 'b')", False),
    ],
)
def test_translated_check_is_harmless_only_if_null_passes_it(sql, accepts_null):
    text = translate_expression(sql, ["tax", "total"]).text
    assert (expressions.is_null_for_null_input(text) or expressions.has_null_alternative(text, ["tax"])) is accepts_null


@pytest.mark.parametrize("version", ["5.7.44", "8.0.15", "10.5.29-MariaDB-ubu2004"])
def test_old_mysql_server_is_refused(version):
    with pytest.raises(JobRejectedError, match=r"8\.0\.16"):
        read_records(lambda script: json.dumps(["server", {"version": version}]))


@pytest.mark.parametrize("output", ["", "+------+", "1", '["server", {"vers'])
def test_unexpected_mysql_client_output_is_refused(output):
    with pytest.raises(JobRejectedError):
        read_records(lambda script: output)
