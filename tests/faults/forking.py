"""Client for the zygote: forks workers, web processes and function calls, and tracks their exit."""

from __future__ import annotations

import contextlib
import json
import os
import queue
import signal
import subprocess
import sys
import threading
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from rollback_portal.instance.data_dir import ROOT
from rollback_portal.instance.processes import build_parent_death_hook

START_SECONDS = 60.0


@dataclass
class Child:
    """A forked process. `exited` is set once the zygote has reaped it; `code` is then its exit status."""

    name: str
    pid: int
    exited: threading.Event = field(default_factory=threading.Event)
    code: int | None = None

    @property
    def alive(self) -> bool:
        """Whether the process is still running."""
        return not self.exited.is_set()

    def signal(self, signum: signal.Signals) -> None:
        """Send a signal if the process is still running."""
        if self.alive:
            with contextlib.suppress(ProcessLookupError):
                os.kill(self.pid, signum)

    def kill(self, within: float = 10.0) -> None:
        """Send SIGKILL and wait until the process is reaped."""
        self.signal(signal.SIGKILL)
        self.exited.wait(within)


class Zygote:
    """The fork server, as a context manager."""

    def __init__(self, env: Mapping[str, str], logs: Path) -> None:
        self.env, self.logs = dict(env), logs
        self.children: dict[int, Child] = {}
        self._pids: queue.Queue[int] = queue.Queue()
        self._ready = threading.Event()
        self._lock = threading.Lock()

    def __enter__(self) -> Zygote:
        self._process = subprocess.Popen(
            [sys.executable, "-m", "tests.faults.zygote"],
            cwd=ROOT,
            env=self.env,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=(self.logs / "zygote.log").open("ab"),
            start_new_session=True,
            preexec_fn=build_parent_death_hook(signal.SIGKILL),
        )
        self._listener = threading.Thread(target=self._listen, name="zygote", daemon=True)
        self._listener.start()
        return self

    def wait_until_ready(self) -> None:
        """Wait until the zygote has finished importing. Raises RuntimeError with the log tail on timeout."""
        if not self._ready.wait(START_SECONDS):
            raise RuntimeError(f"The zygote did not start:\n{(self.logs / 'zygote.log').read_text()[-3000:]}")

    def __exit__(self, *_: object) -> None:
        assert self._process.stdin is not None
        self._process.stdin.close()
        try:
            self._process.wait(10)
        except subprocess.TimeoutExpired:
            self._process.kill()
            self._process.wait()

    def fork(self, role: str, name: str, *, env: Mapping[str, str] | None = None, **options: Any) -> Child:
        """Fork a process that logs to `<name>.log`, and return without waiting for it to be ready."""
        self.wait_until_ready()
        command = {
            "fork": role,
            "log": str(self.logs / f"{name}.log"),
            "env": dict(env or {}),
            "options": {"name": name, **options},
        }
        assert self._process.stdin is not None
        with self._lock:
            self._process.stdin.write(json.dumps(command).encode() + b"\n")
            self._process.stdin.flush()
            pid = self._pids.get(timeout=30)
            child = self.children.setdefault(pid, Child(name, pid))
            child.name = name
        return child

    def call(self, function: str, result: Path, *, within: float = 120.0, **arguments: Any) -> Any:
        """Call `module:function` in a fork and return what it returned. Raises RuntimeError with its log."""
        name = f"call-{function.rpartition(':')[2]}"
        child = self.fork("call", name, function=function, arguments=arguments, result=str(result))
        if not child.exited.wait(within) or child.code != 0:
            child.kill()
            raise RuntimeError(f"{function} failed:\n{(self.logs / f'{name}.log').read_text()[-4000:]}")
        return_value = json.loads(result.read_text())
        result.unlink()
        return return_value

    def _listen(self) -> None:
        """Read the zygote's ready, forked and exited messages; when it closes, mark every child as exited."""
        assert self._process.stdout is not None
        for line in self._process.stdout:
            message = json.loads(line)
            if "ready" in message:
                self._ready.set()
            elif "pid" in message:
                self.children[message["pid"]] = Child("", message["pid"])  # before its exit is reported
                self._pids.put(message["pid"])
            else:
                child = self.children.pop(message["ended"])
                child.code = message["code"]
                child.exited.set()
        for child in list(self.children.values()):
            child.exited.set()
