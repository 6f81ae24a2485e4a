"""Provides each released version's snapshot, extracted once per session, and an instance running on its data."""

from __future__ import annotations

import json
import tarfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from packaging.version import Version

from tests.acceptance.client import PortalApi
from tests.released.instance import Demo, load_data, resume_rollbacks, temporary_demo, unfreeze

SNAPSHOT_DIRS = sorted(path.parent for path in Path(__file__).parent.glob("*/released.tar.xz"))
LATEST_SNAPSHOT_DIR = max(
    SNAPSHOT_DIRS, key=lambda directory: Version(json.loads((directory / "release.json").read_text())["version"])
)


class Release:
    """The snapshot of a released version: its interfaces and the data of a demo instance."""

    def __init__(self, snapshot_dir: Path, extracted_dir: Path) -> None:
        self.snapshot_dir, self.extracted_dir = snapshot_dir, extracted_dir
        with tarfile.open(snapshot_dir / "released.tar.xz") as archive:
            archive.extractall(extracted_dir)

    def path(self, name: str) -> Path:
        """Return the path of a snapshot file, whether it is in the archive or next to it."""
        extracted = self.extracted_dir / name
        return extracted if extracted.exists() else self.snapshot_dir / name

    def load(self, name: str) -> Any:
        """Parse one of the snapshot's JSON files."""
        return json.loads(self.path(name).read_text())

    def require(self, name: str) -> None:
        """Skip the test if `release.json` declares that this version had no such file."""
        if name in self.load("release.json")["not_available"]:
            pytest.skip(f"{self.snapshot_dir.name} has no {name}")


@pytest.fixture(scope="session", params=SNAPSHOT_DIRS, ids=lambda directory: directory.name)
def release(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Release:
    """A released version."""
    return Release(request.param, tmp_path_factory.mktemp(request.param.name))


@pytest.fixture(scope="session")
def latest_release(tmp_path_factory: pytest.TempPathFactory) -> Release:
    """The only version whose interfaces must keep working."""
    return Release(LATEST_SNAPSHOT_DIR, tmp_path_factory.mktemp("latest"))


@pytest.fixture(scope="package")
def demo(release: Release) -> Iterator[Demo]:
    """This version running on the released data with its paused rollbacks resumed. Shared by a snapshot's tests."""
    metadata = release.load("release.json")
    with temporary_demo() as instance:
        load_data(release.extracted_dir, instance.data_dir)
        instance.start()
        instance.clients = {email: PortalApi(instance.url, token, email) for email, token in metadata["tokens"].items()}
        operator, approver = (instance.clients[email] for email in metadata["resumed_by"])
        unfreeze(instance, operator, metadata["unfrozen_by"])
        instance.interrupted_rollback_ids = resume_rollbacks(operator, approver)
        yield instance
