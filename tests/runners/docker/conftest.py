"""Fixtures: one private Docker Engine for this package, and a separate Compose project per test."""

from __future__ import annotations

import itertools
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.compose.engine import PrivateEngine, run_private_engine
from tests.runners.docker.host import TeamProject

REQUIRED_BINARIES = ("docker", "dockerd", "busybox", "ip", "iptables", "unshare", "nsenter", "ldd")
CLI_DIRECTORIES = {"system CLI": "/usr/bin", "current CLI": "/usr/local/lib/docker/current"}
PROJECT_COUNTER = itertools.count(1)


def find_skip_reason() -> str:
    """Return why this machine cannot run a private engine, or an empty string."""
    if sys.platform != "linux" or os.geteuid() != 0:
        return "A private Docker Engine requires root on Linux."
    if missing := [name for name in REQUIRED_BINARIES if not shutil.which(name)]:
        return f"Not installed: {', '.join(missing)}. Run .ci/install-docker."
    if subprocess.run(["docker", "compose", "version"], capture_output=True).returncode:
        return "The Docker Compose plugin is not installed. Run .ci/install-docker."
    if subprocess.run(["ldd", shutil.which("busybox")], capture_output=True).returncode == 0:
        return "busybox is not statically linked. Run .ci/install-docker."
    if subprocess.run(["unshare", "--net", "--mount", "true"], capture_output=True).returncode:
        return "This machine does not allow network and mount namespaces."
    return ""


@pytest.fixture(scope="package")
def engine() -> Iterator[PrivateEngine]:
    """A Docker Engine in a network namespace that has no route to anywhere."""
    if reason := find_skip_reason():
        pytest.skip(reason)
    with run_private_engine(with_outbound_access=False) as private_engine:
        yield private_engine


@pytest.fixture(params=CLI_DIRECTORIES.values(), ids=list(CLI_DIRECTORIES))
def cli_path(request: pytest.FixtureRequest) -> str:
    """A PATH that selects the distribution's Docker CLI, and then the current one."""
    if not shutil.which("docker", path=request.param):
        pytest.skip(f"There is no Docker CLI in {request.param}. Run .ci/install-docker.")
    return f"{request.param}:{os.environ['PATH']}"


@pytest.fixture
def project(engine: PrivateEngine, tmp_path: Path) -> Iterator[TeamProject]:
    """An empty project directory. The engine's containers and images are deleted afterwards."""
    team_project = TeamProject(engine, tmp_path / f"shop{next(PROJECT_COUNTER)}")
    team_project.directory.mkdir()
    yield team_project
    if container_ids := team_project.docker("ps", "--all", "--quiet").split():
        team_project.docker("rm", "--force", *container_ids)
    team_project.docker("image", "prune", "--all", "--force")
