"""Binaries from conda-forge are installed exactly as pinned in the lock file, or not at all."""

import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from rollback_portal.instance import binaries, privileges
from rollback_portal.instance.data_dir import DataDir
from rollback_portal.instance.databases import postgres
from rollback_portal.instance.privileges import DatabaseUser
from rollback_portal.instance.terminal import LauncherError

NONEXISTENT_DIR = Path("/nowhere")
FAILING_INSTALLER = (sys.executable, "-c", "raise SystemExit(1)")


def get_version(program: Path) -> str:
    return subprocess.run([program, "--version"], capture_output=True, text=True, check=True).stdout


@pytest.fixture
def empty_prefix(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """An installation prefix with nothing downloaded yet."""
    monkeypatch.setattr(sys, "prefix", str(tmp_path))
    return tmp_path


@pytest.fixture
def lock_file(empty_prefix: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """An empty lock file that replaces the runtime one."""
    path = empty_prefix / "programs.lock"
    path.touch()
    monkeypatch.setattr(binaries, "RUNTIME_LOCK", path)
    return path


def test_servers_match_lock_file_and_are_downloaded_once(empty_prefix: Path) -> None:
    # Map package name to version from URLs of the form .../NAME-VERSION-BUILD.conda.
    locked_versions = dict(re.findall(r"/([\w-]+)-([\d.]+)-\w+\.conda ", binaries.RUNTIME_LOCK.read_text()))
    bin_dir = binaries.ensure_database_binaries(NONEXISTENT_DIR, DatabaseUser())
    assert locked_versions["postgresql"] in get_version(bin_dir / "postgres")
    assert locked_versions["valkey-server"] in get_version(bin_dir / "valkey-server")
    created_at = bin_dir.stat().st_ctime_ns
    assert binaries.ensure_database_binaries(NONEXISTENT_DIR, DatabaseUser()) == bin_dir
    assert bin_dir.stat().st_ctime_ns == created_at
    assert [path.name for path in (empty_prefix / "programs").iterdir()] == [bin_dir.parent.name], (
        "no partial download is left"
    )


def test_hash_mismatch_is_rejected(lock_file: Path, empty_prefix: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    # Copy the real lock file with every SHA-256 hash replaced by zeros.
    lock_file.write_text(re.sub(r"\w{64}", "0" * 64, binaries.ROOT.joinpath("locks", lock_file.name).read_text()))
    monkeypatch.setenv("RATTLER_CACHE_DIR", str(empty_prefix / "cache"))
    with pytest.raises(
        LauncherError, match=r"could not download .* from conda-forge\. Nothing was started\."
    ) as exc_info:
        binaries.ensure_database_binaries(NONEXISTENT_DIR, DatabaseUser())
    assert "hash mismatch" in str(exc_info.value)
    assert "DATABASE_URL" in str(exc_info.value)
    assert not any((empty_prefix / "programs").iterdir())


def test_platform_missing_from_lock_gets_latest_compatible_version(lock_file: Path) -> None:
    # The lock file is empty, so no platform is pinned; any Postgres 18.x is compatible.
    assert " 18." in get_version(binaries.ensure_database_binaries(NONEXISTENT_DIR, DatabaseUser()) / "postgres")


@pytest.mark.parametrize("location", ["virtualenv", "data directory"])
def test_postgres_runs_after_its_installation_was_copied_and_the_original_deleted(
    location: str, data_paths: DataDir, monkeypatch: pytest.MonkeyPatch
) -> None:
    runner = privileges.get_database_user(data_paths.databases)
    original, copy = data_paths.root / "original", data_paths.root / "copy"

    def binaries_in(directory: Path) -> Path:
        monkeypatch.setattr(sys, "prefix", str(directory if location == "virtualenv" else NONEXISTENT_DIR))
        return binaries.ensure_database_binaries(directory, runner)

    original.mkdir()
    original.chmod(0o755)
    binaries_in(original)
    subprocess.run(["cp", "-a", original, copy], check=True)
    bin_dir = binaries_in(copy)
    shutil.rmtree(original)

    cluster = data_paths.root / "postgres"
    postgres.create_cluster(bin_dir, cluster, runner, {"DATABASE_OWNER_PASSWORD": "a", "DATABASE_PASSWORD": "b"})
    assert (cluster / "PG_VERSION").exists()
    assert list((copy / "programs").iterdir()) == [bin_dir.parent]

    monkeypatch.setattr(binaries, "INSTALL_COMMAND", FAILING_INSTALLER)
    assert binaries_in(copy) == bin_dir, "it is reinstalled only once"


def test_moved_installation_is_kept_when_reinstalling_fails(
    empty_prefix: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    installation = binaries.ensure_database_binaries(NONEXISTENT_DIR, DatabaseUser()).parent
    link, moved = empty_prefix / "link", empty_prefix / "moved"
    monkeypatch.setattr(binaries, "INSTALL_COMMAND", FAILING_INSTALLER)

    link.symlink_to(empty_prefix)
    monkeypatch.setattr(sys, "prefix", str(link))
    assert binaries.ensure_database_binaries(NONEXISTENT_DIR, DatabaseUser()).parent.samefile(installation), (
        "a symlink is not a move"
    )

    moved.mkdir()
    installation.parent.rename(moved / "programs")
    monkeypatch.setattr(sys, "prefix", str(moved))
    with pytest.raises(LauncherError):
        binaries.ensure_database_binaries(NONEXISTENT_DIR, DatabaseUser())
    assert (moved / "programs" / installation.name / "bin" / "postgres").exists()
