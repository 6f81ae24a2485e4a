"""A downloaded runner or CLI never updates itself, so those of the latest release must work with this version."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
from contextlib import ExitStack

import pytest

from tests.released.conftest import LATEST_SNAPSHOT_DIR
from tests.runners.processes import RunnerProcess
from tests.support.waiting import wait_until

pytestmark = [
    pytest.mark.slow,
    pytest.mark.parametrize(
        "release", [LATEST_SNAPSHOT_DIR], ids=[LATEST_SNAPSHOT_DIR.name], indirect=True, scope="session"
    ),
]

BAD_RELEASE = "r100"
# The host keeps its releases in the file `releases`, and the live one in `current`.
RUNNER_CONFIG = """
[script.{target}]
directory = "{directory}"
list = ["/bin/cat", "releases"]
current = ["/bin/cat", "current"]
rollback = ["{directory}/switch", "{{release}}"]
"""


@pytest.fixture
def metadata(release):
    return release.load("release.json")


@pytest.fixture
def host(tmp_path, metadata):
    """A server on which a bad release was deployed after the upgrade."""
    (tmp_path / "releases").write_text("".join(f"{name}\n" for name in (BAD_RELEASE, *metadata["runner"]["releases"])))
    (tmp_path / "current").write_text(f"{BAD_RELEASE}\n")
    (tmp_path / "switch").write_text('#!/bin/sh\necho "$1" | tee current >> switches\n')
    (tmp_path / "switch").chmod(0o755)
    return tmp_path


@pytest.fixture
def start_runner(release, demo, metadata, host, tmp_path_factory):
    """Start the released runner with an enrolment token, or else with its released identity."""
    config = RUNNER_CONFIG.format(target=metadata["runner"]["script_target"], directory=host)
    program = (sys.executable, "-I", str(release.path("runner.pyz")))  # -I hides this checkout's code

    def start(enrolment_token=""):
        environment = {"PORTAL_URL": demo.url, "RUNNER_ENROLMENT_TOKEN": enrolment_token} if enrolment_token else {}
        runner = RunnerProcess(tmp_path_factory.mktemp("runner"), config, environment, program)
        if not enrolment_token:
            shutil.copytree(release.path("runner-state"), runner.state_directory)
            identity = release.load("runner-state/identity.json") | {"url": demo.url}
            (runner.state_directory / "identity.json").write_text(json.dumps(identity))
        stack.callback(runner.kill)
        runner.start()

    with ExitStack() as stack:
        yield start


def test_released_runner_and_cli_perform_a_rollback(release, demo, metadata, host, start_runner):
    operator, approver = (demo.clients[email] for email in metadata["resumed_by"])
    administrator = demo.clients[metadata["runner"]["administrator"]]
    service, target = metadata["runner"]["service"], metadata["runner"]["known_good"]

    def run_cli(client, *arguments):
        command = [sys.executable, "-I", str(release.path("rollback-portal.pyz")), *arguments]
        environment = {"PATH": os.environ["PATH"], "PORTAL_URL": demo.url, "PORTAL_TOKEN": client.token}
        return subprocess.run(command, env=environment, cwd=host, capture_output=True, text=True, timeout=180)

    def expect_cli(client, *arguments):
        process = run_cli(client, *arguments)
        assert process.returncode == 0, process.stdout + process.stderr
        return process.stdout

    start_runner()
    expect_cli(operator, "register", "v100", "--reference", BAD_RELEASE, "--service", service)
    incident = json.loads(expect_cli(operator, "declare", "Errors", "--severity", "P1", "--service", service, "--json"))
    proposal = ("propose", incident["reference"], "--playbook", "instant-rollback", "--target", target, "--json")
    rollback = json.loads(expect_cli(operator, *proposal))
    assert not (host / "switches").exists()
    expect_cli(approver, "approve", rollback["reference"], "--yes")
    expect_cli(operator, "watch", rollback["reference"])

    assert operator.get_rollback(rollback["id"])["state"] == "succeeded"
    assert (host / "switches").read_text() == f"{target}\n"
    assert run_cli(operator, "gate", "v100", "--service", service).returncode == 1
    expect_cli(operator, "playbook", "pull")
    expect_cli(operator, "playbook", "diff")

    runner_body = {"name": "Second server", "environments": [f"{service}/production"]}
    new_runner = administrator.post("/runners", runner_body).expect_status(201)
    start_runner(new_runner["enrolment_token"])
    wait_until(
        lambda: administrator.get(f"/runners/{new_runner['id']}").body["state"] == "online", timeout=120, interval=1
    )
