"""The demo of the other stories at its end: alone in its place, surviving a kill and a move, leaving nothing."""

from __future__ import annotations

import os
import signal
import subprocess
import sys

import httpx
import pytest

from rollback_portal.instance.data_dir import ROOT, Places
from tests.instance.watching import eventually, gone, pid_of, relatives
from tests.stories.demo import Demo

CHILDREN = ("postgres", "valkey", "simulators", "web", "worker")


def run(demo: Demo, command: str, *arguments: str) -> subprocess.CompletedProcess[str]:
    """Run a command of bin/ from elsewhere, as somebody in another shell does."""
    return subprocess.run([ROOT / "bin" / command, *arguments], env=demo.env, capture_output=True, text=True, cwd="/")


def pids(demo: Demo) -> list[int]:
    return [demo.process.pid, *(pid_of(Places(demo.data), name) for name in CHILDREN)]


@pytest.mark.skipif(sys.platform != "linux", reason="looks into /proc for what is left")
def test_a_demo_survives_a_kill_of_everything_and_a_move_and_leaves_nothing(demo: Demo) -> None:
    data, port = str(demo.data), str(demo.port)
    assert f"http://localhost:{port}" in demo.told.read_text()
    eventually(lambda: "Ctrl-C stops it" in demo.told.read_text(), what="the last line of a start")
    again = run(demo, "demo", "--data-dir", data, "--port", port)
    assert again.returncode == 1
    assert f"is in use by bin/demo (process {demo.process.pid})" in again.stderr
    taken = run(demo, "up", "--data-dir", str(demo.data.parent / "other"), "--port", port)
    assert taken.returncode == 1
    assert f"port {port} on 127.0.0.1 is taken by another program." in taken.stderr
    simulators = (demo.data / "simulators" / "port").read_text()

    for pid in (before := pids(demo)):
        os.kill(pid, signal.SIGKILL)
    demo.process.wait()
    for pid in before:
        eventually(lambda pid=pid: gone(pid), what=f"end of {pid}")

    demo.data = demo.data.rename(demo.data.with_name("moved"))
    demo.start()
    demo.until_ready()
    assert httpx.get(f"{demo.url}/readyz", timeout=30).status_code == 200
    assert (demo.data / "simulators" / "port").read_text() == simulators
    after = pids(demo)
    demo.stop()
    assert demo.process.returncode == 0
    assert all(gone(pid) for pid in after)
    assert relatives(demo.data) == []
    assert not (demo.data / "instance.env").exists()
    frozen = "SELECT DISTINCT reason FROM deployments_freeze WHERE lifted_at IS NULL"
    stopped = run(demo, "portal", "--data-dir", str(demo.data), "dbshell", "--", "--tuples-only", "-c", frozen)
    assert "restored or taken over (another data directory" in stopped.stdout, stopped.stderr
