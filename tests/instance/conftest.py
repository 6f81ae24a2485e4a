"""Per-test data directories, with a space in the path and accessible to the database user under root."""

import contextlib
import os
import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from rollback_portal.instance.commands.test import EXCLUDED_VARIABLES
from rollback_portal.instance.data_dir import ROOT, DataDir
from rollback_portal.instance.databases import servers


@contextlib.contextmanager
def data_directory() -> Iterator[Path]:
    """Yield a data directory path that the caller creates; remove it on exit."""
    folder = Path(tempfile.mkdtemp(prefix="portal test "))
    # Let the database user traverse the folder when the tests run as root.
    folder.chmod(0o711)
    yield folder / "data"
    if (folder / "data").is_dir():
        servers.delete_socket_dir(DataDir(folder / "data"))
        DataDir(folder / "data").delete_contents()
    shutil.rmtree(folder)


@pytest.fixture
def data_dir() -> Iterator[Path]:
    """The path of this test's data directory, not yet created."""
    with data_directory() as path:
        yield path


@pytest.fixture
def data_paths(data_dir: Path) -> DataDir:
    """The paths of an initialised data directory."""
    paths = DataDir(data_dir)
    paths.create()
    return paths


@pytest.fixture(scope="session")
def clean_env() -> dict[str, str]:
    """The process environment without any instance settings."""
    variables = {name: value for name, value in os.environ.items() if name not in EXCLUDED_VARIABLES}
    return {**variables, "PYTHONPATH": str(ROOT)}
