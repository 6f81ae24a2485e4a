"""Liveness probe for the web process: a hung process is worse than a dead one, which is restarted."""

from __future__ import annotations

import http.client
import signal
import time

from tests.faults.background import BackgroundThread
from tests.faults.rig import Rig

INTERVAL_SECONDS = 1.0
HANG_TIMEOUT_SECONDS = 15.0  # longer than any fault or startup
STACK_DUMP_SECONDS = 3.0


class LivenessProbe(BackgroundThread):
    """Polls `/healthz`.

    A hung process is recorded in `hangs` and killed, so that the campaign can continue.
    """

    def __init__(self, rig: Rig, patience: float = HANG_TIMEOUT_SECONDS) -> None:
        super().__init__()
        self.rig, self.patience = rig, patience
        self.hangs: list[str] = []

    def work(self) -> None:
        """Poll, and kill the web process if it hangs."""
        pid, last_healthy_at = 0, 0.0
        while not self.stopping.wait(min(INTERVAL_SECONDS, self.patience / 4)):
            web = self.rig.children["web"]
            # Reset the timer if the process is new, dead or responding; `patience` is the hang timeout in seconds.
            if web.pid != pid or not web.alive or self._is_responding():
                pid, last_healthy_at = web.pid, time.monotonic()
            elif time.monotonic() - last_healthy_at > self.patience:
                self.hangs.append(f"Web process {pid} was running but did not respond for {self.patience:g}s.")
                web.signal(signal.SIGABRT)  # dumps all thread stacks to its log
                web.exited.wait(STACK_DUMP_SECONDS)
                web.kill()

    def _is_responding(self) -> bool:
        connection = http.client.HTTPConnection("127.0.0.1", self.rig.port, timeout=INTERVAL_SECONDS)
        try:
            connection.request("GET", "/healthz")
            return connection.getresponse().status > 0
        except (OSError, http.client.HTTPException):
            return False
        finally:
            connection.close()
