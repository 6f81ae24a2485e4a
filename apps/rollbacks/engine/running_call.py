"""Supervises a long-running provider call: reports its progress and signals when it must abort.

Both happen on the lease heartbeat, so a long call needs no extra thread.
"""

from __future__ import annotations

import threading
import time
from collections import deque
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from django.conf import settings
from django.db.models import Q

from apps.deployments.models import FreezeSwitch
from apps.rollbacks import events
from apps.rollbacks.lease.lease import Heartbeat, Lease, fenced
from apps.rollbacks.lease.leased_run import LeasedRun
from apps.rollbacks.models import Rollback
from apps.rollbacks.transitions import record_run_event
from apps.timeline.audit_log import SYSTEM
from rollback_portal.sdk.contract import CallProgress

MAX_PROGRESS_LINES = 3


CANCELLED_MESSAGE = "The rollback was cancelled."


LEASE_LOST_MESSAGE = "This worker lost its lease on the rollback."


class SupervisedCall(CallProgress):
    """Tracks one call. The adapter reports progress and polls for an abort; the heartbeat calls `on_heartbeat`.

    A cleanup step (`is_cleanup`) also runs for a cancelled run, so cancellation does not abort it.
    """

    def __init__(self, lease: Lease, heartbeat: Heartbeat, position: int, *, is_cleanup: bool) -> None:
        self.lease = lease
        self.heartbeat = heartbeat
        self.position = position
        self.is_cleanup = is_cleanup
        self._latest_lines: deque[str] = deque(maxlen=MAX_PROGRESS_LINES)
        self._dirty = False  # there are unsaved progress lines
        self._cancelled = False
        self._closed = False
        self._write_lock = threading.Lock()

    def report(self, line: str) -> None:
        """Store a progress line, unless it repeats the latest one."""
        if line and (not self._latest_lines or self._latest_lines[-1] != line):
            self._latest_lines.append(line)
            self._dirty = True

    def get_stop_reason(self) -> str:
        """Return why the provider call must abort, or "" if it may continue."""
        if self._cancelled:
            return CANCELLED_MESSAGE
        return LEASE_LOST_MESSAGE if _is_lease_expiring(self.heartbeat) else ""

    def on_heartbeat(self) -> None:
        """Save any new progress lines, and check whether the run was cancelled. Cleanup calls ignore cancellation."""
        with self._write_lock:
            if self._closed:
                return
            cancelled_run = Rollback.objects.filter(pk=self.lease.rollback_id, cancel_requested=True)
            self._cancelled = not self.is_cleanup and cancelled_run.exists()
            if self._dirty:
                self._dirty = False
                self._save_progress(list(self._latest_lines))

    def close(self) -> None:
        """Stop writing progress. The engine makes all later writes."""
        with self._write_lock:
            self._closed = True

    def _save_progress(self, lines: list[str]) -> None:
        with fenced(self.lease) as run:
            run.steps.filter(position=self.position).update(
                readings=[{"mark": "running", "text": line} for line in lines]
            )
            record_run_event(events.STEP_REPORTED, run, by=SYSTEM, position=self.position, message=lines[-1])


@contextmanager
def supervise_call(leased_run: LeasedRun, position: int, call_seconds: float, kind: str) -> Iterator[CallProgress]:
    """Yield a tracker through which a long provider call reports progress and learns that it must abort."""
    is_undo = kind == "compensate"
    is_short_call = call_seconds <= settings.ENGINE_CALL_SECONDS
    if is_undo or is_short_call:
        yield CallProgress()  # a no-op tracker, so the call runs to completion
        return
    # A cleanup step turns off something temporary, such as a maintenance page. Cancelling must not interrupt it.
    is_cleanup = "turns_off" in leased_run.planned_steps[position].spec
    progress = SupervisedCall(leased_run.lease, leased_run.heartbeat, position, is_cleanup=is_cleanup)
    leased_run.heartbeat.on_beat = progress.on_heartbeat
    try:
        yield progress
    finally:
        leased_run.heartbeat.on_beat = None
        progress.close()


def _is_lease_expiring(heartbeat: Heartbeat) -> bool:
    """Return True in the last sixth of the lease, which leaves time to stop before another worker takes over."""
    return not heartbeat.covers(settings.ENGINE_LEASE_SECONDS / 6)


@dataclass(eq=False, repr=False)
class SendPermit:
    """A callable that is checked right before each mutating request, and returns whether it may still be sent.

    A confirmation is cached for a second, so no request starts later than that after a freeze, a cancellation or a
    takeover. `connection_id` identifies the connection that makes the change, because a freeze can apply to it alone.
    """

    lease: Lease
    rollback: Rollback
    heartbeat: Heartbeat
    confirmed_at: float
    is_cleanup: bool
    connection_id: str

    def __call__(self) -> bool:
        """Return True if this worker may send a request now. A successful database check is cached briefly."""
        if _is_lease_expiring(self.heartbeat):
            return False
        now = time.monotonic()
        seconds_since_check = now - self.confirmed_at
        if seconds_since_check <= settings.ENGINE_SEND_WITHIN_SECONDS:
            return True
        if not self._is_still_allowed():
            return False
        self.confirmed_at = now
        return True

    def _is_still_allowed(self) -> bool:
        """Return True if the run is active, no other worker has taken it over, and no freeze forbids its changes."""
        states = ["running", "cancelling"] if self.is_cleanup else ["running"]  # cleanup runs even while cancelling
        # The fencing token changes when another worker takes over.
        leased_runs = Rollback.objects.filter(pk=self.rollback.pk, fence=self.lease.fence, state__in=states)
        in_environment = Q(environment_id=self.rollback.environment_id)
        applicable_freezes = in_environment & Q(frozen=True)
        if self.connection_id:
            applicable_freezes |= in_environment & Q(frozen_connections__contains=[self.connection_id])
        if self.rollback.group_id:  # in a multi-environment rollback, freezing one environment stops them all
            applicable_freezes |= Q(frozen=True, environment__rollbacks__group_id=self.rollback.group_id)
        return leased_runs.exists() and not FreezeSwitch.objects.filter(applicable_freezes).exists()
