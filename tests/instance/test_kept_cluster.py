"""The database that bin/test keeps: made again whenever what it follows from has changed, and only copied."""

from __future__ import annotations

import re
from pathlib import Path

import psycopg
import pytest

from rollback_portal.instance.commands import check, kept_cluster
from rollback_portal.instance.data_dir import ROOT, Places
from rollback_portal.instance.databases.servers import Servers
from rollback_portal.instance.preparation import fingerprint
from rollback_portal.instance.supervisor import Supervisor
from tests import template


def test_whatever_a_migration_imports_of_ours_makes_it_anew() -> None:
    read = {path for pattern in kept_cluster.READS for path in ROOT.glob(pattern)}
    migrations = [path for path in read if path.parent.name == "migrations"]
    named = {name for path in migrations for name in re.findall(r"^from (apps[\w.]+) import", path.read_text(), re.M)}
    assert len(migrations) > 40
    assert named
    assert {name for name in named if ROOT / f"{name.replace('.', '/')}.py" not in read} == set()


def test_a_changed_migration_asks_for_another_cluster(tmp_path: Path) -> None:
    migration = tmp_path / "apps" / "rollbacks" / "migrations" / "0001_initial.py"
    migration.parent.mkdir(parents=True)
    migration.write_text("one")
    before = fingerprint([], [tmp_path], kept_cluster.READS)
    assert fingerprint([], [tmp_path], kept_cluster.READS) == before
    migration.write_text("another")
    assert fingerprint([], [tmp_path], kept_cluster.READS) != before


def test_every_run_has_a_copy_of_its_own(places: Places, monkeypatch: pytest.MonkeyPatch) -> None:
    """The run that this test belongs to has one as well, and keeps it."""
    monkeypatch.delenv("DATABASE_URL")
    databases = Servers(places, kept_cluster.move_in(places), throwaway=True)
    with places.held("test"), Supervisor(places) as supervisor:
        databases.start(supervisor, broker=False)
        address = databases.addresses()["DATABASE_URL"]
        with psycopg.connect(address, autocommit=True) as connection:
            names = {name for (name,) in connection.execute("SELECT datname FROM pg_database")}
            assert template.TEMPLATE in names
            assert not any(name.startswith("test_portal_") for name in names - {template.TEMPLATE})
            connection.execute(f"CREATE DATABASE test_portal_other TEMPLATE {template.TEMPLATE}")
        with psycopg.connect(address, dbname="test_portal_other") as connection:
            assert connection.execute("SELECT count(*) FROM django_migrations").fetchone() > (100,)


def test_a_step_that_fails_fails_the_check_and_says_why(capfd: pytest.CaptureFixture[str]) -> None:
    good, bad = check.Step("good one", "-c 'print(1)'"), check.Step("bad one", "-c 'raise SystemExit(\"a reason\")'")
    assert check.main((good,)) == 0
    assert "a reason" not in capfd.readouterr().err
    assert check.main((bad, good)) == 1
    said = capfd.readouterr().err
    assert "a reason" in said
    assert "Failed: bad one" in said
