"""Liveness probe for the web process: a hung process is worse than a dead one, which is restarted."""

from __future__ import annotations

import http.client
import signal
import time
from dataclasses import dataclass
from pathlib import Path

from tests.faults.background import BackgroundThread
from tests.faults.forking import Child
from tests.faults.rig import Rig

INTERVAL_SECONDS = 1.0
HANG_TIMEOUT_SECONDS = 15.0  # longer than any fault
MAX_UNRESPONSIVE_SECONDS = 120.0  # whatever the load; catches an endless loop during startup
STACK_DUMP_SECONDS = 10.0
STACK_DUMP_HEADER = "Fatal Python error: Aborted"  # faulthandler's first line


@dataclass(frozen=True)
class ThreadTimes:
    """Seconds of wall time, and how many of them a thread spent running or queued for a CPU."""

    wall: float
    running: float = 0.0
    queued: float = 0.0

    def __sub__(self, earlier: ThreadTimes) -> ThreadTimes:
        return ThreadTimes(self.wall - earlier.wall, self.running - earlier.running, self.queued - earlier.queued)

    def __str__(self) -> str:
        return f"{self.wall:.0f}s ({self.running:.1f}s running, {self.queued:.1f}s waiting for a CPU)"


def read_thread_times(pid: int) -> ThreadTimes:
    """Return the counters of a process's main thread, which runs the event loop."""
    try:
        running_ns, queued_ns, _ = Path(f"/proc/{pid}/schedstat").read_text().split()
    except FileNotFoundError, ProcessLookupError:  # not Linux, or the process has exited
        return ThreadTimes(time.monotonic())
    return ThreadTimes(time.monotonic(), int(running_ns) / 1e9, int(queued_ns) / 1e9)


def is_hung(unresponsive: ThreadTimes, *, is_starting: bool, timeout_seconds: float) -> bool:
    """Waiting for a CPU never counts towards the timeout, and running counts only after startup."""
    stalled_seconds = unresponsive.wall - unresponsive.queued - (unresponsive.running if is_starting else 0)
    return stalled_seconds > timeout_seconds or unresponsive.wall > MAX_UNRESPONSIVE_SECONDS


class LivenessProbe(BackgroundThread):
    """Polls `/healthz`.

    A hung process is recorded in `hangs` with its stacks, and killed so that the campaign can continue. One that was
    only slow is recorded in `delays`.
    """

    def __init__(self, rig: Rig, patience: float = HANG_TIMEOUT_SECONDS) -> None:
        super().__init__()
        self.rig, self.patience = rig, patience
        self.hangs: list[str] = []
        self.delays: list[str] = []

    def work(self) -> None:
        """Watch each web process in turn."""
        while not self.stopping.is_set():
            self._watch(self.rig.children["web"])

    def _watch(self, web: Child) -> None:
        """Poll until the process exits or hangs, or the probe is stopped."""
        is_starting, baseline = True, read_thread_times(web.pid)
        while not self.stopping.wait(min(INTERVAL_SECONDS, self.patience / 4)) and web.alive:
            is_responding = self._is_responding()
            times = read_thread_times(web.pid)
            if not web.alive:
                return
            unresponsive = times - baseline
            phase = "during startup" if is_starting else "after startup"
            description = f"Web process {web.pid} did not respond for {unresponsive} {phase}."
            if is_responding:
                if unresponsive.wall > self.patience:
                    self.delays.append(description)
                is_starting, baseline = False, times
            elif is_hung(unresponsive, is_starting=is_starting, timeout_seconds=self.patience):
                self.hangs.append(description)  # first, because the campaign may end during the dump
                stacks = self._abort(web)
                self.hangs[-1] += f"\n{stacks}"
                return

    def _abort(self, web: Child) -> str:
        """End the process and return the stacks of its threads. Its log is usually deleted with the rig."""
        log_offset = len(self.rig.read_log(web.name))
        web.signal(signal.SIGABRT)
        web.signal(signal.SIGCONT)  # a suspended process handles no signals
        web.exited.wait(STACK_DUMP_SECONDS)
        web.kill()
        _, _, dump = self.rig.read_log(web.name)[log_offset:].partition(STACK_DUMP_HEADER)
        return dump.partition("Extension modules:")[0].strip() or "It wrote no stacks."

    def _is_responding(self) -> bool:
        # A shorter timeout would make a process that answers every request slowly look as if it answered none.
        connection = http.client.HTTPConnection("127.0.0.1", self.rig.port, timeout=self.patience)
        try:
            connection.request("GET", "/healthz")
            return connection.getresponse().status > 0
        except OSError, http.client.HTTPException:
            return False
        finally:
            connection.close()
