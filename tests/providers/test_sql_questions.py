"""A question to a database reads and does nothing else, whatever it calls, and only what is published is asked."""

from __future__ import annotations

import os
from collections.abc import Iterator
from typing import Any

import psycopg
import pytest

from apps.accounts.models import Person
from apps.playbooks import lifecycle as playbooks
from apps.providers.adapters.sql.scripts import called, question_problem
from apps.providers.connections.allowed_queries import why_not_asked
from apps.providers.connections.ask_check import examine
from apps.providers.registry import provider
from apps.timeline.audit_log import SYSTEM
from apps.timeline.exceptions import Refused
from apps.timeline.models import Event
from rollback_portal.sdk.contract import Access, Call, Provider
from tests.accounts.factories import OrganisationFactory, PersonFactory
from tests.providers import databases
from tests.providers.factories import ConnectionFactory

NAME = f"sql_questions_{os.getpid()}"
COUNT = "SELECT count(*) FROM orders"
PLAYBOOK = f"""
version: 1
slug: count-orders
name: Count orders
approvals: {{all_of: [founder], due_minutes: 5}}
steps:
  - {{name: Look, human: Look at the page}}
  - {{name: The orders are there, check: {{use: data.query, with: {{query: {COUNT}, equals: "5"}}}}}}
"""


@pytest.fixture(scope="module")
def server() -> Iterator[psycopg.Connection[Any]]:
    """A database of its own on the tests' server, with five orders and a function that does more than read."""
    with databases.scratch(NAME) as own:
        databases.fill(own)
        own.execute("CREATE FUNCTION sly() RETURNS int LANGUAGE sql AS 'SELECT 1'")
        own.execute("CREATE FUNCTION open_orders() RETURNS bigint STABLE LANGUAGE sql AS 'SELECT count(*) FROM orders'")
        yield own


@pytest.fixture
def sql(monkeypatch: pytest.MonkeyPatch) -> Provider:
    """The adapter, switched on for this machine."""
    monkeypatch.setenv("SQL_SCRIPTS", "on")
    monkeypatch.setenv("OUTBOUND_ALLOW", "127.0.0.0/8")
    return provider("sql")


@pytest.fixture
def access(server: Any, sql: Provider) -> Iterator[Access]:
    """The way to the database."""
    line, settings = databases.relay(), {"user": databases.user(), "tls": "disable"}
    yield Access(f"postgresql://127.0.0.1:{line.port}/{NAME}", settings, {"password": databases.password()})
    line.close()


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
def test_what_does_more_than_read_is_refused_when_it_is_written(query: str) -> None:
    assert question_problem(query)


@pytest.mark.parametrize(
    ("query", "value"),
    [
        (COUNT, "5"),
        ("SELECT coalesce(max(id), 0) FROM orders WHERE state IN ('open') AND (note IS NOT NULL)", "3"),
        ("WITH known(id) AS (SELECT id FROM orders) SELECT count(*) FILTER (WHERE id > 1) FROM known AS k(id)", "4"),
        ("SELECT pg_relation_size('orders') > 0", "t"),
        ("SELECT open_orders()", "5"),
    ],
)
def test_what_only_reads_is_answered(query: str, value: str, sql: Provider, access: Access) -> None:
    found = sql.examine(access, Call("query", {"query": query, "equals": value}))
    assert found.holds, found.message


def test_the_database_says_which_functions_do_more_than_read(sql: Provider, access: Access) -> None:
    for check in ({"query": "SELECT sly()"}, {"query": "SELECT pg_backup_start('x')"}):
        found = sql.examine(access, Call("query", check))
        assert found.holds is None
        assert "does more than read" in found.message or "may do more than read" in found.message
    counted = sql.examine(access, Call("counts", {"queries": {"orders": "SELECT sly()"}}))
    assert counted.holds is None


@pytest.mark.parametrize(
    ("table", "row", "held", "gone"),
    [
        ("schema_migrations (version text)", "('20250118')", "20250118_split_view", "20250119"),
        ("schema_migrations (version bigint, dirty bool)", "(7, false)", "000007_carts", "000008_notes"),
        (
            "_prisma_migrations (migration_name text, rolled_back_at date)",
            "('1_a', null), ('2_b', now())",
            "1_a",
            "2_b",
        ),
        ("django_migrations (app text, name text)", "('shop', '0003_carts')", "shop.0003_carts", "bills.0003_carts"),
        ("knex_migrations (name text)", "('20250118_carts.js')", "20250118_carts", "20250119_notes"),
        ("alembic_version (version_num text)", "('ae10')", "ae10", None),
    ],
)
def test_a_migration_is_taken_back_when_the_database_no_longer_holds_it(
    table: str, row: str, held: str, gone: str | None, server: Any, access: Access, sql: Provider
) -> None:
    server.execute(f"CREATE TABLE {table}")
    name = table.partition(" ")[0]
    server.execute(f"INSERT INTO {name} VALUES {row}")
    try:
        asked = [sql.examine(access, Call("migration_taken_back", {"migration": one})) for one in (held, gone or "x")]
        assert [one.holds for one in asked] == [False, True if gone else None], asked
        assert sql.examine(access, Call("migration_applied", {"migration": held})).holds
        if not gone:  # Alembic names only the newest
            told = {"migration": "ff20", "newest": "ae10"}
            assert sql.examine(access, Call("migration_taken_back", told)).holds
    finally:
        server.execute(f"DROP TABLE {name}")
    assert sql.examine(access, Call("migration_taken_back", {"migration": held})).holds is None


def test_a_name_is_read_as_postgres_reads_it() -> None:
    assert called('SELECT A.B (1), "C""d"(2), \'no(3)\', $$no(4)$$ -- no(5)') == ["b", 'C"d']


@pytest.fixture
def asks(access: Access, db: None) -> tuple[Any, Person]:
    """A connection to the database, and an engineer on call."""
    organisation = OrganisationFactory()
    there = ConnectionFactory(
        organisation=organisation, provider="sql", base_url=access.base_url, settings=dict(access.settings),
        credentials=dict(access.credentials),
    )  # fmt: skip
    return there, PersonFactory(organisation=organisation, name="Oli", roles=["on-call-engineer"])


@pytest.mark.django_db(transaction=True)
def test_only_what_a_published_playbook_asks_is_asked_by_hand_and_recorded(asks: tuple[Any, Person]) -> None:
    there, oli = asks
    draft = playbooks.draft(there.organisation, by=SYSTEM, content=PLAYBOOK)
    for query in (COUNT, "SELECT string_agg(note, ',') FROM orders"):
        with pytest.raises(Refused, match="No published playbook asks this"):
            examine(there, by=oli, check="query", parameters={"query": query})
    playbooks.publish(draft, by=SYSTEM, comment="For the test")
    assert examine(there, by=oli, check="query", parameters={"query": COUNT}).holds
    assert examine(there, by=oli, check="counts", parameters={"tables": ["orders"]}).counts == {"orders": 5}
    told = Event.objects.filter(kind="connection.asked").order_by("seq")
    assert [COUNT in told[0].text, "orders" in told[1].text, told.count()] == [True, True, 2]
    assert all(event.text.startswith("Oli asked") for event in told)

    founder = PersonFactory(organisation=there.organisation, roles=["founder"])  # may not ask by hand
    call = Call("query", {"query": COUNT})
    assert "do not have permission" in why_not_asked(there, provider("sql"), call, by=founder)  # nor by trying a draft
