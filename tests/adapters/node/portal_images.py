"""Builds the portal's Dockerfile on the stand-in base images of bin/test-compose, because no registry is reachable."""

from __future__ import annotations

import sys
from pathlib import Path

from rollback_portal.instance.data_dir import ROOT
from tests.compose.base_images import build_stand_ins
from tests.compose.engine import run_private_engine
from tests.compose.shell import run

REQUIRED_BINARIES = ("docker", "dockerd", "debootstrap", "slirp4netns")
STAND_IN_PREFIX = "registry.example.com/stand-in"
POSTGRES_IMAGE, VALKEY_IMAGE = f"{STAND_IN_PREFIX}-postgres:latest", f"{STAND_IN_PREFIX}-valkey:latest"
BUILT_IMAGE = "registry.example.com/rollback-portal:latest"


def build_archive(archive: Path) -> None:
    """Save the images of the portal, Postgres and Valkey to `archive`. Takes minutes. Raises LauncherError."""
    with run_private_engine() as engine:
        run(engine.build_command([sys.executable, "-m", __name__, str(archive)]))


def _build_on_engine(archive: str) -> None:
    with build_stand_ins(STAND_IN_PREFIX) as stand_ins:
        run(["docker", "build", f"--build-arg=PYTHON={stand_ins['python']}", f"--tag={BUILT_IMAGE}", ROOT])
        run(["docker", "save", f"--output={archive}", BUILT_IMAGE, POSTGRES_IMAGE, VALKEY_IMAGE])


if __name__ == "__main__":
    _build_on_engine(sys.argv[1])
