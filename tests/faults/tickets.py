"""Queue of pending executions. One that fails to start is requeued, so the requested number still runs."""

from __future__ import annotations

import threading
from collections import deque
from collections.abc import Iterable
from dataclasses import dataclass

MAX_REQUEUES = 20  # then give up


@dataclass(frozen=True)
class Ticket:
    """A pending execution: its number and how often it was requeued."""

    number: int
    requeue_count: int = 0


class TicketQueue:
    """Thread-safe. `ending` is set when the last ticket is taken or the queue is stopped."""

    def __init__(self, numbers: Iterable[int]) -> None:
        self._pending = deque(map(Ticket, numbers))
        self._lock = threading.Lock()
        self._stopped = False
        self.ending = threading.Event()

    def take(self) -> Ticket | None:
        """Return the next ticket, or None if the queue is empty."""
        with self._lock:
            ticket = self._pending.popleft() if self._pending else None
            if not self._pending:
                self.ending.set()
            return ticket

    def requeue(self, ticket: Ticket) -> bool:
        """Requeue the ticket; return False if the queue is stopped or the requeue limit is reached."""
        with self._lock:
            if self._stopped or ticket.requeue_count == MAX_REQUEUES:
                return False
            self._pending.append(Ticket(ticket.number, ticket.requeue_count + 1))
            return True

    def stop(self) -> None:
        """Discard the remaining tickets and reject requeues."""
        with self._lock:
            self._stopped = True
            self._pending.clear()
            self.ending.set()
