"""`restore` either completes or leaves the database as it was."""

import subprocess
import sys
import tarfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from rollback_portal.instance import restore
from rollback_portal.instance.data_dir import DataDir
from tests.instance.external_postgres import ExternalPostgres, external_postgres

pytestmark = pytest.mark.slow

# A restore recreates the tables, which changes their OIDs.
STATE_SQL = "SELECT tableoid, name, to_regclass('restore_journal') FROM accounts_organisation"
RECORD_NEWER_MIGRATION_SQL = "INSERT INTO django_migrations (app, name, applied) VALUES ('rollbacks', '9999_x', now())"
FORGET_NEWER_MIGRATION_SQL = "DELETE FROM django_migrations WHERE name = '9999_x'"
KILL_AT_LAST_STEP_SCRIPT = """
import os, signal
from django.core.management import call_command
from apps.portal.backup.revocations import journal
journal.delete = lambda: os.kill(os.getpid(), signal.SIGKILL)
call_command("restore", "--yes", {path!r})
"""
OTHER_VERSION_SCRIPT = """
import sys, time, psycopg
with psycopg.connect(host=sys.argv[1], user="portal", dbname="portal", autocommit=True) as session:
    print(flush=True)
    while True:
        session.execute('SELECT "rollbacks_worker"."id" FROM "rollbacks_worker"')
        time.sleep(0.05)
"""


@pytest.fixture(scope="module")
def server() -> Iterator[ExternalPostgres]:
    with external_postgres() as server:
        server.create_cluster("portal")
        server.manage("prepare")
        server.manage("organisation", "create", "acme", "--name=Acme", "--admin=ada@acme.example")
        yield server


@pytest.fixture(scope="module")
def backup_file(server: ExternalPostgres) -> Path:
    return create_backup(server, "good.tar")


def create_backup(server: ExternalPostgres, name: str) -> Path:
    server.manage("backup", server.folder / name)
    return server.folder / name


def execute(server: ExternalPostgres, statement: str) -> list[tuple]:
    with server.connect("portal_owner", "portal") as owner:
        cursor = owner.execute(statement)
        return cursor.fetchall() if cursor.description else []


def assert_refused(server: ExternalPostgres, backup_file: Path, message: str) -> None:
    before = execute(server, STATE_SQL)
    with pytest.raises(AssertionError, match=f"CommandError: .*{message}"):
        server.manage("restore", "--yes", backup_file)
    assert execute(server, STATE_SQL) == before


def test_newer_database_can_be_backed_up_and_replaced(server: ExternalPostgres, backup_file: Path) -> None:
    execute(server, RECORD_NEWER_MIGRATION_SQL)
    with pytest.raises(AssertionError, match="9999_x"):
        server.manage("prepare")
    newer_backup = create_backup(server, "newer.tar")
    assert_refused(server, newer_backup, "a version newer than")

    server.manage("restore", "--yes", backup_file)

    assert execute(server, f"{FORGET_NEWER_MIGRATION_SQL} RETURNING id") == []
    with server.connect("portal", "portal") as application:
        assert application.execute("SELECT count(*) FROM deployments_freeze").fetchone() == (1,)


def test_failing_migration_changes_nothing(server: ExternalPostgres) -> None:
    execute(server, "UPDATE django_migrations SET app = 'hidden' WHERE name = '0006_release_times'")  # it has run
    unmigratable_backup = create_backup(server, "unmigratable.tar")
    execute(server, "UPDATE django_migrations SET app = 'postmortems' WHERE app = 'hidden'")
    assert_refused(server, unmigratable_backup, "Could not restore")


def test_truncated_dump_changes_nothing(server: ExternalPostgres, backup_file: Path, tmp_path: Path) -> None:
    with tarfile.open(backup_file) as original, tarfile.open(tmp_path / "damaged.tar", "w") as damaged:
        for member in original.getmembers():
            content = original.extractfile(member)
            if member.name == "database.dump":
                member.size -= 100
            damaged.addfile(member, content)
    assert_refused(server, tmp_path / "damaged.tar", "pg_restore failed")


def test_killed_restore_changes_nothing(server: ExternalPostgres, backup_file: Path) -> None:
    before = execute(server, STATE_SQL)
    command = ["sh", "-c", '"$@"; echo $?', "sh", sys.executable, "manage.py", "shell", "--no-imports", "-c"]
    exit_code = server.run(*command, KILL_AT_LAST_STEP_SCRIPT.format(path=str(backup_file)))
    assert exit_code.strip() == "137"
    assert execute(server, STATE_SQL) == before


def test_restore_is_refused_under_another_version(server: ExternalPostgres, backup_file: Path) -> None:
    command = [sys.executable, "-c", OTHER_VERSION_SCRIPT, str(server.sockets)]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as process:
        try:
            assert process.stdout
            process.stdout.readline()
            assert_refused(server, backup_file, "Another version")
        finally:
            process.kill()


@pytest.mark.parametrize(("existed", "exit_code", "is_kept"), [(False, 1, False), (False, 0, True), (True, 1, True)])
def test_failed_restore_leaves_no_new_installation(
    tmp_path: Path, existed: bool, exit_code: int, is_kept: bool
) -> None:
    data_dir = DataDir(tmp_path)
    cluster = data_dir.databases / "postgres"

    def create_installation(_data_dir: DataDir, _arguments: list[str]) -> int:
        cluster.mkdir(parents=True, exist_ok=True)
        data_dir.keys.touch()
        return exit_code

    data_dir.anchor_key.touch()
    if existed:
        create_installation(data_dir, [])
    assert restore.run_or_clean_up(data_dir, ["restore"], create_installation) == exit_code
    assert (cluster.exists(), data_dir.keys.exists(), data_dir.anchor_key.exists()) == (is_kept, is_kept, True)
