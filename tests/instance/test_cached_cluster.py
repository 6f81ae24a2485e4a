"""The Postgres cluster cached by bin/test: rebuilt when its inputs change, and copied for each run."""

from __future__ import annotations

import re
from pathlib import Path

import psycopg
import pytest

from rollback_portal.instance.commands import check, kept_cluster
from rollback_portal.instance.data_dir import ROOT, DataDir
from rollback_portal.instance.databases.servers import DatabaseServers
from rollback_portal.instance.preparation import compute_fingerprint
from rollback_portal.instance.supervisor import Supervisor
from tests import template


def test_fingerprint_covers_modules_imported_by_migrations() -> None:
    fingerprinted = {path for pattern in kept_cluster.SCHEMA_INPUT_PATTERNS for path in ROOT.glob(pattern)}
    migrations = [path for path in fingerprinted if path.parent.name == "migrations"]
    imported_modules = {
        name for path in migrations for name in re.findall(r"^from (apps[\w.]+) import", path.read_text(), re.M)
    }
    # Guard against passing because the patterns matched nothing.
    assert len(migrations) > 40
    assert imported_modules
    assert {name for name in imported_modules if ROOT / f"{name.replace('.', '/')}.py" not in fingerprinted} == set()


def test_changed_migration_changes_fingerprint(tmp_path: Path) -> None:
    migration = tmp_path / "apps" / "rollbacks" / "migrations" / "0001_initial.py"
    migration.parent.mkdir(parents=True)
    migration.write_text("one")
    before = compute_fingerprint([], [tmp_path], kept_cluster.SCHEMA_INPUT_PATTERNS)
    assert compute_fingerprint([], [tmp_path], kept_cluster.SCHEMA_INPUT_PATTERNS) == before
    migration.write_text("another")
    assert compute_fingerprint([], [tmp_path], kept_cluster.SCHEMA_INPUT_PATTERNS) != before


def test_each_run_gets_separate_cluster_copy(data_paths: DataDir, monkeypatch: pytest.MonkeyPatch) -> None:
    """The current test run has a copy too, which must be left intact."""
    monkeypatch.delenv("DATABASE_URL")
    databases = DatabaseServers(data_paths, kept_cluster.copy_into(data_paths), throwaway=True)
    with data_paths.locked("test"), Supervisor(data_paths) as supervisor:
        databases.start(supervisor, broker=False)
        url = databases.get_urls()["DATABASE_URL"]
        with psycopg.connect(url, autocommit=True) as connection:
            names = {name for (name,) in connection.execute("SELECT datname FROM pg_database")}
            assert template.TEMPLATE_DATABASE in names
            assert not any(name.startswith("test_portal_") for name in names - {template.TEMPLATE_DATABASE})
            connection.execute(f"CREATE DATABASE test_portal_other TEMPLATE {template.TEMPLATE_DATABASE}")
        with psycopg.connect(url, dbname="test_portal_other") as connection:
            # A database cloned from the template is already migrated.
            assert connection.execute("SELECT count(*) FROM django_migrations").fetchone() > (100,)


def test_failing_step_fails_check_and_prints_its_output(capfd: pytest.CaptureFixture[str]) -> None:
    passing_step, failing_step = (
        check.Check("good one", "-c 'print(1)'"),
        check.Check("bad one", "-c 'raise SystemExit(\"a reason\")'"),
    )
    assert check.main((passing_step,)) == 0
    assert "a reason" not in capfd.readouterr().err
    assert check.main((failing_step, passing_step)) == 1
    stderr = capfd.readouterr().err
    assert "a reason" in stderr
    assert "Failed: bad one" in stderr
