"""Runs last on the shared demo: it is exclusive, survives a kill and a directory move, and stops cleanly."""

from __future__ import annotations

import os
import signal
import subprocess
import sys

import httpx
import pytest

from rollback_portal.instance.data_dir import ROOT, DataDir
from tests.instance.watching import find_pids_using_path, has_exited, wait_for_pid
from tests.stories.demo import Demo
from tests.support.waiting import wait_until

CHILD_PROCESSES = ("postgres", "valkey", "simulators", "web", "worker", "runner")


def run_command(demo: Demo, command: str, *arguments: str) -> subprocess.CompletedProcess[str]:
    """Run a bin/ command from another directory, as a user in a second shell would."""
    return subprocess.run([ROOT / "bin" / command, *arguments], env=demo.env, capture_output=True, text=True, cwd="/")


def list_pids(demo: Demo) -> list[int]:
    return [demo.process.pid, *(wait_for_pid(DataDir(demo.data), name) for name in CHILD_PROCESSES)]


@pytest.mark.skipif(sys.platform != "linux", reason="reads /proc to find leftover processes")
def test_demo_survives_kill_and_directory_move_and_stops_cleanly(demo: Demo) -> None:
    data_dir, port = str(demo.data), str(demo.port)
    assert f"http://localhost:{port}" in demo.output_path.read_text()
    wait_until(lambda: "Press Ctrl-C to stop" in demo.output_path.read_text(), description="the startup message")
    # A second instance can use neither the same data directory nor the same port.
    second_start = run_command(demo, "demo", "--data-dir", data_dir, "--port", port)
    assert second_start.returncode == 1
    assert f"is in use by bin/demo (process {demo.process.pid})" in second_start.stderr
    port_conflict = run_command(demo, "up", "--data-dir", str(demo.data.parent / "other"), "--port", port)
    assert port_conflict.returncode == 1
    assert f"port {port} on 127.0.0.1 is already in use." in port_conflict.stderr
    simulator_port = (demo.data / "simulators" / "port").read_text()

    # Kill every process, then restart from a moved data directory.
    for pid in (old_pids := list_pids(demo)):
        os.kill(pid, signal.SIGKILL)
    demo.process.wait()
    for pid in old_pids:
        wait_until(lambda pid=pid: has_exited(pid), description=f"process {pid} to exit")

    demo.data = demo.data.rename(demo.data.with_name("moved"))
    demo.start()
    demo.wait_until_ready()
    # The killed worker's last heartbeat can make the portal look ready while the new worker is still starting.
    wait_until(
        lambda: httpx.get(f"{demo.url}/readyz", timeout=30).json()["blockers"] == ["restore_freeze"],
        description="the freeze to be the only blocker",
    )
    assert (demo.data / "simulators" / "port").read_text() == simulator_port
    new_pids = list_pids(demo)
    assert new_pids
    demo.stop()
    assert demo.process.returncode == 0
    assert all(has_exited(pid) for pid in new_pids)
    assert find_pids_using_path(demo.data) == []
    assert not (demo.data / "instance.env").exists()
    # A moved data directory is treated as a restored copy, which freezes rollbacks.
    freeze_query = "SELECT DISTINCT reason FROM deployments_freeze WHERE lifted_at IS NULL"
    query_result = run_command(
        demo, "portal", "--data-dir", str(demo.data), "dbshell", "--", "--tuples-only", "-c", freeze_query
    )
    assert "restored or taken over (another data directory" in query_result.stdout, query_result.stderr
