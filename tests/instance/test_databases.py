"""Integration tests of the embedded Postgres and Valkey."""

import contextlib
import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import psycopg
import pytest
import redis

from rollback_portal.instance.data_dir import DataDir
from rollback_portal.instance.databases import postgres, servers
from tests.instance.conftest import data_directory
from tests.instance.watching import SupervisorProcess, has_exited, wait_for_pid
from tests.support.waiting import wait_until


@pytest.fixture(scope="module")
def supervisor(clean_env: dict[str, str]) -> Iterator[SupervisorProcess]:
    """A supervisor running the embedded Postgres and Valkey, shared by the module."""
    with data_directory() as data, SupervisorProcess("databases", data, clean_env) as process:
        yield process


def run_sql(url: str, sql: str) -> Any:
    """Run a statement and return the first column of its first row, or None if it has no result set."""
    with psycopg.connect(url, autocommit=True) as connection:
        cursor = connection.execute(sql)
        return cursor.fetchone()[0] if cursor.description else None


def test_postgres_18_listens_on_socket_only_with_durability_enabled(supervisor: SupervisorProcess) -> None:
    url = supervisor.startup_info["DATABASE_URL"]
    assert run_sql(url, "show server_version").startswith("18.")
    assert run_sql(url, "show listen_addresses") == ""
    for setting in ("fsync", "full_page_writes", "synchronous_commit", "data_checksums"):
        assert run_sql(url, f"show {setting}") == "on"
    assert run_sql(url, "select datlocale from pg_database where datname = 'portal'") == "C.UTF-8"


def test_valkey_takes_no_snapshots_and_ignores_the_arm64_snapshot_bug(supervisor):
    with redis.Redis.from_url(supervisor.startup_info["REDIS_URL"]) as client:
        settings = client.config_get("save", "appendonly", "ignore-warnings")
    assert settings == {"save": "", "appendonly": "no", "ignore-warnings": "ARM64-COW-BUG"}


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux removes a user's shared memory at logout")
def test_postgres_uses_no_shared_memory_removed_at_logout(supervisor: SupervisorProcess) -> None:
    maps = Path(f"/proc/{wait_for_pid(supervisor.data_dir, 'postgres')}/maps").read_text()
    assert "postgres" in maps
    assert "/dev/shm/" not in maps


def test_app_role_owns_nothing_and_cannot_create_tables(supervisor: SupervisorProcess) -> None:
    app_url, owner_url = supervisor.startup_info["DATABASE_URL"], supervisor.startup_info["DATABASE_OWNER_URL"]
    owner_sql = "select pg_get_userbyid(datdba) from pg_database where datname = 'portal'"
    assert run_sql(owner_url, owner_sql) == "portal_owner"
    run_sql(owner_url, "create table notes (note text)")
    with pytest.raises(psycopg.errors.InsufficientPrivilege):
        run_sql(app_url, "create table mine (note text)")
    with pytest.raises(psycopg.errors.InsufficientPrivilege):
        run_sql(app_url, "select * from notes")
    privileges_sql = "select rolsuper or rolcreatedb or rolcreaterole from pg_roles where rolname = 'portal'"
    assert run_sql(app_url, privileges_sql) is False


def test_wrong_password_and_superuser_login_are_rejected(supervisor: SupervisorProcess) -> None:
    wrong_password_url = supervisor.startup_info["DATABASE_URL"].replace("portal:", "portal:wrong", 1)
    with pytest.raises(psycopg.OperationalError, match="password authentication failed"):
        run_sql(wrong_password_url, "select 1")
    with pytest.raises(psycopg.OperationalError, match=r"no pg_hba\.conf entry"):
        run_sql(supervisor.startup_info["DATABASE_URL"].replace("//portal:", "//postgres:"), "select 1")


def test_valkey_persists_nothing_and_never_evicts(supervisor: SupervisorProcess) -> None:
    broker = redis.Redis.from_url(supervisor.startup_info["REDIS_URL"], decode_responses=True)
    assert broker.config_get("maxmemory-policy") == {"maxmemory-policy": "noeviction"}
    assert broker.config_get("appendonly", "save") == {"appendonly": "no", "save": ""}
    # Port 0 disables TCP, leaving only the Unix socket.
    assert broker.config_get("port") == {"port": "0"}


def test_data_survives_sigkill_of_all_processes(data_dir: Path, clean_env: dict[str, str]) -> None:
    with SupervisorProcess("databases", data_dir, clean_env) as first_run:
        run_sql(first_run.startup_info["DATABASE_OWNER_URL"], "create table notes as select 'kept' as note")
        pids = [wait_for_pid(first_run.data_dir, name) for name in ("postgres", "valkey")]
        first_run.kill()
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        for pid in pids:
            wait_until(lambda pid=pid: has_exited(pid))
    old_sockets = (first_run.data_dir.run / "sockets").read_text().splitlines()[0]
    with SupervisorProcess("databases", data_dir, clean_env) as second_run:
        assert run_sql(second_run.startup_info["DATABASE_OWNER_URL"], "select note from notes") == "kept"
        assert redis.Redis.from_url(second_run.startup_info["REDIS_URL"]).ping()
        assert not Path(old_sockets).exists()
        second_run.stop()


def test_damaged_valkey_files_do_not_prevent_a_start(data_dir: Path, clean_env: dict[str, str]) -> None:
    env = clean_env | {"DATABASE_URL": "postgresql:///unused"}  # starts only Valkey
    with SupervisorProcess("databases", data_dir, env) as first_run:
        first_run.stop()
    legacy_dir, run_dir = first_run.data_dir.databases / "valkey", first_run.data_dir.run
    (legacy_dir / "appendonlydir").mkdir(parents=True)
    aof_names = [f"appendonlydir/appendonly.aof.{suffix}" for suffix in ("manifest", "1.base.rdb", "1.incr.aof")]
    legacy_files = [legacy_dir / name for name in (*aof_names, "dump.rdb", "valkey.conf")]
    for path in (*legacy_files, run_dir / "valkey.pid", run_dir / "sockets"):
        path.write_bytes(b"\xff\0" * 1024)
    with SupervisorProcess("databases", data_dir, env) as second_run:
        assert redis.Redis.from_url(second_run.startup_info["REDIS_URL"]).ping()
        assert not legacy_dir.exists()
        second_run.stop()


def test_killed_postgres_is_restarted(supervisor: SupervisorProcess) -> None:
    old_pid = wait_for_pid(supervisor.data_dir, "postgres")
    os.kill(old_pid, signal.SIGKILL)
    wait_until(lambda: wait_for_pid(supervisor.data_dir, "postgres") != old_pid)

    def accepts_queries() -> bool:
        try:
            return run_sql(supervisor.startup_info["DATABASE_URL"], "select 1") == 1
        except psycopg.OperationalError:
            return False

    wait_until(accepts_queries, description="Postgres to accept queries")


def test_stale_lock_file_with_reused_pid_is_removed(tmp_path: Path) -> None:
    lock = tmp_path / "postmaster.pid"
    # The recorded PID is alive, but it belongs to this test process, not to Postgres.
    lock.write_text(f"{os.getpid()}\n{tmp_path}\n")
    postgres.clear_stale_lock(tmp_path)
    assert not lock.exists()


def test_partially_initialised_cluster_is_discarded(data_paths: DataDir, clean_env: dict[str, str]) -> None:
    partial_cluster = data_paths.databases / "postgres.new"
    partial_cluster.mkdir(parents=True)
    for folder in (data_paths.databases, partial_cluster):
        folder.chmod(0o711)
    (partial_cluster / "PG_VERSION").write_text("18\n")
    with SupervisorProcess("databases", data_paths.root, clean_env) as supervisor:
        assert run_sql(supervisor.startup_info["DATABASE_URL"], "select 1") == 1
    assert not partial_cluster.exists()


@pytest.mark.skipif(os.geteuid() != 0, reason="only root has to drop privileges")
def test_databases_drop_root_under_private_folder_and_can_be_backed_up(
    tmp_path: Path, data_dir: Path, clean_env: dict[str, str]
) -> None:
    tmp_path.chmod(0o700)
    data_paths = DataDir(tmp_path / "data")
    try:
        with SupervisorProcess("databases", data_paths.root, clean_env) as supervisor:
            run_sql(supervisor.startup_info["DATABASE_OWNER_URL"], "create table notes as select 'kept' as note")
            assert Path(f"/proc/{wait_for_pid(data_paths, 'postgres')}").stat().st_uid != 0
            assert Path(f"/proc/{wait_for_pid(data_paths, 'valkey')}").stat().st_uid != 0
            assert data_paths.databases.is_symlink()
        subprocess.run(["cp", "-aL", data_paths.root, data_dir], check=True)  # the documented command
    finally:
        servers.delete_socket_dir(data_paths)
        data_paths.delete_contents()
    with SupervisorProcess("databases", data_dir, clean_env) as restored:
        assert run_sql(restored.startup_info["DATABASE_OWNER_URL"], "select note from notes") == "kept"
