"""A real runner process, enrolled with a portal that serves the test's database."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

from tests.support.waiting import wait_until

REPOSITORY = Path(__file__).parents[2]
TIMEOUT_SECONDS = 30
MODULE_COMMAND = (sys.executable, "-m", "rollback_portal.runner")


class RunnerProcess:
    """Runs `runner run` with its files in `directory`. It enrols on its first start."""

    def __init__(
        self, directory: Path, config_toml: str, environment: dict[str, str], program: Sequence[str] = MODULE_COMMAND
    ) -> None:
        self.program = program
        self.config_path, self.state_directory = directory / "runner.toml", directory / "state"
        self.log_path, self.environment = directory / "runner.log", environment
        self.config_path.touch(0o600)
        self.config_path.write_text(config_toml)
        self.process: subprocess.Popen[bytes] | None = None

    @property
    def log(self) -> str:
        """What the runner has printed since its latest start."""
        return self.log_path.read_text(errors="replace")

    def start(self) -> None:
        """Start the process and wait for its first poll."""
        command = [*self.program, "run"]
        options = ["--config", str(self.config_path), "--state-dir", str(self.state_directory)]
        environment = {"PATH": os.environ["PATH"], "PYTHONUNBUFFERED": "1", **self.environment}
        with self.log_path.open("wb") as log:
            process = self.process = subprocess.Popen(
                [*command, *options], cwd=REPOSITORY, env=environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log
            )
        wait_until(
            lambda: "Connected to" in self.log or process.poll() is not None,
            description=lambda: self.log,
            timeout=TIMEOUT_SECONDS,
        )
        assert process.poll() is None, self.log

    def kill(self, signal_number: int = signal.SIGKILL) -> None:
        """Signal the process and wait for it to exit."""
        if self.process is not None:
            self.process.send_signal(signal_number)
            self.process.wait(TIMEOUT_SECONDS)

    def restart(self) -> None:
        """Kill the process and start it again with the same identity and journal."""
        self.kill()
        self.start()
