"""Fixtures: one private engine of each kind for this package, and a separate Compose project per test."""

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
from tests.compose.engine_specs import CURRENT_CLI, ENGINES, SYSTEM_DOCKER
from tests.runners.docker.host import TeamProject

REQUIRED_BINARIES = ("docker", "dockerd", "busybox", "ip", "iptables", "unshare", "nsenter", "ldd")
CLI_DIRECTORIES = {"system CLI": "/usr/bin", "current CLI": f"{CURRENT_CLI.prefix}/bin"}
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


@pytest.hookimpl(tryfirst=True)  # `get_engine_spec` expects the engine first in a test's ID
def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """Run each test that uses an engine on all ENGINES, or on those that its `engines` mark lists."""
    if "engine" not in metafunc.fixturenames:
        return
    selection = metafunc.definition.get_closest_marker("engines")
    specs = selection.args if selection else ENGINES
    skip_marks = {
        spec: pytest.mark.skip(reason=mark.kwargs["reason"])
        for mark in metafunc.definition.iter_markers("skip_engines")
        for spec in mark.args
    }
    if "cli_path" not in metafunc.fixturenames:
        parameters = [pytest.param(spec, id=spec.name, marks=skip_marks.get(spec, ())) for spec in specs]
        metafunc.parametrize("engine", parameters, indirect=True, scope="package")
        return
    parameters = [
        pytest.param(spec, cli, id=f"{spec.name}-{cli}", marks=skip_marks.get(spec, ()))
        for spec in specs
        for cli in (CLI_DIRECTORIES if spec is SYSTEM_DOCKER else ["own CLI"])
    ]
    metafunc.parametrize(("engine", "cli_path"), parameters, indirect=True, scope="package")


@pytest.fixture(scope="package")
def engine(request: pytest.FixtureRequest) -> Iterator[PrivateEngine]:
    """An engine in a network namespace that has no route to anywhere."""
    if reason := find_skip_reason() or request.param.find_skip_reason():
        pytest.skip(reason)
    with run_private_engine(request.param, with_outbound_access=False) as private_engine:
        yield private_engine


@pytest.fixture(scope="package")
def cli_path(request: pytest.FixtureRequest, engine: PrivateEngine) -> str:
    """A PATH that selects the engine's CLI. SYSTEM_DOCKER is tested with each of CLI_DIRECTORIES instead."""
    if engine.spec is not SYSTEM_DOCKER:
        return engine.client_variables["PATH"]
    directory = CLI_DIRECTORIES[request.param]
    if not shutil.which("docker", path=directory):
        pytest.skip(CURRENT_CLI.find_skip_reason() or f"There is no Docker CLI in {directory}.")
    return f"{directory}:{os.environ['PATH']}"


@pytest.fixture
def project(engine: PrivateEngine, tmp_path: Path) -> Iterator[TeamProject]:
    """An empty project directory. The engine's containers and images are deleted afterwards."""
    team_project = TeamProject(engine, tmp_path / f"shop{next(PROJECT_COUNTER)}")
    team_project.directory.mkdir()
    yield team_project
    if container_ids := team_project.docker("ps", "--all", "--quiet").split():
        if engine.spec.is_podman:  # it refuses while another container uses one's namespace
            subprocess.run(engine.build_server_command(["podman", "rm", "--all", "--force"]), check=True)
        else:
            team_project.docker("rm", "--force", *container_ids)
    team_project.docker("image", "prune", "--all", "--force")
