"""The access test of script targets, and the runner check, with real runner processes."""

import subprocess
import sys
import tarfile
from contextlib import ExitStack

import pytest

from apps.providers.models import Runner
from rollback_portal.distribution import VERSION
from tests.runners.processes import MODULE_COMMAND, REPOSITORY, RunnerProcess
from tests.runners.records import set_last_seen
from tests.runners.team import RunnerTeam
from tests.support.waiting import wait_until

CONFIG = """
[script.shop]
directory = "{directory}"
list = ["/bin/cat", "releases"]
current = ["/bin/cat", "current"]
rollback = ["{directory}/switch", "{{release}}"]
"""


@pytest.fixture
def server(tmp_path):
    """A server on which v2 is live."""
    directory = tmp_path / "shop"
    directory.mkdir()
    (directory / "releases").write_text("v2\nv1\n")
    (directory / "current").write_text("v2\n")
    (directory / "switch").write_text('#!/bin/sh\necho "$1" > current\n')
    (directory / "switch").chmod(0o755)
    return directory


@pytest.fixture
def start_team(portal_url, server, tmp_path):
    def start(program=MODULE_COMMAND):
        team = RunnerTeam.create(portal_url, "shop")
        process = RunnerProcess(tmp_path, CONFIG.format(directory=server), team.variables, program)
        stack.callback(process.kill)
        process.start()
        connection = team.connect("script")
        team.register("v1", good=True)
        team.register("v2")
        return team, connection, process

    with ExitStack() as stack:
        yield start


@pytest.mark.parametrize(
    ("script", "mode", "missing_path"),
    [("#!/bin/sh\n", 0o755, ""), ("#!/bin/sh\n", 0o644, "switch"), ("#!/opt/gone/ruby\n", 0o755, "/opt/gone/ruby")],
)
def test_check_command_tests_executables(server, tmp_path, script, mode, missing_path):
    (server / "switch").write_text(script)
    (server / "switch").chmod(mode)
    process = RunnerProcess(tmp_path, CONFIG.format(directory=server), {})
    command = [*MODULE_COMMAND, "check", f"--config={process.config_path}", f"--state-dir={process.state_directory}"]

    result = subprocess.run(command, cwd=REPOSITORY, capture_output=True, text=True)

    assert result.returncode == (1 if missing_path else 0), result.stderr
    assert missing_path in result.stderr
    assert not process.state_directory.exists()
    assert subprocess.run([*command, "--config-only"], cwd=REPOSITORY, capture_output=True).returncode == 0


def test_runner_check_agrees_with_proposals(start_team, server):
    team, connection, process = start_team()
    assert team.list_problems() == []

    (server / "switch").chmod(0o644)
    [problem] = team.list_problems(is_requested=False)  # the refusal outdates the recent connection check
    assert (problem.name, problem.state, problem.cause) == ("runner", "not_ready", f"runner_access:{connection.pk}")
    assert team.list_check_errors(connection) == ["runner-access-executable"]
    assert team.propose().status_code == 422

    (server / "switch").chmod(0o755)
    Runner.objects.update(environment_ids=[])
    problems = team.list_problems()
    assert {problem.cause.partition(":")[0] for problem in problems} == {"runner_denied"}
    assert [problem.state for problem in problems if problem.name == "runner"] == ["not_ready"]

    process.kill()
    set_last_seen(team.runner, seconds_ago=60)
    problems = team.list_problems()
    assert {problem.cause for problem in problems} == {f"runner:{team.runner.pk}"}
    assert [problem.state for problem in problems if problem.name == "runner"] == ["not_ready"]
    assert team.propose().status_code == 201


def test_released_runner_below_the_minimum_is_not_ready_until_it_is_upgraded(start_team, tmp_path):
    zipapp_path = tmp_path / "runner.pyz"
    with tarfile.open(REPOSITORY / "tests/released/bea0013/released.tar.xz") as archive:  # 0.10.0
        member = next(member for member in archive if member.name.endswith("runner.pyz"))
        zipapp_path.write_bytes(archive.extractfile(member).read())
    team, _, process = start_team((sys.executable, "-I", str(zipapp_path)))

    assert Runner.objects.get().state == "online"
    problems = {(problem.state, problem.cause) for problem in team.list_problems()}
    assert ("not_ready", f"runner_outdated:{team.runner.pk}") in problems
    assert team.propose().json()["code"] == "runner_outdated"

    process.program = MODULE_COMMAND
    process.restart()
    wait_until(lambda: Runner.objects.filter(version=VERSION).exists(), timeout=30)
    assert team.list_problems(is_requested=False) == []
    assert team.propose().status_code == 201
