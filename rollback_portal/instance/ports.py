"""Chooses and checks the ports that an instance listens on."""

import errno
import socket
from pathlib import Path

from rollback_portal.instance.terminal import LauncherError

SIMULATOR_PORT_COUNT = 50  # per instance: one shared port plus one per simulator
MIN_PORT, MAX_PORT = 20_000, 30_000  # below the ephemeral port range


def require_free(host: str, port: int) -> None:
    """Raise LauncherError if the port cannot be bound."""
    try:
        addresses = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM, flags=socket.AI_PASSIVE)
    except OSError:
        raise LauncherError(f"could not resolve host {host}. Nothing was started. Check --host.") from None
    family, socket_type, _, _, address = addresses[0]
    with socket.socket(family, socket_type) as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind(address)
        except PermissionError:
            raise LauncherError(
                f"port {port} requires root privileges. Nothing was started. Choose another with --port."
            ) from None
        except OSError as error:
            reason = "is already in use" if error.errno == errno.EADDRINUSE else "is unavailable"
            raise LauncherError(
                f"port {port} on {host} {reason}. Nothing was started. Choose another with --port."
            ) from None


def choose_simulator_port(port_file: Path, web_port: int) -> int:
    """Return the first port of a free block for the demo's provider simulators.

    The previous port is reused if possible, because it appears in the demo's stored connections.
    """
    try:
        previous_port = int(port_file.read_text())
        if _is_free(previous_port):
            return previous_port
    except OSError, ValueError:
        pass  # first start

    # The range is divided into blocks of ports. The web port selects the first block to try, to spread instances out.
    block_count = (MAX_PORT - MIN_PORT) // SIMULATOR_PORT_COUNT
    for attempt in range(block_count):
        block_index = (web_port + attempt) % block_count
        base_port = MIN_PORT + block_index * SIMULATOR_PORT_COUNT
        block = range(base_port, base_port + SIMULATOR_PORT_COUNT)
        if all(_is_free(port) for port in block):
            port_file.write_text(f"{base_port}\n")
            return base_port
    raise LauncherError(
        f"no free port range for the simulators between {MIN_PORT} and {MAX_PORT}. Nothing was started."
    )


def _is_free(port: int) -> bool:
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind(("127.0.0.1", port))
        except OSError:
            return False
    return True
