"""Happy Eyeballs (RFC 8305): races connections to a host's IP addresses, so that a dead one only adds delay.

The next address is tried after 250 ms, alternating between IPv4 and IPv6.
"""

from __future__ import annotations

import itertools
import threading
import time
from collections.abc import Callable, Sequence
from ipaddress import IPv4Address, IPv6Address
from queue import Empty, SimpleQueue

import httpcore

ATTEMPT_DELAY_SECONDS = 0.25
Address = IPv4Address | IPv6Address
Dial = Callable[[Address], httpcore.NetworkStream]


def connect_first(dial: Dial, addresses: Sequence[Address], timeout_seconds: float) -> httpcore.NetworkStream:
    """Return the first connection established and close the rest. If all fail, raise the last error."""
    if len(addresses) == 1:
        return dial(addresses[0])
    deadline, untried_addresses = time.monotonic() + timeout_seconds, interleave_families(addresses)
    attempts = _ConnectionAttempts(dial)
    error: Exception = httpcore.ConnectTimeout("connection timed out")
    while (untried_addresses or attempts.pending_count) and (seconds_remaining := deadline - time.monotonic()) > 0:
        if untried_addresses:
            attempts.start(untried_addresses.pop(0))
        stream_or_error = attempts.wait_for_result(
            min(seconds_remaining, ATTEMPT_DELAY_SECONDS) if untried_addresses else seconds_remaining
        )
        if isinstance(stream_or_error, Exception):
            error = stream_or_error
        elif stream_or_error:
            attempts.close()
            return stream_or_error
    attempts.close()
    raise error


def interleave_families(addresses: Sequence[Address]) -> list[Address]:
    """Interleave IPv4 and IPv6 addresses, starting with the family of the first address."""
    first_family = [address for address in addresses if address.version == addresses[0].version]
    other_family = [address for address in addresses if address.version != addresses[0].version]
    return [address for pair in itertools.zip_longest(first_family, other_family) for address in pair if address]


class _ConnectionAttempts:
    """Concurrent connection attempts, one thread each."""

    def __init__(self, dial: Dial) -> None:
        self.dial, self.pending_count, self.closed = dial, 0, False
        self.results: SimpleQueue[httpcore.NetworkStream | Exception] = SimpleQueue()
        self.lock = threading.Lock()

    def start(self, address: Address) -> None:
        """Start connecting to the address in a background thread."""
        self.pending_count += 1
        threading.Thread(target=self._connect, args=(address,), daemon=True, name="connect").start()

    def wait_for_result(self, timeout_seconds: float) -> httpcore.NetworkStream | Exception | None:
        """Return the next attempt's stream or exception, or None on timeout."""
        try:
            stream_or_error = self.results.get(timeout=timeout_seconds)
        except Empty:
            return None
        self.pending_count -= 1
        return stream_or_error

    def close(self) -> None:
        """Close all unclaimed connections, including those that complete later."""
        with self.lock:
            self.closed = True
        while not self.results.empty():
            if not isinstance(stream_or_error := self.results.get(), Exception):
                stream_or_error.close()

    def _connect(self, address: Address) -> None:
        try:
            stream_or_error: httpcore.NetworkStream | Exception = self.dial(address)
        except Exception as error:
            stream_or_error = error
        with self.lock:
            if not self.closed:
                self.results.put(stream_or_error)
                return
        if not isinstance(stream_or_error, Exception):
            stream_or_error.close()
