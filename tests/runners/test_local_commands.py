"""`runner.pyz releases` and `rollback` as processes, beside a service that polls a scripted portal."""

import os
import pty
import signal
import subprocess
import sys
import threading

import pytest

from rollback_portal.runner.local.session import read_environment_file
from rollback_portal.runner.local.target import ListedRelease, LocalStatus
from rollback_portal.runner.targets.base import JobRejectedError
from tests.runners.fake_portal import SECRET, FakePortal, RunnerProcess
from tests.support.waiting import wait_until

pytestmark = pytest.mark.slow

CONFIGURATION = """
[script.shop]
directory = "{directory}"
list = ["/usr/bin/printf", 'v3\\nv2\\nv1\\n']
current = ["/usr/bin/tail", "-n1", "runs"]
rollback = ["/bin/sh", "rollback.sh", "{{release}}"]
environment = ["PASSWORD"]
"""
WAIT_FOR_RELEASE = "until [ -e release ]; do sleep 0.05; done"


@pytest.fixture
def agent(tmp_path):
    """A running service whose target is on v3."""
    with FakePortal() as portal:
        threading.Thread(target=portal.serve_forever, args=(0.01,), daemon=True).start()
        runner = RunnerProcess(tmp_path, portal)
        (tmp_path / "runner.toml").write_text(CONFIGURATION.format(directory=tmp_path))
        (tmp_path / "runner.env").write_text(f'PASSWORD="{SECRET}"\n')
        (tmp_path / "runs").write_text("v3\n")
        runner.start()
        yield runner
        runner.kill()
        portal.set_faults(poll=503)
        portal.shutdown()


def spawn(agent, *arguments, stdin=subprocess.DEVNULL):
    command = [sys.executable, "-IS", "runner.pyz", *arguments, "--config=runner.toml", "--state-dir=state"]
    return subprocess.Popen(
        command, cwd=agent.directory, env={"SUDO_USER": "ada"}, stdin=stdin, stdout=subprocess.PIPE, text=True
    )


def finish(process, exit_code):
    output, _ = process.communicate(timeout=30)
    assert process.returncode == exit_code, output
    return output


def collect_reports(agent):
    """Return the reports by the time that the service has handled another poll."""
    agent.portal.wait_for_result(agent.portal.submit(operation="status", arguments={}, read_only=True))
    return agent.portal.requests["local-rollbacks"]


def test_entry_survives_a_failed_report_and_is_not_sent_again_once_acknowledged(agent):
    agent.kill()
    agent.portal.set_faults(**{"local-rollbacks": 404})
    agent.set_script('echo "password $PASSWORD"')
    output = finish(spawn(agent, "rollback", "2", "--yes", "--reason=Checkout fails"), 0)
    assert "password " in output
    assert SECRET not in output

    agent.portal.set_faults()
    agent.start()
    collect_reports(agent)
    refused, accepted = collect_reports(agent)
    assert refused["id"] == accepted["id"]
    assert (accepted["user"], accepted["reason"], accepted["outcome"]) == ("ada", "Checkout fails", "succeeded")
    assert (accepted["previous"]["reference"], accepted["release"]["reference"]) == ("v3", "v2")


def test_nothing_runs_without_confirmation_or_a_journal(agent):
    finish(spawn(agent, "rollback", "v2"), 2)
    finish(spawn(agent, "rollback", "v9", "--yes"), 1)
    (agent.directory / "state/local-rollbacks").touch()
    finish(spawn(agent, "rollback", "v2", "--yes"), 1)
    assert agent.list_runs() == ["v3"]


@pytest.mark.parametrize(("answer", "deployed", "expected"), [("", "v3", "v3"), ("Y", "v3", "v1"), ("y", "v2", "v2")])
def test_prompt_confirms_only_the_change_that_it_showed(agent, answer, deployed, expected):
    keyboard, terminal = pty.openpty()
    process = spawn(agent, "rollback", "v1", stdin=terminal)
    assert any("rollback.sh v1" in line for line in process.stdout)
    (agent.directory / "runs").write_text(f"{deployed}\n")
    os.write(keyboard, f"{answer}\n".encode())
    finish(process, 0 if expected == "v1" else 1)
    os.close(keyboard)
    os.close(terminal)
    assert agent.list_runs()[-1] == expected


def test_portal_job_excludes_a_local_rollback(agent):
    agent.set_script(WAIT_FOR_RELEASE)
    agent.portal.submit()
    wait_until(lambda: "v1" in agent.list_runs(), timeout=30)
    finish(spawn(agent, "rollback", "v2", "--yes"), 1)
    assert agent.list_runs() == ["v3", "v1"]


@pytest.mark.parametrize("signal_number", [signal.SIGKILL, signal.SIGINT, signal.SIGHUP])
def test_local_rollback_excludes_portal_jobs_and_is_reported_when_it_ends(agent, signal_number):
    agent.set_script(WAIT_FOR_RELEASE)
    process = spawn(agent, "rollback", "v2", "--yes")
    wait_until(lambda: "v2" in agent.list_runs(), timeout=30)
    assert agent.portal.wait_for_result(agent.portal.submit())["status"] == "rejected"
    assert collect_reports(agent) == []

    process.send_signal(signal_number)
    is_disconnect = signal_number == signal.SIGHUP
    if is_disconnect:
        (agent.directory / "release").touch()
    process.communicate(timeout=30)
    assert {report["outcome"] for report in collect_reports(agent)} == {"succeeded" if is_disconnect else "interrupted"}


def test_retry_names_the_bad_release_and_a_switch_forward_is_not_a_rollback(agent):
    agent.kill()
    agent.set_script("exit 7")
    finish(spawn(agent, "rollback", "v2", "--yes"), 1)
    (agent.directory / "state/local-rollbacks/0-truncated.json").write_text("{")
    agent.set_script("")
    finish(spawn(agent, "rollback", "v2", "--yes"), 0)
    finish(spawn(agent, "rollback", "v3", "--yes"), 0)
    failed, retry, forward = agent.portal.requests["local-rollbacks"]
    assert failed["outcome"] == "failed"
    assert (retry["previous"]["reference"], retry["is_rollback"], forward["is_rollback"]) == ("v3", True, False)


def test_release_is_resolved_as_people_write_it_but_never_guessed():
    release = ListedRelease("release-1", "v1.2.0", commit="abcdef012345", image_digest="sha256:34ba655f7a20")
    status = LocalStatus([release, ListedRelease("release-2", commit="abcdef099999")], None, "", "", "")
    for name in ("release-1", " 1.2.0 ", "V1.2.0", "registry:5000/shop:v1.2.0", "ABCDEF01", "sha256:34ba655"):
        assert status.resolve(name) == release
    for name in ("", "1.2", "latest", "34b", "abcdef0"):
        with pytest.raises(JobRejectedError):
            status.resolve(name)


def test_environment_file_supports_systemd_quoting(tmp_path):
    path = tmp_path / "runner.env"
    path.write_text('# A=1\r\n;B=2\nC = two words#3 \r\nD="a\\"b\\n"\nE=\'x\nF=y\'\nG=a\\\nb\nH=')
    assert read_environment_file(path) == {"C": "two words#3", "D": 'a"b\\n', "E": "x\nF=y", "G": "ab", "H": ""}
