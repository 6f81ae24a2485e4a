"""What the installed service relies on: its capabilities, its unit file and its readiness notification."""

import os
import shutil
import socket
import subprocess
import sys
from pathlib import Path

import pytest

from rollback_portal.distribution import ROOT
from rollback_portal.runner.agent.systemd_notify import notify_ready
from rollback_portal.runner.installer import systemd
from rollback_portal.runner.installer.host import Host

DEPLOY_USER_ID = 54321
EDIT_AS_RUNNER = """
import os, pathlib, subprocess, sys
from rollback_portal.runner.compose import files
from rollback_portal.runner.system import service_user

service_user.switch_user(54322, 54322, keep_file_access=True)
assert os.getresuid() == (54322, 54322, 54322)
assert "CapPrm:\\t0000000000000003" in pathlib.Path("/proc/self/status").read_text()
with service_user.limit_file_access("script"):
    assert not os.access(sys.argv[1], os.R_OK)
    assert subprocess.run(["/bin/cat", sys.argv[1]]).returncode == 1
for path in map(pathlib.Path, sys.argv[1:]):
    assert files.is_writable(path)
    files.write_file(path, "TAG=v1")
    assert subprocess.check_output(["/bin/cat", path]) == b"TAG=v1"
"""


@pytest.mark.skipif(sys.platform != "linux" or os.geteuid() != 0, reason="needs root on Linux")
def test_capabilities_let_the_runner_edit_private_files_without_taking_them_over(tmp_path):
    project = tmp_path / "shop"
    project.mkdir(0o700)
    env_file = project / ".env"
    env_file.touch(0o600)
    new_file = project / "compose.override.yaml"
    for path in (project, env_file):
        os.chown(path, DEPLOY_USER_ID, DEPLOY_USER_ID)
    subprocess.run([sys.executable, "-Bc", EDIT_AS_RUNNER, env_file, new_file], cwd=ROOT, check=True)
    assert env_file.stat().st_mode & 0o777 == 0o600
    assert env_file.stat().st_uid == new_file.stat().st_uid == DEPLOY_USER_ID


@pytest.mark.skipif(not shutil.which("systemd-analyze"), reason="needs systemd-analyze")
@pytest.mark.parametrize("allows_sudo", [True, False])
def test_systemd_accepts_the_unit(tmp_path, allows_sudo):
    sandbox = systemd.Sandbox([Path("/root"), Path('/srv/a "b" %z')], has_compose_target=True, allows_sudo=allows_sudo)
    unit = tmp_path / "runner.service"
    unit.write_text(systemd.UNIT + systemd.build_drop_in(Host(), sandbox))
    result = subprocess.run(["systemd-analyze", "verify", unit], capture_output=True, text=True, check=True)
    assert unit.name not in result.stderr


@pytest.mark.parametrize("is_connected", [True, False])
def test_runner_is_ready_even_if_the_portal_is_down(tmp_path, monkeypatch, is_connected):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("NOTIFY_SOCKET", "notify")
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as listener:
        listener.bind("notify")
        notify_ready("Two\nlines", is_connected=is_connected)
        lines = listener.recv(1024).decode().splitlines()
    assert {"STATUS=Two lines", "READY=1"} < set(lines)
    assert ("ERRNO=0" in lines) == is_connected
