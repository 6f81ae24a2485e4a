"""Ownership and exclusive locking of the data directory."""

import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from rollback_portal.instance.data_dir import MARKER_FILE, DataDir, DataDirInUseError
from rollback_portal.instance.terminal import LauncherError

HOLD_LOCK_SCRIPT = (
    "import sys, pathlib, signal; from rollback_portal.instance.data_dir import DataDir\n"
    "with DataDir(pathlib.Path(sys.argv[1])).locked('demo'): print('held', flush=True); signal.pause()"
)


def start_lock_holder(data_paths: DataDir, env: dict[str, str]) -> "subprocess.Popen[str]":
    """Start a process that locks the data directory as bin/demo, and return once it holds the lock."""
    holder = subprocess.Popen(
        [sys.executable, "-c", HOLD_LOCK_SCRIPT, str(data_paths.root)], stdout=subprocess.PIPE, text=True, env=env
    )
    assert holder.stdout
    assert holder.stdout.readline() == "held\n"
    return holder


def test_second_start_reports_lock_holder(data_paths: DataDir, clean_env: dict[str, str]) -> None:
    with start_lock_holder(data_paths, clean_env) as holder:
        with pytest.raises(
            DataDirInUseError, match=rf"in use by bin/demo \(process {holder.pid}\). Nothing was started"
        ):
            data_paths.locked("up").__enter__()
        holder.kill()


def test_lock_is_released_when_holder_is_killed(data_paths: DataDir, clean_env: dict[str, str]) -> None:
    with start_lock_holder(data_paths, clean_env) as holder:
        holder.kill()
    with data_paths.locked("up"):
        assert data_paths.describe_lock_holder().startswith("bin/up")


def test_unrelated_non_empty_directory_is_rejected(data_dir: Path) -> None:
    data_dir.mkdir()
    (data_dir / "thesis.txt").write_text("years of work")
    with pytest.raises(LauncherError, match="is not empty and is not a Rollback Portal data directory"):
        DataDir(data_dir).create()
    assert [entry.name for entry in data_dir.iterdir()] == ["thesis.txt"]


def test_directory_containing_only_keys_is_accepted(data_dir: Path) -> None:
    data_dir.mkdir()
    (data_dir / "keys").write_text("SECRET_KEY=of all machines")
    DataDir(data_dir).create()
    assert DataDir(data_dir).keys.read_text() == "SECRET_KEY=of all machines"


def test_unwritable_path_gives_clear_error(tmp_path: Path) -> None:
    (tmp_path / "file").write_text("in the way")
    with pytest.raises(LauncherError, match=r"cannot write to .* Nothing was started.* --data-dir"):
        DataDir(tmp_path / "file" / "data").create()


@pytest.mark.skipif(os.geteuid() == 0, reason="root may write anywhere")
def test_read_only_directory_gives_clear_error(tmp_path: Path) -> None:
    tmp_path.chmod(0o500)
    with pytest.raises(LauncherError, match="cannot write to the data directory"):
        DataDir(tmp_path / "data").create()


def test_reset_keeps_only_marker_and_lock(data_paths: DataDir) -> None:
    (data_paths.databases / "postgres").mkdir(parents=True)
    data_paths.keys.write_text("secret")
    with data_paths.locked("demo"):
        data_paths.delete_contents()
    assert {entry.name for entry in data_paths.root.iterdir()} == {MARKER_FILE, "lock"}


def test_reset_deletes_symlinked_databases(data_paths: DataDir, tmp_path: Path) -> None:
    external_dir = tmp_path / "elsewhere"
    (external_dir / "postgres").mkdir(parents=True)
    data_paths.databases.symlink_to(external_dir)
    data_paths.delete_contents()
    assert not external_dir.exists()
    assert not data_paths.databases.is_symlink()


def test_instance_id_is_unique_per_directory(data_paths: DataDir) -> None:
    assert data_paths.instance_id != DataDir(data_paths.root.parent / "other").instance_id
    assert data_paths.instance_id == DataDir(data_paths.root).instance_id


def test_directory_is_not_readable_by_other_users(data_paths: DataDir) -> None:
    # Group and others can neither read nor write the root, and have no access at all to the logs.
    assert data_paths.root.stat().st_mode & 0o066 == 0
    assert data_paths.log.stat().st_mode & 0o077 == 0


def test_simultaneous_commands_can_create_the_directory(tmp_path: Path) -> None:
    directories = [DataDir(tmp_path / str(index // 16)) for index in range(320)]
    with ThreadPoolExecutor(8) as executor:
        list(executor.map(DataDir.create, directories))
    assert {entry.name for entry in directories[0].root.iterdir()} == {MARKER_FILE, "log", "run", "simulators"}
