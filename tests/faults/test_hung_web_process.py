"""A hung web process is reported with its stacks and killed. A slow one is left running."""

from __future__ import annotations

import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from tests.faults.forking import Child
from tests.faults.pulse import LivenessProbe, ThreadTimes, is_hung
from tests.support.waiting import wait_until

SERVER = """
import http.server, signal, threading, time

def deadlock():
    threading.Event().wait()

def suspend():
    signal.raise_signal(signal.SIGSTOP)

def compute(seconds):
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        pass

server = http.server.HTTPServer(("127.0.0.1", 0), http.server.BaseHTTPRequestHandler)
print(server.server_port, flush=True)
"""


@contextmanager
def stub_rig(directory: Path, code: str) -> Iterator[Any]:
    """Yield a rig whose web process binds a plain HTTP server and then runs `code`."""
    command, log_path = [sys.executable, "-X", "faulthandler", "-c", SERVER + code], directory / "web.log"
    with (
        log_path.open("w") as log,
        subprocess.Popen(command, cwd=directory, stdout=subprocess.PIPE, stderr=log) as process,
    ):
        assert process.stdout
        web, port = Child("web", process.pid), int(process.stdout.readline())
        threading.Thread(target=lambda: (process.wait(), web.exited.set()), daemon=True).start()
        try:
            yield SimpleNamespace(children={"web": web}, port=port, read_log=lambda name: log_path.read_text())
        finally:
            process.kill()


@pytest.mark.parametrize(
    ("code", "function"), [("deadlock()", "deadlock"), ("server.handle_request(); suspend()", "suspend")]
)
def test_hung_web_process_is_reported_and_killed(tmp_path: Path, code: str, function: str) -> None:
    with stub_rig(tmp_path, code) as rig, LivenessProbe(rig, patience=0.5) as pulse:
        assert rig.children["web"].exited.wait(60)
    [hang] = pulse.hangs
    assert f" in {function}\n" in hang


@pytest.mark.skipif(not Path("/proc/self/schedstat").exists(), reason="needs Linux scheduler statistics")
def test_slow_start_is_not_a_hang(tmp_path: Path) -> None:
    with stub_rig(tmp_path, "compute(2.5); server.serve_forever()") as rig, LivenessProbe(rig, patience=1) as pulse:
        wait_until(lambda: pulse.delays or pulse.hangs)
    assert pulse.hangs == []


@pytest.mark.parametrize(
    ("unresponsive", "is_starting", "expected"),
    [
        pytest.param(ThreadTimes(40, running=2, queued=30), False, False, id="busy machine"),
        pytest.param(ThreadTimes(40, running=20, queued=18), True, False, id="slow start"),
        pytest.param(ThreadTimes(40, running=20, queued=18), False, True, id="endless loop"),
        pytest.param(ThreadTimes(121, running=121), True, True, id="endless loop during startup"),
    ],
)
def test_cpu_time_tells_slow_from_hung(unresponsive: ThreadTimes, is_starting: bool, expected: bool) -> None:
    assert is_hung(unresponsive, is_starting=is_starting, timeout_seconds=15) == expected
