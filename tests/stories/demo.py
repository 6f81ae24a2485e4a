"""A running bin/demo: its URL, its provider simulators and its processes, which tests can kill or suspend."""

from __future__ import annotations

import contextlib
import json
import os
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Callable, Iterator
from http.client import HTTPException
from pathlib import Path
from typing import Any

from rollback_portal.instance.commands.test import EXCLUDED_VARIABLES
from rollback_portal.instance.data_dir import DataDir
from rollback_portal.instance.processes import build_parent_death_hook
from rollback_portal.instance.readiness import STARTUP_BLOCKERS
from rollback_portal.simulators import Simulators
from tests.acceptance.instance import ROOT
from tests.free_ports import find_free_port
from tests.simulators.fixtures import send_request
from tests.support.waiting import wait_until

START_TIMEOUT_SECONDS, STOP_TIMEOUT_SECONDS = 300.0, 30.0  # the machine may be busy


class Instance:
    """A supervisor and its child processes, started by a command in bin/."""

    def __init__(self, command: str, folder: Path, **extra_env: str) -> None:
        self.data, self.port = folder / "data", find_free_port()
        self.url = f"http://localhost:{self.port}"
        inherited_env = {name: value for name, value in os.environ.items() if name not in EXCLUDED_VARIABLES}
        self.env = {**inherited_env, **extra_env}
        self.output_path = folder / "told.txt"
        self.command = ROOT / "bin" / command
        self.start()

    def start(self) -> None:
        """Start or restart the supervisor."""
        with self.output_path.open("w") as output_file:
            self.process = subprocess.Popen(
                [self.command, "--port", str(self.port), "--data-dir", self.data],
                env=self.env,
                stdout=output_file,
                stderr=subprocess.STDOUT,
                stdin=subprocess.DEVNULL,
                preexec_fn=build_parent_death_hook(signal.SIGTERM),  # no orphans if the tests are killed
            )

    def wait_until_ready(self) -> None:
        """Wait for the pages and a worker. Raise AssertionError with the process output on failure."""
        wait_until(
            self._is_ready,
            timeout=START_TIMEOUT_SECONDS,
            description=lambda: f"readiness:\n{self.output_path.read_text()}",
            interval=0.5,
        )

    def _is_ready(self) -> bool:
        assert self.process.poll() is None, self.output_path.read_text()
        with contextlib.suppress(OSError, HTTPException):
            response = send_request(f"{self.url}/readyz?for=pages", timeout=5)
            return response.status == 200 and STARTUP_BLOCKERS.isdisjoint(response.json()["blockers"])
        return False

    def pid(self, name: str) -> int:
        """Return the process id of a child."""
        return int(json.loads((self.data / "run" / f"{name}.pid").read_text())["pid"])

    def send_signal(self, name: str, signum: signal.Signals) -> int:
        """Send a signal to a child process and return its PID."""
        pid = self.pid(name)
        os.kill(pid, signum)
        return pid

    def run_portal(self, *arguments: str) -> str:
        """Run bin/portal against this instance and return its stdout."""
        command = [str(ROOT / "bin" / "portal"), "--data-dir", str(self.data), *arguments]
        process = subprocess.run(command, env=self.env, capture_output=True, text=True, timeout=120)
        assert process.returncode == 0, f"{process.stdout}{process.stderr}"
        return process.stdout

    def stop(self) -> None:
        """Stop the supervisor with SIGINT and wait for it to exit."""
        if self.process.poll() is None:
            self.process.send_signal(signal.SIGINT)
            self.process.wait(STOP_TIMEOUT_SECONDS)


class Demo(Instance):
    """bin/demo, with simulators that are faster than real providers."""

    def __init__(self, folder: Path) -> None:
        super().__init__("demo", folder)

    def wait_until_ready(self) -> None:
        """Wait for readiness, then connect to the simulators and speed them up."""
        super().wait_until_ready()
        self.password = (self.data / "demo-password").read_text().strip()
        self.outside = Simulators(int((self.data / "simulators" / "port").read_text()))
        self.speed_up_propagation()

    def speed_up_propagation(self) -> None:
        """Make production changes propagate within two seconds, and complete any that are stalled."""
        self.outside.update_settings("vercel", propagation_seconds=1.5, edge_delay_seconds=0.3)
        self.outside.run_action("vercel", "arrive")

    def stall_propagation(self) -> None:
        """Stall production changes until `speed_up_propagation`, so a run can be watched, paused or disrupted."""
        self.outside.update_settings("vercel", propagation_seconds=3600)

    def get_served_deployment(self) -> str:
        """Return the deployment that a visitor of the customer's site gets."""
        url = f"http://127.0.0.1:{self.outside.port}/site/motion-mavericks/api/health"
        return send_request(url).headers["x-deployment-id"]


@contextlib.contextmanager
def running_instance(factory: Callable[[Path], Instance]) -> Iterator[Any]:
    """Yield a running instance in a temporary folder; stop it and delete the folder afterwards."""
    folder = Path(tempfile.mkdtemp(prefix="portal story "))
    folder.chmod(0o711)  # as root, the database user must traverse it
    instance = factory(folder)
    try:
        instance.wait_until_ready()
        yield instance
    finally:
        with contextlib.suppress(ProcessLookupError, FileNotFoundError):
            instance.send_signal("web", signal.SIGCONT)  # a test may have left it stopped
        instance.stop()
        if instance.data.is_dir():
            DataDir(instance.data).delete_contents()
        shutil.rmtree(folder, ignore_errors=True)
