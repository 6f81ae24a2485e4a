"""A hung web process is detected and killed."""

from __future__ import annotations

import signal
import subprocess
import sys
import threading
from collections.abc import Iterator
from types import SimpleNamespace
from typing import Any

import pytest

from tests.faults.forking import Child
from tests.faults.pulse import LivenessProbe

SERVER = """
import http.server
server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), http.server.SimpleHTTPRequestHandler)
print(server.server_port, flush=True)
server.serve_forever()
"""
HANG_TIMEOUT_SECONDS = 1.0


@pytest.fixture
def rig() -> Iterator[Any]:
    """A stub rig with a plain HTTP server as its web process."""
    popen_options = {"stdout": subprocess.PIPE, "stderr": subprocess.DEVNULL, "text": True}
    with subprocess.Popen([sys.executable, "-c", SERVER], **popen_options) as process:
        assert process.stdout
        web, port = Child("web", process.pid), int(process.stdout.readline())
        threading.Thread(target=lambda: (process.wait(), web.exited.set()), daemon=True).start()
        yield SimpleNamespace(children={"web": web}, port=port)
        process.kill()


def test_hung_web_process_is_reported_and_killed(rig: Any) -> None:
    with LivenessProbe(rig, HANG_TIMEOUT_SECONDS) as pulse:
        assert not rig.children["web"].exited.wait(2 * HANG_TIMEOUT_SECONDS)  # not killed while responding
        rig.children["web"].signal(signal.SIGSTOP)
        assert rig.children["web"].exited.wait(30)
    assert [message.split(" was running")[0] for message in pulse.hangs] == [f"Web process {rig.children['web'].pid}"]
