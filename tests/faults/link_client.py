"""Thread-safe client for the proxy process (see links.py)."""

from __future__ import annotations

import json
import signal
import subprocess
import sys
import threading
from pathlib import Path
from typing import Any

from rollback_portal.instance.data_dir import ROOT
from rollback_portal.instance.processes import build_parent_death_hook


class Links:
    """The rig's proxies, as a context manager. `port[name]` is a proxy's listening port."""

    def __init__(self, logs: Path) -> None:
        self.logs = logs
        self.port: dict[str, int] = {}
        self._lock = threading.Lock()

    def __enter__(self) -> Links:
        self._process = subprocess.Popen(
            [sys.executable, "-m", "tests.faults.links"],
            cwd=ROOT,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=(self.logs / "links.log").open("ab"),
            start_new_session=True,
            preexec_fn=build_parent_death_hook(signal.SIGKILL),
        )
        return self

    def __exit__(self, *_: object) -> None:
        assert self._process.stdin is not None
        self._process.stdin.close()
        self._process.wait(10)

    def _send_command(self, command: str, name: str, **params: Any) -> dict[str, Any]:
        assert self._process.stdin is not None
        assert self._process.stdout is not None
        with self._lock:
            self._process.stdin.write(json.dumps({"do": command, "name": name, **params}).encode() + b"\n")
            self._process.stdin.flush()
            response: dict[str, Any] = json.loads(self._process.stdout.readline())
        return response

    def open_to_socket(self, name: str, path: Path) -> int:
        """Open a link to a Unix socket; returns its port."""
        self.port[name] = self._send_command("open", name, to=["unix", str(path)])["port"]
        return self.port[name]

    def open_to_port(self, name: str, port: int) -> int:
        """Open a proxy to a local TCP port, and return its listening port."""
        self.port[name] = self._send_command("open", name, to=["tcp", "127.0.0.1", port])["port"]
        return self.port[name]

    def add_latency(self, name: str, seconds: float) -> None:
        self._send_command("set", name, latency=seconds)

    def block(self, name: str, *, up: bool = False, down: bool = False) -> None:
        """Block traffic; pass `up` or `down` to keep that direction open."""
        self._send_command("set", name, up=up, down=down)

    def heal(self, name: str) -> None:
        """Remove latency and unblock both directions."""
        self._send_command("set", name)

    def reset(self, name: str) -> int:
        """Reset every connection, and return how many there were."""
        return int(self._send_command("reset", name)["broken"])

    def cut_after(self, name: str, size: int) -> None:
        """Reset the next connection after `size` bytes; 0 disarms."""
        self._send_command("cut", name, bytes=size)

    def at_commit(self, name: str, fault_modes: list[str]) -> int:
        """Arm faults for the next COMMITs (an empty list disarms); return how many were intercepted so far."""
        return int(self._send_command("commit", name, how=fault_modes)["met"])
