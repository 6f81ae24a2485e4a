"""Installs a pinned Next.js, builds the sample shop and serves it. `python -m tests.nextjs.server` only builds it."""

from __future__ import annotations

import socket
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from tests.compose.engine import run_daemon
from tests.compose.shell import read_tail
from tests.free_ports import find_free_port
from tests.support.node import build_node_command, ensure_project_built
from tests.support.waiting import wait_until

SOURCE = Path(__file__).parent / "shop"
NEXT_SCRIPT = "node_modules/next/dist/bin/next"


def ensure_built(hash_salt: str = "") -> Path:
    """Return the directory with the production build. Another `hash_salt` gives the bundles other names."""
    return ensure_project_built("nextjs", SOURCE, [f"NEXT_HASH_SALT={hash_salt}", "node", NEXT_SCRIPT, "build"])


def build_start_command(port: int, broken_tables: Sequence[str] = (), hash_salt: str = "") -> list[str]:
    """Return the command that serves the shop on loopback. A dynamic page crashes if its table is broken."""
    directory = ensure_built(hash_salt)
    start = ["node", str(directory / NEXT_SCRIPT), "start", str(directory), "-H", "127.0.0.1", "-p", str(port)]
    return build_node_command(f"BROKEN_TABLES={','.join(broken_tables)}", *start)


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


if __name__ == "__main__":
    print(ensure_built())
