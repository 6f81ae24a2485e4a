"""Runs the simulators in a subprocess for tests and drills, and provides a client for their control API.

Use `with run() as simulators:`, then call methods such as `simulators.get_url("vercel")`
(`http://127.0.0.1:PORT/vercel`) or `simulators.inject_fault("status", slug="vercel", status=503)`.
"""

import json
import os
import subprocess
import sys
import tempfile
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from http.client import HTTPConnection
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from rollback_portal.timeouts import get_timeout_scale

from .registry import SIMULATOR_MODULES

PROJECT_ROOT = Path(__file__).resolve().parents[3]
START_TIMEOUT_SECONDS = 20
STOP_TIMEOUT_SECONDS = 5


class SimulatorProcessError(RuntimeError):
    """The process failed to start, is unreachable or rejected a control request."""


class Simulators:
    """A simulator subprocess. `before_exec` runs in the child between fork and exec."""

    def __init__(
        self, port: int = 0, data_dir: Path | None = None, before_exec: Callable[[], None] | None = None
    ) -> None:
        self.port = port
        self.data_dir = data_dir
        self._before_exec = before_exec
        self._urls: dict[str, tuple[str, str]] = {}  # by simulator: its URLs on the shared port and on its own
        self._log = tempfile.TemporaryFile("w+")  # noqa: SIM115 - lives as long as this object
        self._process: subprocess.Popen[str] | None = None

    def start(self) -> None:
        """Start the process and wait until it has printed all simulator URLs. Raises SimulatorProcessError."""
        command = [sys.executable, "-m", "rollback_portal.simulators", "--port", str(self.port)]
        if self.data_dir:
            command += ["--data-dir", str(self.data_dir)]
        self._process = subprocess.Popen(
            command, cwd=PROJECT_ROOT, stdout=subprocess.PIPE, stderr=self._log, text=True, preexec_fn=self._before_exec
        )
        # The timer kills a hung start, which also unblocks the read from its stdout.
        timer = threading.Timer(START_TIMEOUT_SECONDS * get_timeout_scale(), self._process.kill)
        timer.start()
        try:
            self._read_urls(self._process)
        finally:
            timer.cancel()

    def stop(self) -> None:
        """Send SIGTERM and wait. Kill the process if it does not exit in time."""
        process = self._process
        if process is None:
            return
        process.terminate()
        try:
            process.wait(STOP_TIMEOUT_SECONDS)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()
        self._clean_up(process)

    def kill(self) -> None:
        """Send SIGKILL, simulating a crash."""
        if self._process is not None:
            self._process.kill()
            self._process.wait()
            self._clean_up(self._process)

    @property
    def pid(self) -> int:
        """The process id, or 0 if it is not running."""
        return self._process.pid if self._process else 0

    def get_url(self, slug: str) -> str:
        """Return the provider's URL under its path prefix on the shared port."""
        return self._urls[slug][0]

    def get_root_url(self, slug: str) -> str:
        """Return the provider's URL on its dedicated port."""
        return self._urls[slug][1]

    def describe(self) -> dict[str, Any]:
        """Return `{slug: {base_url, settings, credentials, objects}}` in the format of `POST /connections`."""
        return self.control("describe")

    def account(self, slug: str) -> dict[str, Any]:
        """Return one provider's `{base_url, settings, credentials, objects}`."""
        return self.control(f"describe?slug={slug}")[slug]

    def control(self, path: str, body: dict[str, Any] | None = None, *, method: str = "") -> Any:
        """Call the control API: GET without a body, POST with one. Raises SimulatorProcessError on failure."""
        connection = HTTPConnection("127.0.0.1", self.port, timeout=10 * get_timeout_scale())
        try:
            encoded_body = None if body is None else json.dumps(body)
            http_method = method or ("GET" if body is None else "POST")
            connection.request(http_method, f"/_control/{path}", encoded_body, {"Content-Type": "application/json"})
            response = connection.getresponse()
            payload = json.loads(response.read())
        except OSError as error:
            raise SimulatorProcessError(f"Could not reach the simulators on port {self.port}: {error}") from error
        finally:
            connection.close()
        if response.status != 200:
            raise SimulatorProcessError(f"The control API rejected {path}: {payload}")
        return payload

    def reset(self) -> None:
        """Restore the initial state."""
        self.control("reset", {})

    def inject_fault(self, kind: str, **rule: Any) -> None:
        """Add a fault injection rule (see `faults.Fault`)."""
        self.control("faults", {"kind": kind, **rule})

    def advance(self, seconds: float) -> None:
        """Advance the simulated clock, so that pending jobs become due without waiting."""
        self.control("clock", {"advance_seconds": seconds})

    def update_settings(self, slug: str, **overrides: Any) -> dict[str, Any]:
        """Update a provider's settings and return all of them."""
        return self.control(f"settings/{slug}", overrides)

    def run_action(self, slug: str, action_name: str, **params: Any) -> Any:
        """Run a control action, which simulates a third-party change at the provider."""
        return self.control(f"do/{slug}/{action_name}", params)

    def state(self, slug: str) -> dict[str, Any]:
        """Return a provider's stored state."""
        return self.control(f"state/{slug}")

    def journal(self, slug: str = "") -> list[dict[str, Any]]:
        """Return every mutating request since the last reset, oldest first."""
        return self.control(f"journal?slug={slug}")

    def read_stderr(self) -> str:
        """Return the first 64 KiB of the process's stderr."""
        return os.pread(self._log.fileno(), 65536, 0).decode("utf-8", "replace").strip()

    def effects(self, slug: str = "") -> list[dict[str, Any]]:
        """Return the state changes of all journal entries, in order."""
        return [effect for entry in self.journal(slug) for effect in entry["effects"]]

    def _read_urls(self, process: "subprocess.Popen[str]") -> None:
        """Read the URLs that the process prints for each simulator. Raises SimulatorProcessError if it exits first."""
        assert process.stdout is not None
        for line in process.stdout:
            slug, prefixed_url, root_url = line.rstrip("\n").split("\t")
            self._urls[slug] = (prefixed_url, root_url)
            if all(expected_slug in self._urls for expected_slug in SIMULATOR_MODULES):
                shared_port = urlsplit(prefixed_url).port
                assert shared_port is not None
                self.port = shared_port
                return
        process.wait()
        self._clean_up(process)
        raise SimulatorProcessError(f"The simulators failed to start: {self.read_stderr() or process.returncode}")

    def _clean_up(self, process: "subprocess.Popen[str]") -> None:
        if process.stdout is not None:
            process.stdout.close()
        self._process = None
        self._urls = {}


@contextmanager
def run(*, port: int = 0, data_dir: Path | None = None) -> Iterator[Simulators]:
    """Run the simulators for the duration of the context. With `port` 0, the OS picks a free port."""
    simulators = Simulators(port, data_dir)
    simulators.start()
    try:
        yield simulators
    finally:
        simulators.stop()
