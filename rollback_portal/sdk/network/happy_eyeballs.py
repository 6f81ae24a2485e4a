"""Connect to whichever address of a name answers first, so that a dead one costs a moment and not the connection.

Source: RFC 8305 (Happy Eyeballs): the next address is tried after 250 ms, and both families take turns.
"""

from __future__ import annotations

import itertools
import threading
import time
from collections.abc import Callable, Sequence
from ipaddress import IPv4Address, IPv6Address
from queue import Empty, SimpleQueue

import httpcore

HEAD_START_SECONDS = 0.25
Address = IPv4Address | IPv6Address
Dial = Callable[[Address], httpcore.NetworkStream]


def first(dial: Dial, addresses: Sequence[Address], seconds: float) -> httpcore.NetworkStream:
    """Return the first connection that stands; later ones are closed. Raises what the last failed one raised."""
    if len(addresses) == 1:
        return dial(addresses[0])
    until, waiting = time.monotonic() + seconds, by_turns(addresses)
    runners = _Runners(dial)
    error: Exception = httpcore.ConnectTimeout("no address answered in time")
    while (waiting or runners.under_way) and (left := until - time.monotonic()) > 0:
        if waiting:
            runners.start(waiting.pop(0))
        ended = runners.next_end(min(left, HEAD_START_SECONDS) if waiting else left)
        if isinstance(ended, Exception):
            error = ended
        elif ended:
            runners.close()
            return ended
    runners.close()
    raise error


def by_turns(addresses: Sequence[Address]) -> list[Address]:
    """Return the addresses with the families taking turns, beginning with that of the first."""
    ours = [one for one in addresses if one.version == addresses[0].version]
    others = [one for one in addresses if one.version != addresses[0].version]
    return [one for pair in itertools.zip_longest(ours, others) for one in pair if one]


class _Runners:
    """The attempts that are under way, each in a thread of its own."""

    def __init__(self, dial: Dial) -> None:
        self.dial, self.under_way, self.over = dial, 0, False
        self.ends: SimpleQueue[httpcore.NetworkStream | Exception] = SimpleQueue()
        self.lock = threading.Lock()

    def start(self, address: Address) -> None:
        """Begin to connect to one more address."""
        self.under_way += 1
        threading.Thread(target=self._run, args=(address,), daemon=True, name="connect").start()

    def next_end(self, seconds: float) -> httpcore.NetworkStream | Exception | None:
        """Return how the next attempt ended, or None when none has ended in this time."""
        try:
            ended = self.ends.get(timeout=seconds)
        except Empty:
            return None
        self.under_way -= 1
        return ended

    def close(self) -> None:
        """Close what has been or will be connected by attempts that nobody waits for any more."""
        with self.lock:
            self.over = True
        while not self.ends.empty():
            if not isinstance(ended := self.ends.get(), Exception):
                ended.close()

    def _run(self, address: Address) -> None:
        try:
            ended: httpcore.NetworkStream | Exception = self.dial(address)
        except Exception as error:
            ended = error
        with self.lock:
            if not self.over:
                self.ends.put(ended)
                return
        if not isinstance(ended, Exception):
            ended.close()
