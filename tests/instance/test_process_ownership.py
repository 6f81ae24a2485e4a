"""A copied data directory leaves the original's processes alone; a moved one still owns them."""

import json
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import psycopg
import pytest
import redis

from rollback_portal.instance import processes
from rollback_portal.instance.data_dir import ROOT, DataDir
from rollback_portal.instance.databases import servers
from tests.instance.watching import SupervisorProcess, wait_for_pid
from tests.support.waiting import wait_until


@pytest.fixture
def sleeper() -> Iterator["subprocess.Popen[bytes]"]:
    """A stand-in for a child process of an instance."""
    with subprocess.Popen(["/bin/sleep", "1000"], start_new_session=True) as process:
        yield process
        process.kill()


def register_process(data_paths: DataDir, process: "subprocess.Popen[bytes]") -> Path:
    """Record the process and a socket directory as the instance's, and return that directory."""
    processes.write_pid_file(data_paths.run, "web", process.pid, (signal.SIGTERM, signal.SIGKILL))
    data_paths.environment.write_text(f"PORTAL_DATA_DIR={data_paths.root}\n")
    sockets = data_paths.root.parent / "portal-sockets"
    sockets.mkdir()
    (data_paths.run / "sockets").write_text(str(sockets))
    return sockets


def downgrade_pid_file(data_paths: DataDir) -> None:
    """Rewrite the PID file in the legacy format, which does not record its data directory."""
    pid_file = data_paths.run / "web.pid"
    pid_info = json.loads(pid_file.read_text())
    del pid_info["written_in"]
    pid_file.write_text(json.dumps(pid_info))


def copy_data_directory(data_paths: DataDir) -> DataDir:
    """Copy the data directory with `cp -a` and return the copy."""
    destination = data_paths.root.parent / "copy"
    subprocess.run(["cp", "-a", str(data_paths.root), str(destination)], check=True)
    return DataDir(destination)


@pytest.mark.parametrize("first_release", [False, True])
def test_copy_does_not_kill_processes_of_original(
    data_paths: DataDir, sleeper: "subprocess.Popen[bytes]", first_release: bool
) -> None:
    """`first_release` selects the legacy PID file format."""
    sockets = register_process(data_paths, sleeper)
    if first_release:
        downgrade_pid_file(data_paths)
    copy = copy_data_directory(data_paths)
    assert processes.kill_orphans(copy.run) == []
    servers.delete_socket_dir(copy)
    assert sleeper.poll() is None
    assert sockets.exists()
    assert [*copy.run.iterdir()] == [], "the copy's stale PID and socket files must be removed"


@pytest.mark.parametrize("first_release", [False, True])
def test_moved_directory_kills_its_orphans(
    data_paths: DataDir, sleeper: "subprocess.Popen[bytes]", first_release: bool
) -> None:
    """`first_release` selects the legacy PID file format."""
    sockets = register_process(data_paths, sleeper)
    if first_release:
        downgrade_pid_file(data_paths)
    moved = DataDir(data_paths.root.rename(data_paths.root.parent / "moved"))
    servers.delete_socket_dir(moved)
    assert processes.kill_orphans(moved.run) == ["web"]
    assert sleeper.wait(5) == -signal.SIGTERM
    assert not sockets.exists()


def test_legacy_pid_file_with_unknown_owner_is_ignored(data_paths: DataDir, sleeper: "subprocess.Popen[bytes]") -> None:
    register_process(data_paths, sleeper)
    downgrade_pid_file(data_paths)
    data_paths.environment.unlink()
    assert processes.kill_orphans(data_paths.run) == []
    assert sleeper.poll() is None


@pytest.mark.slow
@pytest.mark.skipif(sys.platform != "linux", reason="copies a live directory as GNU cp does")
def test_command_on_copy_does_not_affect_running_original(data_dir: Path, clean_env: dict[str, str]) -> None:
    with SupervisorProcess("databases", data_dir, clean_env) as original:
        pids = {name: wait_for_pid(original.data_dir, name) for name in ("postgres", "valkey")}
        copy = copy_data_directory(original.data_dir)
        try:
            command = [str(ROOT / "bin" / "portal"), "--data-dir", str(copy.root), "showmigrations", "auth"]
            result = subprocess.run([*command, "--skip-checks"], env=clean_env, capture_output=True, text=True)
            assert result.returncode == 0, result.stdout + result.stderr
            assert {name: wait_for_pid(original.data_dir, name) for name in pids} == pids
            with psycopg.connect(original.startup_info["DATABASE_URL"]) as connection:
                assert connection.execute("select 1").fetchone() == (1,)
            assert redis.Redis.from_url(original.startup_info["REDIS_URL"]).ping()
        finally:
            copy.delete_contents()


def test_postgres_restarts_after_socket_directory_is_deleted(data_dir: Path, clean_env: dict[str, str]) -> None:
    with SupervisorProcess("databases", data_dir, clean_env) as supervisor:
        old_pid = wait_for_pid(supervisor.data_dir, "postgres")
        # The first line of run/sockets is the path of the socket directory.
        shutil.rmtree((supervisor.data_dir.run / "sockets").read_text().splitlines()[0])
        processes.send_signal(old_pid, signal.SIGKILL)

        def is_reachable() -> bool:
            try:
                with psycopg.connect(supervisor.startup_info["DATABASE_URL"]) as connection:
                    return connection.execute("select 1").fetchone() == (1,)
            except psycopg.OperationalError:
                return False

        wait_until(is_reachable, timeout=30, description="Postgres to accept queries")
