"""The embedded Valkey, on a Unix socket only. It just wakes workers; lost messages are recovered from Postgres."""

import socket
from pathlib import Path

SOCKET_NAME = "valkey.sock"


def build_command(bin_dir: Path, socket_dir: Path) -> tuple[str, ...]:
    """Return the server's command line. It persists nothing, so no damaged file can prevent a start."""
    settings = {
        "port": "0",  # disables TCP
        "unixsocket": str(socket_dir / SOCKET_NAME),
        "unixsocketperm": "700",
        "dir": str(socket_dir),  # new at each launch: Valkey loads any dump.rdb that it finds, even with `save` off
        "appendonly": "no",
        "save": "",  # disables RDB snapshots
        # On Arm64, Valkey exits unless it can rule out a kernel bug that corrupts snapshots. It takes none here.
        "ignore-warnings": "ARM64-COW-BUG",
        "maxmemory-policy": "noeviction",  # Celery's queues must never be evicted
        "hz": "2",  # housekeeping runs per second; the default of 10 is a seventh of an idle portal's CPU time
        "daemonize": "no",
    }
    options = []
    for name, value in settings.items():
        options += [f"--{name}", value]
    return (str(bin_dir / "valkey-server"), *options)


def is_ready(socket_dir: Path) -> bool:
    """Return True if the server responds to PING."""
    with socket.socket(socket.AF_UNIX) as unix_socket:
        unix_socket.settimeout(1)
        try:
            unix_socket.connect(str(socket_dir / SOCKET_NAME))
            unix_socket.sendall(b"PING\r\n")
            return unix_socket.recv(16).startswith(b"+PONG")
        except OSError:
            return False
