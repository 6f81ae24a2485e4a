"""Watches a call that may take minutes: shows its progress, and tells it to end when it must.

Both happen with each heartbeat of the lease, so a long call costs no thread of its own.
"""

from __future__ import annotations

import threading
import time
from collections import deque
from collections.abc import Iterator
from contextlib import contextmanager

from django.conf import settings
from django.db.models import Q

from apps.deployments.models import FreezeSwitch
from apps.rollbacks import events
from apps.rollbacks.lease.lease import Heartbeat, Lease, fenced
from apps.rollbacks.lease.leased_run import HeldRun
from apps.rollbacks.models import Rollback
from apps.timeline.audit_log import SYSTEM, record
from rollback_portal.sdk.contract import Course

LINES_SHOWN = 3


CANCELLED = "Its rollback was cancelled."


LOST = "This worker no longer holds its rollback."


class FollowedCall(Course):
    """The course of one call. `tell` and `why_end` are for its adapter, `beat` for the heart.

    What `closes` is done for a cancelled run as well, so that a cancellation does not end it.
    """

    def __init__(self, lease: Lease, heart: Heartbeat, position: int, *, closes: bool) -> None:
        self.lease, self.heart, self.position, self.closes = lease, heart, position, closes
        self._newest: deque[str] = deque(maxlen=LINES_SHOWN)
        self._has_news = self._cancelled = self._over = False
        self._writing = threading.Lock()

    def tell(self, line: str) -> None:
        """Keep a line, unless it is the newest already."""
        if line and (not self._newest or self._newest[-1] != line):
            self._newest.append(line)
            self._has_news = True

    def why_end(self) -> str:
        """Say that it was cancelled, or that the lease runs out: whoever takes over relies on the end of this call."""
        if self._cancelled:
            return CANCELLED
        return "" if self.heart.covers(settings.ENGINE_LEASE_SECONDS / 6) else LOST

    def beat(self) -> None:
        """Read whether somebody has cancelled the run, and write the newest lines."""
        with self._writing:
            if self._over:
                return
            cancelled = Rollback.objects.filter(pk=self.lease.rollback_id, cancel_requested=True)
            self._cancelled = not self.closes and cancelled.exists()
            if self._has_news:
                self._has_news = False
                self._write(list(self._newest))

    def end(self) -> None:
        """Write nothing more: what follows is the engine's."""
        with self._writing:
            self._over = True

    def _write(self, lines: list[str]) -> None:
        with fenced(self.lease) as run:
            run.steps.filter(position=self.position).update(proof=[{"mark": "running", "text": line} for line in lines])
            record(
                events.STEP_REPORTED, run, by=SYSTEM, incident=run.incident_id, position=self.position,
                message=lines[-1],
            )  # fmt: skip


@contextmanager
def followed(held: HeldRun, position: int, seconds: float) -> Iterator[Course]:
    """Lend the course of a call that may take `seconds`; nobody follows one that is as short as any other."""
    if seconds <= settings.ENGINE_CALL_SECONDS:
        yield Course()
        return
    closes = "turns_off" in held.planned[position].said
    course = FollowedCall(held.lease, held.heart, position, closes=closes)
    held.heart.also = course.beat
    try:
        yield course
    finally:
        held.heart.also = None
        course.end()


class Permission:
    """Asked right before every mutating request: is it still allowed?

    It is good for a second, so that nothing is first sent later than that after a freeze, a cancellation or a takeover.
    `through` is the connection that changes something, by its id, since a freeze may hold that alone.
    """

    def __init__(
        self, lease: Lease, rollback: Rollback, heart: Heartbeat, since: float, *, closes: bool, through: str
    ) -> None:
        self.lease, self.rollback, self.heart = lease, rollback, heart
        self.confirmed, self.closes, self.through = since, closes, through

    def __call__(self) -> bool:
        if not self.heart.covers(settings.ENGINE_LEASE_SECONDS / 6):
            return False
        now = time.monotonic()
        if now - self.confirmed <= settings.ENGINE_SEND_WITHIN_SECONDS:
            return True
        if not self._still_stands():
            return False
        self.confirmed = now
        return True

    def _still_stands(self) -> bool:
        states = ["running", "cancelling"] if self.closes else ["running"]
        run = Rollback.objects.filter(pk=self.rollback.pk, fence=self.lease.fence, state__in=states)
        stopped = Q(frozen=True)
        if self.through:
            stopped |= Q(held__contains=[self.through])
        frozen = FreezeSwitch.objects.filter(stopped, environment_id=self.rollback.environment_id)
        return run.exists() and not frozen.exists()
