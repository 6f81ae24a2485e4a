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

from rollback_portal.runner.network.local_errors import LocalNetworkError

ATTEMPT_DELAY_SECONDS = 0.25
Address = IPv4Address | IPv6Address
Dial = Callable[[Address], httpcore.NetworkStream]


def connect_first(dial: Dial, addresses: Sequence[Address], timeout_seconds: float) -> httpcore.NetworkStream:
    """Return the first connection established and close the rest.

    If all fail, raise the error of an attempt that left this machine, if any did. Otherwise a machine without IPv6
    would take a server's refusal over IPv4 for its own failure.
    """
    if len(addresses) == 1:
        return dial(addresses[0])
    deadline = time.monotonic() + timeout_seconds
    untried_addresses = interleave_families(addresses)
    attempts = _ConnectionAttempts(dial)
    errors: list[Exception] = []
    while untried_addresses or attempts.pending_count:
        wait_seconds = deadline - time.monotonic()
        if wait_seconds <= 0:
            break
        if untried_addresses:
            address = untried_addresses.pop(0)
            attempts.start(address)
        if untried_addresses:  # more remain, so wait only until the next one is due
            wait_seconds = min(wait_seconds, ATTEMPT_DELAY_SECONDS)
        stream_or_error = attempts.wait_for_result(wait_seconds)  # None on timeout
        if isinstance(stream_or_error, Exception):
            errors.append(stream_or_error)
        elif stream_or_error:
            attempts.close()
            return stream_or_error
    attempts.close()
    if attempts.pending_count or not errors:
        errors.append(httpcore.ConnectTimeout("connection timed out"))
    raise next((error for error in errors if not isinstance(error, LocalNetworkError)), errors[0])


def interleave_families(addresses: Sequence[Address]) -> list[Address]:
    """Interleave IPv4 and IPv6 addresses, starting with the family of the first address."""
    first_family = [address for address in addresses if address.version == addresses[0].version]
    other_family = [address for address in addresses if address.version != addresses[0].version]
    interleaved: list[Address] = []
    for pair in itertools.zip_longest(first_family, other_family):
        interleaved.extend(address for address in pair if address is not None)
    return interleaved


class _ConnectionAttempts:
    """Concurrent connection attempts, one thread each."""

    def __init__(self, dial: Dial) -> None:
        self.dial = dial
        self.pending_count = 0
        self.closed = False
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
            stream_or_error = self.results.get()
            if not isinstance(stream_or_error, Exception):
                stream_or_error.close()

    def _connect(self, address: Address) -> None:
        """Dial the address and queue the stream or the error. Close a stream that arrives after `close()`."""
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
