"""An empty database is built from the schema baseline, with the same result as replaying the migrations."""

from __future__ import annotations

import re
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from threading import Barrier
from typing import Any
from unittest.mock import patch

import pytest
from django.core.management import call_command
from django.db import DataError, connection, connections

from apps.core.database_functions import NAME_PREFIX
from apps.portal.database import schema_baseline
from apps.portal.database.schema_baseline import BASELINE_FILE, load_baseline
from tests.instance.external_postgres import ExternalPostgres, external_postgres
from tests.portal.schema_dump import connect, dump_database, recreate_database

PERMISSIONS_SQL = """
SELECT concat_ws(' ', 'permission', app_label, model, codename, name)
  FROM django_content_type content_type LEFT JOIN auth_permission ON content_type.id = content_type_id ORDER BY 1
"""


@pytest.fixture(scope="module")
def server() -> Iterator[ExternalPostgres]:
    with external_postgres() as server:
        server.create_cluster("baseline")
        yield server


@pytest.fixture
def empty_database(server: ExternalPostgres, django_db_blocker: Any) -> Iterator[None]:
    recreate_database(server)
    with django_db_blocker.unblock(), server.as_default_database(pooled=False), pytest.MonkeyPatch.context() as patcher:
        patcher.setitem(connection.settings_dict, "USER", "portal_owner")
        yield


def migrate_and_dump(server: ExternalPostgres, *options: str) -> list[str]:
    """Migrate an empty database and return the lines of its dump, followed by its permissions.

    The dump is restored and dumped again, because Postgres moves casts and parentheses when it reparses an expression.
    """
    recreate_database(server)
    output = server.manage("migrate", "--database=owner", "--skip-checks", *options)
    assert ("Applying contenttypes.0001_initial" in output) == ("--skip-baseline" in options)
    dump = dump_database(server)
    with connect(server) as owner_connection:
        permissions = [permission for (permission,) in owner_connection.execute(PERMISSIONS_SQL)]
    recreate_database(server)
    with connect(server) as owner_connection:
        owner_connection.execute(f"SET check_function_bodies = false; {dump}")
    return dump_database(server).splitlines() + permissions


@pytest.mark.slow
def test_baseline_matches_the_migrations(server: ExternalPostgres) -> None:
    """If this fails after a migration was edited, run `python -m tests.portal.schema_dump`."""
    from_baseline, replayed = migrate_and_dump(server), migrate_and_dump(server, "--skip-baseline")
    assert any(line.startswith("permission rollbacks ") for line in replayed)
    assert from_baseline == replayed


def test_baseline_has_no_installation_specific_values() -> None:
    baseline_sql = BASELINE_FILE.read_text()
    assert re.findall(r"^INSERT INTO (\S+)", baseline_sql, re.MULTILINE) == ["public.django_migrations"]
    assert "portal_owner" not in baseline_sql


def test_baseline_has_no_generated_functions() -> None:
    function_names = re.findall(r"^CREATE FUNCTION public\.(\w+)", BASELINE_FILE.read_text(), re.MULTILINE)
    assert function_names
    assert [name for name in function_names if name.startswith(NAME_PREFIX)] == []


@pytest.mark.usefixtures("empty_database")
def test_concurrent_callers_load_the_baseline_once() -> None:
    barrier = Barrier(2, timeout=30)

    def load(alias: str) -> bool:
        with closing(connections[alias]):
            connections[alias].ensure_connection()
            barrier.wait()
            return load_baseline(alias)

    with ThreadPoolExecutor(2) as executor:
        assert sorted(executor.map(load, ["default", "default"])) == [False, True]


@pytest.mark.usefixtures("empty_database")
def test_failed_load_leaves_the_database_empty(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    broken_file = tmp_path / "baseline.sql"
    broken_file.write_text("CREATE TABLE example (id int); SELECT 1 / 0;")
    monkeypatch.setattr(schema_baseline, "BASELINE_FILE", broken_file)
    with pytest.raises(DataError):
        load_baseline("default")
    assert connection.introspection.table_names() == []


@pytest.mark.usefixtures("empty_database")
@pytest.mark.parametrize("statement", ["CREATE TABLE example (id int)", "CREATE SCHEMA portal_owner"])
def test_baseline_is_only_loaded_into_an_empty_public_schema(statement: str) -> None:
    with connection.cursor() as cursor:
        cursor.execute(statement)
    assert not load_baseline("default")


@pytest.mark.django_db
@pytest.mark.parametrize("argument", ["accounts", "--plan", "--check", "--fake", "--prune", "--skip-baseline"])
def test_partial_and_dry_runs_skip_the_baseline(argument: str) -> None:
    with (
        patch("apps.portal.management.commands.migrate.load_baseline") as load,
        patch("django.core.management.commands.migrate.Command.handle") as handle,
    ):
        call_command("migrate", argument)
    handle.assert_called_once()
    load.assert_not_called()
