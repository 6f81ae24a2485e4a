"""Serves all simulators from one uvicorn process, on a shared port and one dedicated port each."""

import asyncio
import contextlib
import socket
import sqlite3
from pathlib import Path

import uvicorn

from .asgi import SimulatorApp
from .registry import load_simulators
from .storage import Storage
from .websocket import WebSocketConnection
from .world import World


class StartupError(OSError):
    """The port or data directory is unavailable. The message is user-facing."""


class AnnouncingServer(uvicorn.Server):
    """A uvicorn server that prints each simulator's URLs once it is listening."""

    def __init__(self, config: uvicorn.Config, lines: list[str]) -> None:
        super().__init__(config)
        self._lines = lines

    async def startup(self, sockets: list[socket.socket] | None = None) -> None:
        """Start the server, then print the URLs."""
        await super().startup(sockets=sockets)
        print("\n".join(self._lines), flush=True)


def serve(port: int, *, host: str = "127.0.0.1", data_dir: Path | None = None) -> None:
    """Serve the simulators until SIGTERM or SIGINT. With `port` 0, the OS picks a free port. Raises StartupError.

    Each simulator is available under /<slug> on the shared `port`, and at the root of a dedicated port.
    """
    simulator_by_slug = load_simulators()
    shared_socket = _try_listen(host, port)
    if shared_socket is None:
        raise StartupError(
            f"Could not start the simulators: port {port} on {host} is in use. Use --port to select another port."
        )
    dedicated_sockets = _bind_following_ports(host, port, len(simulator_by_slug))
    world = World(simulator_by_slug, open_storage(data_dir))

    dedicated_ports = [_get_port(sock) for sock in dedicated_sockets]
    slug_by_port = dict(zip(dedicated_ports, simulator_by_slug, strict=True))
    startup_lines = [
        f"{slug}\thttp://{host}:{_get_port(shared_socket)}/{slug}\thttp://{host}:{dedicated_port}"
        for dedicated_port, slug in slug_by_port.items()
    ]
    config = uvicorn.Config(
        SimulatorApp(world, slug_by_port),
        log_level="warning",
        access_log=False,
        lifespan="off",
        loop="asyncio",
        ws=WebSocketConnection,
        proxy_headers=False,
        server_header=False,
        date_header=False,  # responses carry the simulated time instead
        timeout_graceful_shutdown=1,
    )
    server = AnnouncingServer(config, startup_lines)
    with contextlib.suppress(KeyboardInterrupt):
        asyncio.run(server.serve(sockets=[shared_socket, *dedicated_sockets]))
    world.storage.close()


def open_storage(data_dir: Path | None) -> Storage:
    """Open the storage in `data_dir`, or in memory if it is None. Raises StartupError."""
    try:
        return Storage(data_dir)
    except (OSError, sqlite3.Error) as error:
        message = f"Could not start the simulators: cannot store state in {data_dir} ({error})."
        raise StartupError(f"{message} Use --data-dir to select another directory.") from error


def _bind_following_ports(host: str, port: int, count: int) -> list[socket.socket]:
    """Bind the next `count` free ports after `port`, so that a restart gets the same ones.

    If `port` is 0, or the port range runs out, the OS picks them.
    """
    sockets: list[socket.socket] = []
    candidate = port
    while len(sockets) < count:
        has_next_port = 0 < candidate < 65535
        candidate = candidate + 1 if has_next_port else 0  # 0 lets the OS pick a free port
        sock = _try_listen(host, candidate)
        if sock is not None:
            sockets.append(sock)
    return sockets


def _try_listen(host: str, port: int) -> socket.socket | None:
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    sock = socket.socket(family, socket.SOCK_STREAM, socket.IPPROTO_TCP)
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    try:
        sock.bind((host, port))
        sock.listen(512)
    except OSError:
        sock.close()
        return None
    return sock


def _get_port(sock: socket.socket) -> int:
    return int(sock.getsockname()[1])
