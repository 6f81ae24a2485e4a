"""Ports for test servers, below the ranges of the simulators and of ephemeral ports."""

from __future__ import annotations

import random
import socket

# Separate ranges, because a port that is bound seconds after being chosen looks free until then.
DELAYED_BIND_PORTS, IMMEDIATE_BIND_PORTS = range(10_000, 15_000), range(15_000, 20_000)


def find_free_port(port_range: range = DELAYED_BIND_PORTS) -> int:
    """Return a random unused port."""
    for port in random.sample(port_range, 100):
        if _can_bind(port):
            return port
    raise RuntimeError(f"No port among {port_range} is free.")


def _can_bind(port: int) -> bool:
    with socket.socket() as probe:
        try:
            probe.bind(("127.0.0.1", port))
        except OSError:
            return False
    return True
