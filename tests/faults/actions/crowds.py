"""Client load on the web process: slow senders, clients that never read and reconnection storms (F17)."""

from __future__ import annotations

import contextlib
import socket
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from tests.faults.injecting import Injector

SLOW_CLIENTS, NON_READING_CLIENTS, STORM_CLIENTS = 60, 60, 120


def slow_clients(injector: Injector) -> None:
    """F17: some clients never finish their request; others open a stream and never read it."""
    request = _build_stream_request(injector)
    # Dropping the last 20 bytes leaves the headers incomplete.
    truncated_request = _build_stream_request(injector)[:-20]
    requests = [truncated_request] * SLOW_CLIENTS + [request] * NON_READING_CLIENTS
    _open_connections(injector, requests, "slow clients", injector.rng.uniform(2.0, 8.0))


def storm(injector: Injector) -> None:
    """F17: all viewers reconnect simultaneously."""
    injector.rig.links.reset("viewers")
    _open_connections(
        injector,
        [_build_stream_request(injector)] * STORM_CLIENTS,
        "concurrent streams",
        injector.rng.uniform(0.5, 2.0),
    )


def _build_stream_request(injector: Injector) -> bytes:
    """Return a raw, authenticated HTTP request for the event stream of a random incident."""
    slot = injector.rng.choice(injector.rig.slots)
    token = injector.rig.people[slot.organisation]["commander"].token
    head = f"GET /api/v1/incidents/{slot.incident}/stream HTTP/1.1\r\nHost: 127.0.0.1\r\n"
    return f"{head}Authorization: Bearer {token}\r\nAccept: text/event-stream\r\n\r\n".encode()


def _open_connections(injector: Injector, requests: list[bytes], description: str, seconds: float) -> None:
    """Send each request on its own socket and close them all after `seconds`. Only one such fault runs at a time."""
    if "crowd" in injector.busy:
        return
    sockets = []
    for request in requests:
        with contextlib.suppress(OSError):  # web is down
            sock = socket.create_connection(("127.0.0.1", injector.rig.port), timeout=0.2)
            sockets.append(sock)
            sock.sendall(request)

    def close_all() -> None:
        for sock in sockets:
            sock.close()

    if sockets:
        injector.heal_after("crowd", seconds, "F17", f"{description}: {len(sockets)}", close_all, hits=False)
