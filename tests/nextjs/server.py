"""Installs a pinned Next.js, builds the sample shop and serves it. `python -m tests.nextjs.server` only builds it."""

from __future__ import annotations

import hashlib
import os
import shutil
import socket
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from tests.compose.engine import run_daemon
from tests.compose.shell import read_tail
from tests.free_ports import find_free_port
from tests.simulators.vercel_command_line import ROOT, find_node, lock_directory
from tests.support.waiting import wait_until

SOURCE = Path(__file__).parent / "shop"
# Not `npm ci`: it asks for the native builds of every platform, which not every registry carries.
INSTALL_COMMAND = ("npm", "install", "--ignore-scripts", "--no-audit", "--no-fund", "--no-save")
NEXT_SCRIPT = "node_modules/next/dist/bin/next"
STEP_TIMEOUT_SECONDS = 600


def ensure_built() -> Path:
    """Return the directory with the production build, creating it on first use and after a source file changes."""
    files = sorted(path for path in SOURCE.rglob("*") if path.is_file())
    digest = hashlib.sha256(b"".join(bytes(path.relative_to(SOURCE)) + path.read_bytes() for path in files))
    directory = ROOT / ".data-test" / f"nextjs-{digest.hexdigest()[:12]}"
    with lock_directory(directory):
        if not (directory / "complete").exists():
            shutil.copytree(SOURCE, directory, dirs_exist_ok=True)
            for command in (INSTALL_COMMAND, ("node", NEXT_SCRIPT, "build")):
                subprocess.run(_with_node(*command), cwd=directory, check=True, timeout=STEP_TIMEOUT_SECONDS)
            (directory / "complete").touch()
    return directory


def build_start_command(port: int, broken_tables: Sequence[str] = ()) -> list[str]:
    """Return the command that serves the shop on loopback. A dynamic page crashes if its table is broken."""
    directory = ensure_built()
    start = ["node", str(directory / NEXT_SCRIPT), "start", str(directory), "-H", "127.0.0.1", "-p", str(port)]
    return _with_node(f"BROKEN_TABLES={','.join(broken_tables)}", *start)


@contextmanager
def run_shop(log_path: Path, broken_tables: Sequence[str] = ()) -> Iterator[int]:
    """Serve the shop, and yield its port."""
    port = find_free_port()
    with run_daemon(build_start_command(port, broken_tables), log_path) as server:

        def is_listening() -> bool:
            assert server.poll() is None, read_tail(log_path)
            with socket.socket() as client:
                return client.connect_ex(("127.0.0.1", port)) == 0

        wait_until(is_listening, description="Next.js to listen")
        yield port


def _with_node(*command: str) -> list[str]:
    return ["env", f"PATH={find_node()}{os.pathsep}{os.environ['PATH']}", "NEXT_TELEMETRY_DISABLED=1", *command]


if __name__ == "__main__":
    print(ensure_built())
