"""SQL query checks are read-only whatever functions they call, and only published queries may run."""

from __future__ import annotations

import os
from collections.abc import Iterator
from typing import Any

import psycopg
import pytest

from apps.accounts.models import Person
from apps.checks.allowed_queries import get_query_denial_reason
from apps.checks.manual_checks import run_check
from apps.core.exceptions import ApplicationError
from apps.playbooks import lifecycle as playbooks
from apps.providers.registry import get_provider
from apps.timeline.audit_log import SYSTEM
from apps.timeline.models import Event
from rollback_portal.adapters.sql.called_functions import reject_volatile_functions
from rollback_portal.adapters.sql.scripts import list_called_functions, validate_read_query
from rollback_portal.sdk.contract import ActionCall, ConnectionConfig, Provider, ProviderError
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.adapters.support import databases
from tests.providers.factories import ConnectionFactory

DATABASE_NAME = f"sql_questions_{os.getpid()}"
COUNT_QUERY = "SELECT count(*) FROM orders"
PLAYBOOK = f"""
version: 1
slug: count-orders
name: Count orders
approvals: {{all_of: [founder], due_minutes: 5}}
steps:
  - {{name: Look, human: Look at the page}}
  - {{name: The orders are there, check: {{use: data.query, with: {{query: {COUNT_QUERY}, equals: "5"}}}}}}
"""


@pytest.fixture(scope="module")
def server() -> Iterator[psycopg.Connection[Any]]:
    """A scratch database with five orders, a volatile function and a stable function."""
    with databases.scratch_database(DATABASE_NAME) as connection:
        databases.reset_orders(connection)
        connection.execute("CREATE FUNCTION sly() RETURNS int LANGUAGE sql AS 'SELECT 1'")
        connection.execute(
            "CREATE FUNCTION open_orders() RETURNS bigint STABLE LANGUAGE sql AS 'SELECT count(*) FROM orders'"
        )
        yield connection


@pytest.fixture
def sql(monkeypatch: pytest.MonkeyPatch) -> Provider:
    """The adapter, enabled and allowed to reach loopback."""
    monkeypatch.setenv("SQL_SCRIPTS", "on")
    monkeypatch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")
    return get_provider("sql")


@pytest.fixture
def access(server: Any, sql: Provider) -> Iterator[ConnectionConfig]:
    """Connection config for the database."""
    relay, settings = databases.start_relay(), {"user": databases.get_user(), "tls": "disable"}
    yield ConnectionConfig(
        f"postgresql://127.0.0.1:{relay.port}/{DATABASE_NAME}", settings, {"password": databases.get_password()}
    )
    relay.close()


@pytest.mark.parametrize(
    "query",
    [
        "SELECT pg_terminate_backend(pid) FROM pg_stat_activity",
        "SELECT PG_CANCEL_BACKEND /* ; */ (1)",
        'SELECT "pg_sleep"(1)',
        "SELECT * FROM dblink('host=elsewhere', 'SELECT 1') AS t(a int)",
        "SELECT pg_catalog.pg_read_file('/etc/hostname')",
        "SELECT lo_import('/etc/hostname')",
        "SELECT set_config('statement_timeout', '0', false)",
        "SELECT pg_advisory_lock(1)",
        'SELECT U&"\\0070g_sleep"(1)',
        "SELECT query_to_xml('SELECT 1', true, true, '')",
    ],
)
def test_query_with_side_effects_fails_validation(query: str) -> None:
    assert validate_read_query(query)


@pytest.mark.parametrize(
    ("query", "value"),
    [
        (COUNT_QUERY, "5"),
        ("SELECT coalesce(max(id), 0) FROM orders WHERE state IN ('open') AND (note IS NOT NULL)", "3"),
        ("WITH known(id) AS (SELECT id FROM orders) SELECT count(*) FILTER (WHERE id > 1) FROM known AS k(id)", "4"),
        ("SELECT pg_relation_size('orders') > 0", "t"),
        ("SELECT open_orders()", "5"),
    ],
)
def test_read_only_query_is_executed(query: str, value: str, sql: Provider, access: ConnectionConfig) -> None:
    check_result = sql.run_check(access, ActionCall("query", {"query": query, "equals": value}))
    assert check_result.passed, check_result.message


def test_volatile_functions_are_rejected_at_run_time(sql: Provider, access: ConnectionConfig) -> None:
    # sly() is a volatile function of the test database. `holds` is None when a check cannot be evaluated.
    for check in ({"query": "SELECT sly()"}, {"query": "SELECT pg_backup_start('x')"}):
        check_result = sql.run_check(access, ActionCall("query", check))
        assert check_result.passed is None
        assert "not read-only" in check_result.message or "may have side effects" in check_result.message
    count_result = sql.run_check(access, ActionCall("counts", {"queries": {"orders": "SELECT sly()"}}))
    assert count_result.passed is None


@pytest.mark.parametrize(
    ("table", "row", "applied", "reverted"),
    [
        ("schema_migrations (version text)", "('20250118')", "20250118_split_view", "20250119"),
        ("schema_migrations (version bigint, dirty bool)", "(7, false)", "000007_carts", "000008_notes"),
        (
            "_prisma_migrations (migration_name text, finished_at date, rolled_back_at date)",
            "('1_a', now(), null), ('2_b', null, now())",
            "1_a",
            "2_b",
        ),
        (
            "flyway_schema_history (installed_rank int, version text, script text, type text, success bool)",
            "(8, '1.1', 'V1_1__a.sql', 'SQL', true), (9, '2', 'V2__b.sql', 'SQL', true), "
            "(10, '2', 'U2__b.sql', 'UNDO_SQL', true)",
            "V1_1__a",
            "2",
        ),
        ("django_migrations (app text, name text)", "('shop', '0003_carts')", "shop.0003_carts", "bills.0003_carts"),
        ("knex_migrations (name text)", "('20250118_carts.js')", "20250118_carts", "20250119_notes"),
        ("alembic_version (version_num text)", "('ae10')", "ae10", None),
    ],
)
def test_migration_counts_as_reverted_when_absent_from_history(
    table: str, row: str, applied: str, reverted: str | None, server: Any, access: ConnectionConfig, sql: Provider
) -> None:
    server.execute(f"CREATE TABLE {table}")
    name = table.partition(" ")[0]
    server.execute(f"INSERT INTO {name} VALUES {row}")
    try:
        results = [
            sql.run_check(access, ActionCall("migration_reverted", {"migration": migration}))
            for migration in (applied, reverted or "x")
        ]
        # The applied migration is not reverted; the absent one is. None (unknown) if the history cannot tell.
        assert [result.passed for result in results] == [False, True if reverted else None], results
        assert sql.run_check(access, ActionCall("migration_applied", {"migration": applied})).passed
        if not reverted:  # Alembic stores only the head
            parameters = {"migration": "ff20", "expected_head": "ae10"}
            assert sql.run_check(access, ActionCall("migration_reverted", parameters)).passed
    finally:
        server.execute(f"DROP TABLE {name}")
    # Without any history table, the result is unknown.
    assert sql.run_check(access, ActionCall("migration_reverted", {"migration": applied})).passed is None


def test_function_names_are_parsed_like_postgres() -> None:
    # Unquoted names are lowercased and lose their schema; strings and comments are skipped.
    assert list_called_functions('SELECT A.B (1), "C""d"(2), \'no(3)\', $$no(4)$$ -- no(5)') == ["b", 'C"d']


@pytest.fixture
def connection_and_engineer(access: ConnectionConfig, db: None) -> tuple[Any, Person]:
    """A connection to the database, and an engineer on call."""
    organisation = OrganisationFactory()
    connection = ConnectionFactory(
        organisation=organisation,
        provider="sql",
        base_url=access.base_url,
        settings=dict(access.settings),
        credentials=dict(access.credentials),
    )
    return connection, PersonFactory(organisation=organisation, name="Oli", roles=["on-call-engineer"])


@pytest.mark.django_db(transaction=True)
def test_manual_query_must_be_published_and_is_audited(connection_and_engineer: tuple[Any, Person]) -> None:
    connection, oli = connection_and_engineer
    draft = playbooks.create_draft(connection.organisation, by=SYSTEM, content=PLAYBOOK)
    for query in (COUNT_QUERY, "SELECT string_agg(note, ',') FROM orders"):
        # A query in a draft does not count as published.
        with pytest.raises(ApplicationError, match="not in a published playbook"):
            run_check(connection, by=oli, check="query", parameters={"query": query})
    playbooks.publish(draft, by=SYSTEM, comment="For the test")
    assert run_check(connection, by=oli, check="query", parameters={"query": COUNT_QUERY}).passed
    assert run_check(connection, by=oli, check="counts", parameters={"tables": ["orders"]}).counts == {"orders": 5}
    events = Event.objects.filter(kind="connection.asked").order_by("seq")
    # Only the two checks that ran are audited, each naming what it queried.
    assert [COUNT_QUERY in events[0].text, "orders" in events[1].text, events.count()] == [True, True, 2]
    assert all(event.text.startswith("Oli ran a check") for event in events)

    founder = PersonFactory(organisation=connection.organisation, roles=["founder"])  # no manual queries
    call = ActionCall("query", {"query": COUNT_QUERY})
    assert "do not have permission" in get_query_denial_reason(
        connection, get_provider("sql"), call, by=founder
    )  # nor via a draft


@pytest.mark.parametrize("line_end", ["\n", "\r", "\r\n"])
def test_line_comment_ends_where_postgres_ends_it(line_end):
    assert list_called_functions(f"SELECT -- note{line_end} pg_terminate_backend(1)") == ["pg_terminate_backend"]


@pytest.mark.parametrize(
    "query",
    [
        "SELECT (0).pg_sleep",
        'SELECT (0) . /* note */ "pg_sleep"',
        "SELECT (-1).pg_terminate_backend",  # its second parameter has a default
        "SELECT seed.setseed FROM abs(0.5::float8) AS seed",
    ],
)
def test_function_in_field_notation_is_rejected(query: str, server: Any) -> None:
    with pytest.raises(ProviderError):
        reject_volatile_functions(server, query)


@pytest.mark.parametrize("column", ["sly", "system", "lo_price"])
def test_qualified_column_is_not_mistaken_for_a_function(column: str, sql: Provider, access: ConnectionConfig) -> None:
    query = f"SELECT item.{column} FROM (SELECT 7 AS {column}) AS item"
    assert sql.run_check(access, ActionCall("query", {"query": query, "equals": "7"})).passed
