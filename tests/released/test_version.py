"""The version identifies the database schema: image tags and the version check of `restore` depend on it."""

from __future__ import annotations

from packaging.version import Version

from rollback_portal.distribution import VERSION
from tests.released import snapshot
from tests.released.conftest import Release


def test_version_is_raised_when_migrations_change(release: Release) -> None:
    released_version = Version(release.load("release.json")["version"])
    # The symmetric difference of the (name, checksum) pairs holds every added, removed or edited migration.
    differences = release.load("migrations.json").items() ^ snapshot.describe_migrations().items()
    changed_migrations = sorted({name for name, _ in differences})
    assert Version(VERSION) >= released_version
    assert Version(VERSION) > released_version or not changed_migrations, (
        f"Raise VERSION in rollback_portal/distribution.py. Changed since {released_version}: {changed_migrations}"
    )
