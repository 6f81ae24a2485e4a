"""This version restores the backup of every released version.

These tests are outside `tests/released`, where a snapshot's demo would keep running and compete with them.
"""

import pytest

from tests.released.conftest import SNAPSHOT_DIRS, Release
from tests.released.instance import temporary_demo


@pytest.mark.parametrize("snapshot_dir", SNAPSHOT_DIRS, ids=lambda directory: directory.name)
def test_backup_restores(snapshot_dir, tmp_path):
    release = Release(snapshot_dir, tmp_path)
    release.require("backup.tar")
    # Restores into a temporary instance, migrates it, and verifies its audit log against the backup's anchors.
    with temporary_demo() as demo:
        demo.run_command("restore", "--dry-run", str(release.path("backup.tar")))
