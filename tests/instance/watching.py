"""Helpers to poll other processes and to run a supervisor in a subprocess."""

import json
import os
import signal
import subprocess
import sys
from pathlib import Path

from rollback_portal.instance import processes
from rollback_portal.instance.data_dir import DataDir
from tests.support.waiting import wait_until

DRIVER = Path(__file__).with_name("driver.py")


def wait_for_pid(data_paths: DataDir, name: str) -> int:
    """Wait for the child's PID file and return the PID."""
    pid_file = data_paths.run / f"{name}.pid"
    return int(
        wait_until(
            lambda: pid_file.exists() and json.loads(pid_file.read_text())["pid"], description=f"{name} to start"
        )
    )


class SupervisorProcess:
    """A supervisor in a subprocess, running a scenario from `driver.py`."""

    def __init__(self, scenario: str, data: Path, env: dict[str, str]) -> None:
        self.data_dir = DataDir(data)
        self.stderr_path = data.parent / "driver-errors.txt"
        with self.stderr_path.open("w") as errors:
            self.process = subprocess.Popen(
                [sys.executable, str(DRIVER), scenario, str(data)],
                stdout=subprocess.PIPE,
                stderr=errors,
                text=True,
                env=env,
            )
        assert self.process.stdout
        line = self.process.stdout.readline()
        assert line, self.stderr_path.read_text()
        self.startup_info: dict[str, str] = json.loads(line)

    def stop(self, signum: signal.Signals = signal.SIGTERM) -> None:
        """Send a stop signal and wait for the process to exit."""
        self.process.send_signal(signum)
        self.process.wait(60)

    def kill(self) -> None:
        """Kill the supervisor but not its children."""
        self.process.kill()
        self.process.wait()

    def __enter__(self) -> "SupervisorProcess":
        return self

    def __exit__(self, *_: object) -> None:
        if self.process.poll() is None:
            self.stop()
        if self.process.stdout:
            self.process.stdout.close()


def has_exited(pid: int) -> bool:
    """Return True if no running process has this PID."""
    return processes.get_start_token(pid) is None


def find_pids_using_path(path: Path) -> list[int]:
    """Return the PIDs of processes whose command line contains the path (Linux only)."""
    pids = []
    for folder in Path("/proc").iterdir():
        if folder.name.isdecimal() and int(folder.name) != os.getpid():
            try:
                cmdline = (folder / "cmdline").read_bytes()
            except OSError:
                continue
            if str(path).encode() in cmdline:
                pids.append(int(folder.name))
    return pids
