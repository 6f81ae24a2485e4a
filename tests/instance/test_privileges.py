"""Databases stored outside the data directory, which a copy of it must never take over."""

import shutil
from pathlib import Path

import pytest

from rollback_portal.instance.data_dir import DataDir
from rollback_portal.instance.privileges import DatabaseUser, ensure_database_dir
from rollback_portal.instance.terminal import LauncherError


@pytest.fixture
def external_dir(data_paths: DataDir, tmp_path: Path) -> Path:
    """An external directory that has held the databases since an earlier start."""
    directory = tmp_path / "elsewhere"
    (directory / "postgres").mkdir(parents=True)
    data_paths.databases.symlink_to(directory)
    assert ensure_database_dir(data_paths.databases, DatabaseUser()) == directory
    return directory


@pytest.fixture
def symlink_copy(data_paths: DataDir, external_dir: Path) -> DataDir:
    """The data directory as copied by `cp -a`, `rsync -a` or `tar`, which copy only the symlink."""
    return DataDir(shutil.copytree(data_paths.root, data_paths.root.with_name("copy"), symlinks=True))


def test_copy_does_not_take_over_original_databases(
    data_paths: DataDir, symlink_copy: DataDir, external_dir: Path
) -> None:
    with pytest.raises(LauncherError, match=rf"the databases of {data_paths.root}\. Nothing was started"):
        ensure_database_dir(symlink_copy.databases, DatabaseUser())
    assert ensure_database_dir(data_paths.databases, DatabaseUser()) == external_dir


def test_resetting_copy_keeps_original_databases(symlink_copy: DataDir, external_dir: Path) -> None:
    symlink_copy.delete_contents()
    assert not symlink_copy.databases.is_symlink()
    assert (external_dir / "postgres").exists()


def test_copy_with_dangling_database_symlink_is_rejected(symlink_copy: DataDir, external_dir: Path) -> None:
    external_dir.rename(external_dir.with_name("on another machine"))
    with pytest.raises(LauncherError, match=r"does not exist\. Nothing was started\. .* cp -aL"):
        ensure_database_dir(symlink_copy.databases, DatabaseUser())
    assert symlink_copy.databases.is_symlink()


def test_moved_data_directory_keeps_its_databases(data_paths: DataDir, external_dir: Path) -> None:
    moved = DataDir(data_paths.root.rename(data_paths.root.with_name("moved")))
    assert ensure_database_dir(moved.databases, DatabaseUser()) == external_dir
    data_paths.create()  # a new instance at the old path
    assert ensure_database_dir(data_paths.databases, DatabaseUser()) == data_paths.databases
    assert ensure_database_dir(moved.databases, DatabaseUser()) == external_dir


def test_dereferenced_copy_is_independent(data_paths: DataDir, external_dir: Path) -> None:
    full_copy = DataDir(shutil.copytree(data_paths.root, data_paths.root.with_name("whole")))
    assert ensure_database_dir(full_copy.databases, DatabaseUser()) == full_copy.databases
    full_copy.delete_contents()
    assert (external_dir / "postgres").exists()
