"""The product as a black box: started with `bin/up`, set up with `bin/portal` and observed externally."""

from __future__ import annotations

import contextlib
import itertools
import json
import os
import queue
import shlex
import shutil
import signal
import socket
import subprocess
import tempfile
import time
from collections.abc import Iterator, Sequence
from http.client import HTTPException
from pathlib import Path

from rollback_portal.instance.commands.test import EXCLUDED_VARIABLES
from rollback_portal.instance.processes import build_parent_death_hook
from tests.acceptance.client import PortalApi
from tests.free_ports import IMMEDIATE_BIND_PORTS, find_free_port
from tests.simulators.fixtures import send_request

ROOT = Path(__file__).resolve().parents[2]
START_TIMEOUT_SECONDS = 600.0  # allows for a machine busy with other tests
STOP_TIMEOUT_SECONDS = 120.0
# Scaled down so that a lost response or worker costs only seconds, yet long enough for a busy machine.
ENGINE_TIMINGS = {"ENGINE_LEASE_SECONDS": "8", "ENGINE_HEARTBEAT_SECONDS": "1", "ENGINE_CALL_SECONDS": "5"}
# Runs command lines from stdin and prints each one's stdout. Starting Django takes longer than most commands.
BATCH_COMMANDS_SCRIPT = """
import io, json, shlex, sys
from django.core.management import call_command
outputs = []
for line in sys.stdin:
    stdout = io.StringIO()
    call_command(*shlex.split(line), stdout=stdout)
    outputs.append(stdout.getvalue())
print(json.dumps(outputs))
"""


class PortalInstance:
    """A running instance. `free_sockets` holds reserved ports that are in its outbound allowlist."""

    launch_command = "up"  # or "demo", which simulates its providers

    def __init__(self, temp_dir: Path, port_count: int) -> None:
        self.data_dir, self.port = temp_dir / "data", find_free_port()
        self.url = f"http://127.0.0.1:{self.port}"
        self.free_sockets: queue.Queue[socket.socket] = queue.Queue()
        sockets = [reserve_port() for _ in range(port_count)]
        for reserved_socket in sockets:
            self.free_sockets.put(reserved_socket)
        hosts = itertools.cycle(("127.0.0.1", "localhost"))  # two names for the same address
        allowlist = ",".join(
            f"{host}:{reserved_socket.getsockname()[1]}" for host, reserved_socket in zip(hosts, sockets, strict=False)
        )
        inherited_env = {name: value for name, value in os.environ.items() if name not in EXCLUDED_VARIABLES}
        self.env = {
            **inherited_env,
            **ENGINE_TIMINGS,
            "OUTBOUND_ALLOW": allowlist,
            "PORTAL_DATA_DIR": str(self.data_dir),
        }
        self.output_file = temp_dir / "told.txt"
        self.process: subprocess.Popen[bytes] | None = None

    def start(self) -> None:
        """Start the instance and wait until it is ready."""
        command = [str(ROOT / "bin" / self.launch_command), "--port", str(self.port), "--data-dir", str(self.data_dir)]
        with self.output_file.open("w") as output:
            self.process = subprocess.Popen(
                command,
                env=self.env,
                stdout=output,
                stderr=subprocess.STDOUT,
                stdin=subprocess.DEVNULL,
                preexec_fn=build_parent_death_hook(signal.SIGTERM),  # stops it if the test process is killed
            )
        self.wait_until_ready(START_TIMEOUT_SECONDS)

    def wait_until_ready(self, timeout: float) -> float:
        """Wait until `/readyz` returns 200, and return the elapsed seconds."""
        started_at = time.monotonic()
        while time.monotonic() - started_at < timeout:
            assert self.process is not None
            assert self.process.poll() is None, self.output_file.read_text()
            with contextlib.suppress(OSError, HTTPException):
                if send_request(f"{self.url}/readyz", timeout=5).status == 200:
                    return time.monotonic() - started_at
            time.sleep(0.5)
        raise AssertionError(
            f"The instance did not become ready:\n{self.output_file.read_text()}\n{self.read_log('web')}"
        )

    def stop(self) -> None:
        """Stop the instance with SIGINT, as Ctrl-C does."""
        if self.process and self.process.poll() is None:
            self.process.send_signal(signal.SIGINT)
            self.process.wait(STOP_TIMEOUT_SECONDS)

    def run_command(self, *arguments: str, stdin_text: str = "") -> str:
        """Run `bin/portal` and return its stdout. Raises AssertionError with its output if it fails."""
        process = subprocess.run(
            [str(ROOT / "bin" / "portal"), *arguments],
            env=self.env,
            input=stdin_text,
            capture_output=True,
            text=True,
            timeout=600,
        )
        assert process.returncode == 0, f"bin/portal {' '.join(arguments)}: {process.stdout}{process.stderr}"
        return process.stdout

    def run_commands(self, *commands: Sequence[str]) -> list[str]:
        """Run several management commands in one process and return the stdout of each."""
        output = self.run_command(
            "shell", "--no-imports", "-c", BATCH_COMMANDS_SCRIPT, stdin_text="\n".join(map(shlex.join, commands))
        )
        return list(json.loads(output))

    def make_client(self, email: str, token_output: str) -> PortalApi:
        """Return an API client for the token that `token create` printed."""
        assert len(token_output.split()) == 1, f"Only the token belongs on stdout: {token_output!r}"
        return PortalApi(self.url, token_output.strip(), email)

    def get_child_pid(self, name: str) -> int:
        """Return the PID that the instance recorded for one of its children."""
        return int(json.loads((self.data_dir / "run" / f"{name}.pid").read_text())["pid"])

    def signal_child(self, name: str, signum: signal.Signals) -> None:
        os.kill(self.get_child_pid(name), signum)

    def read_log(self, name: str) -> str:
        """Return the log of one of the instance's children."""
        log_files = sorted((self.data_dir / "log").glob(f"{name}*"))
        return "\n".join(path.read_text(errors="replace") for path in log_files)


def build_token_command(email: str, organisation: str, scopes: Sequence[str]) -> tuple[str, ...]:
    """Return the arguments of the management command that creates a token."""
    scope_options = [argument for scope in scopes for argument in ("--scope", scope)]
    return ("token", "create", "--user", email, "--name", "acceptance", "--organisation", organisation, *scope_options)


@contextlib.contextmanager
def running_portal(port_count: int, **variables: str) -> Iterator[PortalInstance]:
    """Yield a running instance that may call `port_count` reserved ports, and delete it afterwards."""
    temp_dir = Path(tempfile.mkdtemp(prefix="portal acceptance "))
    temp_dir.chmod(0o711)  # under root, the database user must traverse it
    portal = PortalInstance(temp_dir, port_count)
    portal.env |= variables
    try:
        portal.start()
        yield portal
    finally:
        portal.stop()
        while not portal.free_sockets.empty():
            portal.free_sockets.get().close()
        shutil.rmtree(temp_dir, ignore_errors=True)


def reserve_port(port: int = 0) -> socket.socket:
    """Return a bound socket, which refuses connections until it starts listening."""
    reserved_socket = socket.socket()
    reserved_socket.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    reserved_socket.bind(("127.0.0.1", port or find_free_port(IMMEDIATE_BIND_PORTS)))
    return reserved_socket
