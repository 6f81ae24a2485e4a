"""The shipped script hosting examples, run through their own configuration against stand-ins for each tool."""

import subprocess
import sys
import tomllib
from dataclasses import dataclass
from pathlib import Path

import pytest

from rollback_portal.runner.protocol import Job, JobKind, JobResult, JobStatus
from rollback_portal.runner.targets.base import JobRejectedError
from rollback_portal.runner.targets.script import parse_target

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="The examples are for Linux servers.")

EXAMPLES = Path(__file__).parents[2] / "pipelines" / "script-hosting"
TABLES = tomllib.loads((EXAMPLES / "runner.toml").read_text())["script"]
# A stand-in keeps the running version in the file `running`, and misbehaves if the file `broken` exists.
STAND_INS = {
    "folders": {  # an unprivileged user, with a sudoers rule unless the file `no-rule` exists
        "id": "echo 999",
        "sudo": '[ ! -e no-rule ] && { [ "$2" = -l ] || { shift; SUDO_USER=runner "$@"; }; }',
        "systemctl": '[ -n "$SUDO_USER" ] && [ "$*" = "restart shop.service" ]',
        "curl": "[ ! -e broken ]",
    },
    "kamal": {
        "docker": """case $2 in
            --all) printf '%s\\n' shop-web-1.10.0 shop-web-1.10.0_replaced_9f3c shop-web-1.9.0 kamal-proxy ;;
            *) printf '%s\\n' "shop-web-$(cat running)" kamal-proxy ;;
        esac""",
        "kamal": '[ -e broken ] || echo "$2" > running',  # exits with 0 either way
    },
    "dokku": {
        "docker": "case $1 in images) printf '%s\\n' 1.10.0 latest 1.9.0 '<none>' ;; ps) cat running running ;; esac",
        "dokku": '[ ! -e broken ] && echo "${3##*:}" > running',
    },
    "nomad": {
        "nomad": """case $2 in
            history) echo '[{"Version": 2, "Meta": {"version": "1.10.0"}}, {"Version": 1, "Meta": {"version": "1.9.0"}},
                {"Version": 0, "Meta": null}]' ;;
            allocs) if grep -q 1.9.0 running; then number=1; else number=2; fi
                printf '[{"ClientStatus": "running", "JobVersion": %s},' $number
                echo '{"ClientStatus": "complete", "JobVersion": 0}]' ;;
            revert) [ ! -e broken ] && echo "1.$(($4 + 8)).0" > running ;;
        esac"""
    },
}


@dataclass
class DirectContext:
    """A job context that runs processes and reports to no portal."""

    state_directory: Path

    def run(self, argv, directory, environment, *, capture=False):
        process = subprocess.run(argv, cwd=directory, env=environment, capture_output=True, text=True, check=False)
        return JobResult(JobStatus.FINISHED, "", process.returncode, process.stderr, {"stdout": process.stdout})

    def mask(self, text):
        return text


@pytest.fixture(params=TABLES)
def run_job(request, tmp_path, monkeypatch):
    """Executes an operation of one example, with 1.10.0 running and 1.9.0 retained."""
    monkeypatch.setenv("NOMAD_TOKEN", "dummy-token")
    for tool, script in STAND_INS[request.param].items():
        (tmp_path / tool).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / tool).chmod(0o755)
    (tmp_path / "python3").symlink_to(sys.executable)
    (tmp_path / "running").write_text("1.10.0\n")
    for release in ("1.9.0", "1.10.0"):
        (tmp_path / "releases" / release).mkdir(parents=True)
    (tmp_path / "current").symlink_to(tmp_path / "releases" / "1.10.0")
    table = {**TABLES[request.param], "directory": str(tmp_path)}
    table["set"] = {**table["set"], "APP_ROOT": str(tmp_path), "PATH": f"{tmp_path}:/usr/bin:/bin"}
    for command in ("list", "current", "rollback"):
        executable, *arguments = table[command]
        table[command] = [str(EXAMPLES / Path(executable).name), *arguments]
    target = parse_target(request.param, table)

    def execute(operation, **arguments):
        return target.prepare(Job(JobKind.SCRIPT, request.param, operation, arguments)).execute(DirectContext(tmp_path))

    return execute


def test_example_rolls_back_and_forward(run_job):
    status = run_job("status").data
    assert (status["current"], [release["reference"] for release in status["releases"]]) == (
        "1.10.0",
        ["1.10.0", "1.9.0"],
    )
    for release in ("1.9.0", "1.10.0"):
        assert run_job("rollback", release=release).exit_code == 0
        status = run_job("status").data
        assert (status["current"], status["problem"]) == (release, "")


def test_failed_rollback_is_not_reported_as_done(run_job, tmp_path):
    (tmp_path / "broken").touch()

    assert run_job("rollback", release="1.9.0").exit_code != 0
    status = run_job("status").data
    assert status["current"] == "1.10.0" or status["problem"]


@pytest.mark.parametrize("run_job", ["folders"], indirect=True)
def test_failed_restart_restores_the_symlink(run_job, tmp_path):
    (tmp_path / "no-rule").touch()

    result = run_job("rollback", release="1.9.0")

    assert result.exit_code == 1
    assert "sudoers" in result.output
    status = run_job("status").data
    assert (status["current"], status["problem"]) == ("1.10.0", "")


def test_unlisted_release_is_rejected(run_job):
    with pytest.raises(JobRejectedError):
        run_job("rollback", release="1.9.0/../../etc")

    assert run_job("status").data["current"] == "1.10.0"
