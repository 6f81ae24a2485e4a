"""Files that other jobs can write do not direct the capabilities of Compose jobs."""

import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

from rollback_portal.distribution import ROOT

pytestmark = pytest.mark.skipif(sys.platform != "linux" or os.geteuid() != 0, reason="needs root on Linux")

RUNNER_ID, DEPLOY_USER_ID = 54322, 54321
PRELUDE = f"""
from pathlib import Path
from types import SimpleNamespace
import os, sys
from rollback_portal.runner.compose import files as compose_files
from rollback_portal.runner.compose import history as compose_history
from rollback_portal.runner.compose import project as compose_project
from rollback_portal.runner.compose import target as compose_target
from rollback_portal.runner.system import locks, state
from rollback_portal.runner.system.service_user import switch_user

os.chdir(sys.argv[1])
switch_user({RUNNER_ID}, {RUNNER_ID}, keep_file_access=sys.argv[2] == "True")
context = SimpleNamespace(state_directory=Path("state"), run=lambda argv, directory, variables, capture: variables)

def build_project(**variables):
    settings = compose_target.parse_target("shop", dict(directory="/srv/shop", set=variables)).settings
    return compose_project.Project(settings, context)
"""


@pytest.fixture
def server():
    """A directory that every user may enter, with the runner's state directory and a `docker` stand-in."""
    with tempfile.TemporaryDirectory() as name:
        root = Path(name)
        root.chmod(0o755)
        (root / "state").mkdir()
        os.chown(root / "state", RUNNER_ID, RUNNER_ID)
        (root / "docker").touch(0o755)
        yield root


def run_as_runner(server, code, *, has_capabilities=True):
    argv = [sys.executable, "-Bc", PRELUDE + code, server, str(has_capabilities)]
    return subprocess.run(argv, cwd=ROOT, capture_output=True, text=True)


@pytest.mark.parametrize(
    ("variables", "has_capabilities", "expected"),
    [
        ({}, True, "/etc/rollback-portal/docker"),
        ({"DOCKER_CONFIG": "/srv/deploy/.docker"}, True, "/srv/deploy/.docker"),
        ({"HOME": "/srv/deploy"}, True, "None"),
        ({}, False, "None"),
    ],
)
def test_docker_configuration_is_outside_the_home_directory(server, variables, has_capabilities, expected):
    variables = json.dumps({"PATH": str(server), **variables})
    code = f"print(build_project(**{variables}).run_docker('ps').get('DOCKER_CONFIG'))"
    result = run_as_runner(server, code, has_capabilities=has_capabilities)
    assert result.stdout.strip() == expected, result.stderr


@pytest.mark.parametrize(
    ("link_name", "code"),
    [
        ("entry.tmp", "state.write_durably(Path('state/entry.json'), {})"),
        ("history.json", "compose_history.History(build_project()).save()"),
        ("history.lock", "with locks.hold_lock(Path('state/history.lock')): pass"),
        ("change.lock", "with locks.lock_target(Path('state')): pass"),
        ("lock", "with state.lock_state_directory(Path('state')): pass"),
    ],
)
def test_link_in_the_state_directory_cannot_create_a_file_elsewhere(server, link_name, code):
    (server / "state" / link_name).symlink_to(server / "protected")
    result = run_as_runner(server, code)
    assert "Permission denied" in result.stderr
    assert not (server / "protected").exists()


def test_state_is_written_when_the_user_cannot_read_the_standard_library(server):
    """As with `sudo python3 runner.pyz rollback`, if that Python is installed in root's home directory."""
    hide_modules = "import encodings\nencodings.__path__.clear()\nsys.path.clear()\n"
    result = run_as_runner(server, f"{hide_modules}state.write_durably(Path('state/entry.json'), dict(user='Zoë'))")
    assert result.returncode == 0, result.stderr
    assert json.loads((server / "state" / "entry.json").read_bytes()) == {"user": "Zoë"}


@pytest.mark.parametrize(
    ("link_owner", "file_owner", "expected"),
    [(DEPLOY_USER_ID, DEPLOY_USER_ID, "TAG=1"), (0, DEPLOY_USER_ID, "TAG=1"), (DEPLOY_USER_ID, 0, "TAG=2")],
)
def test_link_in_a_project_must_belong_to_root_or_the_owner_of_its_target(server, link_owner, file_owner, expected):
    shared = server / "shared.env"
    shared.write_text("TAG=2")
    os.chown(shared, file_owner, file_owner)
    link = server / ".env"
    link.symlink_to(shared.name)
    os.lchown(link, link_owner, link_owner)

    check = run_as_runner(server, "compose_files.require_writable({Path('.env'): 'TAG=1'})")
    run_as_runner(server, "compose_files.write_file(Path('.env'), 'TAG=1')")

    assert shared.read_text() == expected
    assert ("JobRejectedError" in check.stderr) is (expected == "TAG=2")


def test_other_jobs_can_neither_read_nor_supply_configuration_values(server):
    load = "store = compose_history.History(build_project()).configurations\n"
    path = server / "state" / "configurations.json"
    run_as_runner(server, f"{load}store.running_id = 'recorded'\nstore.save([])")
    assert run_as_runner(server, f"{load}print(store.running_id)").stdout == "recorded\n"
    read = "Path('state/configurations.json').read_text()"
    assert "Permission denied" in run_as_runner(server, read, has_capabilities=False).stderr

    os.chown(path, RUNNER_ID, RUNNER_ID)  # as if a job had replaced it

    assert run_as_runner(server, f"{load}print(store.running_id)").stdout == "\n"
