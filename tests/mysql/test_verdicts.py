"""Applies each migration to a real server, runs the old statements, and compares the outcome with the verdict."""

from dataclasses import dataclass

import pytest

from rollback_portal.sdk.shared.catalogue.changes import Severity
from rollback_portal.sdk.shared.catalogue.comparison import compare_catalogues
from tests.mysql import shop
from tests.mysql.helpers import compare_after, get_verdicts, reset_database, take_snapshot
from tests.support.mariadb import MYSQL_PREFIX, StatementError


@dataclass(frozen=True)
class Outcome:
    breaks: bool  # an old statement fails or has another result
    warns: bool


@pytest.fixture(scope="module")
def try_migration(server):
    database = reset_database(server, shop.SCHEMA)
    target = take_snapshot(database)
    expected_output = database.run(shop.OLD_STATEMENTS)

    def run(migration):
        reset_database(server, shop.SCHEMA + migration)
        severities = {change.severity for change in compare_catalogues(target, take_snapshot(database))}
        assert Severity.UNKNOWN not in severities
        try:
            breaks = database.run(shop.OLD_STATEMENTS) != expected_output
        except StatementError:
            breaks = True
        return Outcome(breaks, warns=Severity.MAY_BREAK in severities)

    return run


@pytest.mark.parametrize("migration", shop.BREAKING)
def test_breaking_change_is_reported(try_migration, migration):
    assert try_migration(migration) == Outcome(breaks=True, warns=True)


@pytest.mark.parametrize("migration", shop.HARMLESS)
def test_harmless_change_causes_no_warning(try_migration, migration):
    assert try_migration(migration) == Outcome(breaks=False, warns=False)


@pytest.mark.parametrize("migration", shop.FALSE_WARNINGS)
def test_change_that_cannot_be_proved_harmless_is_reported(try_migration, migration):
    assert try_migration(migration) == Outcome(breaks=False, warns=True)


@pytest.mark.parametrize("migration", shop.SERVER_DEPENDENT)
def test_verdict_follows_the_server(try_migration, migration, request):
    if MYSQL_PREFIX and migration == shop.DROP_TEXT_DEFAULT:
        request.applymarker(pytest.mark.xfail(reason="MySQL's catalogue does not show this change.", strict=True))
    outcome = try_migration(migration)
    assert outcome.warns == outcome.breaks


def test_required_column_is_unknown_without_strict_mode_because_the_session_decides(database):
    database.run("SET GLOBAL sql_mode = ''; CREATE TABLE items (id int)")
    changes = compare_after(database, "ALTER TABLE items ADD code int NOT NULL")
    assert get_verdicts(changes) == {"required_column_added": Severity.UNKNOWN}
    database.run("INSERT INTO items (id) VALUES (1)")
    with pytest.raises(StatementError, match="ERROR 1364"):
        database.run("SET sql_mode = 'STRICT_ALL_TABLES'; INSERT INTO items (id) VALUES (1)")


def test_implicit_default_breaks_a_unique_key_without_strict_mode(database):
    database.run("SET GLOBAL sql_mode = ''; CREATE TABLE items (id int)")
    changes = compare_after(database, "ALTER TABLE items ADD code int NOT NULL UNIQUE")
    assert get_verdicts(changes)["constraint_added"] is Severity.MAY_BREAK
    with pytest.raises(StatementError, match="ERROR 1062"):
        database.run("INSERT INTO items (id) VALUES (1), (2)")


@pytest.mark.parametrize(
    ("key", "may_break"),
    [("url(100)", False), ("code, note(50)", False), ("url(4)", True), ("code(2), note(50)", True)],
)
def test_unique_prefix_may_break_only_if_it_is_shorter(database, key, may_break):
    database.run("CREATE TABLE links (code varchar(20), url text, note text, UNIQUE (code), UNIQUE (url(10)))")
    changes = compare_after(database, f"ALTER TABLE links ADD UNIQUE added ({key})")
    assert any(change.severity is Severity.MAY_BREAK for change in changes) == may_break


def test_new_default_under_a_unique_key_may_break(database):
    database.run("CREATE TABLE items (id int, code int UNIQUE)")
    changes = compare_after(database, "ALTER TABLE items ALTER code SET DEFAULT 0")
    assert changes[0].severity is Severity.MAY_BREAK
    with pytest.raises(StatementError, match="ERROR 1062"):
        database.run("INSERT INTO items (id) VALUES (1), (2)")


def test_dropped_partition_may_break(database):
    database.run(
        "CREATE TABLE items (id int) PARTITION BY LIST (id) (PARTITION a VALUES IN (1), PARTITION b VALUES IN (2))"
    )
    changes = compare_after(database, "ALTER TABLE items DROP PARTITION b")
    assert get_verdicts(changes) == {"partition_removed": Severity.MAY_BREAK}
    with pytest.raises(StatementError, match="ERROR 1526"):
        database.run("INSERT INTO items (id) VALUES (2)")
